"""A primary waits for its replicas: WAIT, SHUTDOWN, a manual failover."""
import time

from story_maintenance import holds_writes
from twin import Refusal, check, same_data, story, wait_until


@story("X", cluster=False, quick=True)
def wait_has_all_its_time_at_a_quiet_node(x):
    """Now and then a client writes and waits for a replica, which X has not got. It is never told so before its time is over."""
    with x.connect() as link:
        for n in range(4):
            link.call("SET", x.key("order", n), 1)
            time.sleep(0.3)
            begun = time.monotonic()
            count = link.call("WAIT", 1, 200)
            took = time.monotonic() - begun
            check(count == 0 and took > 0.15, f"WAIT 1 200 said {count} after {took:.3f} s")


@story("X A", spare="S", cluster=False)
def wait_ends_when_the_primary_becomes_a_replica(x, a, s):
    """Clients wait for A, which stands still, when X is told to follow S. None of them hears that its write is safe."""
    a.freeze()
    links = [x.connect() for _ in range(8)]
    for n, link in enumerate(links):
        link.call("SET", x.key("order", n), 1)
        link.send(("WAIT", 1, 0))
    wait_until(lambda: x.info("blocked_clients") == str(len(links)), "all wait")
    x.replicate(s)
    answers = [link.receive() for link in links]
    check(all(isinstance(answer, Refusal) and answer.kind == "UNBLOCKED" for answer in answers), f"they heard {answers}")
    wait_until(lambda: x.info("blocked_clients") == "0", "nobody waits")
    a.thaw()
    same_data(s, x, a)


@story("X A", cluster=False, config="shutdown-timeout 60")
def a_shutdown_that_waits_for_a_replica_is_aborted(x, a):
    """A stands still, later its wire is slow, so SHUTDOWN waits. After SHUTDOWN ABORT the writes that were held are done, and A gets all."""
    for hinder, release in ((a.freeze, a.thaw), (lambda: a.slow("2mbit"), a.full_speed)):
        hinder()
        x.write(200, "photo", size=50000)
        with x.connect() as operator:
            operator.send(("SHUTDOWN",))
            wait_until(lambda: holds_writes(x), "X holds writes")
            links = [x.connect() for _ in range(8)]
            for n, link in enumerate(links):
                link.send(("SET", x.key("order", n), 1))
            x.ask("SHUTDOWN", "ABORT")
            check(isinstance(operator.receive(), Refusal), "SHUTDOWN fails")
        check([link.receive() for link in links] == [b"OK"] * len(links), "the writes are done")
        release()
        same_data(x, a)
    check(x.info("sync_full") == "1", "A needed no second whole sync")


@story("X", spare="A", cluster=False, config="shutdown-timeout 60")
def a_shutdown_waits_for_a_replica_in_its_whole_sync(x, a):
    """X saves no file, and is shut down while A, which is to take its place, is still being sent the keys. A gets all of them."""
    written = x.write(100, "photo", size=50000)
    a.slow("8mbit")
    a.ask("REPLICAOF", *x.address)
    wait_until(lambda: x.info("sync_full") == "1", "the sync begins")
    written.update(x.write(10))
    x.shut_down()
    a.full_speed()
    a.ask("REPLICAOF", "NO", "ONE")
    a.must_have(written)


@story("X A, B, C", config="cluster-node-timeout 15000")
def a_whole_sync_does_not_move_the_offset_of_a_failover(x, a, _b, _c):
    """A lags when it is told to take over, and another replica asks for all keys meanwhile. The offset that A has to reach stays."""
    whole = int(x.info("sync_full"))
    a.slow("4mbit", queue="100ms")
    x.write(200, "photo", size=50000)
    a.ask("CLUSTER", "FAILOVER")
    wait_until(lambda: holds_writes(x), "X holds writes")
    offset = x.offset()
    with x.connect() as replica:
        replica.send(("PSYNC", "?", -1))
        wait_until(lambda: int(x.info("sync_full")) > whole, "the sync begins")
    moved = x.offset() - offset
    check(moved == 0 or not holds_writes(x), f"the offset has moved by {moved} while writes are held")


@story("X", spare="A", cluster=False, config="shutdown-timeout 1")
def the_last_save_does_not_wait_for_a_slow_whole_sync(x, a):
    """A's whole sync would take minutes when X is shut down. After shutdown-timeout X saves its keys and ends."""
    written = x.write(600, "photo", size=50000)
    x.ask("CONFIG", "SET", "save", "3600 1")
    a.slow("500kbit", queue="100ms")
    a.ask("REPLICAOF", *x.address)
    wait_until(lambda: x.info("sync_full") == "1" and a.info("master_sync_in_progress") == "1", "the sync begins")
    x.shut_down()
    a.kill()
    x.start()
    x.must_have(written)


@story("X A", cluster=False)
def writes_that_a_pause_held_are_refused_by_a_new_replica(x, a):
    """An operator pauses X's writes, lets X and A change places, and ends the pause. No client hears that X has taken its write."""
    x.write(100)
    x.ask("CLIENT", "PAUSE", 60000, "WRITE")
    links = [x.connect() for _ in range(12)]
    for n, link in enumerate(links):
        link.send(("SET", x.key("order", n), 1))
    wait_until(lambda: x.info("blocked_clients") == str(len(links)), "all wait")
    same_data(x, a)
    a.ask("REPLICAOF", "NO", "ONE")
    x.pipeline([("REPLICAOF", *a.address), ("CLIENT", "UNPAUSE")])
    answers = [link.receive() for link in links]
    check(all(isinstance(answer, Refusal) and answer.kind == "READONLY" for answer in answers), f"they heard {answers}")
    same_data(a, x)
