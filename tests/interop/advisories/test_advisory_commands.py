"""Advisories about the arguments of commands, and about ACL rules."""
from advisory_servers import INT32_MAX, INT64_MAX, also_on, everywhere, server

from lab import wait_until


@everywhere
def test_huge_offsets_and_counts_are_refused_or_clamped(kind):
    with server(kind) as c:
        for line in ("SET k v", "RPUSH l 1 2", "SADD s a", "HSET h f v", "ZADD z 1 a"):
            c.call(*line.split())
        for key in ("k", "absent"):
            for offset in (2 ** 29, 2 ** 32, INT64_MAX - 1, INT64_MAX):
                assert "exceeds maximum" in c.ask(f"SETRANGE {key} {offset} ab")
        for offset in (2 ** 32, INT64_MAX):
            for form in ("SETBIT k {} 1", "GETBIT k {}", "BITFIELD k SET i64 {} 1", "BITFIELD_RO k GET i1 #{}"):
                assert "out of range" in c.ask(form.format(offset))
        for name in ("SORT l", "SORT_RO l", "SORT l BY nosort"):
            assert c.ask(f"{name} LIMIT 1 {INT64_MAX}") == [b"2"]
            assert c.ask(f"{name} LIMIT {INT64_MAX} {INT64_MAX}") == []
        for name in ("SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z"):
            assert "out of range" in c.ask(name, -2 ** 63)
            assert len(c.ask(name, INT64_MAX)) == 1
        for count in (-INT64_MAX, -2 ** 62 - 1):
            assert "out of range" in c.ask(f"HRANDFIELD h {count} WITHVALUES")
            assert "out of range" in c.ask(f"ZRANDMEMBER z {count} WITHSCORES")


@also_on()
def test_no_setting_allows_a_string_of_4_gb(kind):
    """Stock accepts these lengths, and would try to allocate them."""
    with server(kind, "--proto-max-bulk-len", str(INT64_MAX), "--client-query-buffer-limit", str(INT64_MAX)) as c:
        for size in (2 ** 32, 2 ** 60 - 1, INT64_MAX):
            assert "exceeds maximum" in c.ask(f"SETRANGE k {size - 1} a")
            with c.another() as sender:
                sender.socket.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % size)
                assert "invalid bulk length" in str(sender.receive())
        for line in (f"SETBIT k {2 ** 35} 1", f"BITFIELD k SET i64 {INT64_MAX} 1", f"BITFIELD k SET i64 {2 ** 35 - 9} 1"):
            assert c.ask(line).startswith("ERR"), line
        assert c.ask("DBSIZE") == 0


@everywhere
def test_the_table_of_lcs_does_not_wrap(kind):
    with server(kind) as c:
        for size in (2 ** 15 - 1, 2 ** 16 - 1, 2 ** 16):
            c.call("MSET", "a", "a" * size, "b", "b" * size)
            assert "Insufficient memory" in c.ask("LCS a b")


@everywhere
def test_a_refused_or_repeated_argument_leaves_a_valid_key(kind):
    with server(kind) as c:
        assert c.ask("MSETNX k 1 k 2") == 1
        assert c.ask("GET k") == b"2"
        for value in ("inf", "-inf", "nan"):
            assert c.ask("HINCRBYFLOAT h f", value).startswith("ERR")
            assert c.ask("EXISTS h") == 0
        c.call("HSET", "h", "f", "v")
        for line in ("HGETEX h EX 100 FIELDS", "HGETEX h PERSIST FIELDS 1", f"HGETEX h FIELDS {INT64_MAX} f"):
            assert c.ask(line).startswith("ERR")
        assert c.ask("HTTL h FIELDS 1 f") == [-1]


def deliver(c, count):
    """Makes the stream s, whose entries are all pending in the group g. Returns their IDs."""
    ids = [c.call("XADD", "s", f"{i + 1}-0", "f", "v") for i in range(count)]
    c.call("XGROUP", "CREATE", "s", "g", 0)
    c.call("XREADGROUP", "GROUP", "g", "first", "STREAMS", "s", ">")
    return ids


