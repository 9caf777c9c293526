"""Runs the code blocks of the manual's parts start and operate, as they are written.

A test takes all blocks of a heading and names each, so a block that is added makes it fail. The
machines are those of lab.machines, on which small scripts stand in for systemd and apt.
"""
import contextlib
import json
import pathlib
import re
import shlex
import shutil
import threading
import time
import urllib.request

import pytest
import redis

from lab import BUILD, release, require, run_script, wait_until
from lab.machines import Machines
from lab.manual import MANUAL, check_shown, code_blocks
from lab.tls import Certificates

pytestmark = pytest.mark.long

CONFIG = "/etc/pollis/pollis.conf"
PASSWORD = "a-long-random-password"
LOGIN = f"export REDISCLI_AUTH={PASSWORD}"
KEYS = 50
STARTING = (redis.RedisError,)

# The headings whose blocks do not run here, and why.
NOT_RUN = {
    "start/installing.md": {"The Debian package": "test_package.py builds and installs it",
                            "Other systems": "scripts/lab platforms does it",
                            "Containers": "test_image.py builds and runs it with podman",
                            "With XDP": "test_image.py starts a container with these rights",
                            "Kubernetes": "needs a kubelet", "A replica set": "needs a kubelet",
                            "With SR-IOV": "needs a kubelet and virtual functions"},
    "start/first-node.md": dict.fromkeys(("The IOMMU", "Hugepages", "Binding a NIC"), "cards/tutorial.py runs them"),
    "start/migrating.md": {"Checking for module data": "needs a Redis with all its modules, which is not packaged"},
    "start/one-shard.md": {"Trying it on one machine": "test_quickstart.py runs them",
                           "Growing into a cluster": "test_replica_set_growth.py takes these steps",
                           "Job queues": "test_replica_set_jobs.py runs it"},
    "start/hardware-report.md": {"Reporting on your hardware": "test_report.py runs the tool",
                                 "Offloads, a replica and a failover": "test_report.py runs the trials"},
    "operate/network.md": {"A dedicated NIC": "scripts/lab cards has PCI cards and hugepages"},
    "operate/failover.md": {"The sentinel port": "test_sentinel_port.py sends this command",
                            "Service addresses": "test_service_cluster.py starts nodes with this line"},
    "operate/troubleshooting.md": {"Packets and connections": "test_capture.py runs it"},
    "operate/backup.md": {"Users and TLS": "test_backup_restore.py defines these users"},
    "operate/durability.md": {"Recovering keys from a kept file": "test_old_snapshot.py runs them"},
    "operate/security.md": {"Admitting a refused node": "a line of the log, whose command test_bus_members.py runs"},
    "operate/sizing.md": {"Cores": "needs four cores", "Memory": "needs 8 GB", "Finding the cause of a stall": "a reply"},
}


def blocks(page, heading):
    return code_blocks(page)[heading]


def client(machine):
    return redis.Redis(machine.address, password=PASSWORD, decode_responses=True, socket_timeout=30)


def role(machine):
    return client(machine).info("replication")["role"]


def fill(machine):
    """The keys belong to the first primary of a cluster."""
    primary = client(machine)
    wait_until(lambda: primary.mset({f"{{b}}{n}": n for n in range(KEYS)}), "it takes writes", tolerate=STARTING)


def await_keys(machines, count=KEYS):
    wait_until(lambda: all(client(machine).dbsize() == count for machine in machines), f"all have {count} keys",
               tolerate=STARTING)


def start_node(machine, *more):
    (directives,), (start,) = (blocks("start/installing.md", "Configuring"), blocks("start/installing.md", "Starting"))
    machine.append(CONFIG, "".join((directives, *more)))
    machine.run(start)
    machine.run(LOGIN)


def start_cluster_node(machine, *more):
    require("nft")
    directives, firewall = blocks("start/first-cluster.md", "On separate machines")
    machine.run(firewall)
    start_node(machine, directives, *more)


def add_replica(primary, replica, desk=None):
    (add,) = blocks("operate/failover.md", "Adding a replica")
    addresses = {"192.0.2.14": primary.address, "192.0.2.15": replica.address}
    (desk or replica).run(re.sub(r"192\.0\.2\.\d+", lambda match: addresses[match[0]], add))


def await_known_replica(replica, primaries):
    def knows(primary):
        return client(primary).cluster("NODES").get(f"{replica.address}:6379", {}).get("flags") == "slave"

    wait_until(lambda: all(map(knows, primaries)), "every primary lists the replica", 40)


