#!/usr/bin/env -S PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3
"""Records what a server newer than Redis 7.0 replies, and the RDB file that it writes.

    tests/golden/record_newer.py PATH/TO/redis-server      (7.4, 8.6, 8.8 or valkey-server 9.1)

It writes newer/VERSION.rdb, and newer/VERSION.txt with queries about that file. For the latest
Redis and Valkey it also writes newer/VERSION-commands.txt, which begins with an empty server.

Each line of a .txt file has a command, a tab and the RESP2 reply, with "|" for CRLF. Arguments are
separated by one space, so two spaces enclose an empty one. No reply depends on the clock.
"""
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from typing import BinaryIO

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

from lab.resp import request

FOLDER = pathlib.Path(__file__).resolve().parent / "newer"
LATER = 4102444800000  # the year 2100


def entries(key: str, count: int) -> list[str]:
    return [f"XADD {key} {n} f {n}" for n in range(1, count + 1)]


def lines(text: str) -> list[str]:
    return [line.strip() for line in re.split("[;\n]", text) if line.strip()]


# What a file holds, and the queries about it. Each server gets the parts that it supports.
PLAIN = lines(f"""
    SET string value PXAT {LATER}; RPUSH list a 1; SADD set a b; SADD numbers 1 2; ZADD zset 1.5 a
    HSET hash a 1; XADD stream 1-1 f v; XGROUP CREATE stream g 0
    XCLAIM stream g alice 0 1-1 FORCE TIME 5
    HSET small a 1 b 2 c 3; HPEXPIREAT small {LATER} FIELDS 1 a
    HPEXPIREAT small {LATER + 7} FIELDS 1 c
    HSET large a {'x' * 100} b 2 c 3; HPEXPIREAT large {LATER + 2 ** 33} FIELDS 1 a
    HPEXPIREAT large {LATER} FIELDS 1 c""")
PLAIN_QUERIES = lines("""
    DBSIZE; GET string; PEXPIRETIME string; LRANGE list 0 -1; SMISMEMBER set a b c; SMEMBERS numbers
    ZRANGE zset 0 -1 WITHSCORES; HGETALL hash; XRANGE stream - +; XPENDING stream g
    HMGET small a b c; HPEXPIRETIME small FIELDS 3 a b c
    HMGET large a b c; HPEXPIRETIME large FIELDS 3 a b c""")
# The stream's IDs lie in the future, so that they are predictable and their records do not expire.
IDMP = lines(f"""
    XADD once {LATER}-0 f v; XCFGSET once IDMP-DURATION 500 IDMP-MAXSIZE 2
    XADD once IDMP p z * f 1; XADD once IDMP p a * f 2; XADD once IDMP p a * f 2
    XADD once IDMPAUTO q * name value other 12""")
IDMP_QUERIES = lines("""
    XINFO STREAM once; XADD once IDMPAUTO q * other 12 name value; XADD once IDMP p z * f 9
    XADD once IDMP p m * f 3; XADD once IDMP p a * f 9; XADD once IDMP p z * f 9""")
NACK = entries("jobs", 4) + lines("""
    XGROUP CREATE jobs g 0; XGROUP CREATE jobs h 0; XCLAIM jobs g alice 0 1 2 3 FORCE TIME 5
    XNACK jobs g FATAL IDS 1 3; XNACK jobs g SILENT IDS 1 1; XNACK jobs h FAIL IDS 1 4 FORCE""")
NACK_QUERIES = lines("""
    XPENDING jobs g; XPENDING jobs g IDLE 9000000000000 - + 9; XPENDING jobs h - + 9
    XAUTOCLAIM jobs g bob 9000000000000 0 JUSTID; XPENDING jobs g""")

