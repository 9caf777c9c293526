"""ACL rules for databases. Most scenarios also run on Valkey 9.1."""
import contextlib
import pathlib
import shutil

import pytest

from lab import NODE_IP, PORT, ROOT, Connection, Node, RedisServer, Refusal, fields, wait_until

GOLDEN = pathlib.Path(ROOT) / "tests/golden/acl/pollis-databases.acl"
DENIED = "NOPERM No permissions to access database"


@contextlib.contextmanager
def server(kind, folder, *options):
    """Starts Pollis or a stock server. Yields a function that connects as a user."""
    with contextlib.ExitStack() as stack:
        if kind == "pollis":
            stack.enter_context(Node(*options, memory=512))
            address = (NODE_IP, PORT)
        else:
            peer = RedisServer(str(folder), *options, version=kind)
            stack.enter_context(peer)
            address = ("127.0.0.1", peer.port)

        def connect(user=None):
            client = stack.enter_context(Connection(address, 20))
            assert user is None or client.call("AUTH", user, "pw") == b"OK"
            return client
        yield connect


def plain(reply):
    if isinstance(reply, list):
        return [plain(item) for item in reply]
    return str(reply) if isinstance(reply, Refusal) else reply


def pipeline(client, *lines):
    """Sends the lines in one segment, and returns their replies."""
    client.send(*(line.split(" ") for line in lines))
    return [plain(client.receive()) for _ in lines]


def as_map(items):
    return dict(zip(items[::2], items[1::2]))


def databases_of(client, user):
    rules = as_map(client.call("ACL", "GETUSER", user) or [])
    return [rules.get(b"databases"), *(as_map(s)[b"databases"] for s in rules.get(b"selectors", []))]


def listed(client):
    return [line.replace(b" sanitize-payload", b"") for line in client.call("ACL", "LIST")]


RULES = """db=1; DB=3,1,2,1; db=10,9; db=1 db=2; db=1 alldbs; resetdbs; RESETDBS db=0; db=1 reset;
    db=+1,007,-0; db=2147483647; db=2147483648; db=99999999999999999999; db=-1; db=; db=,1; db=1,;
    db=1,,2; db=x; db=1x; db=-; db; db=1 (+get ~a); (db=2 +get) (resetdbs) (db=1 alldbs);
    db=1 (db=2) clearselectors; ~a &b db=4 +get; (db=x)"""


def test_rules_are_shown_and_refused_as_in_valkey(tmp_path):
    with server("pollis", tmp_path) as ours, server("valkey-9.1", tmp_path) as theirs:
        node, peer = ours(), theirs()
        for i, rules in enumerate(RULES.split(";")):
            line = f"ACL SETUSER u{i} {rules.strip()}"
            assert pipeline(node, line) == pipeline(peer, line), line
            assert databases_of(node, f"u{i}") == databases_of(peer, f"u{i}"), line
        assert listed(node) == [line.replace(b" alldbs", b"") for line in listed(peer)]
        assert node.call("ACL", "GETUSER", "default")[:12:2] == [
            b"flags", b"passwords", b"commands", b"keys", b"channels", b"selectors"]
        node.call("ACL", "SETUSER", "anywhere", "(+get ~a)")  # its selector is shown as by Redis
        assert as_map(node.call("ACL", "GETUSER", "anywhere"))[b"selectors"] == [[b"commands", b"-@all +get", b"keys", b"~a", b"channels", b""]]


def test_every_command_needs_the_databases_that_it_needs_in_valkey(tmp_path):
    users = {"selected": "db=0", "named": "db=1", "both": "db=0,1", "every": "db=0,1,2"}
    with server("pollis", tmp_path, "--databases", "3") as ours, \
            server("valkey-9.1", tmp_path, "--databases", "3") as theirs:
        node, peer = ours(), theirs()
        for client in (node, peer):
            for user, rule in users.items():
                client.call("ACL", "SETUSER", user, "+@all", "~*", "&*", rule)
        known = set(node.call("COMMAND", "LIST"))
        rows = peer.call("COMMAND")
        rows += [sub for row in rows for sub in row[9]]
        forms = [" ".join((row[0].decode().split("|") + ["1"] * 9)[:abs(row[1])])
                 for row in rows if row[0] in known]
        forms += ["copy a b db 1", "copy a b replace db 2", "swapdb 0 1", "swapdb 1 2", "select 3",
                  "select x", "move a 0"]
        lines = [f"ACL DRYRUN {user} {form}" for form in forms for user in users]
        assert len(lines) > 1200
        replies = zip(lines, pipeline(node, *lines), pipeline(peer, *lines))
        different = {line: mine for line, mine, stock in replies if mine != stock}
        # Valkey shows the keys of a slot to any user. 9.1.2 denies the others, and 9.1.0 not.
        stricter = ("cluster getkeysinslot", "cluster countkeysinslot", "cluster flushslot",
                    " copy a b ", "named copy", "named move")
        assert {line: mine for line, mine in different.items()
                if b"access database" not in mine or not any(s in line for s in stricter)} == {}
        for form in ("cluster getkeysinslot 1 1", "cluster countkeysinslot 1", "cluster flushslot 1",
                     "cluster migration status all", "trimslots ranges 1 0 0", "copy a b",
                     "copy a b db 1", "move a 1"):
            assert b"access database" in node.call("ACL", "DRYRUN", "named", *form.split()), form


