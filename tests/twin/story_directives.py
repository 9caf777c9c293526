"""Directives that must take effect exactly, and at once."""
import os
import signal
import time

from twin import Down, Refusal, check, same_data, stays, story, wait_until

PASSWORDS = (b"abc\x00def", b"\x00secret", "grün-2026".encode(), bytes(range(256)) * 12)


def refuses(link, *command):
    link.send(command)
    return isinstance(link.receive(), Refusal)


@story("X", cluster=False)
def a_password_keeps_every_byte(x):
    """Zero bytes, bytes beyond ASCII, and 3 KB of all byte values."""
    with x.connect() as operator:
        for password in PASSWORDS:
            operator.call("CONFIG", "SET", "requirepass", password)
            with x.connect() as link:
                check(refuses(link, "PING"), f"{password[:12]} lets everybody in")
                check(refuses(link, "AUTH", password[:3]), f"{password[:12]} is cut short")
                check(not refuses(link, "AUTH", password), f"{password[:12]} is refused")
                check(link.call("CONFIG", "GET", "requirepass")[1] == password, "CONFIG GET")


@story("A X", cluster=False)
def masterauth_keeps_every_byte(a, x):
    """A changes its password, and X is given each new one."""
    for password in PASSWORDS:
        x.ask("CONFIG", "SET", "masterauth", password)
        a.want_password(password)
        a.write(10, str(len(password)))
        same_data(a, x, seconds=5)


@story("X A", cluster=False, config="min-replicas-to-write 1")
def min_replicas_to_write_is_exact(x, _a):
    """No write is accepted once the replica is gone, and none is refused once it is online."""
    with x.connect() as link:
        for _ in range(3):
            wait_until(lambda: b"state=online" in link.call("INFO", "replication"), "A is online")
            check(not refuses(link, "SET", "k", 1), "a write is refused with a good replica")
            link.send(("CLIENT", "KILL", "TYPE", "replica"), ("SET", "k", 2))
            link.receive()
            check(isinstance(link.receive(), Refusal), "a write is accepted without a replica")


@story("X", spare="A", cluster=False)
def a_replica_is_shown_by_the_name_that_it_announces(x, a):
    """Sentinel hands clients what INFO and ROLE say."""
    a.ask("CONFIG", "SET", "replica-announce-ip", "db1.example.test")
    a.replicate(x)
    wait_until(lambda: "state=online" in x.info("slave0"), "A is online")
    check(x.info("slave0").startswith("ip=db1.example.test,"), x.info("slave0"))
    check(x.ask("ROLE")[2][0][0] == "db1.example.test", "ROLE")


def closed_after_ping(node, link):
    """Redis checks the limit only when it adds to the output."""
    try:
        link.send(("PING",))
    except (Down, OSError):
        pass
    return "name=slow" not in node.ask("CLIENT", "LIST")


@story("X", cluster=False)
def a_client_beyond_the_soft_limit_is_closed(x):
    """It asks for 40 MB and reads nothing."""
    x.ask("CONFIG", "SET", "client-output-buffer-limit", "normal 0 1mb 1")
    x.ask("SET", "big", "x" * 100000)
    with x.connect() as link:
        link.call("CLIENT", "SETNAME", "slow")
        link.send(*[("GET", "big")] * 400)
        stays(lambda: "name=slow" in x.ask("CLIENT", "LIST"), "it has a second", 0.5)
        wait_until(lambda: closed_after_ping(x, link), "it is closed", 6)


@story("X A", cluster=False, config="repl-backlog-ttl 1")
def the_backlog_goes_after_its_ttl(x, a):
    """A stays away for longer, and misses a write that is in no stream."""
    a.ask("CONFIG", "SET", "masterauth", "wrong")
    x.ask("CLIENT", "KILL", "TYPE", "replica")
    wait_until(lambda: x.info("repl_backlog_active") == "0", "the backlog is freed", 6)
    x.ask("SET", "k", "v")
    a.ask("CONFIG", "SET", "masterauth", "")
    same_data(x, a)


