/* tests/unit/app/db/cmd/rows.h - commands and the replies that a stock node gave to them. */
#pragma once
#include "tests/unit/app/db/cmd/server_fixture.h"

#define WRONGTYPE   "-WRONGTYPE Operation against a key holding the wrong kind of value"
#define NUMFIELDS   "-ERR numfields should be greater than 0 and match the provided number of fields"
#define SYNTAX      "-ERR syntax error"
#define NOT_INTEGER "-ERR value is not an integer or out of range"

struct row {
	const char *words;
	const char *reply; /* with a space instead of each CRLF */
};

static inline void
say_rows(struct server_fixture *d, const struct row *rows, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		char reply[512];
		size_t len = 0;
		for (const char *p = say(d, rows[i].words); *p != '\0' && len + 1 < sizeof(reply);
		     p++)
			if (*p != '\r')
				reply[len++] = (char)(*p == '\n' ? ' ' : *p);
		reply[len - 1] = '\0'; /* the last end of a line */
		ck_assert_msg(strcmp(reply, rows[i].reply) == 0, "%s: %s", rows[i].words, reply);
	}
}

static inline void
check_rows(const struct row *rows, size_t count, unsigned members)
{
	struct server_fixture *d = server_fixture_open(members);
	say_rows(d, rows, count);
	server_fixture_close(d);
}
