/* app/db/exec/own_times.h - keys whose expiry was set by a client of a writable replica
 * (replica-read-only no).
 *
 * All other keys of a replica stay until its primary deletes them. The primary does not know these
 * expiries, so each member remembers the names, ordered by time. Redis: expireSlaveKeys().
 */
#pragma once
#include "app/db/store/keyspace.h"

struct call;
struct server;

/* Remembers the expiries that a client's write has set on a replica. Without memory a key stays
 * until this node becomes a primary. */
void own_times_note(struct server *server, const struct call *call);
/* Works as keyspace_expire_some(), for the remembered keys, of which there must be some. On a
 * primary it forgets them all. */
enum step_result own_times_expire_some(struct server *server);
void own_times_free(struct server *server);
