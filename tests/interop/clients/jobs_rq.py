"""jobs_rq.py [QUEUE]: a worker of RQ, or the producer. See lab/job_queues.py."""
import os
import runpy
import sys

import jobs
from redis import Redis
from rq import Queue, Worker

connection = runpy.run_path("settings")["connection"] if os.path.exists("settings") else Redis.from_url(os.environ["REDIS_URL"])
if queues := sys.argv[1:]:
    Worker(queues, connection=connection).work(logging_level="WARNING")
else:
    jobs.produce(lambda queue, token: Queue(queue, connection=connection).enqueue(jobs.run, token, job_id=token))
