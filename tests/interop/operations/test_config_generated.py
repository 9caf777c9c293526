"""Generated configuration and ACL files mean the same to Pollis as to Valkey 9.1."""
import contextlib
import random
import re
import subprocess

import pytest
import redis

from lab import BUILD, Node, die_with_parent, drawn_from, stock, wait_until
from lab.config_files import ADMIN, admin, file_options, manual_table, node_command, offered_words
from lab.config_files import settings, write_files

# With other values these need files, peers or threads, or would hide the server from the test.
LEFT_ALONE = re.compile(
    r"dir|port|bind.*|tls-.*|rdma-.*|unixsocket.*|loglevel|appendonly|maxclients|io-threads.*|"
    r"maxmemory|activedefrag|timeout|watchdog-period|client-output-buffer-limit|save|"
    r"(master|primary)(auth|user)|requirepass")
CHARACTERS = "ab1#\\\"'\"' \t\f\xe9xn"
ESCAPES = {"\\": "\\\\", '"': '\\"', "\t": "\\t"}
UNITS = ("", "b", "k", "kb", "m", "mb", "g", "gb")
RULES = ("on", "off", "nopass", "allkeys", "allchannels", "resetkeys", "~k:*",
         "%R~r*", "%W~w\"'", "resetchannels &news.*", "+get", "-set", "+@read", "+config|get", "#" + "0f" * 32)
# Lines that people write by mistake, or that only look like mistakes.
ODD_LINES = (
    "hz 10 # comment", "hz", "hz ''", "hz 010", "hz +10", "hz 10k", "hz ' 10'", "hz 10\f", "hz=10",
    "\fhz \v11", '"hz" 12', "h'z' 13", '"\\x68z" 14', "'#' comment", " \t# it's a comment",
    "lazyfree-lazy-expire 1", "lazyfree-lazy-expire 'yes '", "repl-backlog-size 1.5mb",
    "repl-backlog-size 1 mb", "repl-backlog-size 1tb", "repl-backlog-size -1", "repl-backlog-size 020MB",
    "hash-max-listpack-value 4gb", "zset-max-listpack-value 5g", "hash-max-listpack-entries 1k",
    "hash-max-listpack-entries 9999999999", "zset-max-listpack-entries 1k", "save 1", "save 0 1",
    "set-max-intset-entries 2kb", "save ''", "save 100 1", "save", "save '200 2'", "save 0300 03",
    "save \"400\\t4\"", "client-output-buffer-limit normal 1 2", "replicaof", "replicaof NO ONE",
    "client-output-buffer-limit 'pubsub 1mb 1m 9'", "client-output-buffer-limit master 0 0 0",
    "client-output-buffer-limit normal 1gb 1g 060", "latency-tracking-info-percentiles 50.0 9e1 .5",
    "shutdown-on-sigterm 'now  force'", "shutdown-on-sigint default NOSAVE", "dbfilename a/b",
    "dbfilename 'a\\b'", "appendfilename ''", "unixsocketperm 0700", "unixsocketperm 800",
    "notify-keyspace-events ''", "notify-keyspace-events KEAKm", "lua-replicate-commands yes",
    "rename-command keys", "rename-command KEYS k'e'ys2", "include a b", "user", "user ''x on",
    "maxmemory-clients 7%", "maxmemory-clients 101%", "maxmemory-clients -1", "maxmemory-clients %",
    "maxmemory-clients 0mb", "cluster-announce-ip ''", "slave-priority 5", "cluster-node-timeout 0",
    "oom-score-adj-values '1 2' 3", "acllog-max-len 01", "tracking-table-max-keys 1m",
    "slot-migration-max-failover-repl-bytes -1", "slot-migration-max-failover-repl-bytes -2")