def first_cluster(machines, desk=None):
    """Three primaries. Further machines become their replicas. desk is where the operator types."""
    for machine in machines:
        start_cluster_node(machine)
    (create,) = blocks("start/first-cluster.md", "Creating the cluster")
    (desk or machines[0]).run(create)
    for primary, replica in zip(machines, machines[3:]):
        add_replica(primary, replica, desk)
        await_known_replica(replica, machines[:3])


def sync_shard(machines):
    directives, add_slots = blocks("operate/durability.md", "Failover without loss")
    for machine in machines:
        start_cluster_node(machine, directives)
    machines[0].run(add_slots)
    for replica in machines[1:]:
        add_replica(machines[0], replica)
    wait_until(lambda: all(client(machine).info()["sync_ready"] for machine in machines), "the shard is ready")


def standalone_shard(machines):
    follow, *_ = blocks("operate/failover.md", "Standalone nodes")
    for machine in machines:
        start_node(machine)
    for replica in machines[1:]:
        replica.run(follow)


# ---- start ----

def test_a_first_node_on_a_tap_and_over_virtio():
    start, talk, replies = blocks("start/first-node.md", "On a tap")
    measure, report, stop = blocks("start/first-node.md", "Measuring over virtio")
    with Machines(1) as (machine,):
        check_shown(replies + report, machine.run(start + talk + measure))
        again = measure[measure.index("pollis-bench"):].replace("--load", "--pipeline 16 --seconds 1")
        check_shown(report, machine.run(f"cd /tmp/first-node; {again}{stop}while [ -e pid ]; do sleep 0.1; done"))


@pytest.mark.alone
@pytest.mark.downloads
@pytest.mark.timeout(3000)
def test_a_first_node_on_an_emulated_card():
    run_script("lab", "cards", "--card", "e1000e", "--lcores", "1", "--story", "tutorial")


def test_a_first_cluster_on_taps():
    shell, start, create, created = blocks("start/first-cluster.md", "Six nodes on taps")
    kill, failover, restart, status, stop = blocks("start/first-cluster.md", "A failover")
    with Machines(1) as (machine,):
        output = machine.run(f"{shell.strip()} -ec {shlex.quote(start + create + kill + restart + stop)}")
        for shown in (created + failover, status):
            check_shown(shown, output)


def test_the_service():
    (connect,) = blocks("start/installing.md", "Connecting")
    (restart,) = blocks("operate/upgrading.md", "Restarting a node")
    with Machines(1) as (machine,):
        start_node(machine)
        assert machine.run(connect).split() == ["OK", "hello"]
        machine.run(restart)
        assert client(machine).get("greeting") == "hello"


def test_a_first_cluster_on_separate_machines():
    with Machines(4) as machines:
        first_cluster(machines)
        primary, replica = machines[0], machines[3]
        with pytest.raises(redis.TimeoutError):  # the firewall keeps the test from the bus
            redis.Redis(primary.address, 16379, socket_connect_timeout=1).connection_pool.get_connection("")
        fill(primary)
        await_keys([replica])
        primary.run("kill -9 $(systemctl show -p MainPID --value pollis)")
        wait_until(lambda: role(replica) == "master" and role(primary) == "slave", "they have changed roles", 40,
                   tolerate=STARTING)
        await_keys([primary, replica])


def test_one_shard():
    require("haproxy")
    directives, start, create = blocks("start/one-shard.md", "Setting up three machines")
    (start_proxy,) = blocks("start/one-shard.md", "Networks that cannot move an address")
    (change,) = blocks("start/one-shard.md", "Adding, changing and removing it")
    with Machines(4) as (*machines, desk):
        primary, *replicas = machines
        for machine in machines:
            machine.append(CONFIG, directives)
            machine.run(start)
        wait_until(lambda: client(primary).info()["sync_waits_for"] == "init", "the nodes see each other")
        primary.run(create)
        assert client(primary).set("first", 1) and client(primary).delete("first")  # at once
        desk.run(f"{LOGIN}\n{start_proxy}")
        fill(primary)
        await_keys(replicas)
        wait_until(lambda: all(client(replica).info("cluster")["cluster_longest_beat_gap_ms"] for replica in replicas),
                   "the replicas get beats")
        primary.run("kill -STOP $(systemctl show -p MainPID --value pollis)")
        winner, = wait_until(lambda: [replica for replica in replicas if role(replica) == "master"], "a failover", 40)
        fill(winner)
        assert client(winner).info("cluster")["failover_last_cause"] == "confirmed_silence"
        desk.run(f"until [ \"$(redis-cli -p 6380 DBSIZE)\" = {KEYS} ]; do sleep 0.1; done")
        desk.run(f"until [ \"$(redis-cli -h 192.0.2.100 DBSIZE)\" = {KEYS} ]; do sleep 0.1; done")
        primary.run("kill -CONT $(systemctl show -p MainPID --value pollis)")
        for machine in machines:
            machine.run(change)
        desk.run(f"until [ \"$(redis-cli -h 192.0.2.101 DBSIZE)\" = {KEYS} ]; do sleep 0.1; done")
        assert "Service address 192.0.2.101: held by " in desk.run("pollis-status 192.0.2.101 || true")


