"""Users, their files and rename-command. Most scenarios also run on a stock server."""
import contextlib
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from lab import BUILD, NODE_IP, PORT, ROOT, Cluster, Connection, Down, Node, Refusal, fields
from lab import KERNEL_IP, aof, stock, wait_until
from lab.fake_primary import PRIMARY_PORT, Primary, rdb

GOLDEN = pathlib.Path(ROOT) / "tests/golden/acl/pollis.acl"
STOCK_PORT = 7399


@contextlib.contextmanager
def server(kind, folder, text=None):
    """Starts Pollis or a stock server from folder/KIND.conf. Yields a function that connects."""
    file = folder / f"{kind}.conf"
    if text is not None:
        file.write_text(f'save ""\ndir {folder}\n{text}\n')
    with contextlib.ExitStack() as stack:
        address = (NODE_IP, PORT) if kind == "pollis" else ("127.0.0.1", STOCK_PORT)
        if kind == "pollis":
            stack.enter_context(Node("--config", str(file), memory=512))
        else:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True, timeout=20)
            process = stack.enter_context(subprocess.Popen(
                [stock.find(kind).server, file, "--port", str(STOCK_PORT), "--bind", "127.0.0.1"],
                stdout=subprocess.DEVNULL))
            stack.callback(process.kill)
            wait_until(lambda: stack.enter_context(Connection(address)), "the server listens",
                       tolerate=(Down,))

        def connect(*login):
            client = stack.enter_context(Connection(address))
            assert not login or client.call("AUTH", *login) == b"OK"
            return client
        yield connect


def ask(client, line):
    """Returns the reply to a line of words, or the text of its error."""
    try:
        return client.call(*line.split(" "))
    except Refusal as error:
        return str(error)


def is_closed(client):
    try:
        client.call("PING")
    except Down:
        return True
    return False


