"""Slow, broken and flapping wires."""
import time

from clients import Application, Writer
from twin import check, same_data, stays, story, wait_until


@story("A X, B, C")
def a_slow_wire_delays_a_replica_and_nothing_else(a, x, b, _c):
    """1 MB is written to A; X's wire takes 2 s for it. Nobody suspects X, no whole sync is needed."""
    a.write(100)
    same_data(a, x)
    syncs = a.info("sync_full")
    x.slow("4mbit")
    written = a.write(100, "large", size=10000)
    stays(lambda: not b.sees(x)[0] & {"fail", "fail?"}, "B trusts X", 3)
    same_data(a, x)
    x.must_have(written)
    check(a.info("sync_full") == syncs, "no whole sync")


@story("A X, B, C", seconds=60)
def a_loose_wire_costs_no_whole_sync(a, x, _b, _c):
    """X's wire is out for half a second, five times, while clients write. It goes on from where it was, each time."""
    client = Writer(a, 0.2, size=1000)
    syncs = a.info("sync_full")
    for _ in range(5):
        x.cut()
        a.ask("CLIENT", "KILL", "TYPE", "replica")
        time.sleep(0.5)
        x.restore()
        wait_until(lambda: x.follows(a) and a.info("connected_slaves") == "1", "X follows A")
    written = client.stop()
    same_data(a, x)
    x.must_have(written)
    check(a.info("sync_full") == syncs, "no whole sync")


@story("X A, B, C", seconds=60)
def a_primary_in_the_minority_stops_taking_writes(x, a, _b, _c):
    """X is cut off with some of its clients. After the node timeout it refuses them; A leads, and what only X had is gone when it is back."""
    written = x.write(1000)
    same_data(x, a)
    x.cut()
    x.write(10, "lost")
    # Pollis holds the last reply before its fence, and then closes that connection.
    wait_until(lambda: str(x.says("SET", x.key("late"), 1)).startswith("CLUSTERDOWN"), "X refuses writes", 6)
    wait_until(a.leads, "A leads")
    written.update(a.write(10, "kept"))
    x.restore()
    wait_until(lambda: x.follows(a), "X follows A")
    same_data(x, a)
    x.must_have(written)


@story("X A, B, C", seconds=60)
def clients_that_wait_lose_nothing_by_a_cut(x, a, b, c):
    """Applications write with WAIT 1 while X is cut off, A takes over and X returns as its replica. Nothing that they were promised is lost."""
    shops = [Application(x, a, b, c, wait=1, name=name) for name in ("order", "bill")]
    time.sleep(1)
    x.cut()
    wait_until(a.leads, "A leads")
    time.sleep(1)
    x.restore()
    wait_until(lambda: x.follows(a), "X follows A")
    time.sleep(0.5)
    written = {key: value for shop in shops for key, value in shop.stop().items()}
    same_data(x, a)
    x.must_have(written)
