"""A start does not go on without settings or files that it was told to use, and --check agrees.

The node runs as nobody, because root may read everything."""
import os
import pathlib
import signal
import subprocess

import pytest

from lab import NODE_IP, PORT, ROOT, Connection, Node, Refusal, aof, wait_until
from lab.config_files import write_files
from lab.localhost import NOBODY, Localhost
from lab.node import pollis_command
from lab.settings import shape
from lab.tls import Certificates

ADDRESS = ("127.0.0.1", 7001)
LINK = "a symbolic link leads nowhere"
DENIED = "Permission denied"
MANIFEST = "appendonlydir/appendonly.aof.manifest"
AOF_FILES = {MANIFEST: "file a.aof seq 1 type i\n", "appendonlydir/a.aof": aof.encode("SET key 1").decode()}


class Host(Localhost):
    def prepare(self, settings, files=None):
        write_files(pathlib.Path(self.folder), {"main.conf": f"port {ADDRESS[1]}\n{settings}\n", **(files or {})})
        for path in pathlib.Path(self.folder).rglob("*"):
            os.chown(path, NOBODY, NOBODY, follow_symlinks=False)

    def shell(self, script):
        subprocess.run(["sh", "-ec", script], cwd=self.folder, check=True)

    def outcome(self, *words):
        process = self.start("once", [self.program, *words], cwd=self.folder)
        return process.wait(60), self.log(process)

    def assert_refused(self, *parts):
        for words in (("--check", "main.conf"), ("main.conf",)):
            status, text = self.outcome(*words)
            assert status == 1 and all(part in text for part in parts), text

    def assert_starts(self, *options):
        status, text = self.outcome("--check", "main.conf", *options)
        assert status == 0, text
        return self.serve("node", [self.program, "main.conf", *options], cwd=self.folder)

    @staticmethod
    def ask(*words):
        with Connection(ADDRESS, 60) as client:
            return client.call(*words)

    def turn_appendonly_on(self):
        self.ask("CONFIG", "SET", "appendonly", "yes")
        self.ask("SET", "key", "new")
        assert self.ask("WAITAOF", 1, 0, 0) == [1, 0]


@pytest.fixture(name="host")
def host_fixture():
    with Host() as host:
        yield host


def end(process, how=signal.SIGKILL):
    process.send_signal(how)
    process.wait(60)


# ---- include ----

@pytest.mark.parametrize("pattern, trouble, why", [
    ("etc/conf.d/*.conf", "chmod 300 etc/conf.d", f"etc/conf.d: {DENIED}"),
    ("etc/conf.d/*.conf", "chmod 600 etc/conf.d", f"etc/conf.d: {DENIED}"),
    ("etc/conf.d/*.conf", "chmod 0 etc", f"etc: {DENIED}"),
    ("etc/*/secret.conf", "chmod 0 etc/conf.d", f"etc/conf.d: {DENIED}"),
    ("etc/conf.d/*.conf", "rm -r etc; ln -s volume/etc etc", LINK),
    ("etc/conf.d/secret.conf/*", "", "Not a directory"),
    ("etc/conf.d/*.conf", "chmod 0 etc/conf.d/secret.conf", DENIED),
    ("etc/conf.d/*.conf", "ln -s absent etc/conf.d/z.conf", "z.conf"),
    ("etc/conf.d/secret.conf", "chmod 0 etc/conf.d", DENIED)])
def test_an_include_that_cannot_be_read_ends_the_start(host, pattern, trouble, why):
    host.prepare(f"include {pattern}", {"etc/conf.d/secret.conf": "requirepass secret\n"})
    host.shell(trouble)
    host.assert_refused(why)


def test_a_pattern_needs_only_the_rights_to_find_its_files(host):
    host.prepare("include etc/*/secret.conf\ninclude etc/absent*/*.conf\nprotected-mode no",
                 {"etc/conf.d/secret.conf": "requirepass secret\n", "etc/README": ""})
    host.shell("chmod 100 etc/conf.d; chmod 0 etc/README")
    host.assert_starts()
    with pytest.raises(Refusal, match="NOAUTH"):
        host.ask("SET", "key", 1)


def test_an_absent_folder_stops_only_a_node_that_would_be_open(host):
    host.prepare("include conf.d/*.conf\nprotected-mode no")
    host.assert_refused("main.conf:2:", "its folder does not exist", "open without a password")
    for options in (("--requirepass", "secret"), ("--protected-mode", "yes")):
        node = host.assert_starts(*options)
        assert "matches no file" in host.log(node)
        end(node)
    host.shell("mkdir conf.d")
    host.assert_starts()


# ---- other files ----

@pytest.mark.parametrize("settings, files, trouble, name, why", [
    ("", {"dump.rdb": ""}, "chmod 0 dump.rdb", "dump.rdb", DENIED),
    ("", {}, "ln -s volume/dump.rdb dump.rdb", "dump.rdb", LINK),
    ("", {}, "mkdir dump.rdb", "dump.rdb", "Is a directory"),
    ("appendonly yes", {}, "ln -s volume/dump.rdb dump.rdb", "dump.rdb", LINK),
    ("appendonly yes", {}, "ln -s volume/old.aof appendonly.aof", "appendonly.aof", LINK),
    ("appendonly yes", {}, "ln -s volume/aof appendonlydir", "appendonlydir", LINK),
    ("appendonly yes", AOF_FILES, "chmod 300 appendonlydir", "appendonlydir", DENIED),
    ("appendonly yes", AOF_FILES, f"chmod 0 {MANIFEST}", MANIFEST, DENIED),
    ("appendonly yes", AOF_FILES, f"ln -sf absent {MANIFEST}", MANIFEST, LINK),
    ("appendonly yes", AOF_FILES, "chmod 400 appendonlydir/a.aof", "a.aof", DENIED),
    ("cluster-enabled yes", {"nodes.conf": ""}, "chmod 400 nodes.conf", "nodes.conf", DENIED),
    ("cluster-enabled yes", {"volume/empty": ""}, "ln -s volume/nodes.conf nodes.conf", "nodes.conf", LINK),
    ("cluster-enabled yes\ncluster-config-file volume/nodes.conf", {}, "", "nodes.conf", "No such file"),
    ("aclfile users.acl", {"users.acl": ""}, "chmod 0 users.acl", "users.acl", DENIED),
    ("aclfile users.acl", {}, "", "users.acl", "No such file")])
