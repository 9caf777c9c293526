"""Lines that stand behind the text of nodes.conf after a kill -9: the node reads them, redis-server passes over them."""
import shutil
import time

from lab import Cluster, check

MARKED, GIVEN = 5, 6
SETTLED_S = 1.5  # the next text is written after a second


def test_slot_changes_in_nodes_conf_survive_a_kill():
    with Cluster(3, stock=1) as lab:
        lab.create(1, 2, 3)
        me, other = (lab.cli(i, "CLUSTER", "MYID") for i in (1, 2))
        lab.give_slot(0, 1, 2)  # a new epoch, so that what follows is no more than slots
        time.sleep(SETTLED_S)
        check(lab.cli(1, "CLUSTER", "SETSLOT", str(MARKED), "MIGRATING", other) == "OK", "SETSLOT MIGRATING")
        lab.give_slot(GIVEN, 1, 2)
        lab.kill(1)
        with open(lab.path(1, "nodes.conf"), encoding="utf-8") as f:
            text = f.read()
        lines = dict(line.split()[1:3] for line in text.splitlines() if line.startswith("vars slot:"))
        is_rewritten = f"[{MARKED}->-{other}]" in text
        check(lines == {f"slot:{MARKED}": f"{me},{other},-", f"slot:{GIVEN}": f"{other},-,-"} or is_rewritten, text)

        lab.kill("r1")
        shutil.copy(lab.path(1, "nodes.conf"), lab.path("r1", "nodes.conf"))
        lab.start("r1")
        check(lab.cli("r1", "CLUSTER", "MYID") == me, "redis-server is the node that the file describes")
        check(any(node[0] == me and node[3] for node in lab.nodes("r1").values()), "and has its slots")
        lab.kill("r1")

        lab.start(1)
        slots = next(node[3] for node in lab.nodes(1).values() if node[0] == me)
        check(f"[{MARKED}->-{other}]" in slots and "1-5" in slots and "7-5460" in slots, f"after kill -9 the node has {slots[:3]}")
    print(f"nodes.conf: {len(lines)} changed slots behind the text outlive kill -9, and redis-server loads the file")
