"""Keys whose time ends while a node is away: what redis-server does in its place is what the node does.

A primary that restarts from its file tells its replicas of each such key, and they go on with +CONTINUE: all hold the same. A replica that restarts
keeps them until its primary says so, since what it missed may have given them more time. One shard: node 1 with replicas 2 and r1, then r1 leads.

What the lcores do first decides whether one of them deletes a key that nobody is told of, so a node starts often from one file: each time its
stream must have a DEL for every key.

The tests do not wait for a TTL: while the node is away, they move the expiry times in its file
from the future to the past.
"""
import pathlib
import signal

from lab import Cluster, check, wait_until

KEYS = 3000
FUTURE_MS, PAST_MS = 4102444800000, 1000000000000  # the years 2100 and 2001
EXPIRY_OPCODE, NO_CHECKSUM = b"\xfc", bytes(8)
STARTS = 12


def info(lab, who):
    text = lab.cli(who, "INFO", "replication") + "\n" + lab.cli(who, "INFO", "stats")
    return {name: value.strip() for name, _, value in (line.partition(":") for line in text.splitlines())}


def write(lab, primary, command):
    """N in command: the number of the key."""
    ip, port = lab.address(primary)
    wait_until(lambda: "CLUSTERDOWN" not in lab.cli(primary, "EXISTS", "any"), f"{primary} serves", 10)  # not for 2 s after its start
    out = lab.tool("sh", "-c", f"seq 1 {KEYS} | sed 's/.*/{command.replace('N', '&')}/' | redis-cli -h {ip} -p {port} --pipe")
    check("errors: 0" in out, out)


def follow(lab, primary, replicas):
    for who in replicas:
        lab.await_primary(who, primary)

    def all_do():
        end = info(lab, primary)["master_repl_offset"]
        return all((i.get("master_link_status"), i["master_repl_offset"]) == ("up", end) for i in (info(lab, who) for who in replicas))
    wait_until(all_do, f"{replicas} follow {primary}", 20)


def same(lab, members, count, what):
    def all_have():
        seen[:] = [(lab.cli(who, "DBSIZE"), lab.cli(who, "DEBUG", "DIGEST")) for who in members]
        return len(set(seen)) == 1 and seen[0][0] == str(count)
    seen = []
    wait_until(all_have, lambda: f"{what}: {members} have the same {count} keys: {seen}", 10)


def leave(lab, who):
    """With save points SIGTERM saves."""
    lab.cli(who, "CONFIG", "SET", "save", "3600 1")
    lab.kill(who, signal.SIGTERM)


def expire_in_file(lab, who):
    future, past = (EXPIRY_OPCODE + ms.to_bytes(8, "little") for ms in (FUTURE_MS, PAST_MS))
    path = pathlib.Path(lab.path(who, "rdb"))
    data = path.read_bytes()
    check(data.count(future) == KEYS, f"{who} saved {data.count(future)} keys with a TTL")
    path.write_bytes(data.replace(future, past)[:-len(NO_CHECKSUM)] + NO_CHECKSUM)


def primary_restarts(lab, primary, replicas):
    write(lab, primary, "SET stays:N N")
    write(lab, primary, f"SET goes:N N PXAT {FUTURE_MS}")
    follow(lab, primary, replicas)
    leave(lab, primary)
    expire_in_file(lab, primary)
    lab.start(primary)
    follow(lab, primary, replicas)
    check((info(lab, primary)["sync_full"], info(lab, primary)["sync_partial_ok"]) == ("0", str(len(replicas))), f"{primary} restarted: a whole sync")
    same(lab, [primary, *replicas], KEYS, f"{primary} restarted as a primary")


def replica_restarts(lab, primary, replica, others):
    write(lab, primary, f"SET longer:N N PXAT {FUTURE_MS}")
    follow(lab, primary, [replica, *others])
    leave(lab, replica)
    write(lab, primary, "PERSIST longer:N")
    expire_in_file(lab, replica)
    before = info(lab, primary)["sync_full"]
    lab.start(replica)
    follow(lab, primary, [replica, *others])
    check(info(lab, primary)["sync_full"] == before, f"{replica} restarted: a whole sync")
    same(lab, [primary, replica, *others], 2 * KEYS, f"{replica} restarted as a replica")
    write(lab, primary, "DEL longer:N")


def meet(lab):
    """Node 1 leads, all others are its replicas."""
    others = lab.everybody()[1:]
    lab.form({1: (0, 16383)}, dict.fromkeys(others, 1))
    follow(lab, 1, others)


def story(lab):
    meet(lab)
    primary_restarts(lab, 1, [2, "r1"])
    replica_restarts(lab, 1, "r1", [2])
    replica_restarts(lab, 1, 2, ["r1"])
    lab.ask_to_take_over("r1", 1)
    wait_until(lambda: info(lab, "r1")["role"] == "master", "r1 leads", 10)
    follow(lab, "r1", [1, 2])
    primary_restarts(lab, "r1", [1, 2])


def starts(lab):
    meet(lab)
    write(lab, 1, f"SET goes:N N PXAT {FUTURE_MS}")
    leave(lab, 1)
    lab.kill("r1")
    expire_in_file(lab, 1)
    least = sum(len(f"*2\r\n$3\r\nDEL\r\n${len(key)}\r\n{key}\r\n") for key in (f"goes:{n}" for n in range(1, KEYS + 1)))
    for i in range(STARTS):
        lab.start(1)
        wait_until(lambda: lab.cli(1, "DBSIZE") == "0", "the keys go", 10)
        found = info(lab, 1)
        told = int(found["master_repl_offset"]) - int(found["second_repl_offset"]) + 1
        check(told >= least, f"start {i + 1}: {told} bytes for replicas, DEL of all keys takes {least}")
        lab.kill(1)


OPTIONS = ("--cluster-node-timeout", "15000", "--enable-debug-command", "yes", "--repl-backlog-size", "16mb")


def test_a_shard_stays_equal_when_keys_expire_while_a_member_is_down():
    with Cluster(2, stock=1, options=OPTIONS) as lab:
        story(lab)


def test_every_start_replicates_the_deletion_of_all_expired_keys():
    # Otherwise each start would first wait for the offset of the replica, which is down.
    own = {1: ["--cluster-restart-handover", "no"], "r1": []}
    with Cluster(1, stock=1, options=OPTIONS, own_options=own.get) as lab:
        starts(lab)
