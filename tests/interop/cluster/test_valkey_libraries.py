"""Libraries that were written for Valkey, which calls the table redis "server", reach a node in three ways: by add-node, by a whole sync and by the
replication stream. The node's functions answer as Valkey's do."""
from lab import Cluster, check, wait_until

VALKEY, REPLICA, ADDED = "r1", 1, 2
SECONDS = 20
LIBRARY = """#!lua name={0}
server.register_function{{function_name='{0}', flags={{'no-writes'}}, callback=function(keys, args)
  return {{server.call('echo', args[1]), server.sha1hex(args[1]), server == redis, server.status_reply('fine')}}
end}}"""


def add_node(lab, who, *options):
    said = lab.tool("redis-cli", "--cluster", "add-node", *map(lab.endpoint, (who, VALKEY)), *options)
    check("[OK] New node added correctly" in said, f"add-node of {who}: {said[-600:]}")


def load(lab, name):
    """At the Valkey. Returns what its function answers there."""
    check(lab.cli(VALKEY, "FUNCTION", "LOAD", LIBRARY.format(name)) == name, f"Valkey loads {name}")
    return lab.cli(VALKEY, "FCALL_RO", name, "0", "word")


def answers(lab, who, name, expected):
    wait_until(lambda: lab.cli(who, "FCALL_RO", name, "0", "word") == expected,
               f"{name} answers at {who} as at the Valkey: {expected}", SECONDS)


def test_valkey_libraries_arrive_by_sync_stream_and_add_node():
    with Cluster(2, stock=1, version="valkey-9.1") as lab:
        lab.cli(VALKEY, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        wait_until(lambda: lab.info(VALKEY)["cluster_state"] == "ok", "the Valkey serves", SECONDS)
        expected = load(lab, "before")
        check(expected.startswith("word\n"), f"the function runs at the Valkey: {expected}")
        add_node(lab, REPLICA, "--cluster-slave")
        answers(lab, REPLICA, "before", expected)
        answers(lab, REPLICA, "after", load(lab, "after"))
        check("sync_full:1" in lab.cli(VALKEY, "INFO", "stats").split(), "the second library came by the stream")
        add_node(lab, ADDED)
        answers(lab, ADDED, "before", expected)
    print("libraries of Valkey 9 came by a whole sync, by the stream and by add-node")
