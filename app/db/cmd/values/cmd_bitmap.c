/* app/db/cmd/values/cmd_bitmap.c - strings as bitmaps: GETBIT to BITFIELD. Arguments are checked in
 * the order of Redis 7.0. */
#include <stdckdint.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/values/bits.h"
#include "app/db/exec/admit/room.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/number.h"

#define ERROR_BIT_OFFSET "ERR bit offset is not an integer or out of range"
#define ERROR_BIT        "ERR bit is not an integer or out of range"

/* Parses a bit offset. If width is not 0, "#n" means n times width. */
static bool
take_bit_offset(uint64_t len_max, struct span word, unsigned width, uint64_t *offset,
		struct resp_writer *w)
{
	int64_t value;
	bool times = width > 0 && word.len > 0 && word.at[0] == '#';
	bool fits = number_parse(word.at + times, word.len - times, &value) &&
		    (!times || !ckd_mul(&value, value, (int64_t)width)) && value >= 0 &&
		    (uint64_t)value >> 3 < len_max;
	if (!fits) {
		resp_error(w, ERROR_BIT_OFFSET);
		return false;
	}
	*offset = (uint64_t)value;
	return true;
}

/* Grows the string to hold the bit, and returns its bytes. On error it replies and returns NULL. */
static uint8_t *
room_for_bit(struct server *server, struct call *call, uint64_t bit, struct resp_writer *w)
{
	struct keyspace *ks = server->keys;
	struct entry *e = keyspace_find(ks, &call->key, server->unix_ms);
	if (!check_type(e, VALUE_STRING, w))
		return NULL;
	size_t len = (size_t)(bit / 8) + 1, old = e != NULL ? entry_value(e).len : 0;
	if (len > STRING_LEN_MAX) { /* take_bit_offset() checks only the first bit of a field */
		resp_error(w, ERROR_BIT_OFFSET);
		return NULL;
	}
	uint8_t *at = keyspace_resize(ks, &call->key, old > len ? old : len, server->unix_ms);
	if (at == NULL)
		reply_out_of_memory(w);
	return at;
}

static struct span
value_of(const struct entry *e) /* NULL: empty */
{
	return e != NULL ? entry_value(e) : SPAN("");
}

static bool
has_bit(struct span value, uint64_t bit)
{
	return value.len > bit / 8;
}

static void
cmd_getbit(struct server *server, struct call *call, struct resp_writer *w)
{
	struct bit_field bit = {.width = 1};
	if (!take_bit_offset(string_limit(server, call->session), call->argv[2], 0, &bit.offset, w))
		return;
	const struct entry *e = find_first_key(server, call);
	if (check_type(e, VALUE_STRING, w))
		resp_integer(w, bits_read(value_of(e), &bit));
}

static void
cmd_setbit(struct server *server, struct call *call, struct resp_writer *w)
{
	struct bit_field bit = {.width = 1};
	int64_t value;
	if (!take_bit_offset(string_limit(server, call->session), call->argv[2], 0, &bit.offset, w))
		return;
	if (!number_parse(call->argv[3].at, call->argv[3].len, &value) ||
	    (value != 0 && value != 1)) {
		resp_error(w, ERROR_BIT);
		return;
	}
	const struct entry *e = use_key(server, &call->key);
	if (!check_type(e, VALUE_STRING, w))
		return;
	if (has_bit(value_of(e), bit.offset) && bits_read(value_of(e), &bit) == value) {
		resp_integer(w, value); /* no change, so WATCH is not triggered */
		return;
	}
	uint8_t *at = room_for_bit(server, call, bit.offset, w);
	if (at == NULL)
		return;
	resp_integer(w, bits_read((struct span){at, bit.offset / 8 + 1}, &bit));
	bits_write(at, &bit, value);
}

/* ---- ranges ---- */

struct bit_range {
	int64_t start, end;
	bool in_bits, empty;
};

static bool
take_unit(struct span word, bool *in_bits, struct resp_writer *w)
{
	*in_bits = span_is(word, "bit");
	if (*in_bits || span_is(word, "byte"))
		return true;
	resp_error(w, ERROR_SYNTAX);
	return false;
}

