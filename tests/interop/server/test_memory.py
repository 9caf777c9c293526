"""maxmemory under load: every policy keeps used_memory within 1 %, noeviction refuses, and the end of the hugepages is an error reply.

Four connections write in pipelines while a fifth looks at INFO. The expiring keys fill the node once; each policy then has to make room for
SHARE bytes more. The figures printed are the lowest and highest used_memory seen under each policy, in percent of maxmemory.
"""
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from lab import NODE_IP, PORT, Connection, Node, check, shape, wait_until

pytestmark = pytest.mark.shapes("three")

LIMIT = 64 << 20
SHARE = 6 << 20
VALUE = b"v" * 1000
LOOK_S = 0.02
PIECE = 100  # commands in a pipeline
WRITERS = 4
PERSISTENT = 1500
HOT = 100  # replies in flight are used memory, too: few, so that they do not hide the keys
MARGIN = 0.01
QUEUED = 10000
LOOKS = 5000  # commands in a pipeline that takes the node several turns
VOLATILE = ("volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl")
ALLKEYS = ("allkeys-lru", "allkeys-lfu", "allkeys-random")


def used(r):
    return r.info("memory")["used_memory"]


def evicted(r):
    return r.info("stats")["evicted_keys"]


def write(r, prefix, size, expire):
    """size bytes of new keys; a reply that is an error raises."""
    for piece in range(size // (len(VALUE) * PIECE)):
        pipe = r.pipeline(transaction=False)
        for i in range(PIECE):
            pipe.set(f"{prefix}:{piece}:{i}", VALUE, ex=expire)
        pipe.execute()


def load(lab, name, size, expire, watch):
    """Writes from WRITERS connections; answers what watch() saw meanwhile. A writer's failure is the test's."""
    seen = []
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, lab.redis(), f"{name}:{n}", size // WRITERS, expire)
                   for n in range(WRITERS)]
        while not all(writer.done() for writer in writers):
            seen.append(watch())
            time.sleep(LOOK_S)  # INFO holds all data lcores: looks must not be the load
    for writer in writers:
        check(writer.exception() is None, f"{name}: {writer.exception()!r}")
    return seen + [watch()]


