"""pollis-status, on clusters of Pollis and stock nodes."""
import json
import os
import signal
import socket
import subprocess
import time

import pytest

from lab import ROOT, Cluster, Connection, Node, RedisServer, Refusal, fields, keeper, wait_until
from lab.boot_id import booted_as
from lab.localhost import Localhost
from lab.network import Bridge6
from lab.node import NODE_IP
from lab.replica_set import PASSWORD, replica_set
from lab.service_address import SERVICE_IP, ServiceSet
from lab.tls import Certificates

TOOL = f"{ROOT}/app/tools/monitoring/pollis-status"
THIRDS = (0, 5460), (5461, 10922), (10923, 16383)
PATIENT = ("--cluster-node-timeout", "60000")


def status(*words, **environment):
    done = subprocess.run([TOOL, "--timeout", "30", *words], env={**os.environ, **environment}, text=True,
                          capture_output=True, timeout=120, check=False)
    assert "Traceback" not in done.stderr, done.stderr
    return done.returncode, done.stdout + done.stderr


def await_report(code, risks, *words, **environment):
    """Returns the JSON once it has exactly these risks."""
    def matches():
        got, text = status("--json", *words, **environment)
        report = json.loads(text)
        names = {risk["name"] for risk in report.get("risks", ())}
        print(got, names, report.get("error", ""))
        return (got, names) == (code, set(risks.split())) and report
    return wait_until(matches, f"status {code} with the risks: {risks}", 60, every=0.3)


def shown(*words):
    text = status(*words)[1]
    print(text)
    return text


@pytest.mark.parametrize("version", ["valkey-9.1", pytest.param("redis-8.8", marks=pytest.mark.long)])
def test_a_mixed_cluster_from_health_to_outage(version):
    with Cluster(3, stock=3, version={"r1": version}, options=PATIENT) as lab:
        await_report(2, "slots_unassigned cluster_down", lab.endpoint("r3"))
        lab.form(dict(zip((1, "r1", 3), THIRDS)), {"r3": 1, 2: "r1", "r2": 3})
        lab.ask(3, "SET", "a", "b")
        for who in 1, "r1", "r2":
            report = await_report(0, "", lab.endpoint(who))
            assert "settings_differ" not in [note["name"] for note in report["notes"]]
            shards = report["shards"]
            assert [shard["slots"] for shard in shards] == [[list(slots)] for slots in THIRDS]
            servers = [node["server"].lower().split()[0] for shard in shards for node in shard["nodes"]]
            assert servers == ["pollis", "redis", version.split("-")[0], "pollis", "pollis", "redis"]
            assert [shard["nodes"][0]["keys"] for shard in shards] == [0, 0, 1]
        assert "OK: 3 shards, 6 nodes, 0 risks" in shown(lab.endpoint(1))

        before = int(time.time()) - 1
        lab.ask(2, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: "slave" in lab.flags(2, "r1") and "Failover complete" in lab.log(2), "the roles have changed", 60)
        lab.kill("r1")
        seeds = lab.endpoint("r1"), lab.endpoint(2)
        last = await_report(1, "node_down no_replica", *seeds)["shards"][1]["last_failover"]
        assert last["cause"] == "takeover" and before <= last["time"] <= time.time() + 1
        text = shown(*seeds)
        assert "cause: takeover" in text and "Connection refused" in text and text.count("Remedy:") == 2

        lab.strike("stop", 3)
        report = await_report(2, "primary_down node_down no_replica", "--timeout", "0.5", *seeds)
        assert f"{lab.endpoint(3)}: no reply within 0.5 s" in report["risks"][0]["subjects"]