def test_the_sysctls_of_a_service_address():
    directives, *_ = blocks("start/one-shard.md", "Setting up three machines")
    (sysctls,) = blocks("operate/network.md", "A service address")
    with Machines(1) as (machine,):
        machine.append(CONFIG, directives)
        machine.run("sysctl -w net.ipv4.conf.{all,eth0}.arp_{ignore,announce}=0")
        assert "arp_ignore" in machine.run(f"pollis --check {CONFIG} || true")
        machine.run(sysctls)
        assert machine.run(f"pollis --check {CONFIG}").endswith("The node would start.")


@contextlib.contextmanager
def writing_at(machine):
    """Yields a function that returns the last acknowledged value of a counter. The writes end at the first error."""
    values, connection = [], client(machine)

    def write():
        with contextlib.suppress(redis.RedisError):
            while True:
                values.append(connection.incr("counter"))
                time.sleep(0.002)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    wait_until(lambda: values, "the first write")
    yield lambda: values[-1]
    writer.join()


def test_moving_from_sentinel_and_back():
    """The steps stop the sentinels before anything changes, so the test starts none."""
    directives, start, _ = blocks("start/one-shard.md", "Setting up three machines")
    follow, pause, found = blocks("start/one-shard.md", "Moving from Sentinel")
    follow_set, promote = blocks("start/one-shard.md", "Moving back to Sentinel")
    with Machines(4) as (*machines, old):
        first, *replicas = machines
        start_redis(old)
        fill(old)
        for machine in machines:
            machine.append(CONFIG, re.sub("(replica-set|service-address) .*", "", directives) if machine is first else directives)
            machine.run(start)
        with writing_at(old) as acknowledged:
            first.run(follow)
            first.run(pause)
            old.run("systemctl stop redis-server")
        first.run(found)
        await_keys(machines, KEYS + 1)
        assert int(client(first).get("counter")) == acknowledged()
        assert old.run("until redis-cli -h 192.0.2.100 GET counter; do sleep 0.1; done") == str(acknowledged())
        wait_until(lambda: all(client(machine).info()["sync_ready"] for machine in machines), "the set is ready")

        start_redis(old)
        with writing_at(first) as acknowledged:
            old.run(follow_set)
            for replica in replicas:
                replica.run("systemctl stop pollis")
            old.run(promote)
        first.run("systemctl stop pollis")
        await_keys([old], KEYS + 1)
        assert client(old).incr("counter") - acknowledged() in (1, 2)  # the last write may have had no reply


def start_redis(machine, *directives):
    require("redis-server")
    machine.append("/etc/redis/redis.conf", "\n".join((
        "", "bind *", f"requirepass {PASSWORD}", f"masterauth {PASSWORD}", "repl-diskless-sync-delay 0", *directives, "")))
    machine.run(f"rm -f /var/lib/redis/*; systemctl start redis-server; {LOGIN}")


def test_migrating_with_downtime():
    copy, directives = blocks("start/migrating.md", "With downtime, on the same machine")
    (start,) = blocks("start/installing.md", "Starting")
    with Machines(1) as (machine,):
        start_redis(machine)
        fill(machine)
        machine.run(copy)
        machine.append(CONFIG, directives)
        machine.run(start)
        assert "pollis_version" in client(machine).info()
        await_keys([machine])


def test_migrating_a_cluster():
    promote, remove = blocks("start/migrating.md", "Without downtime, in a cluster")
    (create,) = blocks("start/first-cluster.md", "Creating the cluster")
    with Machines(4) as (*old, new):
        for machine in old:
            start_redis(machine, "cluster-enabled yes")
        old[0].run(create)
        fill(old[0])
        start_cluster_node(new)
        add_replica(old[0], new)
        await_known_replica(new, old)
        new.run(promote)
        await_known_replica(old[0], [new, *old[1:]])
        new.run(remove)
        assert old[0].address not in new.run("redis-cli CLUSTER NODES")
        await_keys([new])


