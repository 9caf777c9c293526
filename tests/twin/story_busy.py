"""Long scripts, and scripts that meet MIGRATE."""
import time

from twin import Refusal, check, story, wait_until

ENDLESS = ("EVAL", "while true do end", 0)


def is_busy(node):
    try:
        node.ask("GET", "k", seconds=2)
    except Refusal as e:
        return e.kind == "BUSY"
    return False


def kill_script(node, runner):
    check(node.ask("SCRIPT", "KILL", seconds=5) == "OK", "SCRIPT KILL")
    check(isinstance(runner.receive(), Refusal), "the script has ended with an error")


@story("X, A", cluster=False, config="busy-reply-threshold 100")
def a_script_can_be_killed_after_a_migrate(x, a):
    """The connection to the target is still open."""
    for key in x.write(12):
        x.ask("MIGRATE", *a.address, key, 0, 5000)
    with x.connect() as runner:
        runner.send(ENDLESS)
        wait_until(lambda: is_busy(x), "X answers BUSY", 5)
        kill_script(x, runner)


@story("X", cluster=False, config="busy-reply-threshold 100")
def a_script_can_be_killed_after_many_reconnects(x):
    """More clients than maxclients get BUSY and hang up, one after the other."""
    with x.connect() as runner:
        runner.send(ENDLESS)
        wait_until(lambda: is_busy(x), "X answers BUSY", 5)
        for n in range(300):
            check(is_busy(x), f"client {n} is not told BUSY")
        kill_script(x, runner)


@story("X, A", cluster=False, quick=True)
def a_script_that_meets_migrate_does_not_end_half_done(x, a):
    """The script does not declare its second key, which a slow target is being sent."""
    script = "redis.call('DECRBY', KEYS[1], 10) return redis.call('INCRBY', ARGV[1], 10)"
    for n in range(3):
        x.ask("MSET", f"from{n}", 100, f"to{n}", 100)
        with x.connect() as mover, x.connect() as runner:
            a.freeze()
            mover.send(("MIGRATE", *a.address, f"to{n}", 0, 10000, "COPY"))
            time.sleep(0.2)
            runner.send(("EVAL", script, 1, f"from{n}", f"to{n}"))
            time.sleep(0.2)
            a.thaw()
            check(mover.receive() == b"OK", "MIGRATE")
            runner.receive()
        check(x.ask("MGET", f"from{n}", f"to{n}") == ["90", "110"], "the script ran halfway")
