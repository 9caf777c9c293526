"""Nodes with the directives that the manifests give their pods. The test stands in for the kubelet
and the cluster's DNS, as the documentation of StatefulSets and headless Services describes them."""
import contextlib
import pathlib
import re
import shlex
import sys

import pytest

from lab import ROOT, Down, Refusal, check, run, wait_until
from lab.guarded import Guarded
from lab.imports import tag_of
from lab.network import Hosts

pytestmark = pytest.mark.long

SOURCE = f"{ROOT}/app/packaging/container"
NAMESPACE = "a-namespace-of-25-letters"  # the longest that the manual allows
OF_THE_LAB = ("dir", "maxmemory")


class Manifest:
    def __init__(self, file):
        objects = list(pytest.importorskip("yaml").safe_load_all(pathlib.Path(SOURCE, file).read_text()))
        by_kind = {one["kind"]: one for one in objects}
        self.name, self.set = by_kind["StatefulSet"]["metadata"]["name"], by_kind["StatefulSet"]["spec"]
        self.container, = self.set["template"]["spec"]["containers"]
        self.config = by_kind["ConfigMap"]["data"]["pollis.conf"]
        self.service, = (one["spec"] for one in objects
                         if one["kind"] == "Service" and one["metadata"]["name"] == self.set["serviceName"])

    def environment(self, index):
        """The variables that are given or come from the pod's fields."""
        of_pod = {"metadata.name": f"{self.name}-{index}", "metadata.namespace": NAMESPACE, "spec.nodeName": f"worker-{index % 3}",
                  "metadata.labels['apps.kubernetes.io/pod-index']": str(index)}
        found = {}
        for one in self.container["env"]:
            if "value" in one:
                found[one["name"]] = expanded(one["value"], found)
            elif "fieldRef" in one["valueFrom"]:
                found[one["name"]] = of_pod[one["valueFrom"]["fieldRef"]["fieldPath"]]
        return found

    def options(self, index):
        lines = [shlex.split(line, comments=True) for line in self.config.splitlines()]
        return [*(word for line in lines if line and line[0] not in OF_THE_LAB for word in (f"--{line[0]}", *line[1:])),
                *(expanded(word, self.environment(index)) for word in self.container.get("args", ()))]

    def host_name(self, index):
        return f"{self.name}-{index}.{self.set['serviceName']}.{NAMESPACE}.svc"


def expanded(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text)


@pytest.mark.shapes("kernel")
def test_a_cluster_finds_itself_after_all_pods_have_restarted_at_new_addresses(tmp_path):
    """Half of the pods get addresses that others had."""
    manifest, hosts = Manifest("statefulset-shared.yaml"), Hosts(str(tmp_path))
    check(manifest.service["publishNotReadyAddresses"], "pods have their names before they are ready")

    def publish(lab):
        for who in lab.everybody():
            hosts.set(manifest.host_name(who - 1), lab.address(who)[0])

    def reads(slot):
        for who in lab.members:
            with contextlib.suppress(Down, Refusal):
                return lab.ask(who, "GET", tag_of(slot))
        return None

    with Guarded(manifest.set["replicas"], own_options=lambda who: manifest.options(who - 1), prepare=publish) as lab:
        lab.members = lab.everybody()
        lab.manage("create", *map(lab.endpoint, lab.members), "--cluster-replicas", "1")
        lab.await_whole()
        slots = (0, 8000, 16000)
        for slot in slots:
            wait_until(lambda: lab.cli(1, "-c", "SET", tag_of(slot), "value") == "OK", "a client follows the names")
        for who in lab.members:
            lab.cli(who, "SHUTDOWN", "SAVE")
            lab.processes[who].wait(60)
        lab.stop(*lab.members)
        lab.network.places = {who: lab.network.place(who) + 3 for who in lab.members}
        lab.start(*lab.members)
        publish(lab)  # until now, DNS has answered with the former addresses
        lab.await_whole()
        for slot in slots:
            wait_until(lambda: reads(slot) == b"value", f"slot {slot} is served")
        wait_until(lambda: sum(map(lab.is_in_sync, lab.members)) == 3, "each shard has its replica")


def test_a_drain_waits_until_the_peers_reach_a_moved_pod():
    probe = Manifest("statefulset-shared.yaml").container["readinessProbe"]
    check(probe["initialDelaySeconds"] > 30 + 15, "it outlasts the DNS cache and one attempt to connect")


def test_pods_with_virtual_functions_have_addresses_of_their_own_that_do_not_change():
    manifest = Manifest("statefulset.yaml")
    for index, host in (0, 10), (5, 15), (10, 110), (99, 199):
        variables = {**manifest.environment(index), "PCIDEVICE_INTEL_COM_SRIOV_VFIO": "0000:99:02.1",
                     "POLLIS_CPUS": manifest.container["resources"]["limits"]["cpu"]}
        text = run(sys.executable, f"{SOURCE}/entrypoint", "--print", env=variables).stdout
        check(f"\nip 192.0.2.{host}/24\n" in text, text)


@pytest.mark.parametrize("file", ["statefulset.yaml", "statefulset-shared.yaml"])
def test_a_pods_machine_is_its_zone(file):
    options = Manifest(file).options(4)
    assert options[options.index("--availability-zone") + 1] == "worker-1"
