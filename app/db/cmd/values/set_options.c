/* app/db/cmd/values/set_options.c - parses the options, and refuses those that exclude each
 * other. */
#include "app/db/cmd/values/set_options.h"

#include <stdcountof.h>

#include "app/db/cmd/command.h"

unsigned
set_expiry_form(const struct set_options *o)
{
	return ((o->unit.at[0] | 0x20) == 'e' ? EXPIRY_SECONDS : 0u) |
	       (o->unit.len == 4 ? EXPIRY_ABSOLUTE : 0u);
}

bool
set_take_expiry(struct server *server, const struct call *call, struct set_options *o,
		struct resp_writer *w)
{
	if ((o->flags & SET_EXPIRE) == 0)
		return true;
	if (!take_expiry(server, call, o->time, set_expiry_form(o), &o->expire_ms, w))
		return false;
	if (o->time.at[0] != '-' && o->time.at[0] != '0') /* an integer has no leading zero */
		return true;
	resp_errorf(w, "ERR invalid expire time in '%s' command", call->command->name);
	return false;
}

bool
is_expiry_unit(struct span word)
{
	if (word.len != 2 &&
	    (word.len != 4 || (word.at[2] | 0x20) != 'a' || (word.at[3] | 0x20) != 't'))
		return false;
	return ((word.at[0] | 0x20) == 'e' || (word.at[0] | 0x20) == 'p') &&
	       (word.at[1] | 0x20) == 'x';
}

/* Parses an option that takes no argument. */
static bool
take_flag(struct span word, unsigned allowed, struct set_options *o)
{
	static const struct {
		const char *word;
		unsigned flag, excludes;
	} words[] = {{"nx", SET_NX, SET_XX},
		     {"xx", SET_XX, SET_NX},
		     {"fnx", SET_FNX, SET_FXX},
		     {"fxx", SET_FXX, SET_FNX},
		     {"get", SET_GET, 0},
		     {"keepttl", SET_KEEPTTL, SET_EXPIRE | SET_PERSIST},
		     {"persist", SET_PERSIST, SET_EXPIRE | SET_KEEPTTL}};
	for (size_t k = 0; k < countof(words); k++)
		if ((allowed & words[k].flag) && span_is(word, words[k].word) &&
		    (o->flags & words[k].excludes) == 0) {
			o->flags |= words[k].flag;
			return true;
		}
	return false;
}

bool
value_condition_parse(struct span word, struct span operand, struct value_condition *c)
{
	bool negated = span_is(word, "ifne") || span_is(word, "ifdne");
	bool by_digest = span_is(word, "ifdeq") || span_is(word, "ifdne");
	if (!negated && !by_digest && !span_is(word, "ifeq"))
		return false;
	*c = (struct value_condition){negated, by_digest, operand};
	return true;
}

/* Parses an option that takes one argument. */
static bool
take_pair(struct span word, struct span value, unsigned allowed, struct set_options *o)
{
	struct value_condition before = o->condition;
	bool is_unit = is_expiry_unit(word);
	if (!is_unit && (allowed & SET_IF) && value_condition_parse(word, value, &o->condition)) {
		bool same = before.negated == o->condition.negated &&
			    before.by_digest == o->condition.by_digest;
		bool conflicts = (o->flags & (SET_NX | SET_XX)) || ((o->flags & SET_IF) && !same);
		o->flags |= SET_IF;
		return !conflicts;
	}
	if (!is_unit || (o->flags & (SET_KEEPTTL | SET_PERSIST)) ||
	    ((o->flags & SET_EXPIRE) && !span_equal_nocase(word, o->unit)))
		return false;
	o->flags |= SET_EXPIRE;
	o->unit = word;
	o->time = value;
	return true;
}

bool
set_take_options(struct call *call, uint32_t from, uint32_t end, unsigned allowed,
		 struct set_options *o, struct resp_writer *w)
{
	for (uint32_t i = from; i < end; i++) {
		/* After IFEQ, Valkey refuses any other condition. Redis accepts NX, XX and a
		 * repetition after each of the four, and replicates them as they were given. */
		if ((o->flags & SET_IF) && !o->condition.negated && !o->condition.by_digest &&
		    !(call->session->flags & SESSION_PRIMARY))
			allowed &= ~(unsigned)(SET_NX | SET_XX | SET_IF);
		if (take_flag(call->argv[i], allowed, o))
			continue;
		if (i + 1 == end || !take_pair(call->argv[i], call->argv[i + 1], allowed, o)) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
		i++;
	}
	return true;
}

/* ---- EXPIRE and its like ---- */

bool
take_conditions(struct call *call, uint32_t from, uint32_t end, unsigned *conditions,
		struct resp_writer *w)
{
	static const struct {
		const char *word;
		unsigned flag;
	} words[] = {{"nx", EXPIRE_NX}, {"xx", EXPIRE_XX}, {"gt", EXPIRE_GT}, {"lt", EXPIRE_LT}};
	for (uint32_t i = from; i < end; i++) {
		unsigned before = *conditions;
		bool known = false;
		for (size_t k = 0; k < 4; k++)
			if (span_is(call->argv[i], words[k].word)) {
				*conditions = before | words[k].flag;
				known = true;
			}
		if (!known) {
			resp_errorf(w, "ERR Unsupported option %.*s", (int)call->argv[i].len,
				    (const char *)call->argv[i].at);
			return false;
		}
	}
	if ((*conditions & EXPIRE_NX) && (*conditions & ~(unsigned)EXPIRE_NX)) {
		resp_error(w,
			   "ERR NX and XX, GT or LT options at the same time are not compatible");
		return false;
	}
	if ((*conditions & EXPIRE_GT) && (*conditions & EXPIRE_LT)) {
		resp_error(w, "ERR GT and LT options at the same time are not compatible");
		return false;
	}
	return true;
}

bool
expire_conditions_are_met(unsigned conditions, uint64_t old, int64_t wanted)
{
	if (((conditions & EXPIRE_NX) && old != 0) || ((conditions & EXPIRE_XX) && old == 0))
		return false;
	if ((conditions & EXPIRE_GT) && (old == 0 || wanted <= (int64_t)old))
		return false;
	return (conditions & EXPIRE_LT) == 0 || old == 0 || wanted < (int64_t)old;
}