# Valkey reads these, and Pollis names the cause. Pollis also reads two that Valkey refuses.
VERDICTS_THAT_DIFFER = {
    "hash-max-listpack-entries 9999999999": "must be between", "cluster-node-timeout 0": "must be between",
    "save 0300 03": "Invalid save parameters", "save \"400\\t4\"": "Invalid save parameters",
    "client-output-buffer-limit normal 1gb 1g 060": "soft_seconds",
    "dbfilename 'a\\b'": "accepted", "oom-score-adj-values '1 2' 3": "accepted"}
ODD_ACL_FILES = (
    "# comment\nuser a on", " #comment", "user a on # comment", "USER a on", "user A ON NoPass",
    "user  a   on", "user\ta on", "user a on\t>x", "user a on >x\ty", "user a on >x\f", "user a on\r\r\n",
    "user a on\ruser b on\r", "user", "user a", "user a\nuser a", "user a\nuser A", 'user "a" on',
    'user a "on"', 'user a >"x y"', "user a >'x'", "user a >", "user a >\\x41", "user a ( ~k +get )",
    "user a (~k  +get) (+set)", "user a (~k", "user a ()", "user default off", "user default",
    "user a <x", "user a #" + "0F" * 32, "user a +GET -@ALL +@Read", "user \xe9 ~\xe9", "user a +nosuch")
# Pollis allows comments, and any white space between words. Valkey splits at single spaces only.
ACL_FILES_THAT_DIFFER = {"# comment\nuser a on", " #comment", "user  a   on", "user\ta on",
                         "user a on\t>x", "user a on >x\ty", "user a on >x\f"}


class Writer:
    """Spells directives in the ways that Valkey reads."""

    def __init__(self, rng):
        self.rng = rng

    def any_case(self, word):
        return self.rng.choice((str, str, str.upper, str.title))(word)

    def text(self):
        return "".join(self.rng.choices(CHARACTERS, k=self.rng.randint(1, 8)))

    def piece(self, text):
        forms = ['"' + "".join(self.rng.choice((ESCAPES.get(c, c), f"\\x{ord(c):02x}"))
                               for c in text) + '"']
        if not text.endswith("\\"):
            forms.append("'" + text.replace("'", "\\'") + "'")
        if text and not re.search(r"[\s\"']", text):
            forms += [text] * 4
        return self.rng.choice(forms)

    def word(self, text):
        cut = self.rng.randint(0, len(text))
        return (self.piece(text[:cut]) + self.piece(text[cut:]) if self.rng.random() < 0.3
                else self.piece(text))

    def blanks(self, least=0):
        return "".join(self.rng.choices("  \t", k=self.rng.randint(least, 2)))

    def line(self, name, *values):
        words = [self.word(word) for word in (self.any_case(name), *values)]
        return self.blanks() + "".join(word + self.blanks(1) for word in words[:-1]) + words[-1] \
            + self.blanks()

    def file(self, lines, comments=True):
        text = ""
        for line in lines:
            other = [self.blanks(), f"{self.blanks()}#{self.text()}"] if comments else [""]
            for part in (*self.rng.choices(other, k=self.rng.randint(0, 1)), line):
                text += part + self.rng.choice(("\n", "\r\n"))
        return text

    def value(self, default, error):
        """A value of the kind that Valkey's error for a bad one shows, or None."""
        if "'yes' or 'no'" in error:
            return self.any_case(self.rng.choice(("yes", "no")))
        if offered_words(error):
            return self.any_case(self.rng.choice(offered_words(error)))
        if "memory value" in error:
            return f"{self.rng.randint(1, 40)}{self.any_case(self.rng.choice(UNITS))}"
        return str(int(default) + self.rng.randint(-3, 9)) if "parsed" in error else None

    def rules(self, password):
        rules = [rule if re.search("[~&#]", rule) else self.any_case(rule)
                 for rule in self.rng.sample(RULES, 5)]
        rules.sort(key=lambda rule: rule.lower().startswith("all"))  # no pattern may follow these
        return [*" ".join(rules).split(), ">" + password, *self.rng.choice(((), ("(~s*", "+ping)")))]


