/* app/db/exec/own_times.h - keys whose expiry was set by a client of a writable replica
 * (replica-read-only no).
 *
 * All other keys of a replica stay until its primary deletes them. The primary does not know these
 * expiries, so the replica remembers them. Redis: expireSlaveKeys().
 *
 * The records belong to the key's slot, like watches (clients/watch.h), so that any server hears of
 * a change. A changed key is checked in the next round of expiry, and its record is freed if the
 * key or its expiry is gone.
 */
#pragma once
#include "app/db/store/keyspace.h"

struct call;
struct server;
struct slot_watches;

/* Remembers the expiries that a client's write has set on a replica. Without memory a key stays
 * until this node becomes a primary. */
void own_times_note(struct server *server, const struct call *call);
/* Works as keyspace_expire_some(), for the remembered keys, of which there must be some. On a
 * primary it only forgets them. */
enum step_result own_times_expire_some(struct server *server);
/* These take the reports of watch_note_change(), watch_note_clear() and watch_note_swap(). */
void own_times_note_change(struct server *server, const struct key *key);
void own_times_note_clear(struct server *server, uint16_t slot);
void own_times_note_swap(struct server *server, uint16_t slot, uint32_t first, uint32_t second);
/* These free a slot's records, and this server's schedule of slots. */
void own_times_free_slot(struct server *server, struct slot_watches *slot);
void own_times_free(struct server *server);