/* Resolves negative indexes and clamps the range, which is then in bits, or empty. */
static void
settle_range(struct bit_range *r, size_t len)
{
	int64_t total = (int64_t)(r->in_bits ? len * 8 : len);
	r->start = r->start < 0 ? r->start + total : r->start;
	r->end = r->end < 0 ? r->end + total : r->end;
	r->start = r->start < 0 ? 0 : r->start;
	r->end = r->end < 0 ? 0 : r->end;
	r->end = r->end >= total ? total - 1 : r->end;
	r->empty = r->start > r->end;
	if (r->empty || r->in_bits)
		return;
	r->start *= 8;
	r->end = r->end * 8 + 7;
}

/* Parses "[start [end [BYTE | BIT]]]" from argv[at] on. */
static bool
take_range(const struct call *call, uint32_t at, struct bit_range *r, struct resp_writer *w)
{
	uint32_t count = call->argc - at;
	*r = (struct bit_range){.start = 0, .end = -1};
	if (count > 3) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	return (count < 1 || take_integer(call->argv[at], &r->start, w)) &&
	       (count < 3 || take_unit(call->argv[at + 2], &r->in_bits, w)) &&
	       (count < 2 || take_integer(call->argv[at + 1], &r->end, w));
}

static void
cmd_bitcount(struct server *server, struct call *call, struct resp_writer *w)
{
	struct bit_range r;
	if (!take_range(call, 2, &r, w))
		return;
	const struct entry *e = find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	if (e == NULL || (r.start < 0 && r.end < 0 && r.start > r.end)) {
		resp_integer(w, 0);
		return;
	}
	struct span value = entry_value(e);
	settle_range(&r, value.len);
	resp_integer(w,
		     r.empty ? 0 : (int64_t)bits_count(value, (uint64_t)r.start, (uint64_t)r.end));
}

static void
cmd_bitpos(struct server *server, struct call *call, struct resp_writer *w)
{
	struct bit_range r;
	int64_t bit;
	if (!take_integer(call->argv[2], &bit, w))
		return;
	if (bit != 0 && bit != 1) {
		resp_error(w, "ERR The bit argument must be 1 or 0.");
		return;
	}
	if (!take_range(call, 3, &r, w))
		return;
	struct entry *e = find_first_key(server, call);
	if (e == NULL) { /* a missing key is an endless run of zeros */
		resp_integer(w, bit ? -1 : 0);
		return;
	}
	if (!check_type(e, VALUE_STRING, w))
		return;
	struct span value = entry_value(e);
	settle_range(&r, value.len);
	int64_t at =
		r.empty ? -1 : bits_find(value, (unsigned)bit, (uint64_t)r.start, (uint64_t)r.end);
	/* With no end given, zeros follow the string. */
	if (at < 0 && bit == 0 && !r.empty && call->argc < 5)
		at = (int64_t)value.len * 8;
	resp_integer(w, at);
}

/* ---- BITOP ---- */

#define ADOPTED_MIN 65536u /* such a result is stored without a copy */
#define ONE_PIECE   4096u  /* bytes that BITOP ONE combines at a time */
#define FOLDED_MAX  16u    /* sources of BITOP that are combined in one pass */

/* In DIFF, DIFF1 and ANDOR, X is the first source and Y the OR of the others. */
enum bit_operation {
	BITOP_AND,
	BITOP_OR,
	BITOP_XOR,
	BITOP_NOT,
	BITOP_DIFF,  /* X and not Y */
	BITOP_DIFF1, /* Y and not X */
	BITOP_ANDOR, /* X and Y */
	BITOP_ONE,   /* the bits that are set in exactly one source */
	BITOP_UNKNOWN
};

static enum bit_operation
bit_operation_of(struct span word)
{
	static const char *const names[] = {"and",  "or",    "xor",   "not",
					    "diff", "diff1", "andor", "one"};
	for (unsigned i = 0; i < BITOP_UNKNOWN; i++)
		if (span_is(word, names[i]))
			return (enum bit_operation)i;
	return BITOP_UNKNOWN;
}

