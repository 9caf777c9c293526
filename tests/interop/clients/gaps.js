// node gaps.js PACKAGE HOST PORT KEY: increments KEY with the default options of ioredis or
// valkey-glide, until it is killed. It prints the monotonic time in seconds after each success.
const [name, host, port, key] = process.argv.slice(2);
const PAUSE_MS = 2;

async function open() {
	const address = { host, port: Number(port) };
	const library = require(name);
	if (name === "ioredis") return new library.Cluster([address]).on("error", () => {});
	library.Logger.init("off");
	return library.GlideClusterClient.createClient({ addresses: [address] });
}

async function main() {
	const cluster = await open();
	for (;;) {
		await cluster.incr(key).then(() => console.log(Number(process.hrtime.bigint()) / 1e9), () => {});
		await new Promise((done) => setTimeout(done, PAUSE_MS));
	}
}

main();
