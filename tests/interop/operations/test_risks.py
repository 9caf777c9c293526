"""Each risk of the node's table is brought about, and ended by its remedy.

Prometheus with the shipped rules, pollis-status and the log must name exactly the expected risks. Pending alerts count.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import urllib.parse
import urllib.request

import pytest

from lab import ROOT, Bridge, Cluster, Connection, Down, Node, Processes, RedisServer, Refusal, fields, keeper, release, require, run, stays, wait_until
from lab.aof import Disk
from lab.imports import tag_of
from lab.network import NET
from lab.node import NODE_IP
from lab.risk_table import RISKS, WRITERS, rewritten
from lab.service_address import SERVICE_IP
from lab.shared import Interfaces
from lab.tls import EC_KEY, Certificates

MONITORING = f"{ROOT}/app/tools/monitoring"
THIRDS = {1: (0, 5460), 2: (5461, 10922), 3: (10923, 16383)}
PATIENT = ["--cluster-node-timeout", "600000"]
SYNC = ["--sync-replication", "yes"]
WAIT_S = 120
# These depend on the speed of the machine, or on the restarts and failovers of earlier steps.
IGNORED = {"PollisOverloaded", "PollisStalls", "PollisCoresShared", "PollisDropsPackets", "PollisNetworkLoses", "PollisRestarts",
           "PollisFailover"}
LONG = pytest.mark.long


class Prometheus:
    """Scrapes one of Debian's exporters for each address, set up as in the manual."""

    def __init__(self, programs, addresses):
        require("prometheus", "prometheus-redis-exporter")
        self.names = {f"127.0.0.1:{9121 + n}": who for n, who in enumerate(addresses)}
        for target, who in self.names.items():
            programs.start(f"exporter-{who}", ["prometheus-redis-exporter", "-redis.addr", addresses[who], "-web.listen-address", target])
        config = pathlib.Path(programs.folder, "prometheus.yml")
        config.write_text(json.dumps({
            "global": {"scrape_interval": "4s", "evaluation_interval": "1s"}, "rule_files": [f"{MONITORING}/alerts.yml"],
            "scrape_configs": [{"job_name": "pollis", "static_configs": [{"targets": list(self.names)}]}]}))
        programs.start("prometheus", ["prometheus", f"--config.file={config}", f"--storage.tsdb.path={programs.folder}/data",
                                      "--web.listen-address=127.0.0.1:9090"])
        wait_until(lambda: self.query("redis_up == 1") == set(addresses), "all are scraped", WAIT_S, every=0.5, tolerate=(OSError,))

    @staticmethod
    def get(path):
        with urllib.request.urlopen(f"http://127.0.0.1:9090/api/v1/{path}", timeout=30) as reply:
            return json.load(reply)["data"]

    def query(self, expression):
        return {self.names[row["metric"]["instance"]] for row in self.get(f"query?query={urllib.parse.quote(expression)}")["result"]}

    def alerts(self):
        return [{**alert["labels"], **alert["annotations"], "who": self.names[alert["labels"]["instance"]]} for alert in self.get("alerts")["alerts"]]

    def shows(self, risks, others):
        """others: the name and the node of each alert that is no risk of the table."""
        def seen():
            alerts = self.alerts()
            rest = {(alert["alertname"], alert["who"]) for alert in alerts if "risk" not in alert and alert["alertname"] not in IGNORED}
            if "shard_stopped" in risks:
                rest = {(name, who) for name, who in rest if name != "PollisClusterDown"}
            return {alert["risk"] for alert in alerts if "risk" in alert}, rest

        wait_until(lambda: seen() == (risks, others), lambda: f"the alerts {risks}, {others}, not {seen()}", WAIT_S, every=0.3)
        for alert in self.alerts():
            if risk := RISKS.get(alert.get("risk")):
                assert (alert["alertname"], alert["severity"], alert["summary"]) == (risk.alert, risk.severity, f"{risk.problem}. {risk.remedy}")


