/* app/node/loop/repl_log.c - compares the link to our primary and each replica with what was logged
 * last. The lines are redis-server's where it has one, since monitoring looks for those. */
#include "app/node/loop/repl_log.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "app/sys/threads/log.h"
#include "proto/base/address.h"

#define LINK_ERROR_US 10000000 /* an unchanged reason for a missing link is repeated so often */

static uint32_t
count_link_ends(const struct repl *repl)
{
	uint32_t count = 0;
	for (unsigned i = 0; i < SYNC_END_COUNT; i++)
		count += atomic_load_explicit(&repl->link_ends[i], memory_order_relaxed);
	return count;
}

/* A reason is repeated only when another attempt fails, and so not during a long full sync. */
static void
log_link(struct repl_log *log, const struct repl *repl, uint64_t now_us)
{
	bool up = repl_facts_link_up(repl->facts);
	const char *error = atomic_load(&repl->link_error);
	uint32_t loads = atomic_load_explicit(&repl->loads, memory_order_relaxed);
	if (loads != log->loads)
		log_notice("MASTER <-> REPLICA sync: Finished with success");
	else if (up && !log->link_up)
		log_notice("Successful partial resynchronization with master.");
	if (!up && log->link_up)
		log_warning("Connection with master lost.");
	char text[STREAM_FAILURE_TEXT];
	const char *shown = repl_link_error(repl, text);
	uint32_t ends = count_link_ends(repl);
	bool is_due = log->link_up || error != log->link_error ||
		      (now_us >= log->link_error_at_us && ends != log->link_ends);
	if (!up && shown != NULL && is_due) {
		log_warning("MASTER <-> REPLICA sync: no link: %s", shown);
		log->link_error_at_us = now_us + LINK_ERROR_US;
	}
	log->link_up = up;
	log->link_ends = ends;
	log->link_error = up ? NULL : error;
	log->loads = loads;
}

static void
log_failures(struct repl_log *log, struct repl *repl, uint64_t now_us)
{
	char text[STREAM_FAILURE_TEXT];
	uint32_t count;
	if (now_us < log->failures_at_us ||
	    !stream_failure_read(&repl->stream_failure, &count, text) ||
	    count == log->stream_failures)
		return;
	log_warning("== CRITICAL == %u commands from the master failed on this replica. Last "
		    "failure: %s",
		    count - log->stream_failures, text);
	log->stream_failures = count;
	log->failures_at_us = now_us + REPL_LOG_US;
}

/* The keys may differ from the primary's, so they are not saved. */
static void
panic(struct repl_log *log, struct repl *repl, uint64_t now_us)
{
	log->failures_at_us = 0;
	log_failures(log, repl, now_us);
	log_warning("A command from the master failed on this replica, and "
		    "propagation-error-behavior is set to panic. Exiting");
	log_flush();
	_exit(EXIT_FAILURE);
}

static void
log_refused(struct repl_log *log, const struct repl *repl)
{
	uint32_t refused = atomic_load(&repl->replicas_refused);
	if (refused != log->refused)
		log_warning("A replica was refused: the limit of %u replicas is reached",
			    REPL_REPLICAS_MAX);
	log->refused = refused;
}

static void
log_broken(struct repl_log *log, const struct repl *repl)
{
	uint32_t broken = atomic_load(&repl->broken_histories);
	if (broken != log->broken)
		log_warning("Out of memory for the replication buffer. All replicas need a full "
			    "resync. Lower maxmemory, or increase EAL memory (-m)");
	log->broken = broken;
}

static void
log_replica(const struct replica_glance *now, uint8_t before)
{
	char name[REPLICA_NAME_MAX];
	if (now->state == before)
		return;
	snprintf(name, sizeof(name), "%s:%u", now->host, (uint16_t)now->port);
	if (now->state == REPLICA_FREE && now->why == CUT_SILENT)
		log_warning("Disconnecting timedout replica (%s sync): %s",
			    before == REPLICA_ONLINE ? "streaming" : "full", name);
	if (now->state == REPLICA_FREE && now->why == CUT_OUTPUT_LIMIT)
		log_warning("Client addr=%s flags=S scheduled to be closed ASAP for overcoming of "
			    "output buffer limits.",
			    name);
	if (now->state == REPLICA_FREE && now->why < CUT_COUNT)
		log_warning("Replica %s was disconnected: %s", name,
			    replica_cut_name((enum replica_cut)now->why));
	if (now->state == REPLICA_FREE)
		log_warning("Connection with replica %s lost.", name);
	else if (now->state == REPLICA_ONLINE)
		log_notice("Synchronization with replica %s succeeded", name);
	else if (before < REPLICA_SNAPSHOT)
		log_notice("Replica %s asks for synchronization", name);
}

/* Another replica has taken the entry since the last look. */
static void
begin_anew(struct replica_glance *last, struct replica_glance now, bool taken)
{
	struct replica_glance gone = *last;
	gone.state = REPLICA_FREE;
	gone.why = CUT_COUNT; /* the entry says why the new one was cut off, not the old one */
	log_replica(&gone, last->state);
	last->state = REPLICA_FREE;
	if (now.state != REPLICA_FREE || taken) /* taken: it is being filled in */
		return;
	log_replica(&now, REPLICA_ASKED);
	last->number = now.number;
}

static void
check_replica(struct repl_log *log, const struct repl *repl, unsigned i)
{
	const struct replica_entry *e = &repl->replicas[i];
	struct replica_glance *last = &log->replicas[i], now = {.number = atomic_load(&e->number)};
	bool taken = atomic_load(&e->taken);
	now.state = atomic_load(&e->state);
	now.why = atomic_load(&e->why);
	if (now.number == last->number && now.state == last->state)
		return;
	replica_entry_host(e, now.host);
	now.port = atomic_load(&e->port);
	if (atomic_load(&e->number) != now.number)
		return; /* another replica took the entry: the next look reports it */
	if (now.number != last->number)
		begin_anew(last, now, taken);
	if (now.state == last->state)
		return;
	log_replica(&now, last->state);
	*last = now;
}

void
repl_log_turn(struct repl_log *log, struct repl *repl, uint64_t now_us)
{
	if (atomic_load(&repl->panics))
		panic(log, repl, now_us);
	log_failures(log, repl, now_us);
	if (now_us < log->at_us)
		return;
	log->at_us = now_us + REPL_LOG_US;
	log_link(log, repl, now_us);
	log_refused(log, repl);
	log_broken(log, repl);
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		check_replica(log, repl, i);
}
