"""Writes the benchmark results in tests/bench/results into the documentation.

It rewrites the marked blocks of README.md and app/doc/reference/performance.md, and draws the charts
of that page. The page names the processors, and the result files have the commits.

--measure first runs the named benchmarks and replaces their result files. They measure the node of
the last commit's Debian package (scripts/build shipped). That needs root, two idle cores and about
an hour for all of them. An incomplete run leaves the old file in place. POLLIS_PEERS can name the
paths of the stock servers for families, memory and jobs.
"""
import argparse
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Callable, Sequence
from html import escape
from pathlib import Path
from typing import NamedTuple

from lab.measure.header import header

ROOT = Path(__file__).resolve().parents[2]
RESULTS, README, PAGE = "tests/bench/results", "README.md", "app/doc/reference/performance.md"
PACKAGED = "build: the package"
COLOURS = ("#0072b2", "#e69f00", "#999999")

Row = Sequence[str]
Bars = dict[str, Sequence[float]]  # for each label, a value of each series


class Incomplete(Exception):
    """A result file lacks something that the documentation shows."""


class Section(NamedTuple):
    table: Sequence[Row] = ()  # the first row is the header
    headlines: Sequence[Row] = ()  # for the README
    chart: str = ""  # SVG


def rows_of(pattern: str, text: str) -> list[re.Match[str]]:
    rows = list(re.finditer(pattern, text, re.M))
    if not rows:
        raise Incomplete(f"no line matches {pattern}")
    return rows


def field(name: str, text: str) -> str:
    return rows_of(rf"^{name}: (.*)", text)[0][1]


def server_name(peer: str) -> str:
    return peer.replace("redis-server", "Redis").replace("valkey-server", "Valkey")


def peers(text: str) -> list[str]:
    return [server_name(row[1]) for row in rows_of(r"^peer: (.*)", text)]


def rounded(value: float) -> str:
    """Three significant digits, because runs differ by more than that."""
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 100 else f"{value:.3g}"


def bar_chart(title: str, series: Sequence[str], bars: Bars) -> str:
    width, left, span, top, bar, gap = 720, 220, 440, 60, 14, 10
    step = bar * len(series) + gap
    height = top + step * len(bars)
    scale = span / max(max(values) for values in bars.values())
    svg = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
           'font-family="sans-serif" font-size="12">',
           f'<rect width="{width}" height="{height}" fill="white"/>',
           f'<text x="10" y="20" font-size="14" font-weight="bold">{escape(title)}</text>']
    for i, name in enumerate(series):
        x = left + 140 * i
        svg.append(f'<rect x="{x}" y="34" width="12" height="12" fill="{COLOURS[i]}"/>'
                   f'<text x="{x + 17}" y="44">{escape(name)}</text>')
    for group, (label, values) in enumerate(bars.items()):
        y = top + step * group
        svg.append(f'<text x="{left - 8}" y="{y + bar * len(series) // 2 + 3}" '
                   f'text-anchor="end">{escape(label)}</text>')
        for i, value in enumerate(values):
            length = round(value * scale)
            svg.append(f'<rect x="{left}" y="{y + bar * i}" width="{length}" height="{bar - 2}" '
                       f'fill="{COLOURS[i]}"/><text x="{left + length + 4}" '
                       f'y="{y + bar * i + 10}">{value:.2f}</text>')
    return "\n".join([*svg, "</svg>\n"])


class Shape(NamedTuple):
    """A row of scripts/bench."""
    command: str
    connections: str
    pipeline: str
    value: str
    rates: list[float]  # of Pollis, then of each peer
    client_limited: bool

    def cells(self) -> Row:
        rate, *others = self.rates
        return [self.command, self.connections, self.pipeline, self.value,
                rounded(rate) + (" \\*" if self.client_limited else ""),
                *(f"{rounded(other)} ({rate / other:.1f}×)" for other in others)]