def test_migrating_a_standalone_node():
    (swap,) = blocks("start/migrating.md", "Without downtime, standalone")
    with Machines(2) as (old, new):
        start_redis(old)
        fill(old)
        start_node(new)
        new.run(swap)
        assert (role(old), role(new)) == ("slave", "master")
        await_keys([new])


# ---- operate ----

def shard_of(kind, machines):
    """Returns a primary and its replicas."""
    if kind == "cluster":
        first_cluster(machines)
        return [machines[0], machines[3]]
    {"standalone": standalone_shard, "sync": sync_shard}[kind](machines)
    return machines


def stop_shard(shard):
    (stop,) = blocks("operate/backup.md", "Stopping the shard")
    for machine in reversed(shard):
        machine.run(stop)


def start_shard(kind, shard):
    start_primary, take_over, wait, start_replica = blocks("operate/backup.md", "Starting the shard")
    shard[0].run(start_primary)
    shard[0].run({"standalone": "", "sync": take_over, "cluster": wait}[kind])
    for replica in shard[1:]:
        replica.run(start_replica)
    assert role(shard[0]) == "master"


SHARDS = pytest.mark.parametrize("kind, count", [("standalone", 2), ("cluster", 4), ("sync", 3)])


def test_an_ordinary_user_saves_and_restores():
    as_nobody = "setpriv --reuid=nobody --regid=nogroup --clear-groups pollis-backup"
    with Machines(1) as (machine,):
        start_node(machine)
        fill(machine)
        machine.run(f"{as_nobody} save {machine.address} /tmp/backup; redis-cli FLUSHALL; {as_nobody} restore {machine.address} /tmp/backup")
        await_keys([machine])


def test_restoring_a_backup_after_a_rebalance():
    (save,) = blocks("operate/backup.md", "Taking a backup")
    (restore,) = blocks("operate/backup.md", "Restoring")
    (restore_plain,) = blocks("operate/backup.md", "Plain RDB files")
    (add,) = blocks("operate/slot-migration.md", "Adding a shard")
    (remove,) = blocks("operate/slot-migration.md", "Removing a shard")
    values = {f"key{n}": str(n) for n in range(300)}

    def cluster():
        return redis.RedisCluster(machines[0].address, 6379, password=PASSWORD, decode_responses=True, socket_timeout=30)

    with Machines(4) as (*machines, new):
        first_cluster(machines)
        cluster().mset_nonatomic(values)
        new.run(LOGIN)
        new.run(save)
        start_cluster_node(new)
        new.run(add.replace(" 192.0.2.15", ""))  # the other shards have no replica either
        wait_until(lambda: all(new.run(f"redis-cli --cluster check {machine.address}:6379").count("| 4096 slots") == 4 for machine in machines),
                   "the slots are even", tolerate=(AssertionError,))
        assert new.run("redis-cli CLUSTER GETSLOTMIGRATIONS").count("success") >= 3
        cluster().mset_nonatomic({"key0": "changed", "later": 1})
        assert "keys from 3 files into 4 shards" in new.run(restore)
        assert cluster().mget_nonatomic([*values, "later"]) == [*values.values(), None]
        assert f"Restored {client(machines[0]).dbsize()} keys from 1 file" in new.run(restore_plain)
        new.run(remove.replace(" 192.0.2.15", ""))
        wait_until(lambda: all(len(client(machine).cluster("NODES")) == 3 for machine in machines), "the node is forgotten")
        assert cluster().mget_nonatomic([*values]) == [*values.values()]


@SHARDS
def test_restoring_by_replacing_a_file(kind, count):
    (fetch,) = blocks("operate/backup.md", "Taking a backup")
    (compare,) = blocks("operate/backup.md", "Comparing the slots")
    (replace,) = blocks("operate/backup.md", "Replacing the files")
    with Machines(count) as machines:
        shard = shard_of(kind, machines)
        fill(shard[0])
        shard[0].run(fetch)
        client(shard[0]).set("{b}later", 1)
        await_keys(shard, KEYS + 1)
        if kind != "standalone":
            name, slots, *_, present = shard[0].run(compare).splitlines()
            assert "shard-1.rdb" in name and f'"{present}"' in slots
        stop_shard(shard)
        shard[0].run(replace)
        start_shard(kind, shard)
        await_keys(shard)
        fill(shard[0])