def policy_keeps_the_limit(lab, r, policy, expire, watch=None):
    r.config_set("maxmemory-policy", policy)
    check(r.info("memory")["maxmemory_policy"] == policy, f"INFO tells {policy}")
    before = evicted(r)
    seen = load(lab, policy, SHARE, expire, watch or (lambda: used(r)))
    low, high = min(seen) / LIMIT, max(seen) / LIMIT
    check(high <= 1 + MARGIN, f"{policy}: used_memory rose to {high:.2%} of maxmemory")
    check(low >= 1 - MARGIN, f"{policy}: used_memory fell to {low:.2%} of maxmemory")
    check(evicted(r) - before > SHARE // len(VALUE) // 2, f"{policy}: evicted_keys rose by {evicted(r) - before}")
    print(f"{policy}: {low:.2%} to {high:.2%} of maxmemory in {len(seen)} looks")


def fill(lab, r):
    """Fills the node to LIMIT with keys that expire."""
    r.config_set("maxmemory", LIMIT)
    r.config_set("maxmemory-policy", "volatile-lru")
    load(lab, "fill", LIMIT * 11 // 10, 100000, lambda: used(r))


def volatile_policies(lab, r):
    names = [f"stays:{i}" for i in range(PERSISTENT)]
    pipe = r.pipeline(transaction=False)
    for name in names:
        pipe.set(name, VALUE)
    pipe.execute()
    fill(lab, r)
    for policy in VOLATILE:
        policy_keeps_the_limit(lab, r, policy, 100000)
        check(r.exists(*names) == PERSISTENT, f"{policy}: a key that does not expire was evicted")


def allkeys_policies(lab, r):
    for policy in ALLKEYS:
        names = [f"hot:{policy}:{i}" for i in range(HOT)]
        r.config_set("maxmemory-policy", policy)
        pipe = r.pipeline(transaction=False)
        for name in names:
            pipe.set(name, VALUE)
        pipe.execute()
        for _ in range(20):
            r.mget(*names)

        def watch(names=names):
            r.mget(*names)
            return used(r)

        policy_keeps_the_limit(lab, r, policy, None, watch)
        kept = r.exists(*names)
        check(policy == "allkeys-random" or kept >= HOT * 0.95, f"{policy}: only {kept} of {HOT} hot keys were kept")


def object_tells_what_the_policy_keeps(r):
    r.config_set("maxmemory-policy", "allkeys-lfu")
    r.set("o", "v")
    for _ in range(50):
        r.get("o")
    check(5 < r.object("freq", "o") < 60, "OBJECT FREQ rises with use")
    try:
        r.object("idletime", "o")
        check(False, "OBJECT IDLETIME under an LFU policy")
    except redis.ResponseError as error:
        check("LFU maxmemory policy is selected" in str(error), str(error))
    r.config_set("maxmemory-policy", "allkeys-lru")
    started = time.monotonic()
    r.set("o", "v")
    time.sleep(1.2)
    idle = [r.object("idletime", "o") for _ in range(2)]
    check(1 <= idle[0] <= idle[1] <= round(time.monotonic() - started), f"OBJECT IDLETIME counts seconds, and looking is no access: {idle}")
    check(r.pipeline().get("o").object("idletime", "o").execute()[1] == 0, "an access ends it")


def has_shrunk(r):
    return used(r) <= LIMIT // 2 * (1 + MARGIN)


def shrinking_is_done_in_steps(r):
    """The node keeps answering while it evicts half of what it holds, and is done without a command that asks for room."""
    full = r.dbsize()
    # The reply to CONFIG SET waits for the control lcore while eviction goes on, so a second client looks too.
    with Connection((NODE_IP, PORT), 20) as node, Connection((NODE_IP, PORT), 20) as other:
        looks = [("DBSIZE",)] * LOOKS  # in one write, so that the pace is not this process's
        node.send(("CONFIG", "SET", "maxmemory", LIMIT // 2), *looks)
        other.send(*looks)
        check(node.receive() == b"OK", "CONFIG SET maxmemory")
        sizes = {client.receive() for client in (node, other) for _ in looks}
    wait_until(lambda: has_shrunk(r), "used_memory falls to the new maxmemory")
    left = r.dbsize()
    check(any(left * 1.05 < size < full for size in sizes), f"no command ran during the eviction: DBSIZE was {full}, then {sorted(sizes)}, then {left}")


def check_refused(reply, what):
    check(str(reply).endswith("command not allowed when used memory > 'maxmemory'."), f"{what} was not refused for memory: {reply}")


def noeviction_refuses(r):
    r.config_set("maxmemory-policy", "noeviction")
    r.flushall()  # what that leaves is as good as free, though it takes a while to be released
    limit, before, refusals = r.info("memory")["maxmemory"], evicted(r), []
    for first in range(0, 3 * LIMIT // len(VALUE), PIECE):
        pipe = r.pipeline(transaction=False)
        for i in range(first, first + PIECE):
            pipe.set(f"n:{i}", VALUE)
        refusals += [reply for reply in pipe.execute(raise_on_error=False) if reply is not True]
        if len(refusals) >= 10:
            break
    check(len(refusals) >= 10, "nothing was refused")
    for reply in refusals:
        check_refused(reply, "set")
    check(r.dbsize() > LIMIT // len(VALUE) // 3, f"writes were refused after {r.dbsize()}")  # half of LIMIT, as it was left
    check(abs(used(r) / limit - 1) <= MARGIN, f"writes were refused at {used(r) / limit:.2%} of maxmemory")
    # Each lcore rounds its share up by as much as 32 KB (app/db/store/budget.h). Even INFO can make one
    # round anew, and so take a node that is just at its limit below it.
    r.config_set("maxmemory", int(used(r) * (1 - MARGIN)))
    for name in ("set", "getset", "append", "setnx"):
        try:
            reply = getattr(r, name)("other", VALUE)
        except redis.ResponseError as error:
            reply = error
        check_refused(reply, name)
    check(evicted(r) == before, "noeviction evicted")
    check(r.get("n:0") == VALUE and r.delete("n:0") == 1, "reads and deletes go on")


def memory_subcommands(r):
    r.config_set("maxmemory", 0)
    r.set("m", b"x" * 64)
    size = r.memory_usage("m", samples=0)
    check(64 < size <= 128, f"MEMORY USAGE says {size}")
    check(r.memory_usage("none") is None, "MEMORY USAGE of no key")
    stats = r.memory_stats()
    check(stats["keys.count"] == r.dbsize() and stats["total.allocated"] > 0, f"MEMORY STATS says {stats}")
    check(stats["peak.allocated"] >= stats["total.allocated"], "the peak is below")
    check(r.execute_command("MEMORY", "DOCTOR") and r.execute_command("MEMORY", "MALLOC-STATS"), "texts")
    check(r.memory_purge(), "MEMORY PURGE")
    check(b"USAGE" in b" ".join(r.execute_command("MEMORY", "HELP")), "MEMORY HELP")
    info = r.info("memory")
    check(info["used_memory_peak"] >= info["used_memory"] > 0 and info["mem_fragmentation_ratio"] >= 1, f"INFO says {info}")


def test_the_end_of_memory_is_an_error_reply():
    """maxmemory 0: the node takes values until EAL has no more, refuses, and goes on."""
    lcores = shape().data_lcores
    with Node("--maxclients", "100", memory=170 + 40 * lcores, name="pollis-m") as lab:
        r = lab.redis()
        stored, refused = 0, 0
        r.xgroup_create("queue", "workers", "0", mkstream=True)
        for i in range(QUEUED):
            r.xadd("queue", {"job": i})
        value = b"h" * 20000
        for _ in range(400):
            pipe = r.pipeline(transaction=False)
            for i in range(50):
                pipe.set(f"h:{stored}:{i}", value)
            replies = pipe.execute(raise_on_error=False)
            good = sum(reply is True for reply in replies)
            refused += sum(isinstance(reply, redis.ResponseError) for reply in replies)
            stored += good
            if refused > 500 and good == 0:  # every lcore has used up what it had
                break
        check(refused > 500, f"{stored} values were stored and none refused")
        check(lab.alive(), f"the node ended: {lab.log()[-500:]}")
        memory = r.info("memory")
        check(r.dbsize() == stored + 1, f"{stored} were acknowledged, {r.dbsize()} are there")
        jobs = r.xreadgroup("workers", "one", {"queue": ">"})[0][1]  # as redis-server at maxmemory: who empties a queue is not refused
        check(len(jobs) == QUEUED and r.xack("queue", "workers", *(job for job, _ in jobs)) == QUEUED, f"{len(jobs)} jobs")
        check(r.xgroup_destroy("queue", "workers") == 1, "a group goes")
        check(r.get("h:0:0") == value, "what was stored is served")
        try:
            check(r.getset("h:0:1", b"g" * 200000) != value, "GETSET found room")
        except redis.ResponseError as error:
            check("used memory" in str(error), str(error))
        check(lab.redis().ping(), "new connections are served")
        r.flushall()
        for i in range(50):
            r.set(f"again:{i}", value)
        check(r.get("again:49") == value, "room that was freed is used again")
        print(f"hugepages: {stored} values, {memory['used_memory'] >> 20} MB of {memory['used_memory_rss'] >> 20} MB got, "
              f"then refused {refused} times")


def test_every_policy_keeps_maxmemory():
    with Node() as node:
        control = node.redis()
        volatile_policies(node, control)
        allkeys_policies(node, control)
        shrinking_is_done_in_steps(control)
        noeviction_refuses(control)
        memory_subcommands(control)
        check(node.alive(), "the node lives")


def test_object_reports_the_access_data_of_the_policy():
    with Node("--maxmemory", str(LIMIT)) as node:
        object_tells_what_the_policy_keeps(node.redis())
