"""The pods of replica-set.yaml. As in test_manifests.py, the test stands in for the kubelet and the
cluster's DNS. HAProxy does not read /etc/hosts, so it gets a name server."""
import os
import pathlib
import signal
import socket
import struct

import pytest

from interop.operations.test_manifests import NAMESPACE, SOURCE, Manifest
from lab import PORT, Connection, Down, Processes, Refusal, fields, require, run, wait_until
from lab.background import Repeating, running
from lab.guarded import Places
from lab.haproxy import await_route
from lab.network import Hosts
from lab.replica_set import MEMBERS, NAME, ReplicaSet
from lab.sentinels import WithSentinels

pytestmark = pytest.mark.long

FILE = "replica-set.yaml"
PROXY = ("127.0.0.1", PORT)


class Pods(ReplicaSet, WithSentinels):
    """The manifest gives them their line."""

    members = MEMBERS

    def files_and_mode(self, who):
        os.makedirs(self.home(who), exist_ok=True)
        return ["--dir", self.home(who)]

    def settle(self, *_):
        """As the readiness probe sees it. Replicas know their primary by its name."""
        def roles():
            found = {who: state["replica_set_state"] for who in MEMBERS if (state := self.state(who)).get("sync_ready") == "1"}
            return sorted(found.values()) == ["primary", "replica", "replica"] and sorted(found, key=found.get)

        return wait_until(roles, lambda: f"all pods are ready: {[self.state(who) for who in MEMBERS]}", 60)


def answer(server, addresses):
    """One query, as RFC 1035 4.1 has it. Names have only A records."""
    try:
        query, client = server.recvfrom(512)
    except TimeoutError:
        return
    labels, at = [], 12
    while query[at]:
        labels.append(query[at + 1:at + 1 + query[at]].decode())
        at += 1 + query[at]
    address = addresses.get(".".join(labels))
    record = b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 30, 4) + socket.inet_aton(address) if address and query[at + 2] == 1 else b""
    header = query[:2] + struct.pack("!5H", 0x8580 if address else 0x8583, 1, bool(record), 0, 0)
    server.sendto(header + query[12:at + 5] + record, client)


@pytest.mark.shapes("kernel")
def test_the_set_and_its_one_address_follow_pods_to_new_addresses(tmp_path):
    require("haproxy")
    manifest, hosts, records = Manifest(FILE), Hosts(str(tmp_path)), {}
    objects = {(one["kind"], one["metadata"]["name"]): one
               for one in pytest.importorskip("yaml").safe_load_all(pathlib.Path(SOURCE, FILE).read_text())}
    proxy, = objects["Deployment", "pollis-proxy"]["spec"]["template"]["spec"]["containers"]
    variables = {one["name"]: one.get("value", NAMESPACE) for one in proxy["env"]}
    (tmp_path / "haproxy.cfg").write_text(objects["ConfigMap", "pollis"]["data"]["haproxy.cfg"])
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.53\n")
    run("mount", "--bind", str(tmp_path / "resolv.conf"), "/etc/resolv.conf")
    assert manifest.service["publishNotReadyAddresses"] and manifest.set["replicas"] == len(MEMBERS)

    def publish(lab):
        for who in MEMBERS:
            hosts.set(manifest.host_name(who - 1), lab.address(who)[0])
            records[f"{manifest.host_name(who - 1)}.{variables['CLUSTER_DOMAIN']}"] = lab.address(who)[0]

    def move(*pods):
        """The first gets an address that was never used, and each other one that of the pod before it."""
        places = [max(map(lab.network.place, MEMBERS)) + 1, *map(lab.network.place, pods)]
        for who in pods:
            lab.network.vacate(who)
        lab.network.places.update(zip(pods, places))
        lab.start(*pods)
        publish(lab)  # until now, DNS has answered with the former addresses

    def count_on(expected):
        primary = lab.settle()[0]
        for who in MEMBERS:
            wait_until(lambda: lab.ask_sentinel(who, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)[0].decode() == manifest.host_name(primary - 1),
                       "the sentinel gives the primary's name", tolerate=(Down, Refusal))
        await_route(PROXY, fields(lab.ask(primary, "INFO", "server"))["run_id"])
        with Connection(PROXY, 20) as client:
            assert client.call("INCR", "restarts") == expected

    with Pods(network=Places, own_options=lambda who: manifest.options(who - 1), prepare=publish) as lab, \
            socket.socket(type=socket.SOCK_DGRAM) as server, Processes() as programs:
        server.bind(("127.0.0.53", 53))
        server.settimeout(0.2)
        with running(Repeating(lambda: answer(server, records))):
            programs.start("haproxy", [word.replace("/etc/pollis", str(tmp_path)) for word in proxy["command"]], env={**os.environ, **variables})
            lab.found()
            count_on(1)
            for count, who in enumerate(reversed(MEMBERS), 2):  # a rolling update
                lab.kill(who, signal.SIGTERM)
                move(who)
                count_on(count)
            lab.kill_together(*MEMBERS)
            move(*MEMBERS)
            count_on(5)
            lab.lose_folder(lost := lab.primary())
            move(lost)
            count_on(6)
