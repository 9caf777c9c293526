/* app/db/cmd/admin/cmd_slot_stats.c - lists the slots of this shard with their figures, by number
 * or by one of the figures. A heap yields the first few without sorting all. */
#include "app/db/cmd/admin/cmd_slot_stats.h"

#include "app/db/cmd/command.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/stats/slot_stats.h"
#include "app/db/store/slot_table.h"
#include "proto/base/number.h"

enum figure { FIGURE_KEYS, FIGURE_CPU, FIGURE_IN, FIGURE_OUT, FIGURE_COUNT };

static const struct {
	const char *name;
	unsigned needs; /* enum slot_metric */
} figures[FIGURE_COUNT] = {
	[FIGURE_KEYS] = {"key-count", 0},
	[FIGURE_CPU] = {"cpu-usec", SLOT_METRIC_CPU},
	[FIGURE_IN] = {"network-bytes-in", SLOT_METRIC_NET},
	[FIGURE_OUT] = {"network-bytes-out", SLOT_METRIC_NET},
};

struct ranked { /* the least comes first */
	uint64_t rank;
	uint16_t slot;
};

static bool
is_shown(enum figure figure, unsigned metrics)
{
	return (figures[figure].needs & ~metrics) == 0;
}

static bool
is_our_shards(const struct server *server, uint16_t slot)
{
	return redirect_slot_is_here(server, slot) &&
	       slot_word_state(slot_table_get(server->group->slots, slot)) != SLOT_IMPORTING;
}

static uint64_t
value_of(struct server *server, uint16_t slot, enum figure figure)
{
	if (figure == FIGURE_KEYS)
		return server_slot_count(server, slot);
	struct slot_figures sum = slot_stats_sum(server->group, slot);
	if (figure == FIGURE_CPU)
		return server->hooks.process.ticks_per_us != 0
			       ? sum.ticks / server->hooks.process.ticks_per_us
			       : 0;
	return figure == FIGURE_IN ? sum.bytes_in : sum.bytes_out;
}

static void
reply_slot(struct server *server, uint16_t slot, unsigned metrics, struct resp_writer *w)
{
	size_t count = 0;
	for (enum figure figure = FIGURE_KEYS; figure < FIGURE_COUNT; figure++)
		count += is_shown(figure, metrics);
	resp_array(w, 2);
	resp_integer(w, slot);
	resp_map(w, count);
	for (enum figure figure = FIGURE_KEYS; figure < FIGURE_COUNT; figure++) {
		if (!is_shown(figure, metrics))
			continue;
		resp_bulk_text(w, figures[figure].name);
		resp_integer(w, (int64_t)value_of(server, slot, figure));
	}
}

/* ---- the order ---- */

struct query {
	int64_t first, last, limit;
	enum figure by; /* FIGURE_COUNT: by number */
	bool ascending;
	unsigned metrics;
};

static bool
comes_before(struct ranked a, struct ranked b)
{
	return a.rank != b.rank ? a.rank < b.rank : a.slot < b.slot;
}

static void
sift_down(struct ranked *heap, size_t count, size_t at)
{
	struct ranked sinking = heap[at];
	for (size_t child; (child = 2 * at + 1) < count; at = child) {
		child += child + 1 < count && comes_before(heap[child + 1], heap[child]);
		if (!comes_before(heap[child], sinking))
			break;
		heap[at] = heap[child];
	}
	heap[at] = sinking;
}

/* The slot table may change meanwhile, so each slot is looked at once. */
static void
reply_query(struct server *server, const struct query *q, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	struct ranked *heap = a->alloc(a, SLOT_COUNT * sizeof(*heap));
	size_t count = 0;
	if (heap == NULL) {
		reply_out_of_memory(w);
		return;
	}
	for (uint16_t slot = (uint16_t)q->first, last = (uint16_t)q->last; slot <= last; slot++) {
		if (!is_our_shards(server, slot))
			continue;
		uint64_t value = q->by != FIGURE_COUNT ? value_of(server, slot, q->by) : 0;
		heap[count++] = (struct ranked){q->ascending ? value : ~value, slot};
	}
	for (size_t at = count / 2; at-- > 0;)
		sift_down(heap, count, at);
	size_t shown = count < (size_t)q->limit ? count : (size_t)q->limit;
	resp_array(w, shown);
	for (; shown > 0; shown--) {
		reply_slot(server, heap[0].slot, q->metrics, w);
		heap[0] = heap[--count];
		sift_down(heap, count, 0);
	}
	a->release(a, heap, SLOT_COUNT * sizeof(*heap));
}

/* ---- arguments ---- */

static bool
is_number_in(struct span text, int64_t least, int64_t most, int64_t *number)
{
	return number_parse(text.at, text.len, number) && *number >= least && *number <= most;
}

/* SLOTSRANGE first last */
static bool
take_range(const struct call *call, struct query *q, struct resp_writer *w)
{
	if (!is_number_in(call->argv[3], 0, SLOT_COUNT - 1, &q->first) ||
	    !is_number_in(call->argv[4], 0, SLOT_COUNT - 1, &q->last))
		resp_error(w, "ERR Invalid or out of range slot");
	else if (q->first > q->last)
		resp_errorf(w, "ERR Start slot number %ld is greater than end slot number %ld",
			    q->first, q->last);
	else
		return true;
	return false;
}

/* ORDERBY figure [LIMIT count] [ASC | DESC]. Returns NULL or the error. */
static const char *
take_order(const struct call *call, struct query *q)
{
	unsigned limits = 0, directions = 0;
	q->by = FIGURE_KEYS;
	while (q->by < FIGURE_COUNT && !span_is(call->argv[3], figures[q->by].name))
		q->by++;
	if (q->by == FIGURE_COUNT || !is_shown(q->by, q->metrics))
		return "ERR Unrecognized sort metric for ORDERBY.";
	for (uint32_t i = 4; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (span_is(word, "limit") && i + 1 < call->argc) {
			if (!is_number_in(call->argv[++i], 1, SLOT_COUNT, &q->limit))
				return "ERR Limit has to lie in between 1 and 16384 (maximum "
				       "number "
				       "of slots).";
			limits++;
		} else if (span_is(word, "asc") || span_is(word, "desc")) {
			q->ascending = span_is(word, "asc");
			directions++;
		} else {
			return ERROR_SYNTAX;
		}
		if (limits > 1 || directions > 1)
			return "ERR Multiple filters of the same type are disallowed.";
	}
	return NULL;
}

void
cmd_slot_stats(struct server *server, struct call *call, struct resp_writer *w)
{
	struct query q = {.last = SLOT_COUNT - 1,
			  .limit = SLOT_COUNT,
			  .by = FIGURE_COUNT,
			  .metrics = slot_metrics_of(server->config.cluster_slot_stats)};
	const char *error;
	if (call->argc == 5 && span_is(call->argv[2], "slotsrange")) {
		if (take_range(call, &q, w))
			reply_query(server, &q, w);
	} else if (!span_is(call->argv[2], "orderby")) {
		reply_subcommand_syntax(w, call);
	} else if ((error = take_order(call, &q)) != NULL) {
		resp_error(w, error);
	} else {
		reply_query(server, &q, w);
	}
	keyspace_select(server->keys, call->session->db);
}
