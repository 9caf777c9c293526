"""A server without the password gets nothing from a cluster that has one.

Redis and Valkey follow such an outsider, send it masterauth, and erase their keys.
"""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import time

import pytest

from lab import NET, Connection, Refusal, fields, shape, stays, wait_until
from lab.background import Repeating, running
from lab.guarded import BUS_PORT, PASSWORD, Guarded
from lab.imports import REDIS, tag_of
from lab.mock_peers import HEADER, MEET, PING, PRIMARY
from lab.resp import LocalConnection
from lab.stock import DEBIAN
from lab.tls import Certificates

pytestmark = pytest.mark.shapes("kernel")
MODULE, CHALLENGE, PROOF = 9, 20, 21
KNOCKER = "pollis1knockv2" + "0" * 26


def frame(kind, sender, body=b"", ip=b""):
    head = bytearray(HEADER.pack(b"RCmb", HEADER.size + len(body), 1, 6379, kind, 0, 0, 0, 0, sender.encode(), b"", b"", BUS_PORT, PRIMARY))
    head[2168:2168 + len(ip)] = ip
    return bytes(head) + body


def proof(key, *logins):
    """Its signature is wrong."""
    payload = key + os.urandom(64) + b"".join(struct.pack(">BHH", 0, len(user), len(word)) + user + word for user, word in logins)
    return frame(MODULE, KNOCKER, b"pollis01" + struct.pack(">IB", len(payload), PROOF) + payload)


def read_frame(link):
    """Empty if the node has closed the link."""
    data = b""
    with contextlib.suppress(ConnectionResetError):
        while (len(data) < 8 or len(data) < struct.unpack_from(">I", data, 4)[0]) and (more := link.recv(65536)):
            data += more
    return data


def answer_to(lab, who, last, proving=None):
    """proving: the frame that follows KNOCK, if the link is to begin with that."""
    with socket.create_connection((lab.address(who)[0], BUS_PORT), 20) as link:
        if proving is not None:
            link.sendall(frame(PING, KNOCKER))
            challenge = read_frame(link)
            assert challenge[HEADER.size + 12] == CHALLENGE
            assert not re.search(rb"[0-9a-f]{40}", challenge)
        link.sendall((proving or b"") + last)
        return read_frame(link)


def public_key(lab, seen_by, who):
    text = pathlib.Path(lab.path(seen_by, "nodes.conf"))
    return bytes.fromhex(wait_until(lambda: re.search(f"key:{lab.id_of(who)} ([0-9a-f]{{64}})", text.read_text()), "the key is saved")[1])


def got_password(lab, who):
    return "cmdstat_auth" in lab.text(who, "INFO", "commandstats")


