#!/usr/bin/python3
"""usage: tests/bench/train.py BUILD

Runs the instrumented node of BUILD (meson's b_pgo=generate) under a mixed load, so that the next
build (b_pgo=use) knows which code is hot. It needs no privileges, hugepages or network. The DPDK
port is a link in shared memory, whose other end is a load generator or a second node.
The package build runs this file, so it uses only the standard library, the shapes and openssl.
"""
import contextlib
import itertools
import os
import pathlib
import random
import secrets
import shlex
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from bench.shape_inputs import NAMED, commands
from bench.shape_list import Shape
from bench.shape_work import FAMILIES

CORES = sorted(os.sched_getaffinity(0))
PATIENCE_S = 300
ELEMENTS_MAX = 50000  # of a shape's large collection
NODE_IP, PEER_IP, CLIENT_IP = "10.77.0.2", "10.77.0.3", "10.77.0.1"
OPEN = "--protected-mode no"
VHOST, VIRTIO = "net_vhost0,iface=wire", "net_virtio_user0,path=wire,mac=02:00:00:00:00:0"
TLS = f"--server {NODE_IP}:6380 --tls --cert cert --key key --cacert cert"
DEPLOYED = ("--cluster-enabled yes --appendonly yes --maxmemory 48mb --maxmemory-policy allkeys-lru "
            "--tls-port 6380 --tls-cert-file ../cert --tls-key-file ../key --tls-ca-cert-file ../cert")
CACHE = "--get 'GET app:{key}' --set 'SET app:{key} {value}' --keys 300000 --zipf 0.8 --value-size 20-400"
SESSIONS = "--get 'GET tmp:{key}' --set 'SET tmp:{key} {value} PX 300' --keys 100000000 --value-size 50-300"
# {k} is a hash tag, {n} a number and {v} a value.
APPLICATION = """SET app:s{k} {v}; GET app:s{k}; SET tmp:{n}{k} {v} EX 1; SETEX app:t{k} 60 {v}; TTL app:t{k}
    MSET app:a{k} {v} app:b{k} {n}; MGET app:a{k} app:b{k} app:none{k}; EXISTS app:a{k}; DEL app:b{k}
    SET app:lock{k} {n} NX PX 50; MULTI; INCR app:n{k}; EXPIRE app:n{k} 60; EXEC; PING
    HSET app:h{k} f{n} {n} name x; HGET app:h{k} f{n}; HINCRBY app:h{k} count 1; HMGET app:h{k} name f1
    HSET app:u{k} name {v} age {n}; HGETALL app:u{k}; HDEL app:u{k} age
    LPUSH app:l{k} {v}; RPUSH app:l{k} {n}; LRANGE app:l{k} 0 9; LPOP app:l{k}
    SADD app:m{k} m{n}; SISMEMBER app:m{k} m7; SADD app:i{k} {n}; SREM app:i{k} 7
    ZADD app:z{k} {n} m{n}; ZINCRBY app:z{k} 1.5 m7; ZSCORE app:z{k} m{n}; ZRANGE app:z{k} 0 9 WITHSCORES
    XADD app:x{k} MAXLEN ~ 200 * event {v}; XRANGE app:x{k} - + COUNT 3; PUBLISH news {v}
    EVAL return(redis.call('incr',KEYS[1])) 1 app:e{k}""".replace("\n", ";")
# The compiler optimises a branch that never runs for size. These are the other operators and
# directions of loops that the shapes use.
VARIANTS = """BITOP AND out a b; BITOP XOR out a b; BITOP NOT out a
    LPUSH list first; LREM list -1 first""".replace("\n", ";")


class Failure(Exception):
    pass


def eal(device: str, megabytes: int, *cores: int) -> str:
    lcores = ",".join(f"{lcore}@{core}" for lcore, core in enumerate((CORES[0], *cores)))
    return (f"--lcores {lcores} --no-huge -m {megabytes} --no-pci --no-shconf --no-telemetry "
            f"--vdev {shlex.quote(device.replace('=wire', '=' + os.path.abspath('wire')))} --")


