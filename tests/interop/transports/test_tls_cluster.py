"""Clusters of Pollis and stock nodes whose bus, replication and MIGRATE use TLS."""
import logging
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis.cluster import RedisCluster

from lab import PORT, Bridge, Bridge6, Cluster, Connection, check, fields, wait_until
from lab.client_programs import ClusterClient, node_program
from lab.network import STOCK_PORT
from lab.stock import CURRENT, DEBIAN
from lab.tls import Certificates

KEYS = {f"key:{i}": f"value {i}".encode() for i in range(300)}
USERS = ("--user default off --user admin on >admin-secret ~* &* +@all "
         "--user shop on >shop-secret ~* +@all -@admin "
         "--user copier on >copier-secret +psync +replconf +ping "
         "--masteruser copier --masterauth copier-secret").split()
ADMIN = "--user admin --pass admin-secret --no-auth-warning".split()
OTHER_PORT = 100  # its distance from a node's usual port


def usual_port(who):
    return PORT if isinstance(who, int) else STOCK_PORT + int(who[1:])


def tls_only(certificates, count, **more):
    """Nobody gets in without a certificate and a user's password."""
    return Cluster(count, stock=count, cli_options=[*certificates.cli_options(), *ADMIN],
                   options=[*certificates.directives(), *USERS, "--tls-cluster", "yes",
                            "--tls-replication", "yes", "--repl-diskless-sync-delay", "0"],
                   own_options=lambda who: ["--port", "0", "--tls-port", str(usual_port(who))],
                   **more)


def manage(lab, *words):
    out = lab.tool("redis-cli", *lab.cli_options, "--cluster", *words, "--cluster-yes")
    check("[ERR]" not in out and "failed" not in out, f"--cluster {words[0]}: {out[-1000:]}")
    return out


def create(lab, first, *others):
    """A Pollis node with a password admits a stock node only by its own MEET."""
    with ThreadPoolExecutor() as pool:
        created = pool.submit(lab.create, first, *others)
        wait_until(lambda: "Refused" in lab.log(first) or created.done(), "redis-cli has sent its MEETs")
        for who in others:
            lab.cli(first, "CLUSTER", "MEET", *map(str, lab.address(who)))
        created.result()


def reshard(lab, source, target, slots):
    before = int(lab.cli(target, "DBSIZE"))
    wait_until(lab.agree, "all nodes agree")
    manage(lab, "reshard", lab.endpoint(source), "--cluster-slots", str(slots),
           "--cluster-from", lab.cli(source, "CLUSTER", "MYID"),
           "--cluster-to", lab.cli(target, "CLUSTER", "MYID"))
    check(int(lab.cli(target, "DBSIZE")) > before, f"MIGRATE has moved keys to {target}")


def add_replica(lab, replica, primary):
    asked, named = (replica, primary) if isinstance(replica, int) else (primary, replica)
    lab.cli(asked, "CLUSTER", "MEET", *map(str, lab.address(named)))
    primary_id = lab.cli(primary, "CLUSTER", "MYID")
    wait_until(lambda: lab.cli(replica, "CLUSTER", "REPLICATE", primary_id) == "OK", "REPLICATE")


def await_sync(lab, replica, primary):
    def offset(who):
        return int(fields(lab.cli(who, "INFO", "replication"))["master_repl_offset"])

    wanted = offset(primary)
    wait_until(lambda: "master_link_status:up" in lab.cli(replica, "INFO", "replication")
               and offset(replica) >= wanted, f"{replica} is in sync with {primary}")


def python_client(lab, certificates, who):
    logging.disable(logging.ERROR)  # it logs every redirection
    return RedisCluster(*lab.address(who), socket_timeout=20, username="shop",
                        password="shop-secret", **certificates.redis_options())


def check_keys(client):
    check({key: client.get(key) for key in KEYS} == KEYS, "every key has its value")


@pytest.mark.asan
def test_a_tls_only_cluster_moves_slots_and_hands_over():
    good = Certificates()
    with tls_only(good, 2) as lab:
        create(lab, 1, "r1", "r2")
        add_replica(lab, 2, "r1")
        client = python_client(lab, good, 1)
        for key, value in KEYS.items():
            client.set(key, value)
        for tag in ("{06S}", "{Qi}"):  # slots 0 and 1, which both reshards move
            client.set(tag, "moved")
        reshard(lab, 1, "r1", 2)
        reshard(lab, "r1", 1, 1)
        await_sync(lab, 2, "r1")
        wait_until(lab.agree, "all nodes know where the slots are")
        lab.ask_to_take_over(2, "r1", 1, "r2")
        await_sync(lab, "r1", 2)
        wait_until(lab.agree, "all nodes agree")
        check_keys(python_client(lab, good, 2))
        check(lab.cli(1, "-c", "GET", "{Qi}").endswith("moved"), "redis-cli follows MOVED")