@pytest.mark.long
def test_zones_lag_memory_and_a_watch_that_outlives_its_node():
    zones = {1: "a", 2: "b", 3: "c", "r1": "b", "r2": "c", "r3": "a"}
    with Cluster(3, stock=3, version="valkey-9.1", options=PATIENT, own_options=lambda who: ["--availability-zone", zones[who]]) as lab:
        lab.form(dict(zip((1, 2, 3), THIRDS)), {"r1": 1, "r2": 2, "r3": 3})
        seed = lab.endpoint("r2")
        await_report(0, "", seed)
        lab.ask("r3", "CLIENT", "PAUSE", 60000, "WRITE")
        lab.ask(1, "CONFIG", "SET", "availability-zone", "b")
        lab.ask(2, "SETRANGE", "c", 10 << 20, "x")
        memory = fields(lab.text(2, "INFO", "memory"))
        lab.ask(2, "CONFIG", "SET", "maxmemory", (int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])) * 105 // 100)
        lab.ask(3, "SET", "a", "x" * (17 << 20))
        report = await_report(1, "zone_quorum shard_needs_zone memory_low replica_behind replica_paused", seed)
        assert report["shards"][2]["nodes"][1]["lag_bytes"] > 17 << 20
        text = shown(seed)
        assert "Zone b: primary for 2 shards" in text and "slots 0-5460 need zone b" in text
        with subprocess.Popen([TOOL, "--watch", "--json", "--interval", "0.1", "--timeout", "30", seed], stdout=subprocess.PIPE) as watch:
            assert json.loads(watch.stdout.readline())["asked"] == seed
            lab.kill("r2")
            wait_until(lambda: json.loads(watch.stdout.readline())["asked"] != seed, "another node is asked")
        assert watch.returncode == 1


def test_a_stock_primary_that_refuses_writes_or_has_an_open_slot():
    with Cluster(0, stock=2, version="valkey-9.1", options=PATIENT) as lab:
        lab.form({"r1": (0, 8000), "r2": (8001, 16383)})
        lab.ask("r2", "CLUSTER", "SETSLOT", 9000, "MIGRATING", lab.ask("r1", "CLUSTER", "MYID"))
        await_report(1, "few_primaries no_replica slots_open", lab.endpoint("r1"))
        lab.ask("r2", "CONFIG", "SET", "maxmemory", 1, "min-replicas-to-write", 1)
        await_report(2, "few_primaries no_replica slots_open memory_full memory_low too_few_replicas", lab.endpoint("r1"))


def subjects(report):
    return {risk["name"]: " ".join(risk["subjects"]) for risk in report["risks"]}


def test_machines_count_without_zones():
    """The stock servers share one IP address."""
    with Cluster(3, stock=3, version="valkey-9.1", options=PATIENT) as lab:
        lab.form(dict(zip((1, "r1", "r2"), THIRDS)), {"r3": 1, 2: "r1", 3: "r2"})
        assert subjects(await_report(1, "host_quorum", lab.endpoint(1))) == {"host_quorum": f"{lab.address('r1')[0]} has 2 of 3"}
        lab.ask(3, "CLUSTER", "FAILOVER", "TAKEOVER")
        await_report(0, "", lab.endpoint(1))


def test_nodes_with_addresses_of_their_own_can_share_a_machine(tmp_path):
    machines = {1: "a", 2: "b", 3: "c", 4: "a", 5: "c", 6: "b"}
    with Cluster(6, options=PATIENT, own_prefix=lambda who: booted_as(tmp_path, machines[who])) as lab:
        lab.form(dict(zip((1, 2, 3), THIRDS)), {4: 1, 5: 2, 6: 3})
        found = subjects(await_report(1, "shard_on_one_host", lab.endpoint(1)))
        assert found["shard_on_one_host"] == f"slots 0-5460 are on the machine of {lab.endpoint(1)}"
        lab.ask(5, "CLUSTER", "FAILOVER", "TAKEOVER")
        assert subjects(await_report(1, "shard_on_one_host host_quorum", lab.endpoint(1)))["host_quorum"].endswith(" has 2 of 3")


