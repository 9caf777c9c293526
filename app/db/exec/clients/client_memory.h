/* app/db/exec/clients/client_memory.h - the memory that clients hold, and which of them to
 * disconnect.
 *
 * - A client's *buffers* are its input, its output and its queued transaction. Each of them, its
 *   watched keys and its subscriptions count from CLIENT_COUNTED_MIN bytes on. Replicas,
 *   migrations and clients with CLIENT NO-EVICT do not count.
 * - Rule "Largest clients first". While the sum over all servers exceeds maxmemory-clients, the
 *   largest clients are evicted, and no key is until their memory has been freed. Sizes are
 *   compared by their powers of two.
 * - While memory_is_short() and buffers hold more than 1/16 of the capacity, their clients are
 *   evicted too if they have neither sent nor read for 0.5 to 1 s, the largest first.
 * - Rule "Room for others". Until then, other clients need buffers too. So a buffer that counts
 *   leaves its own size free in the buffers' half of the overdraft, up to 1/16 of the overdraft.
 *   Output leaves a further 1/16. No client leaves more than the others hold.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/allocator.h"

#define CLIENT_COUNTED_MIN  16384u
#define CLIENT_SIZE_CLASSES 64u

struct server;
struct session;

struct client_memory { /* of one server; the others read the atomic fields */
	_Atomic uint64_t bytes;
	uint64_t buffered;        /* the part that is in buffers */
	_Atomic uint64_t buffers; /* at most so many of them are not references to values */
	_Atomic uint64_t classes; /* a bit for each list that is not empty */
	_Atomic bool frees;       /* the node's account still includes a client that was evicted */
	TAILQ_HEAD(, session) by_size[CLIENT_SIZE_CLASSES]; /* the longest unchanged first */
};

/* Counts a session again. Call it when a part that is or was large enough has changed. */
void client_memory_count(struct server *server, struct session *session);
/* Call this when another part than input and output has grown to so many bytes. The session is
 * counted again when its output is flushed. */
void client_memory_note_part(struct session *session, uint64_t bytes);
void client_memory_forget(struct server *server, struct session *session);
/* Returns whether the memory of clients is about to be freed (rule "Largest clients first"). */
bool client_memory_will_shrink(const struct server *server);
/* Call it in the turn after client_memory_evict(), once this server has settled its account. */
void client_memory_settled(struct server *server);
/* Returns the bytes of all servers' client buffers, which no eviction of keys can free. */
uint64_t client_memory_buffers(const struct server *server);
/* Returns how far a session's buffer of so many bytes may overdraw when it grows by more (rule
 * "Room for others"). */
enum overdraw client_memory_allowance(const struct server *server, const struct session *session,
				      uint64_t bytes, uint64_t more, bool is_output);
/* Returns one of our sessions that the caller has to disconnect, or NULL. Call it each turn. */
struct session *client_memory_evict(struct server *server);
/* Returns when that may find one although none of ours changes, or UINT64_MAX. */
uint64_t client_memory_next_at(const struct server *server);
