"""Files beside BGSAVE: SAVE, save points, what SIGTERM and SHUTDOWN leave behind, and a disk that fails.

SAVE keeps its own client waiting, not the others. SIGTERM with save points saves what was acknowledged; a node that cannot save stays, and refuses
writes in redis-server's words.
"""
import os
import signal
import tempfile
import threading

import pytest
import redis

from lab import Node, RedisServer, check, stays, wait_until

pytestmark = [pytest.mark.core, pytest.mark.asan]

KEYS = 50_000


def fill(client):
    for begin in range(0, KEYS, 1000):
        client.mset({f"key:{i}": f"value of {i}" for i in range(begin, begin + 1000)})


def error_of(client, *words):
    try:
        client.execute_command(*words)
    except redis.ResponseError as error:
        return str(error)
    return None


def save_beside_others(lab):
    """Answers of another client while SAVE is under way."""
    client, other = lab.redis(), lab.redis()
    fill(client)
    done = []
    saver = threading.Thread(target=lambda: done.append(client.execute_command("SAVE")))
    saver.start()
    answers = 0
    while saver.is_alive():
        other.set("other", answers)
        answers += not done
    saver.join()
    info = other.info("persistence")
    check(done == [True] and answers > 0, f"SAVE: {done}, others had {answers} answers")
    check(info["rdb_saves"] == 1 and info["rdb_bgsave_in_progress"] == 0, f"after SAVE: {info}")


def save_point(client, path):
    client.execute_command("SAVE")  # with what others have written beside the first one
    check(client.info("persistence")["rdb_changes_since_last_save"] == 0, "nobody writes, and all is saved")
    os.unlink(path)
    client.config_set("save", "1 5000 1 3")
    client.set("a", 1)
    client.set("b", 1)
    stays(lambda: not os.path.exists(path), "two changes are less than three", 2.3)  # more than a second, in whole seconds
    client.set("c", 1)
    wait_until(lambda: os.path.exists(path), "save 1 3")
    wait_until(lambda: client.info("persistence")["rdb_changes_since_last_save"] == 0, "its end")


def flush_during_save(lab):
    """FLUSHDB while BGSAVE writes a large file: a crash right after the answer does not bring the keys back."""
    client = lab.redis()
    for n in range(100):
        client.set(f"large:{n}", os.urandom(1 << 20))
    client.execute_command("BGSAVE")
    check(client.info("persistence")["rdb_bgsave_in_progress"] == 1, "BGSAVE had ended before FLUSHDB")
    check(client.flushdb(), "FLUSHDB")
    lab.kill(signal.SIGKILL)
    lab.start()
    check(lab.redis().dbsize() == 0, f"{lab.redis().dbsize()} keys are back after FLUSHDB")


def end_and_start(lab, how):
    """With save points the last write before the end is there afterwards."""
    client = lab.redis()
    client.set("last", how)
    if how == "SIGTERM":
        lab.kill(signal.SIGTERM)
    else:
        check(error_of_end(client, *how.split()) is None, how)
        lab.process.wait(timeout=15)
    check(lab.process.returncode == 0, f"{how}: exit status {lab.process.returncode}")
    lab.start()
    return lab.redis().get("last").decode()


def error_of_end(client, *words):
    try:
        return error_of(client, *words)
    except redis.ConnectionError:
        return None


def failing_disk(lab, folder):
    """The folder is gone: the words are redis-server's."""
    client = lab.redis()
    with tempfile.TemporaryDirectory() as other:
        with RedisServer(other, "--enable-protected-configs", "yes") as stock:
            words = []
            for node, home in ((client, folder), (stock, other)):
                gone = os.path.join(home, "gone")
                os.mkdir(gone)
                node.config_set("dir", gone)
                os.rmdir(gone)
                node.config_set("save", "3600 1")
                node.set("x", 1)
                check(error_of(node, "SAVE") is not None or node is stock, "SAVE without a folder is OK")
                node.execute_command("BGSAVE")
                wait_until(lambda n=node: n.info("persistence")["rdb_last_bgsave_status"] == "err", "rdb_last_bgsave_status:err")
                words.append([error_of(node, *c) for c in (("SET", "x", "1"), ("PING",), ("GET", "x"), ("SHUTDOWN",), ("SHUTDOWN", "ABORT"))])
    check(words[0] == words[1] and words[0][0].startswith("MISCONF") and words[0][3], f"with a disk that fails: {words}")
    client.config_set("stop-writes-on-bgsave-error", "no")
    client.set("x", 2)
    lab.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "final RDB" in lab.log().split("SIGTERM")[-1], "SIGTERM's try")
    stays(lab.alive, "a node that cannot save goes on", 0.2)
    client.set("x", 3)  # it stays, and serves
    error_of_end(client, "SHUTDOWN", "FORCE")
    lab.process.wait(timeout=15)


def test_save_blocks_only_its_client_and_save_points_count_changes(tmp_path):
    with Node("--dir", str(tmp_path)) as lab:
        save_beside_others(lab)
        save_point(lab.redis(), tmp_path / "dump.rdb")


def test_the_node_saves_at_its_end_exactly_when_it_should(tmp_path):
    with Node("--dir", str(tmp_path)) as lab:
        fill(lab.redis())
        lab.redis().config_set("save", "1 5000 1 3")
        check(end_and_start(lab, "SHUTDOWN SAVE") == "SHUTDOWN SAVE", "SHUTDOWN SAVE lost a write")
        check(end_and_start(lab, "SIGTERM") == "SHUTDOWN SAVE", "without save points SIGTERM saves nothing")
        lab.redis().config_set("save", "3600 1")
        check(end_and_start(lab, "SIGTERM") == "SIGTERM", "with save points SIGTERM lost a write")
        lab.redis().config_set("save", "3600 1")
        check(end_and_start(lab, "SHUTDOWN NOSAVE") == "SIGTERM", "SHUTDOWN NOSAVE saved")
        flush_during_save(lab)


def test_a_node_that_cannot_save_refuses_writes_and_stays(tmp_path):
    with Node("--dir", str(tmp_path), "--enable-protected-configs", "yes") as lab:
        failing_disk(lab, str(tmp_path))
