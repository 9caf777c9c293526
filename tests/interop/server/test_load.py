"""The file at start: clients are told -LOADING while it is read, keys of slots that nobody has bring the slots along, and what is no whole file of
ours ends the node in one line.

POLLIS_LOAD_KEYS is the number of keys in the file.
"""
import os

import pytest
import redis

from lab import Node, RedisServer, check, wait_until

pytestmark = [pytest.mark.core, pytest.mark.asan]

KEYS = 250_000
BAD = {  # the file -> what the line says of it
    "empty": (b"", "truncated"),
    "text": (b"this is no dump\n" * 9, "not an RDB file"),
    "of no dialect": (b"REDIS0099" + b"\xff" + bytes(8), "unsupported RDB version 99"),
    "without an end": (b"REDIS0010", "truncated"),
    "with another checksum": (b"REDIS0010\xff" + b"12345678", "wrong checksum"),
}


def make_file(folder, keys):
    with RedisServer(folder) as stock:
        stock.execute_command("DEBUG", "POPULATE", keys, "key", 50)
        stock.set("short", "life", px=1)
        stock.save()
        return stock.execute_command("DEBUG", "DIGEST")


def watch_loading(lab):
    """What a client sees from its first answer on. How often it was refused, and INFO's figures meanwhile."""
    client, refused, seen = lab.redis(), 0, set()

    def served():
        nonlocal refused
        seen.add(client.info("persistence").get("loading_loaded_perc", 100))
        try:
            client.get("key:1")
            return True
        except redis.BusyLoadingError:
            refused += 1
            return False

    wait_until(served, "the file is loaded", 120, every=0)
    return refused, sorted(seen)


def refusal(lab):
    try:
        lab.start()
    except AssertionError as error:
        return next((line for line in str(error).splitlines() if "is not loaded" in line), str(error))
    return "it was loaded"


def test_a_file_is_loaded_while_clients_are_told_to_wait(tmp_path):
    keys = int(os.environ.get("POLLIS_LOAD_KEYS", KEYS))
    with Node("--dir", str(tmp_path), "--enable-debug-command", "yes", memory=max(1024, keys // 4000)) as lab:
        lab.kill()
        digest = make_file(str(tmp_path), keys)
        lab.start(ready="memory:")
        refused, percent = watch_loading(lab)
        info = lab.redis().info("persistence")
        check(refused > 0 and len(percent) > 1 and percent[0] < 100, f"while it loads: {refused} refused, {percent}")
        check((info["rdb_last_load_keys_loaded"], info["rdb_last_load_keys_expired"], info["loading"]) == (keys, 1, 0), f"{info}")
        check(lab.redis(socket_timeout=200).execute_command("DEBUG", "DIGEST") == digest, "other keys than redis-server's")
        wait_until(lambda: "DB loaded" in lab.log(), "the log says that the file was loaded")
        lab.kill()
        lab.options += ["--cluster-enabled", "yes", "--cluster-config-file", "load.conf"]
        lab.start()
        wait_until(lambda: b"cluster_slots_assigned:16384" in lab.cli("CLUSTER", "INFO"),
                   lambda: f"the node claims the slots of its keys: {lab.cli('CLUSTER', 'INFO')}")


def test_a_bad_file_ends_the_node_with_the_reason(tmp_path):
    with Node("--dir", str(tmp_path), "--cluster-enabled", "yes") as lab:
        lab.kill()
        for kind, (content, reason) in BAD.items():
            (tmp_path / "dump.rdb").write_bytes(content)
            said = refusal(lab)
            check(reason in said and lab.process.wait(timeout=10) == 1, f"a file {kind}: {said}, exit status {lab.process.returncode}")