@SHARDS
def test_undoing_a_mistake(kind, count):
    save, remove, truncate = blocks("operate/backup.md", "Undoing a mistake")
    with Machines(count) as machines:
        shard = shard_of(kind, machines)
        primary = shard[0]
        client(primary).config_set("aof-timestamp-enabled", "yes")
        fill(primary)
        before = int(time.time()) + 1
        wait_until(lambda: time.time() > before + 1, "a later second begins")
        flushes = ("FLUSHALL", "flushall async", "FLUSHDB SYNC")
        for flush in flushes:
            primary.run(f"redis-cli {flush}; redis-cli SET {{b}}later 1")
        await_keys(shard, 1)
        primary.run(save)
        remove_all = "\n".join([remove] * len(flushes))
        for repair, keys in ((remove_all, KEYS + 1), (f"TIME={before}\n{truncate}", KEYS)):
            stop_shard(shard)
            primary.run(repair)
            start_shard(kind, shard)
            await_keys(shard, keys)
        assert primary.journal().count("The append-only files were changed") == 2


@SHARDS
def test_accepting_changed_files(kind, count):
    (accept,) = blocks("operate/durability.md", "Accepting the files")
    with Machines(count) as machines:
        shard = shard_of(kind, machines)
        fill(shard[0])
        await_keys(shard)
        stop_shard(shard)
        shard[0].run("sed -i 's/{b}49/{b}48/' /var/lib/pollis/appendonlydir/*.incr.aof")
        shard[0].run(accept)
        start_shard(kind, shard)
        await_keys(shard, KEYS - 1)


@pytest.mark.timeout(1500)  # the first run builds the release
def test_a_rolling_upgrade():
    (upgrade,) = blocks("operate/upgrading.md", "A rolling upgrade")
    (hand_over,) = blocks("operate/upgrading.md", "Handing over a primary")
    old_build = release.node_build(release.LAST)
    with Machines(7) as (*machines, desk):
        for machine in machines:
            shutil.copy(f"{old_build}/app/pollis", machine.path("/usr/bin/pollis"))
            shutil.copy(f"{BUILD}/app/pollis", machine.path("/tmp/pollis_new.deb"))
        desk.run(LOGIN)
        first_cluster(machines, desk)
        primaries, replicas = machines[:3], machines[3:]
        fill(primaries[0])
        old_version = client(primaries[0]).info()["pollis_version"]
        for replica in replicas:
            replica.run(upgrade)
            await_known_replica(replica, primaries)
        for index, replica in enumerate(replicas):
            replica.run(hand_over)
            machines[index].run(upgrade)
            primaries[index] = replica
            await_known_replica(machines[index], primaries)
        assert old_version not in {client(machine).info()["pollis_version"] for machine in machines}
        await_keys([machines[0], machines[3]])
        assert "All 16384 slots covered" in machines[0].run(f"redis-cli --cluster check {machines[0].address}:6379")


@pytest.mark.timeout(1500)  # the first run builds the release
def test_going_back():
    check_configuration, downgrade = blocks("operate/upgrading.md", "Going back")
    (hand_over,) = blocks("operate/upgrading.md", "Handing over a primary")
    old_build = release.node_build(release.LAST)
    with Machines(3) as machines:
        sync_shard(machines)
        primary, *replicas = machines
        fill(primary)
        new_version = client(primary).info()["pollis_version"]
        for machine in (*replicas, primary):
            if machine is primary:
                replicas[0].run(hand_over)
            shutil.copy(f"{old_build}/app/pollis", machine.path("/tmp/pollis_old.deb"))
            client(machine).config_rewrite()
            assert machine.run(check_configuration).endswith("The node would start.")
            machine.run(downgrade)
            wait_until(lambda: all(client(member).info()["sync_ready"] for member in machines), "the shard is ready", 40)
        assert new_version not in {client(machine).info()["pollis_version"] for machine in machines}
        await_keys(machines)
        fill(replicas[0])


