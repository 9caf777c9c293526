"""stream-idmp-duration and stream-idmp-maxsize. The first test has Redis 8.8 as its control."""
import pathlib

import pytest

from lab import Connection, aof
from lab.imports import POLLIS, REDIS, WAIT_S, Site, as_dict

DIRECTIVES = "CONFIG SET stream-idmp-duration 3600 stream-idmp-maxsize 1000"
MESSAGES = 200


def tell(site, who, *lines):
    with Connection(site.lab.address(who), WAIT_S) as client:
        return [client.call(*line.split()) for line in lines]


def produce(key):
    """More messages than the default keeps, and the first one again."""
    return [f"XADD {key} IDMP p m{n} * f v" for n in (*range(MESSAGES), 0)]


def facts(site, who, *keys):
    infos = map(as_dict, tell(site, who, "READONLY", *(f"XINFO STREAM {key}" for key in keys))[1:])
    return {key: tuple(info[name] for name in ("idmp-duration", "idmp-maxsize", "iids-tracked", "length"))
            for key, info in zip(keys, infos)}


@pytest.mark.parametrize("kind", [POLLIS, pytest.param(REDIS, marks=pytest.mark.long)])
def test_a_stream_takes_the_directives_when_it_is_created(kind):
    with Site([kind]) as site:
        (node,), = site.shards
        tell(site, node, "XADD old * f v", DIRECTIVES, "XGROUP CREATE group g $ MKSTREAM",
             "XADD half * f v", "XCFGSET half IDMP-MAXSIZE 7", *produce("new"), *produce("old"),
             "CONFIG SET stream-idmp-duration 5 stream-idmp-maxsize 5", *produce("group"))
        assert facts(site, node, "new", "old", "group", "half") == {
            "new": (3600, 1000, 200, 200), "old": (100, 100, 100, 202),
            "group": (3600, 1000, 200, 200), "half": (3600, 7, 0, 1)}


@pytest.mark.parametrize("kind", [POLLIS, REDIS])
def test_replicas_and_files_have_the_settings_of_the_primary(kind):
    """The replica has other directives, and so has the primary after each restart."""
    expected = {"early": (100, 100, 100, 201), "new": (3600, 1000, 200, 200),
                "recorded": (3600, 1000, 1, 1), "half": (3600, 7, 0, 1), "same": (3600, 1000, 0, 1),
                "default": (100, 100, 0, 1)}
    with Site([POLLIS, kind], options=[*aof.OPTIONS, "--stream-idmp-duration", "900",
                                       "--stream-idmp-maxsize", "9"]) as site:
        (primary, replica), = site.shards
        tell(site, primary, "CONFIG SET stream-idmp-duration 100 stream-idmp-maxsize 100",
             *produce("early"), DIRECTIVES, *produce("new"),
             *(f"XADD {key} {aof.FAR_MS} f v" for key in ("recorded", "half", "same", "default")),
             f"XIDMPRECORD recorded p m {aof.FAR_MS}", "XCFGSET half IDMP-MAXSIZE 7",
             "XCFGSET same IDMP-MAXSIZE 1000", "XCFGSET default IDMP-DURATION 100 IDMP-MAXSIZE 100")
        site.settle()
        assert facts(site, primary, *expected) == facts(site, replica, *expected) == expected
        site.lab.kill(replica)
        for file in ("commands", "snapshot"):
            site.lab.cli(primary, "SHUTDOWN")
            site.lab.processes[primary].wait(WAIT_S)
            site.lab.start(primary)
            assert site.wait(lambda: facts(site, primary, *expected), "the node serves") == expected, file
            tell(site, primary, "BGREWRITEAOF")
            site.wait(lambda: b"aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0"
                      in site.lab.ask(primary, "INFO", "persistence"), "the rewrite ends")


def test_a_stream_without_idempotent_ids_stays_readable_by_redis_7():
    """When it is loaded it takes the directives, as in Redis 8.8 from a file of Redis 7."""
    with Site([POLLIS]) as site:
        tell(site, 1, "XADD plain * f v", DIRECTIVES, "XADD other * f v", "SAVE")
        assert pathlib.Path(site.lab.path(1, "rdb")).read_bytes().startswith(b"REDIS0010")
        tell(site, 1, "DEBUG RELOAD", *produce("plain"))
        assert facts(site, 1, "plain") == {"plain": (3600, 1000, 200, 201)}
