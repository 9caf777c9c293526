"""COMMAND LIST, CONFIG GET * and the fields of INFO beside redis-server 7.0's: every name that only one of them has is here, with a reason.

A name without one fails, and so does one that both have by now.
"""
from lab import NODE_IP, PORT, Cluster, Node, RedisServer, check
from lab.resp import Connection

COMMANDS: dict[str, str] = {}  # reason: commands that only a redis-server has, for good
NEWER = {  # reason: commands that redis-server got after 7.0
    "what clients of today ask for": "client|no-touch client|setinfo cluster|myshardid waitaof",
    "what replicas of Valkey 8.1 and 9 are sent, and their clients ask for": "delifeq msetex",
    "the same for Redis 8": "delex digest increx xackdel xcfgset xdelex xidmprecord xnack",
    "atomic slot migration":
        "cluster|cancelslotmigrations cluster|getslotmigrations cluster|migrateslots cluster|migration "
        "cluster|syncslots trimslots",
    "statistics of each slot": "cluster|slot-stats",
    "commands of Valkey 8 and 9":
        "client|capa client|import-source script|show commandlog commandlog|get commandlog|help commandlog|len commandlog|reset "
        "clusterscan cluster|flushslot",
    "hash fields that expire":
        "hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl",
}
DIRECTIVES = {  # reason: directives that no stock server has
    "Valkey has it, but CONFIG GET * hides it": "cluster-message-gossip-perc",
    "Valkey and Redis store the TTLs of hash fields differently": "rdb-field-ttl-format",
    "files stay readable for Redis 7.0 by default": "rdb-set-listpacks",
    "files of a server with modules can be loaded without them": "rdb-skip-module-aux",
    "a restarted primary lets its replica take over": "cluster-restart-handover",
    "membership of the bus is no login": "cluster-secret-rights",
    "no acknowledged write is lost": "min-sync-replicas sync-census sync-eligible sync-replication",
    "simple scripts can run without Lua": "short-script-interpreter",
    "TLS 1.3 records can be encrypted without libssl": "tls-records",
    "programs rely on EVALSHA after EVAL, as with Redis 7.0": "eval-cache-size",
    "the node's memory is fixed, and malloc() is not": "memory-overdraft",
    "replies may leave before the append-only file is written": "aof-write-before-reply",
    "one file describes a node": "eal-args",
    "the network is ours": "device gateway idle-mode interface ip mtu net-impair net-source-max profile profile-dir queues rx-mbufs vlan xdp-mode",
    "cluster clients reach the lcore of a slot": "lcore-ports",
    "released, and still accepted without effect": "pipeline-order",
    "the cluster, faster": "cluster-fast-election cluster-fast-suspicion cluster-nodes-max cluster-ping-interval cluster-self-fencing",
    "a failover need not wait for the node timeout": "cluster-quick-election cluster-shard-timeout",
    "no kernel resets the connections of a node that has ended": "keeper-timeout",
}
FIELDS: dict[str, str] = {}  # reason: fields that only a redis-server has
OUR_SECTIONS = ("Cluster", "Dpdk")  # fields of ours beside cluster_enabled
OUR_FIELDS = {
    "clients that were cut off, as Redis 7.4 counts them":
        "client_query_buffer_limit_disconnections client_output_buffer_limit_disconnections",
    "work that was dropped for lack of memory, where a stock node aborts": "keyspace_events_dropped slave_expires_dropped",
    "the node's memory is fixed, and malloc() is not": "mem_capacity mem_overdraft_size mem_overdraft_used",
    "a turn has a budget of work": "stalls turn_units_budget turn_units_peak",
    "simple scripts can run without Lua": "short_script_fallbacks short_script_runs",
    "denials by ACL, as Redis 7.2 counts them":
        "acl_access_denied_auth acl_access_denied_channel acl_access_denied_cmd acl_access_denied_key",
    "denials of databases and the expiry of certificates, as Valkey 9.1 shows them":
        "acl_access_denied_db tls_ca_cert_expires_in_seconds tls_ca_cert_serial tls_client_cert_expires_in_seconds "
        "tls_client_cert_serial tls_server_cert_expires_in_seconds tls_server_cert_serial",
    "clients choose a replica by it, as in Valkey 8.1": "availability_zone",
    "fields of Redis 7.4 and Valkey 8":
        "evicted_scripts pubsub_clients total_blocking_keys total_blocking_keys_on_nokey total_watched_keys watching_clients",
    "fields that Redis 8.8 and Valkey 9.1 both have":
        "acl_access_denied_tls_cert allocator_muzzy eventloop_cycles eventloop_duration_cmd_sum "
        "eventloop_duration_sum instantaneous_eventloop_cycles_per_sec listener0 "
        "instantaneous_eventloop_duration_usec io_threaded_total_prefetch_batches "
        "io_threaded_total_prefetch_entries mem_overhead_db_hashtable_rehashing",
    "pauses, as Valkey 8.1 shows them": "paused_actions paused_reason paused_timeout_milliseconds",
    "the version that is ours": "pollis_version",
    "hash fields that expire, as Valkey 9 and Redis 7.4 count them": "expired_fields expired_subkeys",
    "what a stock node tells in its log only: empty collections in old files": "rdb_empty_keys_skipped",
    "why replicas were cut off: a stock node tells it in its log only":
        "replica_cut_backlog replica_cut_history replica_cut_no_room replica_cut_output_limit replica_cut_replaced "
        "replica_cut_silent replica_cut_snapshot",
    "why a replica needed a full sync: a stock node tells it in its log only":
        "sync_full_anew sync_full_other_history sync_full_beyond_second sync_full_no_backlog "
        "sync_full_newer_commands replica_cut_newer_commands",
    "why links to the primary ended: likewise": " ".join(f"master_link_end_{name}" for name in (
        "auth_refused bad_library bad_snapshot bad_stream bad_value closed disk_full killed "
        "long_command long_line no_address no_answer no_history no_mbuf no_memory no_snapshot "
        "other_database auth_needed eligibility not_in_mode old_epoch other_node "
        "other_history other_type ping_refused psync_refused read_failed select short_snapshot "
        "silent snapshot_failed unknown_command unreachable write_failed write_refused wrong_mark ").split()),
    "about replicas: how many found no place, and how often all had to begin anew for lack of memory":
        "replicas_refused histories_broken",
}
WITH_OPTIONS_OF_VALKEY = """bgsave bitcount client|kill client|list cluster|replicate
    cluster|setslot cluster|syncslots geosearch geosearchstore hsetex shutdown zscan"""
