/* app/db/config/choices.h - the choices of directives for code that does not see struct config.
 * The others are in config_values.h and tls_values.h. */
#pragma once

enum xdp_mode { XDP_MODE_AUTO, XDP_MODE_NATIVE, XDP_MODE_GENERIC };

/* enable-debug-command and enable-protected-configs: no, yes, local */
enum enabled_for { ENABLED_FOR_NONE, ENABLED_FOR_ALL, ENABLED_FOR_LOCAL };

enum supervised { SUPERVISED_NO, SUPERVISED_UPSTART, SUPERVISED_SYSTEMD, SUPERVISED_AUTO };
enum log_level { LEVEL_DEBUG, LEVEL_VERBOSE, LEVEL_NOTICE, LEVEL_WARNING, LEVEL_NOTHING };
enum log_format { LOG_LEGACY, LOG_LOGFMT, LOG_JSON };
enum log_time { LOG_TIME_LEGACY, LOG_TIME_ISO8601, LOG_TIME_MILLISECONDS };

enum aof_policy { AOF_SYNC_EVERYSEC, AOF_SYNC_ALWAYS, AOF_SYNC_NO }; /* appendfsync */
