"""What applications run scripts and use streams for: redlock, rate-limiter-flexible, connect-redis, BullMQ and Socket.IO by scripts.js,
Sidekiq and Celery with workers of their own. These two cannot use a cluster; test_script_cluster.py runs the others on one."""
import os
import pathlib
import subprocess
import sys

import pytest

from lab import NODE_IP, PORT, Node, became, check, require
from lab.client_programs import node_program, require_library

pytestmark = pytest.mark.long

URL = f"redis://{NODE_IP}:{PORT}/0"
SECONDS = 30

SIDEKIQ_JOBS = """
require "sidekiq"
Sidekiq.options[:average_scheduled_poll_interval] = 1 if Sidekiq.respond_to?(:options)
class Note
  include Sidekiq::Worker
  sidekiq_options retry: 3
  sidekiq_retry_in { 1 }
  def perform(name, fails = false, due = 0)
    name += " too early" if Time.now.to_f < due
    raise "the first time" if fails && Sidekiq.redis { |r| r.incr("tries") } == 1
    Sidekiq.redis { |r| r.rpush("done", name) }
  end
end
"""
SIDEKIQ_CLIENT = """
require "./jobs"
Note.perform_async("now")
Note.perform_in(1, "later", false, Time.now.to_f + 1)
Note.perform_at(Time.now + 3600, "in an hour")
Note.perform_async("again", true)
"""

CELERY_JOBS = f"""
import time
from celery import Celery, chord
app = Celery("jobs", broker="{URL}", backend="{URL}")

@app.task(bind=True, max_retries=3)
def double(self, n, fails=False, due=0):
    assert time.time() >= due, "too early"
    if fails and self.request.retries == 0:
        raise self.retry(countdown=1)
    return 2 * n

@app.task
def total(numbers):
    return sum(numbers)
"""
CELERY_CLIENT = """
import time
from jobs import chord, double, total
later = double.apply_async((2,), {"due": time.time() + 5}, countdown=5)
again = double.delay(3, fails=True)
print(double.delay(1).get(timeout=20), later.get(timeout=20), again.get(timeout=20), chord(double.s(n) for n in range(4))(total.s()).get(timeout=20))
"""


class Worker:
    """A program that works on jobs in the folder until the block ends."""

    def __init__(self, folder, *argv):
        self.folder, self.argv = pathlib.Path(folder), argv

    def __enter__(self):
        with open(self.folder / "worker.log", "w", encoding="utf-8") as log:
            self.process = subprocess.Popen(self.argv, cwd=self.folder, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                            env={**os.environ, "REDIS_URL": URL, "HOME": str(self.folder)})
        return self

    def __exit__(self, *trouble):
        self.process.terminate()
        try:
            self.process.wait(15)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def log(self):
        return (self.folder / "worker.log").read_text(encoding="utf-8")[-600:]


def by_sidekiq(lab, folder):
    (pathlib.Path(folder) / "jobs.rb").write_text(SIDEKIQ_JOBS, encoding="utf-8")
    with Worker(folder, "sidekiq", "-r", "./jobs.rb", "-c", "2") as worker:
        subprocess.run(["ruby", "-e", SIDEKIQ_CLIENT], cwd=folder, check=True, timeout=20, capture_output=True, env={**os.environ, "REDIS_URL": URL})
        client = lab.redis()
        became(lambda: client.llen("done") >= 3, SECONDS)
        done = sorted(name.decode() for name in client.lrange("done", 0, -1))
        check(done == ["again", "later", "now"], f"sidekiq: {done}: {worker.log()}")
        check(client.zcard("schedule") == 1, "sidekiq: the job that is due in an hour is still scheduled")


def by_celery(folder):
    (pathlib.Path(folder) / "jobs.py").write_text(CELERY_JOBS, encoding="utf-8")
    with Worker(folder, sys.executable, "-m", "celery", "-A", "jobs", "worker", "-c", "2", "--pool", "threads") as worker:
        done = subprocess.run([sys.executable, "-c", CELERY_CLIENT], cwd=folder, check=False, timeout=60, capture_output=True, text=True)
        check(done.stdout.strip() == "2 4 6 12", f"celery: {done.stdout} {done.stderr[-400:]}: {worker.log()}")


def test_node_js_libraries_lock_limit_queue_and_broadcast():
    program = node_program("scripts.js")
    with Node():
        done = subprocess.run([*program, NODE_IP, str(PORT)], check=False, timeout=60, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        check(done.returncode == 0 and "\nnode-redis:" in done.stdout, f"scripts.js: {done.stdout[-800:]}")


def test_sidekiq_runs_jobs_at_once_later_and_again(tmp_path):
    require("ruby", "sidekiq")
    with Node() as lab:
        by_sidekiq(lab, tmp_path)


def test_celery_runs_jobs_at_once_later_again_and_in_a_chord(tmp_path):
    require_library("python3-celery", sys.executable, "-c", "import celery")
    with Node():
        by_celery(tmp_path)
