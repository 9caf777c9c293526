// The client-side cache of node-redis, for test_client_caching.py: node caching.js HOST PORT ROUNDS
// Reads race with writes on other connections.
const assert = require("node:assert");
const { createClient } = require("redis");

const [host, port, rounds] = process.argv.slice(2);
const PAIRS = 6;

const connect = options => createClient({ socket: { host, port: +port }, RESP: 3, ...options }).connect();

async function race(key) {
	const reader = await connect({ clientSideCache: { ttl: 0, maxEntries: 0 } });
	const writer = await connect();
	for (let round = 0; round < +rounds; round++) {
		await writer.incr(key);
		await reader.ping(); // the invalidation comes before this reply
		const [, written] = await Promise.all([reader.get(key), writer.incr(key)]);
		await reader.ping();
		assert.equal(+(await reader.get(key)), written);
		assert.equal(+(await reader.get(key)), written);
	}
	await Promise.all([reader.close(), writer.close()]);
}

for (let i = 0; i < PAIRS; i++)
	race(`key:${i}`);
