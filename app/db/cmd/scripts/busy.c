/* app/db/cmd/scripts/busy.c - one word for each server, and the running function's words for
 * FUNCTION STATS. */
#include "app/db/cmd/scripts/busy.h"

#include <stdio.h>

#include "app/db/exec/admit/sync_wait.h"
#include "proto/base/shared_words.h"

#define EVENTS_US      1000   /* packets wait so long at most while a script runs */
#define FROZEN_US      100000 /* TIME and TTLs stand still for so long in a script */
#define NAME_SHOWN_MAX (SCRIPT_NOTE_MAX / 2)

static uint64_t
runs_us(const struct scripting *s)
{
	uint64_t per_us = s->server->hooks.process.ticks_per_us;
	return per_us != 0 ? (server_ticks(s->server) - s->run.began) / per_us : 0;
}

static uint32_t
state_of(const struct server *server)
{
	return atomic_load_explicit(&server->scripting->state, memory_order_acquire);
}

void
script_begins(struct scripting *s, enum script_kind kind)
{
	uint64_t call_began = s->server->timing.ticks;
	s->run.began = call_began != 0 ? call_began : server_ticks(s->server);
	s->run.events_at_us = EVENTS_US;
	atomic_store_explicit(
		&s->state, kind == SCRIPT_FUNCTION ? SCRIPT_RUNS | SCRIPT_IS_FUNCTION : SCRIPT_RUNS,
		memory_order_relaxed);
}

static void
renew_time(struct scripting *s)
{
	s->server->wall_ms = server_wall_us(s->server) / 1000;
}

void
script_ends(struct scripting *s)
{
	if (s->run.time_is_stale)
		renew_time(s);
	uint32_t state = atomic_exchange(&s->state, 0);
	if (state & SCRIPT_IS_LONG)
		stops_count_script(s->server->group, -1);
}

bool
script_may_write(struct server *server)
{
	return (atomic_fetch_or(&server->scripting->state, SCRIPT_HAS_WRITTEN) &
		SCRIPT_HAS_TO_END) == 0;
}

bool
script_is_undone(const struct server *server)
{
	const uint32_t both = SCRIPT_HAS_WRITTEN | SCRIPT_HAS_TO_END;
	return (state_of(server) & both) == both;
}

/* ---- while it runs ---- */

uint64_t
script_time_us(struct scripting *s)
{
	if (s->run.time_us == 0 || runs_us(s) >= FROZEN_US)
		s->run.time_us = server_wall_us(s->server);
	return s->run.time_us;
}

/* The script's writes will be dropped, so its client gets no reply, even if it ends well. */
static void
end_if_node_exits(struct scripting *s)
{
	if (!group_has(s->server->group, STOP_MUST_EXIT))
		return;
	atomic_fetch_or(&s->state, SCRIPT_HAS_TO_END);
	s->run.writer->failed = true;
}

/* Waits for the locks or the barrier that a command needs. */
static bool
await(struct scripting *s, const struct call *call)
{
	struct server *server = s->server;
	if (call->route != ROUTE_BARRIER)
		return call_lock_in_script(server, call);
	if (!keyspace_holds(server->keys, LOCK_ANY_KEY))
		return false;
	server_stop_others(server);
	return true;
}

bool
script_reach(struct scripting *s, const struct call *call)
{
	const struct keyspace *keys = s->server->keys;
	if (!keyspace_needs_locks(keys) ||
	    (call->route != ROUTE_BARRIER &&
	     (call->locks == 0 ||
	      (call->locks == LOCKS_SLOT && keyspace_holds(keys, call->key.slot)))))
		return true;
	uint64_t before = server_ticks(s->server);
	bool reached = await(s, call);
	end_if_node_exits(s); /* the keys may be those of a script that was ended halfway */
	uint64_t now = server_ticks(s->server);
	if ((state_of(s->server) & SCRIPT_IS_LONG) == 0) /* else other lcores read when it began */
		s->run.began += now - before;
	if (now - before > EVENTS_US * s->server->hooks.process.ticks_per_us)
		renew_time(s);
	return reached;
}

/* What is in a struct script_note: the running call's words, as they are replied. */
struct note {
	uint64_t len;
	uint8_t text[SCRIPT_NOTE_MAX];
};
static_assert(sizeof(struct note) == sizeof(((struct script_note *)0)->words), "one for each");

static void
show_call(struct scripting *s)
{
	struct note note = {0};
	struct resp_writer w = {
		.at = note.text, .end = note.text + SCRIPT_NOTE_MAX, .sink = &call_nowhere};
	const struct call *call = s->run.call;
	struct span name = span_of(s->run.start->name);
	if (name.len > NAME_SHOWN_MAX)
		name.len = NAME_SHOWN_MAX;
	size_t size = 64 + name.len;
	for (uint32_t i = 0; i < call->argc && size < SCRIPT_NOTE_MAX; i++)
		size += call->argv[i].len + 32;
	resp_bulk_text(&w, "name");
	resp_bulk(&w, name);
	resp_bulk_text(&w, "command");
	/* Only the first word of a very long command is shown. */
	uint32_t shown = size < SCRIPT_NOTE_MAX ? call->argc : 1;
	resp_array(&w, shown);
	for (uint32_t i = 0; i < shown; i++)
		resp_bulk(&w, call->argv[i]);
	note.len = (uint64_t)(w.at - note.text);
	shared_words_write(&s->note.version, s->note.words, &note, sizeof(note) / sizeof(uint64_t));
}

