"""The drop-ins for XDP grant what the node needs, and --check asks for them. scripts/lab cards
tests the drop-ins for PCI cards."""
import os
import pathlib
import shutil
import subprocess

import pytest

from lab import BUILD, NODE_IP, PORT, ROOT, Hugepages, Node, check, shape
from lab.network import veth_for_node
from lab.resp import Connection
from lab.shared import HOST_IP, Host
from lab.systemd_unit import Unit

pytestmark = pytest.mark.long


def as_service(*drop_ins):
    """The user nobody stands in for the user pollis."""
    packaging = pathlib.Path(ROOT, "app", "packaging")
    unit = Unit(packaging / "pollis.service.in", *(packaging / "systemd" / n for n in drop_ins))
    unit.values.update(User=["nobody"], Group=["nogroup"])
    return [*unit.as_service(), "--pdeathsig", "KILL", "env", f"RUNTIME_DIRECTORY={os.getcwd()}",
            os.path.abspath("pollis")]


def prepare(*directives):
    os.chmod(".", 0o777)
    shutil.copy(f"{BUILD}/app/pollis", ".")
    lines = [*directives, f"port {PORT}", "maxclients 100", "protected-mode no",
             f"dir {os.getcwd()}"]
    pathlib.Path("pollis.conf").write_text("\n".join(lines) + "\n", encoding="ascii")
    return os.path.abspath("pollis.conf")


def check_that_it_is_needed(drop_in, config, prefix=()):
    def attempt(*argv):
        return subprocess.run([*prefix, *argv], capture_output=True, text=True, timeout=60,
                              check=False)

    done = attempt(*as_service(), config)
    check(done.returncode == 1, f"the node does not start without the drop-in: {done}")
    done = attempt(*as_service(), "--check", config)
    check(done.returncode == 1 and f"/{drop_in};" in done.stdout, f"--check names it: {done}")
    done = attempt(*as_service(drop_in), "--check", config)
    check(done.stdout == "The node would start.\n", f"--check with the drop-in: {done}")


def check_ping(address):
    with Connection((address, PORT)) as client:
        check(client.call("PING") == b"PONG", "PING")


def test_the_service_shares_an_interface():
    config = prepare("interface eth0", "xdp-mode native", "protected-mode no",
                     f"eal-args --lcores {shape().lcores()} --no-huge -m 320")
    with Host() as host:
        check_that_it_is_needed("af_xdp.conf", config, host.command())
        said = subprocess.check_output(host.command(*as_service(), "--check", config, "--xdp-mode", "auto"), text=True)
        check("warning: XDP will be off" in said and "/af_xdp.conf;" in said, said)
        host.start(argv=[*as_service("af_xdp.conf"), config])
        check_ping(HOST_IP)


@pytest.mark.alone  # it reserves hugepages
def test_the_service_uses_the_driver_net_af_xdp():
    def veth_pair(_):
        veth_for_node()
        check_that_it_is_needed("net_af_xdp.conf", config)

    config = prepare(f"ip {NODE_IP}/24", f"eal-args --lcores {shape().lcores()} --in-memory -m 320 "
                     "--no-pci --vdev net_af_xdp0,iface=node0")
    with Hugepages(384):
        with Node(command=lambda _: [*as_service("net_af_xdp.conf"), config], prepare=veth_pair):
            check_ping(NODE_IP)
