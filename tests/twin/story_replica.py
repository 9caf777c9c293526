"""What a replica holds while its link is down, or a whole sync is under way; and what it says of that."""
import time

from twin import check, same_data, stays, story, wait_until
from lab.background import Repeating, running


def needs_whole_sync(a, x, size=50000):
    """X is cut off while A writes more than its backlog."""
    x.cut()
    a.ask("CLIENT", "KILL", "TYPE", "replica")
    return a.write(100, "more", size=size)


@story("A X, B, C", seconds=60)
def a_full_disk_costs_a_replica_none_of_its_data(a, x, _b, _c):
    """X needs a whole sync, and its disk has no room for the payload: X serves what it had, and syncs when there is room."""
    written = a.write(1000, size=10000)
    same_data(a, x)
    x.fill_disk()
    needs_whole_sync(a, x)
    x.restore()
    time.sleep(2)
    stays(lambda: not x.lacks(written) and x.info("master_link_status") == "down", "X has its old data", 5)
    x.free_disk()
    wait_until(lambda: x.follows(a), "X is in sync", 30)
    same_data(a, x)


@story("A R X, B, C", config="cluster-allow-replica-migration no", seconds=60)
def a_payload_that_breaks_off_leaves_the_right_to_go_on(a, r, x, _b, _c):
    """A dies while it sends X everything. R, which takes over, still has what X lacks: a partial sync is enough."""
    r.ask("CONFIG", "SET", "repl-backlog-size", "100mb")
    written = a.write(1000, size=20000)
    same_data(a, r, x)
    written.update(needs_whole_sync(a, x))
    same_data(a, r)
    x.slow("20mbit")
    x.restore()
    wait_until(lambda: int(x.info().get("master_sync_read_bytes", 0)) > 100000, "the payload comes")
    a.kill()
    wait_until(r.leads, "R leads")
    wait_until(lambda: x.follows(r), "X follows R")
    check(r.info("sync_full") == "0", "R sends X what it lacks, and not everything")
    x.full_speed()
    same_data(r, x)
    x.must_have(written)


@story("A X, B, C", seconds=60)
def a_replica_tells_how_its_link_is(a, x, _b, _c):
    """ROLE and INFO as monitoring reads them: in sync, during a whole sync, and when the primary refuses."""
    def role():
        return x.ask("ROLE")[3:]
    a.write(1000, size=20000)
    same_data(a, x)
    check(role() == ["connected", x.offset()], f"in sync: {role()}")
    check("master_link_down_since_seconds" not in x.info() and "master_sync_left_bytes" not in x.info(), "nothing is told of a link that is down")
    needs_whole_sync(a, x)
    x.slow("20mbit")
    x.restore()
    wait_until(lambda: int(x.info().get("master_sync_read_bytes", 0)) > 100000, "the payload comes")
    info, offset = x.info(), x.offset()
    check(role() == ["sync", -1], f"whole sync: {role()}")
    check((info["master_link_status"], info["master_sync_in_progress"], info["master_last_io_seconds_ago"]) == ("down", "1", "-1"), str(info))
    check(int(info["master_sync_total_bytes"]) - int(info["master_sync_read_bytes"]) == int(info["master_sync_left_bytes"]), str(info))
    check(0 <= float(info["master_sync_perc"]) <= 100 and int(info["master_sync_last_io_seconds_ago"]) < 5, str(info))
    check(int(info["slave_repl_offset"]) == offset > 0, "the offset is that of the old data")
    x.full_speed()
    same_data(a, x)
    with a.connect() as link:
        link.call("CONFIG", "SET", "requirepass", "secret")
        link.call("AUTH", "secret")
        link.call("CLIENT", "KILL", "TYPE", "replica")
        time.sleep(4)
        info = x.info()
        check(info["master_link_status"] == "down" and 2 <= int(info["master_link_down_since_seconds"]) <= 6, str(info))
        check(role()[0] != "connected" and role()[1] == -1, f"refused: {role()}")
        link.call("CONFIG", "SET", "requirepass", "")


@story("A X, B, C")
def a_replica_that_is_reset_is_empty(a, x, _b, _c):
    """CLUSTER RESET at X while clients write to A: nothing of what is on its way comes back."""
    a.write(1000)
    same_data(a, x)

    def write():
        a.write(500, size=1000)
    with running(Repeating(write)):
        time.sleep(0.5)
        x.ask("CLUSTER", "RESET")
        wait_until(lambda: x.ask("DBSIZE") == 0, "X is empty", 5)
        stays(lambda: x.ask("DBSIZE") == 0 and x.leads(), "X is empty, and alone", 2)


@story("A X, B, C")
def a_replica_is_known_by_the_address_that_it_announces(a, x, _b, _c):
    """Behind a translated address X names another one to its primary."""
    x.ask("CONFIG", "SET", "replica-announce-ip", "10.9.8.7", "replica-announce-port", "1234")
    a.ask("CLIENT", "KILL", "TYPE", "replica")
    wait_until(lambda: a.info("slave0").startswith("ip=10.9.8.7,port=1234,state=online"), "A shows the announced address")
    check(a.ask("ROLE")[2][0][:2] == ["10.9.8.7", "1234"], str(a.ask("ROLE")))


@story("X A")
def a_primary_shows_the_address_that_its_replica_announces(x, a):
    """Behind a translated address A names another one to X."""
    a.ask("CONFIG", "SET", "replica-announce-ip", "10.9.8.7", "replica-announce-port", "1234")
    x.ask("CLIENT", "KILL", "TYPE", "replica")
    wait_until(lambda: x.info("slave0").startswith("ip=10.9.8.7,port=1234,state=online"), "X shows the announced address")
    check(x.ask("ROLE")[2][0][:2] == ["10.9.8.7", "1234"], str(x.ask("ROLE")))


@story("A X, B, C", quick=True)
def a_replica_shows_what_its_primary_sends(a, x, _b, _c):
    """MONITOR and SLOWLOG at X: A's writes, when they came, and that they came from A."""
    x.ask("CONFIG", "SET", "slowlog-log-slower-than", 0)
    with x.connect(5) as watches:
        watches.call("MONITOR")
        key, now = a.key("shown"), time.time()
        a.ask("SET", key, "v")
        while (line := watches.line()) and b'"%s"' % key.encode() not in line:
            pass
        at, _, source = line.decode().lstrip("+").split()[:3]
        check(abs(float(at) - now) < 5 and source == f"{a.at}]", f"MONITOR: {line}")
    entry = next(entry for entry in x.ask("SLOWLOG", "GET", 100) if key in entry[3])
    check(abs(entry[1] - now) < 5 and entry[4] == a.at, f"SLOWLOG: {entry}")
