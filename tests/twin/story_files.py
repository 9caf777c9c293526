"""What is in the files, and what is there after a restart."""
import time

from twin import agree, check, same_data, story, wait_until


@story("X", config="save 3600 1 300 100 60 10000", quick=True)
def after_flushall_and_a_crash_nothing_is_back(x):
    """Keys were saved, then FLUSHALL, then the machine lost power."""
    x.write(2000)
    x.ask("SAVE")
    x.ask("FLUSHALL")
    x.restart()
    check(x.ask("DBSIZE") == 0, f"{x.ask('DBSIZE')} keys are back")


@story("X1 A, B X2, C", seconds=60)
def all_nodes_restart(x1, a, b, x2, c):
    """Power fails everywhere after a SAVE. Ids, slots, roles and keys are the same again."""
    nodes = (x1, a, b, x2, c)
    written = x1.write(1000), b.write(1000)
    same_data(x1, a)
    same_data(b, x2)
    before = [(node.id(), node.leads(), node.sees(node)[2]) for node in nodes]
    for node in nodes:
        node.ask("SAVE")
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    wait_until(lambda: agree(*nodes) and a.follows(x1) and x2.follows(b), "the cluster is whole", 30)
    check([(node.id(), node.leads(), node.sees(node)[2]) for node in nodes] == before, "ids, roles and slots are the same")
    for node in (x1, a):
        node.must_have(written[0])
    for node in (b, x2):
        node.must_have(written[1])


def without_handover(node):
    """Pollis would let the replica take over (story_restarts.py). A stock server has no such directive."""
    if node.ask("CONFIG", "GET", "cluster-restart-handover"):
        node.settle("cluster-restart-handover", "no")


@story("X A, B, C", config="cluster-node-timeout 6000")
def a_primary_that_restarts_at_once_leads_with_its_file(x, a, _b, _c):
    """X dies and is back before anybody misses it, with what it had saved. Its replica agrees with it."""
    without_handover(x)
    written = x.write(1000)
    x.ask("SAVE")
    x.write(100, "later")
    same_data(x, a)
    x.restart()
    wait_until(lambda: a.follows(x), "A follows X")
    same_data(x, a)
    check(x.leads(), "X leads")
    x.must_have(written)


@story("X A, B, C", config="cluster-node-timeout 6000")
def a_primary_that_restarts_without_a_file_is_empty(x, a, _b, _c):
    """The same without a file: what every operator of a primary without persistence is warned of. The replica is empty, too."""
    without_handover(x)
    x.write(1000)
    same_data(x, a)
    x.restart()
    wait_until(lambda: a.follows(x) and x.serves(), "A follows X")
    x.write(10, "new")
    same_data(x, a)
    check(a.ask("DBSIZE") == 10, "A has what X has")


@story("X A, B, C")
def after_a_shutdown_the_replica_leads(x, a, _b, _c):
    """X is shut down for maintenance; A leads with all. X is started again and follows."""
    written = x.write(2000)
    x.shut_down()
    wait_until(a.leads, "A leads")
    a.must_have(written)
    x.start()
    wait_until(lambda: x.follows(a), "X follows A")
    same_data(x, a)


@story("X A", config="save 3600 1000000", seconds=60)
def a_full_disk_stops_writes_until_a_save_succeeds(x, a):
    """BGSAVE meets a full disk: writes are refused by MISCONF, reads go on. With room again a BGSAVE ends that."""
    written = x.write(1000, size=1000)
    x.fill_disk()
    x.ask("BGSAVE")
    wait_until(lambda: x.info("rdb_last_bgsave_status") == "err", "BGSAVE fails")
    check(x.says("SET", "key", 1).startswith("MISCONF"), "writes are refused")
    x.must_have(written)
    x.free_disk()
    x.ask("BGSAVE")
    wait_until(lambda: x.info("rdb_last_bgsave_status") == "ok", "BGSAVE succeeds")
    check(x.says("SET", "key", 1) == "OK", "writes are taken again")
    same_data(x, a)


@story("A X, B, C", seconds=60)
def a_replica_with_a_full_disk_syncs_when_there_is_room(a, x, _b, _c):
    """X needs a whole sync and has no room for A's snapshot. It goes on trying, and has all once there is room."""
    written = a.write(1000, size=10000)
    same_data(a, x)
    x.fill_disk()
    x.cut()
    a.ask("CLIENT", "KILL", "TYPE", "replica")
    written.update(a.write(100, "more", size=50000))
    x.restore()
    time.sleep(3)
    check(a.leads() and x.alive(), "both are there")
    x.free_disk()
    wait_until(lambda: x.follows(a), "X follows A", 30)
    same_data(a, x)
    x.must_have(written)