static struct span
source(struct server *server, const struct call *call, uint32_t i)
{
	return value_of(i < call->argc ? find_key(server, call->argv[i]) : NULL);
}

/* Combines the sources from argv[first] on. Returns the result, which a single source is itself. */
static struct span
fold(struct server *server, const struct call *call, uint32_t first, enum bit_gate gate,
     struct span room)
{
	struct span sources[FOLDED_MAX] = {source(server, call, first)};
	for (uint32_t next = first + 1; next < call->argc; sources[0] = room) {
		unsigned count = 1;
		while (count < FOLDED_MAX && next < call->argc)
			sources[count++] = source(server, call, next++);
		bits_fold((uint8_t *)(uintptr_t)room.at, room.len, gate, sources, count);
	}
	return sources[0];
}

/* at has 2 * len bytes: its second half collects the bits that are set in several sources. */
static void
compute_one(struct server *server, const struct call *call, uint8_t *at, size_t len)
{
	struct span odd = {at, len}, several = {at + len, len};
	memset(at, 0, 2 * len);
	for (uint32_t i = 3; i < call->argc; i++) {
		struct span next = source(server, call, i);
		for (size_t done = 0; done < next.len; done += ONE_PIECE) {
			uint8_t twice[ONE_PIECE];
			size_t n = next.len - done < ONE_PIECE ? next.len - done : ONE_PIECE;
			struct span piece = {next.at + done, n}, so_far = {odd.at + done, n};
			bits_combine(twice, n, BIT_AND, so_far, piece);
			bits_combine(at + done, n, BIT_XOR, so_far, piece);
			bits_combine(at + len + done, n, BIT_OR,
				     (struct span){several.at + done, n}, (struct span){twice, n});
		}
	}
	bits_combine(at, len, BIT_AND_NOT, odd, several);
}

static void
compute(struct server *server, const struct call *call, enum bit_operation operation, uint8_t *at,
	size_t len)
{
	static const enum bit_gate gates[BITOP_UNKNOWN] = {
		[BITOP_AND] = BIT_AND,  [BITOP_OR] = BIT_OR,        [BITOP_XOR] = BIT_XOR,
		[BITOP_NOT] = BIT_NOR,  [BITOP_DIFF] = BIT_AND_NOT, [BITOP_DIFF1] = BIT_AND_NOT,
		[BITOP_ANDOR] = BIT_AND};
	enum bit_gate gate = gates[operation];
	if (operation == BITOP_ONE) {
		compute_one(server, call, at, len);
		return;
	}
	if (operation < BITOP_NOT && call->argc > 4) {
		fold(server, call, 3, gate, (struct span){at, len});
		return;
	}
	struct span x = source(server, call, 3);
	struct span y = fold(server, call, 4, BIT_OR, (struct span){at, len});
	if (operation == BITOP_DIFF1)
		bits_combine(at, len, gate, y, x);
	else /* a single source is combined with itself or with zeros */
		bits_combine(at, len, gate, x, call->argc == 4 && gate == BIT_AND ? x : y);
}

static bool
check_sources(enum bit_operation operation, uint32_t sources, struct resp_writer *w)
{
	static const char *const names[BITOP_UNKNOWN] = {
		[BITOP_DIFF] = "DIFF", [BITOP_DIFF1] = "DIFF1", [BITOP_ANDOR] = "ANDOR"};
	if (operation == BITOP_UNKNOWN)
		resp_error(w, ERROR_SYNTAX);
	else if (operation == BITOP_NOT && sources != 1)
		resp_error(w, "ERR BITOP NOT must be called with a single source key.");
	else if (names[operation] != NULL && sources < 2)
		resp_errorf(w, "ERR BITOP %s must be called with at least two source keys.",
			    names[operation]);
	else
		return true;
	return false;
}

