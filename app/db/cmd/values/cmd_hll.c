/* app/db/cmd/values/cmd_hll.c - PFADD, PFCOUNT, PFMERGE, PFDEBUG, PFSELFTEST:
 * HyperLogLogs, which are strings (hll.h). */
#include <math.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/values/hll.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"

#define ERROR_NOT_ONE "WRONGTYPE Key is not a valid HyperLogLog string value."
#define ERROR_CORRUPT "INVALIDOBJ Corrupted HLL object detected"

#define SELF_TEST_ELEMENTS 100000u
#define SELF_TEST_ERROR    0.05 /* more than six times what is usual */

/* Returns true if e is NULL or a HyperLogLog. Otherwise it writes the error. */
static bool
check_hll(const struct entry *e, struct resp_writer *w)
{
	if (!check_type(e, VALUE_STRING, w))
		return false;
	if (e == NULL || hll_is_one(entry_value(e)))
		return true;
	resp_error(w, ERROR_NOT_ONE);
	return false;
}

/* Stores h under the key. Without memory it replies, changes nothing and returns false. */
static bool
store_hll(struct server *server, struct span name, const struct hll *h, struct resp_writer *w)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	uint8_t *to = keyspace_resize(server->keys, &key, h->len, server->unix_ms);
	if (to == NULL)
		reply_out_of_memory(w);
	else
		memcpy(to, h->bytes, h->len);
	return to != NULL;
}

/* ---- PFADD ---- */

/* Edits the registers in place. Most elements change nothing, and then the key is not written. */
static void
add_to_dense(struct server *server, const struct call *call, struct span value,
	     struct resp_writer *w)
{
	uint8_t *bytes = NULL;
	int64_t changes = 0;
	for (uint32_t i = 2; i < call->argc; i++) {
		struct hll_mark mark = hll_mark(call->argv[i]);
		if (hll_dense_get(value.at + HLL_HEADER_SIZE, mark.index) >= mark.value)
			continue;
		if (bytes == NULL)
			bytes = keyspace_resize(server->keys, &call->key, value.len,
						server->unix_ms);
		if (bytes == NULL) {
			reply_out_of_memory(w);
			return;
		}
		value.at = bytes;
		hll_dense_set(bytes + HLL_HEADER_SIZE, mark.index, mark.value);
		changes++;
	}
	if (changes > 0) {
		hll_invalidate_count(bytes);
		keyspace_count_changes(server->keys, changes - 1);
	}
	resp_integer(w, changes > 0);
}

static void
cmd_pfadd(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = use_key(server, &call->key);
	struct hll h;
	if (!check_hll(e, w))
		return;
	int64_t changes = e == NULL;
	if (e == NULL) {
		hll_init(&h);
		hll_invalidate_count(h.bytes);
	} else if (!hll_is_sparse(entry_value(e))) {
		add_to_dense(server, call, entry_value(e), w);
		return;
	} else if (!hll_load(&h, entry_value(e))) {
		resp_error(w, ERROR_CORRUPT);
		return;
	}
	for (uint32_t i = 2; i < call->argc; i++) {
		enum hll_result result =
			hll_add(&h, hll_mark(call->argv[i]), server->config.hll_sparse_max_bytes);
		if (result == HLL_CORRUPT) {
			resp_error(w, ERROR_CORRUPT);
			return;
		}
		changes += result == HLL_CHANGED;
	}
	if (changes > 0 && !store_hll(server, call->argv[1], &h, w))
		return;
	if (changes > 0)
		keyspace_count_changes(server->keys, changes - 1);
	resp_integer(w, changes > 0);
}

/* ---- PFCOUNT, PFMERGE ---- */

/* Merges the call's keys into zeroed registers. On error it replies and returns false. */
static bool
merge_keys(struct server *server, const struct call *call, uint8_t registers[HLL_REGISTERS],
	   bool *dense, struct resp_writer *w)
{
	for (uint32_t i = 1; i < call->argc; i++) {
		const struct entry *e = read_key(server, call->argv[i]);
		if (!check_hll(e, w))
			return false;
		if (e == NULL)
			continue;
		*dense |= !hll_is_sparse(entry_value(e));
		if (!hll_merge(registers, entry_value(e))) {
			resp_error(w, ERROR_CORRUPT);
			return false;
		}
	}
	return true;
}

/* Caches the count in the value, as Redis does, so this read is replicated. A replica caches it
 * too, for itself. Nothing is cached while the replication offset must not move. */
static void
keep_count(struct server *server, const struct call *call, const struct entry *e, uint64_t count)
{
	struct keyspace *ks = server->keys;
	if (server_was_delayed(server, ACTION_CHANGE))
		return;
	uint8_t *bytes = keyspace_resize(ks, &call->key, entry_value(e).len, server->unix_ms);
	if (bytes == NULL)
		return;
	hll_cache_count(bytes, count);
	if (server->feed.on)
		feed_instead(server, call->argv, call->argc);
}

