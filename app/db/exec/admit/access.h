/* app/db/exec/admit/access.h - checks a call against the rights of its session's user (app/db/acl).
 *
 * - A session whose user may do everything lacks SESSION_RESTRICTED, and is never checked. Nor is
 *   a session without a user: our primary's, or one that loads a file.
 * - A call is checked when it is identified. It is checked again if it runs later: at EXEC, in a
 *   barrier, or when the key that it waits for is ready. Each command of a script is checked too.
 * - The keys that are checked are the keys that are locked (command_keys.h). Only the patterns of
 *   SORT reach other keys, and its handler asks access_allows_any_key().
 * - Rule "Database of a call". A call is checked for the database that it will run in. So the
 *   SELECT of a restricted session stands alone, and inside MULTI the queued SELECT commands count.
 */
#pragma once
#include "app/db/acl/check.h"
#include "app/db/exec/server.h"

#define ACCESS_TEXT_MAX 256

/* Checks a call whose command is known. The number of its arguments need not be valid. The call's
 * session only provides the selected database. */
struct acl_verdict access_check(const struct server *server, const struct acl_user *user,
				const struct call *call);
/* These check a call for the user of its session. The second also asks whether it may read keys
 * that it does not name. */
bool access_allows(const struct server *server, const struct call *call);
bool access_allows_any_key(const struct server *server, const struct call *call);

/* Returns the database, key or channel that a verdict is about, or else the name of the command. */
struct span access_object(const struct call *call, struct acl_verdict verdict);

/* Each of these counts and logs the denial of a call that access_allows() has refused, and writes
 * or returns the error of Redis: for a client's command, for one that EXEC runs, and for one of
 * the script that client runs. The last returns text. */
void access_deny(struct server *server, const struct call *call, struct resp_writer *w);
void access_deny_in_exec(struct server *server, const struct call *call, struct resp_writer *w);
const char *access_deny_in_script(struct server *server, const struct call *call,
				  const struct session *client, char text[ACCESS_TEXT_MAX]);
