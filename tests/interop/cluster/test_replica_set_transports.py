"""A replica set is founded, fails over and takes back a node without a folder, however its members reach each other."""
import pytest

from lab import PORT, Bridge6, Connection, Refusal, wait_until
from lab.localhost import Localhost
from lab.replica_set import ReplicaSet
from lab.tls import Certificates


def lose_the_primary_and_its_folder(lab):
    first, *replicas = lab.found()
    lab.ask(first, "MSET", "a", 1, "b", 2)
    lab.lose_folder(first)
    lab.ask(lab.primary(*replicas), "SET", "c", 3)
    lab.start(first)
    assert [lab.ask(who, "MGET", "a", "b", "c") for who in lab.settle()] == [[b"1", b"2", b"3"]] * 3


@pytest.mark.parametrize("plain_port", [0, PORT + 1])
def test_with_tls(tmp_path, plain_port):
    certificates = Certificates(tmp_path)
    with ReplicaSet(*certificates.directives(), "--port", str(plain_port), "--tls-port", str(PORT), "--tls-cluster", "yes",
                    tls=certificates.context(certificates)) as lab:
        lose_the_primary_and_its_folder(lab)


def test_with_ipv6():
    with ReplicaSet(network=Bridge6) as lab:
        lose_the_primary_and_its_folder(lab)


def test_with_a_masteruser_who_has_only_the_rights_in_the_manual():
    with ReplicaSet("--user", "copier", "on", ">copier-password", "+psync", "+replconf", "+ping", "+cluster|myid", "+info",
                    "--masteruser", "copier", "--masterauth", "copier-password") as lab:
        lose_the_primary_and_its_folder(lab)
        assert [lab.ask(who, "ACL", "LOG") for who in (1, 2, 3)] == [[]] * 3


def test_init_names_the_missing_right_of_the_usual_replica_user():
    """On the kernel's sockets, a node finds its own address by INFO, which that user may not run."""
    with Localhost() as host:
        host.node(7001, "--replica-set", "shop", "127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003",
                  "--user", "copier", "on", ">copier-password", "+psync", "+replconf", "+ping",
                  "--masteruser", "copier", "--masterauth", "copier-password")
        wait_until(lambda: "refuses AUTH or INFO" in host.log(host.nodes[7001]), "the node has asked its own address")
        with Connection(("127.0.0.1", 7001), 60) as client, pytest.raises(Refusal, match="127.0.0.1:7001 refuses AUTH or INFO"):
            client.call("CLUSTER", "INIT")