class Watched(Cluster):
    """Nodes with a Unix socket. usual: the risks of their layout."""

    def __init__(self, count, options=(), usual="", prometheus=True, **more):
        super().__init__(count, options=["--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no", *options], **more)
        self.usual, self.has_prometheus, self.own, self.logged, self.risks = usual, prometheus, {}, {}, set()

    def command(self, who):
        return [*super().command(who), "--unixsocket", self.path(who, "sock"), *self.own.get(who, ())]

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            super().__enter__()
            stack.push(super().__exit__)
            addresses = {who: f"unix://{self.path(who, 'sock')}" for who in self.everybody()}
            self.prometheus = self.has_prometheus and Prometheus(stack.enter_context(Processes()), addresses)
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *trouble):
        self.stack.__exit__(*trouble)

    def set(self, who, *words):
        self.ask(who, "CONFIG", "SET", *words)

    def status(self):
        seeds = [self.path(who, "sock") for who in self.everybody() if self.alive(who)]
        done = subprocess.run([f"{MONITORING}/pollis-status", "--json", *seeds], capture_output=True, text=True, timeout=120, check=False)
        assert not done.stderr, done.stderr
        report = json.loads(done.stdout)
        assert all(risk["severity"] != "info" for risk in report.get("risks", ()))
        found = {risk["name"]: risk for part in ("risks", "notes") for risk in report.get(part, ())}
        found.pop("settings_differ", None)  # most risks are brought about by a directive of one node; test_status.py has this note
        return done.returncode, found

    def shows(self, names="", compared="", logged=True):
        """Waits for exactly these risks, and returns their subjects. compared: those that only pollis-status has."""
        def status():
            last[:] = code, report = self.status()
            return set(report) == risks | set(compared.split()) and code != 3

        risks, last = {*names.split(), *self.usual.split()}, []
        if self.prometheus:  # a running node that cannot be scraped would have PollisDown too
            self.prometheus.shows(risks, {("PollisDown", who) for who in self.everybody() if not self.alive(who)})
        wait_until(status, lambda: f"pollis-status has {risks} and {compared}, not {last}", WAIT_S, every=0.5)
        code, report = last
        assert code == max((("info", "warning", "critical").index(risk["severity"]) for risk in report.values()), default=0)
        for name in risks:
            risk = RISKS[name]
            assert [report[name][part] for part in ("severity", "problem", "remedy")] == [risk.severity, risk.problem, risk.remedy]
            line = rf"# Risk {name} \({risk.severity}\): {re.escape(risk.problem)}.*\. {re.escape(risk.remedy)}\n"
            wait_until(lambda: not logged or any(re.search(line, self.log(who)) for who in self.everybody()), f"the log has {name}", WAIT_S, every=0.3)
        return {name: " ".join(risk["subjects"]) for name, risk in report.items()}

    def role(self, who):
        return fields(self.text(who, "INFO", "replication")).get("role")

    def await_sync(self, who):
        wait_until(lambda: "master_link_status:up" in self.text(who, "INFO", "replication"), f"{who} is in sync", WAIT_S)

    def refuses(self, who, error):
        with pytest.raises(Refusal, match=error):
            self.ask(who, "SET", tag_of(0), "value")

    def write(self, who, *words):
        wait_until(lambda: self.ask(who, *words), f"{who} takes a write", WAIT_S, tolerate=(Refusal, Down))


@contextlib.contextmanager
def three_shards(options=(), **more):
    with Watched(6, options, **more) as lab:
        lab.form(THIRDS, {4: 1, 5: 2, 6: 3})
        lab.shows()
        yield lab


@contextlib.contextmanager
def sync_shard(options=(), **more):
    with Watched(3, [*SYNC, *options], **more) as lab:
        lab.form({1: (0, 16383)}, {2: 1, 3: 1})
        lab.shows()
        yield lab


# ---- the table ----

@pytest.mark.parametrize("file", WRITERS)
def test_the_file_has_the_texts_of_the_table(file):
    assert pathlib.Path(ROOT, file).read_text() == rewritten(file), "run tests/lab/risk_table.py"


def test_a_test_brings_each_risk_about():
    shown = re.findall(r'lab\.shows\("([\w ]+)"', pathlib.Path(__file__).read_text())
    assert set(" ".join(shown).split()) == set(RISKS)
    assert [name for name, risk in RISKS.items() if "=" in risk.problem + risk.remedy] == []


def test_a_remedy_whose_command_a_replica_set_refuses_says_what_to_do_there():
    of_slots = {"slots_unassigned", "keys_hidden", "slots_open", "migration_waits"}  # a set raises none of them
    refused = re.compile(r"--cluster|CLUSTER (?!FAILOVER|FORGET|INFO|INIT)[A-Z]")
    assert {name for name, risk in RISKS.items() if refused.search(risk.remedy) and "In a replica set" not in risk.remedy} == of_slots