@pytest.mark.shapes("three")
@pytest.mark.parametrize("kind", ["pollis", "valkey-9.1"])
def test_a_command_is_checked_for_the_database_that_it_runs_in(kind, tmp_path):
    with server(kind, tmp_path) as connect:
        admin = connect()
        pipeline(admin, "ACL SETUSER app on >pw ~* +@all db=1 (db=2 ~* +get +select)",
                 "SET k secret", "SELECT 2", "SET k two")
        app = connect("app")
        assert pipeline(app, "GET k", "SELECT 1", "SET k one", "SELECT 0", "GET k") == [
            DENIED, b"OK", b"OK", DENIED, b"one"]
        no_set = "NOPERM User app has no permissions to run the 'set' command"
        assert pipeline(app, "SELECT 2", "SET k x", "GET k", "SELECT 1", "SET k one") == [
            b"OK", no_set, b"two", b"OK", b"OK"]
        assert pipeline(app, "MULTI", "SET k 1", "SELECT 2", "GET k", "EXEC", "SET k x")[4:] == [
            [b"OK", b"OK", b"two"], no_set]
        assert pipeline(app, "MULTI", "SELECT 1", "SET k 1", "SELECT 2", "SET k x", "DISCARD",
                        "GET k")[2:] == [b"QUEUED", b"QUEUED", no_set, b"OK", b"two"]

        # EXEC has lost the right to its SELECT, so the write would go to database 2.
        pipeline(app, "MULTI", "SELECT 1", "SET k x")
        admin.call("ACL", "SETUSER", "app", "db=3")
        (replies,) = pipeline(app, "EXEC")
        assert replies[0].endswith("reason: no permission") and replies[1].startswith("NOPERM")
        assert admin.call("GET", "k") == b"two"

        app.call("SELECT", 3)
        script = "redis.call('select', ARGV[1]) return redis.call('set', 'k', 'x')"
        for db, error in ((0, "access database"), (2, "run the 'set' command")):
            with pytest.raises(Refusal, match=f"ACL failure in script: .*{error}"):
                app.call("EVAL", script, 0, db)
        assert app.call("EVAL", script, 0, 3) == b"OK"
        script = "redis.call('select', ARGV[1]) return redis.acl_check_cmd('del', 'k') and 1 or 0"
        assert [app.call("EVAL", script, 0, db) for db in (2, 3)] == [0, 1]

        app.send(["BLPOP", "list", 0])
        wait_until(lambda: fields(admin.call("INFO"))["blocked_clients"] == "1", "BLPOP blocks")
        pipeline(admin, "ACL LOG RESET", "ACL SETUSER app db=1", "SELECT 3", "RPUSH list item")
        assert plain(app.receive()) == DENIED and admin.call("LLEN", "list") == 1
        assert pipeline(app, "SELECT 4") == [DENIED]
        entries = map(as_map, admin.call("ACL", "LOG"))
        assert [(e[b"reason"], e[b"object"]) for e in entries] == [
            (b"database", b"4"), (b"database", b"blpop")]
        assert fields(admin.call("INFO", "stats"))["acl_access_denied_db"] == "6"


@pytest.mark.parametrize("kind", ["pollis", "valkey-9.1"])
def test_the_recorded_file_with_databases_loads(kind, tmp_path):
    file = shutil.copy(GOLDEN, tmp_path)
    with server(kind, tmp_path, "--aclfile", file) as connect:
        admin = connect()
        assert [databases_of(admin, user) for user in ("default", "tenant", "nowhere")] == [
            [b"alldbs"], [b"db=1,2,10", b"db=0", b"alldbs"], [b""]]
        assert pipeline(connect("tenant"), "SET k v", "GET shared:1", "SELECT 10",
                        "SET k v")[1:] == [None, b"OK", b"OK"]
        assert pipeline(connect("nowhere"), "GET k", "PING") == [DENIED, b"PONG"]
        assert admin.call("DBSIZE") == 0


def test_a_file_with_a_byte_order_mark_loads_and_is_saved_without_it(tmp_path):
    file = tmp_path / "users.acl"
    file.write_bytes(b"\xef\xbb\xbf" + GOLDEN.read_bytes())
    with server("pollis", tmp_path, "--aclfile", str(file)) as connect:
        assert pipeline(connect(), "ACL LOAD", "ACL SAVE") == [b"OK", b"OK"]
    assert file.read_bytes() == GOLDEN.read_bytes()
