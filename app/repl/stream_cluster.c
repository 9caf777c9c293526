/* app/repl/stream_cluster.c - parses these commands, and keeps the marks of moving slots. */
#include "app/repl/stream_cluster.h"

#include <string.h>

#include "app/ipc/cluster_words.h"
#include "app/repl/repl.h"
#include "app/server/databases.h"
#include "app/server/feed.h"
#include "app/server/handler.h"
#include "app/store/slot_table.h"
#include "proto/base/number.h"

#define NAMELESS           UINT8_MAX
#define VERSION_OF_SETSLOT 8 /* of Valkey: replicas take CLUSTER SETSLOT from their primary */

static bool
parse_slot(struct span text, unsigned *slot)
{
	int64_t number;
	if (!number_parse(text.at, text.len, &number) || number < 0 || number >= SLOT_COUNT)
		return false;
	*slot = (unsigned)number;
	return true;
}

static bool
parse_range(struct span first_text, struct span last_text, unsigned *first, unsigned *last)
{
	return parse_slot(first_text, first) && parse_slot(last_text, last) && *first <= *last;
}

/* Takes what comes before the next separator off the text, and the separator too. */
static struct span
next_field(struct span *text, char separator)
{
	const uint8_t *end = text->len > 0 ? memchr(text->at, separator, text->len) : NULL;
	struct span field = {text->at, end != NULL ? (size_t)(end - text->at) : text->len};
	size_t used = field.len + (end != NULL);
	*text = (struct span){text->at + used, text->len - used};
	return field;
}

/* ---- deleting slots ---- */

/* CLUSTER FLUSHSLOT slot [SYNC | ASYNC] */
static bool
flush_slot(struct repl_lcore *l, const struct call *call)
{
	unsigned slot;
	if (call->argc < 3 || call->argc > 4 || !parse_slot(call->argv[2], &slot))
		return false;
	server_slot_drop(l->server, (uint16_t)slot);
	return true;
}

/* TRIMSLOTS RANGES count first last ... */
static bool
trim_slots(struct repl_lcore *l, const struct call *call)
{
	int64_t count;
	unsigned first, last;
	if (call->argc < 5 || call->argc % 2 == 0 || !span_is(call->argv[1], "ranges") ||
	    !number_parse(call->argv[2].at, call->argv[2].len, &count) ||
	    count != (call->argc - 3) / 2)
		return false;
	for (uint32_t i = 3; i < call->argc; i += 2) {
		if (!parse_range(call->argv[i], call->argv[i + 1], &first, &last))
			return false;
		for (unsigned slot = first; slot <= last; slot++) {
			server_slot_drop(l->server, (uint16_t)slot);
			l->node->moving.job_of[slot] = 0;
		}
	}
	return true;
}

/* ---- atomic migration of Valkey ---- */

/* Returns the number of the job with that name, or 0. */
static unsigned
job_named(const struct moving_slots *moving, struct span name)
{
	for (unsigned i = 0; name.len == MOVING_JOB_NAME_LEN && i < MOVING_JOBS_MAX; i++)
		if (name.at[0] != '\0' && memcmp(moving->names[i], name.at, name.len) == 0)
			return i + 1;
	return 0;
}

void
stream_cluster_import(void *moving_slots, struct span name, uint16_t first, uint16_t last)
{
	struct moving_slots *moving = moving_slots;
	if (first > last || last >= SLOT_COUNT)
		return;
	unsigned job = job_named(moving, name);
	for (unsigned i = 0; job == 0 && name.len == MOVING_JOB_NAME_LEN && i < MOVING_JOBS_MAX;
	     i++)
		if (moving->names[i][0] == '\0') {
			memcpy(moving->names[i], name.at, name.len);
			job = i + 1;
		}
	memset(moving->job_of + first, job != 0 ? (int)job : NAMELESS, (size_t)last - first + 1);
}

/* Returns the argument behind the keyword NAME; it is empty if there is none. */
static struct span
name_of(const struct call *call)
{
	for (uint32_t i = 3; i + 1 < call->argc; i++)
		if (span_is(call->argv[i], "name"))
			return call->argv[i + 1];
	return SPAN("");
}

/* CLUSTER SYNCSLOTS ESTABLISH SOURCE id NAME job SLOTSRANGE first last ..., in any order */
static void
establish(struct moving_slots *moving, const struct call *call)
{
	unsigned first, last;
	uint32_t i = 3;
	while (i < call->argc && !span_is(call->argv[i], "slotsrange"))
		i++;
	for (i++;
	     i + 1 < call->argc && parse_range(call->argv[i], call->argv[i + 1], &first, &last);
	     i += 2)
		stream_cluster_import(moving, name_of(call), (uint16_t)first, (uint16_t)last);
}

/* CLUSTER SYNCSLOTS FINISH STATE state NAME job. The keys of a failed job are deleted before. */
static void
finish(struct moving_slots *moving, const struct call *call)
{
	unsigned job = job_named(moving, name_of(call));
	if (job == 0)
		return;
	moving->names[job - 1][0] = '\0';
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (moving->job_of[slot] == job)
			moving->job_of[slot] = 0;
}

/* ---- atomic migration of Redis ---- */

/* Parses "id:source:target:import|migrate:state:first-last first-last". Marks stay until the keys
 * are known to be ours, or until TRIMSLOTS has deleted them. */
