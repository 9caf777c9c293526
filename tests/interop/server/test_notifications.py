"""Keyspace notifications and MONITOR: for the same commands the same events and lines as redis-server's, in the same order."""
import re
import time

import pytest

from lab import Node, RedisServer, check, shape, wait_until

pytestmark = pytest.mark.shapes("three")

LISTENERS, PIPELINED = 12, 500
COMMANDS = """
set a 1|set a 2 ex 100|setnx a 3|setnx b 3|setex a 10 x|psetex a 10000 x|getset a y|append a z|setrange a 1 zz|set a 5|incr a|decr a|incrby a 3
decrby a 2|incrbyfloat a 1.5|mset {m}1 1 {m}2 2|msetnx {n}1 1 {n}2 2|setbit bits 7 1|bitfield bits set u8 0 3|bitop and {b}1 {b}2 {b}3|getdel a
getdel none|set a 1|getex a ex 100|getex a persist|getex a|expire a 100|persist a|persist a|pexpire a 100000|expireat a 1|pexpireat a 1|expire b -1
rpush l 1 2 3|lpush l 0|lpushx l 9|rpushx none 1|linsert l before 1 x|lset l 0 y|lrem l 1 y|ltrim l 0 1|ltrim l 0 -1|lpop l|rpop l|rpop l|rpush {l}1 a b
lmove {l}1 {l}2 left right|rpoplpush {l}1 {l}2|lmove {l}2 {l}2 left left|del {l}1 {l}2 none|ltrim l 5 6|rpush l a|ltrim l 5 6
sadd {s}1 a b c|sadd {s}1 a|srem {s}1 a|smove {s}1 {s}2 b|smove {s}1 {s}2 c|sinterstore {s}3 {s}2 {s}4|sunionstore {s}3 {s}2|sdiffstore {s}3 {s}2 {s}2
spop {s}2 5|hset h f 1|hmset h g 2|hsetnx h f 2|hsetnx h i 2|hincrby h f 1|hincrbyfloat h f 1.5|hdel h f|hdel h g i none|zadd z 1 a 2 b 3 c 4 d 5 e
zadd z incr 1 a|zincrby z 1 a|zrem z a|zremrangebyrank z 0 0|zremrangebyscore z 3 3|zpopmin z|zpopmax z|zadd z 1 a|zremrangebylex z - +
set {r}1 x|rename {r}1 {r}2|renamenx {r}2 {r}3|copy {r}3 {r}4|copy {r}3 {r}4|rename {r}3 {r}4
unlink {r}4|set x 1 px 1|WAIT|get x
exists y|getset y 1|flushall
blpop none 0.01|rpush l a b c|blpop l 0|brpop l 0|blmove l l left right 0|zadd z 1 a 2 b|bzpopmin z 0|bzpopmax z 0|brpoplpush l {l}9 0.01
lmpop 1 none left|rpush l a b c d e|lmpop 2 none l right count 2|blmpop 0 1 l left|zadd z 1 a 2 b 3 c 4 d|zmpop 1 z min|bzmpop 0 2 none z max count 2
sort l store {l}s|sort none store {l}s|geoadd g 1 2 place|geosearchstore {g}2 {g} frommember place byradius 1 km|pfadd p a|pfadd p a|pfmerge {p}2 p
zadd {z}1 1 a|zunionstore {z}2 1 {z}1|zinterstore {z}2 2 {z}1 none|zrangestore {z}3 {z}1 0 -1|zdiffstore {z}4 2 {z}1 {z}3
xadd t 1-1 a b|xadd t maxlen 1 2-1 a b|xadd t nomkstream 3-1 a b|xadd none nomkstream 3-1 a b|xtrim t maxlen 0|xtrim t maxlen 0|xadd t 4-1 a b
xadd t 5-1 a b|xadd t 6-1 a b|xdel t 4-1 4-1|xdel t 9|xsetid t 9-9|xgroup create t g 0|xgroup create {t}2 g 0 mkstream|xgroup create t g 0|xgroup setid t g 0
xgroup createconsumer t g c|xgroup createconsumer t g c|xreadgroup group g d count 1 streams t >|xreadgroup group g d streams t 0|xclaim t g e 0 5-1
xreadgroup group g h noack streams t >|xautoclaim t g f 0 0|xack t g 5-1|xgroup delconsumer t g c|xgroup delconsumer t g c|xgroup destroy t g|xgroup destroy t g
xread streams t 0|copy {t}2 {t}3|rename {t}3 {t}4|del {t}4|xread block 5 streams t $|xlen missing|xread streams missing 0|xreadgroup group g c streams missing >
set d 1|move d 1|select 1|copy d e db 2|expire d 100|swapdb 1 2|del e|select 0
get missing|exists missing|mget missing l|ttl missing|hget missing f|llen missing|del missing
"""


