/* app/node/service_address/rounds.h - when the clients of a former holder are tickled.
 *
 * Linux answers one tickle of a socket in 500 ms, and frames get lost. So each client gets four,
 * after 0, 0.6, 1.8 and 4.2 s. Only a change of the holder begins them.
 */
#pragma once
#include <stdint.h>

#include "app/node/service_address/clients.h"

constexpr unsigned ROUNDS = 4;
constexpr uint64_t ROUNDS_FIRST_PAUSE_US = 600'000;

struct rounds { /* all zero: there are none */
	struct service_client *clients;
	uint32_t count, next;
	unsigned done;   /* rounds */
	uint64_t due_us; /* of the next round, or of the end after the last one */
};

/* Ends earlier rounds, and begins those for the clients of these copies, which it frees. Without
 * memory there are none. */
void rounds_begin(struct rounds *r, struct client_copy *copies, unsigned count, uint64_t now_us,
		  struct allocator *a);
void rounds_end(struct rounds *r, struct allocator *a);
/* Returns the next client that is due, or nullptr. It is valid until the next call. */
const struct service_client *rounds_next(struct rounds *r, uint64_t now_us, struct allocator *a);
/* Returns UINT64_MAX once the answers to the last round have had their time. */
uint64_t rounds_next_at(const struct rounds *r);