def test_changing_the_password():
    steps = add, remove = blocks("operate/security.md", "Changing the password")
    new = "another long password"
    with Machines(2) as machines:
        standalone_shard(machines)
        primary, replica = machines
        for step in steps:
            primary.run(f"echo '{new}' | " + step.replace(primary.address, f"{primary.address},{replica.address}"))
            primary.run(f"REDISCLI_AUTH='{new}'")
            for machine in machines:  # each step outlives a restart, and the replica can log in
                machine.run("systemctl restart pollis")
            primary.run(f"until redis-cli -h {replica.address} INFO replication | grep -q master_link_status:up; do sleep 1; done")
            assert redis.Redis(primary.address, password=new).ping()
            assert step is remove or client(primary).ping()
        for machine in machines:
            with pytest.raises((redis.AuthenticationError, redis.ResponseError), match="invalid username-password"):
                client(machine).ping()
            assert PASSWORD not in machine.path(CONFIG).read_text()


def test_changing_the_ca():
    (directives,) = blocks("operate/security.md", "TLS")
    steps = trust_both, install, trust_new = blocks("operate/security.md", "Changing the CA")
    old, new = Certificates(name="old"), Certificates(name="new")
    files = {"node.crt": old.cert, "node.key": old.key, "ca.crt": old.ca, "new.crt": new.cert, "new.key": new.key, "new-ca.crt": new.ca}
    with Machines(2) as machines:
        primary, replica = machines
        for machine in machines:
            for name, source in files.items():
                shutil.copyfile(source, machine.path(f"/etc/pollis/{name}"))
            start_node(machine, directives.replace("tls-cluster yes", ""), f"replicaof {primary.address} 6379\n" * (machine is replica))
        replica.run("CLI='redis-cli --tls --cacert /etc/pollis/ca.crt --cert /etc/pollis/node.crt --key /etc/pollis/node.key'")
        for step in steps:
            for machine in machines:
                machine.run(step)
                replica.run("cd /etc/pollis; $CLI CLIENT KILL TYPE master; until $CLI INFO | grep -q master_link_status:up; do sleep 0.2; done")
        for machine in machines:
            assert redis.Redis(machine.address, password=PASSWORD, **new.redis_options()).ping()
            with pytest.raises((redis.ConnectionError, OSError)):
                redis.Redis(machine.address, password=PASSWORD, **{**old.redis_options(), "ssl_ca_certs": new.ca}).ping()


def test_sentinel():
    require("redis-sentinel")
    _, start_sentinel, ask, fail_over = blocks("operate/failover.md", "Standalone nodes")
    with Machines(3) as machines:
        standalone_shard(machines)
        fill(machines[0])
        await_keys(machines)
        for machine in machines:
            machine.run(start_sentinel)
        sentinels = [redis.Redis(machine.address, 26379, password=PASSWORD) for machine in machines]

        def primary():
            return {machine.address: machine for machine in machines}[machines[2].run(ask).split()[0]]

        def is_settled():
            return all(sentinel.sentinel_master("shop")["num-other-sentinels"] == 2 and
                       [replica["master-link-status"] for replica in sentinel.sentinel_slaves("shop")] == ["ok"] * 2
                       for sentinel in sentinels)

        wait_until(is_settled, "the sentinels know each other and the replicas", 60)
        machines[0].run("systemctl stop pollis")
        wait_until(lambda: primary() is not machines[0], "a replica takes over", 60)
        second = primary()
        machines[0].run("systemctl start pollis")
        wait_until(is_settled, "the old primary is a replica", 60)
        machines[2].run(fail_over)
        wait_until(lambda: primary() is not second and role(primary()) == "master", "the primary has moved", 60,
                   tolerate=STARTING)
        await_keys(machines)


def scrape(machine):
    """Returns each series of the machine's exporter with its value."""
    def metrics():
        with urllib.request.urlopen(f"http://{machine.address}:9121/metrics", timeout=30) as reply:
            return dict(re.findall(r"^(redis_.*) (\S+)$", reply.read().decode(), re.M))

    return wait_until(metrics, "the exporter answers", tolerate=(OSError,))