def shapes_of(text: str) -> dict[str, Shape]:
    rows_of(r"^(ok|NOT MET|aim met|aim missed): ", text)
    shapes = {}
    for row in rows_of(r"^(get|set)-c(\d+)-p(\d+)-(\d+)B +(\d.*?) +\d+ %( client)?$", text):
        command, connections, pipeline, size, columns, client = row.groups()
        numbers = [float(column) for column in columns.split()]
        value = f"{size} B" if int(size) < 1000 else f"{int(size) // 1000} KB"
        rates = [numbers[0], *numbers[1:2 * len(peers(text)):2]]
        shapes[row[0].split()[0]] = Shape(command.upper(), connections, pipeline, value, rates, bool(client))
    return shapes


def throughput(text: str) -> Section:
    shapes, names = shapes_of(text), peers(text)
    rows_of(r"^get-c64-p1-1024B ", text)
    shown = re.compile(r"(get-c1-p1-64B|-c64-p1-64B|-c64-p16-64B|get-c64-p1-1024B)$")
    table = [["Command, connections, pipeline", "Value", "Pollis", *names]]
    table += [[", ".join(shape.cells()[:3]), *shape.cells()[3:]]
              for name, shape in shapes.items() if shown.search(name)]

    def headline(what: str, shape: Shape) -> Row:
        others = (f"{name}: {rounded(rate)}" for name, rate in zip(names, shape.rates[1:]))
        return [what, rounded(shape.rates[0]), "; ".join(others)]

    bars: Bars = {f"{shape.command}, pipeline {shape.pipeline}": [r / 1e6 for r in shape.rates]
                  for name, shape in shapes.items() if re.search(r"-c64-p(1|16)-64B", name)}
    title = "Million requests per second: one core, 64 connections, 64-byte values"
    return Section(table, [
        headline("GETs per second on a DPDK port: one core, 64 connections", shapes["get-c64-p1-64B"]),
        headline("The same with pipelines of 16", shapes["get-c64-p16-64B"]),
    ], bar_chart(title, ["Pollis", *names], bars))


def interface(text: str) -> Section:
    rows = rows_of(r"^(\w+) +(\d+)  pollis +(\d+) .*\n.* valkey\S* +(\d+) ", text.replace(",", ""))
    return Section([["Load", "Pollis", peers(text)[0]],
                    *([f"{r[1]}, pipeline {r[2]}", rounded(int(r[3])),
                       f"{rounded(int(r[4]))} ({int(r[3]) / int(r[4]):.2f}×)"] for r in rows)])


def latency(text: str) -> Section:
    rows_of(r"^vhost ", text)
    rows = rows_of(r"^(\w+) +(\d+) +(\S.*?)(?:  +(\S.*))?$", text)
    return Section([["Link", "GETs per second", "Pollis", peers(text)[0]],
                    *([r[1], f"{int(r[2]):,}", r[3], r[4] or ""] for r in rows)])


NEIGHBOURS = {"nothing": "nothing", "1x1000-gets": "pipelines of 1,000 GETs", "full-sync": "a full sync",
              "migration-source": "a migration, at its source"}


def neighbours(text: str) -> Section:
    def cells(name: str) -> list[str]:
        builds = rows_of(rf"^{name} +(.*?)\|(.*?)\|", text)[0].groups()
        return [" / ".join(figures.split()[0:3:2]) for figures in builds]
    other = rows_of(r"ratios to (\S+)$", text)[0][1]
    return Section([["Beside the GETs", "Pollis", {"8b6c63b5": "Pollis 0.4.0"}.get(other, other)],
                    *([title, *cells(name)] for name, title in NEIGHBOURS.items())],
                   [["p99 of a GET inside the node: alone; beside a full sync",
                     "; ".join(f"{cells(name)[0].split()[-1]} µs" for name in ("nothing", "full-sync")), ""]])


