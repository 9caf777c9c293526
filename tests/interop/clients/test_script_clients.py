"""What applications run scripts and use streams for: redlock, rate-limiter-flexible, connect-redis, BullMQ and Socket.IO by scripts.js,
Sidekiq and Celery with workers of their own. These two cannot use a cluster; test_script_cluster.py runs the others on one."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

import pytest

from lab import NODE_IP, PORT, ROOT, Node, check

HERE = f"{ROOT}/tests/interop"
NODE_PACKAGES = ["ioredis@5", "redlock@5.0.0-beta.2", "rate-limiter-flexible", "connect-redis@7", "express-session", "bullmq", "socket.io", "socket.io-client",
                 "@socket.io/redis-streams-adapter"]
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


def node_packages(folder, *more):
    """False: there is no npm, or its registry cannot be reached."""
    if shutil.which("npm") is None:
        return False
    return subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, *NODE_PACKAGES, *more], check=False, timeout=120,
                          capture_output=True).returncode == 0


def by_node(folder):
    done = subprocess.run(["node", f"{HERE}/scripts.js", NODE_IP, str(PORT)], check=False, timeout=60, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, env={"PATH": "/usr/bin:/bin", "NODE_PATH": f"{folder}/node_modules"})
    check(done.returncode == 0, f"scripts.js: {done.stdout[-800:]}")
    return done.stdout.strip().splitlines()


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
        until = time.monotonic() + SECONDS
        while client.llen("done") < 3 and time.monotonic() < until:
            time.sleep(0.1)
        done = sorted(name.decode() for name in client.lrange("done", 0, -1))
        check(done == ["again", "later", "now"], f"sidekiq: {done}: {worker.log()}")
        check(client.zcard("schedule") == 1, "sidekiq: the job that is due in an hour is still scheduled")
    return "sidekiq: at once, later, and tried again"


def by_celery(folder):
    (pathlib.Path(folder) / "jobs.py").write_text(CELERY_JOBS, encoding="utf-8")
    with Worker(folder, sys.executable, "-m", "celery", "-A", "jobs", "worker", "-c", "2", "--pool", "threads") as worker:
        done = subprocess.run([sys.executable, "-c", CELERY_CLIENT], cwd=folder, check=False, timeout=60, capture_output=True, text=True)
        check(done.stdout.strip() == "2 4 6 12", f"celery: {done.stdout} {done.stderr[-400:]}: {worker.log()}")
    return "celery: at once, later, tried again, and a chord"


@pytest.mark.long
def test_script_clients():
    has_celery = subprocess.run([sys.executable, "-c", "import celery"], check=False, capture_output=True).returncode == 0
    done, skipped = [], []
    with tempfile.TemporaryDirectory(prefix="pollis-scripts-") as folder:
        has_packages = node_packages(folder)  # before the lab: the registry is outside its namespace
        with Node() as lab:
            for use, there, what in (
                    (lambda: by_node(folder), has_packages, "npm's packages"),
                    (lambda: [by_sidekiq(lab, folder)], shutil.which("sidekiq"), "ruby-sidekiq"),
                    (lambda: [by_celery(folder)], has_celery, "python3-celery")):
                if there:
                    done += use()
                else:
                    skipped.append(what)
    print("; ".join(done))
    if skipped:
        print(f"SKIP: not installed: {', '.join(skipped)}")
        sys.exit(77)
