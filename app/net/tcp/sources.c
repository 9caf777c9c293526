/* app/net/tcp/sources.c - linear probing without tombstones: entries behind a removed one move
 * up. */
#include "app/net/tcp/sources.h"

#include "proto/base/assert.h"

static uint32_t
places(uint32_t conn_max)
{
	uint32_t count = 2;
	while (count < 2 * conn_max)
		count *= 2;
	return count;
}

size_t
sources_size(uint32_t conn_max)
{
	return places(conn_max) * sizeof(struct source);
}

void
sources_init(struct sources *s, void *memory, uint32_t conn_max, uint32_t most, uint64_t key)
{
	*s = (struct sources){
		.at = memory, .mask = places(conn_max) - 1, .most = most, .key = key | 1};
}

static uint32_t
home_of(const struct sources *s, struct address address)
{
	uint64_t hash = 1;
	for (size_t at = 0; at < sizeof(address.bytes); at += sizeof(uint32_t))
		hash = (hash + load_be32(address.bytes + at)) * s->key;
	return (uint32_t)(hash >> 32) & s->mask;
}

/* Returns the place of an address, or the free one where it belongs. */
static uint32_t
find(const struct sources *s, struct address address)
{
	uint32_t i = home_of(s, address);
	while (s->at[i].count > 0 && !address_equal(s->at[i].address, address))
		i = (i + 1) & s->mask;
	return i;
}

bool
sources_add(struct sources *s, struct address address)
{
	struct source *source = &s->at[find(s, address)];
	if (source->count >= s->most)
		return false;
	source->address = address;
	source->count++;
	return true;
}

void
sources_remove(struct sources *s, struct address address)
{
	uint32_t hole = find(s, address);
	ASSERT(s->at[hole].count > 0);
	if (--s->at[hole].count > 0)
		return;
	for (uint32_t i = (hole + 1) & s->mask; s->at[i].count > 0; i = (i + 1) & s->mask) {
		uint32_t home = home_of(s, s->at[i].address);
		if (((i - home) & s->mask) < ((i - hole) & s->mask))
			continue; /* it stands between its home and the hole */
		s->at[hole] = s->at[i];
		s->at[i].count = 0;
		hole = i;
	}
}
