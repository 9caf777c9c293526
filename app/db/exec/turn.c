/* app/db/exec/turn.c - counts units and time. Most readings of the clock are made for other
 * purposes, and passed in. */
#include "app/db/exec/turn.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"

#define STEP_FRAMES        16u
#define STEP_FRAMES_BEHIND 2u
#define CALL_NOTED_US      10u /* a quicker call is not named as the cause of a stall */

static ALWAYS_INLINE uint64_t
units_so_far(const struct server *server)
{
	return server->turn.units + keyspace_counters(server->keys)->work;
}

ALWAYS_INLINE struct turn_share
turn_begin_share(struct server *server, uint64_t us)
{
	struct turn *t = &server->turn;
	struct turn_share outer = t->share;
	t->share = (struct turn_share){units_so_far(server) + SHARE_UNITS,
				       t->ticks + us * server->hooks.process.ticks_per_us};
	return outer;
}

ALWAYS_INLINE void
turn_end_share(struct server *server, struct turn_share outer)
{
	server->turn.share = outer;
}

ALWAYS_INLINE void
turn_begin(struct server *server, uint64_t ticks)
{
	struct turn *t = &server->turn;
	if (t->ticks != t->began_ticks)
		memset(t->phase_ticks, 0, sizeof(t->phase_ticks));
	t->began_ticks = t->ticks = ticks;
	t->began_units = units_so_far(server);
	t->ran_long_call = false;
	t->slowest.ticks = 0;
	turn_begin_share(server, SHARE_US);
}

ALWAYS_INLINE void
turn_end(struct server *server)
{
	struct turn *t = &server->turn;
	uint64_t units = units_so_far(server) - t->began_units;
	t->most_units = units > t->most_units ? units : t->most_units;
}

ALWAYS_INLINE void
turn_spend(struct server *server, uint64_t units)
{
	server->turn.units += units;
}

ALWAYS_INLINE bool
turn_has_worked(const struct server *server)
{
	return units_so_far(server) != server->turn.began_units;
}

ALWAYS_INLINE bool
turn_is_spent(const struct server *server)
{
	const struct turn *t = &server->turn;
	return t->ticks > t->share.ticks || units_so_far(server) >= t->share.units;
}

ALWAYS_INLINE unsigned
turn_frames(const struct server *server)
{
	return server->turn.wire_is_behind ? STEP_FRAMES_BEHIND : STEP_FRAMES;
}

ALWAYS_INLINE void
turn_note_wire(struct server *server, bool is_behind)
{
	server->turn.wire_is_behind = is_behind;
}

/* What happens in the middle of a script is booked with the script. */
ALWAYS_INLINE void
turn_mark_at(struct server *server, enum turn_phase phase, uint64_t ticks)
{
	struct turn *t = &server->turn;
	if (server->in_script || ticks < t->ticks)
		return;
	t->phase_ticks[phase] += ticks - t->ticks;
	t->ticks = ticks;
}

void
turn_mark(struct server *server, enum turn_phase phase)
{
	turn_mark_at(server, phase, server_ticks(server));
}

ALWAYS_INLINE void
turn_mark_call(struct server *server, const struct call *call, uint64_t took, uint64_t ticks)
{
	turn_mark_at(server, PHASE_COMMAND, ticks);
	if (__builtin_expect(took > server->turn.slowest.ticks &&
				     took > CALL_NOTED_US * server->hooks.process.ticks_per_us,
			     false))
		server->turn.slowest =
			(struct turn_call){took, call->session->id, call_row(server, call)};
}

ALWAYS_INLINE bool
turn_is_full(const struct server *server)
{
	return server->turn.ran_long_call && turn_is_spent(server);
}

ALWAYS_INLINE void
turn_note_long_call(struct server *server)
{
	server->turn.ran_long_call = true;
}
