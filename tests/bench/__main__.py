"""scripts/bench: selects the benchmark that the first argument names, prepares it, and runs it."""
import importlib
import os
import subprocess
import sys

from bench.catalog import BENCHMARKS, TABLES, VHOST, Benchmark, listing
from lab import ROOT, Missing


def select(arguments: list[str]) -> tuple[Benchmark, list[str]]:
    """Returns the benchmark and its sys.argv."""
    if not arguments or arguments[0].startswith("-"):
        return VHOST, ["bench", *arguments]
    name, *options = arguments
    if name in TABLES:
        return VHOST, ["bench", "--only", name, *options]
    if name not in BENCHMARKS:
        sys.exit(f"bench: no benchmark has the name '{name}'\n{listing()}")
    return BENCHMARKS[name], [f"bench {name}", *options]


def prepare(benchmark: Benchmark) -> None:
    for script, argument in (("install-deps", benchmark.packages), ("build", benchmark.build)):
        if argument and subprocess.call([f"{ROOT}/scripts/{script}", argument], stdout=sys.stderr) != 0:
            sys.exit(f"bench: scripts/{script} {argument} failed")


def main() -> int | None:
    benchmark, sys.argv = select(sys.argv[1:])
    if not {"-h", "--help"} & set(sys.argv) and not os.environ.get("POLLIS_BUILD"):
        prepare(benchmark)
    try:
        return importlib.import_module(f"bench.{benchmark.module}").main()
    except Missing as missing:
        print(f"{sys.argv[0]}: {missing}", file=sys.stderr)
        return Missing.EXIT_STATUS
    except AssertionError as error:
        sys.exit(f"{sys.argv[0]}: {error}")


if __name__ == "__main__":
    sys.exit(main())
