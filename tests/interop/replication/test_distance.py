"""A replica that is slow or far away does not hold its primary back, and gets all data."""
import random

import pytest

from lab import PORT, Cluster, Connection, check, fields, run, wait_until
from lab.distance import Distances
from lab.process import Processes
from lab.shared import HOST_IP, Host
from lab.tls import Certificates

OPTIONS = ("--cluster-enabled", "no", "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes")
VALUE_SIZE, TLS_PORT = 8000, "6380"


def write(lab, primary, count):
    with Connection(lab.address(primary), 60) as client:
        for key in range(count):
            client.call("SET", key, random.randbytes(VALUE_SIZE))


def await_same(lab, primary, replica):
    with Connection(lab.address(primary), 120) as client:
        client.call("INCR", "n")
        check(client.call("WAIT", 1, 100000) == 1, "the replica catches up")
    check(lab.ask(primary, "DEBUG", "DIGEST") == lab.ask(replica, "DEBUG", "DIGEST"), "it has the same data")
    check(fields(lab.ask(primary, "INFO", "stats"))["sync_full"] == "1", "one full sync was enough")


@pytest.mark.parametrize("primary, tls", [("r1", False), (1, False), (1, True)])
def test_schedule_7_writes_run_ahead_of_a_slow_replica(primary, tls, tmp_path):
    """The link takes 10 s for these writes, and 6 ms for each."""
    count, replica = 1500, 2 if primary == 1 else 1
    secure = [*Certificates(str(tmp_path)).directives(), "--tls-port", TLS_PORT,
              "--tls-replication", "yes"] if tls else []
    with Cluster(replica, stock=2 - replica, options=[*OPTIONS, *secure], network=Distances) as lab:
        ip, port = lab.address(primary)
        lab.ask(replica, "REPLICAOF", ip, TLS_PORT if tls else port)
        wait_until(lambda: "state=online" in lab.text(primary, "INFO", "replication"), "it follows")
        await_same(lab, primary, replica)
        with lab.network.limited(replica, 10):
            write(lab, primary, count)
            check(lab.ask(replica, "DBSIZE") < 0.9 * count, "the replies have not waited for the link")
        await_same(lab, primary, replica)


def test_schedule_7_writes_run_ahead_of_a_slow_replica_that_the_kernel_carries():
    count, port = 1500, 7001
    with Host() as host, Processes() as processes:
        host.space.ip("link", "set", "lo", "mtu", "1500")
        host.start(*OPTIONS)
        processes.serve("replica", host.command(
            *f"redis-server --port {port} --protected-mode no --replicaof 127.0.0.1 {PORT}".split(),
            "--save", "", "--dir", processes.folder), "Finished with success")
        with Connection((HOST_IP, PORT), 120) as client, Connection((HOST_IP, port), 60) as replica:
            client.call("SET", 0, 0)
            check(client.call("WAIT", 1, 100000) == 1, "the replica follows")
            run(*host.command(*"tc qdisc add dev lo root tbf rate 10mbit burst 16kb latency 10ms".split()))
            for key in range(count):
                client.call("SET", key, bytes(VALUE_SIZE))
            check(replica.call("DBSIZE") < 0.9 * count, "the replies have not waited for the link")
            run(*host.command(*"tc qdisc del dev lo root".split()))
            wait_until(lambda: replica.call("DBSIZE") == count, "the replica catches up", 60)


def test_a_distant_replica_gets_all_data_although_packets_are_lost():
    def own_options(who):
        return ("--rx-mbufs", "16000", *(("--net-impair", "loss=0.03,seed=1") if who == 2 else ()))

    with Cluster(2, options=OPTIONS, network=Distances, own_options=own_options) as lab:
        write(lab, 1, 2000)
        with lab.network.delayed(2, 1, 0.03), lab.network.limited(2, 200):
            lab.ask(2, "REPLICAOF", *lab.address(1))
            wait_until(lambda: "state=online" in lab.text(1, "INFO", "replication"), "it follows", 60)
            write(lab, 1, 500)
            await_same(lab, 1, 2)
        check(fields(lab.ask(1, "INFO", "dpdk"))["retransmits"] != "0", "packets were lost")
