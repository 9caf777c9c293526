"""Injects random faults into three live shards of two nodes, and checks the clients'
history for consistency.

Nodes are killed and restarted, stopped and continued, cut off in one or both directions and failed
over by hand, while clients write (each write followed by WAIT 1) and read. The invariants are
listed in tests/lab/chaos/history.py: nothing that was acknowledged is lost, no read goes back in
time while one node is the primary, members of a shard are equal at the end; and after every fault
the cluster has recovered within 30 s.

--hand-back N instead: no faults but N rounds of CLUSTER FAILOVER to the replica and back at every
shard, where clients may meet no error but redirections, and where nothing that was answered OK may
be lost, waited for or not.

--addresses gives each shard a service address. Its clients return there after each error, and after
every fault each shard's primary must hold it, alone.

Needs root, /dev/net/tun, build/release (scripts/build) and, for --stock, redis-server. It removes
everything that it created.
Exit status: 0 on success. Otherwise 1: the seed, the violation and the key's history are printed,
and the logs are kept in build/.
"""
from __future__ import annotations

import argparse
import os
import pathlib
import shutil
import sys
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from lab import Cluster
    from lab.chaos.history import Violation

ROOT = pathlib.Path(__file__).resolve().parents[3]
SHOWN = 3


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/lab chaos", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--seed", type=int, default=None, help="default: from the clock; it is printed")
    parser.add_argument("--stock", choices=("none", "half", "replicas"), default="none",
                        help="half: one primary and one replica are redis-servers, and one shard is all Pollis; "
                             "replicas: all initial replicas are redis-servers")
    parser.add_argument("--version", default="redis-7.0", help="version of the stock nodes: redis-7.0, redis-7.4, redis-8.8 or valkey-9.1")
    parser.add_argument("--restarts", action="store_true",
                        help="also kill Pollis primaries and start them again within the node timeout")
    parser.add_argument("--pace", type=float, default=1, metavar="FACTOR",
                        help="clients pause this many times longer between requests, for a busy machine")
    parser.add_argument("--lcores", type=int, choices=(1, 3), default=1, help="data lcores of each Pollis node")
    parser.add_argument("--faults", metavar="KIND,KIND", help="only these kinds (tests/lab/chaos/run.py)")
    parser.add_argument("--hand-back", type=int, metavar="N", help="rounds of manual failovers to the replica and back")
    parser.add_argument("--addresses", action="store_true", help="each shard has a service address")
    options = parser.parse_args()
    if options.addresses and options.stock != "none":
        parser.error("--addresses excludes --stock")
    return options


PAIRS: dict[str, list[tuple[int | str, int | str]]] = {
    "none": [(1, 2), (3, 4), (5, 6)],
    "half": [(1, "r1"), ("r2", 2), (3, 4)],
    "replicas": [(1, "r1"), (2, "r2"), (3, "r3")],
}


def keep_logs(lab: Cluster, seed: int) -> pathlib.Path:
    """Every node's log, and what it says now."""
    kept = ROOT / "build" / f"chaos-{seed}"
    shutil.rmtree(kept, ignore_errors=True)
    kept.mkdir(parents=True)
    for path in pathlib.Path(lab.folder).glob("*.log"):
        shutil.copy(path, kept)
    for who in lab.everybody():
        words = [] if lab.processes[who].poll() is not None or who in lab.frozen else [
            lab.cli(who, *question) for question in (("INFO",), ("CLUSTER", "NODES"), ("CLIENT", "LIST"), ("INFO", "dpdk"))]
        (kept / f"{who}.says").write_text("\n\n".join(words))
    return kept


def show(violation: Violation, begun: float) -> None:
    print(f"{violation.rule} {violation.key}: {violation.what}")
    for op in violation.operations:
        words = [type(op).__name__.lower(), str(op.version)]
        if hasattr(op, "begin"):
            words = [f"{op.begin - begun:9.4f} to {op.end - begun:9.4f}"] + words
        words += [str(getattr(op, name)) for name in ("outcome", "reign", "member") if getattr(op, name, None)]
        print("    " + "  ".join(words))


def main() -> int:
    options = arguments()
    seed = options.seed if options.seed is not None else int(time.time()) & 0xffffff
    os.environ["POLLIS_SHAPE"] = "one" if options.lcores == 1 else "three"
    from lab import Cluster, Routers
    from lab.chaos.address_faults import Switch
    from lab.chaos.members import OPTIONS
    from lab.chaos.run import Run, Unhealed
    from lab.service_cluster import service_of
    pairs = PAIRS[options.stock]
    ours = sum(isinstance(who, int) for pair in pairs for who in pair)
    print(f"chaos: seed {seed}, stock {options.stock} ({options.version}), {options.lcores} data lcores", flush=True)
    services = [service_of(shard) for shard in range(len(pairs)) if options.addresses]
    directives = {who: ["--service-address", ip] for (ip, _), pair in zip(services, pairs) for who in pair}
    with Cluster(ours, stock=6 - ours, options=OPTIONS, network=Switch if services else Routers, version=options.version,
                 own_options=lambda who: directives.get(who, ())) as lab:
        run = Run(lab, pairs, seed, only=options.faults.split(",") if options.faults else None, strict=options.hand_back is not None,
                  restarts=options.restarts, pace=options.pace, services=services)
        try:
            run.begin()
            if options.hand_back is not None:
                run.hand_back(options.hand_back)
            else:
                run.faults(options.seconds)
            violations = run.finish()
        except (AssertionError, Unhealed) as e:
            print(f"chaos: FAILED: seed {seed}: {e}\nlogs: {keep_logs(lab, seed)}")
            return 1
        for violation in violations[:SHOWN]:
            show(violation, run.begun)
        if violations:
            print(f"chaos: FAILED: seed {seed}: {len(violations)} violations\nlogs: {keep_logs(lab, seed)}")
            return 1
        print(f"chaos: seed {seed}: {run.summary()}")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("chaos: interrupted; all nodes were stopped")
