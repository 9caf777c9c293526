// node timeouts.js LIBRARY KEY HOST:PORT...: increments KEY with the options of
// app/doc/operate/failover.md, until it is killed. It prints the monotonic time in seconds after each success.
const [name, key, ...addresses] = process.argv.slice(2);
const nodes = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
const library = require(name === "node-redis" ? "redis" : name);
const PAUSE_MS = 2;
const TIMEOUT_MS = 200;

const sleep = (ms) => new Promise((done) => setTimeout(done, ms));
const ignore = () => {};

function openIoredis() {
	const cluster = new library.Cluster(nodes, {
		slotsRefreshTimeout: TIMEOUT_MS,
		retryDelayOnFailover: 20,
		redisOptions: { socketTimeout: TIMEOUT_MS, connectTimeout: TIMEOUT_MS },
	});
	return cluster.on("error", ignore);
}

function within(promise) {
	let timer;
	const late = new Promise((_, fail) => (timer = setTimeout(fail, TIMEOUT_MS, new Error("timeout"))));
	return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

// These libraries stay with a silent node. So the caller limits each call, and after an error opens
// a new client at the next address.
function reopening(open, close) {
	let client, turn = 0;
	return {
		async incr(key) {
			client ??= open(nodes[turn++ % nodes.length]);
			try {
				return await within(client.then((cluster) => cluster.incr(key)));
			} catch (error) {
				client.then(close).catch(ignore);
				client = undefined;
				throw error;
			}
		},
	};
}

async function openNodeRedis(socket) {
	const cluster = library.createCluster({ rootNodes: [{ socket }], minimizeConnections: true });
	await cluster.on("error", ignore).connect();
	return cluster;
}

function openGlide(address) {
	library.Logger.init("off");
	return library.GlideClusterClient.createClient({
		addresses: [address],
		requestTimeout: TIMEOUT_MS,
		advancedConfiguration: { connectionTimeout: TIMEOUT_MS / 4 },
	});
}

async function main() {
	const cluster = name === "ioredis" ? openIoredis()
		: name === "valkey-glide" ? reopening(openGlide, (client) => client.close())
		: reopening(openNodeRedis, (client) => (client.destroy ?? client.disconnect).call(client));
	for (;;) {
		await cluster.incr(key).then(() => console.log(Number(process.hrtime.bigint()) / 1e9), ignore);
		await sleep(PAUSE_MS);
	}
}

main();
