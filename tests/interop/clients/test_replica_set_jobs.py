"""Four job queues with the manual's settings go through the same faults, on a replica set and on
Valkey with three sentinels. pytest -rP shows the times and counts.

An acknowledged job that has not run at the end is one of these:

    held    the server has it, and the framework gives it out again or lists it as failed
    popped  a new primary had it, and it is gone: a worker's pop has run, but the reply was lost
    lost    no new primary has had it
"""
import contextlib
import pathlib
import signal
import subprocess
import time

import pytest

from lab import Processes, Wires, became, wait_until
from lab.background import running
from lab.job_queues import FRAMEWORKS, WORKERS, Application, program, settings, tokens_in
from lab.sentinels import SentinelSet, StockSentinels

pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.timeout(1200)]

OPTIONS = ("--appendonly", "yes", "--appendfsync", "always", "--rdbcompression", "no", "--maxclients", "256")
WAIT_S = 60
KEEP_A_COPY = ("RQ", "BullMQ")  # of a job that a worker takes


class Trial:
    def __init__(self, lab, applications):
        self.lab, self.applications = lab, applications
        self.inherited = set()  # the jobs in the files of new primaries
        self.failovers = 0

    def await_jobs(self, kinds, held=False):
        """Adds a job for each worker. Returns when each framework's last one was seen to run.
        A pop that a worker has given up may take a job along, so each gets another now and then.
        With held, it waits until an idle job is under way, which may be such a spare one."""
        tokens = {(each, kind): set() for each in self.applications for kind in kinds}
        done_at, added_at = {}, {}

        def poll():
            for each, kind in list(tokens):
                assert each.workers[kind].poll() is None, each.describe(kind)
                if each.is_held() if held else tokens[each, kind] & set(each.noted("ran")):
                    done_at[each.name] = time.monotonic()
                    del tokens[each, kind]
                elif time.monotonic() > added_at.get((each, kind), 0) + 5 and (token := each.add(kind)):
                    tokens[each, kind].add(token)
                    added_at[each, kind] = time.monotonic()
            return not tokens

        wait_until(poll, lambda: "these work:\n" + "\n".join(each.describe(kind) for each, kind in tokens), WAIT_S, every=0.1)
        return done_at

    def go_through(self, name, victim, strike, recover):
        """The workers must work again before the victim is back."""
        lab = self.lab
        was_primary = lab.ready() == victim
        for each in self.applications:
            each.hold()
        self.await_jobs(["idle"], held=True)
        struck_at = time.monotonic()
        strike(victim)
        primary = lab.await_named(*(who for who in lab.members if who != victim))
        for each in self.applications:
            each.release()
        done_at = self.await_jobs(WORKERS)
        self.inherited |= tokens_in(*pathlib.Path(lab.path(primary, "dir")).glob("appendonlydir/*"))
        self.failovers += was_primary
        print(f"{name + (' of the primary' if was_primary else ' of a replica'):28}",
              *(f"{done_at[each.name] - struck_at:8.1f}" for each in self.applications), flush=True)
        recover(victim)

    def run(self):
        lab = self.lab
        print(f"\n{'s until all workers have run':28}", *(f"{each.name:>8}" for each in self.applications))
        self.await_jobs(WORKERS)
        with running(*self.applications):
            for _ in range(2):
                self.go_through("crash", lab.ready(), lab.kill, lab.start)
                self.go_through("frozen host", lab.ready(), lab.freeze_host, lab.thaw_host)
            primary = lab.ready()
            for who in sorted(lab.members, key=lambda who: who == primary):
                self.go_through("restart", who, lambda victim: lab.kill(victim, signal.SIGTERM), lab.start)
            lab.ready()
        self.await_jobs(WORKERS)
        became(lambda: not any(each.missing() for each in self.applications), 5)

    def counts(self):
        primary = self.lab.ready()
        self.lab.ask(primary, "SAVE")
        held = tokens_in(pathlib.Path(self.lab.path(primary, "dir"), "dump.rdb"))
        found = {each.name: {"added": len(each.added), "refused": len(each.refusals),
                             "ran twice": sum(times > 1 for times in each.noted("ran").values()),
                             "held": len(each.missing() & held), "popped": len((each.missing() - held) & self.inherited),
                             "lost": len(each.missing() - held - self.inherited)} for each in self.applications}
        for row in found[FRAMEWORKS[0]]:
            print(f"{row:28}", *(f"{counts[row]:8}" for counts in found.values()))
        return found


@contextlib.contextmanager
def trial_on(deployment):
    for framework in FRAMEWORKS:
        program(framework)  # skips the test before any server starts
    with deployment as lab, Processes() as programs, contextlib.ExitStack() as stack:
        lab.ready()
        applications = []
        for framework in FRAMEWORKS:
            applications.append(Application(programs, framework, [host for host, _ in lab.sentinels()]))
            stack.callback(applications[-1].kill)
        trial = Trial(lab, applications)
        trial.run()
        yield trial


@pytest.mark.shapes("kernel")
def test_no_worker_stops_and_no_job_is_lost():
    with trial_on(SentinelSet(*OPTIONS, "--shutdown-on-sigterm", "failover", network=Wires)) as trial:
        for name, counts in trial.counts().items():
            assert counts["lost"] == 0, name
            assert counts["popped"] == 0 or name not in KEEP_A_COPY, name
            assert counts["popped"] + counts["held"] <= trial.failovers * len(WORKERS), name  # one pop of each worker


def test_the_same_settings_suit_valkey_with_sentinels():
    """It may lose jobs, but no worker stops."""
    with trial_on(StockSentinels(*OPTIONS)) as trial:
        assert all(counts["added"] > counts["lost"] for counts in trial.counts().values())


TWO_THREADS_ASK = """
import threading, unittest.mock, redis
both_have_asked = threading.Barrier(2, timeout=60)
def answer():
    both_have_asked.wait()
    return {"shop": {"is_master": True, "is_sdown": False, "is_odown": False, "num-other-sentinels": 2, "ip": "", "port": 0}}
dead, second, third = (unittest.mock.Mock(sentinel_masters=each) for each in (unittest.mock.Mock(side_effect=redis.ConnectionError), answer, answer))
sentinels.sentinels = [dead, second, third]
other = threading.Thread(target=sentinels.discover_master, args=["shop"])
other.start()
sentinels.discover_master("shop")
other.join()
assert sentinels.sentinels == [second, dead, third], sentinels.sentinels
"""


def test_the_two_threads_of_an_rq_worker_lose_no_sentinel():
    """Both look for the new primary at once. With redis-py's own class, one sentinel is left after two failovers."""
    python = program("RQ")[0]
    subprocess.run([python, "-c", settings("RQ", 3 * ["127.0.0.1"]) + "\n" + TWO_THREADS_ASK], check=True, timeout=120)
