"""The package of the last commit on a Debian 13 whose process 1 is systemd, in a container."""
import re

import pytest

from lab import PORT, SLOTS, Connection, Down, Refusal, check, fields, wait_until
from lab.background import running
from lab.containers import Podman, podman
from lab.counter import Counter, go_on

pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.downloads, pytest.mark.timeout(3000)]

DOCKERFILE = """FROM debian:13-slim
COPY --from=pollis-build /usr/src/pollis/build/package/pollis_*.deb /usr/src/pollis.deb
RUN apt-get update && DEBIAN_FRONTEND=noninteractive \\
    apt-get install -y --no-install-recommends systemd redis-tools iproute2 /usr/src/pollis.deb
CMD ["/usr/lib/systemd/systemd"]
"""
# systemd needs the first for the unit's mounts, and passes on the others.
RIGHTS = ("SYS_ADMIN", "NET_ADMIN", "NET_RAW", "BPF", "PERFMON", "IPC_LOCK")
CONFIG = "/etc/pollis/pollis.conf"
SHARED = ("interface eth0", "protected-mode no", "maxmemory 100mb")
WAIT_S = 90


class Machine:
    def __init__(self, engine, image, name):
        self.container = engine.start(name, "--systemd=always", "--tty",
                                      *(f"--cap-add={one}" for one in RIGHTS), image)
        self.run = self.container.run
        self.await_boot()

    def await_boot(self):
        wait_until(lambda: self.container.passes("systemctl", "is-active", "multi-user.target"),
                   "the machine has booted", WAIT_S, every=0.5)
        self.address = (self.container.address(), PORT)

    def configure(self, *directives):
        """Installs the drop-in with the command that --check prints."""
        self.run("sh", "-c", f'printf "%s\\n" "$@" >>{CONFIG}', "sh", *directives)
        said = self.run("runuser", "-u", "pollis", "--", "pollis", "--check", CONFIG)
        self.run("sh", "-c", re.search(r"Run: (install .*)", said)[1])

    def systemctl(self, verb):
        self.run("systemctl", verb, "pollis")

    def show(self, name):
        return self.run("systemctl", "show", "--value", "--property", name, "pollis")

    def journal(self):
        return self.run("journalctl", "--output=cat", "--unit=pollis")

    def becomes(self, name, condition):
        wait_until(lambda: condition(self.show(name)), lambda: f"{name}: {self.journal()}", WAIT_S,
                   every=0.5)

    def ask(self, *words):
        with Connection(self.address, WAIT_S) as client:
            return client.call(*words)

    def follows(self, primary):
        expected = {"master_host": primary.address[0], "master_link_status": "up"}
        wait_until(lambda: expected.items() <= fields(self.ask("INFO", "replication")).items()
                   and b"slave" in primary.ask("CLUSTER", "NODES"),
                   lambda: f"the replica has its link: {self.journal()}", WAIT_S)


@pytest.fixture
def boot():
    with Podman() as engine:
        image = engine.derived_image("systemd", DOCKERFILE)
        engine.enter_network()
        yield lambda name: Machine(engine, image, name)


def test_the_service_starts_crashes_and_is_upgraded(boot):
    machine = boot("one")
    check(machine.show("ActiveState") == "inactive", "the package does not start the service")
    machine.configure(*SHARED, "appendonly yes", "appendfsync always", "keeper-timeout 60000")
    machine.systemctl("start")
    check(machine.ask("SET", "key", "value") == b"OK", "the node serves when the start returns")
    check(machine.run("redis-cli", "GET", "key") == "value", "it serves localhost too")
    node = machine.show("MainPID")
    check(machine.run("stat", "-c", "%U", f"/proc/{node}/task") == "pollis", "it runs as pollis")
    check(re.search(r" / ro,", machine.run("cat", f"/proc/{node}/mountinfo")), "/ is read-only")
    machine.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    machine.ask("CONFIG", "REWRITE")

    with Connection(machine.address, WAIT_S) as subscriber, pytest.raises(Down, match="reset"):
        subscriber.call("SUBSCRIBE", "news")
        machine.run("sh", "-c", f"kill -9 {node}")
        subscriber.receive()
    machine.becomes("MainPID", lambda pid: pid not in ("0", node))
    machine.becomes("ActiveState", "active".__eq__)
    check(machine.show("NRestarts") == "1", f"one start was enough: {machine.journal()}")
    check(f"keeper/{node}" not in machine.run("sh", "-c", "cat /proc/[0-9]*/comm; true").split(),
          "the old keeper has left")
    check(machine.ask("GET", "key") == b"value", "the append-only file was loaded")
    check(machine.ask("CONFIG", "GET", "maxmemory-policy")[1] == b"allkeys-lru", "CONFIG REWRITE")

    node = machine.show("MainPID")
    machine.run("dpkg", "--install", "/usr/src/pollis.deb")
    check(machine.show("MainPID") not in ("0", node), "an upgrade restarts the node")
    machine.systemctl("enable")
    check(machine.container.stop() == 0, "the machine shuts down")
    podman("start", machine.container.name)
    machine.await_boot()
    check(machine.ask("GET", "key") == b"value", "the node starts with the machine")
    machine.systemctl("stop")
    check(machine.show("Result") == "success", machine.journal())


def test_the_service_does_not_give_up_before_its_disk_is_there(boot):
    machine = boot("one")
    machine.run("install", "-d", "-o", "pollis", "/var/lib/pollis/late")
    machine.configure(*SHARED, "dir /var/lib/pollis/late")
    machine.run("rmdir", "/var/lib/pollis/late")
    check(not machine.container.passes("systemctl", "start", "pollis"), "the start fails")
    machine.becomes("NRestarts", lambda count: int(count) > 6)
    machine.run("install", "-d", "-o", "pollis", "/var/lib/pollis/late")
    machine.becomes("ActiveState", "active".__eq__)
    check(machine.ask("PING") == b"PONG", "the node serves")


def test_a_primary_hands_over_when_it_is_stopped_or_restarted(boot):
    first, second = machines = boot("first"), boot("second")
    for machine in machines:
        machine.configure(*SHARED, "cluster-enabled yes", "cluster-node-timeout 600000")
        machine.systemctl("start")
    first.ask("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    second.ask("CLUSTER", "MEET", *first.address)
    wait_until(lambda: second.ask("CLUSTER", "REPLICATE", first.ask("CLUSTER", "MYID")),
               "the nodes know each other", WAIT_S, tolerate=(Refusal,))
    second.follows(first)
    wait_until(lambda: first.ask("SET", "n", 0), "the cluster is up", WAIT_S, tolerate=(Refusal,))
    client = Counter(first.address, 1, ("INCR", "n"))
    with running(client):
        go_on([client])
        first.systemctl("restart")
        first.follows(second)
        go_on([client])
        second.systemctl("stop")
        go_on([client])
    check(second.show("Result") == "success", second.journal())
    check(int(first.ask("GET", "n")) == client.value, "the first node is the primary again")