def test_users_and_directives_are_compared_across_shards_and_servers():
    def notes():
        report = await_report(1, usual, lab.endpoint(1))
        return [subject for note in report["notes"] if note["name"] == "settings_differ" for subject in note["subjects"]]

    usual = "no_replica host_quorum"  # the stock servers share one address
    rules = "on >secret ~shop:* %R~catalog:* &orders +@all -@dangerous -hset (~log +lpush)".split()
    with Cluster(2, stock=2, version={"r1": "valkey-9.1"}, options=PATIENT) as lab:
        lab.form(dict(zip((1, "r1", "r2"), THIRDS)), {2: 1})
        for who in 1, 2, "r2":
            lab.ask(who, "ACL", "SETUSER", "shop", *rules)
        assert subjects(await_report(1, f"{usual} users_differ", lab.endpoint(1)))["users_differ"] == f"{lab.endpoint(1)} and {lab.endpoint('r1')}: shop"
        lab.ask("r1", "ACL", "SETUSER", "shop", *"on >secret %R~catalog:* ~shop:* &orders +@all -hset -@dangerous (~log +lpush)".split())
        for who in lab.everybody():
            lab.ask(who, "CONFIG", "SET", "notify-keyspace-events", "KEgnx")
        assert notes() == []
        for rule in "~more", "-get", "&news", "(~other +get)":
            lab.ask(2, "ACL", "SETUSER", "shop", rule)
            assert subjects(await_report(1, f"{usual} users_differ", lab.endpoint(1)))["users_differ"].endswith(f"{lab.endpoint(2)}: shop")
            lab.ask(2, "ACL", "SETUSER", "shop", "reset", *rules)

        lab.ask("r1", "CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
        lab.ask(2, "CONFIG", "SET", "maxmemory", "100mb")
        assert notes() == [f"maxmemory-policy: {lab.endpoint(1)} and 2 more have noeviction, {lab.endpoint('r1')} has allkeys-lru",
                           f"maxmemory: {lab.endpoint(1)} has 0, {lab.endpoint(2)} has {100 << 20}"]


def test_a_crash_stays_in_the_report_after_later_failovers():
    def failovers():
        report = json.loads(status("--json", lab.endpoint(2))[1])
        return [(record["node"], record["cause"]) for record in report["shards"][0]["failovers"]]

    with Cluster(4, options=["--cluster-node-timeout", "5000", "--cluster-allow-replica-migration", "no"]) as lab:
        lab.form(dict(zip((1, 2, 3), THIRDS)), {4: 1})
        wait_until(lambda: "master_link_status:up" in lab.text(4, "INFO", "replication"), "the replica is in sync", 60)
        lab.kill(1)
        expected = wait_until(failovers, "the replica takes over", 60)
        assert expected in ([(lab.endpoint(4), cause)] for cause in ("crash_notice", "node_timeout"))
        lab.start(1)
        for who in 1, 4:
            wait_until(lambda: "master_link_status:up" in lab.text(who, "INFO", "replication"), f"{who} is in sync", 60)
            lab.ask(who, "CLUSTER", "FAILOVER", "TAKEOVER")
            expected.insert(0, (lab.endpoint(who), "takeover"))
            wait_until(lambda: failovers() == expected, lambda: f"{failovers()} is {expected}", 60)
        assert f"cause: {expected[-1][1]}" in shown(lab.endpoint(2))


def test_a_standalone_node(tmp_path):
    with Node() as node:
        node.redis().set("key", "value")
        assert await_report(0, "", NODE_IP)["shards"][0]["nodes"][0]["keys"] == 1
        assert "OK: a standalone node, 0 risks" in shown(NODE_IP)
        node.redis().config_set("min-replicas-to-write", 1)
        await_report(2, "too_few_replicas", NODE_IP)
        stock = RedisServer(str(tmp_path), "--min-replicas-to-write", "1")
        with stock as client:
            await_report(2, "too_few_replicas", f"127.0.0.1:{stock.port}")
            client.execute_command("REPLICAOF", "127.0.0.1", 1)
            await_report(1, "replica_behind", f"127.0.0.1:{stock.port}")


def test_members_of_a_set_that_return_with_empty_folders_are_asked_at_their_listed_addresses():
    def sees_all(seed):
        report = json.loads(status("--json", lab.endpoint(seed), REDISCLI_AUTH=PASSWORD)[1])
        states = {node["address"]: node["state"] for shard in report.get("shards", ()) for node in shard["nodes"]}
        remedies = {risk["name"]: risk["remedy"] for risk in report.get("risks", ())}
        return [states.get(lab.endpoint(who)) for who in lost] == ["new"] * 2 and lab.endpoint(left) in states and (states, remedies)

    with replica_set() as lab:
        *lost, left = lab.settle()
        lab.lose_folder(*lost)
        lab.start(*lost)
        for seed in left, lost[0]:
            states, remedies = wait_until(lambda: sees_all(seed), "the report has the survivor and both new nodes", 60, every=0.3)
            assert ":0" not in states and "not_joined" in remedies
            assert "TAKEOVER" in remedies["primary_down"] and "FORCE" not in remedies["primary_down"]


def test_a_node_is_judged_in_the_role_that_a_failover_would_give_it():
    with Cluster(1, stock=1, version="valkey-9.1", options=PATIENT) as lab:
        lab.form({"r1": (0, 16383)}, {1: "r1"})

        def shows(risks, code=1):
            return subjects(await_report(code, f"few_primaries {risks}", lab.endpoint(1)))

        def on_both(*words):
            for who in lab.everybody():
                lab.ask(who, *words)

        on_both("ACL", "SETUSER", "copier", "on", ">old", "+@all")
        on_both("CONFIG", "SET", "masteruser", "copier", "masterauth", "old")
        shows("")
        lab.ask(1, "ACL", "SETUSER", "copier", "resetpass", ">new")
        lab.ask("r1", "ACL", "SETUSER", "shop", "on", ">secret")
        found = shows("users_differ login_would_fail")
        assert found["users_differ"].endswith(": copier, shop") and found["login_would_fail"] == f"{lab.endpoint('r1')} at {lab.endpoint(1)}"
        lab.ask(1, "ACL", "SETUSER", "shop", "on", ">secret")
        on_both("ACL", "SETUSER", "copier", ">old", ">new")

        lab.ask("r1", "SETRANGE", "large", 12 << 20, "x")
        lab.ask(1, "CONFIG", "SET", "maxmemory", "6mb", "maxmemory-policy", "allkeys-lru")
        assert shows("memory_low")["memory_low"].startswith(lab.endpoint(1))
        lab.ask(1, "CONFIG", "SET", "maxmemory", 0)

        on_both("CLIENT", "PAUSE", 600000, "WRITE")
        shows("primary_paused replica_paused", 2)
        on_both("CLIENT", "UNPAUSE")
        shows("")


def test_a_member_without_the_password_of_the_others():
    with Cluster(2, options=PATIENT) as lab:
        lab.form({1: (0, 99), 2: (100, 16383)}, {})
        usual = "few_primaries no_replica"
        await_report(1, usual, lab.endpoint(1))
        for who in lab.everybody():
            lab.ask(who, "ACL", "SETUSER", "admin", "on", ">secret", "+@all")
        lab.ask(1, "ACL", "SETUSER", "default", "off")
        report = await_report(1, f"{usual} password_missing users_differ", "--user", "admin", "-a", "secret", lab.endpoint(1))
        assert subjects(report)["password_missing"] == lab.endpoint(2)


def test_the_databases_of_a_shard_are_compared():
    with Cluster(0, stock=2, version="valkey-9.1", options=PATIENT,
                 own_options=lambda who: ["--cluster-databases", "16"] if who == "r1" else []) as lab:
        lab.form({"r1": (0, 16383)}, {"r2": "r1"})
        found = subjects(await_report(1, "few_primaries databases_differ", lab.endpoint("r1")))
        assert found["databases_differ"] == f"{lab.endpoint('r1')} has 16, {lab.endpoint('r2')} has 1"


@pytest.mark.long
def test_a_synchronous_shard_with_one_replica_or_two_members_on_one_machine():
    with Localhost() as one, Localhost(ip="127.0.0.2") as other:
        members = {7001: one, 7002: other, 7003: other}
        for port, host in members.items():
            host.member(port, "--sync-replication", "yes", "--bind", host.ip, "--cluster-announce-ip", host.ip)

        def ask(port, *words):
            with Connection((members[port].ip, port), 30) as node:
                return node.call(*words)

        ask(7001, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for port, risk in (7002, "no_arbiter"), (7003, "shard_needs_host"):
            ask(port, "CLUSTER", "MEET", one.ip, 7001)
            wait_until(lambda: ask(port, "CLUSTER", "REPLICATE", ask(7001, "CLUSTER", "MYID")), "it knows the primary", 60, tolerate=(Refusal,))
            await_report(1, risk, f"{one.ip}:7001")


def test_a_node_whose_keepers_have_ended_is_at_risk():
    with Cluster(1, options=PATIENT) as lab:
        lab.form({1: (0, 16383)})
        await_report(1, "few_primaries no_replica", lab.endpoint(1))
        keeper.end(keeper.keepers_of(lab.processes[1].pid), signal.SIGKILL)
        await_report(1, "few_primaries no_replica keeper_missing", lab.endpoint(1))


def test_passwords_tls_and_a_unix_socket():
    certificates = Certificates()
    tls, path = certificates.cli_options(), os.path.abspath("socket")
    with Cluster(1, stock=1, version="valkey-9.1", options=[*PATIENT, *certificates.directives()],
                 own_options=lambda who: ["--tls-port", "6390", *(["--unixsocket", path] if who == 1 else [])]) as lab:
        lab.form({1: (0, 16383)}, {"r1": 1})
        for who in lab.everybody():
            lab.ask(who, "ACL", "SETUSER", "viewer", "on", ">view", "+info", *(f"+cluster|{word}" for word in ("info", "myid", "nodes", "shards")))
            lab.ask(who, "CONFIG", "SET", "requirepass", f"secret-{who}")
        seed, usual = f"{lab.address(1)[0]}:6390", "few_primaries certificate_expires own_login_refused"
        for node in seed, path:
            report = await_report(1, usual, *tls, "--user", "viewer", node, REDISCLI_AUTH="view")
            assert {note["name"] for note in report["notes"]} - {"members_without_key"} == {"not_compared"}
            assert [member["address"][-5:] for member in report["shards"][0]["nodes"]] == [":6390"] * 2
        await_report(1, f"{usual} not_inspected", *tls, "-a", "secret-1", seed)
        for words, reason in ((tls, "needs a password"), ([*tls, "-a", "wrong"], "WRONGPASS"), ([], "need --tls"),
                              (["--tls"], "certificate verify failed"), (["--cacert", "absent"], "cannot load"), (["-h"], "usage")):
            code, text = status(*words, seed)
            assert code == 3 and reason in text, text


def test_a_member_with_only_a_tls_port_gets_no_password_in_clear():
    certificates, path = Certificates(), os.path.abspath("socket")
    with Cluster(1, stock=1, version="valkey-9.1", options=[*PATIENT, *certificates.directives()],
                 own_options=lambda who: ["--tls-port", "6390", "--tls-cluster", "yes", "--cluster-port", "16379",
                                          *(["--unixsocket", path] if who == 1 else [])]) as lab:
        lab.meet()
        lab.ask("r1", "CONFIG", "SET", "port", 0)
        wait_until(lambda: ":6390: it has only a TLS port" in shown("-a", "secret", path), "it is left out", 30, every=0.3)


def test_an_error_shows_no_password_and_no_control_character():
    with socket.create_server("other", family=socket.AF_UNIX) as server, \
            subprocess.Popen([TOOL, "--timeout", "30", "-a", "secret", "./other"], stdout=subprocess.PIPE) as tool:
        with server.accept()[0] as connection:
            connection.sendall(b"-ERR \x1b\xc2\x9bunknown command 'AUTH', with args beginning with: 'default' 'secret' \r\n")
        assert tool.stdout.read() == b"UNKNOWN: ./other: ERR unknown command 'AUTH'\n"


@pytest.mark.parametrize("reply", [b"HTTP/1.1 400\r\n", b"*1\r\n:1\r\n", b"$5\r\nab", b"$99999999999999999999\r\n"])
def test_a_server_of_another_kind_is_unknown(reply):
    with socket.create_server("other", family=socket.AF_UNIX) as server, subprocess.Popen([TOOL, "./other"], stdout=subprocess.PIPE) as tool:
        with server.accept()[0] as connection:
            connection.sendall(reply)
        assert tool.stdout.read().startswith(b"UNKNOWN: ./other: ") and tool.wait() == 3


@pytest.mark.long
def test_a_shard_with_sync_replication_over_ipv6():
    with Cluster(3, options=["--sync-replication", "yes"], network=Bridge6) as lab:
        lab.form({1: (0, 16383)}, {2: 1, 3: 1})
        seed = "[{}]:{}".format(*lab.address(1))
        await_report(0, "", seed)
        for zones, risks in ("abb", "shard_needs_zone"), ("abc", ""):
            for who, zone in enumerate(zones, 1):
                lab.ask(who, "CONFIG", "SET", "availability-zone", zone)
            await_report(int(bool(risks)), risks, seed)
        lab.kill(3)
        await_report(1, "node_down member_missing shard_needs_zone", "--timeout", "1", seed)
        lab.kill(2)
        await_report(2, "node_down no_replica shard_stopped shard_needs_zone", "--timeout", "1", seed)
        assert "waits for: " in shown("--timeout", "3", seed)


def test_the_holder_of_a_service_address_is_shown():
    with ServiceSet(password=None) as lab:
        def names_the_holder():
            holder = lab.endpoint(lab.await_holder())
            shard, = json.loads(status("--json", SERVICE_IP)[1]).get("shards", [{}])
            service = shard.get("service_address") or {}
            return ((service.get("addresses"), service.get("holder")) == ([SERVICE_IP], holder)
                    and f"Service address {SERVICE_IP}: held by {holder}, " in shown(lab.endpoint(3)))

        wait_until(names_the_holder, "pollis-status names the holder", 60)
        with pytest.raises(Refusal, match="outside the node's subnet"):
            lab.ask(1, "CONFIG", "SET", "service-address", "198.51.100.10")
        assert lab.ask(1, "CONFIG", "GET", "service-address") == [b"service-address", SERVICE_IP.encode()]
