"""pollis-bench and scripts/bench run, and no reply is wrong, missing or an error. No speed is judged.

The node and the load generator share memory, so these tests need hugepages.
"""
import contextlib
import json
import os
import subprocess

import pytest

from lab import BUILD, ROOT, Hugepages, Processes, check, require, stock
from lab.vhost import Link, generator_command, node_command

pytestmark = pytest.mark.alone

SCRIPT_MB = 2048 + 256  # what scripts/bench reserves for its main table
NODE_MB, CLIENT_MB = 512, 256


@contextlib.contextmanager
def generator():
    """Starts a node, and yields a function that runs pollis-bench against it."""
    with Hugepages(NODE_MB + CLIENT_MB), Processes() as processes:
        link = Link(processes.folder)
        processes.serve("node", node_command(link.vhost(), NODE_MB, "--maxclients", 1000))
        yield lambda *options, **where: processes.run(
            generator_command(link.virtio(), CLIENT_MB, "--keys", 20000, *options, **where))


def check_run(bench, seconds, *options):
    out = bench("--json", "--seconds", str(seconds), *options)
    check(out.returncode == 0, f"{options}: status {out.returncode}: {out.stderr[-500:]}")
    run = json.loads(out.stdout)
    for name in ("errors", "wrong", "missing", "misses", "moved"):
        check(run[name] == 0, f"{options}: {name} is {run[name]}: {run['first_error']}")
    check(run["requests"] > 0 and run["rps"] > 0, f"{options}: {run['requests']} requests")
    check(run["p50_us"] <= run["p99_us"] <= run["p999_us"] <= run["max_us"], f"{options}: quantiles fall: {run}")
    check(run["cycles_per_request"] > 0 and run["packets_per_request"] > 0, f"{options}: no counters of the server: {run}")
    return run


def test_the_load_generator_checks_every_reply():
    with generator() as bench:
        check_run(bench, 1, "--load", "--mix", "1:1")
        check_run(bench, 0.5, "--pipeline", "16", "--value-size", "1-3000", "--load", "--mix", "3:1")
        rate = check_run(bench, 1, "--rate", "2000", "--connections", "8", "--load")
        check(rate["rps"] < 2100, f"open loop: asked for 2000 a second, got {rate['rps']}")
        check_run(bench, 0.5, "--load", "--fill", "RPUSH list {value}", "--keys", "300", "--command", "LRANGE list 0 299", "--reply", "array:300",
                  "--aside", "INCR count:{key}")
        refused = bench("--quiet", server="10.77.0.2:7000")
        check(refused.returncode == 1 and "refused" in refused.stderr, f"a closed port: {refused.stderr}")


