// node incident.js OPTIONS HOST PORT KEY: does what gaps.js does, with node-redis. OPTIONS is
// "default", or "advised" for those of app/doc/operate/failover.md.
const { createCluster } = require("redis");

const [options, host, port, key] = process.argv.slice(2);
const PAUSE_MS = 2;
const ADVISED = {
	topologyRefreshOnReconnectionAttemptStrategy: 20,
	defaults: { socket: { reconnectStrategy: 25 } },
};

async function main() {
	const rootNodes = [{ socket: { host, port: Number(port) } }];
	const cluster = createCluster({ rootNodes, ...(options === "advised" ? ADVISED : {}) });
	await cluster.on("error", () => {}).connect();
	for (;;) {
		await cluster.incr(key).then(() => console.log(Number(process.hrtime.bigint()) / 1e9), () => {});
		await new Promise((done) => setTimeout(done, PAUSE_MS));
	}
}

main();
