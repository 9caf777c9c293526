/* tests/unit/app/db/cmd/dispatch.h - runs a call as app/node/requests does: under the locks of its
 * slots, or inside a barrier. With debug assertions, a handler that uses any other slot aborts the
 * test. */
#pragma once
#include <string.h>

#include "app/db/cmd/command.h"
#include "proto/base/assert.h"
#include "proto/base/crc16.h"

/* Runs an identified call. Returns false, without running it, if one of its slots is busy. */
static inline bool
dispatch_try(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->route == ROUTE_BARRIER || call->route == ROUTE_GATHER) {
		server_begin_barrier(server);
		call_execute(server, call, w);
		server_end_barrier(server);
		return true;
	}
	if (keyspace_needs_locks(server->keys) && !call_lock(server, call, false))
		return false;
	call_execute(server, call, w);
	server_unlock(server);
	return true;
}

static inline void
dispatch(struct server *server, struct call *call, struct resp_writer *w)
{
	bool ran = dispatch_try(server, call, w);
	ASSERT(ran && keyspace_locks_held(server->keys) == 0);
}

static inline uint16_t
slot_of(const char *key)
{
	return key_slot((const uint8_t *)key, strlen(key));
}

/* Makes a key's slot busy for the other members, until server_unlock(server). */
static inline void
hold_slot(struct server *server, const char *key)
{
	bool locked = keyspace_lock(server->keys, slot_of(key), 0);
	ASSERT(locked);
}
