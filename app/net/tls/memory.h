/* app/net/tls/memory.h - keeps OpenSSL off libc's heap while an lcore reads and writes records.
 *
 * OpenSSL allocates a buffer and some small blocks for each record, and frees them before it
 * returns. A thread that has chosen a set of spares gets those allocations from there. One buffer
 * therefore serves all connections of an lcore, and stays in its cache.
 *
 * Spares are ordinary blocks of libc's heap, so OpenSSL may also keep one, and any thread may free
 * it. That happens for a KeyUpdate message or a session ticket.
 *
 * A block is wiped when it returns to the heap. SSL_free() does not wipe the traffic secrets, from
 * which all later keys of a connection follow.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define TLS_SPARES_MAX 4 /* of each size */

enum tls_spare_size { TLS_SPARE_SMALL, TLS_SPARE_BUFFER, TLS_SPARE_SIZES };

struct tls_spares {
	struct tls_spare_stack {
		unsigned count;
		void *blocks[TLS_SPARES_MAX];
	} of[TLS_SPARE_SIZES];
	_Atomic uint64_t misses; /* allocations that went to the heap all the same */
};

/* Call this before anything else uses OpenSSL. Otherwise spares have no effect. */
void tls_memory_install(void);
/* Fills zeroed spares. Returns false without memory. Call tls_spares_free() in either case. */
bool tls_spares_fill(struct tls_spares *spares);
void tls_spares_free(struct tls_spares *spares);
/* Chooses the spares of the calling thread; NULL: none. */
void tls_spares_use(struct tls_spares *spares);
