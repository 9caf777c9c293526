"""With sync-replication, a source that has granted slots waits until it knows their owner."""
from lab import Connection, check, fields, stays
from lab.imports import POLLIS, REDIS, WAIT_S, Site, tag_of
from lab.sync_shard import MODE

SLOT, PAUSE_S = 100, 3
OPTIONS = [*MODE, "--cluster-node-timeout", "60000",
           "--cluster-slot-migration-write-pause-timeout", str(PAUSE_S * 1000)]


def test_an_error_of_the_target_does_not_end_the_pause():
    """The source does not hear the target's claim, and its questions run into maxclients."""
    with Site([POLLIS, POLLIS], [POLLIS, POLLIS], options=OPTIONS) as site:
        (source, _), (target, _) = site.shards
        ask = site.lab.ask
        ask(source, "SET", tag_of(SLOT), 1)
        ask(source, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
        site.begin(REDIS, source, target, SLOT, SLOT)
        site.wait(lambda: ask(target, "INCR", tag_of(SLOT)), "the target serves")
        with Connection(site.lab.address(target), WAIT_S) as admin:
            admin.call("CONFIG", "SET", "maxclients", 1)
            site.wait(lambda: int(fields(admin.call("INFO", "stats"))["rejected_connections"]) > 0,
                      "the target refuses a connection")
            stays(lambda: site.jobs(source, REDIS)[0]["state"] == "stream-eof", "the slot stays paused", PAUSE_S + 1)
            admin.call("CONFIG", "SET", "maxclients", 64)
        ask(source, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1)
        # A new link repeats a dropped PING. Only its dialler is sure to know whose link it is.
        for who in set(site.ids) - {source}:
            ask(source, "DEBUG", "CLUSTERLINK", "KILL", "TO", site.ids[who])
            ask(who, "DEBUG", "CLUSTERLINK", "KILL", "TO", site.ids[source])
        for who in (source, target):
            site.reaches(who, "completed", REDIS)
        check(site.wait(lambda: ask(target, "GET", tag_of(SLOT)), "the target serves") == b"2", "both writes remain")
