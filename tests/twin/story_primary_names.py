"""Host names in REPLICAOF, FAILOVER and MIGRATE."""
from twin import check, host_name, same_data, story, wait_until


def follows_name(replica, name):
    info = replica.info()
    return (info.get("master_host"), info.get("master_link_status")) == (name, "up")


@story("A", spare="X B", cluster=False)
def a_replica_follows_a_name_to_its_new_address(a, x, b):
    """The name has no address at first, then A's, and B's after A has died."""
    name = "primary.example.test"
    x.ask("REPLICAOF", name, a.address[1])
    x.stage.hosts.set(name, a.address[0])
    a.write(100)
    wait_until(lambda: follows_name(x, name), "X follows the name")
    check(x.ask("ROLE")[1] == name, "ROLE shows the name")
    check(x.ask("CONFIG", "GET", "replicaof")[1] == f"{name} {a.address[1]}", "CONFIG GET")
    same_data(a, x)
    b.write(50, "other")
    x.stage.hosts.set(name, b.address[0])
    a.ask("CLIENT", "KILL", "TYPE", "replica")
    a.remove()
    same_data(b, x)


@story("X", spare="A", cluster=False)
def failover_goes_to_the_name_that_a_replica_announces(x, a):
    """The old primary follows that name afterwards."""
    a.ask("CONFIG", "SET", "replica-announce-ip", host_name("A"))
    a.replicate(x)
    wait_until(lambda: "state=online" in x.info("slave0"), "A is online")
    x.ask("FAILOVER", "TO", host_name("A"), a.address[1])
    wait_until(lambda: a.leads() and follows_name(x, host_name("A")), "X follows A")


@story("X, A", cluster=False)
def migrate_takes_a_host_name(x, a):
    """redis-cli --cluster reshard passes on the name that it was given."""
    x.ask("SET", "k", "v")
    check("IOERR" in x.says("MIGRATE", "nobody.invalid", 6379, "k", 0, 1000), "an unknown name")
    check(x.ask("MIGRATE", host_name("A"), a.address[1], "k", 0, 5000) == "OK", "MIGRATE")
    check(a.ask("GET", "k") == "v", "the key has moved")


@story("X", cluster=False, beyond_stock=True)
def a_name_without_an_address_is_reported(x):
    """INFO and the log have the name."""
    x.ask("REPLICAOF", "nobody.invalid", 6379)
    wait_until(lambda: "nobody.invalid" in x.info("master_link_error"), "INFO names it")
    check(int(x.info("master_link_end_no_address")) > 0, "it is counted")
    wait_until(lambda: "IP version: nobody.invalid" in x.log(), "the log names it")
