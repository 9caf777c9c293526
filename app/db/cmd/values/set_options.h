/* app/db/cmd/values/set_options.h - the options of SET, GETEX, MSETEX, HSETEX, HGETEX and EXPIRE:
 * conditions and expiry. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct resp_writer;
struct server;

enum set_flag {
	SET_NX = 1,
	SET_XX = 2,
	SET_GET = 4,
	SET_KEEPTTL = 8,
	SET_EXPIRE = 16, /* EX, PX, EXAT or PXAT; always allowed */
	SET_PERSIST = 32,
	SET_IF = 64,   /* IFEQ, IFNE, IFDEQ or IFDNE */
	SET_FNX = 128, /* none of the fields is there */
	SET_FXX = 256, /* all of them are */
};

/* A comparison with a string's value, for SET and DELEX. */
struct value_condition {
	bool negated;   /* IFNE, IFDNE */
	bool by_digest; /* IFDEQ, IFDNE: the operand is a result of DIGEST */
	struct span operand;
};

/* False: word is none of the four conditions, and *c has not changed. */
bool value_condition_parse(struct span word, struct span operand, struct value_condition *c);

struct set_options {
	unsigned flags;
	struct span unit, time; /* SET_EXPIRE: as given; set_take_expiry() validates them later */
	struct value_condition condition; /* SET_IF */
	uint64_t expire_ms;
};

/* Parses the options in argv[from ... end - 1], of which allowed has those that this command knows,
 * into *o. The caller zeroes *o; its spans point into argv. On error it replies and returns
 * false. */
bool set_take_options(struct call *call, uint32_t from, uint32_t end, unsigned allowed,
		      struct set_options *o, struct resp_writer *w);
/* Returns whether the word is EX, PX, EXAT or PXAT. */
bool is_expiry_unit(struct span word);
/* Returns the enum expiry_form of o->unit. */
unsigned set_expiry_form(const struct set_options *o);
/* Converts the option EX, PX, EXAT or PXAT, if there is one, to Unix ms in o->expire_ms. On error
 * it replies and returns false. */
bool set_take_expiry(struct server *server, const struct call *call, struct set_options *o,
		     struct resp_writer *w);

enum expire_condition { EXPIRE_NX = 1, EXPIRE_XX = 2, EXPIRE_GT = 4, EXPIRE_LT = 8 };

/* Adds the conditions in argv[from ... end - 1] of EXPIRE, HEXPIRE and their like to *conditions.
 * On error it replies and returns false. */
bool take_conditions(struct call *call, uint32_t from, uint32_t end, unsigned *conditions,
		     struct resp_writer *w);
/* Returns whether the expiry wanted may replace old. Both are Unix ms. old is 0 if there is none,
 * which GT and LT take for infinity. */
bool expire_conditions_are_met(unsigned conditions, uint64_t old, int64_t wanted);