static void
count_one(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = find_first_key(server, call);
	uint64_t count = 0;
	if (!check_hll(e, w))
		return;
	if (e != NULL && !hll_cached_count(entry_value(e).at, &count)) {
		uint8_t registers[HLL_REGISTERS] = {0};
		if (!hll_merge(registers, entry_value(e))) {
			resp_error(w, ERROR_CORRUPT);
			return;
		}
		count = hll_estimate(registers);
		keep_count(server, call, e, count);
	}
	resp_integer(w, (int64_t)count);
}

static void
count_union(struct server *server, struct call *call, struct resp_writer *w)
{
	uint8_t registers[HLL_REGISTERS] = {0};
	bool dense = false;
	if (merge_keys(server, call, registers, &dense, w))
		resp_integer(w, (int64_t)hll_estimate(registers));
}

static void
cmd_pfcount(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc == 2)
		count_one(server, call, w);
	else
		count_union(server, call, w);
}

/* Replaces the registers of a dense value in place, and replies. */
static void
overwrite_dense(struct server *server, struct span name, const uint8_t registers[HLL_REGISTERS],
		struct resp_writer *w)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	uint8_t *bytes = keyspace_resize(server->keys, &key, HLL_DENSE_SIZE, server->unix_ms);
	if (bytes == NULL) {
		reply_out_of_memory(w);
		return;
	}
	hll_pack(bytes + HLL_HEADER_SIZE, registers);
	hll_invalidate_count(bytes);
	resp_simple(w, "OK");
}

/* The destination's old value is merged too. The result is dense if any input is. */
static void
cmd_pfmerge(struct server *server, struct call *call, struct resp_writer *w)
{
	uint8_t registers[HLL_REGISTERS] = {0};
	struct hll h;
	bool dense = false;
	if (!merge_keys(server, call, registers, &dense, w))
		return;
	const struct entry *e = find_key(server, call->argv[1]);
	if (e != NULL && !hll_is_sparse(entry_value(e))) {
		overwrite_dense(server, call->argv[1], registers, w);
		return;
	}
	hll_init(&h);
	if (e != NULL && !hll_load(&h, entry_value(e))) {
		resp_error(w, ERROR_CORRUPT);
		return;
	}
	if (dense)
		hll_set_dense(&h, registers);
	for (uint16_t i = 0; !dense && i < HLL_REGISTERS; i++)
		if (registers[i] > 0)
			hll_add(&h, (struct hll_mark){i, registers[i]},
				server->config.hll_sparse_max_bytes);
	hll_invalidate_count(h.bytes);
	if (store_hll(server, call->argv[1], &h, w))
		resp_simple(w, "OK");
}

/* ---- PFDEBUG, PFSELFTEST ---- */

#define RUN_TEXT_MAX 10u /* "Z:16383 " */

/* Replies with the runs of a sparse value, such as "Z:16383 v:1,1". */
static void
reply_runs(struct server *server, struct span value, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	const uint8_t *at = value.at + HLL_HEADER_SIZE, *end = value.at + value.len;
	size_t size = (value.len - HLL_HEADER_SIZE) * RUN_TEXT_MAX + 1;
	struct text text = {.at = a->alloc(a, size), .size = size};
	if (text.at == NULL) {
		reply_out_of_memory(w);
		return;
	}
	while (hll_run_fits(at, end)) {
		struct hll_run run = hll_run_at(at);
		if (run.value > 0)
			text_add(&text, "v:%u,%u ", run.value, run.count);
		else
			text_add(&text, "%c:%u ", run.wide ? 'Z' : 'z', run.count);
		at += 1 + run.wide;
	}
	resp_bulk(w, (struct span){(uint8_t *)text.at, text.len > 0 ? text.len - 1 : 0});
	a->release(a, text.at, size);
}

/* Converts the key to the dense encoding. On error it replies and returns false. */
static bool
densify(struct server *server, const struct call *call, const struct entry *e, struct hll *h,
	struct resp_writer *w)
{
	bool sparse = hll_is_sparse(entry_value(e));
	if (!hll_load(h, entry_value(e)) || !hll_make_dense(h)) {
		resp_error(w, ERROR_CORRUPT);
		return false;
	}
	return !sparse || store_hll(server, call->argv[2], h, w);
}