/* For the operations that Redis 7.0 does not have, replicas get the result. */
static void
cmd_bitop(struct server *server, struct call *call, struct resp_writer *w)
{
	enum bit_operation operation = bit_operation_of(call->argv[1]);
	struct keyspace *ks = server->keys;
	bool feeds_result = operation > BITOP_NOT;
	size_t len = 0;
	if (!check_sources(operation, call->argc - 3, w))
		return;
	for (uint32_t i = 3; i < call->argc; i++) {
		const struct entry *e = read_key(server, call->argv[i]);
		if (!check_type(e, VALUE_STRING, w))
			return;
		struct span value = value_of(e);
		len = value.len > len ? value.len : len;
	}
	if (len == 0) {
		if (keyspace_delete(ks, &call->key, server->unix_ms) && feeds_result)
			feed_instead(server, (struct span[]){SPAN("DEL"), call->argv[2]}, 2);
		resp_integer(w, 0);
		return;
	}
	struct blob *room = blob_create(server->data, operation == BITOP_ONE ? 2 * len : len);
	if (room == NULL) {
		reply_out_of_memory(w);
		return;
	}
	struct span result = {room->bytes, len};
	compute(server, call, operation, room->bytes, len);
	bool adopts = len >= ADOPTED_MIN && room->len == len;
	if ((adopts ? keyspace_put_blob(ks, &call->key, room, 0)
		    : keyspace_put(ks, &call->key, result, 0)) == KEY_OK) {
		if (feeds_result)
			feed_instead(server, (struct span[]){SPAN("SET"), call->argv[2], result},
				     3);
		resp_integer(w, (int64_t)len);
	} else {
		reply_out_of_memory(w);
	}
	blob_release(server->data, room);
}

/* ---- BITFIELD ---- */

#define FIELDS_KEPT 16u

enum field_kind { FIELD_GET, FIELD_SET, FIELD_INCRBY, FIELD_OVERFLOW, FIELD_UNKNOWN };

struct field_operation {
	enum field_kind kind;
	enum bit_overflow overflow; /* the last OVERFLOW before it */
	struct bit_field field;
	int64_t value;
};

static enum field_kind
field_kind_of(struct span word, uint32_t arguments)
{
	static const struct {
		const char *name;
		uint32_t arguments;
	} kinds[] = {{"get", 2}, {"set", 3}, {"incrby", 3}, {"overflow", 1}};
	for (unsigned i = 0; i < FIELD_UNKNOWN; i++)
		if (span_is(word, kinds[i].name) && arguments >= kinds[i].arguments)
			return (enum field_kind)i;
	return FIELD_UNKNOWN;
}

static bool
take_overflow(struct span word, enum bit_overflow *overflow, struct resp_writer *w)
{
	if (span_is(word, "wrap"))
		*overflow = BIT_WRAP;
	else if (span_is(word, "sat"))
		*overflow = BIT_SATURATE;
	else if (span_is(word, "fail"))
		*overflow = BIT_FAIL;
	else
		resp_error(w, "ERR Invalid OVERFLOW type specified");
	return span_is(word, "wrap") || span_is(word, "sat") || span_is(word, "fail");
}

/* Parses a type such as "i16" or "u8". */
static bool
take_field_type(struct span word, struct bit_field *field, struct resp_writer *w)
{
	int64_t width = 0;
	bool known = word.len > 1 && (word.at[0] == 'i' || word.at[0] == 'u') &&
		     number_parse(word.at + 1, word.len - 1, &width);
	field->is_signed = known && word.at[0] == 'i';
	if (!known || width < 1 || width > (field->is_signed ? 64 : 63)) {
		resp_error(w, "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 "
			      "is not supported but i64 is.");
		return false;
	}
	field->width = (uint8_t)width;
	return true;
}

