"""Files and replicas get whole commands and transactions. While a replica is attached that would
discard them, the commands that it lacks are wrapped in a script."""
import contextlib
import re
import shutil
import tempfile

import pytest

from lab import NODE_IP, PORT, ROOT, Cluster, Connection, Node, RedisServer, aof, check, release, say, wait_until

FAR = aof.FAR_MS
OPTIONS = (*aof.OPTIONS, "--appendfsync", "always")
SCRIPT = ("redis.call('decr', 'a') redis.call('hpersist', 'h', 'fields', 1, 'f') "
          "redis.call('xadd', 's', 'idmp', 'p', 'third', '*', 'f', 'v') redis.call('incr', 'b')")
WORKLOAD = [
    ["MSET a 100 b 0"],
    [f"HSETEX h PXAT {FAR} FIELDS 2 f 1 g 2"],
    ["MULTI", "DECRBY a 10", f"HPEXPIREAT h {FAR + 1} FIELDS 1 f", "INCRBY b 10", "EXEC"],
    ["HINCRBYFLOAT h g 0.5"],
    ["HSETEX h KEEPTTL FIELDS 2 f 3 g 4"],
    ["XADD s 1-1 f v"],
    ["XADD s 2-1 f v"],
    ["XADD s IDMP p first * f v"],
    ["XADD s IDMP p second MAXLEN 5 * f v"],
    ["XGROUP CREATE s group 0"],
    ["XREADGROUP GROUP group c STREAMS s >"],
    ["XNACK s group FAIL IDS 2 1-1 2-1"],
    [["EVAL", SCRIPT, "0"]],
    ["MULTI", "DECR a", "XCFGSET s IDMP-MAXSIZE 7", "HGETEX h PERSIST FIELDS 1 g", "INCR b", "EXEC"],
    ["XACKDEL s group IDS 2 1-1 2-1"],
    [f"MSETEX 2 a 1 b 2 PXAT {FAR}"],
]
COMMAND = re.compile(rb"^\*\d+\r\n", re.MULTILINE)


def run(address, *lines):
    with Connection(address) as connection:
        return [connection.call(*(line.split() if isinstance(line, str) else line))
                for line in lines][-1]


def state(client):
    stream = say(client, "XINFO STREAM s")
    return [say(client, words) for words in (
        "DEBUG DIGEST", "HPEXPIRETIME h FIELDS 2 f g", "HPEXPIRETIME copy FIELDS 2 f g",
        "XPENDING s group")] + [b"iids-tracked" in stream and stream[stream.index(b"iids-tracked") + 1]
                                if isinstance(stream, list) else None]


@contextlib.contextmanager
def old_replica(folder):
    server = RedisServer(str(folder), "--replicaof", NODE_IP, str(PORT), version="redis-7.0")
    with server:
        await_link(("127.0.0.1", server.port))
        yield


@pytest.mark.shapes("three")
@pytest.mark.parametrize("has_old_replica", (False, True))
def test_a_file_that_is_cut_at_any_command_loads_whole_units(tmp_path, has_old_replica):
    with Node(*OPTIONS, memory=256) as node:
        client = node.redis()
        aof.await_rewrite(client)
        states = [state(client)]
        with old_replica(tmp_path) if has_old_replica else contextlib.nullcontext():
            for unit in WORKLOAD:
                run((NODE_IP, PORT), *unit)
                states.append(state(client))
                if unit is WORKLOAD[2]:
                    client.restore("copy", 0, client.dump("h"))
                    states.append(state(client))
        client.config_set("appendonly", "no")
        file = aof.last_incr(node.folder)
        whole = file.read_bytes()
        reached = 0
        for cut in [*(match.start() for match in COMMAND.finditer(whole)), len(whole)]:
            file.write_bytes(whole[:cut])
            check(say(client, "DEBUG LOADAOF") == b"OK", f"the file is loaded up to byte {cut}")
            loaded = state(client)
            check(loaded in states[reached:reached + 2], f"after {whole[:cut][-120:]}: {loaded}")
            reached = states.index(loaded, reached)
        check(reached == len(states) - 1, "the whole file has every write")


def transfer(address, newer):
    run(address, "MULTI", "DECR a", newer, "INCR b", "EXEC")


def has_all(replica, primary):
    """Both are addresses."""
    wait_until(lambda: run(replica, "MGET a b") == run(primary, "MGET a b"),
               "the replica has every transfer")


def await_link(address):
    wait_until(lambda: b"master_link_status:up" in run(address, "INFO replication"), "the link is up")


def scripts_since(node, size):
    """There must have been one transaction."""
    added = aof.last_incr(node.folder).read_bytes()[size:]
    check(added.count(b"\r\nMULTI\r\n") == 1, f"the transaction is whole: {added}")
    return added.count(b"\r\nEVAL\r\n")


