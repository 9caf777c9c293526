/* app/db/config/config_values.h - the values of all directives. config.h sets and shows them. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/config/choices.h"
#include "app/db/config/replica_set.h"
#include "app/db/config/save_points.h"
#include "app/db/config/tls_values.h"
#include "app/db/store/evict.h"
#include "proto/base/networks.h"
#include "proto/base/span.h"

/* These are buffer sizes, including the terminating zero. */
#define CONFIG_FILE_PATH_MAX 512  /* of the file itself */
#define CONFIG_TEXT_MAX      256  /* value of a text directive */
#define CONFIG_WORD_MAX      24   /* one word of a value */
#define CONFIG_VALUE_MAX     1024 /* any value */
#define CONFIG_ERROR_MAX     160
#define CONFIG_WARNING_MAX   320

/* The options of SHUTDOWN and of shutdown-on-sigterm. */
enum shutdown_word {
	SHUTDOWN_SAVE = 1,
	SHUTDOWN_NOSAVE = 2,
	SHUTDOWN_NOW = 4,   /* do not wait for replicas that lag */
	SHUTDOWN_FORCE = 8, /* exit even if the RDB file cannot be written */
	SHUTDOWN_ABORT = 16,
	SHUTDOWN_SAFE = 32,     /* refuse to shut down a primary that has slots */
	SHUTDOWN_FAILOVER = 64, /* ask a replica that is in sync to take over */
	SHUTDOWN_RESTART = 128, /* DEBUG RESTART: start the program again afterwards */
};

/* The choices of directives. Their rows in config_table.c say which word stands for which. */
enum idle_mode { IDLE_BUSY, IDLE_ADAPTIVE };
enum pubsub_default { PUBSUB_RESET_CHANNELS, PUBSUB_ALL_CHANNELS };
enum field_ttl_format { FIELD_TTL_AUTO, FIELD_TTL_VALKEY, FIELD_TTL_REDIS };
enum diskless_load {
	DISKLESS_DISABLED,
	DISKLESS_ON_EMPTY_DB,
	DISKLESS_SWAPDB,
	DISKLESS_FLUSH_BEFORE_LOAD,
	DISKLESS_FLUSHDB
};
enum propagation_error { PROPAGATION_IGNORE, PROPAGATION_PANIC, PROPAGATION_PANIC_ON_REPLICAS };
enum preferred_endpoint { PREFER_IP, PREFER_HOSTNAME, PREFER_UNKNOWN_ENDPOINT };
enum config_save { CONFIG_SAVE_BEST_EFFORT, CONFIG_SAVE_SYNC };
enum secret_rights { SECRET_RIGHTS_NONE, SECRET_RIGHTS_MIGRATION, SECRET_RIGHTS_ALL };

/* Where a directive was written. */
struct config_place {
	uint16_t file; /* as the caller numbers its files, from 1; 0: the command line */
	uint32_t line;
};

/* A password, or text that contains some. Its bytes are on libc's heap, and belong to
 * the struct config. */
struct config_secret {
	uint8_t *at;
	size_t len; /* 0: there is no password */
};

struct span config_secret_bytes(const struct config_secret *secret);
/* Replaces the bytes by a copy of value. Returns false, and keeps them, if there is no memory. */
bool config_secret_set(struct config_secret *secret, struct span value);
/* Appends room for more bytes and returns it, or NULL without memory. */
uint8_t *config_secret_extend(struct config_secret *secret, size_t more);

/* Whether the default user has a password. Until the users are set up, requirepass tells. */
enum version_check { VERSION_CHECK_STRICT, VERSION_CHECK_RELAXED };
enum no_failover { NO_FAILOVER_NO, NO_FAILOVER_YES, NO_FAILOVER_IF_EMPTY };
enum default_user { DEFAULT_BY_REQUIREPASS, DEFAULT_NOPASS, DEFAULT_PASSWORD };