@contextlib.contextmanager
def valkey(folder):
    argv = [stock.find("valkey-9.1").server, *file_options(folder)]
    with subprocess.Popen(argv, cwd=folder, preexec_fn=die_with_parent) as server:
        try:
            yield wait_until(lambda: admin(folder) if server.poll() is None else pytest.fail(
                "Valkey refuses the files"), "Valkey answers", tolerate=(redis.ConnectionError,))
        finally:
            server.kill()


def users_of(call):
    users = [re.sub(rb" (sanitize-payload|alldbs)\b", b"", user) for user in call("ACL", "LIST")]
    return {f"user {user.split()[1]}": user for user in users}


def outcome(call):
    return {**settings(call), **users_of(call)}


def both_outcomes(folder, rewrite=False):
    with valkey(folder) as call:
        password = call("CONFIG", "GET", "requirepass")[1]
        if password and b"nopass" in call("ACL", "GETUSER", "default")[1]:  # Pollis does not ignore it there
            assert call("ACL", "SETUSER", "default", b">" + password) == b"OK"
        theirs = outcome(call)
    with Node(memory=512, command=node_command(folder)) as node:
        ours = outcome(admin(folder))
        if rewrite:
            assert admin(folder)("CONFIG", "REWRITE") == b"OK"
            node.kill()
            node.start()
            assert outcome(admin(folder)) == ours, "after CONFIG REWRITE and a restart"
    return ours, theirs


@pytest.fixture
def compare(tmp_path):
    """A function that starts both servers, and compares all but the defaults that differ."""
    write_files(tmp_path, {"main.conf": ADMIN})
    our_defaults, their_defaults = both_outcomes(tmp_path)

    def same_outcome():
        ours, theirs = both_outcomes(tmp_path, rewrite=True)
        names = {*ours, *theirs} - ({*our_defaults} ^ {*their_defaults})
        assert {name: (ours.get(name), theirs.get(name)) for name in names
                if ours.get(name) != theirs.get(name) and (ours.get(name), theirs.get(name))
                != (our_defaults.get(name), their_defaults.get(name))} == {}

    return same_outcome


def refusals(folder, lines):
    """The lines that Pollis refuses, with the causes."""
    write_files(folder, {"lines.conf": "\n".join(lines)})
    out = subprocess.run([f"{BUILD}/app/pollis", "--check", "lines.conf", "--ip", "10.0.0.2/24"],
                         cwd=folder, capture_output=True, timeout=60, check=False).stdout
    return {lines[int(number) - 1]: cause for number, cause
            in re.findall(r"(?m)^lines.conf:(\d+): (?!warning)(.+)", out.decode("latin-1"))}


def valkey_reads(folder, line):
    write_files(folder, {"line.conf": f"{line}\nthe end\n"})
    done = subprocess.run([stock.find("valkey-9.1").server, "line.conf"], cwd=folder,
                          capture_output=True, timeout=60, check=False)
    return b"at line 2" in done.stderr


def drawn_directives(writer, folder):
    """Two values for each directive of a common kind, which Valkey has accepted."""
    refused, drawn = manual_table("Refused values"), []
    with valkey(folder) as call:
        for name, default in sorted(settings(call).items()):
            if LEFT_ALONE.fullmatch(name) or name in refused:
                continue
            error = str(call("CONFIG", "SET", name, "?"))
            values = filter(None, (writer.value(default, error) for _ in range(2)))
            drawn += [(name, value) for value in values if call("CONFIG", "SET", name, value) == b"OK"]
    assert len(drawn) > 250
    return drawn


