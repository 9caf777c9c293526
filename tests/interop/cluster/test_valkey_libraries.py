"""Libraries that were written for Valkey, which calls the table redis "server", reach a node in three ways: by add-node, by a whole sync and by the
replication stream. The node's functions answer as Valkey's do."""
from lab import Cluster, check, stock, wait_until

VALKEY, REPLICA, ADDED = "r1", 1, 2
SECONDS = 20
LIBRARY = """#!lua name={0}
server.register_function{{function_name='{0}', flags={{'no-writes'}}, callback=function(keys, args)
  return {{server.call('echo', args[1]), server.sha1hex(args[1]), server == redis, server.status_reply('fine')}}
end}}"""


class Mixed(Cluster):
    def __init__(self, program):
        super().__init__(2, stock=1)
        self.program = program

    def command(self, who):
        return [self.program if word == "redis-server" else word for word in super().command(who)]

    def add_node(self, who, *options):
        said = self.tool("redis-cli", "--cluster", "add-node", *("{}:{}".format(*self.address(node)) for node in (who, VALKEY)), *options)
        check("[OK] New node added correctly" in said, f"add-node of {who}: {said[-600:]}")

    def load(self, name):
        """At the Valkey. Returns what its function answers there."""
        check(self.cli(VALKEY, "FUNCTION", "LOAD", LIBRARY.format(name)) == name, f"Valkey loads {name}")
        return self.cli(VALKEY, "FCALL_RO", name, "0", "word")

    def answers(self, who, name, expected):
        self.wait(lambda: self.cli(who, "FCALL_RO", name, "0", "word") == expected, f"{name} answers at {who} as at the Valkey: {expected}", SECONDS)


def test_valkey_libraries():
    with Mixed(stock.find("valkey-9.1").server) as lab:
        lab.cli(VALKEY, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        wait_until(lambda: lab.info(VALKEY)["cluster_state"] == "ok", "the Valkey serves", SECONDS)
        expected = lab.load("before")
        check(expected.startswith("word\n"), f"the function runs at the Valkey: {expected}")
        lab.add_node(REPLICA, "--cluster-slave")
        lab.answers(REPLICA, "before", expected)
        lab.answers(REPLICA, "after", lab.load("after"))
        check("sync_full:1" in lab.cli(VALKEY, "INFO", "stats").split(), "the second library came by the stream")
        lab.add_node(ADDED)
        lab.answers(ADDED, "before", expected)
    print("libraries of Valkey 9 came by a whole sync, by the stream and by add-node")
