/* app/db/exec/stats/log_kind.h - the logs of COMMANDLOG. SLOWLOG shows the first. */
#pragma once

enum log_kind { LOG_SLOW, LOG_LARGE_REQUEST, LOG_LARGE_REPLY, LOG_STALL, LOG_KINDS };