def test_the_released_alerts_and_risks_are_kept():
    rules, tool = (pathlib.Path(MONITORING, file).read_text() for file in ("alerts.yml", "pollis-status"))
    assert set(re.findall(r"alert: Pollis(\w+)", rules)) >= set("""Down ClusterDown ShardStopped ShardLacksMember ZoneRisk ReplicaDisconnected
        ReplicaTooSlow DiskFailing MemoryLow Overloaded Stalls CoresShared DropsPackets NetworkLoses AddressConflict CertificateExpires""".split())
    assert set(re.findall(r'^    "(\w+)": \(', tool, re.M)) >= set("""primary_down slots_unassigned shard_stopped cluster_down disk_failing node_down
        not_inspected views_differ replica_behind no_replica member_missing few_primaries zone_quorum shard_needs_zone shard_on_one_host memory_low
        certificate_expires""".split())


@pytest.mark.shapes("kernel", "three")
def test_info_and_the_log_name_a_risk_outside_cluster_mode():
    def raised():
        info = client.info("risks")
        return {name for name in RISKS if info[f"cluster_risk_{name}"]}

    with Node() as node:
        client = node.redis()
        assert [name.removeprefix("cluster_risk_") for name in client.info() if name.startswith("cluster_risk_")] == list(RISKS)
        wait_until(lambda: not raised(), "a new node has no risk")
        client.set("large", "x" * 3000000)
        client.config_set("maxmemory", 2000000)
        wait_until(lambda: raised() == {"memory_full", "memory_low"}, "the node is full")
        info, risk = client.info("risks"), RISKS["memory_full"]
        assert (info["cluster_risks_critical"], info["cluster_risks_warning"]) == (1, 1)
        assert [info[f"risk_{part}_memory_full"] for part in ("severity", "problem", "remedy")] == [risk.severity, risk.problem, risk.remedy]
        assert info["risk_detail_memory_full"].endswith("maxmemory is 2000000")
        wait_until(lambda: f"maxmemory is 2000000. {risk.remedy}" in node.log(), "the log has the risk")
        client.config_set("maxmemory-policy", "allkeys-lru")
        wait_until(lambda: not raised() and "Risk memory_full has ended" in node.log(), "it has ended")
        assert node.log().count("Risk memory_full") == 2


@LONG
def test_a_replica_that_cannot_store_the_state_of_a_stream():
    with Watched(1, stock=1, prometheus=False) as lab:
        lab.form({1: (0, 16383)})
        lab.ask(1, "XADD", "orders", "IDMP", "producer", "order-1", "*", "field", "value")
        lab.replicate(1, "r1")
        assert lab.endpoint("r1") in lab.shows("replica_lacks_state", "few_primaries")["replica_lacks_state"]


# ---- asynchronous shards ----

@LONG
@pytest.mark.timeout(900)
def test_the_layout_of_a_cluster():
    with Watched(6, PATIENT) as lab:
        lab.meet()
        lab.shows("slots_unassigned cluster_down")
        for who, slots in (1, (0, 8000)), (2, (8001, 16383)):
            lab.ask(who, "CLUSTER", "ADDSLOTSRANGE", *slots)
        lab.shows("few_primaries no_replica")
        lab.give_slot(16383, 2, 3)
        for primary in THIRDS:
            lab.replicate(primary, primary + 3)
        lab.shows()

        for who, zone in enumerate("aabbbc", 1):
            lab.set(who, "availability-zone", zone)
        lab.shows("zone_quorum")
        lab.ask_to_take_over(5, 2, 1, 3)
        lab.ask_to_take_over(6, 3, 1, 5)
        lab.shows()
        lab.set(4, "availability-zone", "a")
        lab.shows("shard_needs_zone")
        lab.set(4, "availability-zone", "c")
        lab.shows()

        lab.set(4, "masterauth", "stale")
        lab.ask(1, "CLIENT", "KILL", "TYPE", "replica")
        assert "refused masterauth" in lab.shows("replica_behind no_replica")["replica_behind"]
        lab.set(4, "masterauth", "")
        lab.shows()

        lab.set(4, "cluster-quick-election", "no")
        lab.shows("slow_failover")
        lab.set(4, "cluster-quick-election", "yes")
        keeper.end(keeper.keepers_of(lab.processes[4].pid), signal.SIGKILL)
        lab.shows("keeper_missing")
        lab.recover("kill", 4)
        lab.shows()


