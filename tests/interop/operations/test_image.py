"""The image of the last commit under runc. Containers get the rights, the configuration and the
probes that statefulset-shared.yaml gives its pods, and the test does what the kubelet would."""
import contextlib
import pathlib

import pytest

from lab import NET, PORT, ROOT, Connection, Down, Refusal, check, fields, run, stays, wait_until
from lab.background import running
from lab.containers import Podman, podman
from lab.counter import Counter, go_on

pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.downloads, pytest.mark.timeout(3000)]

PASSWORD = 'a "secret" \\ #1'
WAIT_S = 90
XDP_RIGHTS = ("NET_ADMIN", "NET_RAW", "BPF", "PERFMON", "IPC_LOCK")


class Pods:
    def __init__(self, engine):
        yaml = pytest.importorskip("yaml")
        text = pathlib.Path(ROOT, "app/packaging/container/statefulset-shared.yaml").read_text()
        objects = {one["kind"]: one for one in yaml.safe_load_all(text)}
        self.set = objects["StatefulSet"]["spec"]
        self.spec, = self.set["template"]["spec"]["containers"]
        self.engine, self.image = engine, engine.image()
        self.config = pathlib.Path("config").absolute()
        self.config.mkdir()
        (self.config / "pollis.conf").write_text(objects["ConfigMap"]["data"]["pollis.conf"])
        engine.enter_network()

    def start(self, name, *options, arguments=(), rights=(), allow_bpf=False):
        """Only root gets rights, so it replaces the manifest's user then."""
        user = "0" if rights else "{runAsUser}:{runAsGroup}".format(**self.set["template"]["spec"]["securityContext"])
        return self.engine.start(
            name, "--cap-drop=ALL", *(f"--cap-add={one}" for one in rights), f"--user={user}",
            "--security-opt=no-new-privileges", self.engine.seccomp(allow_bpf),
            f"--memory={self.spec['resources']['limits']['memory'].rstrip('i')}",
            f"--env=POLLIS_PASSWORD={PASSWORD}", f"--volume={self.config}:/etc/pollis:ro",
            f"--volume=data-{name}:/var/lib/pollis", *options, self.image, *arguments)

    def passes(self, pod, probe):
        return pod.passes(*self.spec[f"{probe}Probe"]["exec"]["command"])

    def await_ready(self, pod):
        wait_until(lambda: self.passes(pod, "readiness"), f"{pod.name} is ready", WAIT_S, every=0.5)


@pytest.fixture
def pods():
    with Podman() as engine:
        yield Pods(engine)


def connect(address):
    client = Connection((address, PORT), WAIT_S)
    client.call("AUTH", PASSWORD)
    return client


def ask(address, *words):
    with connect(address) as client:
        return client.call(*words)


def test_six_containers_pass_a_rolling_restart_without_a_client_error(pods):
    """Like a pod, each container returns with its volume and with a new address."""
    members = [pods.start(f"pollis-{i}") for i in range(pods.set["replicas"])]
    for pod in members:
        pods.await_ready(pod)
    first = [pod.address() for pod in members]
    members[0].run("redis-cli", "-a", PASSWORD, "--cluster", "create", "--cluster-yes",
                   *(f"{address}:{PORT}" for address in first), "--cluster-replicas", "1")
    for address, pod in zip(first, members):
        wait_until(lambda: b"cluster_state:ok" in ask(address, "CLUSTER", "INFO")
                   and ask(address, "CLUSTER", "NODES").count(b"slave") == 3, "the cluster is up", WAIT_S)
        pods.await_ready(pod)
    clients = [Counter((first[0], PORT), 1, ("INCR", key), password=PASSWORD)
               for key in "abc"]  # one key of each shard
    handovers = 0
    with running(*clients):
        for pod in reversed(members):
            go_on(clients)
            check(pod.stop() == 0, f"{pod.name} ends in order")
            handovers += "Redirecting clients" in pod.log()
            pod.remove()
            pods.await_ready(pods.start(pod.name))
            stays(lambda: pods.passes(pod, "readiness"), f"{pod.name} is ready",
                  pods.set["minReadySeconds"], every=2)
        go_on(clients)
    last = [pod.address() for pod in members]
    check(handovers == 3 and not set(first) & set(last), f"{handovers} handovers; {first}, {last}")
    report = members[0].run("redis-cli", "-a", PASSWORD, "--cluster", "check", f"{last[0]}:{PORT}")
    check(report.count("1 additional replica") == 3 and "3 keys in 3 masters" in report, report)


def test_a_published_port_the_probes_and_the_keeper(pods):
    pod = pods.start("one", f"--publish={NET}.1:{PORT}:{PORT}", rights=XDP_RIGHTS, allow_bpf=True,
                     arguments=["--cluster-enabled", "no", "--maxclients", "8"])
    pods.await_ready(pod)
    value = bytes(range(256)) * 4096
    for address in (pod.address(), f"{NET}.1"):
        with connect(address) as client:
            check(client.call("SET", address, value) == b"OK" and client.call("GET", address) == value,
                  f"a large value through {address}")
    with contextlib.ExitStack() as crowd:
        clients = [wait_until(lambda: crowd.enter_context(connect(pod_address)), "a place is free",
                              tolerate=(Refusal, Down)) for pod_address in [pod.address()] * 8]
        for _ in range(10):
            check("max number of clients" in pod.run(*pods.spec["livenessProbe"]["exec"]["command"]),
                  "the node is live at maxclients")
        podman("healthcheck", "run", pod.name)
        node = fields(clients[0].call("INFO", "server"))["process_id"]
        clients[0].call("SUBSCRIBE", "news")
        pod.passes("sh", "-c", f"kill -9 {node}")
        with pytest.raises(Down, match="reset"):
            clients[0].receive()
    check(pod.wait() == 128 + 9, "the container ends with the node's status")


def test_the_image_alone_serves_a_stranger_only_with_a_password(pods):
    """The command of the manual, without a configuration file."""
    pod = pods.engine.start("plain", pods.image)
    pods.await_ready(pod)
    stranger = ("redis-cli", "-h", pod.address())
    check("DENIED" in run(*stranger, "PING").stdout, "protected mode is on")
    check(pod.run("redis-cli", "CONFIG", "SET", "requirepass", PASSWORD) == "OK", "localhost works")
    check(ask(pod.address(), "SET", "key", "value") == b"OK", "the password admits a client")
    pod.run("redis-cli", "-a", PASSWORD, "CONFIG", "SET", "requirepass", "")
    check(pod.stop() == 0, "SIGTERM ends the container with status 0")
    podman("start", pod.name)
    pods.await_ready(pod)
    check(pod.run("redis-cli", "GET", "key") == "value", "the keys were saved")


def test_a_missing_right_is_named(pods):
    """Only older kernels need CAP_PERFMON."""
    demand = {"arguments": ["--interface", "eth0", "--xdp-mode", "native"]}
    for right in ("NET_ADMIN", "NET_RAW", "BPF", "IPC_LOCK"):
        pod = pods.start(right.lower(), "--ulimit=memlock=65536", rights=set(XDP_RIGHTS) - {right},
                         allow_bpf=True, **demand)
        check(pod.wait() == 1 and f"CAP_{right}" in pod.log(), f"without {right}: {pod.log()}")
    pod = pods.start("filtered", rights=XDP_RIGHTS, **demand)
    check(pod.wait() == 1 and "seccomp" in pod.log(), f"without bpf(): {pod.log()}")