FIELD_TTL = "HEXPIRE h 9000 FIELDS 1 f"
REMOVE_TTL = ("DEL h", "HSET h f v")  # a replica refuses a full sync that would lack it
NEWER_STREAM = "XCFGSET s IDMP-MAXSIZE 8"


@pytest.mark.parametrize("version, knows_ttls",
                         [("redis-7.0", False), ("valkey-9.1", True), ("redis-8.8", True)])
def test_commands_are_wrapped_only_for_an_attached_replica_that_needs_it(version, knows_ttls):
    primary = (NODE_IP, PORT)
    with Node(*OPTIONS, memory=256) as node, tempfile.TemporaryDirectory() as folder:
        client = node.redis()
        aof.await_rewrite(client)

        def scripts(newer):
            size = aof.last_incr(node.folder).stat().st_size
            transfer(primary, newer)
            return scripts_since(node, size)

        def leave():
            run(replica, f"REPLICAOF {NODE_IP} 1")
            wait_until(lambda: client.info("replication")["connected_slaves"] == 0, "it has left")

        def come_back():
            run(replica, f"REPLICAOF {NODE_IP} {PORT}")
            await_link(replica)
            has_all(replica, primary)
            return client.info("stats")["sync_full"]

        run(primary, "HSET h f v", "XADD s * f v", "MSET a 0 b 0")
        server = RedisServer(folder, "--repl-diskless-load", "swapdb", version=version)
        with server:
            replica = ("127.0.0.1", server.port)
            check(come_back() == 1, "the first sync")
            check(scripts(FIELD_TTL) == (0 if knows_ttls else 1), "a field TTL, with the replica")
            check(scripts(NEWER_STREAM) == 1, "a newer stream command, with the replica")
            has_all(replica, primary)
            leave()
            run(primary, FIELD_TTL)
            transfer(primary, "HSET h g v")
            check(come_back() == 1, "it continues after commands that it can apply or ignore")
            leave()
            check(scripts(FIELD_TTL) == 0, "a field TTL, without the replica")
            check(come_back() == (1 if knows_ttls else 2), "a full sync if it lacks field TTLs")
            leave()
            check(scripts("XCFGSET s IDMP-MAXSIZE 9") == 0, "a stream command, without the replica")
            check(come_back() == (2 if knows_ttls else 3), "a full sync, as it may lack XCFGSET")
            check(client.info("replication")["sync_full_newer_commands"] == (1 if knows_ttls else 2),
                  "the reason is counted")


STOCK = {"r1": "redis-7.0", "r2": "redis-7.4", "r3": "redis-8.8", "r4": "valkey-9.1"}
MANY = range(10000)  # more than Lua passes to one call


