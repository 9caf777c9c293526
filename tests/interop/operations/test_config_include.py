"""Where include and dir lead, and what CONFIG REWRITE does about included files."""
import subprocess

import pytest

from lab import BUILD, Node
from lab.config_files import ADMIN, admin, node_command, settings, write_files


def check(start, text, *options):
    """Runs --check in the folder start. A file that has been read shows by its bad line."""
    write_files(start, {"main.conf": text})
    done = subprocess.run([f"{BUILD}/app/pollis", "--check", "main.conf", *options],
                          cwd=start, capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stdout


@pytest.mark.parametrize("name", ["conf.d/*.conf", "conf.d/a.conf"])
def test_a_relative_include_is_in_the_dir_read_so_far(name, tmp_path):
    write_files(tmp_path, {"e[t]c/sub/conf.d/a.conf": "hz x\n", "later/conf.d/a.conf": ""})
    folders = f"dir {tmp_path}/e[t]c\ndir sub\n"
    for text, options in ((f"{folders}include {name}\ndir {tmp_path}/later\n", ()),
                          (folders, ("--include", name))):
        status, out = check(tmp_path / "start", text, *options)
        assert status == 1 and "e[t]c/sub/conf.d/a.conf:1: hz" in out, out


def test_a_name_in_the_start_folder_is_reported_as_absent_from_dir(tmp_path):
    write_files(tmp_path, {"a.conf": "hz x\n", "first/file": "", "second/file": ""})
    status, out = check(tmp_path, "dir first\ninclude a.conf\n")
    assert status == 1 and "main.conf:2: include first/a.conf: No such file" in out, out
    status, out = check(tmp_path, "dir first\ninclude a*.conf\n")
    assert status == 0 and "warning: include first/a*.conf matches no file" in out, out
    status, out = check(tmp_path, "dir first\n", "--dir", "second")
    assert status == 1 and "dir first/second: No such file" in out, out
    write_files(tmp_path, {"first/second/file": ""})
    assert check(tmp_path, "dir first\n", "--dir", "second")[0] == 0
    assert check(tmp_path, "dir absent\n", "--dir", str(tmp_path))[0] == 0


def test_a_pattern_that_matches_nothing_is_logged(tmp_path):
    write_files(tmp_path, {"main.conf": f"dir {tmp_path}\ninclude conf.d/*.conf\n", "conf.d/README": ""})
    with Node(memory=512, command=node_command(tmp_path)) as node:
        assert f"main.conf:2: include {tmp_path}/conf.d/*.conf matches no file" in node.log()


def test_a_rewrite_outweighs_included_files_and_still_finds_them(tmp_path):
    write_files(tmp_path, {
        "main.conf": f"{ADMIN}enable-protected-configs yes\nhz 5\ntimeout 500\ndir {tmp_path}/etc\n"
                     "include more.conf\n",
        "etc/more.conf": "hz 6\ntimeout 600\nmaxmemory 100mb\nsave 900 1\nreplicaof 10.77.0.1 1\n"
                         "user kept on >old\nuser gone on >x ~* +@all\nrename-command keys ''\n",
        "data/file": ""})
    with Node(memory=512, command=node_command(tmp_path)) as node:
        call = admin(tmp_path)
        assert call("CONFIG", "SET", "hz", 7, "maxmemory", 0, "save", "60 5",
                    "dir", tmp_path / "data") == b"OK"
        assert call("REPLICAOF", "NO", "ONE") == call("ACL", "SETUSER", "kept", ">new") == b"OK"
        assert call("ACL", "DELUSER", "gone") == 1
        before, kept = settings(call), call("ACL", "GETUSER", "kept")
        for _ in range(2):
            assert call("CONFIG", "REWRITE") == b"OK"
            node.kill()
            node.start()
            call = admin(tmp_path)
            assert settings(call) == before
            assert call("ACL", "GETUSER", "kept") == kept
            assert "user is disabled" in call("AUTH", "gone", "x")
            assert "unknown command" in call("KEYS", "*")
    text = (tmp_path / "main.conf").read_text()
    assert text.index("timeout") < text.index("include"), "the included file still decides this"