def claim_all_and_meet(lab, outsider, member):
    lab.ask(outsider, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    lab.ask(outsider, "CLUSTER", "SET-CONFIG-EPOCH", 100)
    lab.ask(outsider, "CLUSTER", "MEET", *lab.address(member))


def check_unharmed(lab, outsider):
    wait_until(lambda: lab.counters(1)["bus_end_refused"] > 0, "the outsider is refused")
    wait_until(lambda: len(lab.nodes(outsider)) == 1, "the outsider gives up")
    for who in lab.members:
        assert len(lab.nodes(who)) == len(lab.members)
        assert lab.ask(who, "DBSIZE") == 1
    assert lab.ask(1, "GET", tag_of(0)) == b"value"
    assert not got_password(lab, outsider)


@pytest.mark.parametrize("outsider", [pytest.param(3, marks=pytest.mark.core), pytest.param("r1", marks=pytest.mark.asan)])
def test_an_outsider_with_all_slots_takes_nothing(outsider):
    with Guarded(3, stock=1, version=DEBIAN, outsiders=[outsider], spares={3, "r1"} - {outsider}) as lab:
        lab.found(1, 2)
        claim_all_and_meet(lab, outsider, 1)
        check_unharmed(lab, outsider)
        ip, port = lab.address(outsider)
        cause = "sent no password" if outsider == 3 else "sent no password, as Redis and Valkey never do"
        assert re.findall("Refused .*", lab.log(1)) == [
            f"Refused {ip} on the cluster bus: it is no member, and {cause}. If it is your node, run CLUSTER MEET {ip} {port} here"]


def test_an_outsider_neither_hears_nor_publishes_messages():
    with Guarded(1, stock=1, outsiders=["r1"]) as lab, Connection(lab.address(1), 20) as ours, Connection(lab.address("r1"), 20) as theirs:
        lab.found(1)
        ours.call("AUTH", PASSWORD)
        for client in ours, theirs:
            client.call("SUBSCRIBE", "news")
        lab.ask("r1", "CLUSTER", "MEET", *lab.address(1))
        lab.printed_cure(1)
        for who in 1, "r1", 1, "r1":
            lab.ask(who, "PUBLISH", "news", f"from {who}")
        check_unharmed(lab, "r1")
        for who, client in (1, ours), ("r1", theirs):
            client.send(["PING"])
            assert [client.receive()[-1] for _ in range(3)] == [f"from {who}".encode()] * 2 + [b""]


def test_a_copy_of_nodes_conf_does_not_make_a_stock_server_elsewhere_a_member():
    with Guarded(3, stock=1, outsiders=["r1"], spares=["r1"]) as lab:
        lab.found(1, 3, replicas=[2])
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        lab.stop(1)
        shutil.copy(lab.path(1, "nodes.conf"), lab.path("r1", "nodes.conf"))
        lab.start("r1")
        lab.printed_cure(2)
        assert "it has the ID of a member, but has not proved that member's key" in lab.log(2)
        assert lab.endpoint("r1") not in {**lab.nodes(2), **lab.nodes(3)}
        assert not got_password(lab, "r1") and lab.ask(2, "DBSIZE") == 1


@pytest.mark.parametrize("cluster_enabled", ["no", "yes"])
def test_a_server_at_the_address_of_a_stopped_primary_gets_no_password(cluster_enabled):
    with Guarded(2, stock=1, outsiders=["r1"], spares=["r1"]) as lab:
        lab.found(1, replicas=[2])
        lab.ask(2, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
        place = lab.network.places["r1"] = lab.network.place(1)
        lab.stop(1)
        lab.directives["r1"] = ["--cluster-enabled", cluster_enabled]
        lab.start("r1")
        wait_until(lambda: "cmdstat_ping" in lab.text("r1", "INFO", "commandstats")
                   and "so masterauth is not sent" in lab.text(2, "INFO", "replication"), "the replica has tried")
        assert int(fields(lab.text(2, "INFO", "everything"))["master_link_end_unconfirmed"]) > 0
        assert not got_password(lab, "r1") and lab.ask(2, "DBSIZE") == 1
        lab.stop("r1")
        lab.restart(1, place)
        lab.await_whole()


def test_a_migration_sends_no_password_to_the_next_owner_of_an_address():
    """The target's host is lost, so its link seems up until the next PING."""
    with Guarded(2, stock=1, options=["--cluster-node-timeout", "60000"], outsiders=["r1"], spares=["r1"]) as lab:
        lab.found(1, 2)
        move = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", lab.id_of(2)]
        lab.network.places["r1"] = lab.network.place(2)
        lab.strike("cut", 2)
        lab.stop(2, how=signal.SIGKILL)
        lab.directives["r1"] = ["--cluster-enabled", "no"]
        lab.start("r1")
        lab.ask(1, *move)
        wait_until(lambda: f" addr={lab.address(1)[0]}:" in lab.text("r1", "CLIENT", "LIST") or got_password(lab, "r1"), "the source dials")
        stays(lambda: not got_password(lab, "r1"), "the outsider gets no AUTH", 1)


def test_a_slot_moves_between_members_with_a_password():
    with Guarded(2) as lab:
        lab.found(1, 2)
        lab.ask(1, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", lab.id_of(2))
        wait_until(lambda: lab.ask(2, "GET", tag_of(0)) == b"value", "the slot has moved", tolerate=(Refusal,))
        wait_until(lambda: lab.ask(1, "CLUSTER", "MIGRATION", "IMPORT", 0, 0), "the next job begins", tolerate=(Refusal,))
        wait_until(lambda: lab.ask(1, "GET", tag_of(0)) == b"value", "it has moved back by Redis's protocol", tolerate=(Refusal,))


def test_protected_mode_covers_the_bus():
    """The test is on another machine too, so it uses the Unix socket. A tap needs the directive to start."""

    with Guarded(1, stock=1, outsiders=[1, "r1"], spares=[1]) as lab:
        lab.directives[1] = ["--unixsocket", lab.path(1, "sock"), *([] if shape().on_kernel else ["--protected-mode", "yes"])]
        lab.start(1)
        with LocalConnection(lab.path(1, "sock")) as client:
            client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            wait_until(lambda: client.call("SET", "key", "value"), "the node serves", tolerate=(Refusal,))
            claim_all_and_meet(lab, "r1", 1)
            lab.printed_cure(1)
            assert "protected mode admits only this machine" in lab.log(1)
            assert answer_to(lab, 1, frame(MEET, "a" * 40), proof(bytes(32), (b"default", b"any word"))) == b""
            assert client.call("GET", "key") == b"value" and len(client.call("CLUSTER", "NODES").splitlines()) == 1


@pytest.mark.parametrize("directives", [
    ["--requirepass", PASSWORD, "--protected-mode", "no", "--cluster-bus-port-protected-mode", "no"],
    ["--protected-mode", "no", "--cluster-bus-port-protected-mode", "yes"]], ids=["no", "yes"])
def test_the_directive_of_redis_can_close_the_bus_but_not_open_it(directives):
    with Guarded(1, stock=1, outsiders=["r1"] if PASSWORD in directives else [1, "r1"], spares=[1]) as lab:
        lab.directives[1] = directives
        lab.start(1)
        lab.found(1)
        claim_all_and_meet(lab, "r1", 1)
        lab.printed_cure(1)
        assert lab.ask(1, "GET", tag_of(0)) == b"value" and len(lab.text(1, "CLUSTER", "NODES").splitlines()) == 1


def tls_cluster(certificates, count, *options, **more):
    return Guarded(count, options=[*certificates.directives(), "--port", "0", "--tls-port", "6379", "--tls-cluster", "yes",
                                   "--tls-replication", "yes", *options], tls=certificates.context(certificates), **more)


def test_the_certificate_of_a_client_does_not_open_the_bus(tmp_path):
    with tls_cluster(Certificates(tmp_path), 2, stock=1, outsiders=["r1"]) as lab:
        lab.found(1, replicas=[2])
        claim_all_and_meet(lab, "r1", 1)
        check_unharmed(lab, "r1")


@pytest.mark.parametrize("rights, joins", [("+psync", True), ("+cluster|meet", True), ("+@read", False)])
def test_a_certificate_is_a_login_of_the_user_that_it_names(tmp_path, rights, joins):
    certificates = Certificates(tmp_path)
    with tls_cluster(certificates, 1, stock=1, outsiders=["r1"], spares=["r1"]) as lab:
        lab.found(1)
        lab.ask(1, "ACL", "SETUSER", "peer", "on", rights)
        lab.ask(1, "CONFIG", "SET", "tls-auth-clients-user", "CN")
        cert, key = certificates.issue("peer")
        lab.directives["r1"] = ["--tls-cert-file", cert, "--tls-key-file", key]
        lab.start("r1")
        lab.ask("r1", "CLUSTER", "MEET", *lab.address(1))
        if joins:
            lab.members.append("r1")
            lab.await_whole()
        else:
            check_unharmed(lab, "r1")


def test_a_redis_8_outsider_imports_no_slot():
    with Guarded(1, stock=1, version=REDIS, outsiders=["r1"]) as lab:
        lab.found(1)
        lab.ask("r1", "CLUSTER", "MEET", *lab.address(1))
        lab.printed_cure(1)
        with pytest.raises(Refusal):
            lab.ask("r1", "CLUSTER", "MIGRATION", "IMPORT", 0, 0)
        check_unharmed(lab, "r1")


def test_the_ids_of_members_with_keys_admit_nobody():
    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        for name in (row.split()[0] for row in lab.text(1, "CLUSTER", "NODES").splitlines()):
            for kind in PING, MEET:
                for proving in None, b"", proof(public_key(lab, 1, 2)), proof(b""):
                    assert answer_to(lab, 1, frame(kind, name), proving) == b""
        lab.await_whole()


def test_a_stranger_does_not_choose_the_text_of_the_log():
    with Guarded(1) as lab:
        assert answer_to(lab, 1, frame(MEET, "a" * 40, ip=b"$(reboot)\n")) == b""
        assert lab.printed_cure(1) == ["CLUSTER", "MEET", f"{NET}.1", "6379"]


def test_failed_logins_are_logged_and_limited():
    with Guarded(1) as lab:
        began = time.monotonic()
        for _ in range(100):
            assert answer_to(lab, 1, frame(MEET, "a" * 40), proof(bytes(32), (b"default", b"wrong"))) == b""
        failed = lab.counters(1)["bus_logins_failed"]
        assert 20 <= failed <= 20 * (time.monotonic() - began + 2)
        entry, = wait_until(lambda: [entry for entry in lab.ask(1, "ACL", "LOG") if entry[1] == failed], "ACL LOG has them")
        entry = dict(zip(entry[::2], entry[1::2]))
        assert (entry[b"reason"], entry[b"object"], entry[b"username"]) == (b"auth", b"cluster|meet", b"default")
        assert f" addr={NET}.1:".encode() in entry[b"client-info"]


def resident_kb(lab, who):
    return int(re.search(r"VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{lab.processes[who].pid}/status").read_text())[1])


@pytest.mark.alone
def test_200_strangers_a_second_disturb_no_member():
    """Each names a member's key, so the node has to check its signature."""
    def knock():
        assert answer_to(lab, 1, frame(PING, name), proof(key, (b"default", b"wrong"))) == b""
        time.sleep(max(0, began + len(knocks) / 250 - time.monotonic()))
        knocks.append(None)

    with Guarded(3) as lab:
        lab.found(1, 2, 3)
        name, key, knocks, began = lab.id_of(2), public_key(lab, 1, 2), [], time.monotonic()
        with running(*(Repeating(knock) for _ in range(4))):
            wait_until(lambda: len(knocks) > 500, "the node has warmed up")
            before = resident_kb(lab, 1)
            wait_until(lambda: len(knocks) > 2500, "2,000 more have knocked", 60)
            grown = resident_kb(lab, 1) - before
        print(f"{len(knocks) / (time.monotonic() - began):.0f} knocks a second; the node has grown by {grown} KB")
        assert grown < 500
        assert [lab.counters(who)["cluster_pfail"] for who in lab.members] == [0, 0, 0]
        assert lab.log(1).count("Refused") == 1
        wait_until(lambda: lab.counters(1)["bus_links"] == 4, "only the links of members are left")
