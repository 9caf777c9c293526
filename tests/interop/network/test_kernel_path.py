"""pollis --interface: the kernel carries the connections that XDP does not.

Tests with the parameter `server` also run with Valkey in the node's place."""
import contextlib
import os
import pathlib
import re
import resource
import signal
import socket
import ssl
import subprocess

import pytest

from lab import PORT, Connection, Down, Refusal, check, fields, freeze, process, require, run, shape, stock, wait_until
from lab.resp import LocalConnection
from lab.shared import HOST_IP, HOST_IP6, Host, inside
from lab.tls import TLS_PORT, Certificates

LOCAL, LOCAL6, FLOATING, MISSING = "127.0.0.1", "::1", "10.76.0.50", "10.76.0.60"
STOCK_PORT = 7000
either = pytest.mark.parametrize("server", ["pollis", pytest.param("valkey", marks=pytest.mark.long)])


def valkey(*options):
    return [stock.find("valkey-9.1").server, "--save", "", "--maxclients", "100", "--protected-mode", "no", *options]


def start(host, server, *options):
    host.start(argv=host.pollis(*options) if server == "pollis" else valkey(*options))


@contextlib.contextmanager
def stock_beside(host, *options, space=None):
    """Valkey on the node's machine, or in another namespace. The block gets its process."""
    log = f"{host.folder}/stock.log"
    argv = valkey("--port", str(STOCK_PORT), "--dbfilename", "stock.rdb", "--repl-diskless-sync-delay", "0", *options)
    server = process.start_server(["ip", "netns", "exec", (space or host.space).name, *argv], log, folder=host.folder)
    try:
        process.await_line(server, log, process.READY)
        yield server
    finally:
        process.end(server)


def local(host, address=LOCAL, port=PORT, tls=None):
    with inside(host.space):
        return Connection((address, port), 30, tls)


def remote(address=HOST_IP, port=PORT):
    return Connection((address, port), 30)


def serves(connect, *arguments):
    try:
        with connect(*arguments) as client:
            return client.call("PING") == b"PONG"
    except Down:
        return False


def info(client, section, name):
    return fields(client.call("INFO", section))[name]


def kernel_count(client, name="kernel_connections"):
    return int(info(client, "dpdk", name))


def own_line(client):
    return dict(word.split("=", 1) for word in client.call("CLIENT", "INFO").decode().split())


def endpoint(address):
    return (f"[{address[0]}]" if ":" in address[0] else address[0]) + f":{address[1]}"


def read_to_the_end(client):
    return b"".join(iter(lambda: client.socket.recv(1 << 16), b""))


def check_large_values(client):
    value = os.urandom(1_000_000)
    client.send(("SET", "large", value), *[("GET", "large")] * 4)
    check([client.receive() for _ in range(5)] == [b"OK"] + [value] * 4, "large values come back")


@either
@pytest.mark.shapes("two")
def test_local_and_later_addresses_are_served_as_tcp_clients(server):
    with Host() as host:
        start(host, server, "--protected-mode", "yes", "--enable-debug-command", "local")
        host.space.ip("addr", "add", f"{FLOATING}/24", "dev", "eth0")
        admin, monitor = local(host), local(host)
        for stranger in (remote(), remote(FLOATING), local(host, HOST_IP)):
            check(read_to_the_end(stranger).startswith(b"-DENIED "), "only loopback is local")
        check(local(host, LOCAL6).call("DEBUG", "SLEEP", 0) == b"OK", "::1 is local")
        admin.call("ACL", "SETUSER", "default", ">secret")
        for client in (local(host), local(host, LOCAL6), local(host, HOST_IP6), remote(FLOATING)):
            with pytest.raises(Refusal, match="NOAUTH"):
                client.call("PING")
            client.call("AUTH", "secret")
            near, far = endpoint(client.socket.getsockname()), endpoint(client.socket.getpeername())
            line = own_line(client)
            check((line["addr"], line["laddr"], line["flags"]) == (near, far, "N"), line)
            check_large_values(client)
            if client.socket.getpeername()[0] == FLOATING:
                with pytest.raises(Refusal, match="DEBUG command not allowed"):
                    client.call("DEBUG", "SLEEP", 0)
                monitor.call("MONITOR")
                client.call("GET", "seen")
                check(f'[0 {near}] "GET" "seen"'.encode() in monitor.receive(), "MONITOR")
            check(admin.call("CLIENT", "KILL", "ADDR", near, "LADDR", far) == 1, "CLIENT KILL")
            check(read_to_the_end(client) == b"", "it is closed")
        admin.send(*[("INCR", "n")] * 1000)
        admin.socket.shutdown(socket.SHUT_WR)
        check(read_to_the_end(admin) == b"".join(b":%d\r\n" % n for n in range(1, 1001)), "a half close")


