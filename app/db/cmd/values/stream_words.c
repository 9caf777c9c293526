/* app/db/cmd/values/stream_words.c - parsing and formatting of IDs and options. */
#include "app/db/cmd/values/stream_words.h"

#include <ctype.h>
#include <string.h>

#include "proto/base/number.h"

#define ID_WORD_MAX 127u
/* Without LIMIT, ~ removes at most the entries of so many full nodes. */
#define LIMIT_NODES   100
#define LIMIT_DEFAULT 10000 /* entries; if stream-node-max-entries is 0 */
#define LIMIT_MAX     1000000

#define ERROR_ID "ERR Invalid stream ID specified as stream command argument"

/* ---- IDs ---- */

struct span
stream_id_text(struct stream_id id, char at[STREAM_ID_TEXT_MAX])
{
	size_t len = number_format_unsigned(id.ms, at);
	at[len++] = '-';
	len += number_format_unsigned(id.seq, at + len);
	return (struct span){(const uint8_t *)at, len};
}

/* Accepts what Redis accepts: strtoull() allows leading spaces, a sign and leading zeros. */
static bool
parse_unsigned(struct span word, uint64_t *value)
{
	int64_t number;
	if (number_parse(word.at, word.len, &number)) {
		*value = (uint64_t)number;
		return number >= 0;
	}
	while (word.len > 0 && isspace(word.at[0])) {
		word.at++;
		word.len--;
	}
	return word.len > 0 && take_cursor(word, value);
}

/* Splits at the first dash. Like Redis it ignores what follows a zero byte. */
static bool
split(struct span word, struct span *ms, struct span *seq)
{
	const uint8_t *zero = word.len > 0 ? memchr(word.at, 0, word.len) : NULL;
	if (word.len > ID_WORD_MAX)
		return false;
	if (zero != NULL)
		word.len = (size_t)(zero - word.at);
	const uint8_t *dash = word.len > 0 ? memchr(word.at, '-', word.len) : NULL;
	*ms = word;
	*seq = (struct span){NULL, 0};
	if (dash == NULL)
		return true;
	ms->len = (size_t)(dash - word.at);
	*seq = (struct span){dash + 1, word.len - ms->len - 1};
	return true;
}

bool
stream_id_parse(struct span word, uint64_t missing_seq, struct stream_id *id)
{
	struct span ms, seq;
	id->seq = missing_seq;
	return split(word, &ms, &seq) && parse_unsigned(ms, &id->ms) &&
	       (seq.at == NULL || parse_unsigned(seq, &id->seq));
}

bool
take_stream_id(struct span word, struct stream_id *id, struct resp_writer *w)
{
	if (stream_id_parse(word, 0, id))
		return true;
	resp_error(w, ERROR_ID);
	return false;
}

bool
check_stream_ids(const struct call *call, uint32_t first, struct resp_writer *w)
{
	struct stream_id id;
	for (uint32_t i = first; i < call->argc; i++)
		if (!take_stream_id(call->argv[i], &id, w))
			return false;
	return true;
}

/* *open: the word began with "(", so the range does not include the ID. */
static bool
take_edge(struct span word, uint64_t missing_seq, struct stream_id *id, bool *open,
	  struct resp_writer *w)
{
	*open = word.len > 1 && word.at[0] == '(';
	if (*open) {
		word.at++;
		word.len--;
	} else if (span_equal(word, SPAN("-")) || span_equal(word, SPAN("+"))) {
		*id = word.at[0] == '-' ? (struct stream_id){0, 0} : STREAM_ID_MAX;
		return true;
	}
	if (stream_id_parse(word, missing_seq, id))
		return true;
	resp_error(w, ERROR_ID);
	return false;
}

bool
take_range_from(struct span word, struct stream_id *from, struct resp_writer *w)
{
	bool open;
	if (!take_edge(word, 0, from, &open, w))
		return false;
	if (!open || stream_id_next(from))
		return true;
	resp_error(w, "ERR invalid start ID for the interval");
	return false;
}

bool
take_range_to(struct span word, struct stream_id *to, struct resp_writer *w)
{
	bool open;
	if (!take_edge(word, UINT64_MAX, to, &open, w))
		return false;
	if (!open || stream_id_prev(to))
		return true;
	resp_error(w, "ERR invalid end ID for the interval");
	return false;
}

/* ---- options of XADD and XTRIM ---- */

static bool
take_not_negative(struct span word, uint64_t *value, const char *error, struct resp_writer *w)
{
	int64_t number;
	if (!take_integer(word, &number, w))
		return false;
	*value = (uint64_t)number;
	if (number < 0)
		resp_error(w, error);
	return number >= 0;
}

