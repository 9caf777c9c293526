// What libraries for Node.js do by scripts and streams: locks, rates, sessions, queues, broadcasts. Started by test_script_clients.py, _cluster.py.
// node scripts.js HOST PORT [cluster]: prints what each library did, a line each, or the first error and ends with 1.
const [host, port, cluster] = process.argv.slice(2);
const assert = require("node:assert");
const Redis = require("ioredis");

const redisOptions = { maxRetriesPerRequest: null };
const connect = () => (cluster ? new Redis.Cluster([{ host, port: +port }], { redisOptions }) : new Redis(+port, host, redisOptions));
const wait = ms => new Promise(resolve => setTimeout(resolve, ms));

async function locks(client) {
	const { default: Redlock, ResourceLockedError } = require("redlock");
	const redlock = new Redlock([client], { retryCount: 0 });
	let lock = await redlock.acquire(["{lock}a", "{lock}b"], 5000);
	await assert.rejects(redlock.acquire(["{lock}a"], 5000));
	lock = await lock.extend(5000);
	await lock.release();
	await (await redlock.acquire(["{lock}b"], 5000)).release();
	return "redlock: taken, refused, extended, released";
}

async function rates(client, options) {
	const { RateLimiterRedis } = require("rate-limiter-flexible");
	const limiter = new RateLimiterRedis({ storeClient: client, points: 3, duration: 60, ...options });
	for (const left of [2, 1, 0])
		assert.equal((await limiter.consume("user")).remainingPoints, left);
	await assert.rejects(limiter.consume("user"), refusal => refusal.msBeforeNext > 0);
	return "rate-limiter-flexible: 3 of 4 calls";
}

async function sessions(client) {
	// By its path: its name is only for import(), which does not search NODE_PATH.
	const { RedisStore } = require(`${process.env.NODE_PATH}/connect-redis`);
	const store = new RedisStore({ client, ttl: 100 });
	await store.set("id", { cookie: {}, name: "x" });
	assert.equal((await store.get("id")).name, "x");
	assert.deepEqual(await store.ids(), ["id"]);
	await store.destroy("id");
	assert.equal(await store.get("id"), null);
	return "connect-redis: a session";
}

// Without a cluster its keys have no hash tag, so each call needs several lcores.
async function queues(client) {
	const { Queue, QueueEvents, Worker, FlowProducer } = require("bullmq");
	const options = cluster ? { connection: client, prefix: "{bull}" } : { connection: { host, port: +port } };
	const queue = new Queue("mail", options), events = new QueueEvents("mail", options);
	const done = [];
	const worker = new Worker("mail", async job => {
		if (job.name === "fails" && job.attemptsMade === 0)
			throw new Error("the first time");
		done.push(job.name);
		return job.data.n * 2;
	}, { ...options, concurrency: 4 });
	await events.waitUntilReady();
	const started = Date.now();
	const later = await queue.add("later", { n: 21 }, { delay: 500 });
	await queue.addBulk([1, 2, 3].map(n => ({ name: `bulk${n}`, data: { n } })));
	const again = await queue.add("fails", { n: 4 }, { attempts: 2, backoff: 50 });
	assert.equal(await later.waitUntilFinished(events, 10000), 42);
	assert(Date.now() - started >= 500, "the delay is kept");
	assert.equal(await again.waitUntilFinished(events, 10000), 8);
	await queue.upsertJobScheduler("tick", { every: 200 }, { name: "tick", data: { n: 1 } });
	while (done.filter(name => name === "tick").length < 3)
		await wait(20);
	await queue.removeJobScheduler("tick");
	const flow = new FlowProducer(options);
	const { job } = await flow.add({ name: "parent", queueName: "mail", data: { n: 5 }, children: [{ name: "child", queueName: "mail", data: { n: 6 } }] });
	assert.equal(await job.waitUntilFinished(events, 10000), 10);
	assert(done.indexOf("child") < done.indexOf("parent"), "children come first");
	assert.equal((await queue.getJobCounts("failed")).failed, 0);
	await Promise.all([worker.close(), events.close(), flow.close()]);
	await queue.obliterate({ force: true });
	await queue.close();
	return "bullmq: delayed, in bulk, repeated, tried again, after its children";
}

// Two servers know of each other by a stream alone.
async function broadcasts(client) {
	const { Server } = require("socket.io"), { io } = require("socket.io-client");
	const { createAdapter } = require("@socket.io/redis-streams-adapter");
	const links = [connect(), connect()];
	const servers = links.map(link => new Server({ adapter: createAdapter(link, { blockTimeInMs: 500 }), connectionStateRecovery: {} }));
	const urls = servers.map(server => `http://127.0.0.1:${server.listen(0).httpServer.address().port}`);
	const heard = [[], []];
	const users = urls.map((url, i) => io(url, { reconnectionDelay: 300, transports: ["websocket"] }).on("news", word => heard[i].push(word)));
	const until = async (what, holds) => {
		for (const end = Date.now() + 10000; !await holds(); await wait(20))
			assert(Date.now() < end, `${what}: ${JSON.stringify(heard)}`);
	};
	const reaches = (word, from) => {
		servers[from].emit("news", word);
		return until(word, () => heard.every(words => words.at(-1) === word));
	};
	users.forEach((user, i) => user.on("question", answer => answer(i)));
	await until("servers", async () => await servers[0].of("/").adapter.serverCount() === 2);
	await until("users", () => users.every(user => user.connected));
	await reaches("from the first", 0);
	await reaches("from the second", 1);
	assert.deepEqual((await servers[1].timeout(5000).emitWithAck("question")).sort(), [0, 1]);

	for (const node of cluster ? client.nodes() : [client])
		await node.client("KILL", "TYPE", "normal", "SKIPME", "yes");
	await reaches("while the links are cut", 0);
	await reaches("after they were cut", 1);

	users[1].io.uri = urls[0]; // it goes on at the other server, which tells it what it has missed
	users[1].io.engine.close();
	servers[1].emit("news", "missed");
	await until("missed", () => heard[1].at(-1) === "missed");
	assert(users[1].recovered);
	for (const user of users)
		user.close();
	await Promise.all(servers.map(server => server.close()));
	await wait(600); // their last XREAD BLOCK ends; another one behind QUIT would be an error that nobody catches
	await Promise.all(links.map(link => link.quit()));
	return "socket.io: broadcasts by a stream, also after links were cut, and what a user has missed";
}

// The other client, which knows where a script has to run by the keys it is given. connect-redis supports only this one.
async function byNodeRedis() {
	const { createClient, createCluster } = require("redis"), address = { url: `redis://${host}:${port}` };
	const client = cluster ? createCluster({ rootNodes: [address] }) : createClient(address);
	await client.connect();
	const done = [await rates(client, { useRedisPackage: true, keyPrefix: "other" }), await sessions(client)];
	await client.close();
	return `node-redis: ${done.join(", ")}`;
}

async function main() {
	const client = connect();
	for (const use of [locks, rates, queues, broadcasts])
		console.log(await use(client));
	console.log(await byNodeRedis());
	client.disconnect();
}

main().catch(error => {
	console.log(error.stack);
	process.exit(1);
});
