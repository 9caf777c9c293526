/* app/db/exec/stats/timing.c - times calls with as few readings of the clock as possible. */
#include "app/db/exec/stats/timing.h"

#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/number.h"

#define TOGETHER  UINT64_MAX /* from timing_begin(): timed with its neighbours */
#define FRAME_MAX 32u        /* bytes of RESP around an argument */

void
timing_config_changed(struct server *server)
{
	const struct config *config = &server->config; /* -1 turns a log off, and is huge here */
	server->timing.times_each_call =
		(uint64_t)config->slowlog_log_slower_than < TIMING_TOGETHER_US ||
		(uint64_t)config->large_request_bytes < TIMING_TOGETHER_BYTES ||
		(uint64_t)config->large_reply_bytes < TIMING_TOGETHER_BYTES;
}

void
timing_note(struct server *server, const struct call *call, uint32_t count, uint64_t ticks)
{
	unsigned row = call_row(server, call), flags = call->command->flags;
	int64_t limit_us = server->config.slowlog_log_slower_than;
	server->counters.commands += count;
	server->stats.commands[row].calls += count;
	server->stats.commands[row].ticks += ticks;
	if (server->hooks.process.ticks == NULL)
		return;
	if (server->config.latency_tracking)
		latency_count(&server->stats.histograms[row], count, ticks / count);
	latency_note_ticks(server, flags & COMMAND_FAST ? LATENCY_FAST_COMMAND : LATENCY_COMMAND,
			   ticks);
	if (limit_us >= 0 && (flags & COMMAND_SKIP_SLOWLOG) == 0 &&
	    (unsigned __int128)(uint64_t)limit_us * server->hooks.process.ticks_per_us <= ticks)
		slowlog_note(server, LOG_SLOW, call, ticks / server->hooks.process.ticks_per_us);
}

/*
 * Brief calls reach SLOWLOG's threshold only if the thread was preempted. The last call is then
 * logged in place of the one that was hit.
 */
static NOINLINE void
end_together(struct server *server)
{
	struct timing *t = &server->timing;
	uint64_t now = server_ticks(server);
	timing_note(server, t->last, t->count, now - t->ticks);
	turn_mark_call(server, t->last, now - t->ticks, now);
	t->ticks = now;
	t->count = 0;
}

/* Other options of SET read the old value. Only those for a TTL begin with E or P. */
static ALWAYS_INLINE bool
is_brief_with_ttl(const struct call *call)
{
	const struct span *argv = call->argv;
	return call->argc == TIMING_BRIEF_WORDS + 2 && argv[3].len > 0 &&
	       ((argv[3].at[0] | 0x20) == 'e' || (argv[3].at[0] | 0x20) == 'p') &&
	       (argv[3].len | argv[4].len) < FRAME_MAX &&
	       (argv[2].len | call->key.len) <= TIMING_BRIEF_BYTES;
}

static ALWAYS_INLINE bool
is_brief(const struct timing *t, const struct call *call)
{
	return call->grouped && (call->command->traits & TRAIT_BRIEF) != 0 && !t->times_each_call &&
	       (__builtin_expect(call->argc <= TIMING_BRIEF_WORDS, true)
			? (call->argv[call->argc - 1].len | call->key.len) <= TIMING_BRIEF_BYTES
			: is_brief_with_ttl(call));
}

ALWAYS_INLINE struct timing_start
timing_begin(struct server *server, const struct call *call, const struct resp_writer *w)
{
	struct timing *t = &server->timing;
	bool brief = is_brief(t, call);
	const char *outer = t->running;
	t->running = call->command->name;
	if (__builtin_expect(t->count > 0 && (!brief || t->last->command != call->command), false))
		end_together(server);
	if (__builtin_expect(call->grouped && t->ticks == 0, false))
		t->ticks = server_ticks(server);
	if (__builtin_expect(brief, true))
		return (struct timing_start){.ticks = TOGETHER, .outer = outer};
	return (struct timing_start){call->grouped ? t->ticks : server_ticks(server),
				     resp_position(w), outer};
}

void
timing_begin_early(struct server *server, const struct call *call)
{
	server->timing.running = timing_begin(server, call, &(struct resp_writer){0}).outer;
}

const char *const *
timing_running(const struct server *server)
{
	return &server->timing.running;
}

/* Returns the size of a RESP header with this number. */
static uint64_t
header_size(uint64_t number)
{
	char digits[NUMBER_SIZE_MAX];
	return 1 + number_format_unsigned(number, digits) + 2;
}

uint64_t
timing_request_size(const struct call *call)
{
	uint64_t size = header_size(call->argc);
	for (uint32_t i = 0; i < call->argc; i++)
		size += header_size(call->argv[i].len) + call->argv[i].len + 2;
	return size;
}

/* A script's commands have no request. */
static NOINLINE void
log_sizes(struct server *server, const struct call *call, uint64_t reply)
{
	if (call->command->flags & COMMAND_SKIP_SLOWLOG)
		return;
	uint64_t request = timing_request_size(call);
	if (request >= (uint64_t)server->config.large_request_bytes &&
	    !(call->session->flags & SESSION_SCRIPT))
		slowlog_note(server, LOG_LARGE_REQUEST, call, request);
	if (reply <= INT64_MAX && reply >= (uint64_t)server->config.large_reply_bytes)
		slowlog_note(server, LOG_LARGE_REPLY, call, reply);
}

static inline void
note_sizes(struct server *server, const struct call *call, uint64_t reply)
{
	uint64_t request_max = (call->argc + UINT64_C(1)) * FRAME_MAX;
	for (uint32_t i = 0; i < call->argc; i++)
		request_max += call->argv[i].len;
	if (request_max >= (uint64_t)server->config.large_request_bytes ||
	    reply >= (uint64_t)server->config.large_reply_bytes)
		log_sizes(server, call, reply);
}

void
timing_note_blob(struct server *server, const struct call *call, uint64_t len)
{
	if (is_brief(&server->timing, call))
		note_sizes(server, call, header_size(len) + len + 2);
}

/* Such a call is counted when it is answered. */
static bool
has_blocked(const struct call *call)
{
	const struct blocked_client *t = call->blocked_client;
	return t != NULL && t->ready == 0 && t->waits;
}

ALWAYS_INLINE void
timing_end(struct server *server, const struct call *call, const struct resp_writer *w,
	   struct timing_start start)
{
	struct timing *t = &server->timing;
	t->running = start.outer;
	if (__builtin_expect(start.ticks == TOGETHER, true)) {
		t->last = call;
		t->count++;
		return;
	}
	uint64_t now = server_ticks(server), took = now - start.ticks;
	uint64_t reply = resp_position(w) - start.position;
	turn_mark_call(server, call, took, now);
	if (t->ticks != 0)
		t->ticks = now;
	if (server->gathered != NULL) { /* the other servers' shares count too */
		took += server->gathered->ticks;
		reply = server->gathered->bytes > 0 ? server->gathered->bytes : reply;
	}
	if (has_blocked(call))
		return;
	timing_note(server, call, 1, took);
	note_sizes(server, call, reply);
}

void
call_end_group(struct server *server)
{
	if (server->timing.count > 0)
		end_together(server);
	server->timing.ticks = 0;
}