def run(client, lines):
    for line in lines:
        if line == "WAIT":
            time.sleep(0.2)
            continue
        try:
            client.execute_command(*line.split())
        except Exception:  # pylint: disable=broad-except
            pass  # both answer the same: tests/diff compares replies


def events(client, classes):
    """What is heard of all commands, as (channel, text)."""
    client.flushall()
    client.config_set("notify-keyspace-events", classes)
    listener = client.pubsub()
    listener.psubscribe("__key*")
    listener.get_message(timeout=5)
    run(client, [c for line in COMMANDS.strip().splitlines() for c in line.split("|")])
    client.publish("__key: end", "")
    heard, ended = [], False
    while not ended or shape().name != "one":  # what other lcores tell may come behind the end
        message = listener.get_message(timeout=0.5 if ended else 5)
        check(ended or message is not None, "the end is not heard")
        if message is None:
            break
        if message["channel"] == b"__key: end":
            ended = True
            continue
        heard.append((message["channel"].decode(), message["data"].decode()))
    listener.close()
    client.config_set("notify-keyspace-events", "")
    return heard


def lines(client, other):
    """What MONITOR shows, without time and address."""
    connection = client.connection_pool.make_connection()
    connection.connect()
    connection.send_command("MONITOR")
    check(connection.read_response() == b"OK", "MONITOR")
    connection.send_command("ECHO", "mine")
    check(connection.read_response() == b"mine" and connection.read_response().endswith(b'] "ECHO" "mine"'), "its own command comes behind the reply")
    other.set("a", b'x "y"\\\r\n\x00\xff')
    with other.pipeline(transaction=True) as pipe:
        pipe.get("a").rpush("q", 1).execute()
    for words in (("blpop", "q", 0), ("hello", 2, "auth", "default", "secret"), ("config", "get", "hz"), ("get",), ("echo", "end")):
        run(other, [" ".join(map(str, words))])
    heard = []
    while not any('"end"' in line for line in heard) or (shape().name != "one" and connection.can_read(0.5)):  # the same
        line = connection.read_response().decode()
        match = re.fullmatch(r'\d+\.\d{6} \[0 [\d.]+:\d+\] (.*)', line)
        check(match, f"a line of MONITOR: {line}")
        heard.append(match.group(1))
    connection.disconnect()
    return heard


def check_none_lost(client, lab):
    """Of many commands at once, some of which need all lcores to stand still, every listener hears everything, whichever lcore it is at."""
    client.config_set("notify-keyspace-events", "K$")
    listeners = []
    for _ in range(LISTENERS):
        listener = client.pubsub()
        listener.psubscribe("__keyspace*")
        listener.get_message(timeout=5)
        listeners.append(listener)
    pipe = lab.redis().pipeline(transaction=False)
    for i in range(PIPELINED):
        pipe.mset({f"{name}{i}": "" for name in "abc"}).set(f"d{i}", "")
    pipe.execute()
    for n, listener in enumerate(listeners):
        heard = 0
        while heard < 4 * PIPELINED and listener.get_message(timeout=5):
            heard += 1
        check(heard == 4 * PIPELINED, f"listener {n} heard {heard} of {4 * PIPELINED} events")
        listener.close()
    client.config_set("notify-keyspace-events", "")


def key_of(event):
    """Several lcores' events have an order by key only."""
    channel, text = event
    return text if channel.startswith("__keyevent") else channel.partition(":")[2]


def differences(ours, theirs):
    if shape().name != "one":
        ours, theirs = sorted(ours, key=key_of), sorted(theirs, key=key_of)
    for i, (a, b) in enumerate(zip(ours + [None], theirs + [None])):
        if a != b:
            return f"after {theirs[max(0, i - 3):i]}: ours {ours[i:i + 4]}, redis-server's {theirs[i:i + 4]}"
    return None


def test_commands_publish_the_events_of_redis_server(tmp_path):
    with Node() as lab, RedisServer(str(tmp_path)) as stock:
        client = lab.redis()
        for classes in ("KEA", "En", "Em", "Kg$"):
            ours, theirs = events(client, classes), events(stock, classes)
            check(theirs, f"{classes}: redis-server published nothing")
            found = differences(ours, theirs)
            check(found is None, f"{classes}: {found}")


def test_monitor_shows_the_lines_of_redis_server(tmp_path):
    with Node() as lab, RedisServer(str(tmp_path)) as stock:
        client = lab.redis()
        ours, theirs = lines(client, lab.redis()), lines(stock, stock)
        if shape().name != "one":
            ours, theirs = sorted(ours), sorted(theirs)
        check(ours == theirs, f"MONITOR: ours {ours}, redis-server's {theirs}")
        wait_until(lambda: all("O" not in row["flags"] for row in client.client_list()), "a monitor that has left is gone")


def test_every_listener_gets_every_event():
    with Node() as lab:
        check_none_lost(lab.redis(), lab)
