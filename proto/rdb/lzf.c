/* proto/rdb/lzf.c - goes through the input control byte by control byte; between two calls all
 * state is in struct lzf. */
#include "proto/rdb/lzf.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/copy.h"

#define PIECE 32u /* bytes that are copied at once */

static inline void
set_phase(struct lzf *z, enum lzf_phase phase)
{
	static const uint8_t allowed[] = {
		[LZF_CONTROL] = 1u << LZF_LITERALS | 1u << LZF_LENGTH | 1u << LZF_OFFSET,
		[LZF_LITERALS] = 1u << LZF_CONTROL,
		[LZF_LENGTH] = 1u << LZF_OFFSET,
		[LZF_OFFSET] = 1u << LZF_CONTROL,
	};
	DASSERT((allowed[z->phase] >> phase & 1) != 0);
	(void)allowed;
	z->phase = phase;
}

void
lzf_begin(struct lzf *z, uint8_t *at, size_t size)
{
	*z = (struct lzf){.size = size};
	z->at = at;
}

/* Source and target may overlap: then bytes that were just written are read again, which is how LZF
 * encodes runs. */
static inline void
copy_back(uint8_t *to, size_t distance, size_t run)
{
	const uint8_t *from = to - distance;
	if (distance == 1) {
		memset(to, *from, run);
		return;
	}
	for (; run > distance; run -= distance, to += distance, distance *= 2)
		copy_short(to, from, distance);
	copy_short(to, from, run);
}

static bool
repeat(struct lzf *z)
{
	DASSERT(z->distance > 0);
	if (z->distance > z->filled || z->run > z->size - z->filled)
		return false;
	copy_back(z->at + z->filled, z->distance, z->run);
	z->filled += z->run;
	set_phase(z, LZF_CONTROL);
	return true;
}

static void
control(struct lzf *z, uint8_t byte)
{
	if (byte < LZF_LITERALS_MAX) {
		z->run = byte + 1u;
		set_phase(z, LZF_LITERALS);
		return;
	}
	z->run = byte >> 5;
	z->distance = (byte & 0x1fu) << 8;
	set_phase(z, z->run == LZF_LENGTH_FOLLOWS ? LZF_LENGTH : LZF_OFFSET);
	z->run += LZF_LENGTH_BIAS;
}

static bool
literals(struct lzf *z, const uint8_t **at, const uint8_t *end)
{
	size_t take = z->run;
	if (take > (size_t)(end - *at))
		take = (size_t)(end - *at);
	if (take > z->size - z->filled)
		return false;
	memcpy(z->at + z->filled, *at, take);
	*at += take;
	z->filled += take;
	z->run -= (uint32_t)take;
	if (z->run == 0)
		set_phase(z, LZF_CONTROL);
	return true;
}

static inline void
move_piece(uint8_t *to, const uint8_t *from)
{
	uint8_t piece[PIECE];
	memcpy(piece, from, PIECE);
	memcpy(to, piece, PIECE);
}

/* Takes instructions as far as they are complete and valid, and returns where it stopped. Where the
 * buffers have room to spare it copies more than is needed, in pieces of a fixed size. */
static const uint8_t *
take_whole(struct lzf *z, const uint8_t *at, const uint8_t *end)
{
	uint8_t *const first = z->at, *const last = first + z->size, *to = first + z->filled;
	while (at < end) {
		size_t left = (size_t)(end - at), room = (size_t)(last - to), run = at[0] + 1u;
		if (at[0] < LZF_LITERALS_MAX) {
			if (left > LZF_LITERALS_MAX && room >= LZF_LITERALS_MAX)
				memcpy(to, at + 1, LZF_LITERALS_MAX);
			else if (run < left && run <= room)
				copy_short(to, at + 1, run);
			else
				break;
			to += run;
			at += 1 + run;
			continue;
		}
		bool is_long = at[0] >> 5 == LZF_LENGTH_FOLLOWS;
		if (left < 2u + is_long)
			break;
		size_t distance = ((at[0] & 0x1fu) << 8) + at[1 + is_long] + 1u;
		run = (at[0] >> 5) + (is_long ? at[1] : 0u) + LZF_LENGTH_BIAS;
		if (distance > (size_t)(to - first) || run > room)
			break;
		if (run <= distance && run <= PIECE && room >= PIECE)
			move_piece(to, to - distance);
		else
			copy_back(to, distance, run);
		to += run;
		at += 2 + is_long;
	}
	z->filled = (size_t)(to - first);
	return at;
}

bool
lzf_feed(struct lzf *z, const uint8_t *bytes, size_t len)
{
	const uint8_t *at = bytes, *end = bytes + len;
	while (at < end) {
		switch (z->phase) {
		case LZF_CONTROL:
			at = take_whole(z, at, end);
			if (at < end)
				control(z, *at++);
			break;
		case LZF_LITERALS:
			if (!literals(z, &at, end))
				return false;
			break;
		case LZF_LENGTH:
			z->run += *at++;
			set_phase(z, LZF_OFFSET);
			break;
		case LZF_OFFSET:
			z->distance += *at++ + 1u;
			if (!repeat(z))
				return false;
			break;
		}
	}
	return true;
}

bool
lzf_ended(const struct lzf *z)
{
	return z->phase == LZF_CONTROL && z->filled == z->size;
}