PER_COMMAND = ("cmdstat_", "latency_percentiles_usec_", "errorstat_")  # of what was called


def names(reasons):
    return {name for line in reasons.values() for name in line.split()}


def inventory(lab, who):
    fields = {}
    section = None
    for line in lab.cli(who, "INFO", "everything").splitlines():
        section = line[2:].strip() if line.startswith("# ") else section
        if ":" in line and not line.startswith(PER_COMMAND):
            fields[line.split(":")[0]] = section
    return {"cmds": lab.cli(who, "COMMAND", "LIST").split(), "conf": lab.cli(who, "CONFIG", "GET", "*").splitlines()[::2], "info": fields}


def compare(ours, theirs):
    """What differs and is not in a list above, and what is in a list and does not differ."""
    absent = names(COMMANDS) - set(ours["cmds"])  # as are their subcommands
    commands = {name for name in theirs["cmds"] if "|" not in name or name.partition("|")[0] not in absent}
    fields = {name for name, section in ours["info"].items() if section not in OUR_SECTIONS}
    for what, have, missing, extra in (
            ("command", (set(ours["cmds"]), commands), names(COMMANDS), names(NEWER)),
            ("directive", (set(ours["conf"]), set(theirs["conf"])), set(), names(DIRECTIVES)),
            ("field of INFO", (fields, set(theirs["info"]) - {"cluster_enabled"}), names(FIELDS), names(OUR_FIELDS))):
        mine, stock = have
        yield from (f"{what} {name}: redis-server has it" for name in sorted(stock - mine - missing))
        yield from (f"{what} {name}: only we have it" for name in sorted(mine - stock - extra))
        yield from (f"{what} {name}: both have it by now" for name in sorted(missing & mine))
        yield from (f"{what} {name}: no such difference" for name in sorted((missing - stock) | (extra - mine)))


def test_renamed_fields_keep_their_earlier_names():
    aliases = {"remote_calls_sent": "parcels_sent", "evicted_half_open": "evicted_strangers",
               "control_stalls": "control_naps",
               "control_longest_stall_us": "control_longest_nap_us"}
    with Cluster(1) as lab:
        lines = lab.cli(1, "INFO", "cluster", "dpdk").splitlines()
    fields = dict(line.split(":", 1) for line in lines if ":" in line)
    for name, alias in aliases.items():
        check(name in fields and alias in fields, f"{name} or {alias} is missing")
    check(fields["remote_calls_sent"] == fields["parcels_sent"], fields)


def test_every_difference_from_redis_server_has_a_reason(tmp_path):
    with Cluster(1, stock=1) as lab:
        ours, theirs = inventory(lab, 1), inventory(lab, "r1")
    for version in ("redis-8.8", "valkey-9.1"):
        with RedisServer(str(tmp_path), version=version) as newer:
            theirs["conf"] += set(newer.config_get("*")) & set(ours["conf"])
    faults = list(compare(ours, theirs))
    check(not faults, "\n".join(faults))
    print(f"inventory: {len(ours['cmds'])} commands, {len(ours['conf'])} directives, {len(ours['info'])} fields of INFO; every difference has its reason")


def as_map(items):
    return dict(zip(items[::2], items[1::2]))


def all_docs(client):
    docs = {name: as_map(fields) for name, fields in as_map(client.call("COMMAND", "DOCS")).items()}
    for fields in list(docs.values()):
        docs |= {name: as_map(more) for name, more in as_map(fields.get(b"subcommands", [])).items()}
    return docs


def shape(fields):
    """The arguments of a command or group, without their names."""
    return [(argument[b"type"], argument.get(b"token", b"").upper(), argument.get(b"flags"), shape(argument))
            for argument in map(as_map, fields.get(b"arguments", []))]


def test_command_docs_and_the_reported_version_agree_with_redis(tmp_path):
    with Node(), RedisServer(str(tmp_path), version="redis-8.8") as stock, \
            Connection(("127.0.0.1", int(stock.config_get("port")["port"]))) as redis, \
            Connection((NODE_IP, PORT)) as node:
        ours, theirs = all_docs(node), all_docs(redis)
        version = as_map(node.call("HELLO"))[b"version"]
        assert b"redis_version:%s\r" % version in node.call("INFO")
    assert [name for name, docs in theirs.items()
            if name not in ours and b"module" not in docs and docs[b"since"] <= version] == []
    differ = {name.decode() for name in ours.keys() & theirs.keys()
              if shape(ours[name]) != shape(theirs[name])}
    assert differ == set(WITH_OPTIONS_OF_VALKEY.split())