static void
note_task(struct moving_slots *moving, struct span task)
{
	unsigned first, last;
	for (unsigned i = 0; i < 3; i++)
		next_field(&task, ':');
	bool imports = span_is(next_field(&task, ':'), "import");
	struct span state = next_field(&task, ':');
	bool ours = imports ? span_is(state, "completed")
			    : span_is(state, "failed") || span_is(state, "canceled");
	while (task.len > 0) {
		struct span range = next_field(&task, ' '), from = next_field(&range, '-');
		if (parse_range(from, range, &first, &last))
			memset(moving->job_of + first, ours ? 0 : NAMELESS, last - first + 1);
	}
}

/* CLUSTER SYNCSLOTS CONF option value ... SLOT-INFO comes before the keys of each imported slot. */
static void
configure(struct moving_slots *moving, const struct call *call)
{
	for (uint32_t i = 3; i + 1 < call->argc; i += 2) {
		struct span value = call->argv[i + 1];
		unsigned slot;
		if (span_is(call->argv[i], "asm-task"))
			note_task(moving, value);
		else if (span_is(call->argv[i], "slot-info") &&
			 parse_slot(next_field(&value, ':'), &slot))
			moving->job_of[slot] = NAMELESS;
	}
}

/* Stock replicas ignore the other subcommands too. */
static void
sync_slots(struct moving_slots *moving, const struct call *call)
{
	if (span_is(call->argv[2], "establish"))
		establish(moving, call);
	else if (span_is(call->argv[2], "finish"))
		finish(moving, call);
	else if (span_is(call->argv[2], "conf"))
		configure(moving, call);
}

/* ---- the interface ---- */

void
stream_cluster_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct repl *repl = l->node;
	struct span subcommand = call->argc > 1 ? call->argv[1] : SPAN("");
	bool known = true;
	if (call_is(call, "trimslots"))
		known = trim_slots(l, call);
	else if (span_is(subcommand, "flushslot"))
		known = flush_slot(l, call);
	else if (span_is(subcommand, "syncslots") && call->argc > 2)
		sync_slots(&repl->moving, call);
	else if (!span_is(subcommand, "setslot") && !span_is(subcommand, "failover"))
		known = false;
	else if (repl->slots != NULL &&
		 !cluster_words_send(l->mailboxes, l->self, 0, call->argv, call->argc))
		reply_out_of_memory(w);
	if (!known)
		resp_errorf(w, "ERR unknown subcommand or wrong arguments for '%.*s'",
			    subcommand.len < 64 ? (int)subcommand.len : 64,
			    (const char *)subcommand.at);
}

void
stream_cluster_note_primary(struct repl *repl)
{
	if (repl->slots == NULL)
		return;
	uint32_t node = atomic_load(&repl->slots->primary);
	if (node != repl->primary_node && node < SLOT_TABLE_NODES &&
	    (slot_table_mode(repl->slots) & SLOT_MODE_REPLICA))
		repl->primary_node = node;
}

/* The table may still show the slots that we have just taken over as those of our old primary. */
static bool
is_of_another_shard(const struct repl *repl, unsigned slot)
{
	uint32_t word = slot_table_get(repl->slots, (uint16_t)slot);
	return slot_word_state(word) == SLOT_REMOTE && slot_word_node(word) != repl->primary_node;
}

void
stream_cluster_promoted(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct moving_slots *moving = &repl->moving;
	bool failed[UINT8_MAX + 1] = {false};
	uint64_t deleted = 0;
	stream_cluster_note_primary(repl);
	for (unsigned slot = 0; repl->slots != NULL && slot < SLOT_COUNT; slot++) {
		if (moving->job_of[slot] == 0 || !is_of_another_shard(repl, slot))
			continue;
		failed[moving->job_of[slot]] = true;
		deleted += server_slot_drop(l->server, (uint16_t)slot);
	}
	for (unsigned i = 0; repl->slots != NULL && i < MOVING_JOBS_MAX; i++) {
		struct span name = {(const uint8_t *)moving->names[i], MOVING_JOB_NAME_LEN};
		struct span state = failed[i + 1] ? SPAN("FAILED") : SPAN("SUCCESS");
		struct span argv[] = {SPAN("CLUSTER"),
				      SPAN("SYNCSLOTS"),
				      SPAN("FINISH"),
				      SPAN("STATE"),
				      state,
				      SPAN("NAME"),
				      name};
		if (name.at[0] != '\0')
			feed_command(l->server, argv, sizeof(argv) / sizeof(argv[0]));
	}
	if (deleted > 0)
		notes_add(
			l->notes, NOTE_NOTICE,
			"Deleted %lu keys of a slot migration that was interrupted by the failover",
			deleted);
	memset(moving, 0, sizeof(*moving));
	repl_flush(l);
}

bool
repl_setslot_is_awaited(const struct repl *repl, uint64_t offset)
{
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		if (atomic_load(&e->state) == REPLICA_ONLINE &&
		    atomic_load(&e->version) >= VERSION_OF_SETSLOT &&
		    atomic_load(&e->acked) < offset)
			return true;
	}
	return false;
}

bool
repl_setslot_is_understood(const struct repl *repl)
{
	return repl_setslot_is_awaited(repl, UINT64_MAX);
}

bool
repl_feed_setslot(struct repl_lcore *l, const struct span *argv, uint32_t argc)
{
	if (!repl_setslot_is_understood(l->node) || l->node->role != REPL_PRIMARY ||
	    repl_writes_paused(l))
		return false;
	feed_command(l->server, argv, argc);
	repl_flush(l);
	return true;
}