@LONG
@pytest.mark.timeout(900)
def test_a_primary_that_refuses_or_holds_writes():
    with three_shards(PATIENT) as lab:
        lab.set(1, "min-replicas-to-write", 2)
        assert "it has 1 of 2" in lab.shows("too_few_replicas")["too_few_replicas"]
        lab.refuses(1, "NOREPLICAS")
        lab.set(1, "min-replicas-to-write", 1)
        lab.shows()

        lab.ask(1, "CLIENT", "PAUSE", 600000, "WRITE")
        lab.shows("writes_paused")
        lab.ask(1, "CLIENT", "UNPAUSE")
        lab.shows()

        lab.ask(1, "SETRANGE", tag_of(1), 20000000, "x")
        memory = fields(lab.text(1, "INFO", "memory"))
        used = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
        lab.set(1, "maxmemory", used * 105 // 100)
        lab.shows("memory_low")
        lab.set(1, "maxmemory", used // 2)
        lab.shows("memory_full memory_low")
        lab.set(1, "maxmemory-policy", "volatile-lru")
        lab.shows()
        wait_until(lambda: lab.refuses(1, "OOM") or "memory_full" in lab.status()[1], "a refusal shows that no key can be evicted")
        lab.set(1, "maxmemory", 0)
        lab.shows()

        os.mkdir(lab.path(1, "rdb"))
        lab.set(1, "save", "3600 1")
        lab.ask(1, "BGSAVE")
        lab.shows("disk_failing")
        lab.refuses(1, "MISCONF")
        os.rmdir(lab.path(1, "rdb"))
        lab.write(1, "BGSAVE")
        lab.shows()


def test_the_guard_of_the_bus():
    """A default user that may not run CLUSTER MEET guards the bus as a password does."""
    with Watched(4, SYNC, prometheus=False, own_builds={4: release.node_build(release.LAST)}) as lab:
        lab.assign_slots({1: (0, 16383)})
        lab.meet(1, 2, 3)
        lab.replicate(1, 2, 3)
        lab.shows()
        lab.ask(1, "ACL", "SETUSER", "default", "-cluster|meet")
        lab.ask(4, "CLUSTER", "MEET", *lab.address(1))
        cure = re.search("the cure is (.*) on this node", lab.shows("bus_refusals", "users_differ")["bus_refusals"])[1]
        lab.ask(2, *cure.split())
        assert lab.endpoint(4) in lab.shows("members_without_key", "users_differ")["members_without_key"]
        lab.own_builds.clear()
        lab.recover("kill", 4)
        lab.shows("", "users_differ")


@LONG
@pytest.mark.timeout(900)
def test_limits_and_certificates():
    with sync_shard([*PATIENT, "--cluster-nodes-max", "16", "--maxclients", "64"]) as lab:
        with contextlib.ExitStack() as stack:
            for _ in range(59):
                stack.enter_context(Connection(lab.address(2), 20)).call("PING")
            lab.shows("many_clients")
            lab.ask(2, "CLIENT", "KILL", "TYPE", "normal")
            lab.shows()

        for port in range(7001, 7015):  # nothing listens there, so the handshakes stay
            with contextlib.suppress(Refusal):
                lab.ask(3, "CLUSTER", "MEET", lab.address(3)[0], port)
        lab.shows("nodes_ignored")
        lab.own[3] = ["--cluster-nodes-max", "32"]
        lab.recover("kill", 3)
        lab.shows()

        files = Certificates(lab.folder)
        files.request("node", files.cert, files.key, EC_KEY, "-CA", files.ca, "-CAkey", files.ca_key, "-days", "90")
        lab.set(2, "tls-port", 6380, *(word.removeprefix("--") for word in files.directives()))
        assert re.search(": the CA certificate has 4[0-8] hours left$", lab.shows("certificate_expires")["certificate_expires"])
        files.request("good CA", files.ca, files.ca_key, EC_KEY, "-days", "90")
        lab.set(2, "tls-ca-cert-file", files.ca)
        lab.shows()


class WithPorts(Bridge):
    has_kernel_shape = False


@LONG
@pytest.mark.timeout(900)
def test_a_port_a_disk_and_a_slow_load(tmp_path):
    disk = Disk(tmp_path)
    with Watched(1, [*PATIENT, "--appendonly", "yes", "--appendfsync", "always"], "few_primaries no_replica",
                 network=WithPorts, prefix_command=disk.prefix) as lab:
        lab.form({1: (0, 16383)})
        lab.space.ip("link", "set", lab.network.wire(1), "down")
        lab.shows("port_down")
        lab.space.ip("link", "set", lab.network.wire(1), "up")
        lab.shows()

        with Connection(lab.address(1), WAIT_S) as client:
            disk.order("hang", "*.incr.aof")
            client.send(("SET", "key", "value"))
            assert "append-only file" in lab.shows("thread_hangs")["thread_hangs"]
            disk.withdraw("hang")
            lab.shows()

        lab.ask(1, "MSET", *(word for n in range(10000) for word in (f"{{a}}{n}", n)))
        lab.set(1, "appendonly", "no")
        lab.ask(1, "SAVE")
        lab.kill(1)
        lab.own[1] = ["--appendonly", "no", "--key-load-delay", "50000"]
        lab.start(1, ready="the keeper is process")
        lab.shows("loading cluster_down", "primary_down")
        lab.set(1, "key-load-delay", 0)
        lab.shows()


@LONG
@pytest.mark.timeout(900)
def test_a_machine_that_loses_a_sysctl_of_the_service_address():
    def prepare(who):
        run("ip", "netns", "exec", lab.network.namespace(who).name, f"{ROOT}/app/packaging/systemd/prepare-service-address")

    with Watched(3, ["--replica-set", "shop", *(f"{NET}.{10 + who}:6379" for who in (1, 2, 3))], network=Interfaces) as lab:
        wait_until(lambda: lab.ask(1, "CLUSTER", "INIT"), "the set is founded", WAIT_S, tolerate=(Refusal,))
        for who in lab.everybody():
            prepare(who)
            lab.set(who, "service-address", SERVICE_IP)
        lab.shows()
        run("ip", "netns", "exec", lab.network.namespace(3).name, "sh", "-c", "echo 0 >/proc/sys/net/ipv4/conf/all/arp_ignore")
        lab.shows("service_address_unusable")
        assert "sysctl -w net.ipv4.conf.all.arp_ignore=1\n" in lab.log(3)
        prepare(3)
        lab.shows()


@LONG
@pytest.mark.timeout(900)
def test_moves_of_slots():
    def move(slot):
        lab.ask(1, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target)

    def await_move():
        wait_until(lambda: b"success" in lab.ask(1, "CLUSTER", "GETSLOTMIGRATIONS")[0], "the slot has moved", WAIT_S)

    def restart_with(file):
        lab.kill(4)
        lab.kill(1)
        shutil.copy(file, lab.path(1, "new"))
        os.rename(lab.path(1, "new"), lab.path(1, "rdb"))
        lab.own[1] = ["--cluster-restart-handover", "no"]
        lab.start(1)
        wait_until(lambda: lab.info(1).get("cluster_state") == "ok", "it serves", WAIT_S)
        lab.start(4)

    with three_shards(PATIENT) as lab:
        target = lab.ask(2, "CLUSTER", "MYID")
        lab.ask(1, "CLUSTER", "SETSLOT", 7, "MIGRATING", target)
        assert "slot 7" in lab.shows("slots_open")["slots_open"]
        lab.tool("redis-cli", "--cluster", "fix", lab.endpoint(1), "--cluster-yes")
        lab.shows()

        lab.ask(1, "SET", tag_of(100), "old")
        lab.ask(1, "SAVE")
        shutil.copy(lab.path(1, "rdb"), "listed.rdb")
        lab.kill(4)
        move(100)
        lab.shows("migration_waits no_replica", "node_down")
        lab.start(4)
        await_move()
        lab.shows()

        lab.ask(1, "CLUSTER", "SAVECONFIG")
        restart_with("listed.rdb")
        assert "1.rdb.moved-1" in lab.shows("files_kept")["files_kept"]
        os.unlink(lab.path(1, "rdb.moved-1"))
        lab.shows()

        with RedisServer(os.getcwd()) as stock:  # its file lists no slots
            stock.set(f"{tag_of(100)}hidden", "value")
            stock.save()
        restart_with("dump.rdb")
        assert "slot 100" in lab.shows("keys_hidden slots_open")["keys_hidden"]
        lab.ask(1, "MIGRATE", *lab.address(2), "", 0, 60000, "KEYS", *lab.ask(1, "CLUSTER", "GETKEYSINSLOT", 100, 10))
        lab.ask(1, "CLUSTER", "SETSLOT", 100, "STABLE")
        lab.shows()
        assert lab.ask(2, "MGET", tag_of(100), f"{tag_of(100)}hidden") == [b"old", b"value"]


@LONG
@pytest.mark.timeout(900)
def test_failovers_that_wait_for_an_operator():
    with three_shards() as lab:
        lab.write(1, "SET", tag_of(0), "value")
        lab.kill(1)
        wait_until(lambda: lab.role(4) == "master", "the replica wins", WAIT_S)
        wait_until(lambda: all(lab.flags(who, 4) == {"master"} for who in (2, 3)), "the voters know it", WAIT_S)
        lab.kill(4)
        lab.start(1)
        assert lab.endpoint(4) in lab.shows("failover_blocked cluster_down replica_behind", "primary_down")["failover_blocked"]
        assert re.search(rf"\w{{40}} \({lab.endpoint(4)}\)", lab.log(2))
        lab.ask(1, "CLUSTER", "FAILOVER", "FORCE")
        wait_until(lambda: lab.role(1) == "master", "the old primary is back", WAIT_S)
        lab.start(4)
        lab.shows()

        for who in 5, 6, 2, 3:
            lab.kill(who)
        lab.start(5, 6)
        lab.shows("majority_lost cluster_down replica_behind", "primary_down")
        for who in 5, 6:
            lab.ask(who, "CLUSTER", "FAILOVER", "TAKEOVER")
        lab.start(2, 3)
        lab.shows()

        lab.write(1, "SET", tag_of(0), "value")
        for who in 4, 1:
            lab.kill(who)
        lab.own[1] = PATIENT
        lab.start(1)
        assert lab.endpoint(4) in lab.shows("handover_waits cluster_down no_replica", "node_down")["handover_waits"]
        lab.set(1, "cluster-restart-handover", "no")
        lab.shows("no_replica", "node_down")


@LONG
@pytest.mark.timeout(900)
def test_a_crash_loop():
    with three_shards(["--cluster-node-timeout", "15000"]) as lab:
        for crashed, heir in (1, 4), (4, 1), (1, 4), (4, 1), (1, 4):
            wait_until(lambda: crashed in lab.prometheus.query("redis_uptime_in_seconds > 12"), "it has run for a while", WAIT_S, every=0.3)
            lab.kill(crashed)
            wait_until(lambda: lab.role(heir) == "master", f"{heir} wins", WAIT_S)
            lab.start(crashed)
            lab.await_sync(crashed)
        lab.shows("failovers_repeat")
        wait_until(lambda: [alert["who"] for alert in lab.prometheus.alerts() if alert["alertname"] == "PollisRestarts"] == [1], "1 restarts", WAIT_S)
        for who in lab.everybody():  # which shortens the window
            lab.set(who, "cluster-node-timeout", 2000)
        lab.shows()


# ---- sync-replication ----

@pytest.mark.parametrize("prometheus", [False, pytest.param(True, marks=LONG)])
@pytest.mark.timeout(900)
def test_a_shard_that_stops(prometheus):
    """The node timeout is longer than a scrape may take."""
    with sync_shard(["--cluster-node-timeout", "15000"], prometheus=prometheus,
                    own_options=lambda who: ["--cluster-announce-human-nodename", "third"] if who == 3 else []) as lab:
        lab.kill(3)
        assert "no answer from third" in lab.shows("member_missing", "node_down", prometheus)["member_missing"]
        lab.kill(2)
        stopped = lab.shows("shard_stopped no_replica", "node_down", prometheus)["shard_stopped"]
        assert "third" in stopped and lab.endpoint(2) in stopped
        assert re.search(r"The shard refuses writes: .* No answer from .*third", lab.log(1))
        lab.start(2, 3)
        lab.shows()


def test_a_node_is_judged_in_the_role_that_a_failover_would_give_it():
    """pollis-status finds some of these by itself, so the node is asked too."""
    def raised(who, *names):
        def now():
            info = fields(lab.text(who, "INFO", "risks"))
            return {name for name in RISKS if info[f"cluster_risk_{name}"] == "1"} - {"no_arbiter"}

        wait_until(lambda: now() == set(names), lambda: f"{who} has {names}, not {now()}", WAIT_S)

    with Watched(2, [*SYNC, *PATIENT], prometheus=False) as lab:
        lab.form({1: (0, 16383)}, {2: 1})
        lab.write(1, "SETRANGE", "large", 12 << 20, "x")
        memory = fields(lab.text(2, "INFO", "memory"))
        used = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
        lab.set(2, "maxmemory-policy", "allkeys-lru", "maxmemory", used * 100 // 120)
        lab.ask(2, "CLIENT", "PAUSE", 600000, "WRITE")
        lab.ask(2, "ACL", "SETUSER", "default", "-psync")
        lab.shows("no_arbiter replica_paused own_login_refused memory_low", "users_differ")
        raised(2, "replica_paused", "own_login_refused", "memory_low")
        raised(1)

        lab.set(2, "maxmemory", used * 100 // 103)
        lab.ask(2, "CLIENT", "UNPAUSE")
        lab.ask(2, "ACL", "SETUSER", "default", "+psync")
        raised(2)
        lab.set(1, "masterauth", "stale")
        raised(1, "own_login_refused")
        lab.shows("no_arbiter", "login_would_fail")
        lab.set(1, "masterauth", "")
        lab.shows("no_arbiter")


@LONG
@pytest.mark.timeout(900)
def test_settings_that_the_operator_has_chosen():
    with sync_shard(prometheus=False) as lab:
        lab.set(2, "cluster-quick-election", "no")
        lab.shows("slow_failover", logged=False)
        assert lab.status()[0] == 0, "as in 0.3.0"
        lab.set(2, "cluster-quick-election", "yes")

        for who in lab.everybody():
            lab.set(who, "min-sync-replicas", 2)
        lab.kill(3)
        lab.shows("shard_stopped", "node_down", False)
        for who in 1, 2:
            lab.set(who, "min-sync-replicas", 1)
        lab.write(1, "SET", "key", "value")
        lab.shows("member_missing", "node_down", False)


@LONG
@pytest.mark.timeout(900)
def test_a_census_and_the_switch_of_the_mode():
    with sync_shard(["--appendonly", "yes"]) as lab:
        lab.write(1, "SET", "key", "value")
        lab.set(1, "sync-replication", "no")
        lab.shows("sync_switch_waits")
        lab.set(1, "sync-replication", "yes")
        lab.shows()

        lab.kill(3)
        lab.own[3] = ["--sync-replication", "no"]
        lab.start(3)
        wait_until(lambda: "does not use sync-replication" in lab.log(1), "the primary has heard it", WAIT_S)
        lab.ask(3, "CLIENT", "KILL", "TYPE", "master")  # a PSYNC that came before that was accepted
        assert lab.endpoint(3) in lab.shows("replica_outside shard_stopped replica_behind")["replica_outside"]
        lab.set(3, "sync-replication", "yes")
        lab.own.clear()
        lab.shows()

        for who in lab.everybody():
            lab.strike("stop", who)
        for who in lab.everybody():
            lab.kill(who)
        lab.start(*lab.everybody())
        lab.shows("census_needed shard_stopped replica_behind no_replica")
        for who in lab.everybody():
            lab.set(who, "sync-census", "yes")
        lab.shows()


@LONG
@pytest.mark.timeout(900)
def test_shards_of_two():
    with Watched(6, SYNC) as lab:
        lab.form(THIRDS, {4: 1, 5: 2, 6: 3})
        lab.shows("no_arbiter")
        for who in lab.everybody():
            lab.set(who, "min-sync-replicas", 0)
        lab.shows()
        for who, zone in enumerate("ababab", 1):
            lab.set(who, "availability-zone", zone)
        lab.shows("arbiter_not_apart")
        for who, zone in enumerate("abcbca", 1):
            lab.set(who, "availability-zone", zone)
        lab.shows()

        lab.own[1] = ["--min-sync-replicas", "0", "--availability-zone", "a"]
        lab.strike("stop", 4)
        wait_until(lambda: fields(lab.text(1, "INFO", "replication"))["sync_set_size"] == "0", "the primary goes on alone", WAIT_S)
        lab.write(1, "SET", tag_of(0), "value")
        lab.recover("kill", 1)
        lab.recover("stop", 4)
        lab.shows("takeover_needed shard_stopped replica_behind no_replica shard_needs_zone")
        lab.ask(4, "CLUSTER", "FAILOVER", "TAKEOVER")
        lab.shows()


@LONG
@pytest.mark.timeout(900)
def test_a_service_address_that_differs_or_is_taken():
    free = f"{NET}.101"
    with Watched(3, ["--replica-set", "shop", *(f"{NET}.{10 + who}:6379" for who in (1, 2, 3))]) as lab:
        wait_until(lambda: lab.ask(1, "CLUSTER", "INIT"), "the set is founded", WAIT_S, tolerate=(Refusal,))
        lab.shows()
        lab.tool("ip", "addr", "add", f"{SERVICE_IP}/24", "dev", "br0")
        mac = json.loads(lab.tool("ip", "-json", "link", "show", "br0"))[0]["address"]
        for who in 1, 2:
            lab.set(who, "service-address", SERVICE_IP)
        assert f"{lab.endpoint(3)} has none" in lab.shows("service_address_differs")["service_address_differs"]
        lab.set(3, "service-address", SERVICE_IP)
        assert f"{mac} answers for {SERVICE_IP}" in lab.shows("service_address_conflict")["service_address_conflict"]
        shown = subprocess.run([f"{MONITORING}/pollis-status", lab.endpoint(1)], capture_output=True, text=True, timeout=120, check=False)
        assert f"Service address {SERVICE_IP}: not held (conflict)" in shown.stdout
        for who in lab.everybody():
            lab.set(who, "service-address", free)
        lab.shows()
        lab.set(2, "service-address", SERVICE_IP)
        assert f"{lab.endpoint(2)} has {SERVICE_IP}" in lab.shows("service_address_differs")["service_address_differs"]
        lab.set(2, "service-address", free)
        lab.shows()


# ---- other layouts and servers ----

@LONG
def test_a_standalone_pair_raises_nothing_and_a_stock_server_keeps_its_alerts(tmp_path):
    with Node("--repl-diskless-sync-delay", "0") as node, Processes() as programs:
        replica = RedisServer(str(tmp_path), "--replicaof", NODE_IP, "6379")
        with replica as stock:
            prometheus = Prometheus(programs, {"node": f"redis://{NODE_IP}:6379", "stock": f"redis://127.0.0.1:{replica.port}"})
            prometheus.shows(set(), set())
            stays(lambda: all(alert["alertname"] in IGNORED for alert in prometheus.alerts()), "there is no alert", 7, 0.5)
            assert "Risk" not in node.log()
            stock.execute_command("REPLICAOF", "127.0.0.1", 1)
            node.cli("REPLICAOF", "127.0.0.1", "1")
            prometheus.shows({"replica_behind"}, {("PollisReplicaDisconnected", "stock")})


@LONG
def test_each_trend_raises_its_alert_once():
    require("promtool")
    per_minute = {"busy_cycles": 100, "idle_cycles": 1, "stalls": 600, "turns_interrupted": 600, "control_stalls": 600, "arp_conflicts": 1,
                  "tx_packets": 100, "retransmits": 1, "drops": 1, "slow_replicas": 1}
    alerts = "ReplicaTooSlow", "Overloaded", "Stalls", "CoresShared", "DropsPackets", "NetworkLoses", "AddressConflict"
    pathlib.Path("test.yml").write_text(json.dumps({"rule_files": [f"{MONITORING}/alerts.yml"], "tests": [{
        "interval": "1m",
        "input_series": [{"series": f'redis_cluster_trend_{name}{{job="pollis"}}', "values": f"0+{step}x60"}
                         for name, step in per_minute.items()],
        "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "1h", "exp_samples": [
            {"labels": f'{{alertname="Pollis{alert}"}}', "value": 1} for alert in alerts]}]}]}))
    run("promtool", "test", "rules", "test.yml")


@LONG
def test_only_an_unplanned_failover_raises_an_alert_with_its_cause_and_duration():
    def alerts():
        return [alert for alert in lab.prometheus.alerts() if alert["alertname"] == "PollisFailover"]

    with Watched(4, ["--cluster-node-timeout", "15000"]) as lab:
        lab.form(THIRDS, {4: 1})
        lab.await_sync(4)
        lab.ask(4, "CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: lab.prometheus.query("redis_cluster_failover_ms_takeover") == {4}, "the duration is exported", WAIT_S, every=0.3)
        lab.await_sync(1)
        lab.kill(4)
        alert, = wait_until(alerts, "the alert fires", WAIT_S, every=0.3)
        info = fields(lab.text(1, "INFO", "cluster"))
        assert (alert["who"], alert["cause"]) == (1, info["failover_last_cause"])
        assert f" in {float(info['failover_last_total_ms']):.15g} ms" in alert["summary"]
