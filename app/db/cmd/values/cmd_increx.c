/* app/db/cmd/values/cmd_increx.c - INCREX, as in Redis 8.8: adds to a number within bounds, and
 * sets the key's TTL.
 *
 *     INCREX key [BYINT n | BYFLOAT x] [LBOUND a] [UBOUND b] [SATURATE]
 *                [EX s | PX ms | EXAT s | PXAT ms | PERSIST] [ENX]
 *
 * Replicas get SET with the result, or DEL.
 */
#include <float.h>
#include <math.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/values/set_options.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "proto/base/number.h"

/* A long double holds every 64-bit integer exactly, so both kinds of number use it. */
static_assert(LDBL_MANT_DIG >= 64, "an int64_t fits into a long double");

struct increment {
	bool has_amount, is_float;
	bool saturates;                     /* SATURATE */
	bool only_new_ttl;                  /* ENX */
	struct span lower_text, upper_text; /* at NULL: not given */
	long double amount, lower, upper;
	struct set_options ttl;
};

/* ---- arguments ---- */

/* what is the subject of the error. */
static bool
take_number(const struct increment *n, struct span word, const char *what, long double *value,
	    struct resp_writer *w)
{
	int64_t integer;
	if (n->is_float && float_parse(word, value))
		return true;
	if (!n->is_float && number_parse(word.at, word.len, &integer)) {
		*value = (long double)integer;
		return true;
	}
	resp_errorf(w, "ERR %s is not %s", what,
		    n->is_float ? "a valid float" : "an integer or out of range");
	return false;
}

static bool
take_amount(struct increment *n, struct span option, struct span word, struct resp_writer *w)
{
	n->has_amount = true;
	n->is_float = span_is(option, "byfloat");
	if (!take_number(n, word, "Increment", &n->amount, w))
		return false;
	if (isinf(n->amount))
		resp_error(w, "ERR BYFLOAT increment cannot be Infinity");
	return !isinf(n->amount);
}

