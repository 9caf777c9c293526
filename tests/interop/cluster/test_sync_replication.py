"""sync-replication as clients and operators see it (app/doc/operate/durability.md).

The node timeout is so long that no failure is detected: every failover here is asked for.
"""
import contextlib
import pathlib
import re
import select
import shutil
import signal

import pytest

from lab import ROOT, SLOTS, Cluster, Down, Refusal, check, fields, wait_until
from lab.resp import Connection

MODE = ["--sync-replication", "yes"]
OPTIONS = ["--cluster-node-timeout", "60000", "--cluster-allow-replica-migration", "no",
           "--repl-diskless-sync-delay", "0"]
GOLDEN = pathlib.Path(ROOT) / "tests/golden/sync"
VOTERS = ("r1", "r2")
WAIT_S = 40


def state(lab, who):
    return fields(lab.ask(who, "INFO", "replication"))


def becomes(lab, who, **expected):
    wait_until(lambda: expected.items() <= state(lab, who).items(),
               lambda: f"{who} shows {expected}: {state(lab, who)}", WAIT_S, tolerate=(Down,))


def ask(lab, who, *words):
    """Repeats a command while it is refused, as it is if a busy machine lets the lease run out."""
    return wait_until(lambda: [lab.ask(who, *words)], f"{who} runs {words}", WAIT_S,
                      tolerate=(Refusal,))[0]


def is_held(lab, who, *words):
    """Returns whether a command waits for the shard. It is then withdrawn."""
    def blocked():
        return fields(lab.ask(who, "INFO", "clients"))["blocked_clients"] != "0"

    with Connection(lab.address(who), WAIT_S) as client:
        client.send(words)
        wait_until(lambda: select.select([client.socket], [], [], 0)[0] or blocked(),
                   f"{words} is answered or waits", WAIT_S)
        held = blocked()
    wait_until(lambda: not blocked(), "the reset ends the wait", WAIT_S)
    return held


def leads(lab, primary, *replicas):
    """Waits until the replicas are the primary's set, and the voters know the shard so."""
    becomes(lab, primary, role="master", sync_set_linked=str(len(replicas)), sync_set_changing="0",
            sync_refusal="none")
    for who in replicas:
        becomes(lab, who, master_host=lab.address(primary)[0], sync_whole="1",
                sync_set=state(lab, primary)["sync_set"])
        for voter in VOTERS[:lab.stock]:
            wait_until(lambda who=who, voter=voter: lab.flags(voter, who) == {"slave"},
                       f"{voter} knows that {who} may stand", WAIT_S)


def linked_from(lab, who):
    """Returns the nodes that have connected to this one. A vote is sent on that connection."""
    links = [dict(zip(link[::2], link[1::2])) for link in lab.ask(who, "CLUSTER", "LINKS")]
    return {link[b"node"] for link in links if link[b"direction"] == b"from"}


@contextlib.contextmanager
def shard(members, own_options=lambda who: MODE):
    """Node 1 has all slots but those of the stock voters, and no replica yet."""
    with Cluster(members, len(VOTERS), OPTIONS,
                 own_options=lambda who: own_options(who) if isinstance(who, int) else []) as lab:
        lab.form({"r1": (0, 0), "r2": (1, 1), 1: (2, SLOTS - 1)})
        yield lab


def test_acknowledged_writes_survive_each_kind_of_failover():
    with shard(3) as lab:
        check(is_held(lab, 1, "INCR", "n"), "a write needs a replica")
        check(lab.ask(1, "GET", "n") is None, "a read does not")
        becomes(lab, 1, sync_refusal="empty_set")
        with Connection(lab.address(1), WAIT_S) as client:
            client.send(("INCR", "n"))
            lab.replicate(1, 2, 3)
            check(client.receive() == 1, "the write runs when it can, and the withdrawn one never")
        leads(lab, 1, 2, 3)

        lab.kill(3)
        check(ask(lab, 1, "INCR", "n") == 2, "one dead replica stops nothing")
        lab.start(3)
        leads(lab, 1, 2, 3)
        voters = {lab.ask(voter, "CLUSTER", "MYID") for voter in VOTERS}
        wait_until(lambda: voters <= linked_from(lab, 3), "votes can reach node 3", WAIT_S)
        for who in (2, 3):  # test_quick_election.py has that kind
            lab.ask(who, "CONFIG", "SET", "cluster-quick-election", "no")

        # Redis 7.0 votes about a primary once in two node timeouts, so each one is replaced once.
        lab.recover("kill", 1)
        wait_until(lambda: state(lab, 1)["role"] == "slave", "an emptied primary yields", WAIT_S)
        heir, other = (2, 3) if state(lab, 1)["master_host"] == lab.address(2)[0] else (3, 2)
        leads(lab, heir, 1, other)
        check(ask(lab, heir, "INCR", "n") == 3, "a restart of the primary keeps the writes")

        lab.ask_to_take_over(other, heir)
        leads(lab, other, 1, heir)
        check(ask(lab, other, "INCR", "n") == 4, "a manual failover keeps the writes")

        # FORCE makes one attempt, and the node timeout is longer than this test waits.
        wait_until(lambda: voters <= linked_from(lab, 1), "votes can reach node 1", WAIT_S)
        own, primary = (lab.ask(who, "CLUSTER", "MYID") for who in (1, other))
        follows = re.compile(b"%s .* slave %s " % (own, primary))
        wait_until(lambda: all(follows.search(lab.ask(who, "CLUSTER", "NODES")) for who in (*VOTERS, heir)),
                   "all know the primary of node 1", WAIT_S)
        lab.kill(other)
        lab.ask(1, "CLUSTER", "FAILOVER", "FORCE")
        leads(lab, 1, heir)
        check(ask(lab, 1, "INCR", "n") == 5, "FORCE keeps the writes")