/* Reads MAXLEN or MINID at argv[*i]; *i is then the index of its threshold. */
static bool
take_threshold(struct call *call, uint32_t *i, struct stream_options *o, struct resp_writer *w)
{
	bool by_id = span_is(call->argv[*i], "minid");
	if (o->trims) {
		resp_error(w, "ERR syntax error, MAXLEN and MINID options at the same time are not "
			      "compatible");
		return false;
	}
	o->trims = true;
	o->trim.by_id = by_id;
	++*i;
	if (*i + 1 < call->argc) {
		o->trim.approximate = span_equal(call->argv[*i], SPAN("~"));
		*i += o->trim.approximate || span_equal(call->argv[*i], SPAN("="));
	}
	o->threshold_at = *i;
	if (by_id)
		return take_stream_id(call->argv[*i], &o->trim.id, w);
	return take_not_negative(call->argv[*i], &o->trim.length,
				 "ERR The MAXLEN argument must be >= 0.", w);
}

/* The ID of XADD: "*", "ms-*" or a complete one. */
static bool
take_new_id(struct span word, struct stream_options *o, struct resp_writer *w)
{
	struct span ms, seq;
	o->has_id = !span_equal(word, SPAN("*"));
	o->has_seq = o->has_id;
	if (!o->has_id)
		return true;
	if (!split(word, &ms, &seq) || !span_equal(seq, SPAN("*")))
		return take_stream_id(word, &o->id, w);
	o->has_seq = false;
	return take_stream_id(ms, &o->id, w);
}

bool
stream_references_parse(struct span word, enum stream_references *references)
{
	if (*references != REFERENCES_NOT_GIVEN)
		return false;
	*references = span_is(word, "keepref")  ? REFERENCES_KEEP
		      : span_is(word, "delref") ? REFERENCES_DELETE
		      : span_is(word, "acked")  ? REFERENCES_ACKED
						: REFERENCES_NOT_GIVEN;
	return *references != REFERENCES_NOT_GIVEN;
}

/* Reads "IDMP producer iid" or "IDMPAUTO producer" at argv[*i]; *i is then the index of its last
 * word. */
