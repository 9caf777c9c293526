/* app/cmd/scripts/touched.c - a short list; most scripts use three or four keys. */
#include "app/cmd/scripts/touched.h"

#include "app/cmd/command.h"

/*
 * Returns true if the call uses keys of several members, or keys that it does not name: KEYS,
 * FLUSHALL, SORT with patterns.
 */
static bool
names_no_keys(const struct call *call, struct call_keys *keys)
{
	return call->route == ROUTE_BARRIER ||
	       !command_keys(call->command, call->argv, call->argc, keys);
}

static uint64_t
hash_of(const struct server *server, const struct call *call, const struct call_keys *keys,
	uint32_t i)
{
	struct key key;
	if (i == 0)
		return call->key.hash;
	keyspace_key(server->keys, call->argv[call_keys_at(keys, i)], &key);
	return key.hash;
}

void
touched_add(struct touched *touched, const struct server *server, const struct call *call)
{
	struct call_keys keys;
	if (names_no_keys(call, &keys)) {
		touched->count = TOUCHED_MAX + 1;
		return;
	}
	for (uint32_t i = 0; i < call_keys_count(&keys) && touched->count <= TOUCHED_MAX; i++) {
		if (touched->count < TOUCHED_MAX)
			touched->hashes[touched->count] = hash_of(server, call, &keys, i);
		touched->count++;
	}
}

bool
touched_has(const struct touched *touched, const struct server *server, const struct call *call)
{
	struct call_keys keys;
	if (touched->count == 0)
		return false;
	if (touched->count > TOUCHED_MAX || names_no_keys(call, &keys))
		return true;
	for (uint32_t i = 0; i < call_keys_count(&keys); i++) {
		uint64_t hash = hash_of(server, call, &keys, i);
		for (uint32_t j = 0; j < touched->count; j++)
			if (touched->hashes[j] == hash)
				return true;
	}
	return false;
}