@everywhere
def test_xautoclaim_counts_deleted_entries_and_limits_its_count(kind):
    with server(kind) as c:
        ids = deliver(c, 30)
        c.call("XDEL", "s", *ids)
        assert c.ask("XAUTOCLAIM s g second 0 0 COUNT 1") == [ids[1], [], ids[:1]]
        for count in (2 ** 60, 2 ** 60 + 1, INT64_MAX):
            assert "COUNT must be" in c.ask("XAUTOCLAIM s g second 0 0 COUNT", count)
        assert c.ask("XAUTOCLAIM s g second 0 0 COUNT 1000") == [b"0-0", [], ids[1:]]


@everywhere
def test_deleting_the_first_entry_of_a_stream_leaks_nothing(kind):
    def used_after(rounds):
        for _ in range(rounds):
            c.send(*[["XADD", "s", "MAXLEN", 2, "*", "f", "v"]] * 200)
            c.call("XDEL", "s", [c.receive() for _ in range(200)][-2])
        return c.number("used_memory")

    with server(kind) as c:
        used_after(5)
        assert used_after(5) + 200000 > used_after(100)


@also_on("redis-8.8")
def test_stream_commands_take_many_ids(kind):
    with server(kind) as c:
        ids = deliver(c, 600)
        assert c.ask("XCLAIM s g second 0", *ids, "JUSTID") == ids
        assert c.ask("XACKDEL s g IDS 300", *ids[:300]) == [1] * 300
        assert c.ask("XDELEX s IDS 300", *ids[300:]) == [1] * 300
        assert c.ask("XACK s g", *ids) == 300


@everywhere
def test_patterns_take_neither_exponential_time_nor_stack(kind):
    with server(kind) as c:
        for pattern, name in (("a*" * 40 + "b", "a" * 100), ("*?" * 200000 + "b", "a" * 200000)):
            c.call("FLUSHALL")
            c.call("HSET", name, name, 1)
            assert c.ask("KEYS", pattern) == []
            assert c.ask("SCAN 0 MATCH", pattern)[1] == []
            assert c.ask("HSCAN", name, 0, "MATCH", pattern)[1] == []
            c.call("ACL", "SETUSER", "u", "reset", "+@all", "~" + pattern)
            assert b"no permissions" in c.ask("ACL DRYRUN u GET", name)
            with c.another() as listener:
                listener.call("PSUBSCRIBE", pattern)
                assert c.ask("PUBLISH", name, "text") == 0


@everywhere
def test_runs_beyond_the_registers_of_a_hyperloglog_are_refused(kind):
    header, all_zero, four_set = b"HYLL\x01" + bytes(10) + b"\x80", b"\x7f\xff", b"\x83"
    with server(kind) as c:
        for runs in (1, 2 ** 17, 2 ** 18):  # of 2^14 registers, so that the sum reaches 2^31 and 2^32
            c.call("SET", "h", header + all_zero * runs + four_set)
            for line in ("PFCOUNT h", "PFCOUNT h other", "PFMERGE other h", "PFDEBUG TODENSE h"):
                assert c.ask(line).startswith("INVALIDOBJ"), (runs, line)


@everywhere
def test_all_keys_of_a_long_command_are_found(kind):
    keys = [b"own%d" % i for i in range(600)]
    with server(kind) as c:
        c.call("ACL", "SETUSER", "u", "+@all", "~own*")
        assert c.ask("COMMAND GETKEYS ZUNIONSTORE own 600", *keys) == [b"own", *keys]
        assert len(c.ask("COMMAND GETKEYSANDFLAGS PFMERGE", *keys)) == 600
        assert b"'other'" in c.ask("ACL DRYRUN u ZUNIONSTORE own 601", *keys, "other")
        for count in (-1, 2, INT32_MAX):
            assert c.ask(f"COMMAND GETKEYS ZUNION {count} a").startswith("ERR")