/* Reads the option at argv[*i]; *i is then the index of its last argument. */
static bool
take_option(const struct call *call, uint32_t *i, struct increment *n, struct resp_writer *w)
{
	struct span word = call->argv[*i];
	bool more = *i + 1 < call->argc;
	if (more && !n->has_amount && (span_is(word, "byint") || span_is(word, "byfloat")))
		return take_amount(n, word, call->argv[++*i], w);
	if (more && n->lower_text.at == NULL && span_is(word, "lbound")) {
		n->lower_text = call->argv[++*i];
	} else if (more && n->upper_text.at == NULL && span_is(word, "ubound")) {
		n->upper_text = call->argv[++*i];
	} else if (more && n->ttl.flags == 0 && is_expiry_unit(word)) {
		n->ttl = (struct set_options){
			.flags = SET_EXPIRE, .unit = word, .time = call->argv[++*i]};
	} else if (n->ttl.flags == 0 && !n->only_new_ttl && span_is(word, "persist")) {
		n->ttl.flags = SET_PERSIST;
	} else if (n->ttl.flags != SET_PERSIST && !n->only_new_ttl && span_is(word, "enx")) {
		n->only_new_ttl = true;
	} else if (!n->saturates && span_is(word, "saturate")) {
		n->saturates = true;
	} else {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	return true;
}

static bool
take_increment(struct server *server, const struct call *call, struct increment *n,
	       struct resp_writer *w)
{
	*n = (struct increment){.amount = 1};
	for (uint32_t i = 2; i < call->argc; i++)
		if (!take_option(call, &i, n, w))
			return false;
	n->lower = n->is_float ? -LDBL_MAX : (long double)INT64_MIN;
	n->upper = n->is_float ? LDBL_MAX : (long double)INT64_MAX;
	if ((n->lower_text.at != NULL && !take_number(n, n->lower_text, "LBOUND", &n->lower, w)) ||
	    (n->upper_text.at != NULL && !take_number(n, n->upper_text, "UBOUND", &n->upper, w)))
		return false;
	if (n->lower > n->upper)
		resp_error(w, "ERR LBOUND can't be greater than UBOUND");
	else if (n->only_new_ttl && n->ttl.flags == 0)
		resp_error(w, "ERR ENX flag requires an expiration");
	else
		return set_take_expiry(server, call, &n->ttl, w);
	return false;
}

/* ---- the result ---- */

static struct span
number_text(const struct increment *n, long double value, char text[FLOAT_TEXT_MAX])
{
	size_t len = n->is_float ? float_format(value, text, FLOAT_TEXT_MAX)
				 : number_format((int64_t)value, text);
	return (struct span){(const uint8_t *)text, len};
}

static void
reply_number(const struct increment *n, long double value, struct resp_writer *w)
{
	char text[FLOAT_TEXT_MAX];
	if (n->is_float)
		resp_double_text(w, number_text(n, value, text));
	else
		resp_integer(w, (int64_t)value);
}

static void
reply_result(const struct increment *n, long double value, long double added, struct resp_writer *w)
{
	resp_array(w, 2);
	reply_number(n, value, w);
	reply_number(n, added, w);
}

/* Stores the value with the TTL that the options ask for. Returns false without memory. */
static bool
store(struct server *server, struct call *call, const struct increment *n, uint64_t old_expire_ms,
      long double value)
{
	char text[FLOAT_TEXT_MAX], time[NUMBER_SIZE_MAX];
	struct span key = call->argv[1], number = number_text(n, value, text);
	bool keeps_ttl = n->ttl.flags == 0 || (n->only_new_ttl && old_expire_ms != 0);
	uint64_t expire_ms = keeps_ttl ? old_expire_ms : n->ttl.expire_ms;
	unsigned events = n->is_float ? DONE_INCRBYFLOAT : DONE_INCRBY;
	if (!keeps_ttl && expire_ms != 0 && expire_ms <= server->unix_ms) {
		if (keyspace_delete(server->keys, &call->key, server->unix_ms))
			feed_instead(server, (struct span[]){SPAN("DEL"), key}, 2);
		return true;
	}
	if (keyspace_put(server->keys, &call->key, number, expire_ms) != KEY_OK)
		return false;
	struct span at = {(const uint8_t *)time, number_format_unsigned(expire_ms, time)};
	feed_instead(server, (struct span[]){SPAN("SET"), key, number, SPAN("PXAT"), at},
		     expire_ms == 0 ? 3 : 5);
	if (!keeps_ttl && (expire_ms != 0 || old_expire_ms != 0))
		events |= expire_ms != 0 ? DONE_EXPIRE : DONE_PERSIST;
	notify_done(server, key, events);
	return true;
}

static void
cmd_increx(struct server *server, struct call *call, struct resp_writer *w)
{
	struct increment n;
	long double old = 0;
	if (!take_increment(server, call, &n, w))
		return;
	const struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	if (!check_type(e, VALUE_STRING, w) ||
	    (e != NULL && !take_number(&n, entry_value(e), "value", &old, w)))
		return;
	if (isinf(old)) {
		resp_error(w, "ERR value cannot be Infinity");
		return;
	}
	long double sum = old + n.amount, value = fminl(fmaxl(sum, n.lower), n.upper);
	long double added = value - old;
	if ((value != sum || isinf(sum)) && !n.saturates) {
		use_key(server, &call->key); /* storing would have recorded the access */
		reply_result(&n, old, 0, w);
		return;
	}
	if (isinf(added))
		resp_error(w, "ERR applied increment would be Infinity");
	else if (!n.is_float && (added < (long double)INT64_MIN || added > (long double)INT64_MAX))
		resp_error(w, "ERR applied increment would overflow");
	else if (store(server, call, &n, e != NULL ? entry_expire_ms(e) : 0, value))
		reply_result(&n, value, added, w);
	else
		reply_out_of_memory(w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"increx", cmd_increx, -2, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(HANDLER), EVENTS(HANDLER),
	 SYNTAX("key [BYFLOAT:float/double|BYINT:integer/integer] [SATURATE] "
		"[LBOUND:lowerbound] [UBOUND:upperbound] [EX:seconds/integer|"
		"PX:milliseconds/integer|EXAT:seconds/unix-time|PXAT:milliseconds/unix-time|"
		"PERSIST] [ENX]"),
	 ABOUT("8.8.0", "string", "@write @string @fast",
	       "Adds to a number within bounds, and sets its TTL")},
};
/* clang-format on */

const struct command_list increx_commands = COMMAND_LIST(rows);
