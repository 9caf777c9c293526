"""Append-only files that are loaded again: after an edit, and by DEBUG LOADAOF."""
import pathlib
import shutil
import signal

import pytest

from lab import NODE_IP, PORT, Connection, Node, Refusal, aof, check, freeze
from lab.aof import encode
from lab.settings import ROOT

GOLDEN = pathlib.Path(ROOT, "tests/golden/aof")
HISTORY = "a" * 40
MARK = f"#REPL:{HISTORY}:30000\r\n".encode()


def is_taken_as_edited(folder):
    with Node(*aof.OPTIONS, "--dir", str(folder), memory=256) as node:
        edited = "were changed" in node.log()
        check(edited == (node.redis().info("replication")["second_repl_offset"] == -1),
              "only an edit ends the history")
        return edited


@pytest.mark.parametrize("added", (encode("SELECT 0") + MARK + encode("SET new 1"), encode("SET new 1")),
                         ids=("with a mark", "without"))
def test_what_is_appended_after_an_orderly_shutdown_is_an_edit(tmp_path, added):
    shutil.copytree(GOLDEN / "checksums", tmp_path / aof.FOLDER)
    incr = aof.last_incr(tmp_path)
    incr.write_bytes(incr.read_bytes() + added)
    check(is_taken_as_edited(tmp_path), "the files count as edited")


def test_a_file_that_is_cut_after_an_orderly_shutdown_is_edited(tmp_path):
    shutil.copytree(GOLDEN / "checksums", tmp_path / aof.FOLDER)
    with Node(*aof.OPTIONS, "--dir", str(tmp_path), memory=256) as node:
        node.kill(signal.SIGTERM)
    incr = aof.last_incr(tmp_path)
    incr.write_bytes(encode("SELECT 0") + MARK)
    check(is_taken_as_edited(tmp_path), "the files count as edited")


def test_a_command_that_arrives_with_loadaof_does_not_wait_for_its_script():
    """The script in the file never ends."""
    with Node(*aof.OPTIONS, "--busy-reply-threshold", "1", memory=256) as node, \
            Connection((NODE_IP, PORT), 20) as loader, Connection((NODE_IP, PORT), 20) as other:
        aof.last_incr(node.folder).write_bytes(encode("EVAL repeat--[[]]until(false) 0"))
        check(loader.call("PING") == other.call("PING") == b"PONG", "both are connected")
        freeze(node.process)
        loader.send(["DEBUG", "LOADAOF"])
        other.send(["PING"])
        node.process.send_signal(signal.SIGCONT)
        answer = other.receive()
        check(answer == b"PONG" or "LOADING" in str(answer), "it is answered while the script runs")
        with pytest.raises(Refusal, match="LOADING"):
            other.call("PING")
