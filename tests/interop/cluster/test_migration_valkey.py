"""Atomic slot migration with Valkey 9.1's own server and tool, which send what no handwritten
command does."""
import pytest

from lab import Connection, check
from lab.imports import POLLIS, VALKEY, WAIT_S, Site, tag_of
from lab.stock import find

PATIENT = ["--cluster-node-timeout", "60000"]
COUNTER = f"{tag_of(0)}counter"


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(VALKEY, marks=pytest.mark.long)])
def test_valkey_cli_begins_an_atomic_migration(kind):
    with Site([kind], [VALKEY], options=PATIENT) as site:
        (source,), (target,) = site.shards
        site.lab.ask(source, "SET", COUNTER, 1)
        said = site.lab.tool(find(VALKEY).cli, "--cluster", "reshard", site.lab.endpoint(source),
                             "--cluster-from", site.ids[source], "--cluster-to", site.ids[target],
                             "--cluster-slots", "10", "--cluster-yes",
                             "--cluster-use-atomic-slot-migration")
        check([job["state"] for job in site.jobs(source)] == ["success"], said[-300:])
        site.settle()
        check([site.owner(source, slot) for slot in (0, 9, 10)] == [target, target, source], "owners")
        check(site.lab.ask(target, "GET", COUNTER) == b"1", "the key has moved")


def test_changes_from_valkey_stay_in_database_0_after_a_snapshot_of_several():
    """Valkey sends no SELECT between the two. A Valkey target puts the changes into database 2."""
    with Site([VALKEY], [POLLIS, POLLIS], options=[*PATIENT, "--cluster-databases", "4"]) as site:
        (source,), (target, replica) = site.shards
        with Connection(site.lab.address(source), WAIT_S) as client:
            for words in (("SELECT", 2), ("SET", f"{tag_of(0)}other", 1), ("SELECT", 0),
                          ("SET", COUNTER, 1), ("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)):
                client.call(*words)
            site.begin(VALKEY, source, target, 0, 0)
            site.reaches(source, "waiting-to-pause")
            client.call("INCR", COUNTER)
            client.call("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
        site.reaches(target, "success")
        site.settle()
        for who in (target, replica):
            with Connection(site.lab.address(who), WAIT_S) as client:
                client.call("READONLY")
                found = [client.call("GET", COUNTER)]
                client.call("SELECT", 2)
                found += client.call("MGET", COUNTER, f"{tag_of(0)}other")
            check(found == [b"2", None, b"1"], f"{who} has {found}")
