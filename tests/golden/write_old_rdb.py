#!/usr/bin/env -S PYTHONDONTWRITEBYTECODE=1 /usr/bin/python3
"""Writes RDB files in the encodings of Redis 1.0 to 6.2, which no current server produces.

    tests/golden/write_old_rdb.py

The files go to rdb-files/old-*.rdb. redis-server loads each one, and must find the contents that
were encoded. Its key count and DEBUG DIGEST become the file's row in rdb-files/expected.tsv.
"""
import pathlib
import shutil
import struct
import subprocess
import tempfile
import time

import redis

FOLDER = pathlib.Path(__file__).resolve().parent / "rdb-files"
YEAR_2037_S = 2114380800
YEAR_2100_MS = 4102444800000
# Both ends of every integer width of a ziplist.
INTEGERS = [0, 12, 13, -1] + [n for bits in (8, 16, 24, 32, 64)
                              for n in (2 ** (bits - 1) - 1, -2 ** (bits - 1))]
# Both sides of the limits of a ziplist's string lengths and of its short back length.
STRINGS = [b"", b"\x00\xff\r\n", *(b"x" * n for n in (63, 64, 250, 251, 254, 16383, 16384)), b"z"]


def text(value):
    return value if isinstance(value, bytes) else str(value).encode()


def length(n):
    if n < 64:
        return bytes([n])
    if n < 16384:
        return struct.pack(">H", 0x4000 | n)
    return b"\x80" + struct.pack(">I", n) if n < 2 ** 32 else b"\x81" + struct.pack(">Q", n)


def lzf(data):
    """Encodes runs of one byte as back references, and everything else as literals."""
    out, at = b"", 0
    while at < len(data):
        ahead = data[at:at + 264]
        run = len(ahead) - len(ahead.lstrip(data[at - 1:at])) if at else 0
        if run >= 9:
            out += bytes([0xe0, run - 9, 0])
        else:
            run = len(ahead[:16])
            out += bytes([run - 1]) + ahead[:run]
        at += run
    return out


def string(value):
    if isinstance(value, int):
        for code, form in ((0xc0, "<b"), (0xc1, "<h"), (0xc2, "<i")):
            limit = 2 ** (8 * struct.calcsize(form) - 1)
            if -limit <= value < limit:
                return bytes([code]) + struct.pack(form, value)
    data = text(value)
    packed = lzf(data)
    if len(packed) < len(data):
        return b"\xc3" + length(len(packed)) + length(len(data)) + packed
    return length(len(data)) + data


def counted(parts):
    return length(len(parts)) + b"".join(parts)


def ziplist_entry(value):
    if isinstance(value, bytes):
        return length(len(value)) + value
    if 0 <= value <= 12:
        return bytes([0xf1 + value])
    code, size = next((code, size) for code, size in
                      ((0xfe, 1), (0xc0, 2), (0xf0, 3), (0xd0, 4), (0xe0, 8))
                      if -2 ** (8 * size - 1) <= value < 2 ** (8 * size - 1))
    return bytes([code]) + value.to_bytes(size, "little", signed=True)


def ziplist(values):
    body, last = b"", b""
    for value in values:
        back = bytes([len(last)]) if len(last) < 254 else b"\xfe" + struct.pack("<I", len(last))
        last = back + ziplist_entry(value)
        body += last
    header = struct.pack("<IIH", len(body) + 11, 10 + len(body) - len(last), len(values))
    return string(header + body + b"\xff")


def zipmap(fields, free=0):
    def size(data):
        return bytes([len(data)]) if len(data) < 254 else b"\xfe" + struct.pack("<I", len(data))
    body = b"".join(size(name) + name + size(value) + bytes([free]) + value + b"?" * free
                    for name, value in fields.items())
    return string(bytes([len(fields)]) + body + b"\xff")


def intset(width, values):
    body = b"".join(n.to_bytes(width, "little", signed=True) for n in values)
    return string(struct.pack("<II", width, len(values)) + body)


def listpack(values):
    """Takes integers from 0 to 127 and strings of up to 63 bytes."""
    entries = [bytes([v]) if isinstance(v, int) else bytes([0x80 | len(v)]) + v for v in values]
    body = b"".join(entry + bytes([len(entry)]) for entry in entries)
    return string(struct.pack("<IH", len(body) + 7, len(values)) + body + b"\xff")


def stream_of_redis_5():
    """Has entries 5-0, 6-1 (deleted) and 7-0, of which 5-0 is pending for alice in group g."""
    first = struct.pack(">QQ", 5, 0)
    node = listpack([2, 1, 1, b"f", 0,
                     2, 0, 0, b"one", 4,
                     3, 1, 1, b"two", 4,
                     0, 2, 0, 2, b"a", 1, b"b", b"three", 8])
    seen = struct.pack("<q", 1700000000000)
    consumers = [string(b"alice") + seen + counted([first]), string(b"bob") + seen + counted([])]
    group = (string(b"g") + length(5) + length(0) + counted([first + seen + length(3)]) +
             counted(consumers))
    numbers = length(2) + length(7) + length(0)
    return counted([length(16) + first + node]) + numbers + counted([group])


def crc64(data):
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95ac9329ac4bc9b5 if crc & 1 else 0)
    return crc


def flat(pairs):
    return [item for pair in pairs.items() for item in pair]