/* Parses the operation at argv[*i] and moves *i past it. On error it replies and returns false. */
static bool
take_field_operation(struct server *server, struct call *call, uint32_t *i,
		     struct field_operation *o, struct resp_writer *w)
{
	const struct span *argv = call->argv + *i;
	o->kind = field_kind_of(argv[0], call->argc - *i - 1);
	switch (o->kind) {
	case FIELD_UNKNOWN:
		resp_error(w, ERROR_SYNTAX);
		return false;
	case FIELD_OVERFLOW:
		*i += 2;
		return take_overflow(argv[1], &o->overflow, w);
	case FIELD_GET:
	case FIELD_SET:
	case FIELD_INCRBY:
		break;
	}
	if (!take_field_type(argv[1], &o->field, w) ||
	    !take_bit_offset(string_limit(server, call->session), argv[2], o->field.width,
			     &o->field.offset, w) ||
	    (o->kind != FIELD_GET && !take_integer(argv[3], &o->value, w)))
		return false;
	*i += o->kind == FIELD_GET ? 3 : 4;
	return true;
}

/* The operations of a call. Those behind the first FIELDS_KEPT are parsed again in each pass. */
struct field_list {
	struct server *server;
	struct call *call;
	size_t count;
	int64_t last_written; /* the last bit that any operation writes; -1 if none does */
	struct field_operation kept[FIELDS_KEPT], current;
	uint32_t behind_kept, next; /* indexes of arguments */
};

/* Validates all operations. */
static bool
survey_fields(struct server *server, struct call *call, struct field_list *l, struct resp_writer *w)
{
	struct field_operation o = {.overflow = BIT_WRAP};
	l->server = server;
	l->call = call;
	l->count = 0;
	l->last_written = -1;
	for (uint32_t i = 2; i < call->argc;) {
		if (!take_field_operation(server, call, &i, &o, w))
			return false;
		if (o.kind == FIELD_OVERFLOW)
			continue;
		if (l->count++ < FIELDS_KEPT) {
			l->kept[l->count - 1] = o;
			l->behind_kept = i;
		}
		int64_t last = (int64_t)(o.field.offset + o.field.width) - 1;
		if (o.kind != FIELD_GET && last > l->last_written)
			l->last_written = last;
	}
	return true;
}

/* Call this for each operation in turn. OVERFLOW is not counted as one. */
static const struct field_operation *
nth_field(struct field_list *l, size_t nth, struct resp_writer *w)
{
	if (nth < FIELDS_KEPT)
		return &l->kept[nth];
	if (nth == FIELDS_KEPT) {
		l->current = l->kept[FIELDS_KEPT - 1];
		l->next = l->behind_kept;
	}
	while (take_field_operation(l->server, l->call, &l->next, &l->current, w) &&
	       l->current.kind == FIELD_OVERFLOW)
		;
	return &l->current;
}

/* Computes the field's value after SET or INCRBY. Returns false if OVERFLOW FAIL applies. */
static bool
next_of(const struct field_operation *o, int64_t old, int64_t *now)
{
	bool sets = o->kind == FIELD_SET;
	return bits_add(&o->field, o->overflow, sets ? o->value : old, sets ? 0 : o->value, now);
}

/* Runs one operation and replies. at is NULL if no operation changes anything. Returns whether
 * Redis counts it as a change, which it does for every write to a value that has grown. */
static bool
run_field(const struct field_operation *o, struct span value, uint8_t *at, bool grown,
	  struct resp_writer *w)
{
	int64_t old = bits_read(value, &o->field), now;
	if (o->kind == FIELD_GET) {
		resp_integer(w, old);
		return false;
	}
	if (!next_of(o, old, &now)) {
		resp_null(w);
		return false;
	}
	if (at != NULL)
		bits_write(at, &o->field, now);
	resp_integer(w, o->kind == FIELD_SET ? old : now);
	return grown || now != old;
}

/* Returns whether any operation changes the value. Each is tried on the present value, which is
 * right up to the first one that changes it. */
static bool
fields_change(struct field_list *l, struct span value, struct resp_writer *w)
{
	for (size_t i = 0; i < l->count; i++) {
		const struct field_operation *o = nth_field(l, i, w);
		if (o->kind == FIELD_GET)
			continue;
		int64_t old = bits_read(value, &o->field), now;
		if (next_of(o, old, &now) && now != old)
			return true;
	}
	return false;
}

