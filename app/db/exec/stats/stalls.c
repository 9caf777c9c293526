/* app/db/exec/stats/stalls.c - finds the cause of a long turn, and describes it as a log entry. */
#include "app/db/exec/stats/stalls.h"

#include <stdcountof.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/number.h"

#define NO_EVENT LATENCY_EVENT_COUNT

static const struct {
	const char *name;
	enum latency_event event;
} phases[PHASE_COUNT] = {
	[PHASE_OTHER] = {"other", LATENCY_OTHER},
	[PHASE_RECEIVE] = {"receive", LATENCY_RECEIVE},
	[PHASE_COMMAND] = {"command", NO_EVENT},
	[PHASE_MESSAGES] = {"messages", LATENCY_MESSAGES},
	[PHASE_EVICTION] = {"eviction", LATENCY_EVICTION},
	[PHASE_DEFRAG] = {"defrag", LATENCY_DEFRAG},
	[PHASE_LAZYFREE] = {"lazyfree", LATENCY_LAZYFREE},
	[PHASE_EXPIRY] = {"expiry", LATENCY_EXPIRE},
	[PHASE_SCRIPT_GC] = {"script-gc", LATENCY_SCRIPT_GC},
	[PHASE_CLIENTS] = {"clients", LATENCY_CLIENTS},
	[PHASE_BARRIER] = {"barrier", NO_EVENT},
	[PHASE_PERSISTENCE] = {"persistence", LATENCY_PERSISTENCE},
	[PHASE_REPLICATION] = {"replication", LATENCY_REPLICATION},
	[PHASE_MIGRATION] = {"migration", LATENCY_MIGRATION},
	[PHASE_TRANSMIT] = {"transmit", LATENCY_TRANSMIT},
};

static enum turn_phase
longest_phase(const struct turn *t)
{
	enum turn_phase longest = PHASE_OTHER;
	for (enum turn_phase phase = 0; phase < PHASE_COUNT; phase++)
		if (t->phase_ticks[phase] > t->phase_ticks[longest])
			longest = phase;
	return longest;
}

static struct span
digits(uint64_t number, char text[NUMBER_SIZE_MAX])
{
	return (struct span){(const uint8_t *)text, number_format_unsigned(number, text)};
}

static void
add_entry(struct server *server, enum turn_phase phase, uint64_t us, enum preempted preempted)
{
	static const char *const answers[] = {
		[PREEMPTED_NO] = "no", [PREEMPTED_YES] = "yes", [PREEMPTED_UNKNOWN] = "unknown"};
	const struct turn_call *slowest = &server->turn.slowest;
	bool has_call = slowest->ticks > 0;
	char lcore[NUMBER_SIZE_MAX], client[NUMBER_SIZE_MAX];
	const struct span words[] = {
		SPAN("stall"),     span_of(phases[phase].name),
		SPAN("lcore"),     digits(server->number + 1, lcore),
		SPAN("command"),   span_of(has_call ? call_row_name(server, slowest->row) : ""),
		SPAN("client"),    digits(has_call ? slowest->client_id : 0, client),
		SPAN("preempted"), span_of(answers[preempted]),
	};
	slowlog_note_event(server, LOG_STALL, words, countof(words), us);
}

/* An lcore that stands still in a barrier is not the cause: the actor reports that. */
const char *
stall_note(struct server *server, uint64_t ticks, enum preempted preempted)
{
	const struct turn *t = &server->turn;
	uint64_t per_us = server->hooks.process.ticks_per_us;
	turn_mark_at(server, PHASE_OTHER, ticks);
	enum turn_phase phase = longest_phase(t);
	server->counters.stalls++;
	add_entry(server, phase, (ticks - t->began_ticks) / per_us, preempted);
	if (preempted != PREEMPTED_YES && phases[phase].event != NO_EVENT)
		latency_note_ticks(server, phases[phase].event, t->phase_ticks[phase]);
	return phases[phase].name;
}