/* The log line has redis-server's wording, since monitoring looks for it. */
static void
log_long_script(const struct scripting *s, uint64_t ms)
{
	char line[256];
	const struct lcore_hooks *hooks = &s->server->hooks.lcore;
	snprintf(line, sizeof(line),
		 "Slow script detected: still in execution after %lu milliseconds. You can try "
		 "killing the script using the %s command. Script name is: %s.",
		 ms, s->run.start->kind == SCRIPT_FUNCTION ? "FUNCTION KILL" : "SCRIPT KILL",
		 s->run.start->name);
	hooks->log(hooks->owner, SCRIPT_WARNING, span_of(line));
}

enum script_verdict
script_poll(void *scripting)
{
	struct scripting *s = scripting;
	struct server *server = s->server;
	uint64_t us = runs_us(s), limit_ms = server->config.busy_reply_threshold_ms;
	if (s->load_until != 0)
		return server_ticks(server) < s->load_until ? SCRIPT_GOES_ON : SCRIPT_KILLED;
	if (s->run.call == NULL || us < s->run.events_at_us)
		return SCRIPT_GOES_ON;
	s->run.time_is_stale = true;
	if (us >= FROZEN_US)
		renew_time(s);
	sync_wait_note_script(server, us);
	bool is_long = (state_of(server) & SCRIPT_IS_LONG) != 0;
	if (!is_long && limit_ms != 0 && us / 1000 >= limit_ms) {
		is_long = true;
		show_call(s);
		atomic_fetch_or(&server->scripting->state, SCRIPT_IS_LONG);
		stops_count_script(server->group, 1);
		log_long_script(s, us / 1000);
	}
	server_process_events(server, is_long);
	end_if_node_exits(s);
	s->run.events_at_us = runs_us(s) + EVENTS_US;
	return state_of(server) & SCRIPT_HAS_TO_END ? SCRIPT_KILLED : SCRIPT_GOES_ON;
}

/* ---- from outside ---- */

/* The state of the first server, from i on, whose script runs for long; 0: there is none. */
static uint32_t
next_long(const struct server_group *group, unsigned *i)
{
	for (; *i < group->count; ++*i) {
		uint32_t state = state_of(group->servers[*i]);
		if (state & SCRIPT_IS_LONG)
			return state;
	}
	return 0;
}

const char *
scripts_busy_error(const struct server_group *group)
{
	unsigned i = 0;
	return next_long(group, &i) & SCRIPT_IS_FUNCTION
		       ? "BUSY Redis is busy running a script. You can only call FUNCTION KILL or "
			 "SHUTDOWN NOSAVE."
		       : "BUSY Redis is busy running a script. You can only call SCRIPT KILL or "
			 "SHUTDOWN NOSAVE.";
}

bool
scripts_long_eval(const struct server_group *group)
{
	unsigned i = 0;
	uint32_t state = next_long(group, &i);
	return state != 0 && (state & SCRIPT_IS_FUNCTION) == 0;
}

void
scripts_kill(struct server_group *group, enum script_kind kind, struct resp_writer *w)
{
	const char *why = "NOTBUSY No scripts in execution right now.";
	bool ended = false;
	uint32_t state;
	for (unsigned i = 0; (state = next_long(group, &i)) != 0; i++) {
		_Atomic uint32_t *at = &group->servers[i]->scripting->state;
		if (((state & SCRIPT_IS_FUNCTION) != 0) != (kind == SCRIPT_FUNCTION) &&
		    !(state & SCRIPT_HAS_WRITTEN)) {
			why = scripts_busy_error(group);
			continue;
		}
		while ((state & SCRIPT_IS_LONG) && !(state & SCRIPT_HAS_WRITTEN) &&
		       !atomic_compare_exchange_weak(at, &state, state | SCRIPT_HAS_TO_END))
			;
		if (state & SCRIPT_HAS_WRITTEN)
			why = "UNKILLABLE Sorry the script already executed write commands against "
			      "the dataset. You can either wait the script termination or kill the "
			      "server in a hard way using the SHUTDOWN NOSAVE command.";
		else
			ended = true;
	}
	if (ended)
		resp_simple(w, "OK");
	else
		resp_error(w, why);
}

void
scripts_reply_running(const struct server_group *group, struct resp_writer *w)
{
	struct note note;
	uint32_t version;
	unsigned i = 0;
	const struct scripting *s = next_long(group, &i) != 0 ? group->servers[i]->scripting : NULL;
	if (s == NULL || !shared_words_read(&s->note.version, s->note.words, &note,
					    sizeof(note) / sizeof(uint64_t), &version)) {
		resp_null(w);
		return;
	}
	resp_map(w, 3);
	resp_raw(w, (struct span){note.text, note.len});
	resp_bulk_text(w, "duration_ms");
	resp_integer(w, (int64_t)(runs_us(s) / 1000));
}