static void
cmd_pfdebug(struct server *server, struct call *call, struct resp_writer *w)
{
	struct span what = call->argv[1];
	struct hll h;
	if (span_is(what, "simd")) { /* the choice is not the client's */
		if (span_is(call->argv[2], "on") || span_is(call->argv[2], "off"))
			resp_simple(w, "disabled");
		else
			resp_error(w, "ERR Argument must be ON or OFF");
		return;
	}
	const struct entry *e = use_key_named(server, call->argv[2]);
	if (!check_hll(e, w))
		return;
	if (e == NULL) {
		resp_error(w, "ERR The specified key does not exist");
		return;
	}
	bool sparse = hll_is_sparse(entry_value(e));
	if (span_is(what, "getreg")) {
		if (!densify(server, call, e, &h, w))
			return;
		resp_array(w, HLL_REGISTERS);
		for (uint16_t i = 0; i < HLL_REGISTERS; i++)
			resp_integer(w, hll_dense_get(h.bytes + HLL_HEADER_SIZE, i));
	} else if (span_is(what, "decode") && sparse) {
		reply_runs(server, entry_value(e), w);
	} else if (span_is(what, "decode")) {
		resp_error(w, "ERR HLL encoding is not sparse");
	} else if (span_is(what, "encoding")) {
		resp_simple(w, sparse ? "sparse" : "dense");
	} else if (span_is(what, "todense")) {
		if (densify(server, call, e, &h, w))
			resp_integer(w, sparse);
	} else {
		resp_errorf(w, "ERR Unknown PFDEBUG subcommand '%.*s'", (int)what.len,
			    (const char *)what.at);
	}
}

/* Checks that both encodings give the same registers, and that the estimate is close. */
static void
cmd_pfselftest(struct server *server, struct call *, struct resp_writer *w)
{
	struct hll sparse, dense;
	uint8_t registers[2][HLL_REGISTERS] = {{0}};
	hll_init(&sparse);
	hll_init(&dense);
	bool sound = hll_make_dense(&dense);
	for (uint64_t i = 1; i <= SELF_TEST_ELEMENTS && sound; i++) {
		uint64_t element = prng_next(&server->prng);
		struct hll_mark mark =
			hll_mark((struct span){(uint8_t *)&element, sizeof(element)});
		sound = hll_add(&sparse, mark, server->config.hll_sparse_max_bytes) ==
			hll_add(&dense, mark, 0);
	}
	sound = sound && hll_merge(registers[0], (struct span){sparse.bytes, sparse.len}) &&
		hll_merge(registers[1], (struct span){dense.bytes, dense.len}) &&
		memcmp(registers[0], registers[1], HLL_REGISTERS) == 0;
	double error = (double)hll_estimate(registers[1]) / SELF_TEST_ELEMENTS - 1;
	if (sound && fabs(error) < SELF_TEST_ERROR)
		resp_simple(w, "OK");
	else
		resp_error(w,
			   "TESTFAILED sparse and dense registers, or their estimate, are wrong");
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"pfadd", cmd_pfadd, -2, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, STRING, "pfadd"), SYNTAX("key [element...]"),
	 ABOUT("2.8.9", "hyperloglog", "@write @hyperloglog @fast",
	       "Adds elements to a HyperLogLog")},
	{"pfcount", cmd_pfcount, -2, READONLY | MAY_REPLICATE, SCOPE_SLOT, KEYS(RW | ACCESS),
	 FEED(HANDLER), SYNTAX("key..."),
	 ABOUT("2.8.9", "hyperloglog", "@read @hyperloglog @slow",
	       "Estimates the number of distinct elements")},
	{"pfdebug", cmd_pfdebug, 3, WRITE | DENYOOM | ADMIN, SCOPE_SLOT, KEYS_AT(2, 2, 1),
	 SPECS({RW | ACCESS, 2, 0, 1}), FEED(SAME), EVENT(NAMED, STRING, "pfdebug"),
	 SYNTAX("subcommand key"),
	 ABOUT("2.8.9", "hyperloglog", "@write @hyperloglog @admin @slow @dangerous",
	       "Inspects the internals of a HyperLogLog")},
	{"pfmerge", cmd_pfmerge, -2, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_SOURCES(RW | ACCESS | INSERT, RO | ACCESS), FEED(SAME),
	 EVENT(NAMED, STRING, "pfadd"), SYNTAX("destkey/key [sourcekey/key...]"),
	 ABOUT("2.8.9", "hyperloglog", "@write @hyperloglog @slow",
	       "Merges HyperLogLogs into one")},
	{"pfselftest", cmd_pfselftest, 1, ADMIN, SCOPE_CONN,
	 ABOUT("2.8.9", "hyperloglog", "@hyperloglog @admin @slow @dangerous",
	       "Checks registers and estimates of HyperLogLogs")},
};
/* clang-format on */

const struct command_list hll_commands = COMMAND_LIST(rows);
