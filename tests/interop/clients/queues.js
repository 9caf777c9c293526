// Six queues of BullMQ with default options, for test_job_queues.py. node queues.js PACKAGE HOST:PORT...
// Each line of input is answered with a line of JSON:
//   busy, idle   begin or end adding jobs
//   state        changes nothing
// It has, for each queue, the numbers of jobs that were added, that wait, and that have run; and the errors of add().
const readline = require("node:readline");
const Redis = require(process.argv[2]);
const { Queue, Worker } = require("bullmq");

const seeds = process.argv.slice(3).map(seed => ({ host: seed.split(":")[0], port: +seed.split(":")[1] }));
const connect = () => new Redis.Cluster(seeds, { redisOptions: { maxRetriesPerRequest: null } }).on("error", () => {});
const wait = ms => new Promise(resolve => setTimeout(resolve, ms));
const refusals = [];
let busy = false;

const queues = [..."abcdef"].map(letter => {
	const name = `{${letter}}`, added = new Set(), ran = new Set();
	const queue = new Queue(name, { connection: connect() }).on("error", () => {});
	new Worker(name, async job => { ran.add(job.data.n); }, { connection: connect(), concurrency: 4 }).on("error", () => {});
	(async () => {
		for (let n = 0; ; n++, await wait(40))
			if (busy)
				await queue.add("job", { n }, { jobId: `j${n}` }).then(() => added.add(n), error => refusals.push(error.message));
	})();
	return { queue, added, ran };
});

readline.createInterface({ input: process.stdin }).on("close", () => process.exit(0)).on("line", line => {
	if (line !== "state")
		busy = line === "busy";
	console.log(JSON.stringify({
		added: queues.map(({ added }) => added.size),
		waiting: queues.map(({ added, ran }) => [...added].filter(n => !ran.has(n)).length),
		ran: queues.map(({ ran }) => ran.size),
		refusals,
	}));
});