class Client:
    def __init__(self, link: socket.socket) -> None:
        link.settimeout(PATIENCE_S)
        self.link, self.replies = link, link.makefile("rb")

    def reply(self) -> bytes:
        line = self.replies.readline()
        if line[:1] in (b"", b"-"):
            raise Failure(f"the node answered {line!r}")
        if line[:1] == b"*":
            return b"".join([self.reply() for _ in range(int(line[1:]))])
        return self.replies.read(int(line[1:]) + 2) if line[:1] == b"$" and line[1:2] != b"-" else line

    def call(self, line: str) -> bytes:
        """Sends commands that ';' separates as one pipeline, and returns the last reply."""
        return self.send([command.encode().split() for command in line.split(";")])

    def send(self, requests: list[list[bytes]]) -> bytes:
        self.link.sendall(b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(w), w) for w in words)
                                   for words in requests))
        return [self.reply() for _ in requests][-1]

    def send_all(self, requests: Iterable[list[bytes]]) -> None:
        left = iter(requests)
        while some := list(itertools.islice(left, 16)):
            self.send(some)

    def run_shape(self, shape: Shape) -> None:
        """Runs a fifth of its requests, on smaller collections."""
        self.call("FLUSHALL")
        for seed, (count, request) in enumerate(shape.fill, 1):
            most = ELEMENTS_MAX // max(request.count("{next}"), 1)
            self.send_all(commands(shape, request, min(count, most), NAMED, seed))
        dump = {b"@dump": self.call("DUMP key:0")[:-2]} if "@dump" in shape.request else {}
        self.send_all(commands(shape, shape.request, shape.requests // 5 + 1, NAMED | dump, 0, ELEMENTS_MAX))

    def await_text(self, command: str, text: str) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while text.encode() not in self.call(command):
            if time.monotonic() > deadline:
                raise Failure(f"{command} does not show {text}")
            time.sleep(0.05)

    def run_application(self) -> None:
        """A few keys get most requests, so that collections have all encodings."""
        draw = random.Random(1)
        for _ in range(2000):
            self.call(APPLICATION.format(k=f"{{{int(draw.paretovariate(0.6))}}}", n=draw.randrange(10000),
                                         v="v" * draw.randint(1, 120)))
        for _ in range(2000):
            self.call(";".join(f"SET app:{draw.randrange(20000)} {'v' * draw.choice((30, 90, 250, 900))}"
                               for _ in range(draw.randint(1, 24))))


class Training:
    def __init__(self, build: str) -> None:
        self.build = os.path.abspath(build)

    @contextlib.contextmanager
    def node(self, name: str, options: str) -> Iterator[Client]:
        os.makedirs(name, exist_ok=True)
        argv = [f"{self.build}/app/pollis", *shlex.split(options), "--unixsocket", "socket", "--save", "",
                "--idle-mode", "adaptive", "--repl-diskless-sync-delay", "0"]
        with (open(f"{name}.log", "wb") as log, socket.socket(socket.AF_UNIX) as link,
              subprocess.Popen(argv, cwd=name, stdout=log, stderr=log) as process):
            try:
                deadline = time.monotonic() + PATIENCE_S
                while link.connect_ex(f"{name}/socket") != 0:
                    if process.poll() is not None or time.monotonic() > deadline:
                        raise Failure(f"the node '{name}' has not started")
                    time.sleep(0.05)
                yield Client(link)
                link.sendall(b"SHUTDOWN NOSAVE NOW\r\n")
                if process.wait(PATIENCE_S) != 0:  # it writes its profile when it ends
                    raise Failure(f"the node '{name}' ended with status {process.returncode}")
            finally:
                process.kill()

    def first_node(self, name: str, options: str, lcores: int = 1) -> contextlib.AbstractContextManager[Client]:
        pathlib.Path("wire").unlink(missing_ok=True)
        return self.node(name, f"{eal(VHOST, 768, *[CORES[-1]] * lcores)} --ip {NODE_IP}/24 {OPEN} {options}")

    def second_node(self, name: str, options: str) -> contextlib.AbstractContextManager[Client]:
        return self.node(name, f"{eal(VIRTIO + '3', 768, CORES[0])} --ip {PEER_IP}/24 {OPEN} {options}")

    def load(self, requests: int, options: str) -> None:
        """The generator shares objects with the node, so its own profile is discarded."""
        arguments = (f"{eal(VIRTIO + '1', 256, CORES[0])} --ip {CLIENT_IP}/24 --server {NODE_IP} --quiet "
                     f"--connections 48 --keys 30000 --key-size 24 --warm-up 0 --requests {requests} {options}")
        done = subprocess.run([f"{self.build}/app/bench/pollis-bench", *shlex.split(arguments)], text=True,
                              capture_output=True, timeout=PATIENCE_S, check=False,
                              env={**os.environ, "GCOV_PREFIX": os.path.abspath("discarded")})
        if done.returncode != 0 or "first error" in done.stdout:
            raise Failure(f"the load {options} failed:\n{done.stdout}{done.stderr}")

    def standalone(self) -> None:
        with self.first_node("standalone", "") as node:
            self.load(200000, "--value-size 8-200 --load --mix 3:1")
            self.load(600000, "--value-size 8-200 --mix 2:1 --pipeline 12")
            self.load(100000, "--value-size 200-2000 --key-size 16 --load --mix 2:1 --pipeline 3")
            self.load(4000, "--value-size 5000-150000 --keys 200 --connections 12 --load --mix 1:1")
            with self.second_node("source", "") as source:
                source.run_application()
                node.call(f"REPLICAOF {PEER_IP} 6379")
                node.await_text("INFO replication", "master_link_status:up")
                source.run_application()

    def cluster(self) -> None:
        with self.first_node("primary", DEPLOYED) as node:
            node.await_text("INFO persistence", "\nloading:0")
            node.call("CLUSTER ADDSLOTSRANGE 0 16383; ACL SETUSER default resetkeys ~job:* ~tmp:* ~app:*")
            node.await_text("CLUSTER INFO", "cluster_state:ok")
            self.load(100000, f"{SESSIONS} --mix 1:9 --connections 300 {TLS}")
            self.load(100000, f"{CACHE} --load --mix 4:1 --pipeline 4")
            self.load(150000, f"{CACHE} --mix 4:1 --connections 300 {TLS}")
            with self.second_node("replica", "--cluster-enabled yes") as replica:
                name = node.call("CLUSTER MYID").decode().strip()
                replica.call(f"CLUSTER MEET {NODE_IP} 6379")
                replica.await_text("CLUSTER SLOTS", name)
                replica.call(f"CLUSTER REPLICATE {name}")
                replica.await_text("INFO replication", "master_link_status:up")
                node.run_application()

    def families(self) -> None:
        with self.first_node("families", "") as node:
            for shape in itertools.chain(*FAMILIES.values()):
                node.run_shape(shape)
            node.call("FLUSHALL; SETRANGE a 100000 x; SETRANGE b 100000 y; RPUSH list "
                      + " ".join(secrets.token_hex(10) for _ in range(1000)))
            for _ in range(200):
                node.call(VARIANTS)

    def two_lcores(self) -> None:
        with self.first_node("lcores", "", lcores=2):
            self.load(50000, "--value-size 1-200 --load --mix 4:1 --connections 200")
            self.load(150000, "--value-size 1-200 --mix 2:1 --pipeline 7")

    def kernel_sockets(self) -> None:
        """Other users of the machine can reach this node, so it has a password."""
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = free.getsockname()
        password = secrets.token_hex()
        pathlib.Path("kernel.conf").write_text(f"bind 127.0.0.1\nport {address[1]}\nrequirepass {password}\n")
        with self.node("kernel", "../kernel.conf --appendonly yes") as node:
            node.call(f"AUTH {password}")
            node.await_text("INFO persistence", "\nloading:0")
            for size in (20, 100, 500, 50000) * 20:
                with socket.create_connection(address) as link:
                    client = Client(link)
                    for command in (f"AUTH {password}", *(f"SET key {'v' * size}", "GET key", "GET none") * 30):
                        client.call(command)
            node.run_application()
            node.call("SAVE")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    training = Training(sys.argv[1])
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["RUNTIME_DIRECTORY"] = folder  # for EAL
        try:
            subprocess.run("openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
                           "-subj /CN=training -out cert -keyout key".split(), check=True, capture_output=True)
            for part in (training.standalone, training.cluster, training.families, training.two_lcores,
                         training.kernel_sockets):
                print(f"train: {part.__name__}", flush=True)
                part()
        except (Failure, OSError, subprocess.SubprocessError) as failure:
            for log in pathlib.Path().glob("*.log"):
                print(f"{log}:", *log.read_text(errors="replace").splitlines()[-5:], sep="\n  ", file=sys.stderr)
            sys.exit(f"train: error: {failure}. scripts/package --no-pgo builds without training.")


if __name__ == "__main__":
    main()