def families(text: str) -> Section:
    rows_of(r"^held out: ", text)
    found = rows_of(r"^(.*): (\d+) shapes, mean (\S+), from (\S+) to (\S+)$", text)
    rows = {row[1]: [row[1][0].upper() + row[1][1:], row[2], row[3], f"{row[4]} to {row[5]}"] for row in found}
    _, count, mean, span = rows["scripts"]
    return Section([["Family", "Cases", "Mean", "Range"], *rows.values()],
                   [[f"Speed of {count} Lua scripts, such as job queues and rate limiters",
                     f"{mean}× ({span})", f"1×: the faster of {' and '.join(peers(text))}"]])


def lcores(text: str) -> Section:
    rows_of(r"^(ok|missed): ", text)
    speedups = {(row[1], row[2]): row[3]
                for row in rows_of(r"^(\S.*?) +(\d+) +([\d.]+) +[\d.]+ +(?:yes|NO) ", text)}
    loads = ("uniform GET", "uniform SET", "Zipf, 10 % SET", "EXEC of two slots", "one key, SET",
             "SET of new keys, eviction")
    return Section([["Load", "No pipelining", "Pipeline 16"],
                    *([load, speedups[load, "1"], speedups[load, "16"]] for load in loads)])


def lossless(text: str) -> Section:
    rows_of(r"^(ok|NOT MET): one connection", text)
    on_disk = ["With `appendfsync always`", "etcd"] if " etcd/s " in text else []
    table = [["Connections", "Pipeline", "`sync-replication`", "Asynchronous",
              f"{peers(text)[0]} with `WAIT`", *on_disk]]
    for row in rows_of(r"^set-c(\d+)-p(\d+)-64B +(.*)", text):
        numbers = [float(column) for column in row[3].split()]
        rate, *others = numbers[::3]
        table.append([row[1], row[2], rounded(rate),
                      *(f"{rounded(other)} ({rate / other:.2f}×)" for other in others[:2]),
                      *map(rounded, others[2:])])
    return Section(table)


def job_rate(text: str) -> Section:
    rows_of(r"^aim (met|missed): ", text)
    rates = {(r[1], r[2]): (rounded(int(r[3])), r[4]) for r in rows_of(r"^(\w+) +(\w+) +(\d+) +([\d.]+)  ", text)}
    return Section([["`appendfsync`", f"{peers(text)[0]}, asynchronous", "Pollis on taps", "On kernel sockets"],
                    *([policy, rates[policy, "valkey"][0], *("{} ({}×)".format(*rates[policy, shape]) for shape in ("taps", "kernel"))]
                      for policy in ("always", "everysec"))])


def failover(text: str) -> Section:
    peer = peers(text)[0]
    faults = {"valkey": f"`kill -9`, {peer}", "kill": "`kill -9`, Pollis",
              "stock-voters": "with Valkey and Redis as voters", "tls": "with TLS",
              "shared": "on a shared interface", "sync": "with `sync-replication`",
              "cut": "host loss, `cluster-shard-timeout 30`", "cut-sync": "with `sync-replication` too"}
    rows = {name: rows_of(rf"^{name} +\d+ +(\S+) +(\S+) +(\S+)", text)[0] for name in faults}
    table = [["Failover", "Median in ms", "Worst in ms"],
             *([faults[name], row[1], row[2]] for name, row in rows.items())]
    for name in ("ioredis", "valkey-glide", "redis-py"):
        row = rows_of(rf"^{name} +(\S+) +(\S+)(?: +\S+){{4}} +(\S+)", text)[0]
        table.append([f"gap of {name}", row[1], row[2]])
    ours, theirs = (f"{float(rows[name][1]):.0f} ms" for name in ("kill", "valkey"))
    return Section(table, [["Median failover time after `kill -9`", ours,
                            f"{peer} with a node timeout of 500 ms: {theirs}"]])


