"""Nodes that learn while they run how they are reached from outside: address, ports, name."""
import os
import pathlib
import subprocess

from twin import agree, check, same_data, story, wait_until

OUTSIDE = 100  # added to the last number of a node's address
PORT = 7100


def forward(*nodes):
    """The router between them has an address for each node, and gives what comes to these ports to it, as Docker does. Who calls there is seen as the
    router. Returns the outside addresses."""
    addresses, rules = [], []
    for node in nodes:
        net, _, last = node.address[0].rpartition(".")
        address = f"{net}.{int(last) + OUTSIDE}"
        subprocess.run(["ip", "-n", node.lab.name, "addr", "add", f"{address}/32", "dev", "br0"], check=True)
        for port, inside in ((PORT, node.address[1]), (PORT + 10000, node.address[1] + 10000)):
            rules.append(f"ip daddr {address} tcp dport {port} dnat to {node.address[0]}:{inside}")
        addresses.append(address)
    pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1", encoding="ascii")  # of the cluster's namespace, in which we are
    table = f"""table ip outside {{
        chain into {{ type nat hook prerouting priority dstnat; {"; ".join(rules)}; }}
        chain away {{ type nat hook postrouting priority srcnat; ct status dnat masquerade; }}
    }}"""
    subprocess.run(["nft", "-f", "-"], input=table.encode(), check=True)
    return addresses


def row(node, name):
    """What it tells about the node of this id: address, flags, and whether it has a link."""
    for line in node.ask("CLUSTER", "NODES").splitlines():
        words = line.split()
        if words[0] == name:
            return words[1], set(words[2].split(",")) - {"myself"}, words[7]
    return "", set(), ""


def nodes_file(node):
    path = os.path.join(node.folder(), f"{node.who}.nodes.conf")
    return pathlib.Path(path).read_text(encoding="ascii")


def in_shards(node, name):
    """Endpoint, ip, port and hostname of a node in CLUSTER SHARDS."""
    for shard in node.ask("CLUSTER", "SHARDS"):
        for member in shard[3]:
            fields = dict(zip(member[::2], member[1::2]))
            if fields["id"] == name:
                return tuple(fields.get(field) for field in ("endpoint", "ip", "port", "hostname"))
    return ()


def in_slots(node, name):
    """Endpoint and port in CLUSTER SLOTS."""
    return next((tuple(member[:2]) for shard in node.ask("CLUSTER", "SLOTS") for member in shard[2:] if member[2] == name), ())


def all_say(nodes, about, ip, port, bus_port):
    """Wherever a client or a tool may ask, and in the files of the others."""
    name, at = about.id(), f"{ip}:{port}@{bus_port}"
    return all(row(node, name)[0] == at and row(node, name)[2] == "connected" and in_slots(node, name) == (ip, port) and
               in_shards(node, name) == (ip, ip, port, None) and (node is about or f"{name} {at} " in nodes_file(node)) for node in nodes)


def go_outside(node, address):
    node.settle("cluster-announce-ip", address, "cluster-announce-port", PORT, "cluster-announce-bus-port", PORT + 10000)


def follows_at(replica, address, port=PORT):
    info = replica.info()
    return (info["role"], info.get("master_link_status"), info.get("master_host"), info.get("master_port")) == ("slave", "up", address, str(port))


@story("X A, B, C", seconds=90)
def a_cluster_moves_behind_a_router(x, a, b, c):
    """A router forwards ports to all nodes. One after the other is told its outside address, X first; all, and clients, find it there. X restarts, and A
    takes over."""
    nodes = (x, a, b, c)
    written = x.write(500)
    same_data(x, a)
    syncs = x.info("sync_full")
    for node in nodes:
        node.settle("cluster-announce-ip", node.address[0])
    outside = dict(zip(nodes, forward(*nodes)))
    for node in nodes:
        go_outside(node, outside[node])
        wait_until(lambda: all_say(nodes, node, outside[node], PORT, PORT + 10000), f"all know {node} by its new address")
    wait_until(lambda: agree(*nodes), "all agree")
    for node, owner in ((b, x), (x, b), (a, x)):
        said = str(node.says("SET", owner.key("key"), 1))
        check(said.startswith("MOVED") and said.endswith(f" {outside[owner]}:{PORT}"), f"{node} redirects to {owner} by {said}")
    wait_until(lambda: follows_at(a, outside[x]), "A follows X there")
    written.update(x.write(100, "later"))
    same_data(x, a)
    check(x.info("sync_full") == syncs, "no whole sync was needed")
    x.kill()
    wait_until(a.leads, "A leads")
    x.start()
    wait_until(lambda: follows_at(x, outside[a]), "X follows A at its outside address")
    wait_until(lambda: all_say((a, b, c), x, outside[x], PORT, PORT + 10000) and agree(*nodes), "X is still known by its outside address")
    same_data(a, x)
    x.must_have(written)


@story("A X, B, C", seconds=90)
def a_replica_follows_its_primary_behind_a_router(a, x, b, c):
    """Only A's address changes. X goes on from where it was; when the router is taken away A is told so, and X is there again."""
    nodes = (a, x, b, c)
    written = a.write(500)
    same_data(a, x)
    syncs = a.info("sync_full")
    for node in nodes:
        node.settle("cluster-announce-ip", node.address[0])
    outside, = forward(a)
    go_outside(a, outside)
    wait_until(lambda: follows_at(x, outside) and all_say(nodes, a, outside, PORT, PORT + 10000), "X follows A there")
    written.update(a.write(100, "later"))
    same_data(a, x)
    a.settle("cluster-announce-ip", "", "cluster-announce-port", 0, "cluster-announce-bus-port", 0)
    wait_until(lambda: x.follows(a) and all_say((x, b, c), a, *a.address, a.address[1] + 10000), "X follows A at its own address")
    written.update(a.write(100, "last"))
    same_data(a, x)
    x.must_have(written)
    check(a.info("sync_full") == syncs, "no whole sync was needed")


@story("X A, B, C")
def a_node_is_told_that_it_has_its_own_address_again(x, a, b, c):
    """cluster-announce-ip and -port are taken back by CONFIG SET; after a restart without them it is the same."""
    nodes = (x, a, b, c)
    x.ask("CONFIG", "SET", "cluster-announce-port", PORT)
    wait_until(lambda: all_say(nodes, x, x.address[0], PORT, x.address[1] + 10000), "clients are sent to another port")
    check(str(b.says("GET", x.key("k"))).endswith(f" {x.address[0]}:{PORT}"), f"B redirects by {b.says('GET', x.key('k'))}")
    x.ask("CONFIG", "SET", "cluster-announce-port", 0)
    wait_until(lambda: all_say(nodes, x, *x.address, x.address[1] + 10000) and a.follows(x), "clients are sent to its own port")
    b.ask("CONFIG", "SET", "cluster-announce-hostname", "b.example")
    x.ask("CONFIG", "SET", "cluster-announce-port", PORT, "cluster-announce-hostname", "x.example")
    wait_until(lambda: in_shards(b, x.id()) == (x.address[0], x.address[0], PORT, "x.example"), "B knows both")
    check(f"{x.address[0]}:{PORT}@{x.address[1] + 10000},x.example " in b.ask("CLUSTER", "NODES"), "also in CLUSTER NODES")
    x.restart()
    wait_until(lambda: all_say(nodes, x, *x.address, x.address[1] + 10000) and agree(*nodes), "X is known by its own address, and has no name")
