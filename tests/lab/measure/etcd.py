"""etcd on loopback, and h2load as its gRPC client. Debian has no load generator of etcd's own."""
from __future__ import annotations

import json
import pathlib
import re
import struct
import urllib.request
from collections.abc import Sequence

from lab.expect import check, wait_until
from lab.process import Processes

PROGRAMS = ("etcd", "h2load")
CLIENT_PORT, PEER_PORT = 7390, 7400
KEY, VALUE = b"k" * 16, b"v" * 64


def status(url: str) -> dict[str, dict[str, str]]:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{url}/v3/maintenance/status", b"{}", timeout=10) as reply:
        return dict(json.load(reply))


def start(processes: Processes, cores: Sequence[int]) -> str:
    """Starts a member on each core, and returns the URL of the leader."""
    peers = [f"http://127.0.0.1:{PEER_PORT + i}" for i in range(len(cores))]
    urls = [f"http://127.0.0.1:{CLIENT_PORT + i}" for i in range(len(cores))]
    for i, (core, peer, url) in enumerate(zip(cores, peers, urls)):
        processes.start(f"etcd{i}", [
            "taskset", "-c", core, "etcd", "--name", i, "--data-dir", f"{processes.folder}/etcd{i}",
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
            "--listen-client-urls", url, "--advertise-client-urls", url,
            "--initial-cluster", ",".join(f"{n}={at}" for n, at in enumerate(peers))])

    def leads(url: str) -> bool:
        said = status(url)
        return str(said.get("leader")) == said["header"]["member_id"]

    return wait_until(lambda: next(filter(leads, urls), ""), "etcd has a leader", 60,
                      tolerate=(OSError,))


def put(processes: Processes, url: str, core: int, shape: tuple[int, int],
        seconds: float) -> dict[str, float]:
    """Repeats one Put on shape[0] connections, with shape[1] calls at a time on each."""
    request = bytes([0x0a, len(KEY)]) + KEY + bytes([0x12, len(VALUE)]) + VALUE  # a PutRequest
    body, log = (pathlib.Path(processes.folder, name) for name in ("put.grpc", "put.log"))
    body.write_bytes(struct.pack(">BI", 0, len(request)) + request)
    log.unlink(missing_ok=True)
    before = int(status(url)["header"]["revision"])
    done = processes.run([
        "taskset", "-c", core, "h2load", "-c", shape[0], "-m", shape[1], "-d", body,
        "-D", f"{seconds * 1000:.0f}ms", "-H", "content-type: application/grpc", "-H", "te: trailers",
        f"--log-file={log}", f"{url}/etcdserverpb.KV/Put"])
    rate = re.search(r"^finished in .*, ([\d.]+) req/s", done.stdout, re.M)
    check(rate and log.exists(), f"h2load failed: {done.stdout[-1500:]}{done.stderr[-1500:]}")
    assert rate
    rows = [line.split("\t") for line in log.read_text().splitlines()]
    latencies = sorted(float(row[2]) for row in rows if row[1] == "200")
    # gRPC reports errors in trailers, which h2load does not read.
    stored = int(status(url)["header"]["revision"]) - before
    check(0 < len(latencies) <= stored, f"etcd answered {len(latencies)} calls, and stored {stored}")
    return {"rps": float(rate[1]), "p50_us": latencies[len(latencies) // 2],
            "p99_us": latencies[len(latencies) * 99 // 100]}