@everywhere
def test_a_key_rule_without_rights_is_refused(kind):
    with server(kind) as c:
        for rule in ("%~k", "%~", "%", "(%~k)", "(%)", "%X~k"):
            assert "Syntax error" in c.ask("ACL SETUSER u", rule), rule
        assert c.ask("ACL GETUSER u") is None
        assert len(c.ask("ACL LIST")) == 1


@everywhere
def test_sort_ro_reads_only_permitted_keys(kind):
    with server(kind) as c:
        for line in ("RPUSH own 1", "RPUSH other 1", "SET other1 v", "ACL SETUSER u on nopass +@all ~own", "AUTH u x"):
            c.call(*line.split())
        assert c.ask("SORT_RO own") == [b"1"]
        assert c.ask("SORT_RO other").startswith("NOPERM")
        for option in ("BY", "GET"):
            assert "insufficient ACL" in c.ask(f"SORT_RO own {option} other*")


@also_on()
def test_repeated_options_and_names_like_options_hide_no_key(kind):
    """Stock has these fixes from Redis 8.8.2 and Valkey 9.1.2 on."""
    stores = ("STORE own STORE other", "STOREDIST own STOREDIST other", "STORE own STOREDIST own ASC STORE other",
              "STORE STORE STORE other")
    denied = ("SORT own STORE own STORE other", "SORT own STORE BY STORE other", "SORT own BY STORE STORE other",
              *(f"GEORADIUS own 0 0 1 km {options}" for options in stores),
              *(f"GEORADIUSBYMEMBER own STORE 1 km {options}" for options in stores),
              "XREADGROUP GROUP STREAMS own STREAMS other >", "XREADGROUP NOACK GROUP own STREAMS STREAMS other >",
              "XREAD COUNT 1 STREAMS STREAMS other 0 0", "HGETEX shown PXAT 1 FIELDS 1 f",
              "COPY own own DB 0 DB 1", "COPY own own REPLACE DB 1", "MOVE own 1")
    with server(kind) as c:
        c.call(*"ACL SETUSER u on nopass +@all db=0 ~own ~STORE ~BY ~STREAMS %R~shown".split())
        c.call("AUTH", "u", "x")
        assert c.ask("GEORADIUS own 0 0 1 km STORE own STORE STORE") == 0
        for line in denied:
            assert str(c.ask(line)).startswith("NOPERM"), line


@also_on()
def test_a_negative_number_of_fields_is_refused(kind):
    """Stock has the fix from Valkey 9.1.5 on."""
    with server(kind) as c:
        for fields in (f"{-INT64_MAX - 1}", f"{-INT64_MAX - 1} f v", f"{-INT64_MAX} f v"):
            assert c.ask(f"HSETEX k FNX EX 100 FIELDS {fields}").startswith("ERR")
        assert c.ask("EXISTS k") == 0


@also_on()
def test_a_function_cannot_change_the_role_of_its_node(kind):
    library = "#!lua name=l\nredis.register_function('f', function() return redis.call('cluster', 'replicate', 'no', 'one') end)"
    with server(kind, "--cluster-enabled", "yes") as c:
        c.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: b"cluster_state:ok" in c.call("CLUSTER", "INFO"), "the cluster is up")
        c.call("FUNCTION", "LOAD", library)
        assert "not supported inside a script" in c.ask("FCALL f 0")
        assert len(c.ask("FUNCTION LIST")) == 1


@also_on()
def test_a_deleted_user_gains_no_rights_in_its_transaction(kind):
    """Stock has the fix from Redis 8.8.6 on."""
    with server(kind) as c, c.another() as user:
        c.call("ACL", "SETUSER", "u", "on", "nopass", "+@all", "~own")
        user.call("AUTH", "u", "x")
        user.send(["MULTI"], ["ACL", "DELUSER", "u"], ["EVAL", "redis.call('set', 'other', 1)", 0], ["EXEC"])
        wait_until(lambda: c.ask("ACL USERS") == [b"default"], "the user is deleted")
        assert c.ask("EXISTS other") == 0
