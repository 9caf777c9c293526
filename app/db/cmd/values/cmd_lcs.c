/* app/db/cmd/values/cmd_lcs.c - LCS: the longest common subsequence of two strings.
 *
 *     longest(i, j) = how long it is for the first i bytes of a and the first j bytes of b
 *
 * Backtracking from the far corner gives its bytes, last first, and the ranges that match. The path
 * is not stored, but walked twice: to count, then to write. That needs only one bit per cell, which
 * says whether longest() is the same as to its left. A row of those bits follows from the one above
 * it by an addition (H. Hyyro, "Bit-parallel LCS-length computation revisited", 2004).
 */
#include <stdckdint.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/bytes.h"
#include "proto/base/number.h"

struct lcs {
	struct span a, b;
	uint16_t kind_of[UINT8_MAX +
			 1]; /* numbers the bytes of a from 1 on; 0: a has no such byte */
	size_t kinds;
	size_t words, stride; /* of a row: as it is computed, and its bytes as it is stored */
	uint64_t *row;
	uint64_t *places; /* behind it: for each kind, a row with the bits of its places in b */
	uint8_t *rows;    /* behind them: a.len rows, and a spare word */
	size_t size;      /* bytes of all three */
	size_t longest;
	bool length, ranges, with_length;
	int64_t range_min;
};

static void
fill(struct lcs *l)
{
	uint64_t *row = l->row;
	memset(row, UINT8_MAX, l->words * sizeof(*row));
	memset(l->places, 0, l->kinds * l->words * sizeof(*row));
	for (size_t j = 0; j < l->b.len; j++)
		l->places[l->kind_of[l->b.at[j]] * l->words + j / 64] |= UINT64_C(1) << j % 64;
	for (size_t i = 0; i < l->a.len; i++) {
		const uint64_t *equal = l->places + l->kind_of[l->a.at[i]] * l->words;
		__uint128_t sum = 0;
		for (size_t k = 0; k < l->words; k++) {
			sum = (sum >> 64) + row[k] + (row[k] & equal[k]);
			row[k] = (uint64_t)sum | (row[k] & ~equal[k]);
			store_le64(l->rows + i * l->stride + k * sizeof(*row), row[k]);
		}
	}
	for (size_t k = 0; k < l->words; k++)
		l->longest += (size_t)__builtin_popcountll(~row[k]);
}

static bool
goes_up(const struct lcs *l, size_t i, size_t j)
{
	return (l->rows[(i - 1) * l->stride + (j - 1) / 8] >> (j - 1) % 8 & 1) == 0;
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
	size_t cells;
	if (ckd_mul(&cells, l->a.len + 1, l->b.len + 1) ||
	    cells > string_limit(server, call->session) / sizeof(uint32_t)) {
		resp_error(w, "ERR Insufficient memory, transient memory for LCS exceeds "
			      "proto-max-bulk-len");
		return false;
	}
	l->kinds = 1;
	for (size_t i = 0; i < l->a.len; i++)
		if (l->kind_of[l->a.at[i]] == 0)
			l->kind_of[l->a.at[i]] = (uint16_t)l->kinds++;
	l->words = (l->b.len + 63) / 64;
	l->stride = (l->b.len + 7) / 8;
	l->size = ((1 + l->kinds) * l->words + 1) * sizeof(*l->row) + l->a.len * l->stride;
	l->row = a->alloc(a, l->size);
	if (l->row == NULL) {
		resp_error(w, "ERR Insufficient memory, failed allocating transient memory for "
			      "LCS");
		return false;
	}
	l->places = l->row + l->words;
	l->rows = (uint8_t *)(l->places + l->kinds * l->words);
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