@story("X A", cluster=False, config="shutdown-timeout 2")
def a_shutdown_names_the_replica_that_it_leaves_behind(x, a):
    """A is frozen."""
    a.freeze()
    x.ask("SET", "k", "v")
    with x.connect() as operator:
        operator.send(("SHUTDOWN",))
        wait_until(lambda: int(x.info("shutdown_in_milliseconds") or 0) > 0, "INFO shows it", 1)
        check(x.info("blocked_clients") == "1", "the operator waits")
        wait_until(lambda: not x.alive(), "X has exited")
    for line in ("Waiting for replicas", "Lagging replica", "0 of 1 replicas are in sync"):
        check(line in x.log(), f"the log lacks '{line}'")


@story("X", cluster=False)
def a_shutdown_does_not_wait_for_a_background_save(x):
    """The background save would take a minute."""
    written = x.write(600)
    x.ask("CONFIG", "SET", "rdb-key-save-delay", 100000, "save", "3600 1")
    x.ask("BGSAVE")
    x.ask("CONFIG", "SET", "rdb-key-save-delay", 0)
    os.kill(int(x.info("process_id")), signal.SIGTERM)
    wait_until(lambda: not x.alive(), "X has exited", 10)
    x.start()
    x.must_have(written)


@story("X", spare="A", cluster=False, config="repl-timeout 2")
def a_replica_that_dies_while_it_loads_is_dropped(x, a):
    """A has received all of the snapshot when it freezes."""
    x.write(1000)
    a.ask("CONFIG", "SET", "key-load-delay", 10000, "loading-process-events-interval-bytes", 1024)
    a.ask("REPLICAOF", *x.address)
    wait_until(lambda: a.info("loading") == "1", "A loads")
    a.freeze()
    wait_until(lambda: x.info("connected_slaves") == "0", "X drops A", 8)


@story("A", spare="X", cluster=False, config="repl-timeout 3, repl-ping-replica-period 1")
def key_load_delay_slows_a_load_down(a, x):
    """1000 keys take 4 s, which is longer than repl-timeout."""
    a.write(1000, size=100)
    x.ask("CONFIG", "SET", "key-load-delay", 4000, "loading-process-events-interval-bytes", 1024)
    began = time.monotonic()
    x.replicate(a)
    check(time.monotonic() - began > 3.9, "the load was not delayed")
    same_data(a, x)
    check(a.info("sync_full") == "1", "the sync broke off")


@story("A X", cluster=False)
def a_replica_panics_if_told_to(a, x):
    """A command of the stream fails."""
    x.ask("CONFIG", "SET", "propagation-error-behavior", "panic", "crash-memcheck-enabled", "no")
    a.ask("DEBUG", "REPLICATE", "no-such-command")
    wait_until(lambda: not x.alive(), "X has exited")
    check("no-such-command" in x.log(), "the log names the command")


@story("X", cluster=False)
def the_watchdog_logs_a_stall(x):
    """An idle node logs nothing."""
    x.ask("CONFIG", "SET", "watchdog-period", 1000)
    stays(lambda: "WATCHDOG" not in x.log(), "the log is quiet", 1.5)
    x.ask("DEBUG", "SLEEP", 1.6)
    wait_until(lambda: "WATCHDOG TIMER EXPIRED" in x.log(), "the log has the stall", 3)


@story("A X, B")
def cluster_reset_raises_no_alarm_about_memory(_a, x, _b):
    """The replica gives up its history on purpose."""
    x.ask("CLUSTER", "RESET")
    wait_until(x.leads, "X is a primary")
    stays(lambda: x.info("histories_broken") in ("", "0"), "nothing is counted", 0.5)


@story("X")
def config_set_has_taken_effect_when_it_replies(x):
    """CLUSTER SLOTS is pipelined behind a new host name, also behind one set in a transaction."""
    for n in range(20):
        change = ("CONFIG", "SET", "cluster-announce-hostname", f"name{n}")
        commands = [change] if n % 2 else [("MULTI",), change, ("EXEC",)]
        slots = x.pipeline([*commands, ("CLUSTER", "SLOTS")])[-1]
        check(f"'name{n}'" in str(slots), f"round {n}: {slots}")