def spread_over_files(writer, folder, lines, last_lines):
    """Writes main.conf, which includes files by name and by pattern, in and below changing dirs."""
    names = ("main.conf", "first.conf", "etc/a b.conf", "etc/sub/conf.d/1.conf",
             "etc/sub/conf.d/10.conf", "etc/sub/conf.d/2.conf", "etc/sub/nested.conf")
    writer.rng.shuffle(lines)
    files = {name: lines[i::len(names)] for i, name in enumerate(names)}
    files["etc/sub/conf.d/10.conf"].insert(5, writer.line("include", "nested.conf"))
    steps = (("include", "first.conf"), ("dir", f"{folder}/etc"), ("include", "a b.conf"),
             ("dir", "sub"), ("include", "conf.d/*.c[o]nf"), ("include", "none/*"))
    for i, step in enumerate(steps):
        files["main.conf"].insert(6 * i + 5, writer.line(*step))
    files["main.conf"] += last_lines
    texts = {name: writer.file(part) for name, part in files.items()}
    write_files(folder, {**texts, "main.conf": texts["main.conf"].rstrip("\r\n"),
                         "etc/sub/conf.d/.hidden.conf": "not read"})


@pytest.mark.parametrize("users_in", ["configuration", "aclfile"])
def test_generated_files_give_the_same_settings_and_users(users_in, compare, tmp_path):
    writer = Writer(random.Random(f"{drawn_from()} {users_in}"))
    lines = [writer.line(*directive) for directive in drawn_directives(writer, tmp_path)]
    assert refusals(tmp_path, lines) == {}
    lines += [writer.line(name, writer.text())
              for name in ("requirepass", "masterauth", "primaryuser", "syslog-ident")]
    lines += [writer.line("client-output-buffer-limit", writer.any_case(kind), "2gb", "1G", "7")
              for kind in ("normal", "slave", "pubsub")]
    lines += [writer.line("maxmemory", "3Gb"), writer.line("save", "900", "1", "800", "2")]
    if users_in == "aclfile":
        users = [" ".join(("user", f"u{n}", *writer.rules(re.sub(r"\s", "", writer.text()))))
                 for n in range(50)]
        write_files(tmp_path, {"etc/sub/users.acl": ADMIN + writer.file(
            [writer.blanks() + user + writer.blanks() for user in users], comments=False)})
        last_lines = [writer.line("aclfile", "users.acl")]
    else:
        lines += [writer.line("user", f"u{n}", *writer.rules(writer.text())) for n in range(50)]
        last_lines = [ADMIN]
    spread_over_files(writer, tmp_path, lines, last_lines)
    compare()


def test_odd_lines_are_refused_or_read_as_valkey_does(compare, tmp_path):
    writer = Writer(random.Random(drawn_from()))
    lines = [*ODD_LINES, *(f"user u{n} >{writer.text()}" for n in range(100))]
    refused = refusals(tmp_path, lines)
    differing = {line: refused.get(line, "accepted") for line in lines
                 if valkey_reads(tmp_path, line) == (line in refused)}
    assert {line: verdict for line, verdict in differing.items()
            if VERDICTS_THAT_DIFFER.get(line, "\0") not in verdict} == {}
    common = [line for line in lines if line not in refused and line not in differing]
    write_files(tmp_path, {"main.conf": ADMIN + "\n".join(common)})
    compare()


def test_odd_acl_files_are_refused_or_read_as_valkey_does(tmp_path):
    def loaded(call, text):
        write_files(tmp_path, {"users.acl": ADMIN + text})
        return call("ACL", "LOAD") == b"OK" and users_of(call)

    write_files(tmp_path, {"main.conf": "aclfile users.acl\n", "users.acl": ADMIN})
    with valkey(tmp_path) as call:
        theirs = {text: loaded(call, text) for text in ODD_ACL_FILES}
    write_files(tmp_path, {"users.acl": ADMIN})
    with Node(memory=512, command=node_command(tmp_path)):
        ours = {text: loaded(admin(tmp_path), text) for text in ODD_ACL_FILES}
    assert {text: (ours[text], theirs[text]) for text in ours
            if ours[text] != theirs[text] and text not in ACL_FILES_THAT_DIFFER} == {}