def check(folder, text):
    (folder / "check.conf").write_text(f"ip 10.0.0.2/24\ndir {folder}\n{text}\n")
    done = subprocess.run([f"{BUILD}/app/pollis", "--check", folder / "check.conf"],
                          capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stdout


def forms_of(row):
    """Commands with a key named k in each position, for a row of COMMAND."""
    words = row[0].decode().split("|")
    count = abs(row[1]) - len(words)
    for length in {count, count + 2} if row[1] < 0 else {count}:
        for at in range(length):
            yield " ".join(words + ["k" if i == at else "1" for i in range(length)])


def verdict(client, line):
    """Returns the reply to ACL DRYRUN without the user, whom Redis 7.0 does not name."""
    return str(ask(client, line)).split(" has no permissions ")[-1]


@pytest.mark.core
def test_every_command_needs_the_rights_that_it_needs_in_redis(tmp_path):
    users = {"none": "", "reader": "%R~k", "writer": "%W~k &k"}
    text = "".join(f"user {name} +@all ~1 &1 {rules}\n" for name, rules in users.items())
    with server("pollis", tmp_path, text) as ours, server("redis-7.0", tmp_path, text) as theirs:
        node, peer = ours(), theirs()
        rows = peer.call("COMMAND")
        rows += [sub for row in rows for sub in row[9]]
        lines = [f"ACL DRYRUN {user} {form}" for row in rows for form in forms_of(row)
                 for user in users]
        assert len(lines) > 2000
        different = [line for line in lines if verdict(node, line) != verdict(peer, line)]
        # Redis lets a reader change a key by PFDEBUG, and does not check PFMERGE without sources.
        # It also lets a writer claim entries.
        claims = [line for line in lines if re.match("ACL DRYRUN writer x(auto)?claim k ", line)]
        assert sorted(different) == sorted(["ACL DRYRUN reader pfdebug 1 k", *claims,
                                            *(f"ACL DRYRUN {user} pfmerge k" for user in users)])
        names = {row[0] for row in rows}
        for category in peer.call("ACL", "CAT"):
            newer = {b"wait"} if category == b"blocking" else set()  # as in current servers
            assert (set(node.call("ACL", "CAT", category)) & names - newer ==
                    set(peer.call("ACL", "CAT", category))), category


RULES = """+@all -@dangerous +info -config +config|get, +get -get +GET, +client|id +client,
    +select|0 +select|1, +select|0 -select, +@read -@string +@read, %R~a %W~a %w~b ~c, ~* ~a,
    &a &a &b, &* &a, allchannels resetchannels, >a >b <a, <a, #00, nopass >a, >a nopass, on reset,
    (+get ~a) (+set &b ), (+get) clearselectors, (~a, (on), ), %~a, %RR~a, +nosuch, +@nosuch,
    %, %R, %RW, -select|0, +config|nosuch, +config|get|x, +debug|, -waitaof -@array, +"""


def test_rules_are_shown_and_refused_as_in_redis_8(tmp_path):
    with server("pollis", tmp_path, "") as ours, server("redis-8.8", tmp_path, "") as theirs:
        node, peer = ours(), theirs()
        for i, rules in enumerate(RULES.split(",")):
            line = f"ACL SETUSER u{i} {rules.strip()}"
            assert ask(node, line) == ask(peer, line), line
        assert node.call("ACL", "LIST") == [line.replace(b" sanitize-payload", b"")
                                            for line in peer.call("ACL", "LIST")]


@pytest.mark.parametrize("kind", stock.CURRENT)
def test_denials_have_the_words_of_current_servers(kind, tmp_path):
    text = "user app on >pw ~a &a +@all -flushall -config|get"
    with server("pollis", tmp_path, text) as ours, server(kind, tmp_path, text) as theirs:
        node, peer = ours("app", "pw"), theirs("app", "pw")
        lines = ["CONFIG GET hz", "ACL DRYRUN app CONFIG GET hz"]
        for command in ("FLUSHALL", "GET b", "PUBLISH b 1"):
            words = ",".join(map(repr, command.split()))
            lines += [command, f"ACL DRYRUN app {command}", f"EVAL return(redis.pcall({words})) 0"]
        for line in lines:
            expected = ask(peer, line)
            assert "permissions" in str(expected) and ask(node, line) == expected


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", ["valkey-9.1", "pollis"])
def test_commands_that_wait_lose_their_rights_too(kind, tmp_path):
    with server(kind, tmp_path, "user app on >pw ~* &* +@all") as connect:
        admin = connect()
        popper, reader, paused, queuer, listener = (connect("app", "pw") for _ in range(5))
        popper.send(["BLPOP", "list", 0])
        reader.send(["XREAD", "BLOCK", 0, "STREAMS", "stream", "$"])
        listener.call("SUBSCRIBE", "news")
        assert [ask(queuer, line) for line in ("MULTI", "SET queued 1")] == [b"OK", b"QUEUED"]
        wait_until(lambda: fields(admin.call("INFO"))["blocked_clients"] == "2", "two wait")
        admin.call("CLIENT", "PAUSE", 100000, "WRITE")
        paused.send(["SET", "paused", 1])
        wait_until(lambda: fields(admin.call("INFO"))["blocked_clients"] == "3", "three wait")
        for line in ("ACL SETUSER app resetkeys resetchannels", "CLIENT UNPAUSE", "RPUSH list x",
                     "XADD stream 1-1 f v"):
            admin.call(*line.split())
        queuer.send(["EXEC"])
        for client in (popper, reader, paused, queuer):
            assert "NOPERM" in str(client.receive())
        assert admin.call("EXISTS", "list", "paused", "queued") == 1
        assert is_closed(listener)
        assert fields(admin.call("INFO"))["acl_access_denied_key"] == "4"
        assert admin.call("CLIENT", "KILL", "USER", "app") == 4
        assert admin.call("PING") == b"PONG"


@pytest.mark.parametrize("kind", ["redis-7.0", "redis-8.8", "valkey-9.1"])
def test_acl_files_and_rewritten_files_pass_between_pollis_and_stock(kind, tmp_path):
    shutil.copy(GOLDEN, tmp_path / "users.acl")
    probes = [f"ACL DRYRUN {user} {command}" for user in ("app", "monitor", "retired")
              for command in ("GET app:1", "SET shared:1 v", "RPUSH log:1 v", "CONFIG GET x",
                              "CONFIG SET x y", "SELECT 0", "SELECT 1", "PUBLISH news:1 x")]

    def rights(client):
        return [ask(client, line) == b"OK" for line in probes]
    with server(kind, tmp_path, "aclfile users.acl") as connect:
        peer = connect("default", "admin")
        expected = rights(peer)
        assert True in expected and False in expected
        lines = b"\n".join(peer.call("ACL", "LIST")).decode()
        assert peer.call("ACL", "SAVE") == b"OK"
    for text in ("aclfile users.acl", lines):
        with server("pollis", tmp_path, text) as connect:
            node = connect("default", "admin")
            assert rights(node) == expected
            assert connect("app", "second").call("GET", "app:1") is None
            assert node.call("CONFIG", "REWRITE") == b"OK"
    rewritten = (tmp_path / "pollis.conf").read_text().splitlines()
    with server(kind, tmp_path, "\n".join(x for x in rewritten if x.startswith("user "))) as connect:
        assert rights(connect("default", "admin")) == expected


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", ["valkey-9.1", "pollis"])
def test_load_is_all_or_nothing_and_closes_only_users_that_are_gone(kind, tmp_path):
    file = tmp_path / "users.acl"
    file.write_text("user stays on >a +@all ~*\nuser goes on >b +@all\n")
    with server(kind, tmp_path, "aclfile users.acl") as connect:
        admin, stays, goes = connect(), connect("stays", "a"), connect("goes", "b")
        file.write_text("user stays on >a +nosuch\nnonsense\n")
        error = ask(admin, "ACL LOAD")
        assert "users.acl:1" in error and "users.acl:2" in error and "no change" in error
        assert goes.call("PING") == b"PONG"
        file.write_text("user stays on >a +ping\n")
        assert admin.call("ACL", "LOAD") == b"OK"
        assert is_closed(goes) and stays.call("PING") == b"PONG"
        assert "NOPERM" in ask(stays, "GET k")
        for name, lines in (("one", ["ACL SAVE"]), ("two", ["MULTI", "ACL SAVE", "EXEC"])):
            admin.call("ACL", "SETUSER", name)
            assert [ask(admin, line) for line in lines][-1] in (b"OK", [b"OK"])
            assert file.read_bytes().splitlines() == admin.call("ACL", "LIST")
        file.unlink()
        assert "Error loading ACLs, opening file" in ask(admin, "ACL LOAD")
        file.mkdir()
        assert "error trying to save the ACLs" in ask(admin, "ACL SAVE")
        passwords = [admin.call("ACL", "GENPASS", *bits) for bits in ((), (), (5,), (4096,))]
        assert [len(p) for p in passwords] == [64, 64, 2, 1024] and passwords[0] != passwords[1]


def test_rewrite_keeps_users_and_repeating_it_changes_nothing(tmp_path):
    (tmp_path / "more.conf").write_text("user included on nopass +ping\n")
    text = f'include {tmp_path}/more.conf\nuser a on ">two words" +ping\nuser b\nrequirepass old'
    with server("pollis", tmp_path, text) as connect:
        admin = connect("old")
        for line in ("ACL DELUSER b", "ACL SETUSER q\"'\\ on nopass ~'\\\"", "CONFIG REWRITE",
                     "CONFIG SET requirepass new", "ACL SETUSER default -flushall"):
            admin.call(*line.split())
        users = admin.call("ACL", "LIST")
        assert [ask(admin, line) for line in ("MULTI", "CONFIG REWRITE", "EXEC")][-1] == [b"OK"]
    written = (tmp_path / "pollis.conf").read_text()
    with server("pollis", tmp_path) as connect:
        admin = connect("new")
        assert admin.call("ACL", "LIST") == users
        assert connect("a", "two words").call("PING") == b"PONG"
        assert admin.call("CONFIG", "REWRITE") == b"OK"
    assert (tmp_path / "pollis.conf").read_text() == written


def test_protected_mode_asks_whether_the_default_user_has_a_password(tmp_path):
    text = "protected-mode yes\nuser default off\nuser admin on >pw +@all"
    assert check(tmp_path, text) == (0, "The node would start.\n")
    with server("pollis", tmp_path, text) as connect:
        assert "NOAUTH" in ask(connect(), "PING")
        admin = connect("admin", "pw")
        admin.call("ACL", "SETUSER", "default", "on", "nopass")
        admin.call("CONFIG", "SET", "hz", 11)
        assert "DENIED" in ask(connect(), "PING")


def test_check_names_each_bad_user_and_rename_but_no_password(tmp_path):
    status, output = check(tmp_path, "user a +nosuch\nuser b db=-1\nuser b\nuser c on hunter2 +get\n"
                           "rename-command nosuch x\nrename-command get set")
    expected = ("conf:3: Error in user declaration 'a', rule '+nosuch'", "ID is out of range",
                "conf:5: Duplicate user", "conf:6: Error in user declaration 'c', word 2 after the name",
                "conf:7: No such command", "already exists")
    assert status == 1 and [text for text in expected if text not in output] == []
    assert "hunter2" not in output
    status, output = check(tmp_path, "aclfile absent.acl\nuser a")
    assert status == 1 and "No such file" in output and "exclude each other" in output
    status, output = check(tmp_path, "requirepass x\nuser default on >y +@all")
    assert status == 0 and "requirepass has no effect" in output


@pytest.mark.core
@pytest.mark.parametrize("kind", ["redis-7.0", "pollis"])
def test_a_renamed_command_has_only_its_new_name(kind, tmp_path):
    long = "Config" + "0123456789" * 30
    text = (f'rename-command FLUSHALL ""\nrename-command config {long}\nrename-command role r\n'
            "rename-command get g\nrename-command strlen get\nuser app on nopass ~* +@all -get")
    with server(kind, tmp_path, text) as connect:
        client = connect()
        for line in ("FLUSHALL", "CONFIG GET hz", "STRLEN k", long[:-1] + "x GET hz"):
            assert "unknown command" in ask(client, line)
        assert ask(client, f"{long.upper()} SET hz 11") == b"OK"
        assert ask(client, f"{long} GET hz") == [b"hz", b"11"]
        assert [ask(client, line) for line in ("SET k abc", "G k", "GET k")] == [b"OK", b"abc", 3]
        assert client.call("R")[0] == b"master"
        assert "Unknown Redis command" in ask(client, "EVAL return(redis.call('flushall')) 0")
        names = [row[0] for row in client.call("COMMAND")]
        assert b"flushall" not in names and len(names) == client.call("COMMAND", "COUNT")
        assert "NOPERM" in ask(connect("app", "x"), "G k")


@pytest.mark.parametrize("primary, replica", [(1, "r1"), ("r1", 1)])
def test_a_replica_logs_in_as_masteruser_and_follows_renamed_commands(primary, replica):
    options = ["--user", *"copier on >pw +psync +replconf +ping".split(),
               "--user", *"default on >admin ~* +@all".split(), "--masteruser", "copier",
               "--masterauth", "pw", "--rename-command", "set", "put", "--cluster-enabled", "no"]
    # A stock replica would not understand the DEL of its primary any more.
    own = {1: ["--rename-command", "del", "", "--rename-command", "replicaof", "follow"], "r1": []}
    with Cluster(1, stock=1, options=options, own_options=own.get) as lab, \
            Connection(lab.address(primary)) as source, Connection(lab.address(replica)) as copy:
        assert source.call("AUTH", "admin") == copy.call("AUTH", "admin") == b"OK"
        copy.call("FOLLOW" if replica == 1 else "REPLICAOF", *lab.address(primary))
        wait_until(lambda: fields(copy.call("INFO"))["master_link_status"] == "up", "it syncs")
        for line in ("PUT a 1", "PUT b 2", "PEXPIREAT a 1"):
            source.call(*line.split())
        wait_until(lambda: copy.call("MGET", "a", "b") == [None, b"2"], "the writes arrive")
        assert b"user=copier" in source.call("CLIENT", "LIST", "TYPE", "replica")
        assert source.call("ACL", "LOG") == []


def test_a_transaction_of_redis_6_ends_with_the_renamed_exec(tmp_path):
    """Redis 6.2 sends MULTI under that name, and EXEC as its client has written it."""
    commit = "Commit-" + "0123456789" * 4
    with Node(*aof.OPTIONS, "--dir", str(tmp_path), "--appendfsync", "always", "--rename-command",
              "multi", "begin", "--rename-command", "exec", commit) as node:
        primary, client = Primary(), node.redis()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0009"))
        primary.acknowledged(1000)
        wait_until(lambda: not any(aof.persistence(client)[f"aof_rewrite_{state}"]
                                   for state in ("scheduled", "in_progress")), "the file is on")
        for name in (commit.upper(), commit):
            for words in (["MULTI"], ["INCR", "a"], ["INCR", "b"], [name]):
                primary.say(*words)
        wait_until(lambda: client.mget("a", "b") == [b"2", b"2"], "both transactions are applied")
        node.kill(signal.SIGTERM)
        node.start()
        wait_until(lambda: not aof.persistence(node.redis())["loading"], "the file is loaded")
        assert node.redis().mget("a", "b") == [b"2", b"2"]


def test_commands_of_the_control_lcore_are_checked_and_noperm_precedes_redirections():
    with Cluster(1, options=["--user", *"app on >pw ~a +@all -cluster|reset".split()]) as lab, \
            Connection(lab.address(1)) as admin, Connection(lab.address(1)) as client:
        client.call("AUTH", "app", "pw")
        assert "CLUSTERDOWN" in ask(client, "GET a") and "NOPERM" in ask(client, "GET b")
        client.send(["CLUSTER", "ADDSLOTS", 1], ["CLUSTER", "RESET"], ["CLUSTER", "ADDSLOTS", 2])
        assert ["NOPERM" in str(client.receive()) for _ in range(3)] == [False, True, False]
        assert [ask(client, line) for line in ("MULTI", "CLUSTER ADDSLOTS 3")][1] == b"QUEUED"
        admin.call("ACL", "SETUSER", "app", "-cluster")
        assert "EXECABORT" in ask(client, "EXEC")
        assert fields(admin.call("CLUSTER", "INFO"))["cluster_slots_assigned"] == "2"
