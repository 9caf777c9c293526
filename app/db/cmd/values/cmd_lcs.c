/* app/db/cmd/values/cmd_lcs.c - LCS: the longest common subsequence of two strings.
 *
 *     longest(i, j) = how long it is for the first i bytes of a and the first j bytes of b
 *
 * Backtracking from the far corner gives its bytes, last first, and the ranges that match. The path
 * is not stored, but walked twice: to count, then to write. That needs only one bit per cell, which
 * says whether the path goes up, and one row of lengths.
 */
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/number.h"

struct lcs {
	struct span a, b;
	uint32_t *row; /* of longest(): b.len + 1 */
	uint8_t *ups;  /* behind it: a.len * b.len bits */
	size_t size;   /* bytes of both */
	size_t longest;
	bool length, ranges, with_length;
	int64_t range_min;
};

static void
fill(struct lcs *l)
{
	memset(l->row, 0, l->size);
	size_t bit = 0;
	for (size_t i = 0; i < l->a.len; i++) {
		uint32_t before = 0; /* up and left */
		for (size_t j = 0; j < l->b.len; j++, bit++) {
			uint32_t up = l->row[j + 1], left = l->row[j];
			if (l->a.at[i] == l->b.at[j])
				l->row[j + 1] = before + 1;
			else if (up > left)
				l->ups[bit / 8] |= (uint8_t)(1u << bit % 8);
			else
				l->row[j + 1] = left;
			before = up;
		}
	}
	l->longest = l->row[l->b.len];
}

static bool
goes_up(const struct lcs *l, size_t i, size_t j)
{
	size_t bit = (i - 1) * l->b.len + j - 1;
	return l->ups[bit / 8] >> bit % 8 & 1;
}

struct lcs_walk {
	size_t i, j; /* what is left of a and b */
};

/* Backtracks to the next run of equal bytes, a[i .. i + run) and b[j .. j + run). Returns its
 * length, or 0 at the end. */
static size_t
next_run(const struct lcs *l, struct lcs_walk *at)
{
	size_t run = 0;
	while (at->i > 0 && at->j > 0) {
		if (l->a.at[at->i - 1] == l->b.at[at->j - 1]) {
			run++;
			at->i--;
			at->j--;
		} else if (run > 0) {
			break;
		} else if (goes_up(l, at->i, at->j)) {
			at->i--;
		} else {
			at->j--;
		}
	}
	return run;
}

static void
reply_range(size_t start, size_t run, struct resp_writer *w)
{
	resp_array(w, 2);
	resp_integer(w, (int64_t)start);
	resp_integer(w, (int64_t)(start + run - 1));
}

/* Counts the matching ranges, and writes them unless w is NULL. */
static size_t
walk_ranges(const struct lcs *l, struct resp_writer *w)
{
	struct lcs_walk at = {l->a.len, l->b.len};
	size_t count = 0;
	for (size_t run; (run = next_run(l, &at)) > 0;) {
		if ((int64_t)run < l->range_min)
			continue;
		count++;
		if (w == NULL)
			continue;
		resp_array(w, l->with_length ? 3 : 2);
		reply_range(at.i, run, w);
		reply_range(at.j, run, w);
		if (l->with_length)
			resp_integer(w, (int64_t)run);
	}
	return count;
}

static void
reply_subsequence(struct server *server, const struct lcs *l, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	struct lcs_walk at = {l->a.len, l->b.len};
	size_t len = l->longest, left = len;
	uint8_t *bytes = a->alloc(a, len + 1);
	if (bytes == NULL) {
		reply_out_of_memory(w);
		return;
	}
	for (size_t run; (run = next_run(l, &at)) > 0;) {
		left -= run;
		memcpy(bytes + left, l->a.at + at.i, run);
	}
	resp_bulk(w, (struct span){bytes, len});
	a->release(a, bytes, len + 1);
}

static bool
take_options(struct call *call, struct lcs *l, struct resp_writer *w)
{
	for (uint32_t i = 3; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (span_is(word, "idx")) {
			l->ranges = true;
		} else if (span_is(word, "len")) {
			l->length = true;
		} else if (span_is(word, "withmatchlen")) {
			l->with_length = true;
		} else if (span_is(word, "minmatchlen") && i + 1 < call->argc) {
			if (!take_integer(call->argv[++i], &l->range_min, w))
				return false;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	if (l->ranges && l->length)
		resp_error(w, "ERR If you want both the length and indexes, please just use IDX.");
	return !l->ranges || !l->length;
}

/* Allocates the table. The limit applies to what redis-server would need, four bytes a cell. On
 * error it replies and returns false. */
static bool
take_table(struct server *server, const struct call *call, struct lcs *l, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	size_t cells, row = (l->b.len + 1) * sizeof(*l->row);
	if (__builtin_mul_overflow(l->a.len + 1, l->b.len + 1, &cells) ||
	    cells > string_limit(server, call->session) / sizeof(*l->row)) {
		resp_error(w, "ERR Insufficient memory, transient memory for LCS exceeds "
			      "proto-max-bulk-len");
		return false;
	}
	l->size = row + l->a.len * l->b.len / 8 + 1;
	l->row = a->alloc(a, l->size);
	if (l->row == NULL) {
		resp_error(w, "ERR Insufficient memory, failed allocating transient memory for "
			      "LCS");
		return false;
	}
	l->ups = (uint8_t *)l->row + row;
	return true;
}

static void
cmd_lcs(struct server *server, struct call *call, struct resp_writer *w)
{
	struct lcs l = {.range_min = 0};
	const struct entry *a = find_first_key(server, call);
	const struct entry *b = read_key(server, call->argv[2]);
	if ((a != NULL && a->type != VALUE_STRING) || (b != NULL && b->type != VALUE_STRING)) {
		resp_error(w, "ERR The specified keys must contain string values");
		return;
	}
	l.a = a != NULL ? entry_value(a) : SPAN("");
	l.b = b != NULL ? entry_value(b) : SPAN("");
	if (!take_options(call, &l, w) || !take_table(server, call, &l, w))
		return;
	fill(&l);
	if (l.ranges) {
		resp_map(w, 2);
		resp_bulk_text(w, "matches");
		resp_array(w, walk_ranges(&l, NULL));
		walk_ranges(&l, w);
		resp_bulk_text(w, "len");
		resp_integer(w, (int64_t)l.longest);
	} else if (l.length) {
		resp_integer(w, (int64_t)l.longest);
	} else {
		reply_subsequence(server, &l, w);
	}
	server->allocator->release(server->allocator, l.row, l.size);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"lcs", cmd_lcs, -3, READONLY, SCOPE_SLOT, KEYS_AT(1, 2, 1), SPECS({RO | ACCESS, 1, 1, 1}),
	 SYNTAX("key1/key key2/key [LEN] [IDX] [MINMATCHLEN:min-match-len/integer] "
		"[WITHMATCHLEN]"),
	 ABOUT("7.0.0", "string", "@read @string @slow",
	       "Finds the longest common subsequence of two strings")},
};
/* clang-format on */

const struct command_list lcs_commands = COMMAND_LIST(rows);