STRINGS = lines("""
    SET k v IFNE x; SET k w IFNE v; SET k w IFNE v GET; SET k v IFNE a IFNE b; SET k v IFNE a NX
    SET k v IFNE a XX; SET k v XX IFNE a; SET k v IFNE a IFEQ v; SET k hello; DIGEST k; DIGEST no
    SET k a IFDEQ abc; SET k a IFDEQ zzzzzzzzzzzzzzzz; SET k a IFDNE 9555e8555c62dcfd
    SET k a IFDEQ 9555E8555C62DCFD GET; SET k b IFDNE 9555e8555c62dcfd EX 9000; GET k
    SET no v IFDEQ abc; SET new v IFDNE abc; RPUSH l a; SET l v IFNE a; SET l v IFDNE a; DIGEST l
    DELEX k IFEQ; DELEX k IFEQ a b; DELEX k FOO a; DELEX no FOO a; DELEX k IFDEQ a; DELEX l IFNE a
    DELEX k IFEQ a; DELEX k IFNE b; DELEX k IFNE a; SET k hello; DELEX k IFDNE 9555e8555c62dcfd
    DELEX k IFDEQ 9555e8555c62dcfd; DELEX l; DELEX l; DELEX new IFEQ v; DBSIZE
    MSET x ~~~ y |x z AAAAA; BITOP DIFF d x; BITOP diff1 d x; BITOP ANDOR d x; BITOP ONE d x; GET d
    BITOP DIFF d x y z; BITFIELD d GET u40 0; BITOP DIFF1 d y x z; BITFIELD d GET u40 0
    BITOP ANDOR d x y z; BITFIELD d GET u40 0; BITOP ONE d x y z x; BITFIELD d GET u40 0
    BITOP DIFF d no no; EXISTS d
    ZADD a 1 m inf n; ZADD b 5 n 7 o; SADD c n; ZUNION 3 a b c AGGREGATE COUNT WITHSCORES
    ZINTER 2 a b WEIGHTS 2 0.5 AGGREGATE COUNT WITHSCORES; ZUNIONSTORE a 2 a b AGGREGATE COUNT
    ZRANGE a 0 -1 WITHSCORES; ZINTERSTORE b 2 a c WEIGHTS inf 1 AGGREGATE COUNT; ZSCORE b n
    ZINTERSTORE b 2 a no AGGREGATE COUNT; EXISTS b""")
HASHES = lines(f"""
    HSETEX h FIELDS 2 f v g w PXAT {LATER}; HSETEX h FIELDS 1 f x FNX
    HSETEX h FXX FIELDS 1 f y KEEPTTL; HPEXPIREAT h {LATER + 1} FIELDS 1 g GT
    HEXPIRE h 5 FIELDS 2 f no NX; HPEXPIRETIME h FIELDS 2 f g; HGETEX h FIELDS 1 f PERSIST
    HGETEX h FIELDS 1 g PXAT {LATER + 2}; HSETEX h FIELDS 1 nx ex
    HPEXPIRETIME h FIELDS 3 f g nx""")
DELETIONS = entries("s", 9) + lines("""
    XDELEX s ACKED IDS 2 9 19; XDELEX no IDS 2 6 x; XDELEX s IDS 1 x; XDELEX x FOO 1 x
    XDELEX s FOO 1 x; XDELEX s IDS 0 1; XDELEX s IDS 2 1; XDELEX s IDS 1 18 19
    XDELEX s IDS 1 18 DELREF; XDELEX s ACKED DELREF IDS 1 8; XDELEX s IDS 1 8 IDS
    XGROUP CREATE s g 0; XGROUP CREATE s h 0; XREADGROUP GROUP g c COUNT 7 STREAMS s >
    XDELEX s ACKED IDS 3 1 8 19; XREADGROUP GROUP h c COUNT 6 STREAMS s >; XDELEX s IDS 2 1 1
    XDELEX s ACKED IDS 1 1; XACKDEL s g ACKED IDS 3 2 8 19; XACKDEL s h ACKED IDS 1 2
    XACKDEL s no IDS 1 x; XACKDEL s g IDS 1 x; XACKDEL no g FOO 1 x; XACKDEL s g IDS 1 1
    XACKDEL s g DELREF IDS 1 3; XDELEX s DELREF IDS 2 1 4; XPENDING s g; XPENDING s h; XRANGE s - +
    CONFIG SET stream-node-max-entries 4""") + entries("t", 18) + lines("""
    XTRIM t ACKED MAXLEN 17; XTRIM t ACKED DELREF MAXLEN 1; XADD t ACKED DELREF * f v
    XGROUP CREATE t g 0; XTRIM t MAXLEN 1 ACKED; XREADGROUP GROUP g c COUNT 14 STREAMS t >
    XACK t g 2 4 5 6 7 8 10 13 14; XTRIM t MAXLEN ~ 15 ACKED; XTRIM t MAXLEN ~ 1 LIMIT 5 ACKED
    XADD t ACKED MINID 11 19 f 19; XRANGE t - +; XTRIM t MAXLEN 0 ACKED; XPENDING t g
    XADD t MAXLEN 8 KEEPREF 20 f 20; XTRIM t DELREF MINID 12; XPENDING t g
    XADD t DELREF MAXLEN ~ 4 21 f 21; XPENDING t g; XRANGE t - +
    CONFIG SET stream-node-max-entries 100""")
