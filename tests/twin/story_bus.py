"""What nodes tell one another, and what their logs tell operators."""
import re
import time

from twin import check, same_data, story, wait_until


def hears(publisher, listener, texts):
    """Messages of any size, one after the other, on an ordinary connection."""
    with listener.connect(30) as ear, publisher.connect(30) as mouth:
        ear.call("SUBSCRIBE", "news")
        for n, text in enumerate(texts):
            mouth.call("PUBLISH", "news", text)
            heard = ear.receive()[2]
            check(heard == text, f"message {n} of {len(text)} bytes: {listener} heard {len(heard)}")


@story("X, A, B")
def large_messages_reach_other_nodes(x, a, _b):
    """PUBLISH of 10 MB, at X and at A, with small ones around it."""
    texts = [b"begin", b"x" * 10_000_000, b"middle", b"y" * 10_000_000, b"end"]
    hears(x, a, texts)
    hears(a, x, texts)


@story("X, A, B", config="cluster-node-timeout 3000")
def large_messages_go_through_a_slow_wire(x, a, _b):
    """4 MB seven times to A at 100 Mbit/s: heartbeats go on meanwhile, and nothing is lost."""
    a.slow("100mbit")
    with a.connect(30) as ear, x.connect(30) as mouth:
        ear.call("SUBSCRIBE", "news")
        for n in range(7):
            mouth.call("PUBLISH", "news", b"%d" % n + b"x" * 4_000_000)
        for n in range(7):
            heard = ear.receive()[2]
            check(heard[:1] == b"%d" % n and len(heard) == 4_000_001, f"message {n} is {heard[:10]}")
    check("fail" not in a.sees(x)[0] and "fail" not in x.sees(a)[0], "neither suspects the other")


def logged(node, *lines):
    for line in lines:
        wait_until(lambda line=line: line in node.log(), f"{node} logs '{line}'", 10)


@story("A X, B, C")
def the_log_has_the_lines_that_monitoring_looks_for(a, x, _b, _c):
    """X is handed the shard, hands it back, and takes over when A dies."""
    a.write(100)
    same_data(a, x)
    logged(x, "MASTER <-> REPLICA sync: Finished with success")
    x.take_over(a)
    logged(x, "Manual failover user request accepted.", "Starting a failover election for epoch", "Failover election won: I'm the new master.",
           "after successful failover")
    a.take_over(x)
    same_data(a, x)
    logged(x, f"Manual failover requested by replica {a.id()}", f"Reconfiguring myself as a replica of {a.id()}",
           "Successful partial resynchronization with master.")
    failed = a.id()
    a.kill()
    wait_until(x.leads, "X leads")
    logged(x, "Connection with master lost.", "Start of election delayed for")
    check(re.search(rf"Marking node {failed}( \(.*\))? as failing \(quorum reached\)\.| about {failed}", x.log()),  # a name since Redis 7.2
          "X logs who has failed, and who says so")


@story("A X, B, C", config="cluster-node-timeout 1000, cluster-replica-validity-factor 1, repl-ping-replica-period 1", seconds=60)
def the_log_says_why_a_replica_does_not_lead(a, x, b, _c):
    """A refuses X for long and dies: X's data is too old, and the operator reads why the shard stays down."""
    a.write(100)
    same_data(a, x)
    with a.connect() as link:
        link.call("CONFIG", "SET", "requirepass", "secret")
        link.call("AUTH", "secret")
        link.call("CLIENT", "KILL", "TYPE", "replica")
        time.sleep(8)
    a.kill()
    wait_until(lambda: "fail" in b.sees(a)[0], "A has failed")
    wait_until(lambda: "Currently unable to failover: Disconnected from master for longer than allowed." in x.log(), "X logs why it does not lead", 20)
    check(not x.leads(), "X does not lead")


@story("X, A, B", quick=True)
def shard_channels_work_while_the_cluster_is_down(x, a, _b):
    """A dies and has no replica. Channels of X's own slots go on (cluster-allow-pubsubshard-when-down), its keys do not."""
    a.kill()
    wait_until(lambda: x.cluster_info("cluster_state") == "fail", "the cluster is down")
    check(x.says("GET", x.key("news")).startswith("CLUSTERDOWN"), "keys are refused")
    answer = x.says("SPUBLISH", x.key("news"), "text")
    check(str(answer) == "0", f"SPUBLISH says {answer}")
