// Runs one stock client for Node.js against a cluster until standard input ends; a test starts it, see test_cluster_clients.py.
// node clients.js LIBRARY HOST PORT TAG: writes and reads keys, some of TAG's slot. Prints "N calls", or the first error and ends with 1.
//
// ioredis repeats a command whose connection ended; node-redis does not, with any server: "all the commands that were already sent will
// reject as they might have been executed" (its FAQ), and leaves the repeating to its caller. Ours are safe to repeat. Since 5 it looks for
// the new primary by itself; 4 does so only when it is told MOVED, so its caller has to let go of a dead node and open the cluster anew.
// valkey-glide looks for it in the background, and its caller's commands "fail fast with retriable errors" meanwhile (its pull request 5399):
// that the connection ended, or, with redis-server as well, the third MOVED or CLUSTERDOWN in a row.
const [name, host, port, tag] = process.argv.slice(2);

const LOST = new Set(["ECONNRESET", "ECONNREFUSED", "EPIPE", "ETIMEDOUT", "EHOSTUNREACH"]); // of sockets, by code
const LOST_CLASSES = new Set([ // and of the others, by class; an error that a server replied is in neither
	"SocketClosedUnexpectedlyError", "ConnectionTimeoutError", "ReconnectStrategyError", "DisconnectsClientError", "ClientClosedError",
	"RootNodesUnavailableError", // these are node-redis's
	"ConnectionError", // and this is valkey-glide's
]);
const REPEAT_MS = 100;
const GIVE_UP_MS = 20000;
const REOPENS = name === "node-redis-4";
let repeated = 0;

// TLS_FILES: the certificate, its key and the authority's certificate. Only ioredis uses them.
function tlsOptions() {
	if (!process.env.TLS_FILES) return undefined;
	const [cert, key, ca] = process.env.TLS_FILES.split(",").map((path) => require("fs").readFileSync(path));
	return { cert, key, ca, checkServerIdentity: () => undefined };
}

async function openIoredis() {
	const { Cluster } = require(name);
	const [username, password] = process.env.LOGIN?.split(",") ?? [];
	const cluster = new Cluster([{ host, port: Number(port) }], {
		slotsRefreshInterval: 1000,
		slotsRefreshTimeout: 3000,
		maxRedirections: 100,
		redisOptions: { connectTimeout: 2000, tls: tlsOptions(), username, password },
	});
	cluster.on("error", () => {}); // of a node: what a command meets is what counts
	return cluster;
}

async function openNodeRedis() {
	const gone = (retries) => (retries < 3 ? 100 : new Error("the node does not come back"));
	const cluster = require(REOPENS ? name : "redis").createCluster({
		rootNodes: [{ url: `redis://${host}:${port}` }],
		maxCommandRedirections: 100,
		minimizeConnections: true, // or 4 does not open a cluster one of whose nodes is dead
		commandOptions: { timeout: GIVE_UP_MS }, // 6 gives a command 5 s, less than a failover may take; 4 knows it not
		topologyRefreshOnReconnectionAttemptStrategy: 500, // ms; 4 knows it not
		defaults: { socket: { connectTimeout: 2000, ...(REOPENS ? { reconnectStrategy: gone } : {}) } },
	});
	cluster.on("error", () => {});
	await cluster.connect();
	return cluster;
}

async function openGlide() {
	const { GlideClusterClient, Logger } = require(name);
	Logger.init("off"); // it warns of every redirection
	return GlideClusterClient.createClient({ addresses: [{ host, port: Number(port) }], requestTimeout: GIVE_UP_MS });
}

const open = { ioredis: openIoredis, "valkey-glide": openGlide }[name] ?? openNodeRedis;

function isLost(error) {
	return LOST.has(error.code) || LOST_CLASSES.has(error.constructor.name) || (name === "valkey-glide" && /- (Moved|ClusterDown): /.test(error.message));
}

// What node-redis and valkey-glide leave to their callers.
class Repeating {
	constructor(cluster) {
		this.cluster = cluster;
	}

	async call(command) {
		const end = Date.now() + GIVE_UP_MS;
		for (;;) {
			try {
				this.cluster ??= await open();
				return await command(this.cluster);
			} catch (e) {
				if (!isLost(e) || Date.now() > end) throw e;
				repeated++;
			}
			await new Promise((done) => setTimeout(done, REPEAT_MS));
			if (REOPENS) await this.letGo();
		}
	}

	async letGo() {
		const old = this.cluster;
		this.cluster = null;
		await old?.disconnect().catch(() => {}); // of the dead node's connection
	}

	set(key, value) {
		return this.call((cluster) => cluster.set(key, value));
	}

	get(key) {
		return this.call((cluster) => cluster.get(key));
	}
}

async function main() {
	let stopping = false;
	process.stdin.on("end", () => (stopping = true)).resume();
	const opened = await open();
	const cluster = name === "ioredis" ? opened : new Repeating(opened);
	let calls = 0;
	for (; !stopping; calls += 2) {
		const key = calls % 4 ? `${name}:${calls % 97}` : `${tag}:${calls % 40}`;
		if ((await cluster.set(key, `v${calls}`)) !== "OK")
			throw new Error(`SET ${key} is not OK`);
		const value = await cluster.get(key);
		if (!/^v\d+$/.test(value || "") && !key.startsWith(tag))
			throw new Error(`GET ${key}: ${value}`);
	}
	console.log(`${calls} calls` + (repeated ? ` (${repeated} repeated)` : ""));
	process.exit(0);
}

main().catch((e) => {
	console.log(`${name}: ${e.constructor.name} ${e.code ?? ""}: ${e.message}`);
	process.exit(1);
});