@pytest.mark.long
@pytest.mark.parametrize("version", [stock.DEBIAN, *stock.CURRENT])
def test_a_shape_is_measured_beside_stock(tmp_path, version):
    """The script has no target for this shape, so only a wrong reply fails it."""
    require("dpdk-testpmd", "taskset")
    stock.find(version)
    path = tmp_path / "rows.json"
    with Hugepages(SCRIPT_MB):
        done = subprocess.run([f"{ROOT}/scripts/bench", "--stock", version, "--quick", "--only", "get-c64-p1-1024B", "--seconds", "0.2",
                               "--json", path], env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"peer: {version.replace('-', '-server ')}." in done.stdout
    [row] = json.loads(path.read_text(encoding="utf-8"))
    assert row["pollis_rps"] > 0 and row["redis_rps"] > 0 and row["macswap_pps"] > 0


def test_valkey_is_measured_beside_redis_by_default(tmp_path):
    require("dpdk-testpmd", "taskset")
    stock.find("valkey-9.1")
    path = tmp_path / "rows.json"
    with Hugepages(SCRIPT_MB):
        done = subprocess.run([f"{ROOT}/scripts/bench", "--quick", "--only",
                               "get-c64-p1-1024B", "--seconds", "0.2", "--json", path],
                              env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                              text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "peer: redis-server " in done.stdout and "peer: valkey-server 9.1." in done.stdout
    [row] = json.loads(path.read_text(encoding="utf-8"))
    assert all(row[name] > 0 for name in ("pollis_rps", "redis_rps", "valkey_rps", "macswap_pps"))
    assert row["valkey_ratio"] == pytest.approx(row["pollis_rps"] / row["valkey_rps"], abs=0.02)


@pytest.mark.long
def test_sync_replication_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    with Hugepages(SCRIPT_MB):
        done = subprocess.run([f"{ROOT}/scripts/bench", "lossless", "--rounds", "1",
                               "--seconds", "0.1", "--keys", "10000"],
                              env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                              text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.splitlines() if line.startswith("set-")]
    assert len(rows) == 3 and all(float(figure) > 0 for row in rows for figure in row[1:])


@pytest.mark.long
def test_the_cost_of_a_replica_is_measured():
    """Exit status 2 is a missed target, which is no failure here."""
    with Hugepages(SCRIPT_MB):
        done = subprocess.run([f"{ROOT}/scripts/bench", "stream", "--rounds", "1", "--seconds", "0.1"],
                              env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                              text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.splitlines() if line.startswith("set-")]
    assert len(rows) == 4 and all(float(figure) > 0 for row in rows for figure in row[1:])


@pytest.mark.long
def test_slot_migration_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    done = subprocess.run([f"{ROOT}/scripts/bench", "migration", "--rounds", "1",
                           "--megabytes", "20"], env={**os.environ, "POLLIS_BUILD": BUILD},
                          capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.splitlines() if line[:7] in ("pollis ", "valkey ")]
    assert len(rows) == 2 and all(float(figure) > 0 for row in rows for figure in row[1:])


@pytest.mark.long
def test_a_backup_is_measured_beside_valkey():
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    done = subprocess.run([f"{ROOT}/scripts/bench", "backup", "--rounds", "1", "--megabytes", "20"],
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    assert done.stdout.count("wanted: at most") == 6


@pytest.mark.long
def test_two_lcores_are_measured_beside_one():
    """A missed goal is no failure here. Only this test builds the program."""
    subprocess.run(["ninja", "-C", BUILD, "tests/bench/bench_lcores"], check=True)
    with Hugepages(SCRIPT_MB):
        done = subprocess.run([f"{ROOT}/scripts/bench", "lcores", "--build", BUILD,
                               "--rounds", "1", "--only", "get"],
                              capture_output=True, text=True, check=False)
    rows = [line.split() for line in done.stdout.splitlines() if line.startswith("uniform GET")]
    assert len(rows) == 2 and all(float(row[3]) > 0 for row in rows), done.stdout + done.stderr


@pytest.mark.long
def test_all_shapes_are_measured_beside_both_peers():
    """Exit status 2 is a missed target, which is no failure here."""
    for version in stock.CURRENT:
        stock.find(version)
    done = subprocess.run([f"{ROOT}/scripts/bench", "shapes", "--rounds", "1", "--passes", "1"],
                          env={**os.environ, "POLLIS_BUILD": BUILD}, capture_output=True,
                          text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split() for line in done.stdout.partition("ratio\n")[2].partition("\n\n")[0].splitlines()]
    assert len(rows) >= 170 and all(len(row) == 5 for row in rows)


@pytest.mark.long
def test_all_data_sets_are_measured_beside_both_peers():
    """Exit status 2 is a missed target, which is no failure here."""
    for version in stock.CURRENT:
        stock.find(version)
    done = subprocess.run([f"{ROOT}/scripts/bench", "memory", "--scale", "0.1"], env={**os.environ, "POLLIS_BUILD": BUILD},
                          capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split()[2:] for line in done.stdout.partition("restarted\n")[2].partition("\n\n")[0].splitlines()]
    assert len(rows) == 25 and all(len(row) == 6 and min(map(float, row)) > 0 for row in rows)
    assert done.stdout.count("; wanted: ") == 5


@pytest.mark.long
def test_all_jobs_are_measured_beside_both_peers():
    """Exit status 2 is a missed target, which is no failure here."""
    for version in stock.CURRENT:
        stock.find(version)
    done = subprocess.run([f"{ROOT}/scripts/bench", "jobs", "--scale", "0.1"], env={**os.environ, "POLLIS_BUILD": BUILD},
                          capture_output=True, text=True, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    rows = [line.split()[1:] for line in done.stdout.partition("ratio\n")[2].partition("\n\n")[0].splitlines()]
    assert [len(row) for row in rows] == [4] * 16 + [1, 2] and all(min(map(float, row)) > 0 for row in rows)
    assert done.stdout.count("; wanted: ") == 4


@pytest.mark.long
@pytest.mark.parametrize("command, verdicts", [
    ("bench production --keys 100000 --seconds 0.1 --rounds 1", 3),
    ("bench production --keys 100000 --seconds 0.1 --rounds 1 --deployed --loopback", 0)])
def test_a_deployed_node_is_measured_beside_valkey(command, verdicts):
    """Exit status 2 is a missed target, which is no failure here."""
    stock.find("valkey-9.1")
    with Hugepages(SCRIPT_MB):
        done = subprocess.run(f"{ROOT}/scripts/{command}".split(), capture_output=True, text=True,
                              env={**os.environ, "POLLIS_BUILD": BUILD}, check=False)
    assert done.returncode in (0, 2), done.stdout + done.stderr
    assert done.stdout.count("; wanted: ") == verdicts
