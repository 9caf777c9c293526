"""Long pipelines run on several lcores at once. Each client has keys of its own, and is answered as
by redis-server, byte by byte, while others pause the node's writes. A replica gets all of it."""
import random
import threading
from concurrent.futures import ThreadPoolExecutor

from lab import NODE_IP, PORT, Node, RedisServer, check, drawn_from, wait_until
from lab.pipelines import FORMS, answers, check_same
from lab.resp import request

CLIENTS, COMMANDS, KEYS = 4, 6000, 60
SIZES = [1] * 20 + [30] * 20 + [300] * 5 + [3000, 20000, 70000]  # the longest replies are sent by reference
OWN_FORMS = [form for form in FORMS if form != "dbsize"] + ["set K V", "get K", "get K", "incr K", "getset K V", "lrange K 0 -1"] * 30 + [
    "watch K & get K & set K V & multi & incr K & exec", "client reply skip & set K V & get K", "client reply off & incr K & incr K & client reply on"]


def pipeline(client):
    draw = random.Random(drawn_from() * 100 + client)

    def word(w):
        if w == "K":
            return f"{client}:{draw.randrange(KEYS)}"
        return str(draw.choice([draw.randrange(100), chr(97 + draw.randrange(26)) * draw.choice(SIZES)])) if w == "V" else w

    return b"".join(request([word(w) for w in command.split()]) for _ in range(COMMANDS) for command in draw.choice(OWN_FORMS).split(" & "))


def pause_often(client, stop):
    while not stop.wait(0.01):
        client.execute_command("CLIENT", "PAUSE", 3, "WRITE")


def test_pipelines_are_answered_and_replicated_as_by_redis_server(tmp_path, monkeypatch):
    monkeypatch.setenv("POLLIS_SHAPE", "two")
    pipelines = [pipeline(client) for client in range(CLIENTS)]
    options = ("--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0")
    with Node(*options) as lab, RedisServer(str(tmp_path)) as stock:
        wanted = [answers(("127.0.0.1", stock.connection_pool.connection_kwargs["port"]), data) for data in pipelines]
        stock.replicaof(NODE_IP, PORT)
        wait_until(lambda: stock.info("replication")["master_link_status"] == "up", "the replica has its link")
        node, stop = lab.redis(), threading.Event()
        with ThreadPoolExecutor(CLIENTS + 1) as pool:
            pauser = pool.submit(pause_often, lab.redis(), stop)
            try:
                got = list(pool.map(lambda data: answers((NODE_IP, PORT), data), pipelines))
            finally:
                stop.set()
        pauser.result()
        for ours, theirs in zip(got, wanted):
            check_same(ours, theirs)
        node.set("last", 1)
        check(node.wait(1, 20000) == 1, "the replica does not catch up")
        check(node.execute_command("DEBUG", "DIGEST") == stock.execute_command("DEBUG", "DIGEST"), "the replica has other keys")
