// node sentinel.js LIBRARY SETTINGS: increments a key with ioredis or node-redis until it is killed.
// See lab/sentinel_clients.py.
const { name, addresses, password, key, connect_ms, reply_ms, pause_ms } = JSON.parse(process.argv[3]);

function ioredis() {
	const Redis = require("ioredis");
	return new Redis({
		password,
		...(name ? { name, sentinels: addresses } : addresses[0]),
		...(connect_ms && { connectTimeout: connect_ms }),
		...(reply_ms && { socketTimeout: reply_ms, sentinelCommandTimeout: reply_ms }),
	}).on("error", () => {});
}

async function nodeRedis() {
	const library = require("redis");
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
		: library.createClient({ password, socket: { ...socket, ...addresses[0] } });
	await client.on("error", () => {}).connect();
	return client;
}

async function main() {
	const client = process.argv[2] === "ioredis" ? ioredis() : await nodeRedis();
	for (;;) {
		await client.incr(key).then((value) => console.log((Date.now() / 1000).toFixed(3), String(value)), () => {});
		await new Promise((done) => setTimeout(done, pause_ms));
	}
}

main();
