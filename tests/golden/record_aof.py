#!/usr/bin/python3
"""Records the files in aof/: record_aof.py REDIS_6_SERVER, or record_aof.py --node NAME for only a
folder of the node. Run it as root, with the node built."""
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

import redis

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from lab import Node, aof, wait_until  # noqa: E402

PORT = 17379


def fill(client: redis.Redis) -> None:
    for n in (1, 2):
        aof.write_every_type(client, n, string_size=10)
        if n == 1:
            aof.rewrite(client)


def record_redis_6(server: str, preamble: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(
            [server, "--bind", "127.0.0.1", "--port", str(PORT), "--dir", folder, "--save", "",
             "--appendonly", "yes", "--aof-use-rdb-preamble", preamble,
             "--lua-replicate-commands", "no"], stdout=subprocess.DEVNULL) as process:
        try:
            client = redis.Redis(port=PORT)
            wait_until(client.ping, "the server answers", tolerate=(redis.ConnectionError,))
            fill(client)
        finally:
            process.terminate()
            process.wait()
        shutil.copy(f"{folder}/appendonly.aof", HERE / "aof" / name)


def record_node(name: str) -> None:
    with Node(*aof.OPTIONS, "--aof-timestamp-enabled", "yes", "--repl-ping-replica-period", "3600",
              memory=256) as node:
        client = node.redis()
        with client.client() as replica:  # position marks are written once there was a replica
            replica.connection.send_command("SYNC")
            wait_until(lambda: client.info("stats")["sync_full"], "a full sync")
        wait_until(lambda: not aof.persistence(client)["rdb_bgsave_in_progress"], "it has ended")
        fill(client)
        info = client.info("replication")
        node.kill(signal.SIGTERM)
        shutil.copytree(f"{node.folder}/{aof.FOLDER}", HERE / "aof" / name)
        (HERE / f"aof/{name}.txt").write_text(
            f"{info['master_replid']} {info['master_repl_offset']}\n", "ascii")


if __name__ == "__main__" and sys.argv[1] == "--node":
    record_node(sys.argv[2])
elif __name__ == "__main__":
    (HERE / "aof").mkdir()
    record_redis_6(sys.argv[1], "yes", "redis-6.2-preamble.aof")
    record_redis_6(sys.argv[1], "no", "redis-6.2-commands.aof")
    record_node("pollis")
