"""pollis-report, with a veth as the NIC and the namespace at its other end as the other machine."""
import re
import runpy
import subprocess

import pytest

from lab import BUILD, ROOT, check
from lab.shared import HOST_IP, Host


def report(host, *options):
    argv = [f"{ROOT}/scripts/report", "--pollis", f"{BUILD}/app/pollis", "--seconds", "0.01", *options]
    out = subprocess.run(host.command(*argv), capture_output=True, text=True, timeout=280, check=False)
    print(out.stdout, out.stderr)
    check("10.76." not in out.stdout and "fd00:" not in out.stdout, "the report has no address")
    check(not host.has_program(), "nothing stays on the interface")
    return out.returncode, out.stdout


@pytest.mark.long
def test_the_report_has_driver_offloads_and_scaling():
    with Host(queues=2) as host:
        status, text = report(host, "--interface", "eth0", "--client", f"ip netns exec {host.peer.name}",
                              "--data-lcores", "1,2")
    check(status == 0 and text.endswith("Failed: nothing\n"), "it passes")
    for words in ("driver veth, ", " XDP, 2 sockets", "af_xdp, 2 queues", "offloads in use: rx-tcp-checksum",
                  "2 data lcores: link up, 10000 Mbit/s; self-test through the NIC passed"):
        check(words in text, words)
    rows = re.findall(r"^ +(\d) (GET|SET) +(\d+) +[1-9][\d,]* .*x$", text, re.MULTILINE)
    check(len(set(rows)) == 12, f"2 commands at 3 depths on 2 nodes: {rows}")


def test_quoted_lines_lose_addresses_and_names(capsys):
    runpy.run_path(f"{ROOT}/scripts/report")["Report"](["db-1"]).quote(
        "db-1 enx0200c0ffee01 02:00:c0:ff:ee:01 192.0.2.1 2001:db8::1 0000:18:00.0 eth0")
    check(capsys.readouterr().out == "HOST ADDRESS ADDRESS ADDRESS ADDRESS 0000:18:00.0 eth0\n", "only these")


def test_a_failure_is_reported_and_the_other_tests_go_on():
    with Host() as host:
        host.peer.ip("route", "add", "unreachable", HOST_IP)
        status, text = report(host, "--interface", "eth0", "--client", f"ip netns exec {host.peer.name}",
                              "--data-lcores", "1")
    check(status == 1 and text.endswith("Failed: the NIC with 1 data lcore\n"), "it fails")
    check("ADDRESS:6399" in text and "driver veth" in text, "it says why, and on what")
    check(re.search(r"^ +1 GET +64 ", text, re.MULTILINE), "the cores were measured")


@pytest.mark.long
def test_a_dpdk_port_without_a_client_is_not_called_tested():
    with Host() as host:
        status, text = report(host, "--eal", "--no-huge --no-pci --vdev net_af_packet0,iface=eth0",
                              "--ip", "10.76.0.3/24", "--data-lcores", "1")
    check(status == 0 and "profile of net_af_packet" in text, "it passes")
    check("not tested: traffic through the NIC" in text, "and says what it has left out")
