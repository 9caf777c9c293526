// node job_rate.js HOST PORT PASSWORD SECONDS: prints how many jobs per second BullMQ adds and runs,
// after a second of warming up. See tests/bench/job_rate.py.
const { setTimeout: wait } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const [host, port, password, seconds] = process.argv.slice(2);
const connection = { host, port: +port, password };
const AT_ONCE = 50, BACKLOG_MAX = 500;
const queue = new Queue("rate", { connection, defaultJobOptions: { removeOnComplete: true } });
let added = 0, completed = 0;

const fail = error => { throw error; };
new Worker("rate", async () => {}, { connection, concurrency: AT_ONCE }).on("completed", () => completed++).on("error", fail);

async function produce() {
	for (;;)
		if (added - completed < BACKLOG_MAX)
			await queue.add("job", { number: added++ });
		else
			await wait(5);
}

async function measure() {
	await wait(1000);
	const before = completed, start = performance.now();
	await wait(seconds * 1000);
	console.log(Math.round((completed - before) * 1000 / (performance.now() - start)));
	process.exit(0);
}

for (let i = 0; i < AT_ONCE; i++)
	produce();
measure();