def check_alerts(machine, series, expected):
    """Has promtool evaluate the rules after an hour in which the series have not changed."""
    def labelled(name):
        return name.replace("{", '{job="pollis",', 1) if "{" in name else name + '{job="pollis"}'

    machine.path("/tmp/test.yml").write_text(json.dumps({"rule_files": ["/etc/prometheus/alerts.yml"], "tests": [{
        "interval": "1m",
        "input_series": [{"series": labelled(name), "values": f"{float(value):f}+0x60"} for name, value in series.items()
                         if value != "NaN"],
        "promql_expr_test": [{"expr": 'group by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "1h", "exp_samples": [
            {"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in expected]}]}]}))
    machine.run("promtool test rules /tmp/test.yml")


def await_alerts(machine, expected):
    wait_until(lambda: check_alerts(machine, scrape(machine), expected) is None, f"{expected} fire", 60, every=2,
               tolerate=(AssertionError,))


def test_monitoring():
    require("promtool", "prometheus-redis-exporter")
    (start_exporter,) = blocks("operate/troubleshooting.md", "The exporter")
    configuration, check_files = blocks("operate/troubleshooting.md", "Alerts")
    with Machines(3) as machines:
        sync_shard(machines)
        primary, replica, other = machines
        for machine in (primary, replica):
            machine.run(start_exporter)
        primary.run("cp /usr/share/pollis/monitoring/alerts.yml /etc/prometheus")
        primary.path("/etc/prometheus/prometheus.yml").write_text(configuration)
        assert "rules found" in primary.run(check_files)
        await_alerts(primary, [])
        for machine in (primary, replica):
            machine.run("redis-cli CONFIG SET availability-zone a")
        await_alerts(primary, ["PollisZoneRisk"])
        zoned = scrape(primary)
        for machine in (primary, replica):
            machine.run("redis-cli CONFIG SET availability-zone ''")
        wait_until(lambda: "cluster_zones" not in replica.run("redis-cli CLUSTER INFO"), "the zones are gone")

        certificates = Certificates(str(replica.path("/etc/pollis")))
        replica.run("chown pollis /etc/pollis/*; redis-cli CONFIG SET tls-port 6380 " + " ".join(
            word.removeprefix("--").replace(str(replica.path("/")), "") for word in certificates.directives()))
        wait_until(lambda: "certificate_expires:1" in replica.run("redis-cli INFO risks"), "the node has noticed it")
        check_alerts(primary, scrape(replica), ["PollisCertificateExpires"])
        replica.run("echo REDIS_EXPORTER_SCRIPT=/usr/share/pollis/monitoring/info.lua >>/etc/default/prometheus-redis-exporter; "
                    "systemctl restart prometheus-redis-exporter")  # as for dashboards
        series = scrape(replica)
        check_alerts(primary, series, ["PollisCertificateExpires"])
        rules = primary.path("/etc/prometheus/alerts.yml").read_text()
        assert any('key="busy_cycles"' in line for line in series)
        used = set(re.findall(r"redis_\w+", rules))
        assert used - set(re.findall(r"\w+", " ".join([*series, *zoned]))) == set()

        replica.run("systemctl stop pollis")
        check_alerts(primary, scrape(replica), ["PollisDown"])
        await_alerts(primary, ["PollisShardLacksMember"])
        other.run("systemctl stop pollis")
        await_alerts(primary, ["PollisClusterDown", "PollisShardStopped", "PollisNoReplica"])


def test_sharing_an_interface():
    start, ping = blocks("operate/network.md", "A shared interface")
    with Machines(1) as (machine,):
        machine.run(f"{start.strip()} >>/run/journal 2>&1 &")
        wait_until(lambda: machine.run(ping) == "PONG", "the node answers", tolerate=(AssertionError,))


def test_turning_the_append_only_file_on():
    (turn_on,) = blocks("operate/durability.md", "Turning it on")
    with Machines(1) as (machine,):
        start_node(machine, "appendonly no\n")
        fill(machine)
        machine.run(turn_on)
        machine.run("systemctl restart pollis")
        assert client(machine).info()["aof_enabled"] == 1
        await_keys([machine])


def test_replacing_a_host():
    (replace,) = blocks("operate/failover.md", "Replacing a host")
    with Machines(5) as (*machines, new):
        first_cluster(machines)
        lost, *others, successor = machines
        fill(lost)
        await_keys([successor])
        lost.run("systemctl stop pollis")
        wait_until(lambda: role(successor) == "master", "the replica has taken over", 40)
        start_cluster_node(new)
        new.run(replace)
        await_keys([new])
        members = {f"{machine.address}:6379" for machine in (*others, successor, new)}
        wait_until(lambda: all(set(client(machine).cluster("NODES")) == members for machine in (*others, successor, new)),
                   "the new node has replaced the lost one everywhere", 40)


def test_replacing_a_host_of_a_replica_set():
    directives, start, create = blocks("start/one-shard.md", "Setting up three machines")
    (replace,) = blocks("operate/failover.md", "Replacing a host")
    with Machines(4) as (*machines, new):
        lost, *others = machines
        for machine in machines:
            machine.append(CONFIG, directives)
            machine.run(start)
        wait_until(lambda: client(lost).info()["sync_waits_for"] == "init", "the nodes see each other")
        lost.run(create)
        fill(lost)
        lost.run("systemctl stop pollis")
        wait_until(lambda: [machine for machine in others if role(machine) == "master"], "a failover", 40)
        new.append(CONFIG, directives)
        new.run(start)
        new.run(replace.replace("192.0.2.15", new.address))
        wait_until(lambda: "OK: 1 shard, 3 nodes" in new.run(f"pollis-status {new.address} || true"), "the set is complete", 40)
        await_keys([*others, new])


@pytest.mark.parametrize("page", ["operate/durability.md", "operate/troubleshooting.md"])
def test_counting_the_keys_of_a_stopped_shard(page):
    """Its primary refuses DBSIZE."""
    (command,) = re.findall(r"\*\*Check its `(.*?)`", (MANUAL / page).read_text())
    with Machines(3) as machines:
        sync_shard(machines)
        primary, *replicas = machines
        fill(primary)
        for replica in replicas:
            replica.run("systemctl stop pollis")
        wait_until(lambda: client(primary).info()["sync_lease_ms"] <= 0, "the lease has ended", 40)
        assert f"keys={KEYS}," in primary.run(f"redis-cli {command}")


def test_moving_slots():
    (statistics,) = blocks("operate/slot-migration.md", "Finding the slots to move")
    (migrate,) = blocks("operate/slot-migration.md", "Running a migration")
    with Machines(3) as machines:
        first_cluster(machines)
        assert "cpu-usec" in machines[0].run(re.sub("^(?=.)", "redis-cli ", statistics, flags=re.M))
        machines[0].run(migrate)
        wait_until(lambda: re.search("myself.* 0-99 ", machines[1].run("redis-cli CLUSTER NODES")), "the slots have moved")


def test_changing_all_nodes():
    (define,) = blocks("operate/security.md", "Changing users on all nodes")
    (change,) = blocks("operate/upgrading.md", "Changing a directive")
    with Machines(3) as machines:
        first_cluster(machines)
        machines[0].run(f"echo shop-password | {define}{change}")
        for machine in machines:
            machine.run("systemctl restart pollis")
            assert redis.Redis(machine.address, username="shop", password="shop-password").ping()
            assert client(machine).config_get("maxmemory-policy") == {"maxmemory-policy": "allkeys-lru"}


def test_the_directives_of_the_examples_are_valid():
    examples = [
        *blocks("operate/network.md", "IPv6"), *blocks("operate/failover.md", "Failover"),
        *blocks("operate/security.md", "One password"), *blocks("operate/security.md", "Users"),
        *blocks("operate/security.md", "Databases"), *blocks("operate/security.md", "Renaming and disabling commands"),
        *blocks("operate/security.md", "Users from certificates"), *blocks("operate/failover.md", "Zones"),
        *(f"cluster-enabled yes\n{block}" for block in blocks("operate/durability.md", "Shards of two nodes"))]
    with Machines(1) as (machine,):
        for example in examples:
            machine.path("/tmp/example.conf").write_text(
                "eal-args -l 0,1 --no-huge -m 512 --no-pci --vdev net_tap0\nip 192.0.2.10/24\nprotected-mode yes\n" + example)
            assert machine.run("pollis --check /tmp/example.conf").endswith("The node would start.")


def test_tls():
    (directives,) = blocks("operate/security.md", "TLS")
    (renew,) = blocks("operate/security.md", "Renewing certificates")
    certificates = Certificates()
    with Machines(1) as (machine,):
        for source, name in ((certificates.cert, "node.crt"), (certificates.key, "node.key"), (certificates.ca, "ca.crt")):
            shutil.copyfile(source, machine.path(f"/etc/pollis/{name}"))
        start_node(machine, directives)
        assert machine.run(f"cd /etc/pollis; redis-cli --tls --cert node.crt --key node.key --cacert ca.crt {renew}") == "OK"


def test_every_block_is_run_or_has_a_reason():
    source = pathlib.Path(__file__).read_text()
    taken = {*re.findall(r'blocks\("(.*?)", "(.*?)"\)', source),
             *((page, heading) for page, headings in NOT_RUN.items() for heading in headings)}
    pages = [str(path.relative_to(MANUAL)) for part in ("start", "operate") for path in (MANUAL / part).glob("*.md")]
    assert taken == {(page, heading) for page in pages for heading in code_blocks(page)}