static void
cmd_bitfield(struct server *server, struct call *call, struct resp_writer *w)
{
	struct field_list list;
	uint8_t *at = NULL;
	if (!survey_fields(server, call, &list, w))
		return;
	int64_t last = list.last_written, changes = 0;
	if (last >= 0 && (call->command->flags & COMMAND_READONLY)) {
		resp_error(w, "ERR BITFIELD_RO only supports the GET subcommand");
		return;
	}
	const struct entry *e =
		last >= 0 ? use_key(server, &call->key) : find_first_key(server, call);
	if (!check_type(e, VALUE_STRING, w))
		return;
	for (size_t i = 0; i < list.count && i < FIELDS_KEPT; i++)
		if (has_bit(value_of(e), list.kept[i].field.offset))
			__builtin_prefetch(value_of(e).at + list.kept[i].field.offset / 8);
	bool grows = last >= 0 && !has_bit(value_of(e), (uint64_t)last);
	if (grows || (last >= 0 && fields_change(&list, value_of(e), w))) {
		at = room_for_bit(server, call, (uint64_t)last, w);
		if (at == NULL)
			return;
		e = find_key(server, call->argv[1]);
	}
	struct span value = value_of(e);
	resp_array(w, list.count);
	for (size_t i = 0; i < list.count; i++)
		changes += run_field(nth_field(&list, i, w), value, at, grows, w);
	if (changes > 0)
		keyspace_count_changes(server->keys, changes - 1);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"bitcount", cmd_bitcount, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key [start/integer [end/integer [BYTE|BIT]]]"),
	 ABOUT("2.6.0", "bitmap", "@read @bitmap @slow", "Counts the one bits of a string")},
	{"bitfield", cmd_bitfield, -2, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY(RW | ACCESS | UPDATE | VARIABLE), .string_end = room_end_of_bitfield,
	 .key_flags = bitfield_key_flags, FEED(SAME), EVENT(NAMED, STRING, "setbit"),
	 SYNTAX("key [(GET:(encoding offset/integer)|([OVERFLOW:(WRAP|SAT|FAIL)] (SET:(encoding "
		"offset/integer value/integer)|INCRBY:(encoding offset/integer "
		"increment/integer))))...]"),
	 ABOUT("3.2.0", "bitmap", "@write @bitmap @slow",
	       "Reads, sets and adds integers of any width inside a string")},
	{"bitfield_ro", cmd_bitfield, -2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key [GET:(encoding offset/integer),...]"),
	 ABOUT("6.0.0", "bitmap", "@read @bitmap @fast",
	       "Reads integers of any width inside a string")},
	{"bitop", cmd_bitop, -4, WRITE | DENYOOM, SCOPE_SLOT, KEYS_AT(2, -1, 1),
	 SPECS({OW | UPDATE, 2, 0, 1}, {RO | ACCESS, 3, -1, 1}), FEED(HANDLER),
	 EVENT(STORED, STRING, "set"),
	 SYNTAX("(AND|OR|XOR|NOT|DIFF|DIFF1|ANDOR|ONE) destkey/key key..."),
	 ABOUT("2.6.0", "bitmap", "@write @bitmap @slow",
	       "Combines strings bit by bit into another")},
	{"bitpos", cmd_bitpos, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key bit/integer [start/integer [end/integer [BYTE|BIT]]]"),
	 ABOUT("2.8.7", "bitmap", "@read @bitmap @slow",
	       "Finds the first bit that is set or clear")},
	{"getbit", cmd_getbit, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key offset/integer"),
	 ABOUT("2.2.0", "bitmap", "@read @bitmap @fast", "Reads one bit of a string")},
	{"setbit", cmd_setbit, 4, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), .string_end = room_end_of_setbit, EVENT(NAMED, STRING, "setbit"),
	 SYNTAX("key offset/integer value/integer"),
	 ABOUT("2.2.0", "bitmap", "@write @bitmap @slow", "Sets one bit of a string")},
};
/* clang-format on */

const struct command_list bitmap_commands = COMMAND_LIST(rows);
