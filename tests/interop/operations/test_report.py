"""pollis-report, with a veth as the NIC and the namespace at its other end as the other machine."""
import pathlib
import re
import runpy
import select
import socket
import subprocess

import pytest

from lab import BUILD, ROOT, card, check, run
from lab.shared import HOST_IP, PEER_IP, Host

NODE_IP = "10.76.0.3"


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


def trials(host, *options):
    """The other machine runs its commands as ssh does: one line, through a shell."""
    ssh = pathlib.Path("ssh").absolute()
    ssh.write_text(f'#!/bin/sh\nexec ip netns exec {host.peer.name} sh -c "$*"\n')
    ssh.chmod(0o755)
    status, text = report(host, "--trials", "--client", str(ssh), "--peer", f"{BUILD}/app/pollis", *options)
    check("pollis" not in run("ss", "--listening", "--tcp", "--processes").stdout, "no node stays on the other machine")
    return status, text


def trials_on_tap(host, *options):
    """A tap that outlasts the nodes is bridged to the veth."""
    for command in ("tuntap add dtap0 mode tap multi_queue", "link add br0 up type bridge",
                    "link set eth0 master br0", "link set dtap0 master br0 up", "addr flush dev eth0"):
        host.space.ip(*command.split())
    return trials(host, "--eal", "--no-huge --no-pci --vdev net_tap0,iface=dtap0,mac=02:00:00:00:00:10",
                  "--ip", f"{NODE_IP}/24", *options)


def results(text):
    return dict(re.findall(r"^  ([a-z-]+) .*  (passed|FAILED|not offered|never used|needs \S+)$", text, re.MULTILINE))


def check_failover(text):
    for words in (r"full sync of [1-9][\d,]* keys: .* equal", r"needed 0 further full syncs.* equal",
                  r"took a write after \d+ ms; cause crash_notice", "no acknowledged write was lost", "restart: .* equal"):
        check(re.search(words, text), words)


@pytest.mark.long
def test_the_trials_pass_on_a_card_with_all_offloads():
    program = pathlib.Path("pollis").absolute()
    program.write_text(f'#!/bin/sh\ncase "$*" in *--profile*) export LD_PRELOAD={card.LIBRARY} ;; esac\n'
                       f'exec {BUILD}/app/pollis "$@"\n')
    program.chmod(0o755)
    with Host() as host:
        status, text = trials_on_tap(host, "--pollis", str(program), "--data-lcores", "2",
                                     "--options", f"--profile-dir {card.PROFILES} --profile card")
    check(status == 0 and list(results(text).values()) == ["passed"] * 6, "all pass")
    offloads = pathlib.Path(card.PROFILES, "offloads.conf").read_text(encoding="ascii").splitlines()[-2:]
    check("".join(f"    {line}\n" for line in offloads) in text, "it prints the lines of that profile")
    check_failover(text)


@pytest.mark.long
def test_a_broken_offload_is_left_out_of_the_profile():
    """net_tap offers TSO, but sends no long frame whose segments have the full size."""
    with Host() as host:
        status, text = trials_on_tap(host, "--data-lcores", "1")
    check(status == 1 and text.endswith("Failed: the offload tcp-segmentation\n"), "only that fails")
    check(results(text)["zero-copy"] == "needs tcp-segmentation" and results(text)["tcp-coalescing"] == "not offered",
          results(text))
    check("    tx-offloads    ipv4-checksum tcp-checksum\n" in text, "the checksums have passed")
    check_failover(text)


@pytest.mark.long
def test_the_trials_leave_another_server_on_their_port_alone():
    with Host() as host, socket.create_server((PEER_IP, 6401)) as other:
        status, text = trials(host, "--interface", "eth0", "--data-lcores", "1")
        check(not select.select([other], [], [], 0)[0], "nobody has connected to it")
    check(status == 1 and text.endswith("Failed: the replica or the failover\n"), "only that fails")
    check("no node starts on the other machine" in text and "in use" in text, "it says why")
    check(results(text)["zero-copy"] == "passed", "offloads are tried on a shared interface too")
    check(re.search(r"rx-offloads .*tcp-checksum", text), "a veth leaves checksums unfinished")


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
