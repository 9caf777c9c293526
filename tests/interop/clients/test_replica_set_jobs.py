"""Four job queues that know only one URL go through the same faults of a replica set. pytest -rP
shows the times and counts.

An acknowledged job that has not run at the end is one of these:

    held    the server has it, and the framework gives it out again or lists it as failed
    popped  a new primary had it, and it is gone: a worker's pop has run, but the reply was lost
    lost    no new primary has had it
"""
import contextlib
import pathlib
import signal
import time

import pytest

from lab import Processes, Wires, became, wait_until
from lab.background import running
from lab.haproxy import haproxy
from lab.job_queues import FRAMEWORKS, WORKERS, Application, program, tokens_in
from lab.manual import code_blocks
from lab.replica_set import PASSWORD, url_of
from lab.sentinels import SentinelSet
from lab.service_address import ServiceSet

pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.timeout(1200)]

OPTIONS = ("--appendonly", "yes", "--appendfsync", "always", "--rdbcompression", "no", "--maxclients", "256",
           "--shutdown-on-sigterm", "failover")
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


def check_trial(lab, urls, settings=""):
    with Processes() as programs, contextlib.ExitStack() as stack:
        applications = []
        for framework in FRAMEWORKS:
            applications.append(Application(programs, framework, urls[framework], settings))
            stack.callback(applications[-1].kill)
        trial = Trial(lab, applications)
        trial.run()
        for name, counts in trial.counts().items():
            assert counts["lost"] == 0, name
            assert counts["popped"] == 0 or name not in KEEP_A_COPY, name
            assert counts["popped"] + counts["held"] <= trial.failovers * len(WORKERS), name  # one pop of each worker


@pytest.fixture(autouse=True)
def installed():
    """Skips a test before any server starts."""
    for framework in FRAMEWORKS:
        program(framework)


def test_no_worker_stops_and_no_job_is_lost_at_a_service_address():
    """RQ's URL has the manual's option. Without it, a busy worker exits at a reset."""
    with ServiceSet(*OPTIONS, "--cluster-shard-timeout", "100") as lab:
        url = url_of(lab.service)
        check_trial(lab, {**dict.fromkeys(FRAMEWORKS, url), "RQ": f"{url}?retry_on_timeout=true"})


@pytest.mark.shapes("kernel")
def test_no_worker_stops_and_no_job_is_lost_behind_haproxy():
    (for_rq,) = code_blocks("start/one-shard.md")["Job queues"]
    with SentinelSet(*OPTIONS, network=Wires) as lab, haproxy(lab) as address:
        check_trial(lab, dict.fromkeys(FRAMEWORKS, url_of(address)), for_rq.replace("a-long-random-password", PASSWORD))
