// node jobs_bullmq.js [QUEUE]: a worker of BullMQ, or the producer. See lab/job_queues.py.
const fs = require("node:fs");
const readline = require("node:readline");
const { setTimeout: wait } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const connection = { url: process.env.REDIS_URL };
const report = error => console.error(error.message);

async function run({ id: token }) {
	fs.appendFileSync("notes", `began ${token}\n`);
	while (token.includes("-idle-") && fs.existsSync("hold"))
		await wait(50);
	fs.appendFileSync("notes", `ran ${token}\n`);
}

async function produce() {
	const queues = {};
	for await (const line of readline.createInterface({ input: process.stdin })) {
		const [name, token] = line.split(" ");
		queues[name] ??= new Queue(name, { connection }).on("error", report);
		console.log(await queues[name].add("run", {}, { jobId: token }).then(() => "added", error => `refused ${JSON.stringify(error.message)}`));
	}
}

if (process.argv[2])
	new Worker(process.argv[2], run, { connection }).on("error", report);
else
	produce();
