"""pollis --interface does what a server on the kernel's sockets does, where XDP alone would not."""
import json
import os
import signal

import pytest

from lab import (PORT, Connection, Down, Processes, Refusal, check, fields, freeze, keeper, require, run, stock,
                 wait_until)
from lab.network import ETHTOOL_STXCSUM, offload_off
from lab.shared import HOST_IP, HOST_IP6, Host, inside

BOTH = (HOST_IP, HOST_IP6)
VALUE = os.urandom(300_000)


def start(host, server):
    host.start(argv=[stock.find(server).server, "--save", "", "--protected-mode", "no"] if server != "pollis" else ())


def counter(client, name):
    return int(fields(client.call("INFO", "dpdk"))[name])


def test_the_kernel_cuts_long_frames_into_segments_with_right_checksums():
    with Host() as host:
        with inside(host.space):
            offload_off("eth0", ETHTOOL_STXCSUM)  # the peer then verifies them
        host.start("--xdp-mode", "native")
        check(", native XDP" in host.log(), host.log())
        for address in BOTH:
            with Connection((address, PORT), 30) as client:
                before = counter(client, "tx_segmented")
                for value in (VALUE, VALUE[:10_001], VALUE[:700]):
                    check(client.call("SET", "key", value) == b"OK" and client.call("GET", "key") == value, "the value")
                check(counter(client, "tx_segmented") > before and counter(client, "tx_zero_copy") > 0, "long frames have left")
        check(run("nstat", "-asz", "TcpInCsumErrors").stdout.split()[2] == "0", "no checksum was wrong")


@pytest.mark.asan
def test_replies_obey_the_qdisc_and_do_not_flood_it():
    def tc(words):
        return run(*host.command("tc", *words.split())).stdout

    with Host() as host:
        host.start()
        with inside(host.space):
            local = Connection(("127.0.0.1", PORT), 30)
        local.call("SET", "key", VALUE)
        readers = [Connection((HOST_IP, PORT), 60) for _ in range(32)]
        tc("qdisc add dev eth0 root tbf rate 1mbit burst 70kb limit 20mb")
        for reader in readers:
            reader.send(("GET", "key"))
        wait_until(lambda: counter(local, "tx_held_turns") > 0, "the node holds frames back")
        queued = json.loads(tc("-s -j qdisc show dev eth0"))[0]["backlog"]
        check(queued < 400_000, f"the kernel's packets wait behind {queued} bytes")
        tc("qdisc change dev eth0 root tbf rate 500mbit burst 70kb limit 20mb")
        check(all(reader.receive() == VALUE for reader in readers), "all replies are whole")
        lost = counter(local, "drop_tx_full")
        tc("qdisc replace dev eth0 root pfifo limit 0")
        readers[0].send(("PING",))
        wait_until(lambda: counter(local, "drop_tx_full") > lost, "a frame that the qdisc drops is counted")
        tc("qdisc del dev eth0 root")
        check(readers[0].receive() == b"PONG", "and sent again")


@pytest.mark.asan
@pytest.mark.shapes("two")
def test_a_second_node_on_the_interface_serves_through_the_kernel():
    with Host(queues=2) as host, Processes() as processes:
        host.start()
        program, *arguments = host.pollis("--port", "7005", "--replicaof", HOST_IP, str(PORT))
        second = processes.serve("second", host.command(program, "--no-shconf", *arguments), cwd=processes.folder)
        log = processes.log(second)
        check("without XDP: interface eth0" in log and "another node or program uses XDP" in log, log)
        with Connection((HOST_IP, PORT), 30) as first, Connection((HOST_IP6, 7005), 30) as other:
            first.call("SET", "key", VALUE)
            wait_until(lambda: other.call("GET", "key") == VALUE, "it replicates", tolerate=(Refusal,))
            check([b"tcp=kernel" in one.call("CLIENT", "INFO") for one in (first, other)] == [False, True], "the paths")
        check(processes.stop(second) == 0, processes.log(second))


@pytest.mark.parametrize("server", ("valkey-9.1", "pollis"))
def test_behind_a_stateful_firewall_a_client_learns_that_all_processes_were_killed(server):
    require("nft")
    with Host() as host:
        run(*host.command("nft", "add table inet f; add chain inet f in { type filter hook input priority 0; }; "
                          "add rule inet f in ct state invalid drop"))
        start(host, server)
        clients = [Connection((address, PORT), 20) for address in BOTH]
        check(all(client.call("ECHO", VALUE) == VALUE for client in clients), "the sequence numbers have advanced")
        freeze(host.process)
        keeper.end(keeper.keepers_of(host.process.pid), signal.SIGKILL)
        host.kill()
        for client in clients:
            with pytest.raises(Down, match="reset|closed"):
                client.call("PING")


def test_net_impair_takes_the_unfinished_checksums_of_a_veth():
    with Host() as host:
        host.start("--net-impair", "corrupt=2,duplicate=2")
        with Connection((HOST_IP, PORT), 30) as client:
            check(client.call("ECHO", VALUE) == VALUE, "the value comes back as it was")
