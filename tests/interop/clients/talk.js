// Channels, a transaction and a pop that waits, by ioredis, node-redis or valkey-glide: node talk.js LIBRARY HOST PORT. Prints what came, one value a line.
const [name, host, port] = process.argv.slice(2);

async function byIoredis() {
	const Redis = require(name);
	const [one, other] = [new Redis(port, host), new Redis(port, host)];
	const heard = new Promise((resolve) => other.on("message", (channel, text) => resolve(`${channel} ${text}`)));
	await other.subscribe("news");
	await one.publish("news", "hello");
	console.log(await heard);
	await other.unsubscribe("news");
	const waiting = other.blpop("none", "jobs", 5);
	const replies = await one.multi().set("a", 1).incr("a").exec();
	console.log(replies.map(([, reply]) => reply).join(" "));
	await one.rpush("jobs", "job");
	console.log((await waiting).join(" "));
	one.disconnect();
	other.disconnect();
}

async function byNodeRedis() {
	const one = require("redis").createClient({ url: `redis://${host}:${port}` });
	const other = one.duplicate();
	await Promise.all([one.connect(), other.connect()]);
	const heard = new Promise((resolve) => other.subscribe("news", (text, channel) => resolve(`${channel} ${text}`)).then(() => one.publish("news", "hello")));
	console.log(await heard);
	await other.unsubscribe("news");
	const waiting = other.blPop(["none", "jobs"], 5);
	console.log((await one.multi().set("a", 1).incr("a").exec()).join(" "));
	await one.rPush("jobs", "job");
	const { key, element } = await waiting;
	console.log(`${key} ${element}`);
	await Promise.all([one.quit(), other.quit()]);
}

async function byGlide() {
	const { Batch, GlideClient } = require(name);
	const open = () => GlideClient.createClient({ addresses: [{ host, port: Number(port) }], requestTimeout: 10000 });
	const [one, other] = [await open(), await open()];
	await other.subscribe(["news"], 5000);
	await one.publish("hello", "news");
	const { channel, message } = await other.getPubSubMessage();
	console.log(`${channel} ${message}`);
	await other.unsubscribe(["news"], 5000);
	const waiting = other.blpop(["none", "jobs"], 5);
	console.log((await one.exec(new Batch(true).set("a", "1").incr("a"), true)).join(" "));
	await one.rpush("jobs", ["job"]);
	console.log((await waiting).join(" "));
	one.close();
	other.close();
}

const BY = { ioredis: byIoredis, "node-redis": byNodeRedis, "valkey-glide": byGlide };

BY[name]().then(() => process.exit(0), (error) => {
	console.log(error.stack);
	process.exit(1);
});
