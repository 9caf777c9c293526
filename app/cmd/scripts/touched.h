/* app/cmd/scripts/touched.h - which keys a running script has used: what another one that meets it
 * half done has to know (scripting.h X4).
 *
 * Keys are told apart by their hashes: two of one hash count as the same, which costs a wait.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define TOUCHED_MAX 64u

struct call;
struct server;

struct touched {
	uint32_t count; /* beyond TOUCHED_MAX: any key may be one of them */
	uint64_t hashes[TOUCHED_MAX];
};

/* Adds the keys of a call that this server has identified. */
void touched_add(struct touched *touched, const struct server *server, const struct call *call);
/* Returns whether the call uses one of these keys, or may use any key. */
bool touched_has(const struct touched *touched, const struct server *server,
		 const struct call *call);
