/* proto/inet/routes.c - a set-associative table with a sequence lock in each entry. */
#include "proto/inet/routes.h"

#include <stddef.h>
#include <string.h>

union contents {
	struct {
		struct flow key;
		struct route route;
		uint32_t zero;
	};
	uint64_t words[ROUTE_WORDS];
};
static_assert(offsetof(union contents, zero) + sizeof(uint32_t) == sizeof(union contents),
	      "no padding");

static uint32_t
first_way(const struct routes *routes, const struct flow *key)
{
	uint64_t hash = (uint32_t)key->local_port << 16 | key->remote_port;
	for (size_t at = 0; at < sizeof(key->remote.bytes); at += sizeof(uint32_t)) {
		hash = (hash + load_be32(key->remote.bytes + at)) * (routes->secret | 1);
		hash ^= hash >> 32;
	}
	return (uint32_t)hash % (ROUTES_MAX / ROUTES_WAYS) * ROUTES_WAYS;
}

/* Returns false if the entry is empty, or is being written. */
static bool
read_entry(const struct route_entry *entry, union contents *contents)
{
	uint32_t version = atomic_load(&entry->version);
	for (unsigned i = 0; i < ROUTE_WORDS; i++)
		contents->words[i] = atomic_load(&entry->words[i]);
	return version % 2 == 0 && atomic_load(&entry->version) == version &&
	       !address_is_none(contents->key.remote);
}

static void
write_entry(struct route_entry *entry, const union contents *contents)
{
	atomic_fetch_add(&entry->version, 1);
	for (unsigned i = 0; i < ROUTE_WORDS; i++)
		atomic_store(&entry->words[i], contents->words[i]);
	atomic_fetch_add(&entry->version, 1);
}

bool
routes_find(const struct routes *routes, const struct flow *key, struct route *route)
{
	const struct route_entry *ways = &routes->at[first_way(routes, key)];
	union contents found;
	for (unsigned i = 0; i < ROUTES_WAYS; i++) {
		if (read_entry(&ways[i], &found) && memcmp(&found.key, key, sizeof(*key)) == 0) {
			*route = found.route;
			return true;
		}
	}
	return false;
}

/* Entries are never removed, so a key is not behind an empty one. */
void
routes_put(struct routes *routes, const struct flow *key, const struct route *route)
{
	struct route_entry *ways = &routes->at[first_way(routes, key)];
	union contents old, new = {.key = *key, .route = *route};
	unsigned i = 0;
	for (; i < ROUTES_WAYS && read_entry(&ways[i], &old); i++) {
		if (memcmp(&old.key, key, sizeof(*key)) != 0)
			continue;
		if (memcmp(&old.route, route, sizeof(*route)) != 0) {
			write_entry(&ways[i], &new);
			atomic_fetch_add(&routes->generation, 1);
		}
		return;
	}
	write_entry(&ways[i < ROUTES_WAYS ? i : routes->pushed_out++ % ROUTES_WAYS], &new);
}

bool
routes_key_at(const struct routes *routes, uint32_t index, struct flow *key)
{
	union contents contents;
	bool used = read_entry(&routes->at[index], &contents);
	*key = contents.key;
	return used;
}
