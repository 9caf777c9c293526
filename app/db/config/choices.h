/* app/db/config/choices.h - the values of directives that take one of a few words. Their rows in
 * config_table.c say which word stands for which value. Those of TLS are in tls_values.h. */
#pragma once

enum xdp_mode { XDP_MODE_AUTO, XDP_MODE_NATIVE, XDP_MODE_GENERIC };

/* enable-debug-command and enable-protected-configs: no, yes, local */
enum enabled_for { ENABLED_FOR_NONE, ENABLED_FOR_ALL, ENABLED_FOR_LOCAL };
enum pubsub_default { PUBSUB_RESET_CHANNELS, PUBSUB_ALL_CHANNELS };

enum supervised { SUPERVISED_NO, SUPERVISED_UPSTART, SUPERVISED_SYSTEMD, SUPERVISED_AUTO };
enum log_level { LEVEL_DEBUG, LEVEL_VERBOSE, LEVEL_NOTICE, LEVEL_WARNING, LEVEL_NOTHING };
enum log_format { LOG_LEGACY, LOG_LOGFMT, LOG_JSON };
enum log_time { LOG_TIME_LEGACY, LOG_TIME_ISO8601, LOG_TIME_MILLISECONDS };

enum field_ttl_format { FIELD_TTL_AUTO, FIELD_TTL_VALKEY, FIELD_TTL_REDIS };
enum aof_policy { AOF_SYNC_EVERYSEC, AOF_SYNC_ALWAYS, AOF_SYNC_NO }; /* appendfsync */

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