RELEASES = entries("n", 5) + lines("""
    XGROUP CREATE n g 0; XREADGROUP GROUP g c COUNT 4 STREAMS n >; XNACK n g FAIL IDS 3 3 1 9
    XNACK n g SILENT IDS 2 2 2; XPENDING n g; XPENDING n g IDLE 9000000000000 - + 9
    XNACK n g FATAL IDS 1 3; XNACK n g FAIL IDS 2 5 9 FORCE; XNACK n g FATAL RETRYCOUNT 7 IDS 1 1
    XPENDING n g IDLE 9000000000000 - + 9; XNACK n g FOO IDS 1 1; XNACK n no FOO IDS 1 1
    XNACK x g FAIL IDS 1 1; XNACK n g FAIL IDS 1 x; XNACK n g FAIL IDS 0 1; XNACK n g FAIL IDS 2 1
    XNACK n g FAIL IDS 1 1 2; XNACK n g FAIL FORCE FORCE FORCE; XNACK n g FAIL IDS 1 1 RETRYCOUNT
    XNACK n g FAIL IDS 1 1 RETRYCOUNT -1; XNACK n g FAIL IDS 1 1 RETRYCOUNT x
    XREADGROUP GROUP g c STREAMS n >; XCLAIM n g d 9000000000000 3 4; XNACK n g FAIL IDS 1 3
    XPENDING n g IDLE 9000000000000 - + 9; XDEL n 1; XAUTOCLAIM n g d 9000000000000 0 COUNT 2
    XGROUP DELCONSUMER n g c; XPENDING n g; XACK n g 3; XNACK n g FAIL IDS 1 2
    XGROUP DESTROY n g""")
PRODUCERS = lines(f"""
    XADD i {LATER}-0 f v; XCFGSET i; XCFGSET i IDMP-DURATION; XCFGSET i IDMP-DURATION 0
    XCFGSET i IDMP-DURATION x; XCFGSET i IDMP-MAXSIZE 10001; XCFGSET i IDMP-MAXSIZE 2 IDMP-MAXSIZE 3
    XCFGSET i FOO 1; XCFGSET no FOO 1; XCFGSET x FOO 1; XCFGSET i IDMP-MAXSIZE 2
    XADD i IDMP p a * f v; XADD i MAXLEN 0 IDMP p a * f w; XADD i IDMP q a * f v
    XADD i IDMP p b * f v; XADD i IDMP p c * f v; XADD i IDMP p b * f v; XADD i IDMP p a * f v
    XADD i IDMPAUTO r * ab c g w; XADD i IDMPAUTO r * g w ab c; XADD i IDMPAUTO r * a bc g w
    XADD i IDMP p a 5-* f v; XADD i IDMPAUTO p 5 f v; XADD i IDMP  a * f v; XADD i IDMP p  * f v
    XADD i IDMPAUTO  * f v; XADD i IDMP p a IDMPAUTO p * f v; XADD i IDMP p a; XTRIM i IDMP p a
    XIDMPRECORD i s z {LATER}-0; XIDMPRECORD i s z {LATER}-0; XIDMPRECORD i s z {LATER}-1
    XIDMPRECORD i s y 1; XIDMPRECORD i s y x; XIDMPRECORD i  y 1; XIDMPRECORD i s  1
    XIDMPRECORD no s y 1; XADD i IDMP s z * f v; XINFO STREAM i; COPY i j; XADD j IDMP s z * f v
    XCFGSET i IDMP-MAXSIZE 2; XADD i IDMP s z * f v; XCFGSET i IDMP-DURATION 9
    XADD i IDMP s z * f v; XINFO STREAM i""")
NOTCHED = "BYPOLYGON 5 12 36 16 36 16 39 14 37 12 39"
POLYGONS = lines(f"""
    GEOADD g 13.36 38.11 notch 15.08 37.5 east 12.4 37.9 west 14 36.5 south 17 37 outside
    GEOSEARCH g {NOTCHED}; GEOSEARCH g {NOTCHED} ASC WITHDIST; GEOSEARCH g DESC COUNT 1 {NOTCHED}
    GEOSEARCHSTORE d g {NOTCHED}; ZRANGE d 0 -1 WITHSCORES; GEOSEARCHSTORE d g {NOTCHED} STOREDIST
    ZRANGE d 0 -1; GEOSEARCHSTORE d g BYPOLYGON 3 0 0 1 0 0 1; EXISTS d; GEOSEARCH no {NOTCHED}
    GEOSEARCH g BYPOLYGON 3 0 0 1 0 0 1 {NOTCHED} ASC; GEOSEARCH g BYPOLYGON 2 0 0 1 0
    GEOSEARCH g BYPOLYGON 4 0 0 1 0 0 1; GEOSEARCH g BYPOLYGON x 0 0 1 0 0 1
    GEOSEARCH g BYPOLYGON 3 0 0 1 0 0 91; GEOSEARCH g FROMMEMBER east {NOTCHED}
    GEOSEARCH g {NOTCHED} BYRADIUS 1 m; GEOSEARCH g {NOTCHED} FROMLONLAT 1 1""")
