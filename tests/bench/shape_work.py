"""The shapes whose cost is the work for each element, by family.

Those of shape_list.py mostly time the dispatch. These have the inputs of shape_inputs.py.
HELD_OUT shows whether a gain is general: do not profile those shapes, and do not train on them.
"""
from bench.shape_list import Fill, Shape, each


def filled(command: str, words: str, count: int) -> Fill:
    at_once = min(count, 500)
    return ((count // at_once, f"{command} {each(at_once, words)}"),)


def loaded(*scripts: str) -> Fill:
    return tuple((1, f"SCRIPT LOAD @{name}") for name in scripts)


def bitmaps(count: int) -> Fill:
    return ((count, "SETRANGE bits:{i} 600000 x ; BITFIELD bits:{i} "
             + each(500, "SET u32 {below[4700000]} {below[4000000000]}")),)


def logs(count: int, elements: int) -> Fill:
    return tuple(fill for n in range(count) for fill in filled(f"PFADD log:{n}", "{address}", elements))


KEYS = filled("MSET", "user:{next} {job[100]}", 200000)
HASH_30 = ((1000, "HSET user:{i} " + each(30, "attribute:# {below[1000000000]}")),)
HASH_500K = filled("HSET large", "{next} {address}", 500000)
LIST_2000 = filled("RPUSH key:0", "{next}", 2000)
JOBS = filled("RPUSH jobs", "{job[450]}", 20000)
SET_500K = filled("SADD large", "{next}", 500000)
SETS_5000 = tuple(fill for key in "abc" for fill in filled(f"SADD {key}", "{id[20000]}", 6000))
INTEGERS = tuple((1, f"SADD {key} " + each(400, f"{{below[{limit}]}}"))
                 for key, limit in (("a", 4000), ("b", 4100)))
ZSET_100 = ((100, "ZADD board:{i} " + each(100, "{real[1000]} player:#")),)
ZSET_10K = filled("ZADD key:0", "{real[1000000]} {next}", 10000)
ZSET_1M = filled("ZADD large", "{real[1000000]} {next}", 1000000)
TIES_1M = filled("ZADD large", "{below[1000]} {next}", 1000000)
ZSETS_10K = tuple(fill for key in "abc" for fill in filled(f"ZADD {key}", "{real[100]} {id[100000]}", 10000))
NAMES_300K = filled("ZADD large", "0 {next}", 300000)
PLACES = filled("GEOADD places", "{place} {next}", 50000)
EVENT = "type click user {id[100000]} address {address} price {real[100]}"
EVENTS = ((20000, "XADD events 1-{i} " + EVENT), (1, "XGROUP CREATE events g 0"))
PENDING = (*EVENTS, (1, "XREADGROUP GROUP g gone COUNT 20000 STREAMS events >"))
OBJECTS = ((1, "RPUSH ids " + each(500, "{next}")),
           (500, "MSET weight:{again} {real[1000]} name:{id[500]} {address}"))
NOW = "{i}.{below[1000000]}"  # seconds

FAMILIES: dict[str, tuple[Shape, ...]] = {
    "strings and keys": (
        Shape("mget-100", "MGET " + each(100, "user:{id[200000]}"), KEYS, 500),
        Shape("mset-100", "MSET " + each(100, "user:{id[200000]} {job[100]}"), KEYS, 300),
        Shape("scan-match-1000", "SCAN {below[16384]} MATCH user:*-4a??-* COUNT 1000", KEYS, 60),
        Shape("incrbyfloat-prices", "INCRBYFLOAT total:{k} {real[100]}"),
        Shape("lcs-100x100", "LCS text:{r} text:{below[100]}", ((100, "SET text:{i} {letters[100]}"),), 1000),
        Shape("sort-by-get-of-500", "SORT ids BY weight:* LIMIT 0 20 GET name:*", OBJECTS, 100),
        Shape("set-expire-notified", "SET session:{id[1000]} {job[100]} ; EXPIRE session:{id[1000]} 600",
              requests=5000, events="KEA"),
        Shape("publish-300B-to-20", "PUBLISH news {job[300]}", requests=500, subscribers=20),
    ),
    "hashes": (
        Shape("hset-12-of-30", "HSET user:{k} " + each(12, "attribute:{below[30]} {below[1000000000]}"),
              HASH_30, 3000),
        Shape("hgetall-30", "HGETALL user:{k}", HASH_30, 5000),
        Shape("hsetex-5-of-30", "HSETEX user:{k} EX 600 FIELDS 5 "
              + each(5, "attribute:{below[30]} {below[1000000000]}"), HASH_30, 3000),
        Shape("hgetall-2000", "HGETALL key:0", filled("HSET key:0", "{next} {address}", 2000), 150),
        Shape("hmget-50-of-500K", "HMGET large " + each(50, "{id[500000]}"), HASH_500K, 1000),
    ),
    "lists": (
        Shape("lpos-of-2000", "LPOS key:0 {id[2000]}", LIST_2000, 1000),
        Shape("linsert-lrem-of-2000", "LINSERT key:0 BEFORE {id[2000]} new ; LREM key:0 1 new", LIST_2000, 500),
        Shape("lrange-500", "LRANGE key:0 700 1199", LIST_2000, 1000),
        Shape("restore-list-2000", "RESTORE other:{r} 0 @dump REPLACE", LIST_2000, 150),
        Shape("lrange-25-jobs", "LRANGE jobs {n}00 {n}24", JOBS, 1000, 199),
        Shape("rpush-20-lpop-20-jobs", "RPUSH jobs " + each(20, "{job[450]}") + " ; LPOP jobs 20", JOBS, 700),
    ),
    "sets": (
        Shape("sismember-of-500K", "SISMEMBER large {id[1000000]}", SET_500K, 20000),
        Shape("sadd-30-srem-30-of-500K", f"SADD large {each(30, 'n{next}')} ; SREM large {each(30, 'n{again}')}",
              SET_500K, 600),
        Shape("sinter-2x400-integers", "SINTER a b", INTEGERS, 1000),
        Shape("smembers-400-integers", "SMEMBERS a", INTEGERS, 1000),
        Shape("sinter-3x5000", "SINTER a b c", SETS_5000, 50),
        Shape("smembers-5000", "SMEMBERS a", SETS_5000, 100),
    ),
    "sorted sets": (
        Shape("zadd-of-100", "ZADD board:{r} {real[1000]} player:{below[100]}", ZSET_100, refills=True),
        Shape("zrange-20-scores-of-100", "ZRANGE board:{r} 0 19 WITHSCORES", ZSET_100, 3000),
        Shape("zrevrange-100-scores-of-10K", "ZREVRANGE key:0 {n}00 {n}99 WITHSCORES", ZSET_10K, 700, 99),
        Shape("zadd-50-of-10K", "ZADD key:0 " + each(50, "{real[1000000]} {id[10000]}"), ZSET_10K, 200),
        Shape("zpopmin-20-zadd-20-of-10K", "ZPOPMIN key:0 20 ; ZADD key:0 "
              + each(20, "1{i:06}.{below[1000000]} n{next}"), ZSET_10K, 600, refills=True),
        Shape("dump-zset-10K", "DUMP key:0", ZSET_10K, 20),
        Shape("zunionstore-3x10K", "ZUNIONSTORE out 3 a b c", ZSETS_10K, 4),
        Shape("zrangebylex-10-of-300K", "ZRANGEBYLEX large [{id[300000]} + LIMIT 0 10", NAMES_300K, 4000),
        Shape("zrevrank-ties-of-1M", "ZREVRANK large {id[1000000]}", TIES_1M),
        Shape("zincrby-ties-of-1M", "ZINCRBY large 1 {id[1000000]}", TIES_1M, 5000),
        Shape("zrangebyscore-50-of-1M", "ZRANGEBYSCORE large {real[900000]} +inf LIMIT 0 50", ZSET_1M, 2000),
        Shape("zremrangebyrank-200-of-1M", "ZREMRANGEBYRANK large {n}000 {n}199", ZSET_1M, 100, 800),
    ),
    "streams": (
        Shape("xadd-maxlen-exact", "XADD events MAXLEN 1000 * " + EVENT, requests=5000),
        Shape("xrange-50", "XRANGE events 1-{below[19000]} + COUNT 50", EVENTS, 400),
        Shape("xreadgroup-30-xack", "XREADGROUP GROUP g c COUNT 30 STREAMS events > ; XACK events g "
              + each(30, "1-{count}"), EVENTS, 400, refills=True),
        Shape("xautoclaim-25", "XAUTOCLAIM events g c{r} 0 1-{below[19000]} COUNT 25", PENDING, 200),
    ),
    "bitmaps, HyperLogLogs and places": (
        Shape("bitcount-600KB", "BITCOUNT bits:0", bitmaps(1), 500),
        Shape("bitop-or-7x600KB", "BITOP OR out " + each(7, "bits:#"), bitmaps(7), 60),
        Shape("bitfield-12", "BITFIELD bits:0 " + each(6, "INCRBY u20 {below[4000000]} 3 GET u32 {below[4000000]}"),
              bitmaps(1), 3000),
        Shape("pfadd-50", "PFADD log:0 " + each(50, "{address}"), logs(1, 20000), 2000),
        Shape("pfcount-7-sparse", "PFCOUNT " + each(7, "log:#"), logs(7, 500), 400),
        Shape("pfmerge-24", "PFMERGE out " + each(24, "log:#"), logs(24, 4000), 400),
        Shape("geosearch-20-with-places",
              "GEOSEARCH places FROMLONLAT {place} BYRADIUS 1.5 km ASC COUNT 20 WITHCOORD WITHDIST", PLACES, 150),
    ),
    "scripts": (
        Shape("lua-count-words", "EVALSHA @words.sha 1 text", (*loaded("words"), (1, "SET text @article")), 150),
        Shape("lua-cjson-cart-2KB", "EVALSHA @cart.sha 1 cart:{r} {below[20]} {below[5]}",
              (*loaded("cart"), (100, "SET cart:{i} @cart.json")), 300),
        Shape("lua-cmsgpack-state", "EVALSHA @state.sha 1 state:{r} /item/{id[1000]} " + NOW, loaded("state"), 2000),
        Shape("lua-job-add-take-finish", "EVALSHA @add.sha 1 q mail {job[300]} @options 17{i:011} ; "
              "EVALSHA @take.sha 1 q {next} 17{i:011} ; EVALSHA @finish.sha 1 q {again} 17{i:011} sent",
              loaded("add", "take", "finish"), 600),
        Shape("lua-move-20-jobs", "EVALSHA @promote.sha 2 key:0 due 0.5 ; EVALSHA @promote.sha 2 due key:0 1000000",
              (*loaded("promote"), *ZSET_10K), 100),
        Shape("fcall-token-bucket", "FCALL bucket 1 bucket:{r} 100 0.37 " + NOW,
              ((1, "FUNCTION LOAD REPLACE @bucket"),), 3000, refills=True),
        Shape("lua-cell-rate-limiter", "EVALSHA @cell.sha 1 rate:{r} 10 61.3 " + NOW, loaded("cell"), 3000,
              refills=True),
        Shape("lua-window-limiter", "EVALSHA @window.sha 1 window:{r} " + NOW + " 1000 20 {next}",
              loaded("window"), 3000, refills=True),
        Shape("lua-feed-50-calls", "EVALSHA @feed.sha 1 feed", (
            *loaded("feed"), (50, "RPUSH feed {next} ; HSET post:{again} author {id[99]} text {job[140]} likes {r}")),
              150),
        Shape("lua-lock-unlock", "EVALSHA @lock.sha 1 lock:{k} 30000 {next} ; EVALSHA @unlock.sha 1 lock:{k} {again}",
              loaded("lock", "unlock"), 3000),
    ),
}

HELD_OUT = (
    Shape("exists-100", "EXISTS " + each(100, "user:{id[400000]}"), KEYS, 500),
    Shape("sort-alpha-50-of-2000", "SORT key:0 ALPHA DESC LIMIT 100 50", LIST_2000, 50),
    Shape("lpos-last-3-of-2000", "LPOS key:0 {id[2000]} RANK -1 COUNT 3", LIST_2000, 400),
    Shape("lpush-40-rpop-40", "LPUSH key:0 " + each(40, "{id[9999]}") + " ; RPOP key:0 40", LIST_2000, 1000),
    Shape("hset-40-of-500K", "HSET large " + each(40, "{id[500000]} {address}"), HASH_500K, 400),
    Shape("hscan-match-300", "HSCAN large 0 MATCH *-4a*f COUNT 300", HASH_500K, 300),
    Shape("smismember-60-of-500K", "SMISMEMBER large " + each(60, "{id[1000000]}"), SET_500K, 600),
    Shape("sdiff-3x5000", "SDIFF a b c", SETS_5000, 30),
    Shape("zmscore-40-of-10K", "ZMSCORE key:0 " + each(40, "{id[10000]}"), ZSET_10K, 1000),
    Shape("zinter-2x10K", "ZINTER 2 a b WITHSCORES", ZSETS_10K, 20),
    Shape("xclaim-20", "XCLAIM events g c{r} 0 " + each(20, "1-{n}#"), PENDING, 300, 199),
    Shape("bitop-xor-4x600KB", "BITOP XOR out " + each(4, "bits:#"), bitmaps(4), 100),
    Shape("geosearch-box-50", "GEOSEARCH places FROMMEMBER {id[50000]} BYBOX 3 2 km COUNT 50 WITHDIST", PLACES, 100),
    Shape("lua-order-20-items", "EVALSHA @stock.sha 1 sales:{r} @cart.json", loaded("stock"), 200),
    Shape("lua-ranks-as-json", "EVALSHA @ranks.sha 1 board:{r}", (*loaded("ranks"), *ZSET_100), 300),
)