struct config { /* directives that no code reads are only kept as texts, in entries */
	/* network */
	/* The addresses, separated by blanks: see app/sys/process/bind.h. */
	char bind[CONFIG_TEXT_MAX];
	char bind_source_addr[CONFIG_TEXT_MAX]; /* empty: the kernel chooses */
	uint16_t port, tls_port;                /* 0: none */
	uint16_t lcore_port; /* of the first data lcore, the others follow; 0: they have none */
	struct networks networks; /* the directives ip and gateway */
	char unixsocket[CONFIG_TEXT_MAX], unixsocketgroup[CONFIG_TEXT_MAX]; /* empty: none */
	uint16_t unixsocketperm;
	uint32_t maxclients;
	uint32_t maxclients_at_start; /* the node has memory for so many; 0 until CONFIG SET */
	uint32_t timeout_s, tcp_keepalive_s, tcp_backlog, socket_mark_id;
	char interface[CONFIG_TEXT_MAX]; /* the kernel's, which the node shares; empty: none */
	enum xdp_mode xdp_mode;
	char device[CONFIG_TEXT_MAX]; /* EAL's name of the port; empty: the first one */
	uint16_t vlan;                /* 0: frames have no tag */
	uint32_t mtu;
	char profile[CONFIG_TEXT_MAX]; /* drivers-config/<profile>.conf; empty: by driver name */
	char profile_dir[CONFIG_TEXT_MAX]; /* empty: where the build has drivers-config/ */
	enum idle_mode idle_mode;
	bool idle_mode_set;               /* false: the profile decides */
	char net_impair[CONFIG_TEXT_MAX]; /* app/net/tcp/impair.h; empty: off */
	uint32_t net_source_max; /* connections per source address and data lcore; 0: no limit */
	uint32_t rx_mbufs;       /* 0: computed by port_plan */
	uint16_t queues;         /* 0: as many as data lcores, or what the device has */
	/* protocol */
	bool short_script_interpreter;
	uint64_t eval_cache_size;
	uint64_t proto_max_bulk_len;
	uint64_t tracking_table_max_keys; /* 0: no limit */
	uint64_t client_query_buffer_limit;
	uint64_t busy_reply_threshold_ms; /* 0: clients never get -BUSY */
	uint64_t client_output_limit;     /* hard limit of class normal; 0: none */
	uint64_t client_output_soft;      /* soft limit of class normal; 0: none */
	uint32_t client_output_soft_s;
	uint32_t notify_classes; /* notify-keyspace-events: enum notify_class */
	uint64_t pubsub_output_limit, pubsub_output_soft; /* of class pubsub; 0: none */
	uint32_t pubsub_output_soft_s;
	uint64_t replica_output_limit, replica_output_soft; /* of class replica; 0: none */
	uint32_t replica_output_soft_s; /* above the soft one for longer than this: cut off */
	/* data */
	uint32_t databases, cluster_databases; /* see config_databases() */
	uint64_t maxmemory, memory_overdraft;
	int64_t maxmemory_clients; /* bytes; if negative, percent of maxmemory */
	enum evict_policy maxmemory_policy;
	uint32_t maxmemory_samples, lfu_log_factor, lfu_decay_time;
	bool replica_ignore_maxmemory;
	uint32_t hash_max_listpack_entries, zset_max_listpack_entries, set_max_intset_entries;
	uint64_t hash_max_listpack_value, zset_max_listpack_value;
	uint64_t set_max_listpack_entries, set_max_listpack_value; /* files and OBJECT ENCODING */
	int64_t list_max_listpack_size;                            /* only OBJECT ENCODING */
	uint32_t list_compress_depth;
	bool rdb_set_listpacks;
	enum version_check rdb_version_check;
	uint64_t hll_sparse_max_bytes;
	uint64_t stream_node_max_bytes, stream_node_max_entries; /* 0: no limit */
	uint32_t stream_idmp_duration, stream_idmp_maxsize;
	uint32_t hz;
	/* security */
	struct config_secret requirepass;
	enum default_user default_user;
	char aclfile[CONFIG_TEXT_MAX];
	enum pubsub_default acl_pubsub_default;
	struct config_secret user_lines, renames; /* config_lines.h */
	/* The users in the format of an ACL file, on their way from or to a file. */
	struct config_secret users_text;
	bool protected_mode; /* config_protect_by_default() gives it its default */
	enum enabled_for enable_debug_command, enable_protected_configs;
	/* cluster; see cluster/RULES.md "Directives", and struct cluster_config for our own
	 * directives */
	bool cluster_enabled;
	struct replica_set replica_set; /* set_settings.h */
	int64_t sentinel_port;          /* -1: port + 20000; 0: none */
	uint16_t cluster_port;          /* 0: port + 10000 */
	struct service_address service_address;
	char service_name[SERVICE_NAME_MAX]; /* a word of that directive */
	char cluster_config_file[CONFIG_TEXT_MAX];
	enum config_save cluster_config_save_behavior;
	enum secret_rights cluster_secret_rights;
	uint32_t cluster_message_gossip_perc;
	char cluster_slot_stats[CONFIG_TEXT_MAX]; /* slot_metrics.h */
	/* atomic slot migration: Valkey's directives, then those of Redis */
	uint64_t slot_migration_log_max;
	int64_t slot_migration_failover_bytes; /* -1: any */
	uint64_t slot_migration_handoff_bytes, slot_migration_pause_ms, slot_migration_drain_ms;
	uint32_t slot_migration_archived_max;
	uint32_t cluster_nodes_max; /* not in Redis: the most nodes that we can know */
	uint32_t cluster_node_timeout_ms, cluster_ping_interval_ms;
	char cluster_announce_ip[CONFIG_TEXT_MAX], cluster_announce_hostname[CONFIG_TEXT_MAX];
	/* 0: the real one */
	uint16_t cluster_announce_port, cluster_announce_tls_port, cluster_announce_bus_port;
	enum preferred_endpoint cluster_preferred_endpoint_type;
	uint32_t cluster_replica_validity_factor, cluster_migration_barrier;
	bool cluster_allow_replica_migration, cluster_require_full_coverage;
	enum no_failover cluster_replica_no_failover;
	bool cluster_bus_protected, cluster_allow_reads_when_down;
	bool cluster_allow_pubsubshard_when_down;
	bool sync_replication, sync_census, sync_eligible;
	uint32_t min_sync_replicas;
	bool cluster_fast_suspicion, cluster_fast_election, cluster_self_fencing;
	bool cluster_restart_handover, cluster_quick_election;
	uint32_t cluster_replica_priority, cluster_failback_s;
	uint32_t cluster_shard_timeout_ms;   /* 0: no detector */
	uint32_t keeper_timeout_ms;          /* 0: no keeper */
	uint64_t cluster_link_sendbuf_limit; /* bytes; 0: the bus's own limit */
	char cluster_announce_human_nodename[CONFIG_TEXT_MAX];
	/* replication */
	char replicaof_host[CONFIG_TEXT_MAX]; /* outside of cluster mode: our primary */
	uint16_t replicaof_port;              /* 0: we have none */
	struct config_secret masterauth;
	char masteruser[CONFIG_TEXT_MAX];
	char probe_password[CONFIG_TEXT_MAX]; /* empty: there is no user pollis-probe */
	uint64_t repl_backlog_size;
	uint32_t repl_ping_replica_period_s, repl_timeout_s;
	uint64_t repl_backlog_ttl_s; /* 0: the backlog is kept for ever */
	bool repl_diskless_sync;
	uint32_t repl_diskless_sync_delay_s, repl_diskless_sync_max_replicas;
	char replica_announce_ip[CONFIG_TEXT_MAX]; /* empty: the connection's */
	uint16_t replica_announce_port;            /* 0: the real one */
	bool replica_read_only, replica_serve_stale_data;
	uint32_t min_replicas_to_write, min_replicas_max_lag_s;
	uint32_t replica_priority;
	bool replica_announced;
	enum diskless_load repl_diskless_load;
	enum propagation_error propagation_error_behavior;
	/* TLS */
	bool tls_replication, tls_cluster;
	struct tls_values tls;
	/* the process */
	/* EAL's arguments, separated by blanks, so that a file is enough to start a node. */
	char eal_args[CONFIG_VALUE_MAX];
	bool daemonize, set_proc_title;
	enum supervised supervised;
	char pidfile[CONFIG_TEXT_MAX], logfile[CONFIG_TEXT_MAX],
		proc_title_template[CONFIG_TEXT_MAX];
	bool syslog_enabled;
	bool crash_log_enabled;
	char syslog_ident[CONFIG_TEXT_MAX];
	int syslog_facility; /* LOG_USER, or LOG_LOCAL0 to LOG_LOCAL7 */
	/* files and logs */
	char dir[CONFIG_TEXT_MAX], dbfilename[CONFIG_TEXT_MAX];
	/* At start: where the earlier dir lines lead. A relative dir continues from there. */
	char dir_before[CONFIG_FILE_PATH_MAX];
	struct save_points save_points;
	bool stop_writes_on_bgsave_error, rdb_del_sync_files, rdb_compression, rdb_skip_module_aux;
	enum field_ttl_format rdb_field_ttl_format;
	bool appendonly, aof_load_truncated, aof_use_rdb_preamble, aof_timestamp_enabled;
	bool aof_disable_auto_gc, aof_write_before_reply, replica_ignore_disk_write_errors;
	char appendfilename[CONFIG_TEXT_MAX], appenddirname[CONFIG_TEXT_MAX];
	enum aof_policy appendfsync;
	uint32_t auto_aof_rewrite_percentage; /* 0: no automatic rewrite */
	uint64_t auto_aof_rewrite_min_size, aof_load_corrupt_tail_max_size;
	/* For tests: microseconds per key. A negative value -n means 1 microsecond per n keys. */
	int64_t key_load_delay, rdb_key_save_delay;
	uint32_t watchdog_period_ms; /* 0: stalled data lcores are not logged */
	uint32_t shutdown_timeout_s;
	unsigned shutdown_on_sigint, shutdown_on_sigterm; /* enum shutdown_word; 0: default */
	enum log_level loglevel;
	enum log_format log_format;
	enum log_time log_timestamp_format;
	char availability_zone[CONFIG_TEXT_MAX];
	bool import_mode;
	/* With these, such deletions are fed as UNLINK, which stock replicas free in a thread. */
	bool lazy_eviction, lazy_expire, lazy_server_del;
	int64_t slowlog_log_slower_than;
	int64_t slowlog_max_len, acllog_max_len;
	int64_t large_request_bytes, large_request_max_len; /* COMMANDLOG; -1 bytes: off */
	int64_t large_reply_bytes, large_reply_max_len;
	int64_t latency_monitor_threshold; /* ms; 0: off */
	bool latency_tracking;
	char latency_percentiles[CONFIG_TEXT_MAX]; /* "50 99 99.9": what INFO latencystats shows */
	char file[CONFIG_FILE_PATH_MAX];           /* what --config named, absolute; empty: none */
	uint16_t main_file; /* its number in struct config_place; later files are included ones */
	struct config_entry *entries; /* one for each directive of the table, owned by config.c */
	struct config_place place;    /* of what is being read */
	uint64_t version;             /* counts the CONFIG SET commands that have changed it */
};
