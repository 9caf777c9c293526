"""A node as DPDK's own tools see it: dpdk-telemetry.py reads /pollis/..., and app/tools/slots the ownership table."""
import json
import re
import subprocess
import tempfile

from lab import ROOT, Node, check, require

TELEMETRY = "/usr/bin/dpdk-telemetry.py"
SLOT_COUNT = 16384


def ask(lab, command):
    out = subprocess.run([TELEMETRY, "-f", lab.name], input=f"{command}\nquit\n", capture_output=True, text=True, check=True, timeout=20).stdout
    answers = [line[line.index("{"):] for line in out.splitlines() if f'"{command.split(",")[0]}"' in line and "{" in line]
    if answers:
        return next(iter(json.loads(answers[-1]).values()))
    found = re.search(r"\{\s*\"" + re.escape(command.split(",")[0]) + r"\".*\}", out, re.S)
    check(found, f"no answer to {command}: {out}")
    return next(iter(json.loads(found.group(0)).values()))


def check_telemetry(lab):
    for _ in range(20):
        lab.cli("SET", "k", "v")
    info = ask(lab, "/pollis/info")
    check(info["port"] == 6379 and info["mode"] == "cluster" and info["data_lcores"] >= 1, info)
    check(0 < info["data_mbufs_in_use"] <= info["data_mbufs"], info)
    lcores = ask(lab, "/pollis/lcores")
    check(len(lcores) == info["data_lcores"] and sum(d["calls"] for d in lcores.values()) >= 20, lcores)
    check(all(d["turns"] > 0 and d["busy_per_mille"] <= 1000 for d in lcores.values()), lcores)
    connections = ask(lab, "/pollis/connections")
    check(sum(d["accepted"] for d in connections.values()) >= 20, connections)
    drops = ask(lab, "/pollis/drops")
    told = {k[len("drop_"):]: v for k, v in lab.dpdk().items() if k.startswith("drop_")}
    check(set(told) <= set(drops), f"INFO names drops that telemetry does not: {set(told) - set(drops)}")
    # A connection to a port where nobody listens is a counted refusal.
    before = drops["no_listener"]
    subprocess.run(["redis-cli", "-h", "10.77.0.2", "-p", "7", "PING"], capture_output=True, check=False, timeout=10)
    check(ask(lab, "/pollis/drops")["no_listener"] > before, "a refused connection is not counted")


def slots(lab):
    return subprocess.run([f"{ROOT}/app/tools/slots", "--file-prefix", lab.name], capture_output=True, text=True, check=False, timeout=20)


def check_slots(lab):
    check(f"0 of {SLOT_COUNT} slots" in slots(lab).stdout, slots(lab).stdout + slots(lab).stderr)
    lab.cli("CLUSTER", "ADDSLOTSRANGE", "0", "99", "200", "200")
    # Every second slot: more ranges than one answer holds.
    lab.cli("CLUSTER", "ADDSLOTS", *(str(s) for s in range(1000, 2000, 2)))
    out = slots(lab).stdout
    check(re.search(r"^ +0-99 +local", out, re.M) and re.search(r"^ +200-200 +local", out, re.M), out)
    check(f"601 of {SLOT_COUNT} slots" in out, out[-200:])
    check(slots(lab).returncode == 0, "app/tools/slots fails")


def test_telemetry_and_scripts_slots_show_the_node():
    require(TELEMETRY)
    with tempfile.TemporaryDirectory() as folder, Node("--cluster-enabled", "yes", "--dir", folder) as lab:
        check_telemetry(lab)
        check_slots(lab)
