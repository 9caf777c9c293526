/* app/db/cmd/values/transfer.h - the keys of one MIGRATE on their way: what is sent, what the
 * replies mean, what is deleted.
 *
 *     transfer_create()              finds which of the keys are here, and marks them as moving
 *                                    (app/db/exec/clients/watch.h)
 *     transfer_write()  --> bytes    [AUTH] [SELECT] RESTORE key ttl payload ..., as far as there
 *                                    is room
 *     transfer_read()   <-- bytes    one reply for each, in order
 *     transfer_settle()              what was acknowledged is deleted here, and fed as DEL
 *     transfer_finish()              the reply; transfer_free(): writers of the keys go on
 *
 * - Rule "Greeting first". No key is sent before the target has accepted AUTH and SELECT. If it
 *   refuses one, it would restore the keys as another user, or in another database.
 * - Rule "Delete after the ACK". A key is deleted only after the target has acknowledged it, and
 *   never with COPY.
 * - Rule "Writers wait". From create to free no command changes the keys: writers wait, readers do
 *   not. So what the target acknowledged is what is deleted, and a write that was acknowledged to
 *   its client is either in what was sent, or runs after the delete and is redirected. The other
 *   way, deleting only what is unchanged, would leave an old value at the target that a later -ASK
 *   brings back to life.
 * - Rule "Keys deleted meanwhile". A key that is deleted meanwhile (expired, evicted, FLUSHALL,
 *   slot lost) is passed over if it has not been sent yet. Otherwise the target has it, as if it
 *   had moved first.
 * - A transfer needs a watch for each key, and a buffer for one
 *   payload of TRANSFER_WHOLE_MAX. Longer strings are sent from where they are, piece by piece; a
 *   collection is written out whole before it is sent.
 * - When the connection breaks, keys without a reply are kept here. As with Redis, they may be at
 *   the target too.
 * - Rule "Second format". Valkey and Redis refuse each other's payloads of hashes with field TTLs.
 *   Such a hash is first sent as rdb-field-ttl-format says. If the target refuses it, it is sent in
 *   the other format after all other keys have been settled.
 *
 * Only the client's lcore uses a transfer. The caller has the connection and the timer.
 * transfer_write() and transfer_settle() lock slots as they need them, and stop at a busy one. The
 * caller unlocks.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

struct server;
struct resp_writer;
struct transfer;

#define TRANSFER_WHOLE_MAX  ((size_t)16 * 1024) /* longer values are not compressed */
#define TRANSFER_DB_UNKNOWN (-1)

struct transfer_order { /* MIGRATE's arguments; their bytes must stay until transfer_free() */
	struct span host, port;
	int64_t db;
	uint64_t timeout_ms; /* without progress */
	bool copy, replace;
	struct span user, password; /* at NULL: not given */
	const struct span *keys;
	uint32_t count;
};

enum transfer_end {
	TRANSFER_MOVED,
	TRANSFER_TARGET_REFUSED, /* it answered with an error */
	TRANSFER_NOT_CONNECTED,
	TRANSFER_NOT_WRITTEN, /* the connection closed, or sending timed out */
	TRANSFER_NOT_ANSWERED,
	TRANSFER_NO_MEMORY,    /* a collection could not be serialized, and stays here */
	TRANSFER_ROLE_CHANGED, /* we are a replica now: nothing more may be deleted here */
	TRANSFER_CANNOT_WAIT,  /* inside a transaction or script, for the disk or for replicas */
	TRANSFER_END_COUNT,
};

/* Marks those of the keys that exist in the selected database as moving, until transfer_free().
 * Returns NULL without memory. */
[[nodiscard]] struct transfer *transfer_create(struct server *server,
					       const struct transfer_order *order);
void transfer_free(struct transfer *t);
const struct transfer_order *transfer_order(const struct transfer *t);
/* Returns how many of the keys were found here. */
uint32_t transfer_found(const struct transfer *t);

/* Starts sending on a new or reused connection, which has database db selected, or
 * TRANSFER_DB_UNKNOWN. Commands that were sent before and not answered are sent again. */
void transfer_begin(struct transfer *t, int64_t db);
/* Writes the next bytes to send, at most room, and returns their number. 0: transfer_is_sent(), or
 * a slot is busy. */
size_t transfer_write(struct transfer *t, uint8_t *at, size_t room);
/* Consumes the target's replies. Returns false if one is neither a status nor an error, or if they
 * are too many. */
bool transfer_read(struct transfer *t, struct span in);
/* Returns whether nothing is left to send for now. Reading and settling can make it false again
 * (rules "Greeting first" and "Second format"). */
bool transfer_is_sent(const struct transfer *t);
bool transfer_is_answered(const struct transfer *t); /* sent, and all answers are here */
bool transfer_has_answers(const struct transfer *t); /* at least a part of one */
/* Deletes at most max acknowledged keys (rule "Delete after the ACK"), on a node that is still a
 * primary. Returns true if none is left to delete. */
bool transfer_settle(struct transfer *t, unsigned max);
/* Returns MOVED, TARGET_REFUSED or NO_MEMORY. Call it once all answers are here. */
enum transfer_end transfer_result(const struct transfer *t);
/* Writes MIGRATE's reply. */
void transfer_reply(const struct transfer *t, enum transfer_end end, struct resp_writer *w);
/* Does the same after the handler has returned, and counts a failure.
 * w is NULL if the client is not to get a reply. */
void transfer_finish(struct transfer *t, enum transfer_end end, struct resp_writer *w);
