"""WATCH notices what it does at redis-server: each command here on a key of each type, whether it changes something or not."""
from lab import Node, RedisServer, check

KEYS = "del k|set k abc|set k 5|set k abc ex 1000|rpush k a b c d|hset k a 1 b 2|sadd k a b 3|sadd k 1 2 3|zadd k 1 a 2 b|pfadd k a b|geoadd k 1 2 x|" \
    "xadd k 1-1 a b & xadd k 2-1 a b & " \
    "xgroup create k g 0 & xreadgroup group g c count 1 streams k >"
COMMANDS = """
ltrim k 0 -1|ltrim k 0 100|ltrim k 1 2|lset k 0 a|lset k 0 z|lrem k 0 nope|linsert k before nope x|linsert k before a x|lmove k k left left
lmove k k left right|lpushx k x|rpoplpush k k|blmove k k left left 0.01|brpoplpush k k 0.01|lpop k 0|rpop k 0|lmpop 1 k left
set k abc|set k 5|set k abc nx|set k abc xx|set k abc xx get|set k 7 keepttl|set k abc exat 1000|set k abc get pxat 1000
append k EMPTY|append k x|setrange k 0 EMPTY|setrange k 0 abc
setrange k 1 b|getset k abc|incrby k 0|incrbyfloat k 0|incr k|mset k abc|msetnx k 1 {k}o 2|getdel k|dump k|touch k|type k|object encoding k
setbit k 0 0|setbit k 1 1|setbit k 2 1|setbit k 2 0|setbit k 100 0|bitfield k set u8 0 97|bitfield k set u8 8 98|bitfield k get u8 0
bitfield k incrby u8 0 0|bitfield k overflow fail incrby u2 0 5|bitfield k set u8 #90 0|bitfield k get u8 500|bitop and k k|bitop not k k|bitop or k {k}o
hset k a 1|hset k a 2|hmset k a 1|hsetnx k a 1|hsetnx k n 1|hincrby k a 0|hincrbyfloat k a 0|hdel k nope
sadd k a|sadd k 1|srem k nope|smove k k a|smove k k 1|smove k k nope|smove k {k}o a|smove k {k}o nope|spop k 0
sinterstore k k k|sunionstore k k|sdiffstore k k|sdiffstore k k k|sunionstore k {k}o
zadd k 1 a|zadd k 1 a 2 b|zadd k nx 5 a|zadd k xx 5 nope|zadd k gt 0 a|zadd k 5 a|zincrby k 0 a|zadd k incr 0 a|zadd k nx incr 1 a|zrem k nope
zremrangebyrank k 5 9|zremrangebyscore k 90 99|zpopmin k 0|zpopmax k 0|zmpop 1 k min|zunionstore k 1 k|zinterstore k 1 {k}o|zrangestore k k 0 -1
zrangestore k {k}o 0 -1|zdiffstore k 1 k|geoadd k 1 2 x|geoadd k 3 4 x|geoadd k ch 1 2 x|geosearchstore k k frommember x byradius 1 km
expire k 100|expire k 100 nx|expire k 100 xx|expire k 100 gt|expire k 100 lt|expire k -1|expireat k 99999999999|persist k
getex k|getex k persist|getex k ex 100|getex k exat 1000|expireat k 1000|rename k k|renamenx k k|copy k k
xadd k 3-1 a b|xadd k 1-1 a b|xadd k nomkstream 3-1 a b|xadd k maxlen 1 3-1 a b|xdel k 1-1|xdel k 9|xtrim k maxlen 1|xtrim k maxlen 9|xsetid k 9-9
xgroup create k h 0|xgroup create k h 0 mkstream|xgroup create k g 0|xgroup setid k g 0|xgroup destroy k g|xgroup destroy k h|xgroup createconsumer k g d
xgroup delconsumer k g c|xreadgroup group g c streams k >|xreadgroup group g d noack streams k >|xreadgroup group g c streams k 0|xclaim k g d 0 1-1
xautoclaim k g d 0 0|xack k g 1-1|xack k g 2-1|xlen k
copy k {k}o|rename k {k}o|rename {k}o k|copy {k}o k replace
sort k store k|sort k alpha store k|sort {k}o store k|pfadd k a|pfadd k|pfadd k c|pfcount k|pfmerge k|pfmerge k k|pfmerge k {k}o
del {k}o|del k|unlink k|flushall|flushdb
"""
# What OVERFLOW FAIL refuses leaves a string of zeros behind in both. Redis tells nobody of it, not even its replicas; we do.
# A SET whose expiry has passed creates no key, as in Redis 8.8 and Valkey 9.1.
OURS_ALONE = {("del k", "bitfield k overflow fail incrby u2 0 5"), ("del k", "set k abc exat 1000"),
              ("del k", "set k abc get pxat 1000")}


def told(client, watcher, key, command):
    """Whether EXEC refuses, after this command on this key."""
    client.execute_command("FLUSHALL")
    for words in key.split(" & "):
        client.execute_command(*words.split())
    watcher.send_command("WATCH", "k")
    watcher.read_response()
    try:
        client.execute_command(*(b"" if word == "EMPTY" else word for word in command.split()))
    except Exception:  # pylint: disable=broad-except
        pass  # both answer the same: tests/diff compares replies
    for word in ("MULTI", "PING", "EXEC"):
        watcher.send_command(word)
    return [watcher.read_response() for _ in range(3)][-1] is None


def test_watch_notices_the_changes_that_redis_server_notices(tmp_path):
    keys, commands = KEYS.split("|"), COMMANDS.strip().replace("\n", "|").split("|")
    refused = 0
    with Node() as lab, RedisServer(str(tmp_path)) as stock:
        clients = [lab.redis(), stock]
        watchers = [client.connection_pool.make_connection() for client in clients]
        for key in keys:
            for command in commands:
                ours, theirs = (told(client, watcher, key, command) for client, watcher in zip(clients, watchers))
                check((ours != theirs) == ((key, command) in OURS_ALONE), f"{key}, WATCH k, {command}: EXEC {'refuses' if ours else 'runs'}, "
                      f"redis-server's {'refuses' if theirs else 'runs'}")
                refused += theirs
    print(f"{len(keys) * len(commands)} changes and none: EXEC refuses after {refused}, as redis-server's")