def address(text: str) -> Section:
    def cell(name: str, table: str) -> str:
        row = re.search(rf"^{table}\n(?:.+\n)*?{name} +(\S+)", text, re.M)
        return "" if row is None else "–" if row[1] == "hangs" else f"{int(row[1]):,}"

    columns = {"`kill -9`": "Pollis, kill", "Frozen host": "Pollis, freeze", "Lost link": "Pollis, cut", "Handover": "Pollis, handover",
               "Valkey: `kill -9`": "Valkey, kill", "Valkey: frozen": "Valkey, freeze"}
    for line in (*columns.values(), "(ok|NOT MET): "):
        rows_of(f"^{line}", text)
    versions = dict(library.split() for library in field("libraries", text).split(", "))
    titles = {"server": "The server", **{name: f"{name} {version}" for name, version in versions.items()},
              "redis-py-url": f"redis-py {versions['redis-py-url']}, `from_url()`", "redis-py": "redis-py, `Redis()`"}
    return Section([["Gap in ms", *columns],
                    *([title, *(cell(name, table) for table in columns.values())] for name, title in titles.items())])


def cluster_address(text: str) -> Section:
    def cell(name: str, part: str) -> str:
        rows = (rows_of(rf"^{part}, {fault}\n(?:.+\n)*?{name} +(\S+)", text)[0] for fault in ("kill", "freeze", "cut"))
        return "; ".join("–" if row[1] == "hangs" else f"{int(row[1]):,}" for row in rows)

    columns = {"Addresses": "async", "With `sync-replication`": "sync", "No addresses": "own", "Valkey": "valkey"}
    titles = {"server": "The server", "go-redis": "go-redis", "node-redis": "node-redis", "valkey-glide": "valkey-glide",
              "redis-py-url": "redis-py", "ioredis": "ioredis"}
    return Section([["Gap in ms: `kill -9`; frozen host; lost link", *columns],
                    *([title, *(cell(name, part) for part in columns.values())] for name, title in titles.items())])


def incident(text: str) -> Section:
    rows_of(r"^The targets were ", text)
    names = ["Pollis", *peers(text)]

    def figures(case: str, name: str) -> list[float]:
        row = rows_of(rf"^{case}, .*\n(?:  .*\n)*?  {name} +(\d.*)", text)[0]
        return [float(column) for column in row[1].split()]

    bars: Bars = {"Crash: the shard takes writes": figures("crash", "servers, s"),
                  **{f"{name} writes": figures("crash", f"{name}, s")
                     for name in ("valkey-glide", "redis-py", "ioredis", "go-redis", "node-redis")},
                  "The second copy is back": figures("crash", "copy back, s")}
    others = {"A replica restarts: its copy is back": figures("restart", "copy back, s"),
              "A new replica has its copy": figures("new-replica", "copy back, s")}
    table = [["Seconds until", *names],
             *([label, *(f"{value:.2f}" for value in values)] for label, values in {**bars, **others}.items())]
    return Section(table, chart=bar_chart("Seconds after kill -9 of a primary with 500 MB, which restarts at once",
                                          names, bars))


def ratio_rows(text: str, head: Row, row: str) -> list[Row]:
    """row matches a name, any further words, the figures of all servers, and the ratio."""
    table: list[Row] = [[*head, "Pollis", *peers(text), "Ratio"]]
    for name, *words, figures, ratio in (found.groups() for found in rows_of(row, text)):
        table.append([f"`{name}`", *words, *(rounded(float(figure)) for figure in figures.split()), ratio])
    for group, mean in (found.groups() for found in rows_of(r"^(.*): \d+ (?:sets|jobs), mean (\S+),", text)):
        table.append([f"Mean of {group}", *[""] * (len(table[0]) - 2), mean])
    return table


def memory(text: str) -> Section:
    most, sorted_sets = (rows_of(rf"^{group}: (\d+) sets, mean (\S+),", text)[0] for group in ("all but .*", "large sorted sets"))
    return Section(ratio_rows(text, ["Data set", "Bytes per"], r"^(\S+) +([a-z]+)((?: +[\d.]+)+) +(\S+) +[\d.]+ +[\d.]+$"),
                   [[f"Data that fits in the same memory: {most[1]} common kinds; large sorted sets",
                     f"{most[2]}×; {sorted_sets[2]}×", f"1×: the better of {' and '.join(peers(text))}"]])