def ports_shown(lab, who, port, context):
    """Returns the ports in the replies of one node, without those that differ between nodes."""
    with Connection((lab.address(who)[0], port), 20, tls=context) as client:
        moved = {}
        for key in ("{06S}", "a"):  # slots 0 and 15495
            client.send(["GET", key])
            moved[key] = str(client.receive())
        members = [dict(zip(member[::2], member[1::2]))
                   for shard in client.call("CLUSTER", "SHARDS") for member in shard[3]]
        return {
            "moved": moved,
            "slots": sorted(entry[2][:2] for entry in client.call("CLUSTER", "SLOTS")),
            "nodes": sorted(re.findall(rb"\S+:\d+@\d+", client.call("CLUSTER", "NODES"))),
            "shards": sorted((m[b"id"], m.get(b"port"), m.get(b"tls-port")) for m in members),
        }


@pytest.mark.parametrize("tls_bus", [True, False])
def test_clients_are_told_the_ports_of_their_own_transport(tls_bus):
    """The Pollis node and r2 have no slots, so they must give the same replies."""
    good = Certificates()

    def ports(who):
        both = (usual_port(who), usual_port(who) + OTHER_PORT)
        return both[::-1] if tls_bus else both

    def own_options(who):
        return ["--port", str(ports(who)[0]), "--tls-port", str(ports(who)[1])]

    def same_replies():
        return all(ports_shown(lab, 1, ports(1)[i], context) ==
                   ports_shown(lab, "r2", ports("r2")[i], context)
                   for i, context in enumerate((None, good.context(good))))

    with Cluster(1, stock=2, version=CURRENT[0], own_options=own_options,
                 options=[*good.directives(), "--tls-cluster", "yes" if tls_bus else "no"],
                 cli_options=good.cli_options() if tls_bus else ()) as lab:
        lab.cli("r1", "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        for who in (1, "r2"):
            lab.cli(who, "CLUSTER", "MEET", *map(str, lab.address("r1")))
        wait_until(lambda: len(lab.nodes(1)) == 3 and lab.agree()
                   and same_replies(), "the replies are those of the stock node")
        shown = ports_shown(lab, 1, ports(1)[1], good.context(good))
        check(shown["moved"]["a"].endswith(f":{ports('r1')[1]}"), shown)
        lab.cli(1, "CONFIG", "SET", "cluster-announce-tls-port", "7999")
        wait_until(lambda: any(member[2] == 7999 for member in
                               ports_shown(lab, "r2", ports("r2")[0], None)["shards"])
                   and same_replies(), "cluster-announce-tls-port is spread")


def fail_over(lab, primary, replica, members):
    await_sync(lab, replica, primary)
    lab.kill(primary)
    members.remove(primary)
    wait_until(lambda: "master" in lab.flags(members[0], replica) and lab.agree(*members),
               f"{replica} takes over from {primary}", 60)


@pytest.mark.long
@pytest.mark.parametrize("network", [Bridge, Bridge6])
@pytest.mark.parametrize("version", [DEBIAN, *CURRENT])
def test_a_tls_only_cluster_through_create_reshard_and_failover(version, network):
    good = Certificates()
    ioredis = ["env", f"TLS_FILES={good.cert},{good.key},{good.ca}", "LOGIN=shop,shop-secret",
               *node_program("clients.js"), "ioredis"]
    with tls_only(good, 3, version=version, network=network) as lab:
        create(lab, 1, "r1", 2)
        for replica, primary in (("r2", 1), (3, "r1"), ("r3", 2)):
            add_replica(lab, replica, primary)
        client = python_client(lab, good, 2)
        for key, value in KEYS.items():
            client.set(key, value)
        with ClusterClient("ioredis", ioredis, lab.address(2), "{06S}") as running:
            wait_until(lambda: running.ended() or lab.cli(2, "-c", "EXISTS", "ioredis:2")[-1] == "1",
                       "ioredis writes", 60)
            reshard(lab, 1, "r1", 300)
            reshard(lab, "r1", 2, 150)
            check_keys(client)
            # redis-cli connects to failed nodes too, and would wait for a killed node's address.
            report = lab.tool("redis-cli", *lab.cli_options, "--cluster", "check", lab.endpoint(2))
            check("All 16384 slots covered" in report, "--cluster check")
            members = lab.everybody()
            fail_over(lab, "r1", 3, members)
            fail_over(lab, 1, "r2", members)
            print("ioredis:", running.stop())
        check_keys(python_client(lab, good, 2))
        for key in list(KEYS)[:6]:  # each of the three primaries has some of these
            check(lab.cli("r3", "-c", "GET", key).endswith(KEYS[key].decode()), "redis-cli")
