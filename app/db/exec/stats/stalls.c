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
add_entry(struct server *server, enum log_kind kind, enum turn_phase phase, uint64_t us,
	  bool preempted)
{
	const struct turn_call *slowest = &server->turn.slowest;
	bool has_call = slowest->ticks > 0;
	char lcore[NUMBER_SIZE_MAX], client[NUMBER_SIZE_MAX];
	const struct span words[] = {
		SPAN("stall"),     span_of(phases[phase].name),
		SPAN("lcore"),     digits(server->number + 1, lcore),
		SPAN("command"),   span_of(has_call ? call_row_name(server, slowest->row) : ""),
		SPAN("client"),    digits(has_call ? slowest->client_id : 0, client),
		SPAN("preempted"), span_of(preempted ? "yes" : "no"),
	};
	slowlog_note_event(server, kind, words, countof(words), us);
}

/* An lcore that stands still in a barrier is not the cause: the actor reports that. A SLOWLOG
 * threshold of 0 asks for a trace of the commands. */
const char *
stall_note(struct server *server, uint64_t ticks, bool preempted)
{
	const struct turn *t = &server->turn;
	uint64_t per_us = server->hooks.process.ticks_per_us;
	int64_t slow_us = server->config.slowlog_log_slower_than;
	turn_mark_at(server, PHASE_OTHER, ticks);
	enum turn_phase phase = longest_phase(t);
	server->counters.stalls++;
	add_entry(server, LOG_STALL, phase, (ticks - t->began_ticks) / per_us, preempted);
	if (preempted || phases[phase].event == NO_EVENT)
		return phases[phase].name;
	latency_note_ticks(server, phases[phase].event, t->phase_ticks[phase]);
	if (slow_us > 0 && t->phase_ticks[phase] / per_us >= (uint64_t)slow_us)
		add_entry(server, LOG_SLOW, phase, t->phase_ticks[phase] / per_us, false);
	return phases[phase].name;
}
