/* cluster/slots/bitmap.h - searches and combines sets of slots by words, since most are nearly
 * empty. */
#pragma once
#include "proto/base/bytes.h"
#include "proto/bus/msg.h"

/* Returns the first slot at or after from whose bit equals wanted, or SLOT_COUNT. */
static inline unsigned
slot_bitmap_seek(const struct slot_bitmap *map, unsigned from, bool wanted)
{
	uint64_t flip = wanted ? 0 : UINT64_MAX, mask = UINT64_MAX << from % 64;
	for (unsigned word = from / 64; word < SLOT_COUNT / 64; word++, mask = UINT64_MAX) {
		uint64_t bits = (load_le64(map->bytes + word * sizeof(bits)) ^ flip) & mask;
		if (bits != 0)
			return word * 64 + (unsigned)__builtin_ctzll(bits);
	}
	return SLOT_COUNT;
}

/* Moves *slot on to the next one of the map, unless it is one. Returns false if there is none. */
static inline bool
slot_bitmap_next(const struct slot_bitmap *map, uint16_t *slot)
{
	*slot = (uint16_t)slot_bitmap_seek(map, *slot, true);
	return *slot < SLOT_COUNT;
}

static inline void
slot_bitmap_add_all(struct slot_bitmap *restrict map, const struct slot_bitmap *restrict others)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		map->bytes[byte] |= others->bytes[byte];
}

static inline void
slot_bitmap_remove_all(struct slot_bitmap *restrict map, const struct slot_bitmap *restrict others)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		map->bytes[byte] &= (uint8_t)~others->bytes[byte];
}

static inline void
slot_bitmap_keep_only(struct slot_bitmap *restrict map, const struct slot_bitmap *restrict others)
{
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		map->bytes[byte] &= others->bytes[byte];
}
