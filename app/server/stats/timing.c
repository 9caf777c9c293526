/* app/server/stats/timing.c - times calls with as few readings of the clock as possible. */
#include "app/server/stats/timing.h"

#include "app/server/server_internal.h"
#include "proto/base/compiler.h"

#define TOGETHER UINT64_MAX /* from timing_begin(): timed with its neighbours */

void
timing_config_changed(struct server *server)
{
	int64_t limit_us = server->config.slowlog_log_slower_than;
	server->timing.times_each_call = limit_us >= 0 && limit_us < TIMING_TOGETHER_US;
}

void
timing_note(struct server *server, const struct call *call, uint32_t count, uint64_t ticks)
{
	unsigned row = call_row(server, call), flags = call->command->flags;
	int64_t limit_us = server->config.slowlog_log_slower_than;
	server->counters.commands += count;
	server->stats[row].calls += count;
	server->stats[row].ticks += ticks;
	if (server->hooks.ticks == NULL)
		return;
	if (server->config.latency_tracking)
		latency_count(&server->histograms[row], count, ticks / count);
	latency_note_ticks(server, flags & COMMAND_FAST ? LATENCY_FAST_COMMAND : LATENCY_COMMAND,
			   ticks);
	if (limit_us >= 0 && (flags & COMMAND_SKIP_SLOWLOG) == 0 &&
	    (unsigned __int128)(uint64_t)limit_us * server->hooks.ticks_per_us <= ticks)
		slowlog_note(server, call, ticks / server->hooks.ticks_per_us);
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
	t->ticks = now;
	t->count = 0;
}

static bool
is_brief(const struct timing *t, const struct call *call)
{
	return call->grouped && (call->command->traits & TRAIT_BRIEF) != 0 && !t->times_each_call &&
	       call->argc <= TIMING_BRIEF_WORDS &&
	       call->argv[call->argc - 1].len <= TIMING_BRIEF_BYTES;
}

ALWAYS_INLINE uint64_t
timing_begin(struct server *server, const struct call *call)
{
	struct timing *t = &server->timing;
	bool brief = is_brief(t, call);
	if (t->count > 0 && (!brief || t->last->command != call->command))
		end_together(server);
	if (call->grouped && t->ticks == 0)
		t->ticks = server_ticks(server);
	if (brief)
		return TOGETHER;
	return call->grouped ? t->ticks : server_ticks(server);
}

/* Such a call is counted when it is answered. */
static bool
has_blocked(const struct call *call)
{
	const struct blocked_client *t = call->blocked_client;
	return t != NULL && t->ready == 0 && t->waits;
}

ALWAYS_INLINE void
timing_end(struct server *server, const struct call *call, uint64_t begun)
{
	struct timing *t = &server->timing;
	if (begun == TOGETHER) {
		t->last = call;
		t->count++;
		return;
	}
	uint64_t now = server_ticks(server), took = now - begun;
	if (t->ticks != 0)
		t->ticks = now;
	if (server->gathered != NULL) /* the other members' shares count too */
		took += server->gathered->ticks;
	if (!has_blocked(call))
		timing_note(server, call, 1, took);
}

void
call_end_group(struct server *server)
{
	if (server->timing.count > 0)
		end_together(server);
	server->timing.ticks = 0;
}
