/* app/data/persist/rdb_shares.h - loads the keys of an RDB file on all data lcores.
 *
 *     the actor skims a run of whole keys --> cuts it into shares --> each lcore that stands still
 *     for it takes shares, builds their values, and stores them under the locks of their slots
 *
 * All else is read by the actor alone, in the order of the file: other items, keys that have
 * expired or whose fields may have, and a key of which a part has yet to arrive.
 */
#pragma once
#include "app/data/persist/rdb_keys.h"

struct barrier;

/* Works as rdb_keys_read(). keys->server must be the barrier's actor, and hold no lock. Clients
 * that wait for keys may be served meanwhile. */
enum rdb_keys_refusal rdb_shares_read(struct barrier *barrier, struct rdb_keys *keys,
				      struct span *in);
