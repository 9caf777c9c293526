/* app/db/cmd/values/key_group.h - prefetches the keys that a command names, a group at a time. */
#pragma once
#include "app/db/exec/server_internal.h"

/* Fills in the keys of the group that begins with the nth. The slots of the first group are known
 * if they were needed for locks. */
static inline void
fetch_key_group(struct server *server, const struct call *call, uint32_t nth, uint32_t stride,
		struct key keys[KEY_GROUP_MAX])
{
	const struct key *wanted[KEY_GROUP_MAX];
	uint32_t left = (call->argc - 1) / stride - nth;
	uint32_t count = left < KEY_GROUP_MAX ? left : KEY_GROUP_MAX;
	bool known = nth == 0 && (call->locks & LOCKS_MORE_KEYS);
	for (uint32_t i = 0; i < count; i++) {
		struct span name = call->argv[1 + (nth + i) * stride];
		if (known && i > 0)
			keyspace_key_in(server->keys, name, call->more_slots[i - 1], &keys[i]);
		else
			keyspace_key(server->keys, name, &keys[i]);
		wanted[i] = &keys[i];
	}
	server_prefetch_keys(server, wanted, count);
}

/* For a command whose keys are argv[1], argv[1 + stride] and so on to the end: call this for each
 * of them in turn. */
static inline const struct key *
key_of_group(struct server *server, const struct call *call, uint32_t nth, uint32_t stride,
	     struct key keys[KEY_GROUP_MAX])
{
	if (call->argc == 1 + stride)
		keyspace_key(server->keys, call->argv[1], keys);
	else if (nth % KEY_GROUP_MAX == 0)
		fetch_key_group(server, call, nth, stride, keys);
	return &keys[nth % KEY_GROUP_MAX];
}
