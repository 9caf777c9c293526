// node sentinel.js LIBRARY SETTINGS: a client of ioredis, node-redis or valkey-glide that runs until
// it is killed. See lab/sentinel_clients.py.
const readline = require("node:readline");
const { setTimeout: wait } = require("node:timers/promises");

const { name, addresses, url, password, key, kind, cluster, connect_ms, reply_ms, pause_ms } = JSON.parse(process.argv[3]);
const report = (value) => console.log((Date.now() / 1000).toFixed(3), String(value));

function ioredis() {
	const Redis = require("ioredis");
	if (cluster) return new Redis.Cluster(addresses, { shardedSubscribers: kind === "subscribed" }).on("error", () => {});
	return new Redis(url || {
		password,
		...(name ? { name, sentinels: addresses } : addresses[0]),
		...(connect_ms && { connectTimeout: connect_ms }),
		...(reply_ms && { socketTimeout: reply_ms, sentinelCommandTimeout: reply_ms }),
	}).on("error", () => {});
}

async function nodeRedis() {
	const library = require("redis");
	if (cluster) return library.createCluster({ rootNodes: addresses.map((socket) => ({ socket })) }).on("error", () => {}).connect();
	const connecting = connect_ms ? { connectTimeout: connect_ms } : {};
	// Its default strategy does not reconnect after socketTimeout.
	const socket = { ...connecting, ...(reply_ms && { socketTimeout: reply_ms, reconnectStrategy: pause_ms }) };
	const client = name
		? library.createSentinel({
			name,
			sentinelRootNodes: addresses,
			nodeClientOptions: { password, socket },
			sentinelClientOptions: { socket: connecting },
		})
		: library.createClient(url ? { url } : { password, socket: { ...socket, ...addresses[0] } });
	await client.on("error", () => {}).connect();
	return client;
}

// It takes neither a URL nor sentinels.
function glide() {
	const { GlideClient, GlideClusterClient, Logger } = require("valkey-glide");
	Logger.init("off");
	const pubsubSubscriptions = { channelsAndPatterns: { [cluster ? 2 : 0]: new Set([key]) }, callback: ({ message }) => report(message) };
	return (cluster ? GlideClusterClient : GlideClient).createClient({ addresses, ...(password && { credentials: { password } }), ...(kind === "subscribed" && { pubsubSubscriptions }) });
}

// Each library renews a subscription by itself.
const library = {
	ioredis: {
		package: "ioredis",
		open: ioredis,
		pop: async (client) => (await client.blpop(key, 0))[1],
		subscribe: (client) => client.on(cluster ? "smessage" : "message", (_, message) => report(message))[cluster ? "ssubscribe" : "subscribe"](key),
	},
	"node-redis": {
		package: "redis",
		open: nodeRedis,
		pop: async (client) => (await client.blPop(key, 0)).element,
		subscribe: (client) => client[cluster ? "sSubscribe" : "subscribe"](key, report),
	},
	"valkey-glide": {
		package: "valkey-glide",
		open: glide,
		pop: async (client) => (await client.blpop([key], 0))[1],
		subscribe: () => setInterval(() => {}, 60000), // its connection does not keep the process alive
	},
}[process.argv[2]];

async function main() {
	console.log("version", require(`${process.env.NODE_PATH}/${library.package}/package.json`).version);
	const client = await library.open();
	if (kind === "subscribed") return library.subscribe(client);
	const call = () => (kind === "blocked" ? library.pop(client) : client.incr(key)).then(report).then(() => true, () => false);
	const input = kind === "idle" && readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();
	while (!input || !(await input.next()).done) {
		while (!(await call())) await wait(pause_ms);
		await wait(pause_ms);
	}
}

main();
