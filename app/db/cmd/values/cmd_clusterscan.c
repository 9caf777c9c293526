/* app/db/cmd/values/cmd_clusterscan.c - CLUSTERSCAN, as in Valkey 9.1.
 *
 * A cursor is "node-{tag}-number". It is routed like a key, and the tag selects the slot. The
 * number is a position in that slot's table, and is valid only for the process that "node" names.
 * Any other starts the slot anew, so keys may be returned twice after a failover, but none is
 * missed.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/values/key_scan.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/slot_table.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"

#define NODE_LEN   6
#define CURSOR_MAX 48
#define SLOTS_MAX  4096u /* that one call may pass */

/* Returns the slot to which SLOT or MATCH restricts the scan, or SLOT_COUNT. */
static uint32_t
only_slot(const struct scan_options *o)
{
	return o->slot != SLOT_COUNT ? o->slot : pattern_slot(o->pattern);
}

static void
reply_place(const struct server *server, struct scan_place at, struct resp_writer *w)
{
	char tag[SLOT_TAG_LEN], text[CURSOR_MAX];
	if (at.slot == SLOT_COUNT) {
		resp_bulk_text(w, "0");
		return;
	}
	slot_tag((uint16_t)at.slot, tag);
	snprintf(text, sizeof(text), "%.*s-{%.*s}-%u", NODE_LEN,
		 at.cursor != 0 ? server->group->servers[0]->identity.run_id : "0", SLOT_TAG_LEN,
		 tag, at.cursor);
	resp_bulk_text(w, text);
}

static void
reply_cursor(const struct server *server, const struct key_scan *scan, struct scan_place next,
	     struct resp_writer *w)
{
	if (next.slot == scan->end && only_slot(&scan->options) != SLOT_COUNT)
		next.slot = SLOT_COUNT;
	reply_place(server, next, w);
}

/* Replies without keys, and sends the client to the start of a slot, or ends its scan. */
static void
reply_start(const struct server *server, uint32_t slot, struct resp_writer *w)
{
	resp_array(w, 2);
	reply_place(server, (struct scan_place){slot, 0}, w);
	resp_array(w, 0);
}

static bool
take_place(const struct server *server, const struct call *call, struct scan_place *at)
{
	const struct span text = call->argv[1];
	const uint8_t *end = text.at + text.len, *first = memchr(text.at, '-', text.len);
	const uint8_t *second =
		first != NULL ? memchr(first + 1, '-', (size_t)(end - first - 1)) : NULL;
	uint64_t cursor;
	if (second == NULL || key_slot(first + 1, (size_t)(second - first - 1)) != call->key.slot ||
	    !take_cursor((struct span){second + 1, (size_t)(end - second - 1)}, &cursor))
		return false;
	bool is_ours = first - text.at == NODE_LEN &&
		       memcmp(text.at, server->group->servers[0]->identity.run_id, NODE_LEN) == 0;
	*at = (struct scan_place){call->key.slot, is_ours ? (uint32_t)cursor : 0};
	return true;
}

/* Returns the end of the range of slots, from this one on, that are served in the same way. word
 * is the one by which the call was admitted: the first slot may be another node's by now. */
static uint32_t
range_end(const struct slot_table *slots, uint32_t first, uint32_t word)
{
	uint32_t end = first + 1;
	while (end < SLOT_COUNT && end - first < SLOTS_MAX &&
	       slot_table_get(slots, (uint16_t)end) == word)
		end++;
	return end;
}

static bool
check_type_name(struct span name, struct resp_writer *w)
{
	static const char *const names[] = {"string", "list", "set", "zset", "hash", "stream"};
	for (size_t i = 0; i < countof(names); i++)
		if (name.at == NULL || span_is(name, names[i]))
			return true;
	resp_errorf(w, "ERR unknown type name '%.*s'", (int)name.len, (const char *)name.at);
	return false;
}

static void
cmd_clusterscan(struct server *server, struct call *call, struct resp_writer *w)
{
	struct key_scan scan = {.reply_cursor = reply_cursor};
	if (!server->group->sharded) {
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w),
			   "ERR This instance has cluster support disabled");
		return;
	}
	if (!take_scan_options(call, 2, &scan.options, w) || !check_type_name(scan.options.type, w))
		return;
	uint32_t only = only_slot(&scan.options), matched = pattern_slot(scan.options.pattern);
	bool is_empty = matched != SLOT_COUNT && matched != only;
	if (span_equal(call->argv[1], SPAN("0"))) {
		reply_start(server, is_empty ? SLOT_COUNT : only % SLOT_COUNT, w);
	} else if (!take_place(server, call, &scan.from)) {
		resp_error(w, "ERR Invalid cursor");
	} else if (scan.options.slot != SLOT_COUNT && scan.options.slot != scan.from.slot) {
		resp_error(w, "ERR Cursor slot mismatch with SLOT argument");
	} else if (matched != SLOT_COUNT && matched != scan.from.slot) {
		reply_start(server, !is_empty && matched > scan.from.slot ? matched : SLOT_COUNT,
			    w);
	} else {
		scan.end = only != SLOT_COUNT ? only + 1
					      : range_end(server->group->slots, scan.from.slot,
							  call->conditions.word);
		key_scan_reply(server, call, &scan, w);
	}
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"clusterscan", cmd_clusterscan, -2, READONLY, SCOPE_SCAN, KEY(NOT),
	 .traits = TRAIT_ALL_SLOTS,
	 .tips = "nondeterministic_output request_policy:special response_policy:special",
	 .of_valkey = true,
	 SYNTAX("cursor [MATCH:match-pattern/pattern] [COUNT:count/integer] [TYPE:type] "
		"[SLOT:slot/integer]"),
	 ABOUT("9.1.0", "cluster", "@keyspace @read @slow", "Iterates over the keys of a cluster")},
};
/* clang-format on */

const struct command_list clusterscan_commands = COMMAND_LIST(rows);