@pytest.mark.shapes("two")
def test_kernel_connections_are_counted_spread_and_closed_at_the_end():
    def sockets():
        return run(*host.command("ss", "-Htano", f"sport = {PORT}")).stdout

    require("ss")
    with Host() as host:
        for how in (signal.SIGKILL, signal.SIGTERM):
            logged = len(host.log()) if host.process else 0
            host.start("--tcp-backlog", "77")
            fast = remote()
            check(kernel_count(fast, "kernel_connections_total") == 0, "XDP carries this one")
            fast.call("CONFIG", "SET", "tcp-keepalive", 1200)
            clients = [local(host) for _ in range(8)]
            check(all(client.call("PING") for client in clients) and kernel_count(fast) == 8, "8 are counted")
            lcores = re.findall(r"^lcore\w+:.*clients=(\d+)", fast.call("INFO", "dpdk").decode(), re.M)
            check(lcores and all(int(count) >= 8 // len(lcores) for count in lcores), f"each lcore has some: {lcores}")
            first = endpoint(clients[0].socket.getsockname())
            wait_until(lambda: host.log()[logged:].count("passes through the kernel") == 1, "one line")
            check(len(lcores) > 1 or f"from {first} to {LOCAL}:{PORT}" in host.log(), host.log())
            wait_until(lambda: sockets().count("keepalive,19min") == 8, sockets)  # another timer runs until the ACK
            check(len(re.findall(r"LISTEN +0 +77 ", sockets())) == 2, sockets)
            clients.pop().close()
            wait_until(lambda: kernel_count(fast) == 7, "one has left")
            check(kernel_count(fast, "kernel_connections_total") == 8, "the total stays")
            clients[0].send(("BLPOP", "jobs", 0))
            wait_until(lambda: info(fast, "clients", "blocked_clients") == "1", "one is blocked")
            host.kill(how)
            for client in clients:
                client.socket.settimeout(5)  # the keeper stays for longer
                check(read_to_the_end(client) == b"", "the client learns of the end")
            with inside(host.space), pytest.raises(ConnectionRefusedError):
                socket.create_connection((LOCAL, PORT), 5)
        check(host.process.returncode == 0, host.log())


@either
@pytest.mark.asan
@pytest.mark.shapes("two")
def test_a_blocked_client_that_leaves_behind_a_long_pipeline_pops_nothing(server):
    def await_blocked(count):
        wait_until(lambda: info(admin, "clients", "blocked_clients") == str(count), f"{count} clients are blocked")

    def block(client, count):
        client.send(("BLPOP", "jobs", 0))
        await_blocked(1)
        client.send(*[("APPEND", "behind", bytes(1000))] * count)
        return client

    with Host() as host:
        certificates, path = Certificates(host.folder), f"{host.folder}/socket"
        start(host, server, "--unixsocket", path, "--tls-port", str(TLS_PORT), *certificates.directives())
        admin, tls = local(host), certificates.context(certificates)
        for connect in (lambda: local(host), lambda: LocalConnection(path), remote,
                        lambda: local(host, port=TLS_PORT, tls=tls), lambda: Connection((HOST_IP, TLS_PORT), 30, tls)):
            with block(connect(), 1000) as client:
                client.socket.shutdown(socket.SHUT_WR)
                await_blocked(0)
            check(admin.call("RPUSH", "jobs", "job") == 1 and admin.call("LPOP", "jobs") == b"job", "the job has stayed")
            check(admin.call("EXISTS", "behind") == 0, "the pipeline has not run")
            with block(connect(), 6000) as client:  # more than the sockets hold
                admin.call("RPUSH", "jobs", "job")
                check([client.receive() for _ in range(6001)] == [[b"jobs", b"job"], *range(1000, 6_000_001, 1000)],
                      "a client that stays gets all replies")
            admin.call("DEL", "behind")
        admin.call("CONFIG", "SET", "client-query-buffer-limit", "1mb")
        for client in (local(host), remote()):
            with pytest.raises(Down) as end:
                block(client, 2000).receive()
            check("timed out" not in str(end.value), "the limit ends the client")
            await_blocked(0)


@either
@pytest.mark.asan
def test_a_pipeline_counts_for_maxmemory_clients_until_it_has_run(server):
    with Host() as host:
        start(host, server, "--maxmemory-clients", "30mb")
        admin, clients = local(host), [local(host) for _ in range(4)]
        for client in clients:
            number = client.call("CLIENT", "ID")
            with contextlib.suppress(Down):
                client.send(("BLPOP", "jobs", 0), ("WAIT", 1, 0), *[("ECHO", bytes(10_000))] * 1000)
            wait_until(lambda: (line := admin.call("CLIENT", "LIST", "ID", number)) == b"" or
                       int(re.search(rb"qbuf=(\d+)", line)[1]) >= 10_000_000, "the pipeline has arrived")
            admin.call("CLIENT", "UNBLOCK", number)
        wait_until(lambda: info(admin, "stats", "evicted_clients") != "0", "40 MB are too much")


@either
def test_the_kernel_listens_where_bind_and_port_say(server):
    def reached(port=PORT):
        return {address for address in (LOCAL, LOCAL6) if serves(local, host, address, port)} | {
            address for address in (HOST_IP, HOST_IP6, FLOATING) if serves(remote, address, port)}

    with Host() as host:
        start(host, server, "--bind", LOCAL, f"-{MISSING}")
        host.space.ip("addr", "add", f"{FLOATING}/24", "dev", "eth0")
        admin = local(host)
        check(reached() == {LOCAL}, "at the start")
        for words, addresses in (("*", {LOCAL, HOST_IP, FLOATING}), ("::*", {LOCAL6, HOST_IP6}), ("", set()),
                                 (f"{FLOATING} {LOCAL6} -{MISSING}", {FLOATING, LOCAL6})):
            admin.call("CONFIG", "SET", "bind", words)
            check(reached() == addresses, words)
        with inside(host.space):
            taken = [socket.create_server((LOCAL, PORT)), socket.create_server((LOCAL6, 7001), family=socket.AF_INET6)]
        for words in (f"{HOST_IP} {MISSING}", "*"):
            with pytest.raises(Refusal, match="Failed to bind to specified addresses"):
                admin.call("CONFIG", "SET", "bind", words)
        with pytest.raises(Refusal, match="Unable to listen on this port"):
            admin.call("CONFIG", "SET", "port", 7001)
        taken[0].close()
        check(reached() == {FLOATING, LOCAL6}, "a refused change leaves all as it was")
        admin.call("CONFIG", "SET", "port", 7002, "bind", "* ::*")
        check(len(reached(7002)) == 5 and not reached(), "the port has moved")


def test_a_port_in_use_stops_the_start_and_a_missing_address_does_not():
    with Host() as host:
        with inside(host.space), socket.create_server((LOCAL, PORT)):
            out = subprocess.run(host.command(*host.pollis("--bind", "*")), capture_output=True, text=True,
                                 timeout=60, check=False)
            check(out.returncode == 1 and f"0.0.0.0:{PORT}: bind: Address already in use" in out.stderr, out)
            host.start("--bind", HOST_IP, FLOATING)
        check(f"bind lists {FLOATING}, which this machine does not have" in host.log(), host.log())
        host.space.ip("addr", "add", f"{FLOATING}/24", "dev", "eth0")
        check(serves(remote, FLOATING) and serves(local, host, HOST_IP), "both addresses are served")


def test_without_bind_the_node_starts_beside_a_server_at_localhost():
    with Host() as host:
        with inside(host.space):
            other = socket.create_server((LOCAL, PORT))
        with other:
            host.start("--cluster-enabled", "yes")
            check(f"listens only at {HOST_IP} {HOST_IP6}, and not at localhost" in host.log(), host.log())
            check(serves(remote) and serves(remote, HOST_IP6) and serves(local, host, HOST_IP), "they are served")
            socket.create_connection((HOST_IP, PORT + 10000), 30).close()
            with remote() as client:
                check(kernel_count(client, "kernel_connections_total") == 1, "XDP carries the other machine")


def test_ip_keeps_other_addresses_closed_and_a_wildcard_is_logged():
    def reached(port):
        found = set()
        for address in (HOST_IP, HOST_IP6, FLOATING):
            with contextlib.suppress(ConnectionRefusedError), socket.create_connection((address, port), 30):
                found.add(address)
        return found

    warning = f"listens at all addresses of this machine, also at {FLOATING}"
    with Host() as host:
        host.space.ip("addr", "add", f"{FLOATING}/24", "dev", "eth0")
        path = pathlib.Path(host.folder, "pollis.conf")
        path.write_text(f"ip {HOST_IP}/24\ncluster-enabled yes\n")
        host.start("--config", str(path))
        check(reached(PORT) == reached(PORT + 10000) == {HOST_IP} and warning not in host.log(), host.log())
        admin = local(host)
        check(admin.call("CONFIG", "GET", "bind")[1].decode() == f"{HOST_IP} -{LOCAL} -{LOCAL6}", "CONFIG GET")
        admin.call("CONFIG", "REWRITE")
        check("bind" not in path.read_text(), "bind still follows ip")
        admin.call("CONFIG", "SET", "bind", "* -::*")
        admin.call("CONFIG", "REWRITE")
        check(len(reached(PORT)) == 3 and "bind * -::*" in path.read_text(), path.read_text())
        host.kill()
        host.start()
        check(len(reached(PORT)) == 3 and warning in host.log(), host.log())


@either
def test_a_client_that_came_while_no_descriptor_was_free_is_served(server):
    with Host() as host:
        start(host, server)
        limits = resource.prlimit(host.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(host.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        client = local(host)
        wait_until(lambda: "Accepting client connection" in host.log(), "accept() fails")
        resource.prlimit(host.process.pid, resource.RLIMIT_NOFILE, limits)
        check(client.call("PING") == b"PONG", "it is served")


def test_net_source_max_counts_the_kernels_clients_with_and_without_tls():
    with Host() as host:
        certificates = Certificates(host.folder)
        host.start("--net-source-max", "2", "--tls-port", str(TLS_PORT), *certificates.directives())
        fast = remote()
        most = 2 * int(info(fast, "dpdk", "data_lcores"))
        for port, tls in ((TLS_PORT, certificates.context(certificates)), (PORT, None)):
            clients = [local(host, port=port, tls=tls) for _ in range(most)]
            check(all(client.call("PING") for client in clients), "all are served")
            with pytest.raises((Down, ConnectionError)):
                local(host).call("PING")
            check(serves(local, host, LOCAL6), "another address is served")
            for client in clients:
                client.close()
            wait_until(lambda: kernel_count(fast) == 0, "they have left")


@pytest.mark.shapes("two")
def test_tls_and_links_to_local_servers_use_the_kernel():
    def is_in_sync(replica):
        return info(replica, "replication", "master_link_status") == "up"

    with Host() as host:
        certificates = Certificates(host.folder)
        context = certificates.context(certificates)
        host.start("--tls-port", str(TLS_PORT), "--repl-diskless-sync-delay", "0", *certificates.directives())
        node = local(host, port=TLS_PORT, tls=context)
        check_large_values(node)
        check(own_line(node)["laddr"] == f"{LOCAL}:{TLS_PORT}", "its address")
        with pytest.raises((Down, ssl.SSLError)):
            local(host, port=TLS_PORT, tls=certificates.context(None)).call("PING")
        with stock_beside(host, "--tls-port", str(STOCK_PORT + 1), *certificates.directives()):
            other = local(host, port=STOCK_PORT)
            for tls, address, shift in (("no", LOCAL, 0), ("yes", LOCAL6, 1), ("no", HOST_IP, 0)):
                value = os.urandom(500_000)
                for one in (node, other):
                    one.call("CONFIG", "SET", "tls-replication", tls)
                other.call("SET", "from-stock", value)
                node.call("REPLICAOF", address, STOCK_PORT + shift)
                wait_until(lambda: is_in_sync(node), f"the node follows {address}")
                wait_until(lambda: node.call("GET", "from-stock") == value, "it has the key")
                check(f"laddr={endpoint((address, ''))}".encode() in node.call("CLIENT", "LIST", "TYPE", "master"), "laddr")
                node.call("REPLICAOF", "NO", "ONE")
                other.call("REPLICAOF", address, PORT + shift)
                wait_until(lambda: is_in_sync(other), "Valkey follows the node")
                node.send(("SET", "from-node", value), ("WAIT", 1, 0))
                check([node.receive(), node.receive()] == [b"OK", 1] and other.call("GET", "from-node") == value, "WAIT")
                check(f"ip={address}," in info(node, "replication", "slave0"), "the replica's address")
                other.call("REPLICAOF", "NO", "ONE")
            check(node.call("MIGRATE", "localhost", STOCK_PORT, "from-node", 0, 30000, "REPLACE") == b"OK", "MIGRATE")
        with pytest.raises(Refusal, match="IOERR"):
            node.call("MIGRATE", LOCAL, STOCK_PORT + 2, "from-stock", 0, 30000)


@pytest.mark.long
@pytest.mark.shapes("two")
def test_a_slot_moves_to_a_local_server_and_each_lcore_has_its_port():
    with Host() as host, stock_beside(host, "--cluster-enabled", "yes", "--cluster-config-file", "stock.conf"):
        host.start("--cluster-enabled", "yes", "--lcore-ports", "7100")
        node, other = local(host), local(host, port=STOCK_PORT)
        lcores = int(info(node, "dpdk", "data_lcores"))
        for i in range(lcores):
            with local(host, port=7100 + i) as client:
                check("clients=0" not in info(client, "dpdk", f"lcore{i}"), "its lcore has the client")
        node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        other.call("CLUSTER", "MEET", LOCAL, PORT)
        target = other.call("CLUSTER", "MYID")
        wait_until(lambda: target + f" {LOCAL}:".encode() in node.call("CLUSTER", "NODES") and all(
            b"cluster_state:ok" in one.call("CLUSTER", "INFO") for one in (node, other)), "they are one cluster")
        value = os.urandom(500_000)
        node.call("SET", "key", value)
        slot = node.call("CLUSTER", "KEYSLOT", "key")
        node.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target)
        wait_until(lambda: other.call("GET", "key") == value, "Valkey serves the slot", tolerate=(Refusal,))


@either
@pytest.mark.long
@pytest.mark.shapes("two")
def test_a_server_that_names_itself_keeps_its_keys(server):
    with Host() as host:
        start(host, server)
        client = local(host)
        client.call("SET", "key", "kept")
        for _ in range(3):  # its connection reaches each lcore
            with pytest.raises(Refusal, match="IOERR"):
                client.call("MIGRATE", LOCAL, PORT, "key", 0, 200, "REPLACE")
            check(client.call("GET", "key") == b"kept", "MIGRATE has left the key")
        client.call("REPLICAOF", LOCAL, PORT)
        wait_until(lambda: "errorstat_NOMASTERLINK" in fields(client.call("INFO", "errorstats")), "it has asked")
        check(info(client, "replication", "master_link_status") == "down", "it refuses its own request")
        check(client.call("GET", "key") == b"kept", "REPLICAOF has left the key")


@either
def test_links_leave_from_bind_source_addr_if_the_machine_has_it(server):
    def source_of_a_bus_link():
        with inside(host.space), socket.create_server((LOCAL, 0)) as peer:
            peer.settimeout(30)
            admin.call("CLUSTER", "MEET", LOCAL, STOCK_PORT, peer.getsockname()[1])
            link, (source, _) = peer.accept()
            link.close()
            return source

    with Host() as host:
        start(host, server, "--cluster-enabled", "yes", "--bind-source-addr", "127.0.0.5", "--socket-mark-id", "77")
        admin = local(host)
        check(source_of_a_bus_link() == "127.0.0.5", "the address of the start")
        for value, source in (("127.0.0.6", "127.0.0.6"), ("", LOCAL), (MISSING, LOCAL), (LOCAL6, LOCAL)):
            admin.call("CONFIG", "SET", "bind-source-addr", value)
            check(source_of_a_bus_link() == source, f"with '{value}'")
        require("ss")
        check("fwmark:0x4d" in run(*host.command("ss", "-Hten", f"sport = {PORT}")).stdout, "the client has the mark")


def test_a_primary_behind_another_interface_is_reached():
    with Host() as host:
        far = host.namespace("-far")
        host.space.ip("link", "add", "eth1", "type", "veth", "peer", "name", "wire", "netns", far.name)
        for space, name, number in ((host.space, "eth1", 2), (far, "wire", 1)):
            space.ip("addr", "add", f"10.75.0.{number}/24", "dev", name)
            space.ip("link", "set", name, "up")
        host.start()
        with stock_beside(host, space=far), remote() as node:
            node.call("REPLICAOF", "10.75.0.1", STOCK_PORT)
            wait_until(lambda: info(node, "replication", "master_link_status") == "up", "the node is in sync")
            check(kernel_count(node) == 1, "the kernel carries the link")
            check(kernel_count(node, "connected") == 1, "it counts as an outgoing connection")


@pytest.mark.long
@pytest.mark.shapes("two")
def test_a_write_that_the_kernel_has_not_transmitted_survives_a_crash():
    """The replica's window is closed, and the node's socket would take much more."""
    with Host() as host:
        host.start("--repl-diskless-sync-delay", "0")
        writer = remote()
        with inside(host.space):
            replica = socket.socket()
        replica.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        replica.settimeout(30)
        replica.connect((LOCAL, PORT))
        replica.sendall(b"PSYNC ? -1\r\n")
        stream = replica.makefile("rb")
        stream.read(int(next(line for line in stream if line.startswith(b"$"))[1:]))
        wait_until(lambda: "state=online" in info(writer, "replication", "slave0"), "the replica is online")
        writer.call("SET", "first", 1)
        next(line for line in stream if line == b"first\r\n")
        writer.call("SET", "second", b"v" * 30000)
        host.process.kill()
        host.process.wait(60)
        check(b"v" * 30000 + b"\r\n" in stream, "the replica gets the acknowledged write")


@pytest.mark.long
@pytest.mark.shapes("two")
@pytest.mark.parametrize("keeper_ms, size", [(0, 10), (10000, 300_000)], ids=["without_keeper", "full_socket"])
def test_a_stopped_local_replica_gets_every_acknowledged_write_after_a_crash(keeper_ms, size):
    with Host() as host:
        host.start("--repl-diskless-sync-delay", "0", "--keeper-timeout", str(keeper_ms))
        writers = [local(host) for _ in range(2)]
        with stock_beside(host, "--replicaof", LOCAL, str(PORT)) as server, local(host, port=STOCK_PORT) as replica:
            writers[0].call("SET", "first", 1)
            check(writers[0].call("WAIT", 1, 20000) == 1, "the replica has caught up")
            freeze(server)
            for number in range(30):
                writers[number % 2].call("SET", number, bytes(size))
            host.process.kill()
            host.process.wait(60)
            server.send_signal(signal.SIGCONT)
            wait_until(lambda: replica.call("DBSIZE") == 31, "the replica has all writes")


def anonymous_kb(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return int(re.search(r"RssAnon:\s+(\d+)", status.read())[1])


@pytest.mark.long
@pytest.mark.shapes("two")
def test_maxclients_local_clients_fit_whatever_the_soft_limit_of_files():
    require("prlimit")
    most = 10000
    hard = max(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 2 * most)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with Host() as host:
        host.start(argv=["prlimit", "--nofile=1024:", *host.pollis("--maxclients", str(most), "--tcp-backlog", "4096")])
        before = anonymous_kb(host.process.pid)
        clients = [local(host) for _ in range(most)]
        for _ in range(10):  # more than a page in all
            for client in clients:
                client.send(("ECHO", "x" * 1000))
            check(all(client.receive() == b"x" * 1000 for client in clients), "all are served")
        each = (anonymous_kb(host.process.pid) - before) / most
        print(f"{each:.1f} KB for each idle client in {shape()}")
        check(each < 16 or "uses malloc()" in host.log(), f"an idle client takes {each} KB")
        for late in (local(host), remote()):
            check(read_to_the_end(late) == b"-ERR max number of clients reached\r\n", "the limit is shared")


def test_clients_leave_the_node_enough_files_to_save():
    require("prlimit")
    with Host() as host:
        host.start(argv=["prlimit", "--nofile=500", *host.pollis("--maxclients", "1000", "--ip", f"{HOST_IP}/24")])
        check("too low for maxclients 1000" in host.log(), host.log())
        clients = [local(host) for _ in range(400)]
        check(read_to_the_end(clients[-1]) == b"-ERR max number of clients reached\r\n", "the last one is refused")
        check(clients[0].call("SAVE") == b"OK", "the node can save")
        check(kernel_count(clients[0], "kernel_connections_refused") > 0, "it is counted")