def jobs(text: str) -> Section:
    rows_of(r"(?s)^all jobs: .* a restore takes .* creating a cluster takes ", text)
    return Section(ratio_rows(text, ["CPU time in ms"], r"^(\S+)((?: +\d+)+) +(\d+\.\d+)$"))


def linked(last_line: str) -> Callable[[str], Section]:
    """The page only links to such a file, which is complete if it has this line."""
    def read(text: str) -> Section:
        rows_of(last_line, text)
        return Section()
    return read


class Benchmark(NamedTuple):
    file: str
    read: Callable[[str], Section]
    command: str


BENCHMARKS = {
    "throughput": Benchmark("main.txt", throughput, "scripts/bench --seconds 0.5 --only "
                            "get-c1-p1-64B,et-c64-p1-64B,et-c64-p16-64B,get-c64-p1-1024B"),
    "interface": Benchmark("interface.txt", interface, "scripts/bench interface --seconds 1 --rounds 3"),
    "latency": Benchmark("latency.txt", latency, "scripts/bench fixed-rates"),
    "neighbours": Benchmark("neighbours.txt", neighbours, f"scripts/bench latency --against 8b6c63b5 {' '.join(NEIGHBOURS)}"),
    "families": Benchmark("families.txt", families,
                          'scripts/bench shapes --group "all families" --group "held out" --median --passes 3'),
    "lcores": Benchmark("lcores.txt", lcores, "scripts/bench lcores"),
    "lossless": Benchmark("lossless.txt", lossless, "scripts/bench lossless"),
    "job-rate": Benchmark("job-rate.txt", job_rate, "scripts/bench job-rate"),
    "failover": Benchmark("quick-failover.txt", failover, "scripts/bench quick-failover"),
    "address": Benchmark("address.txt", address, "scripts/bench address"),
    "cluster-address": Benchmark("cluster-address.txt", cluster_address, "scripts/bench cluster-address"),
    "sentinel": Benchmark("sentinel.txt", linked(r"^(ok|NOT MET): "), "scripts/bench sentinel --brief --rounds 3"),
    "incident": Benchmark("incident.txt", incident, "scripts/bench incident --servers pollis valkey-9.1 --data strings"),
    "large": Benchmark("large.txt", linked(r"^set-c16-p1-100000B-card "),
                       "scripts/bench --seconds 0.5 --only 100000B$,100000B-card"),
    "localhost": Benchmark("localhost.txt", linked(r"^GET of 100 KB"), "scripts/bench interface --untuned --rounds 15"),
    "links": Benchmark("links.txt", linked(r"(?s)^veth .*^migration-source "), "scripts/bench latency --rounds 3 --links vhost veth"),
    "production": Benchmark("production.txt", linked(r"(?s)^writes .*^Valkey: "), "scripts/bench production"),
    "loopback": Benchmark("loopback.txt", linked(r"(?s)^writes .*^Valkey: "),
                          "scripts/bench production --loopback --deployed --keys 1000000"),
    "aof": Benchmark("aof.txt", linked(r"^(ok|NOT MET): always"), "scripts/bench --only aof"),
    "memory": Benchmark("memory.txt", memory, "scripts/bench memory --rounds 3"),
    "jobs": Benchmark("jobs.txt", jobs, "scripts/bench jobs --rounds 3"),
    "lost-host": Benchmark("lost-host.txt", linked(r"^(ok|NOT MET): "),
                           "scripts/bench lost-host --rounds 3 --only valkey one pairs zone pauses etcd clients"),
    "failures": Benchmark("failures.txt", linked(r"^(ok|NOT MET): "), "scripts/bench failures"),
}


