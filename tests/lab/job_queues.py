"""Celery, RQ, Sidekiq and BullMQ with their defaults and one URL, each with three workers.

    blocked   its queue is empty, so it waits in a blocking pop
    idle      it runs a job that lasts while the file "hold" exists, so its connections are silent
    busy      it gets short jobs all the time

The programs are tests/interop/clients/jobs_*. They find the URL in REDIS_URL. With the name of a
queue, a program is its worker, and appends "began TOKEN" and "ran TOKEN" to the file "notes".
Without one, it adds a job for each line "QUEUE TOKEN" of its input, and answers "added" or
"refused ERROR".
"""
from __future__ import annotations

import collections
import contextlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import threading

from lab.background import Background
from lab.client_programs import node_program, python_program, sidekiq_program
from lab.process import Processes

FRAMEWORKS = ("Celery", "RQ", "Sidekiq", "BullMQ")
WORKERS = ("blocked", "idle", "busy")
TOKEN = re.compile(rb"[a-z]+-(?:blocked|idle|busy)-\d{6}")
BACKLOG_MAX = 4


def program(framework: str) -> list[str]:
    """Raises Missing."""
    source = f"jobs_{framework.lower()}"
    if framework == "Sidekiq":
        return sidekiq_program(f"{source}.rb")
    if framework == "BullMQ":
        return node_program(f"{source}.js")
    return python_program(f"{source}.py", "job-queues", "-B")


def tokens_in(*files: pathlib.Path) -> set[str]:
    """The jobs that a server's files mention. It needs rdbcompression no."""
    return {token.decode() for file in files for token in TOKEN.findall(file.read_bytes())}


class Application(Background):
    """One framework's workers and producer. As a thread, it feeds the busy worker.

    settings: Python code that defines RQ's connection, instead of the URL.
    """

    def __init__(self, programs: Processes, framework: str, url: str, settings: str = "") -> None:
        super().__init__(framework, pause_s=0.05)
        self.programs, self.folder = programs, pathlib.Path(programs.folder, framework)
        self.folder.mkdir()
        if settings:
            (self.folder / "settings").write_text(settings)
        (self.folder / "notes").touch()
        argv = ["env", f"REDIS_URL={url}", *program(framework)]
        self.workers = {kind: programs.start(f"{framework}-{kind}", [*argv, self.queue(kind)], cwd=self.folder, start_new_session=True)
                        for kind in WORKERS}
        self.producer = programs.start(framework, argv, cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.added: list[str] = []
        self.refusals: list[str] = []
        self.numbers, self.lock = itertools.count(), threading.Lock()

    def queue(self, kind: str) -> str:
        return f"{self.name.lower()}-{kind}"

    def add(self, kind: str) -> str | None:
        """Returns the job's token if the framework has acknowledged it."""
        assert self.producer.stdin and self.producer.stdout
        with self.lock:
            token = f"{self.queue(kind)}-{next(self.numbers):06}"
            print(self.queue(kind), token, file=self.producer.stdin, flush=True)
            reply = self.producer.stdout.readline()
            assert reply, f"the producer has ended: {self.programs.log(self.producer)[-2000:]}"
            if reply != "added\n":
                self.refusals.append(reply.strip())
                return None
            self.added.append(token)
            return token

    def turn(self) -> None:
        latest = [token for token in self.added if "-busy-" in token][-BACKLOG_MAX:]
        if not self.missing().issuperset(latest):
            self.add("busy")

    def noted(self, verb: str) -> collections.Counter[str]:
        return collections.Counter(re.findall(rf"^{verb} (\S+)\n", (self.folder / "notes").read_text(), re.M))

    def missing(self) -> set[str]:
        """The acknowledged jobs that have not run."""
        return set(self.added) - set(self.noted("ran"))

    def hold(self) -> None:
        (self.folder / "hold").touch()

    def is_held(self) -> bool:
        return any("-idle-" in token for token in self.noted("began") - self.noted("ran"))

    def release(self) -> None:
        (self.folder / "hold").unlink()

    def describe(self, kind: str) -> str:
        worker = self.workers[kind]
        return f"{self.queue(kind)} (status {worker.poll()}): {self.programs.log(worker)[-2500:]}\nrefusals: {self.refusals[-3:]}"

    def kill(self) -> None:
        """A worker's children would outlive it, and an orderly end waits for the server."""
        self.producer.kill()
        sessions = ",".join(str(worker.pid) for worker in self.workers.values())  # RQ's jobs leave the process group
        for pid in subprocess.run(["pgrep", "--session", sessions], capture_output=True, check=False).stdout.split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)
