"""jobs_celery.py [QUEUE]: a worker of Celery, or the producer. See lab/job_queues.py."""
import os
import sys

import jobs
from celery import Celery

app = Celery(broker=os.environ["REDIS_URL"])
run = app.task(name="run")(jobs.run)
if queues := sys.argv[1:]:
    app.worker_main(["worker", "--concurrency", "1", "--queues", *queues, "--hostname", *queues])
else:
    jobs.produce(lambda queue, token: run.apply_async((token,), queue=queue))
