/* app/data/persist/shard_slots.c - writes and parses the list of slots in a snapshot. */
#include "app/data/persist/shard_slots.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/fields.h"
#include "proto/rdb/writer.h"

#define HEAD_MAX      (NODE_ID_LEN + 1 + NUMBER_SIZE_MAX + 1) /* shard id, epoch and a zero */
#define RECORD_AROUND 64u /* bytes of the field besides its value */

size_t
shard_slots_ranges(const struct slot_bitmap *slots, char *text, size_t size)
{
	size_t len = 0;
	if (size > 0)
		text[0] = '\0';
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		unsigned first = slot;
		while (slot < SLOT_COUNT && slot_bitmap_has(slots, slot))
			slot++;
		if (slot > first)
			len += (size_t)snprintf(len < size ? text + len : NULL,
						len < size ? size - len : 0, " %u-%u", first,
						slot - 1);
	}
	return len;
}

const char *
shard_slots_for_log(const struct slot_bitmap *slots, char text[SHARD_SLOTS_LOGGED_MAX])
{
	const size_t size = SHARD_SLOTS_LOGGED_MAX - strlen(" ...");
	if (shard_slots_ranges(slots, text, size) >= size)
		memcpy(strrchr(text, ' '), " ...", sizeof(" ..."));
	return text;
}

static size_t
value_max(const struct shard_slots *s)
{
	return HEAD_MAX + shard_slots_ranges(&s->slots, NULL, 0);
}

size_t
shard_slots_room(const struct shard_slots *s)
{
	return RECORD_AROUND + 2 * value_max(s);
}

/* The value is put together behind the place of the field. */
size_t
shard_slots_write(const struct shard_slots *s, uint8_t *at)
{
	size_t most = value_max(s);
	char *value = (char *)at + RECORD_AROUND + most;
	size_t len = (size_t)snprintf(value, most, "%.*s %lu", NODE_ID_LEN, s->shard.bytes,
				      s->config_epoch);
	len += shard_slots_ranges(&s->slots, value + len, most - len);
	struct rdb_writer w;
	rdb_writer_init(&w, &(struct rdb_writer_options){.unsummed = true});
	bool fits = rdb_writer_window(&w, at, RECORD_AROUND + most) &&
		    rdb_write_aux(&w, SPAN(SHARD_SLOTS_AUX), (struct span){(uint8_t *)value, len});
	ASSERT(fits);
	return rdb_writer_take(&w);
}

bool
shard_slots_parse(struct span value, struct shard_slots *out)
{
	struct span shard = field_next(&value, " ");
	memset(out, 0, sizeof(*out));
	if (shard.len != NODE_ID_LEN ||
	    !field_number(field_next(&value, " "), INT64_MAX, &out->config_epoch))
		return false;
	memcpy(out->shard.bytes, shard.at, NODE_ID_LEN);
	for (uint64_t next = 0, first, last; value.len > 0; next = last + 1) {
		struct span to = field_next(&value, " "), from = field_next(&to, "-");
		if (!field_number(to, SLOT_COUNT - 1, &last) || !field_number(from, last, &first) ||
		    first < next)
			return false;
		for (unsigned slot = (unsigned)first; slot <= last; slot++)
			slot_bitmap_set(&out->slots, slot, true);
	}
	return true;
}