@pytest.mark.parametrize("cluster", ("no", "yes"))
def test_each_replica_runs_the_wrapped_commands_that_it_knows(cluster):
    """Node 2 has no EVAL, and node 3 runs the last release. All of them lag, so that a TTL has passed
    before they learn that it was removed."""
    with Cluster(3, 4, ("--cluster-enabled", cluster, "--cluster-node-timeout", "15000"), version=STOCK,
                 own_builds={3: release.node_build(release.LAST)},
                 own_options=lambda who: ("--rename-command", "EVAL", "") if who == 2 else ()) as lab:
        primary, *replicas = lab.everybody()
        lab.ask(primary, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
        if cluster == "yes":
            lab.assign_slots({primary: (0, 16383)})
            lab.meet()
            lab.replicate(primary, *replicas)
            wait_until(lambda: all(lab.info(who).get("cluster_state") == "ok" for who in lab.everybody()), "all are ok")
        for who in replicas:
            if cluster == "no":
                lab.ask(who, "REPLICAOF", *lab.address(primary))
            await_link(lab.address(who))
            lab.strike("stop", who)
        run(lab.address(primary), "MULTI", "INCR {t}a", "HSETEX {t}h PX 100 FIELDS 1 kept v",
            "HPERSIST {t}h FIELDS 1 kept", ["HSETEX", "{t}h", "PXAT", FAR, "FIELDS", len(MANY),
                                            *(word for n in MANY for word in (n, "v"))],
            "XADD {t}s IDMP p first * f v", "XGROUP CREATE {t}s group 0",
            "XREADGROUP GROUP group c STREAMS {t}s >", "INCR {t}a", "EXEC")
        entry = lab.ask(primary, "XRANGE", "{t}s", "-", "+")[0][0]
        run(lab.address(primary), "MULTI", ["XNACK", "{t}s", "group", "FAIL", "IDS", 1, entry], "INCR {t}a", "EXEC")
        run(lab.address(primary), "BLPOP {t}nothing 0.2")

        def read(who, *words):
            return run(lab.address(who), "READONLY" if cluster == "yes" else "PING", words)

        for who in replicas:
            lab.recover("stop", who)
            wait_until(lambda: read(who, "GET", "{t}a") == b"3", f"{who} has both transactions")
            check(read(who, "HLEN", "{t}h") == len(MANY) + 1, f"{who} has all fields")
            if who != "r1":
                kept, *times = read(who, "HPEXPIRETIME", "{t}h", "FIELDS", len(MANY) + 1, "kept", *MANY)
                check(set(times) == {FAR}, f"{who} has the TTLs")
                # Redis ignores an HPERSIST that comes so late, with or without a wrapper.
                check(kept == -1 or who in ("r2", "r3"), f"{who} has removed the TTL: {kept}")
            if who in (2, 3, "r3"):
                check(read(who, "XPENDING", "{t}s", "group", "-", "+", 1)[0][1] == b"", f"{who} has run XNACK")
                info = read(who, "XINFO", "STREAM", "{t}s")
                check(info[info.index(b"iids-tracked") + 1] == 1, f"{who} has the idempotent ID")
        check(b"sync_full:6\r" in lab.ask(primary, "INFO", "stats"), "no replica began anew")


def test_the_recorded_file_with_wrapped_commands_loads_without_eval():
    def prepare(node):
        shutil.copy(f"{ROOT}/tests/golden/aof/pollis-wrapped.aof", f"{node.folder}/appendonly.aof")

    with Node("--appendonly", "yes", "--rename-command", "EVAL", "", prepare=prepare) as node:
        wait_until(lambda: "DB loaded from" in node.log(), "the node has loaded its file")
        check(run((NODE_IP, PORT), "HPEXPIRETIME h FIELDS 2 f g") == [FAR, -1], "the TTLs")
        check(run((NODE_IP, PORT), "GET a") == b"1" and run((NODE_IP, PORT), "XLEN s") == 1, "the other writes")


def test_an_old_replica_behind_a_replica_loses_no_transaction():
    with Cluster(2, stock=1, options=("--cluster-enabled", "no")) as lab:
        primary, middle, old = map(lab.address, (1, 2, "r1"))
        run(primary, "HSET h f v")
        run(middle, ["REPLICAOF", *primary])
        await_link(middle)
        for _ in range(2):
            run(old, ["REPLICAOF", *middle])
            await_link(old)
            has_all(old, primary)
            run(primary, "SET a 100", "WAIT 1 0")  # an ACK has told the primary what is lacking
            transfer(primary, FIELD_TTL)
            has_all(old, primary)
            run(old, ["REPLICAOF", middle[0], 1])
            wait_until(lambda: b"connected_slaves:0" in run(middle, "INFO replication"), "it has left")
            run(primary, "SET a 200", "WAIT 1 0")
            transfer(primary, FIELD_TTL)
            run(primary, *REMOVE_TTL)
            has_all(middle, primary)
        check(b"sync_full_newer_commands:1" in run(middle, "INFO replication"), "it began anew once")


def chain(lab, *names):
    """Lets each follow the one before it, and returns their addresses."""
    addresses = [lab.address(name) for name in names]
    run(addresses[0], "HSET h f v")
    for primary, replica in zip(addresses, addresses[1:]):
        run(replica, "CONFIG SET repl-diskless-sync-delay 0", ["REPLICAOF", *primary])
        await_link(replica)
    return addresses


@pytest.mark.shapes("three")
def test_an_old_replica_loses_no_transaction_that_was_sent_before_the_primary_heard_of_it():
    with Cluster(2, stock=1, options=("--cluster-enabled", "no")) as lab:
        primary, middle, old = chain(lab, 1, 2, "r1")
        run(middle, "CONFIG SET masterauth wrong", "CLIENT KILL TYPE master")
        wait_until(lambda: b"connected_slaves:0" in run(primary, "INFO replication"), "it has left")
        transfer(primary, FIELD_TTL)
        run(primary, *REMOVE_TTL)
        run(middle, ["CONFIG", "SET", "masterauth", ""])
        has_all(old, primary)
        for _ in range(3):
            transfer(primary, FIELD_TTL)
            has_all(old, primary)
        check(b"replica_cut_newer_commands:1\r" in run(middle, "INFO replication"), "it began anew once")
        check(b"sync_full:1\r" in run(primary, "INFO stats"), "the replica in the middle went on")


def test_no_replica_is_cut_off_behind_a_stock_primary():
    """Redis 7.4 knows field TTLs, but introduces itself as 7.0 does."""
    with Cluster(1, stock=2, version="redis-7.4", options=("--cluster-enabled", "no")) as lab:
        primary, middle, last = chain(lab, "r1", 1, "r2")
        transfer(primary, FIELD_TTL)
        has_all(last, primary)
        check(b"sync_full:1\r" in run(middle, "INFO stats"), "there was only the first full sync")
