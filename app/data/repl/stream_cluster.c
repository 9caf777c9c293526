/* app/data/repl/stream_cluster.c - parses these commands, and writes those about imports. */
#include "app/data/repl/stream_cluster.h"

#include <stdcountof.h>
#include <string.h>

#include "app/data/repl/repl.h"
#include "app/db/exec/databases.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/handler.h"
#include "app/sys/threads/ipc/cluster_words.h"
#include "proto/base/number.h"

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
			const struct moving_task *task = moving_task_of(&l->node->moving, slot);
			server_slot_drop(l->server, (uint16_t)slot);
			if (task != NULL && !task->imports)
				moving_mark(&l->node->moving, slot, NULL);
		}
	}
	return true;
}

/* ---- atomic migration ---- */

/* Returns the argument behind a keyword; it is empty if there is none. */
static struct span
value_of(const struct call *call, const char *keyword)
{
	for (uint32_t i = 2; i + 1 < call->argc; i++)
		if (span_is(call->argv[i], keyword))
			return call->argv[i + 1];
	return SPAN("");
}

/* CLUSTER SYNCSLOTS ESTABLISH SOURCE id NAME job SLOTSRANGE first last ..., in any order */
static void
establish(struct moving_slots *moving, const struct call *call)
{
	unsigned first, last;
	struct span name = value_of(call, "name");
	uint32_t i = 3;
	while (i < call->argc && !span_is(call->argv[i], "slotsrange"))
		i++;
	for (i++;
	     i + 1 < call->argc && parse_range(call->argv[i], call->argv[i + 1], &first, &last);
	     i += 2)
		moving_take_range(moving, name, (uint16_t)first, (uint16_t)last);
}

/* CLUSTER SYNCSLOTS FINISH STATE state NAME job [MESSAGE text] */
static void
finish(struct moving_slots *moving, const struct call *call)
{
	moving_take_end(moving, value_of(call, "name"), span_is(value_of(call, "state"), "success"),
			value_of(call, "message"));
}

/* CLUSTER SYNCSLOTS CONF option value ... SLOT-INFO slot:keys:expiring comes before the keys of
 * each slot that Redis imports. */
static void
configure(struct moving_slots *moving, const struct call *call)
{
	for (uint32_t i = 3; i + 1 < call->argc; i += 2) {
		struct span value = call->argv[i + 1];
		const uint8_t *colon = value.len > 0 ? memchr(value.at, ':', value.len) : NULL;
		unsigned slot;
		if (span_is(call->argv[i], "asm-task"))
			moving_take_text(moving, value);
		else if (span_is(call->argv[i], "slot-info") && colon != NULL &&
			 parse_slot((struct span){value.at, (size_t)(colon - value.at)}, &slot))
			moving_take_leftover(moving, slot);
	}
}

/* Stock replicas ignore the other subcommands too. Our nodes.conf is about to name a new owner,
 * and after a power failure the append-only file must not be older than that. */
static void
sync_slots(struct repl *repl, const struct call *call)
{
	struct moving_slots *moving = &repl->moving;
	if (node_follows(repl->group) && value_of(call, "asm-task").len > 0)
		aof_sync_now(repl->persist, stream_end(&repl->stream) + 1);
	if (span_is(call->argv[2], "establish"))
		establish(moving, call);
	else if (span_is(call->argv[2], "finish"))
		finish(moving, call);
	else if (span_is(call->argv[2], "conf"))
		configure(moving, call);
}

/* ---- the interface ---- */

/* Valkey 9.1 also passes on the FAILOVER TAKEOVER that has promoted it, if keys were deleted. */
static bool
is_for_control(const struct call *call)
{
	return !span_is(call->argv[1], "failover") || value_of(call, "replicaid").len > 0;
}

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
		sync_slots(repl, call);
	else if (!span_is(subcommand, "setslot") && !span_is(subcommand, "failover"))
		known = false;
	else if (repl->slots != NULL && is_for_control(call) &&
		 !cluster_words_send(l->mailboxes, l->self, 0, call->argv, call->argc))
		reply_out_of_memory(w);
	if (!known)
		resp_errorf(w, "ERR unknown subcommand or wrong arguments for '%.*s'",
			    subcommand.len < 64 ? (int)subcommand.len : 64,
			    (const char *)subcommand.at);
}

void
stream_cluster_feed_task(struct repl_lcore *l, const struct moving_task *task, const char *state)
{
	struct span argv[] = {SPAN("CLUSTER"), SPAN("SYNCSLOTS"), SPAN("CONF"), SPAN("ASM-TASK"),
			      moving_text(&l->node->moving, task, state)};
	feed_command(l->server, argv, countof(argv));
	repl_flush(l);
}

static void
feed_slot(struct server *server, struct feed_words *words, unsigned slot)
{
	char text[NUMBER_SIZE_MAX];
	feed_words_add(server, words,
		       (struct span){(const uint8_t *)text, number_format_unsigned(slot, text)});
}

void
stream_cluster_feed_import(struct repl_lcore *l, const struct moving_task *task)
{
	struct span argv[] = {SPAN("CLUSTER"),
			      SPAN("SYNCSLOTS"),
			      SPAN("ESTABLISH"),
			      SPAN("SOURCE"),
			      {task->source.bytes, NODE_ID_LEN},
			      SPAN("NAME"),
			      {(const uint8_t *)task->name, MOVING_NAME_LEN},
			      SPAN("SLOTSRANGE")};
	struct feed_words words = feed_words_begin(l->server, argv, countof(argv));
	for (unsigned first = 0, last; moving_next_range(&l->node->moving, task, &first, &last);
	     first = last + 1) {
		feed_slot(l->server, &words, first);
		feed_slot(l->server, &words, last);
	}
	feed_words_end(l->server, &words);
	stream_cluster_feed_task(l, task, NULL);
}

void
stream_cluster_feed_end(struct repl_lcore *l, const struct moving_task *task, bool succeeded,
			const char *message)
{
	struct span argv[] = {SPAN("CLUSTER"),
			      SPAN("SYNCSLOTS"),
			      SPAN("FINISH"),
			      SPAN("STATE"),
			      succeeded ? SPAN("SUCCESS") : SPAN("FAILED"),
			      SPAN("NAME"),
			      {(const uint8_t *)task->name, MOVING_NAME_LEN},
			      SPAN("MESSAGE"),
			      span_of(message)};
	feed_command(l->server, argv, countof(argv));
	stream_cluster_feed_task(l, task, succeeded ? "completed" : "failed");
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
	if (!repl_setslot_is_understood(l->node) || !server_allows(l->server, ACTION_APPEND))
		return false;
	feed_command(l->server, argv, argc);
	repl_flush(l);
	return true;
}