def test_a_shard_restarts_by_itself_only_after_an_orderly_shutdown():
    with Cluster(2, 0, [*OPTIONS, *MODE]) as lab:
        lab.form({1: (0, SLOTS - 1)})
        lab.replicate(1, 2)
        leads(lab, 1, 2)
        ask(lab, 1, "INCR", "n")
        for who in (1, 2):
            with contextlib.suppress(Down):
                lab.ask(who, "SHUTDOWN", "SAVE")
            wait_until(lambda who=who: not lab.alive(who), f"{who} ends", WAIT_S)
        lab.start(1, 2)
        leads(lab, 1, 2)
        check(ask(lab, 1, "INCR", "n") == 2, "the shard goes on")

        lab.ask(2, "CONFIG", "SET", "cluster-quick-election", "no")  # it could win between the kills
        for who in (1, 2):
            lab.kill(who)
        lab.start(1, 2)
        becomes(lab, 1, sync_whole="0", sync_refusal="not_whole")
        wait_until(lambda: is_held(lab, 1, "GET", "n"), "the old file is not served", WAIT_S)
        wait_until(lambda: state(lab, 1)["sync_psync_refused_not_whole"] != "0",
                   "the replica is not given the old file", WAIT_S)
        lab.ask(1, "CLUSTER", "FAILOVER", "TAKEOVER")
        leads(lab, 1, 2)
        check(ask(lab, 1, "GET", "n") == b"1", "TAKEOVER accepts the loss")


def test_a_short_lease_delays_reads_instead_of_refusing_them():
    """RULES.md "Short lease". The lease of 12 ms has long ended when the replica runs again."""
    with Cluster(2, 0, [*OPTIONS, *MODE, "--cluster-shard-timeout", "12",
                        "--cluster-quick-election", "no"]) as lab:
        lab.form({1: (0, SLOTS - 1)})
        lab.replicate(1, 2)
        leads(lab, 1, 2)
        ask(lab, 1, "INCR", "n")
        check(all(int(state(lab, who)["sync_lease_ms"]) < 1000 for who in (1, 2)), "the lease is short")

        def read_waits():
            """A busy machine may take so long here that a refusal is right."""
            with Connection(lab.address(1), WAIT_S) as reader:
                lab.strike("stop", 2)
                becomes(lab, 1, sync_lease_ms="0")
                reader.send(("GET", "n"))
                answered = select.select([reader.socket], [], [], 0.1)[0]
                lab.recover("stop", 2)
                reply = reader.receive()
            check(isinstance(reply, Refusal) or not answered, "a read was answered without a lease")
            return reply == b"1"

        wait_until(read_waits, "a read waits for the renewal", WAIT_S)
        lab.ask(1, "CONFIG", "SET", "cluster-shard-timeout", "0")
        wait_until(lambda: int(state(lab, 2)["sync_lease_ms"]) > 1000, "the replica promises more")


def position(lab, who):
    wait_until(lambda: fields(lab.ask(who, "INFO", "persistence"))["loading"] == "0", "the load ends")
    return tuple(int(state(lab, who)[name]) for name in ("sync_epoch", "master_repl_offset"))


def test_a_crashed_node_shows_the_position_of_its_files():
    """Node 1 has an RDB file, and node 2 an append-only file that began in an earlier epoch."""
    with Cluster(2, 0, [*OPTIONS, *MODE],
                 own_options=lambda who: ["--appendonly", "yes" if who == 2 else "no"]) as lab:
        lab.form({1: (0, SLOTS - 1)})
        lab.replicate(1, 2)
        leads(lab, 1, 2)
        ask(lab, 1, "INCR", "n")
        first = position(lab, 1)
        lab.ask(1, "SAVE")
        lab.ask_to_take_over(2, 1)
        leads(lab, 2, 1)
        ask(lab, 2, "INCR", "n")
        second = position(lab, 2)
        check(second[0] > first[0] > 0, f"there were two epochs: {first}, {second}")
        with Connection(lab.address(2), WAIT_S) as client:
            wait_until(lambda: client.call("INCR", "m"), "a write", WAIT_S, tolerate=(Refusal,))
            check(client.call("WAITAOF", 1, 0, 0)[0] == 1, "the file has all writes")
        for who in (1, 2):
            lab.kill(who)
        lab.start(1, 2)
        for who, before in ((1, first), (2, second)):
            after = position(lab, who)
            check(after[0] == before[0] and after >= before, f"{who} had {before}, and has {after}")
            becomes(lab, who, sync_whole="0")
        lab.ask(2, "CLUSTER", "FAILOVER", "TAKEOVER")
        leads(lab, 2, 1)
        check(ask(lab, 2, "GET", "n") == b"2", "the greatest position has all writes")


