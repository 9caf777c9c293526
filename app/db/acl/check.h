/* app/db/acl/check.h - decides whether a user may run a command with its databases, keys and
 * channels.
 *
 * The caller knows where a command has these, and describes them in a request.
 * Checks change nothing, so any number of threads may check one user.
 */
#pragma once
#include <stdint.h>

#include "app/db/acl/user.h"

/* The order matters: of several selectors' denials, the last of these is reported. */
enum acl_denial {
	ACL_ALLOWED,
	ACL_DENIED_DATABASE,
	ACL_DENIED_COMMAND,
	ACL_DENIED_KEY,
	ACL_DENIED_CHANNEL,
	/* The rest are no results of acl_check(). */
	ACL_DENIED_AUTH,
	ACL_DENIED_CERTIFICATE, /* a client's certificate names no enabled user */
	ACL_DENIAL_COUNT,
};

/* The arguments first, first + step and so on, count in all. */
struct acl_range {
	uint32_t first, step, count;
};

/* The databases that a command uses. */
struct acl_databases {
	uint32_t count; /* of the node */
	uint32_t selected;
	bool uses_selected, uses_all;
	struct acl_range named; /* those of these arguments that are numbers of databases */
};

struct acl_request {
	const struct span *argv;
	uint32_t argc;
	unsigned row; /* ACL_NO_ROW: every user may run the command, as with AUTH */
	/* This is not NULL if argv[1] names a subcommand that has no row. Since its categories are
	 * unknown, it is allowed only together with all other subcommands. */
	const struct acl_catalog *unlisted_in;
	struct {
		struct acl_range at;
		unsigned rights; /* enum acl_right; with 0, any matching pattern will do */
	} keys[2];
	struct acl_databases databases;
	struct acl_range channels;
	bool channel_patterns; /* the channels are patterns, as in PSUBSCRIBE */
	bool reads_any_key;    /* it reads keys that no argument names, as SORT ... GET does */
};

struct acl_verdict {
	enum acl_denial denial;
	uint32_t argument; /* the index of the database, key or channel that is denied, or 0 */
};

struct acl_verdict acl_check(const struct acl_user *user, const struct acl_request *request);
/* Returns whether one selector allows the command of this row to write any key of any database. */
bool acl_allows_writing_all(const struct acl_user *user, unsigned row);
/* Returns whether any selector allows a subscription to this channel or pattern. */
bool acl_allows_channel(const struct acl_user *user, struct span name, bool pattern);
