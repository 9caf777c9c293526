/* app/db/exec/stats/slowlog.h - the commands of one lcore that took too long, or had a large
 * request or reply, newest first (SLOWLOG, COMMANDLOG).
 *
 *     timing.c --> slowlog_note() --> entry -> entry -> ... -> oldest, dropped at the log's limit
 *
 * - An entry holds copies: at most SLOWLOG_ARGS_MAX words of SLOWLOG_WORD_MAX
 *   bytes, in one piece of memory.
 * - Without memory the command is not logged.
 * - Ids count the entries of one kind in the whole node.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/exec/stats/log_kind.h"
#include "app/db/exec/table/command_row.h"
#include "proto/base/span.h"

#define SLOWLOG_ARGS_MAX 32u
#define SLOWLOG_WORD_MAX 128u
#define STALL_LOG_MAX    64 /* entries */

struct server;
struct call;

struct slow_entry {
	TAILQ_ENTRY(slow_entry) link;
	_Atomic uint32_t references; /* of its log, and of gathers; any server may free it */
	uint64_t id, unix_s;
	uint64_t value; /* microseconds or bytes */
	size_t size;    /* of this allocation */
	uint32_t argc;
	struct span argv[SLOWLOG_ARGS_MAX], address, name; /* these point into bytes */
	uint8_t bytes[];
};

struct slowlog {
	TAILQ_HEAD(slow_entries, slow_entry) entries;
	uint64_t count;
};

void slowlog_init(struct server *server);
/* Logs the call. The caller has compared value with the log's threshold. */
void slowlog_note(struct server *server, enum log_kind kind, const struct call *call,
		  uint64_t value);
/* Logs what no client has sent. The words must be within the limits of an entry. */
void slowlog_note_event(struct server *server, enum log_kind kind, const struct span *argv,
			uint32_t argc, uint64_t value);
void slowlog_free(struct server *server);

/* The scope_of() of SLOWLOG, COMMANDLOG and LATENCY. */
enum command_scope log_scope(const struct server *server, const struct call *call);
