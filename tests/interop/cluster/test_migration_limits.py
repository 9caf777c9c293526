"""No limit for clients applies to the changes that are made while slots move."""
import pytest

from lab import check
from lab.imports import POLLIS, REDIS, VALKEY, WAIT_S, Site, tag_of
from lab.resp import Connection, Down, Refusal

MB = 1 << 20
LEAST = ("--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb",
         "--client-output-buffer-limit", "normal 1mb 0 0")
TAG = tag_of(0)
CHANGES = [
    ("SET", f"{TAG}set", b"s" * 3 * MB), ("APPEND", f"{TAG}set", "x"), ("SETRANGE", f"{TAG}range", 2 * MB, "x"),
    ("SETBIT", f"{TAG}bit", 16 * MB, 1), ("SET", TAG + "k" * 2 * MB, "v"), ("RPUSH", f"{TAG}wide", *range(150000)),
    ("MULTI",), *[("APPEND", f"{TAG}queue", b"t" * 1000)] * 2000, ("SADD", f"{TAG}members", *range(5000)), ("EXEC",),
]
SLOW_KEYS = 3


@pytest.mark.parametrize("kind, protocol", [
    (POLLIS, VALKEY), pytest.param(POLLIS, REDIS, marks=pytest.mark.long),
    pytest.param(VALKEY, VALKEY, marks=pytest.mark.long), pytest.param(REDIS, REDIS, marks=pytest.mark.long)])
def test_a_target_with_the_least_limits_takes_all_changes(kind, protocol):
    site = Site([kind], [POLLIS, POLLIS])
    (source,), (target, replica) = site.shards
    lab = site.lab
    lab.own_options = lambda who: () if who == source else LEAST
    with site, Connection(lab.address(source), WAIT_S) as link:
        link.call("MSET", *[f"{TAG}{i // 2}" for i in range(2 * SLOW_KEYS)])
        link.call("CONFIG", "SET", "rdb-key-save-delay", 900000)
        site.begin(protocol, source, target, 0, 0)
        site.reaches(target, "receiving-snapshot" if protocol == VALKEY else "accumulate-buffer", protocol)
        lab.ask(target, "CLIENT", "PAUSE", WAIT_S * 1000, "WRITE")  # the import waits
        link.send(*CHANGES)
        errors = [reply for reply in (link.receive() for _ in CHANGES) if isinstance(reply, (Down, Refusal))]
        check(not errors, f"the source accepts the changes: {errors[:1]}")
        digest = link.call("DEBUG", "DIGEST")
        lab.ask(target, "CLIENT", "UNPAUSE")
        job = site.reaches(target, "success" if protocol == VALKEY else "completed", protocol)
        check(job.get("retries", 0) == 0, f"the first attempt succeeds: {job}")
        for who in (target, replica):
            site.wait(lambda who=who: lab.ask(who, "DEBUG", "DIGEST") == digest, f"{who} has the source's keys")