def measure(benchmark: Benchmark) -> bool:
    """A missed target is a result too, so the output decides and the exit status does not."""
    print(f"$ {benchmark.command}", flush=True)
    text = subprocess.run(benchmark.command, shell=True, cwd=ROOT, text=True, check=False,
                          stdout=subprocess.PIPE,
                          env={**os.environ, "POLLIS_BUILD": "build/shipped"}).stdout
    print(text, flush=True)
    if not re.search(r"^commit: ", text, re.M):
        text = f"{header()}\n\n{text}"
    if benchmark.read not in (lcores, neighbours):  # these have programs of their own
        text = text.replace("\ndate: ", f"\n{PACKAGED}\ndate: ", 1)
    try:
        benchmark.read(text)
    except (Incomplete, KeyError) as error:
        print(f"figures: incomplete run, {benchmark.file} is unchanged: {error}", file=sys.stderr)
        return False
    (ROOT / RESULTS / benchmark.file).write_text(f"{text.rstrip()}\n\n{benchmark.command}\n")
    return True


def markdown(table: Sequence[Row]) -> str:
    lines = [f"| {' | '.join(row)} |" for row in table]
    return "\n".join([lines[0], "|---" * len(table[0]) + "|", *lines[1:]])


def runs(processors: set[str]) -> str:
    return textwrap.fill(f"Processor: {', or '.join(sorted(processors))}.", 100)


def replace_block(page: str, name: str, body: str) -> str:
    block = re.search(rf"(?s)<!-- begin {name}: .*? -->\n(.*?)<!-- end {name} -->", page)
    if block is None:
        sys.exit(f"figures: the markers of the block '{name}' are missing")
    return f"{page[:block.start(1)]}\n{body}\n\n{page[block.end(1):]}"


def documents() -> dict[str, str]:
    """Returns the contents of each generated file, by its path."""
    files = {path: (ROOT / path).read_text() for path in (README, PAGE)}
    headlines: list[Row] = [["Measurement", "Pollis", "Other servers"]]
    processors: set[str] = set()
    for name, benchmark in BENCHMARKS.items():
        text = (ROOT / RESULTS / benchmark.file).read_text()
        try:
            section = benchmark.read(text)
        except (Incomplete, KeyError) as error:
            sys.exit(f"figures: cannot read {RESULTS}/{benchmark.file}: {error}")
        chart = ""
        if section.chart:
            files[f"{Path(PAGE).parent}/{name}.svg"] = section.chart
            chart = f"![Bar chart of the table below]({name}.svg)\n\n"
        if section.table:
            files[PAGE] = replace_block(files[PAGE], name, chart + markdown(section.table))
            processors.add(field("machine", text).split(",")[0])
        headlines += section.headlines
    files[README] = replace_block(files[README], "headlines", markdown(headlines))
    files[PAGE] = replace_block(files[PAGE], "run", runs(processors))
    return files


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/bench figures", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--check", action="store_true",
                      help="change nothing, and fail if a file is out of date")
    mode.add_argument("--measure", nargs="+", choices=BENCHMARKS, default=[], metavar="NAME",
                      help="benchmarks to run first: " + ", ".join(BENCHMARKS))
    options = parser.parse_args()
    if options.measure and subprocess.run([ROOT / "scripts/build", "shipped"]).returncode != 0:
        return 1
    failed = [name for name in options.measure if not measure(BENCHMARKS[name])]
    stale = {path: text for path, text in documents().items()
             if not (ROOT / path).exists() or (ROOT / path).read_text() != text}
    if options.check and stale:
        print(f"figures: out of date: {', '.join(stale)}; run scripts/bench figures")
        return 1
    for path, text in stale.items():
        (ROOT / path).write_text(text)
    print(f"figures: wrote {', '.join(stale)}" if stale else "figures: up to date")
    if failed:
        print(f"figures: not measured: {', '.join(failed)}")
    return 1 if failed else 0