def files():
    """Yields name, version and records: (bytes before the type, type, key, value, contents)."""
    items = INTEGERS + STRINGS
    texts = [text(item) for item in items]
    fields = {b"f%d" % i: item for i, item in enumerate(items)}
    hashed = {name: text(value) for name, value in fields.items()}
    scores = {b"low": b"-inf", b"minus": b"-2.5", b"one": 1, b"pi": b"3.1415926535897931",
              b"high": b"inf"}
    ranked = [(name, float(score)) for name, score in scores.items()]
    score_texts = [{b"inf": b"\xfe", b"-inf": b"\xff"}.get(s) or length(len(text(s))) + text(s)
                   for s in scores.values()]
    yield "empty", 1, []
    yield "strings", 1, [(b"", 0, item, string(item), text(item)) for item in items]
    yield "plain-collections", 1, [
        (b"", 1, b"list", counted([string(item) for item in items]), texts),
        (b"", 2, b"set", counted([string(item) for item in items]), set(texts)),
        (b"", 3, b"zset", counted([string(n) + s for n, s in zip(scores, score_texts)]), ranked),
        (b"", 4, b"hash", counted([string(n) + string(v) for n, v in fields.items()]), hashed)]
    yield "expiry-in-seconds", 2, [
        (b"\xfd" + struct.pack("<i", YEAR_2037_S), 0, b"later", string(b"v"), b"v"),
        (b"\xfd" + struct.pack("<i", 1000), 0, b"expired", string(b"v"), None)]
    yield "expiry-in-ms", 3, [
        (b"\xfc" + struct.pack("<q", YEAR_2100_MS), 0, b"later", string(b"v"), b"v"),
        (b"\xfc" + struct.pack("<q", 1000), 1, b"expired", counted([string(b"v")]), None)]
    small = {b"a": b"1", b"b": b""}
    yield "zipmap", 3, [(b"", 9, b"hash", zipmap(hashed), hashed),
                        (b"", 9, b"free", zipmap(small, 3), small)]
    ends = {width: [-2 ** (8 * width - 1), -1, 0, 2 ** (8 * width - 1) - 1] for width in (2, 4, 8)}
    yield "intset", 2, [(b"", 11, width, intset(width, values), {text(n) for n in values})
                        for width, values in ends.items()]
    for version in (4, 5, 6):  # 5 is the first with a checksum
        yield "ziplist", version, [(b"", 10, b"list", ziplist(items), texts),
                                   (b"", 12, b"zset", ziplist(flat(scores)), ranked),
                                   (b"", 13, b"hash", ziplist(flat(fields)), hashed)]
    aux = b"\xfa" + string(b"redis-bits") + string(64) + b"\xfb" + length(1) + length(0)
    yield "quicklist", 7, [
        (aux, 14, b"list", counted([ziplist(INTEGERS), ziplist(STRINGS)]), texts)]
    binary = b"".join(string(name) + struct.pack("<d", score) for name, score in ranked)
    yield "binary-scores-and-64-bit-lengths", 8, [
        (b"", 5, b"zset", b"\x81" + struct.pack(">Q", len(ranked)) + binary, ranked),
        (b"", 0, b"string", b"\x81" + struct.pack(">Q", 3) + b"abc", b"abc")]
    yield "stream", 9, [
        (b"\xf8" + length(1000), 15, b"stream", stream_of_redis_5(),
         [(b"5-0", {b"f": b"one"}), (b"7-0", {b"a": b"1", b"b": b"three"})]),
        (b"\xf9\x25", 0, b"counted", string(b"v"), b"v")]


def contents(server, key):
    readers = {b"none": server.get, b"string": server.get, b"set": server.smembers,
               b"hash": server.hgetall, b"stream": server.xrange,
               b"list": lambda k: server.lrange(k, 0, -1),
               b"zset": lambda k: server.zrange(k, 0, -1, withscores=True)}
    return readers[server.type(key)](key)


def judge(path, records):
    """Returns the key count and the digest of redis-server after it has loaded the file."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(path, folder + "/dump.rdb")
        process = subprocess.Popen(
            ["redis-server", "--port", "0", "--unixsocket", folder + "/socket", "--dir", folder,
             "--save", "", "--enable-debug-command", "yes", "--sanitize-dump-payload", "yes"],
            stdout=subprocess.DEVNULL)
        try:
            server = redis.Redis(unix_socket_path=folder + "/socket")
            for _ in range(200):
                try:
                    server.ping()
                    break
                except redis.ConnectionError:
                    time.sleep(0.05)
            for _, _, key, _, expected in records:
                assert contents(server, key) == expected, (path.name, key)
            return server.dbsize(), server.execute_command("DEBUG", "DIGEST").decode()
        finally:
            process.kill()
            process.wait()


def main():
    table = FOLDER / "expected.tsv"
    rows = [row for row in table.read_text().splitlines() if not row.startswith("old-")]
    for name, version, records in files():
        data = b"REDIS%04d\xfe\x00" % version
        data += b"".join(before + bytes([kind]) + string(key) + value
                         for before, kind, key, value, _ in records) + b"\xff"
        if version >= 5:
            data += struct.pack("<Q", crc64(data))
        path = FOLDER / f"old-v{version}-{name}.rdb"
        path.write_bytes(data)
        rows.append("\t".join(map(str, (path.name, *judge(path, records)))))
    table.write_text("\n".join(rows) + "\n")


if __name__ == "__main__":
    main()