@pytest.mark.parametrize("appendonly", ("no", "yes"))
def test_the_position_in_files_of_an_earlier_release_is_shown(appendonly):
    def restore(lab):
        shutil.copy(GOLDEN / "dump.rdb", lab.path(1, "rdb"))
        shutil.copytree(GOLDEN / "appendonlydir", lab.path(1, "appendonlydir"))
        shutil.copy(GOLDEN / "nodes.conf", lab.path(1, "nodes.conf"))

    with Cluster(1, 0, [*OPTIONS, *MODE, "--appendonly", appendonly], prepare=restore) as lab:
        recorded = tuple(map(int, (GOLDEN / "position.txt").read_text().split()))
        check(position(lab, 1) == recorded, f"INFO showed {recorded}, not {position(lab, 1)}")
        check(lab.ask(1, "INFO", "keyspace").count(b"keys=1,") == 1, "the key is loaded")


def test_writes_need_min_sync_replicas_and_no_outsider():
    with Cluster(3, 1, OPTIONS, own_options=lambda who: [] if who == "r1" else
                 [*MODE, "--min-sync-replicas", "2"]) as lab:
        lab.form({1: (0, SLOTS - 1)})
        lab.replicate(1, 2)
        becomes(lab, 1, sync_set_size="1", sync_refusal="too_few_replicas")
        check(is_held(lab, 1, "INCR", "n"), "one replica is too few")
        lab.replicate(1, 3)
        becomes(lab, 1, sync_set_size="2", sync_refusal="none")
        check(ask(lab, 1, "INCR", "n") == 1, "two are enough")

        lab.replicate(1, "r1")
        wait_until(lambda: state(lab, 1)["sync_psync_refused_outsider"] != "0", "no sync", WAIT_S)
        check(ask(lab, 1, "INCR", "n") == 2, "a stock replica without our data stops nothing")
        lab.ask("r1", "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        with Connection(lab.address("r1")) as reader:
            reader.call("READONLY")
            wait_until(lambda: reader.call("GET", "n") == b"2", "it follows if it never stands",
                       WAIT_S, tolerate=(Refusal,))
        lab.ask("r1", "CONFIG", "SET", "cluster-replica-no-failover", "no")
        becomes(lab, 1, sync_refusal="outsider")
        check(is_held(lab, 1, "INCR", "n"), "now it could take over without consent")


@pytest.mark.long
def test_a_running_shard_is_switched_to_the_mode():
    switched = set()
    with shard(3, lambda who: MODE if who in switched else []) as lab:
        lab.replicate(1, 2, 3)
        lab.ask(1, "INCR", "n")
        for who in (2, 3):
            becomes(lab, who, master_link_status="up")
            switched.add(who)
            lab.kill(who, signal.SIGTERM)
            lab.start(who)
            becomes(lab, who, master_link_status="up")
        lab.ask(1, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        lab.ask_to_take_over(2, 1)
        leads(lab, 2, 3)
        check(ask(lab, 2, "INCR", "n") == 2, "the new primary has the data")
        switched.add(1)
        lab.kill(1, signal.SIGTERM)
        lab.start(1)
        leads(lab, 2, 1, 3)


@pytest.mark.long
def test_slots_move_between_two_shards_in_the_mode():
    with Cluster(4, 0, [*OPTIONS, *MODE]) as lab:
        lab.form({3: (SLOTS - 1, SLOTS - 1), 1: (0, SLOTS - 2)})
        for primary in (1, 3):
            lab.replicate(primary, primary + 1)
            leads(lab, primary, primary + 1)
        keys = [f"{{06S}}{n}" for n in range(50)]  # slot 0
        for key in keys:
            ask(lab, 1, "SET", key, key)
        source, target = (lab.cli(who, "CLUSTER", "MYID") for who in (1, 3))
        term = state(lab, 3)["sync_epoch"]
        out = lab.tool("redis-cli", "--cluster", "reshard", lab.endpoint(1), "--cluster-from", source,
                       "--cluster-to", target, "--cluster-slots", "20", "--cluster-yes")
        check(out.count("Moving slot") == 40 and "rror" not in out, out)
        check(ask(lab, 3, "MGET", *keys) == [key.encode() for key in keys], "all keys have moved")
        check(state(lab, 3)["sync_epoch"] == term, "the new config epoch has not ended the term")
