/* app/cmd/values/set_options.h - the words behind a value: conditions and times of SET, GETEX,
 * MSETEX and of a hash's fields. */
#pragma once
#include <stdbool.h>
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
	SET_EXPIRE = 16, /* EX, PX, EXAT, PXAT: every command here knows them */
	SET_PERSIST = 32,
	SET_IFEQ = 64,
	SET_FNX = 128, /* none of the fields is there */
	SET_FXX = 256, /* all of them are */
};

struct set_options {
	unsigned flags;
	struct span unit,
		time; /* SET_EXPIRE: as given; judged only once the whole command has been read */
	struct span equal; /* SET_IFEQ */
	uint64_t expire_ms;
};

/* Parses the options in argv[from ... end - 1]; allowed: which of the flags this command knows.
 * False: an error has been written. */
bool set_take_options(struct call *call, uint32_t from, uint32_t end, unsigned allowed,
		      struct set_options *o, struct resp_writer *w);
/* enum expiry_form of the unit. */
unsigned set_expiry_form(const struct set_options *o);
/* EX, PX, EXAT, PXAT (the same one twice: the last counts): unix time in ms. False: an error has
 * been written. */
bool set_take_expiry(struct server *server, const struct call *call, struct set_options *o,
		     struct resp_writer *w);

enum expire_condition { EXPIRE_NX = 1, EXPIRE_XX = 2, EXPIRE_GT = 4, EXPIRE_LT = 8 };

/* Parses the conditions in argv[3 ... end - 1] of EXPIRE, HEXPIRE and their like. False: an error
 * has been written. */
bool take_conditions(struct call *call, uint32_t end, unsigned *conditions, struct resp_writer *w);
/* Whether a time may take the place of the old one; 0: there is none, which GT and LT take for
 * infinity. */
bool conditions_hold(unsigned conditions, uint64_t old, int64_t wanted);