FILES = {"redis-7.4": (PLAIN, PLAIN_QUERIES), "valkey-9.1": (PLAIN, PLAIN_QUERIES),
         "redis-8.6": (PLAIN + IDMP, PLAIN_QUERIES + IDMP_QUERIES),
         "redis-8.8": (PLAIN + IDMP + NACK, PLAIN_QUERIES + IDMP_QUERIES + NACK_QUERIES)}
INCREMENTS = lines(f"""
    FLUSHALL; INCREX k; INCREX k BYINT 9 UBOUND 5; INCREX k BYINT 9 UBOUND 5 SATURATE
    INCREX k PXAT {LATER}; INCREX k EX 5 ENX; PEXPIRETIME k; INCREX k PERSIST; TTL k; INCREX k ENX
    INCREX k LBOUND 2 UBOUND 1; INCREX k BYFLOAT 0.1; INCREX k; INCREX k BYFLOAT 1 PXAT 1; EXISTS k
    INCREX k UBOUND 0; EXISTS k; SET k 9223372036854775806; INCREX k BYINT 5
    INCREX k BYINT 5 SATURATE; INCREX k SATURATE UBOUND -9""")
LAST_ENTRY = lines("""
    XREAD STREAMS s +; XADD s 1 a 1; XADD s 2 a 2; XREAD STREAMS s +; XDEL s 2; XREAD STREAMS s +""")
OPTIONS = lines("""
    FLUSHALL; ZADD z 0.1 a; ZSCAN z 0 NOSCORES; ZSCAN z 0 NOVALUES; HSET h f v; HSCAN h 0 NOVALUES
    ZRANK z a WITHSCORE; ZREVRANK z b WITHSCORE; SET k abc; BITCOUNT k 1; BITCOUNT k -1; WAIT x 0
    XADD s 1 a 1; XADD s 2 a 2; XADD s 3 a 3; XGROUP CREATE s g 0; XCLAIM s g d 0 1
    XREADGROUP GROUP g c COUNT 1 STREAMS s >; XDEL s 2; XINFO GROUPS s
    XREADGROUP GROUP g c STREAMS s >; XINFO GROUPS s""")
COMMANDS = {"redis-8.8": STRINGS + HASHES + DELETIONS + RELEASES + PRODUCERS + INCREMENTS + LAST_ENTRY,
            "valkey-9.1": POLYGONS + OPTIONS}
# Files with one key that Pollis refuses.
REFUSED = {"redis-8.8": {"array": "ARSET key 0 a", "vector-set": "VADD key VALUES 2 1 2 a"}}


def read_reply(replies: BinaryIO) -> bytes:
    line = replies.readline()
    if line[:1] == b"$" and int(line[1:]) >= 0:
        return line + replies.read(int(line[1:]) + 2)
    if line[:1] == b"*":
        return line + b"".join(read_reply(replies) for _ in range(int(line[1:])))
    return line


def transcript(link: socket.socket, commands: list[str]) -> str:
    text = ""
    with link.makefile("rb") as replies:
        for command in commands:
            link.sendall(request(command.split(" ")))
            text += command + "\t" + read_reply(replies).decode().replace("\r\n", "|") + "\n"
    return text


def save(link: socket.socket, commands: list[str], folder: str, name: str) -> None:
    said = transcript(link, ["FLUSHALL", *commands, "SAVE"])
    assert "\t-" not in said, said
    shutil.copy(f"{folder}/dump.rdb", FOLDER / f"{name}.rdb")


def record(link: socket.socket, folder: str) -> None:
    kind, series, patch = re.findall(r"(redis|valkey)_version:(\d+\.\d+)(\.\d+)",
                                     transcript(link, ["INFO server"]))[-1]
    series = f"{kind}-{series}"
    name = series + patch
    save(link, FILES[series][0], folder, name)
    (FOLDER / f"{name}.txt").write_text(transcript(link, FILES[series][1]))
    for what, command in REFUSED.get(series, {}).items():
        save(link, [command], folder, f"{name}-{what}")
    if series in COMMANDS:
        transcript(link, ["FLUSHALL"])
        (FOLDER / f"{name}-commands.txt").write_text(transcript(link, COMMANDS[series]))


def main() -> None:
    FOLDER.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as link:
        server = subprocess.Popen([sys.argv[1], "--port", "0", "--unixsocket", f"{folder}/socket",
                                   "--dir", folder, "--save", ""], stdout=subprocess.DEVNULL)
        try:
            for _ in range(200):
                if link.connect_ex(f"{folder}/socket") == 0:
                    break
                time.sleep(0.05)
            record(link, folder)
        finally:
            server.kill()
            server.wait()


if __name__ == "__main__":
    main()