def test_a_file_that_is_out_of_reach_ends_the_start(host, settings, files, trouble, name, why):
    host.prepare(settings, files)
    host.shell(trouble)
    host.assert_refused(name, why)


def test_files_that_the_start_does_not_need_may_be_out_of_reach(host):
    host.prepare("appendonly yes", {**AOF_FILES, "dump.rdb": "", "nodes.conf": ""})
    host.shell("chmod 0 dump.rdb nodes.conf")
    node = host.assert_starts()
    assert host.ask("GET", "key") == b"1"
    end(node)
    host.shell("rm dump.rdb; chmod 0 appendonlydir")
    host.assert_starts("--appendonly", "no")


def test_so_do_the_authorities_of_tls(host):
    """OpenSSL accepts any folder, and would then refuse every client."""
    certificates = Certificates(host.folder)
    host.shell(f"mkdir ca; cp {certificates.ca} ca/ca.crt; openssl rehash ca; ln -s removed.crt ca/00000000.0")
    host.prepare(f"tls-port 7002\ntls-cert-file {certificates.cert}\ntls-key-file {certificates.key}\ntls-ca-cert-dir ca")
    for trouble, repair, why in (("mv ca away", "mv away ca", "ca: No such file"), ("chmod 0 ca", "chmod 700 ca", f"ca: {DENIED}"),
                                 ("chmod 0 ca/ca.crt", "chmod 400 ca/ca.crt", f".0: {DENIED}")):
        host.shell(trouble)
        host.assert_refused("Failed to configure CA certificate", why)
        host.shell(repair)
    host.assert_starts()


def test_a_later_folder_of_profiles_does_not_stand_in_for_one_that_is_out_of_reach(tmp_path):
    (tmp_path / "own").symlink_to("volume/profiles")
    eal = pollis_command(f"pollis-p{os.getpid()}", "net_null0", shape().lcores(), 256)
    options = ["--ip", f"{NODE_IP}/24", "--requirepass", "secret", "--profile-dir", f"own:{ROOT}/drivers-config"]
    for command in (eal, [eal[0], "--check"], [eal[0], "--check", "--profile", "net_tap"]):
        done = subprocess.run([*command[:-1], *(["--no-shconf"] if command is eal else []), command[-1], *options],
                              cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 1 and any(f"{word} own" in done.stdout for word in ("profile", "profile-dir")), done.stdout


# ---- appendonly that only CONFIG SET has turned on ----

def test_a_crash_does_not_bring_back_the_older_rdb_file():
    """Valkey 9.1 serves the old value."""
    with Node(memory=256) as node:
        client = node.redis()
        client.set("key", "old")
        client.save()
        client.config_set("appendonly", "yes")
        client.set("key", "new")
        assert client.execute_command("WAITAOF", 1, 0, 0) == [1, 0]
        node.kill()
        refused = subprocess.run(node.command(), cwd=node.folder, capture_output=True, text=True, timeout=60, check=False)
        assert refused.returncode == 1 and "Add 'appendonly yes'" in refused.stderr, refused.stderr
        node.options += ["--appendonly", "yes"]
        node.start()
        with Connection((NODE_IP, PORT), 60) as again:
            assert again.call("GET", "key") == b"new"
        node.kill()
        node.options += ["--appendonly", "no"]  # for good, and without a save
        node.start()


def test_the_mark_can_be_deleted_and_stops_no_other_node_of_that_dir(host):
    host.prepare("")
    node = host.assert_starts()
    host.turn_appendonly_on()
    with Connection(ADDRESS, 60) as client:
        client.send(["SHUTDOWN", "NOSAVE"])
        node.wait(60)
    mark = pathlib.Path(host.folder, "appendonlydir/appendonly.aof.enabled")
    assert mark.read_bytes() == pathlib.Path(ROOT, "tests/golden/aof/pollis.enabled").read_bytes()
    host.assert_refused(f"deleting {mark}")
    end(host.assert_starts("--dbfilename", "other.rdb"))
    mark.unlink()
    host.assert_starts()
    assert host.ask("DBSIZE") == 0


def test_a_shutdown_that_saves_needs_no_step(host):
    host.prepare("")
    node = host.assert_starts()
    host.turn_appendonly_on()
    end(node, signal.SIGTERM)
    host.assert_starts()
    assert host.ask("GET", "key") == b"new"


def test_turning_appendonly_off_again_needs_no_step(host):
    host.prepare("")
    node = host.assert_starts()
    host.turn_appendonly_on()
    host.ask("CONFIG", "SET", "appendonly", "no")
    wait_until(lambda: "DB saved" in host.log(node), "the node saves")
    wait_until(lambda: not any(pathlib.Path(host.folder).rglob("*.enabled")), "another thread removes the mark")
    end(node)
    host.assert_starts()
    assert host.ask("GET", "key") == b"new"