static bool
take_idmp(struct call *call, uint32_t *i, struct stream_options *o, struct resp_writer *w)
{
	bool automatic = span_is(call->argv[*i], "idmpauto");
	if (o->idmp_at != 0) {
		resp_error(w, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
		return false;
	}
	o->idmp_at = *i;
	o->idmp_words = automatic ? 2 : 3;
	*i += o->idmp_words - 1;
	if (call->argv[o->idmp_at + 1].len == 0)
		resp_errorf(w, "ERR syntax error, %s requires a non-empty producer ID",
			    automatic ? "IDMPAUTO" : "IDMP");
	else if (call->argv[*i].len == 0)
		resp_error(w, "ERR syntax error, IDMP requires a non-empty idempotent ID");
	else
		return true;
	return false;
}

/* Sets the most entries that trimming with ~ may remove. Our primary has already applied its own
 * limit. */
static bool
settle_limit(struct server *server, const struct call *call, struct stream_options *o,
	     struct resp_writer *w)
{
	uint64_t entries = server->config.stream_node_max_entries;
	if (call->session->flags & SESSION_PRIMARY) {
		o->trim.limit = 0;
		return true;
	}
	if (o->limited && !o->trim.approximate) {
		resp_error(w,
			   "ERR syntax error, LIMIT cannot be used without the special ~ option");
		return false;
	}
	if (o->limited || !o->trim.approximate)
		return true;
	o->trim.limit = entries == 0                        ? LIMIT_DEFAULT
			: entries > LIMIT_MAX / LIMIT_NODES ? LIMIT_MAX
							    : entries * LIMIT_NODES;
	return true;
}

/* Reads the option at argv[*i], or notes the ID of XADD; *i is then the index of its last word. */
static bool
take_stream_option(struct call *call, uint32_t *i, bool adds, struct stream_options *o,
		   struct resp_writer *w)
{
	struct span word = call->argv[*i];
	uint32_t more = call->argc - *i - 1;
	if (adds && word.len > 0 && !isalpha(word.at[0])) { /* the usual case: no option */
		o->id_at = *i;
		return true;
	}
	if (more >= 1 && (span_is(word, "maxlen") || span_is(word, "minid")))
		return take_threshold(call, i, o, w);
	if (more >= 1 && span_is(word, "limit")) {
		o->limited = true;
		return take_not_negative(call->argv[++*i], &o->trim.limit,
					 "ERR The LIMIT argument must be >= 0.", w);
	}
	if (adds &&
	    ((more >= 2 && span_is(word, "idmp")) || (more >= 1 && span_is(word, "idmpauto"))))
		return take_idmp(call, i, o, w);
	if (stream_references_parse(word, &o->references)) {
		o->references_at = *i;
	} else if (adds && span_is(word, "nomkstream")) {
		o->no_make = true;
	} else if (adds) {
		o->id_at = *i;
	} else {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	return true;
}

bool
take_stream_options(struct server *server, struct call *call, bool adds, struct stream_options *o,
		    struct resp_writer *w)
{
	*o = (struct stream_options){0};
	for (uint32_t i = 2; i < call->argc && o->id_at == 0; i++)
		if (!take_stream_option(call, &i, adds, o, w))
			return false;
	if (o->id_at != 0 && !take_new_id(call->argv[o->id_at], o, w))
		return false;
	if (o->idmp_at != 0 && o->has_id && !(call->session->flags & SESSION_PRIMARY)) {
		resp_error(
			w,
			"ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
		return false;
	}
	if (o->trim.limit > 0 && !o->trims) {
		resp_error(w,
			   "ERR syntax error, LIMIT cannot be used without specifying a trimming "
			   "strategy");
		return false;
	}
	if (!adds && !o->trims) {
		resp_error(w, "ERR syntax error, XTRIM must be called with a trimming strategy");
		return false;
	}
	return settle_limit(server, call, o, w);
}

/* Returns the ID of the first entry that trimming has left, even if it is marked as deleted. With
 * that as MINID a replica removes the same whole nodes. */
static struct stream_id
first_left(const struct stream_value *s)
{
	struct stream_walk w = stream_walk(s, (struct stream_id){0, 0}, STREAM_ID_MAX, false);
	w.deleted = true;
	return stream_walk_next(&w) ? w.entry.id : STREAM_ID_MAX;
}

void
feed_stream_options(struct server *server, struct call *call, const struct stream_options *o,
		    const struct stream_value *s, bool full)
{
	char id[STREAM_ID_TEXT_MAX], threshold[STREAM_ID_TEXT_MAX];
	bool anew = o->trims && (o->trim.approximate || full);
	if (!server->feed.on || (!anew && o->references_at == 0 && (o->id_at == 0 || o->has_seq)))
		return; /* the call itself gives the same result there */
	struct span new_id = stream_id_text(s->last, id), end;
	if (o->trim.by_id && stream_options_regard_groups(o))
		end = stream_id_text(s->length > 0 ? s->first : o->trim.id, threshold);
	else if (o->trim.by_id)
		end = stream_id_text(first_left(s), threshold);
	else
		end = (struct span){(const uint8_t *)threshold,
				    number_format_unsigned(s->length, threshold)};
	struct feed_words words = feed_words_begin(server, NULL, 0);
	for (uint32_t i = 0; i < call->argc; i++) {
		struct span word = call->argv[i];
		if ((i == o->references_at && i > 0) ||
		    (i >= o->idmp_at && i < o->idmp_at + o->idmp_words))
			continue;
		if (i == o->id_at && i > 0)
			word = new_id;
		else if (anew && i == o->threshold_at)
			word = end;
		else if (o->trim.approximate && i + 1 == o->threshold_at)
			word = SPAN("=");
		feed_words_add(server, &words, word);
	}
	feed_words_end(server, &words);
}

/* ---- replies ---- */

void
reply_stream_id(struct stream_id id, struct resp_writer *w)
{
	char text[STREAM_ID_TEXT_MAX];
	resp_bulk(w, stream_id_text(id, text));
}

void
reply_id_and_fields(struct stream_walk *at, struct resp_writer *w)
{
	char name_text[NUMBER_SIZE_MAX], value_text[NUMBER_SIZE_MAX];
	reply_stream_id(at->entry.id, w);
	resp_array(w, 2 * at->entry.fields);
	while (at->entry.fields > 0) {
		struct packed_entry name, value;
		stream_entry_field(&at->node, &at->entry, &name, &value);
		resp_bulk(w, packed_text(&name, name_text));
		resp_bulk(w, packed_text(&value, value_text));
	}
}

void
reply_stream_entry(struct stream_walk *at, struct resp_writer *w)
{
	resp_array(w, 2);
	reply_id_and_fields(at, w);
}

void
reply_stream_range(const struct stream_value *s, struct stream_id from, struct stream_id to,
		   uint64_t max, bool backwards, struct resp_writer *w)
{
	struct stream_walk at = stream_walk(s, from, to, backwards);
	uint64_t count = stream_count(s, from, to, max);
	for (resp_array(w, count); count > 0 && stream_walk_next(&at); count--)
		reply_stream_entry(&at, w);
}

bool
stream_find(struct server *server, struct call *call, struct stream_value **s,
	    struct resp_writer *w)
{
	struct collection *c;
	bool found = members_find(server, call, VALUE_STREAM, &c, w);
	*s = found ? stream_of(c) : NULL;
	return found;
}
