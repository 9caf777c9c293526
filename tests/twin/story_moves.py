"""Machines that come back at another address, or as somebody else at the same one."""
import os
import shutil
import time

from twin import agree, check, same_data, story, wait_until


def come_back_at(new, old):
    """old has ended. Its folder is now that of new, which was nobody: one node, at another address."""
    new.kill()
    for kind in ("nodes.conf", "rdb"):
        source = os.path.join(old.folder(), f"{old.who}.{kind}")
        if os.path.exists(source):
            shutil.copy(source, os.path.join(new.folder(), f"{new.who}.{kind}"))
    new.start()
    new.tags = old.tags


@story("A X1, B, C", spare="X2", config="save 3600 1000000", seconds=60)
def a_replica_comes_back_at_another_address(a, x1, b, c, x2):
    """X is shut down and started elsewhere, with its files. All learn its address, it needs no whole sync, and leads when A dies."""
    written = a.write(1000)
    same_data(a, x1)
    name, whole = x1.id(), a.info("sync_full")
    x1.shut_down()
    written.update(a.write(100, "meanwhile"))
    come_back_at(x2, x1)
    check(x2.id() == name, "it is the same node")
    wait_until(lambda: x2.follows(a) and agree(a, b, c, x2), "all know its address", 30)
    same_data(a, x2)
    check(a.info("sync_full") == whole, "no whole sync was needed")
    a.kill()
    wait_until(x2.leads, "X leads")
    x2.must_have(written)


@story("A X, B, C", spare="D", config="save 3600 1000000, cluster-node-timeout 8000", seconds=90)
def a_replica_follows_its_primary_to_another_address(a, x, b, c, d):
    """A is restarted elsewhere before anybody takes over. X finds it there, and so do clients that X redirects."""
    written = a.write(1000)
    same_data(a, x)
    a.shut_down()
    come_back_at(d, a)
    wait_until(lambda: x.follows(d) and agree(b, c, d, x), "X follows A at its new address", 40)
    written.update(d.write(100, "later"))
    same_data(d, x)
    x.must_have(written)
    check(x.says("SET", x.key("key"), 1).endswith(d.at), f"X redirects by {x.says('SET', x.key('key'), 1)}")


@story("X1 A, B, C", spare="X2", config="save 3600 1000000, cluster-node-timeout 8000", seconds=90)
def a_primary_comes_back_at_another_address(x1, a, b, c, x2):
    """X is restarted elsewhere before anybody takes over. A finds it there, and so do clients that ask B."""
    written = x1.write(1000)
    same_data(x1, a)
    x1.shut_down()
    come_back_at(x2, x1)
    wait_until(lambda: a.follows(x2) and agree(a, b, c, x2), "A follows X at its new address", 40)
    check(b.says("SET", x2.key("key"), 1).endswith(x2.at), f"B redirects by {b.says('SET', x2.key('key'), 1)}")
    written.update(x2.write(100, "later"))
    same_data(x2, a)
    a.must_have(written)


@story("X A, B, C", seconds=90)
def a_reinstalled_machine_joins_again(x, a, b, c):
    """X's disk is new: at its old address there is a node that nobody knows. The old one is forgotten, the new one is added and takes over."""
    written = x.write(1000)
    same_data(x, a)
    old = x.id()
    x.kill()
    wait_until(a.leads, "A leads")
    for file in os.listdir(x.folder()):
        os.remove(os.path.join(x.folder(), file))
    x.start()
    check(x.id() != old, "it is another node")
    time.sleep(1)
    for node in (a, b, c):
        node.ask("CLUSTER", "FORGET", old)
    x.cluster_tool("add-node", a.at, "--cluster-slave", "--cluster-master-id", a.id())
    wait_until(lambda: x.follows(a) and agree(a, b, c, x), "X follows A", 40)
    same_data(a, x)
    x.take_over(a)
    x.must_have(written)
