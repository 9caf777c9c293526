"""pollis-bench and scripts/bench run, and no reply is wrong, missing or an error. No speed is judged.

The node and the load generator share memory, so these tests need hugepages.
"""
import contextlib
import json
import os
import subprocess
import sys

import pytest

from lab import BUILD, ROOT, Hugepages, Missing, check, process, require, stock

pytestmark = pytest.mark.alone

SCRIPT_MB = 2048 + 256  # what scripts/bench reserves for its main table
NODE_MB, CLIENT_MB = 512, 256
CORES = (0, 1) if (os.cpu_count() or 1) > 1 else (0, 0)


def eal(core, megabytes, vdev):
    return ["--lcores", f"0@{CORES[0]},1@{core}", "--in-memory", "--single-file-segments", "-m", str(megabytes), "--no-pci",
            "--no-telemetry", "--vdev", vdev]


@contextlib.contextmanager
def hugepages(megabytes):
    with Hugepages(megabytes) as there:
        if not there:
            raise Missing(f"{megabytes} MB of hugepages cannot be reserved")
        yield


class VhostNode:
    def __init__(self, folder):
        self.log_path = f"{folder}/node.log"
        self.socket = f"{folder}/node.sock"

    def __enter__(self):
        self.node = process.start_server([f"{BUILD}/app/pollis"] + eal(CORES[1], NODE_MB, f"net_vhost0,iface={self.socket}") +
                                         ["--", "--ip", "10.77.0.2/24", "--maxclients", "1000", "--save", ""], self.log_path)
        process.await_line(self.node, self.log_path, process.READY)
        return self

    def __exit__(self, *_):
        process.end(self.node)

    def bench(self, *options, server="10.77.0.2"):
        vdev = f"net_virtio_user0,path={self.socket},mac=02:00:00:00:00:01"
        return subprocess.run(
            [f"{BUILD}/app/bench/pollis-bench"] + eal(CORES[0], CLIENT_MB, vdev) +
            ["--", "--ip", "10.77.0.1/24", "--server", server, "--keys", "20000", *options],
            capture_output=True, text=True, timeout=60, check=False)


def check_run(node, seconds, *options):
    out = node.bench("--json", "--seconds", str(seconds), *options)
    check(out.returncode == 0, f"{options}: status {out.returncode}: {out.stderr[-500:]}")
    run = json.loads(out.stdout)
    for name in ("errors", "wrong", "missing", "misses", "moved"):
        check(run[name] == 0, f"{options}: {name} is {run[name]}: {run['first_error']}")
    check(run["requests"] > 0 and run["rps"] > 0, f"{options}: {run['requests']} requests")
    check(run["p50_us"] <= run["p99_us"] <= run["p999_us"] <= run["max_us"], f"{options}: quantiles fall: {run}")
    check(run["cycles_per_request"] > 0 and run["packets_per_request"] > 0, f"{options}: no counters of the server: {run}")
    return run


def test_the_load_generator_checks_every_reply(tmp_path):
    with hugepages(NODE_MB + CLIENT_MB), VhostNode(tmp_path) as node:
        check_run(node, 1, "--load", "--mix", "1:1")
        check_run(node, 0.5, "--pipeline", "16", "--value-size", "1-3000", "--load", "--mix", "3:1")
        rate = check_run(node, 1, "--rate", "2000", "--connections", "8", "--load")
        check(rate["rps"] < 2100, f"open loop: asked for 2000 a second, got {rate['rps']}")
        check_run(node, 0.5, "--load", "--fill", "RPUSH list {value}", "--keys", "300", "--command", "LRANGE list 0 299", "--reply", "array:300",
                  "--aside", "INCR count:{key}")
        refused = node.bench("--quiet", server="10.77.0.2:7000")
        check(refused.returncode == 1 and "refused" in refused.stderr, f"a closed port: {refused.stderr}")


@pytest.mark.parametrize("version", [
    stock.DEBIAN, *(pytest.param(version, marks=pytest.mark.long) for version in stock.CURRENT)])
def test_a_shape_is_measured_beside_stock(tmp_path, version):
    """The script has no target for this shape, so only a wrong reply fails it."""
    require("dpdk-testpmd", "taskset")
    stock.find(version)
    path = tmp_path / "rows.json"
    with hugepages(SCRIPT_MB):
        done = subprocess.run([sys.executable, f"{ROOT}/scripts/bench", "--stock", version, "--quick", "--only", "get-c64-p1-1024B", "--seconds", "0.2",
                               "--json", path], env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"peer: {version.replace('-', '-server ')}." in done.stdout
    [row] = json.loads(path.read_text(encoding="utf-8"))
    assert row["pollis_rps"] > 0 and row["redis_rps"] > 0 and row["macswap_pps"] > 0


def test_valkey_is_measured_beside_redis_by_default(tmp_path):
    require("dpdk-testpmd", "taskset")
    stock.find("valkey-9.1")
    path = tmp_path / "rows.json"
    with hugepages(SCRIPT_MB):
        done = subprocess.run([sys.executable, f"{ROOT}/scripts/bench", "--quick", "--only",
                               "get-c64-p1-1024B", "--seconds", "0.2", "--json", path],
                              env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                              text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "peer: redis-server " in done.stdout and "peer: valkey-server 9.1." in done.stdout
    [row] = json.loads(path.read_text(encoding="utf-8"))
    assert row["redis_rps"] > 0 and row["valkey_rps"] > 0
    assert row["valkey_ratio"] == pytest.approx(row["pollis_rps"] / row["valkey_rps"], abs=0.02)


@pytest.mark.long
def test_sync_replication_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    with hugepages(SCRIPT_MB):
        done = subprocess.run([sys.executable, f"{ROOT}/scripts/bench-lossless", "--rounds", "1",
                               "--seconds", "0.1", "--keys", "10000"],
                              env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                              text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.splitlines() if line.startswith("set-")]
    assert len(rows) == 3 and all(float(figure) > 0 for row in rows for figure in row[1:])


@pytest.mark.long
def test_slot_migration_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    done = subprocess.run([sys.executable, f"{ROOT}/scripts/bench-migration", "--rounds", "1",
                           "--megabytes", "20"], env={**os.environ, "POLLIS_BUILD": BUILD},
                          capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.splitlines() if line[:7] in ("pollis ", "valkey ")]
    assert len(rows) == 2 and all(float(figure) > 0 for row in rows for figure in row[1:])


@pytest.mark.long
def test_two_lcores_are_measured_beside_one():
    """A missed goal is no failure here. Only this test builds the program."""
    subprocess.run(["ninja", "-C", BUILD, "tests/bench/bench_lcores"], check=True)
    with hugepages(SCRIPT_MB):
        done = subprocess.run([sys.executable, f"{ROOT}/scripts/bench-lcores", "--build", BUILD,
                               "--rounds", "1", "--only", "get"],
                              capture_output=True, text=True, check=False)
    rows = [line.split() for line in done.stdout.splitlines() if line.startswith("uniform GET")]
    assert len(rows) == 2 and all(float(row[3]) > 0 for row in rows), done.stdout + done.stderr
