/* app/server/stats/slowlog.h - the commands of one lcore that took too long, newest first
 * (SLOWLOG).
 *
 *     timing_note() --ticks--> slowlog_note() --> entry -> entry -> ... ->
 *         oldest, dropped behind slowlog-max-len
 *
 * L1  An entry holds copies: at most SLOWLOG_ARGS_MAX words of SLOWLOG_WORD_MAX
 *     bytes, in one piece of memory.
 * L2  Without memory the command is not logged.
 * L3  Ids count the entries of the whole node.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/server/handler.h"
#include "proto/base/span.h"

#define SLOWLOG_ARGS_MAX 32u
#define SLOWLOG_WORD_MAX 128u

struct server;
struct call;

struct slow_entry {
	TAILQ_ENTRY(slow_entry) link;
	uint64_t id, at_us, unix_s, duration_us;
	size_t size; /* of this allocation */
	uint32_t argc;
	struct span argv[SLOWLOG_ARGS_MAX], address, name; /* these point into bytes */
	uint8_t bytes[];
};

struct slowlog {
	TAILQ_HEAD(slow_entries, slow_entry) entries;
	uint64_t count;
};

void slowlog_init(struct slowlog *log);
/* Logs the call. The caller has compared duration_us with slowlog-log-slower-than. */
void slowlog_note(struct server *server, const struct call *call, uint64_t duration_us);
void slowlog_clear(struct server *server);

HANDLER(slowlog);
