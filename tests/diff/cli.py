"""Send the same random commands to stock servers and to a node, and compare the replies byte for
byte.

    node on a tap <-- RESP2, RESP3 --> this program <-- RESP2, RESP3 --> stock servers on 127.0.0.1
                    all inside a network namespace of their own

With --stock all, a reply must equal that of Valkey 9.1 and Redis 8.8 where these two agree, and
otherwise that of any of the three versions. Calls with a known difference (tests/diff/known.py) are
then left out, and --known checks that each of these differences still exists.

Every command that the node has takes part, with options, wrong numbers and kinds of arguments, edge
numbers and expiry; then malformed requests, on connections of their own. The exceptions are in
tests/diff/compare.py, each with its reason. Needs root.
With --together it is several clients at a time, which block, watch, subscribe and kill one another;
all that each receives is compared (tests/diff/together.py).
The last line is "N calls, N differences"; exit status 1 if there are any, with the seed to run
again.
"""
from __future__ import annotations

import argparse
import contextlib
import pathlib
import sys
import tempfile
from collections.abc import Iterator, Sequence

import examples
import verdict
from known import FIXED, FIXED_IN_CLUSTER, INTENDED, KNOWN, STOCK_BUGS, matcher
from lab import NODE_IP, PORT, Missing, Node, process, stock, wait_until
from sequential import ANY, Diff
from stalled import Stalled
from together import Together
from wire import Address, Wire

LOG_MAX = 6000  # characters of the log of a stock server that has crashed


@contextlib.contextmanager
def stock_server(program: str, port: int, directives: Sequence[str]) -> Iterator[Address]:
    """Run a stock server on the loopback of the current namespace."""
    with tempfile.TemporaryDirectory(prefix="pollis-diff-") as folder:
        server = process.start_server([program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", folder, *directives],
                                      f"{folder}/log")
        try:
            process.await_line(server, f"{folder}/log", process.READY)
            yield "127.0.0.1", port
        except SystemExit:
            if server.poll() is not None:
                print(f"{program} has ended. Its log:\n{pathlib.Path(folder, 'log').read_text('utf-8', 'replace')[:LOG_MAX]}")
            raise
        finally:
            process.end(server)


def give_all_slots(servers: Sequence[Address]) -> None:
    """Make each server a cluster of its own."""
    wires = [Wire(server) for server in servers]
    for wire in wires:
        wire.call(b"CLUSTER", b"ADDSLOTSRANGE", b"0", b"16383")
    wait_until(lambda: all(b"cluster_state:ok" in wire.call(b"CLUSTER", b"INFO") for wire in wires), "the clusters are ok")
    for wire in wires:
        wire.close()


def compare(options: argparse.Namespace, stocks: dict[str, Address], node: Address) -> int:
    if options.cluster:
        give_all_slots([*stocks.values(), node])
    if options.known:
        wrong = sum(examples.replay([known for known in entries if known.example], stocks, node, differ)
                    for entries, differ in ((KNOWN + INTENDED, True), (FIXED, False)))
        print(f"{len(KNOWN)} known differences, {len(STOCK_BUGS)} bugs of stock, {len(FIXED)} fixed, {wrong} in the wrong list")
        return 1 if wrong else 0
    kind: type[Stalled | Together | Diff] = Stalled if options.stalled else Together if options.together else Diff
    diff = kind(options, stocks, node)
    differences = diff.run()
    print(f"{diff.calls} calls, {differences} differences")
    return 1 if differences or not diff.calls else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/lab diff", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--calls", type=int, default=20000, help="number of calls (default 20000)")
    parser.add_argument("--seconds", type=float, default=0, help="time limit in seconds (default: no limit)")
    parser.add_argument("--differences", type=int, default=20, help="stop after this many differences (default 20)")
    judges = parser.add_mutually_exclusive_group()
    judges.add_argument("--stock", action="append", choices=[*stock.VERSIONS, "all"], metavar="VERSION",
                        help=f"{', '.join(stock.VERSIONS)}, or all: {', '.join(verdict.ALL)}; may be repeated (default {stock.DEBIAN})")
    judges.add_argument("--beside", metavar="PROGRAM", help="compare with this server program, using the commands of its version")
    judges.add_argument("--known", action="store_true", help="replay the examples of the known differences; fail if one is in the wrong list")
    parser.add_argument("--send-known", action="store_true", help="do not leave out the calls that have a known difference")
    parser.add_argument("--only", default=ANY, metavar="REGEX", help="send only matching commands, without transactions or malformed requests")
    parser.add_argument("--together", action="store_true", help="run scenarios with several concurrent clients")
    parser.add_argument("--stalled", action="store_true", help="send inline, wide, queued and malformed requests to busy and paused servers")
    parser.add_argument("--cluster", action="store_true", help="run every server in cluster mode with all slots, and put hash tags in keys and patterns")
    parser.add_argument("--no-progress", dest="progress", action="store_false")
    options = parser.parse_args()
    versions = verdict.ALL if options.known else verdict.versions(options.stock)
    programs = {pathlib.Path(options.beside).name: options.beside} if options.beside else {version: stock.find(version).server for version in versions}
    of_debian = FIXED + [known for known in INTENDED if known.in_debian]
    differences = KNOWN + INTENDED if set(programs) & set(stock.CURRENT) else of_debian if stock.DEBIAN in programs else []
    if options.together and stock.DEBIAN in programs:  # one server must agree with a whole scenario
        differences = KNOWN + INTENDED + FIXED
    if options.cluster and stock.DEBIAN in programs and not set(programs) >= set(stock.CURRENT):
        differences = differences + FIXED_IN_CLUSTER
    options.is_left_out = matcher([] if options.send_known else differences)
    directives = ["--enable-debug-command", "yes"] if options.together else []
    directives += ["--cluster-enabled", "yes"] if options.cluster else []
    with tempfile.TemporaryDirectory(prefix="pollis-diff-") as folder, Node("--dir", folder, *directives, name="pollis-d") as node, \
            contextlib.ExitStack() as servers:
        stocks = {name: servers.enter_context(stock_server(program, PORT + i, directives)) for i, (name, program) in enumerate(programs.items())}
        status = compare(options, stocks, (NODE_IP, PORT))
        if not node.alive():
            print(f"diff: the node ended: {node.log()}")
            return 1
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Missing as missing:
        print(f"diff: {missing}")
        sys.exit(Missing.EXIT_STATUS)
