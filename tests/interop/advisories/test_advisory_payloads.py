"""Advisories about RESTORE and files. The payloads are built here, and have valid checksums."""
import itertools
import struct

from advisory_servers import also_on, everywhere, server
from golden.write_old_rdb import counted, crc64, intset, length, listpack, string, ziplist, zipmap

from lab import Refusal, wait_until
from lab.fake_primary import rdb

TIME = struct.pack("<q", 1700000000000)
BAD = "ERR Bad data format"


def restore(c, value):
    value += b"\x0a\0"
    return c.ask("RESTORE k 0", value + struct.pack("<Q", crc64(value)), "REPLACE")


def raw_id(ms):
    return struct.pack(">QQ", ms, 0)


def node(ms, *entries, counts=None):
    """A node of a stream with the ID ms-0, whose entries have the IDs entry-0."""
    numbers = [*(counts or (len(entries), 0)), 1, 7, 0]
    for entry in entries:
        numbers += [2, entry - ms, 0, 7, 4]
    body = b"".join(bytes([n, 1]) if n >= 0 else struct.pack("<BhB", 0xf1, n, 3) for n in numbers)
    return length(16) + raw_id(ms) + string(struct.pack("<IH", len(body) + 7, len(numbers)) + body + b"\xff")


def stream(nodes, size, pending=(), owned=()):
    """A stream with the last ID 99-0 and the group g. owned has the IDs of each consumer."""
    consumers = [string(b"c%d" % i) + TIME + counted([*map(raw_id, ids)]) for i, ids in enumerate(owned)]
    group = string(b"g") + bytes(2) + counted([raw_id(ms) + TIME + b"\1" for ms in pending]) + counted(consumers)
    return b"\x0f" + counted(nodes) + length(size) + length(99) + length(0) + counted([group])


def complete_reply(c, line):
    """Returns the reply, and fails instead of waiting if it has fewer elements than announced."""
    c.send(line.split(), ["PING"])
    lines = list(iter(c.line, b"+PONG"))
    values = [text for text in lines if not text.startswith(b"$") or text == b"$-1"]
    assert len(values) == 1 + sum(max(int(text[1:]), 0) for text in values if text.startswith(b"*")), line
    c.buffer = b"".join(text + b"\r\n" for text in lines)
    return c.receive()


@everywhere
def test_a_zipmap_with_a_short_length_in_the_long_form_is_refused(kind):
    long_one = b"\xfe\1\0\0\0"
    with server(kind) as c:
        assert restore(c, b"\x09" + zipmap({b"f": b"v" * 254})) == b"OK"
        for field, value in ((long_one, b"\1"), (b"\1", long_one), (b"\1", b"\xfe\xff\xff\xff\xff")):
            assert restore(c, b"\x09" + string(b"\1" + field + b"f" + value + b"\0v\xff")) == BAD
        assert c.ask("HSTRLEN k f") == 254


@also_on()
def test_lengths_and_contents_of_a_payload_are_checked(kind):
    """Valkey 9.1.0 and Redis 8.8.0 accept some of these, or crash."""
    good = (b"\x0a" + ziplist([b"a", 1000]), b"\x0b" + intset(2, [1, 2]), b"\x11" + listpack([b"a", 1]),
            stream([node(1, 1, 2)], 2, [1], [[1]]))
    bad = [b"\x11" + listpack([b"a", b"nan"]), b"\x0c" + ziplist([b"a", b"nan"]), b"\x10" + listpack([b"a"]),
           b"\x10" + listpack([b"a", 1, b"a", 2]), b"\x09" + string(b"\2" + b"\1f\1\0v" * 2 + b"\xff"),
           b"\x0b" + string(struct.pack("<IIq", 8, 2 ** 29 + 1, 1)),
           *(stream([node(1, 1, 2, counts=counts)], 2) for counts in ((1, 1), (3, 0), (3, -1)))]
    for size in (2 ** 31, 2 ** 32 + 1, 2 ** 63, 2 ** 64 - 2):
        bad += [bytes([form]) + length(size) + b"\1a" for form in (0, 1, 2, 4, 5, 9, 10, 11, 14, 15, 16, 18)]
        bad.append(b"\0\xc3\2" + length(size) + b"\0a")
    with server(kind) as c:
        for value in good:
            assert restore(c, value) == b"OK"
        for value in bad:
            assert restore(c, value) == BAD, value
        assert c.ask("XLEN k") == 2


