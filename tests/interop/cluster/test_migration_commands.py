"""Random writes of all kinds reach the target of an atomic slot migration, both in the snapshot and
as changes. The commands come from the grammar of scripts/lab diff."""
import os
import random
import sys

import pytest

from lab import ROOT, Connection, check
from lab.imports import POLLIS, REDIS, VALKEY, Site, tag_of
from lab.migration import contents

sys.path.insert(0, f"{ROOT}/tests/diff")
from calls import BLOCKING, Generator  # noqa: E402

SLOT = 100
COMMANDS = 6000  # before the snapshot, and as many after it
LEFT_OUT = {"flushall", "flushdb", "swapdb", "migrate", "move", "pfdebug", "restore-asking",
            "sflush", "trimslots", *(name.decode() for name in BLOCKING)}


class SlotWrites(Generator):
    def key(self):
        return tag_of(SLOT).encode() + super().key()

    def typed(self, kind):
        return tag_of(SLOT).encode() + super().typed(kind)


def writes_of(site, who):
    return {row[0].decode() for row in site.lab.ask(who, "COMMAND")
            if b"write" in row[2] or row[0] == b"xgroup"} - LEFT_OUT


def is_left_out(args):
    """Valkey 9.1.0 cuts a large index of LSET to 32 bits. A Pollis target refuses that command."""
    return Generator.may_wait(args) or (args[0].lower() == b"lset" and len(b"".join(args[2:3])) > 9)


def normal(kind, value):
    """Servers print scores differently, and Redis has no field TTLs of 2^46 ms or more. Valkey does
    not pass on all consumers that have no pending entries."""
    if kind == b"stream":
        return value[0], [group[:2] + group[4:] for group in value[1]], value[2]
    if kind == b"zset":
        return [*zip(value[::2], map(float, value[1::2]))]
    if kind == b"hash":
        return value[:2], [at if at < 2**46 - 1 else -1 for at in value[2]]
    return value


def comparable(address):
    return {key: (kind, expiry, normal(kind, value))
            for key, (kind, expiry, value) in contents(address).items()}


@pytest.mark.long
@pytest.mark.shapes("three")
@pytest.mark.parametrize("protocol, kinds", [
    (protocol, kinds) for protocol in (VALKEY, REDIS)
    for kinds in ((POLLIS, POLLIS), (POLLIS, protocol), (protocol, POLLIS))], ids=str)
def test_random_writes_reach_the_target_and_its_replica(protocol, kinds):
    with Site([kinds[0]], [kinds[1], POLLIS], options=["--cluster-node-timeout", "60000"]) as site:
        (source,), (target, replica) = site.shards
        names = writes_of(site, source) & writes_of(site, target)
        if kinds[0] == VALKEY:
            names.remove("msetex")  # Valkey 9.1.0 does not pass it on, even to a Valkey target
        generator = SlotWrites(random.Random(os.environ.get("POLLIS_SEED", "1")), names, names,
                               is_left_out)

        def write(commands):
            with Connection(site.lab.address(source), 40) as client:
                client.send(*commands)
                for _ in commands:
                    client.receive()

        write([("SET", f"{tag_of(SLOT)}slow{n}", n) for n in range(500)])
        write([generator.plain().args for _ in range(COMMANDS)])
        changes = [generator.plain().args for _ in range(COMMANDS)]
        site.lab.ask(source, "CONFIG", "SET", "rdb-key-save-delay", 4000)
        site.begin(protocol, source, target, SLOT, SLOT)
        site.reaches(source, "snapshotting" if protocol == VALKEY else "send-bulk-and-stream",
                     protocol)
        site.lab.strike("stop", target)
        write(changes)
        expected = {key: value for key, value in comparable(site.lab.address(source)).items()
                    if key.startswith(tag_of(SLOT).encode())}
        site.lab.recover("stop", target)
        site.reaches(target, "success" if protocol == VALKEY else "completed", protocol)
        site.settle()
        for who in (target, replica):
            found = comparable(site.lab.address(who))
            wrong = [key for key in {*found, *expected} if found.get(key) != expected.get(key)]
            check(not wrong, [(who, key, str(expected.get(key))[-600:], str(found.get(key))[-600:])
                              for key in wrong[:3]])
