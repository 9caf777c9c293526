"""The file at start: clients are told -LOADING while it is read, keys of slots that nobody has bring the slots along, and what is no whole file of
ours ends the node in one line."""
import os
import shutil
import sys
import tempfile
import time

import pytest
import redis

from lab import Node, RedisServer, check

KEYS = int(sys.argv[1]) if len(sys.argv) > 1 else 250_000
BAD = {  # the file -> what the line says of it
    "empty": (b"", "truncated"),
    "text": (b"this is no dump\n" * 9, "no RDB file"),
    "of the future": (b"REDIS0099" + b"\xff" + bytes(8), "of RDB version 99, which is not known"),
    "without an end": (b"REDIS0010", "truncated"),
    "with another checksum": (b"REDIS0010\xff" + b"12345678", "checksum is wrong"),
}


def make_file(folder):
    with RedisServer(folder) as stock:
        stock.execute_command("DEBUG", "POPULATE", KEYS, "key", 50)
        stock.set("short", "life", px=1)
        stock.save()
        return stock.execute_command("DEBUG", "DIGEST")


def watch_loading(lab):
    """What a client sees from its first answer on. How often it was refused, and INFO's figures meanwhile."""
    client, refused, seen = lab.redis(), 0, set()
    deadline = time.monotonic() + 120
    while True:
        check(time.monotonic() < deadline, "the file is not loaded in time")
        info = client.info("persistence")
        seen.add(info.get("loading_loaded_perc", 100))
        try:
            client.get("key:1")
            return refused, sorted(seen)
        except redis.BusyLoadingError:
            refused += 1


def refusal(lab):
    try:
        lab.start()
    except AssertionError as error:
        return next((line for line in str(error).splitlines() if "is not loaded" in line), str(error))
    return "it was loaded"


@pytest.mark.core
@pytest.mark.asan
def test_load():
    folder = tempfile.mkdtemp(prefix="pollis-load-")
    path = os.path.join(folder, "dump.rdb")
    try:
        with Node("--dir", folder, "--enable-debug-command", "yes", memory=max(1024, KEYS // 4000)) as lab:
            lab.kill()
            digest = make_file(folder)
            begun = time.monotonic()
            lab.start(ready="memory:")
            refused, percent = watch_loading(lab)
            took = time.monotonic() - begun
            info = lab.redis().info("persistence")
            check(refused > 0 and len(percent) > 1 and percent[0] < 100, f"while it loads: {refused} refused, {percent}")
            check((info["rdb_last_load_keys_loaded"], info["rdb_last_load_keys_expired"], info["loading"]) == (KEYS, 1, 0), f"{info}")
            check(lab.redis().execute_command("DEBUG", "DIGEST") == digest, "other keys than redis-server's")
            while not (lines := [x for x in lab.log().splitlines() if "DB loaded" in x]):  # by a lcore of its own
                check(time.monotonic() < begun + took + 5, "nothing says that it was loaded")
                time.sleep(0.02)
            line = lines[0]
            lab.kill()
            lab.options += ["--cluster-enabled", "yes", "--cluster-config-file", "load.conf"]
            lab.start()
            time.sleep(0.3)
            slots = lab.cli("CLUSTER", "INFO").decode()
            check("cluster_slots_assigned:16384" in slots, f"slots of keys that were found: {slots}")
            lab.kill()
            for kind, (content, reason) in BAD.items():
                with open(path, "wb") as file:
                    file.write(content)
                said = refusal(lab)
                check(reason in said and lab.process.wait(timeout=10) == 1, f"a file {kind}: {said}, exit status {lab.process.returncode}")
    finally:
        shutil.rmtree(folder)
    print(f"load: {refused} calls were told -LOADING; {len(BAD)} kinds of bad files refused in a line; {line.split(': ', 1)[1]}")
