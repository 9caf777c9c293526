"""COMMAND LIST, CONFIG GET * and the fields of INFO beside those of stock servers.

The node has every name of Redis 7.0. Each further name is one of Redis 8.8 or Valkey 9.1, or the manual describes it.
"""
import pathlib
import re

from lab import NODE_IP, PORT, Node, RedisServer, check
from lab.resp import Connection
from lab.settings import ROOT
from lab.stock import DEBIAN

OUR_SECTIONS = ("Cluster", "Dpdk")  # fields of ours beside cluster_enabled
WITH_OPTIONS_OF_VALKEY = """bgsave bitcount client|kill client|list cluster|replicate
    cluster|setslot cluster|syncslots geosearch geosearchstore hsetex move shutdown zscan"""
PER_COMMAND = ("cmdstat_", "latency_percentiles_usec_", "errorstat_")  # of what was called


def inventory(client):
    fields, section = set(), None
    for line in client.call("INFO", "everything").decode().splitlines():
        section = line[2:] if line.startswith("# ") else section
        if ":" in line and not line.startswith(PER_COMMAND) and section not in OUR_SECTIONS:
            fields.add(line.split(":")[0])
    return {"command": {name.decode() for name in client.call("COMMAND", "LIST")},
            "directive": {name.decode() for name in client.call("CONFIG", "GET", "*")[::2]},
            "field of INFO": fields}


def described(*pages):
    """The names that the pages quote. A family such as `replica_cut_NAME` has a table of its names."""
    text = "".join(pathlib.Path(ROOT, "app/doc", page).read_text() for page in pages)
    names = set(re.findall(r"`([\w-]+)[` ]", text))
    return names | {family.removesuffix("NAME") + name for family in names if family.endswith("_NAME") for name in names}


def described_commands():
    """Those in the text of the compatibility page. Its table by version is generated, and does not count."""
    text = re.sub(r"(?m)^\| (Redis|Valkey) .*", "", pathlib.Path(ROOT, "app/doc/reference/compatibility.md").read_text())
    return {name.lower().replace(" ", "|") for name in re.findall(r"`([A-Z][A-Z_ -]*)`", text)}


def test_every_reason_to_cut_off_a_replica_has_a_field():
    with Node(), Connection((NODE_IP, PORT)) as node:
        fields = {name for name in inventory(node)["field of INFO"] if name.startswith("replica_cut_")}
    assert fields == {"replica_cut_backlog", "replica_cut_history", "replica_cut_newer_commands", "replica_cut_no_room",
                      "replica_cut_output_limit", "replica_cut_replaced", "replica_cut_silent", "replica_cut_snapshot"}


def stock_inventory(folder, version):
    with RedisServer(str(folder), version=version) as stock, Connection(("127.0.0.1", int(stock.config_get("port")["port"]))) as client:
        return inventory(client)


def test_every_name_is_that_of_a_stock_server_or_is_in_the_manual(tmp_path):
    with Node(), Connection((NODE_IP, PORT)) as node:
        ours = inventory(node)
    oldest, *newer = (stock_inventory(tmp_path, version) for version in (DEBIAN, "redis-8.8", "valkey-9.1"))
    manual = {"command": described_commands(),
              "directive": described("reference/configuration.md", "reference/directives.md", "operate/security.md"),
              "field of INFO": described("reference/info.md")}
    faults = []
    for kind, names in ours.items():
        known = oldest[kind].union(manual[kind], *(stock[kind] for stock in newer))
        faults += [f"{kind} {name}: Redis 7.0 has it" for name in sorted(oldest[kind] - names)]
        faults += [f"{kind} {name}: neither a stock server nor the manual has it" for name in sorted(names - known)]
    check(not faults, "\n".join(faults))


def as_map(items):
    return dict(zip(items[::2], items[1::2]))


def all_docs(client):
    docs = {name: as_map(fields) for name, fields in as_map(client.call("COMMAND", "DOCS")).items()}
    for fields in list(docs.values()):
        docs |= {name: as_map(more) for name, more in as_map(fields.get(b"subcommands", [])).items()}
    return docs


def shape(fields):
    """The arguments of a command or group, without their names."""
    return [(argument[b"type"], argument.get(b"token", b"").upper(), argument.get(b"flags"), shape(argument))
            for argument in map(as_map, fields.get(b"arguments", []))]


def test_command_docs_and_the_reported_version_agree_with_redis(tmp_path):
    with Node(), RedisServer(str(tmp_path), version="redis-8.8") as stock, \
            Connection(("127.0.0.1", int(stock.config_get("port")["port"]))) as redis, \
            Connection((NODE_IP, PORT)) as node:
        ours, theirs = all_docs(node), all_docs(redis)
        version = as_map(node.call("HELLO"))[b"version"]
        assert b"redis_version:%s\r" % version in node.call("INFO")
    assert [name for name, docs in theirs.items()
            if name not in ours and b"module" not in docs and docs[b"since"] <= version] == []
    differ = {name.decode() for name in ours.keys() & theirs.keys()
              if shape(ours[name]) != shape(theirs[name])}
    assert differ == set(WITH_OPTIONS_OF_VALKEY.split())