@also_on()
def test_a_pending_entry_has_exactly_one_consumer(kind):
    """Stock has the fix from Redis 8.8.1 and Valkey 9.1.1 on."""
    nodes = [node(1, 1, 2)]
    with server(kind) as c:
        assert restore(c, stream(nodes, 2, [1, 2], [[1], [2]])) == b"OK"
        for pending, owned in (([1], [[1], [1]]), ([1, 2], [[1], [1]]), ([1], [[1, 1]]), ([1, 1], [[1]]),
                               ([1], [[2]]), ([1], [[]])):
            assert restore(c, stream(nodes, 2, pending, owned)) == BAD, (pending, owned)
        assert [c.ask("XGROUP DELCONSUMER k g", name) for name in ("c0", "c1")] == [1, 1]


@everywhere
def test_entries_outside_their_nodes_are_refused_or_give_complete_replies(kind):
    ranges = [f"{name} k {ends}" for at in (15, 35, 45) for name, ends in (
        ("XRANGE", f"{at} +"), ("XRANGE", f"- {at}"), ("XREVRANGE", f"+ {at}"), ("XREVRANGE", f"{at} -"))]
    uses = (*ranges, "XRANGE k 22 28", "XREAD STREAMS k 35", "XREADGROUP GROUP g c STREAMS k >", "XINFO STREAM k",
            "XREADGROUP GROUP g c STREAMS k 0", "XINFO STREAM k FULL", "XAUTOCLAIM k g d 0 0", "XDEL k 30 40",
            "XTRIM k MINID 35", "XADD k MAXLEN 2 * f v", "XINFO STREAM k")
    with server(kind) as c:
        for ids in itertools.combinations((5, 10, 25, 27, 30, 42, 50, 70), 3):
            reply = restore(c, stream([node(ms, first, first + 1) for ms, first in zip(ids, (10, 30, 50))], 6))
            assert reply == b"OK" or (reply == BAD and ids != (10, 30, 50))
            for line in uses if reply == b"OK" else ():
                assert not isinstance(complete_reply(c, line), Refusal), (ids, line)


@also_on()
def test_a_slot_out_of_range_in_a_file_is_not_used(kind, tmp_path):
    """Redis has the fix from 8.8.2 on. Pollis takes no sizes from these records."""
    slots = [b"\xf4" + length(slot) + length(2 ** 40) * 2 for slot in (16384, 2 ** 31, 2 ** 63)]
    (tmp_path / "dump.rdb").write_bytes(rdb(b"REDIS0012", *slots, b"\0\1k\1v"))
    with server(kind, "--cluster-enabled", "yes", "--dir", str(tmp_path)) as c:
        wait_until(lambda: c.ask("DBSIZE") == 1, "the key is loaded")


@also_on()
def test_the_name_of_a_slot_import_in_a_file_may_have_any_length(kind, tmp_path):
    """Valkey has the fix from 9.1.2 on."""
    imports = [b"\xf3" + string(b"a" * size) + b"\1\5\7" for size in (0, 1, 39, 41, 5000)]
    (tmp_path / "dump.rdb").write_bytes(rdb(b"VALKEY080", *imports, b"\0\1k\1v"))
    with server(kind, "--cluster-enabled", "yes", "--dir", str(tmp_path)) as c:
        wait_until(lambda: c.ask("DBSIZE") == 1, "the key is loaded")


@also_on()
def test_a_payload_may_not_repeat_an_expired_field(kind):
    """Stock has the fix from Valkey 9.1.5 on."""
    with server(kind) as c:
        for second, is_valid in ((b"g", True), (b"f", False)):
            fields = [string(b"f") + string(b"v") + TIME, string(second) + string(b"v") + TIME, string(b"h") + string(b"v") + b"\xff" * 8]
            value = b"\x16" + counted(fields) + struct.pack("<H", 80)
            assert c.ask("RESTORE k 0", value + struct.pack("<Q", crc64(value)), "REPLACE") == (b"OK" if is_valid else BAD)
            assert c.ask("HGETALL k") == [b"h", b"v"]
