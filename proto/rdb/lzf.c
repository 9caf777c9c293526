/* proto/rdb/lzf.c - goes through the input control byte by control byte; between two calls all
 * state is in struct lzf. */
#include "proto/rdb/lzf.h"

#include <string.h>

#include "proto/base/assert.h"

#define CONTROL_LITERALS 32u /* a smaller control byte n announces n + 1 literals */
#define LENGTH_FOLLOWS   7u
#define REFERENCE_MIN    2u
#define WORD             8u /* bytes that are copied at once */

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
static bool
repeat(struct lzf *z)
{
	DASSERT(z->distance > 0);
	if (z->distance > z->filled || z->run > z->size - z->filled)
		return false;
	uint8_t *to = z->at + z->filled;
	const uint8_t *from = to - z->distance;
	if (z->distance >= z->run)
		memcpy(to, from, z->run);
	else
		for (uint32_t i = 0; i < z->run; i++)
			to[i] = from[i];
	z->filled += z->run;
	set_phase(z, LZF_CONTROL);
	return true;
}

static void
control(struct lzf *z, uint8_t byte)
{
	if (byte < CONTROL_LITERALS) {
		z->run = byte + 1u;
		set_phase(z, LZF_LITERALS);
		return;
	}
	z->run = byte >> 5;
	z->distance = (byte & 0x1fu) << 8;
	set_phase(z, z->run == LENGTH_FOLLOWS ? LZF_LENGTH : LZF_OFFSET);
	z->run += REFERENCE_MIN;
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

/* Takes whole literal runs and references while both buffers have room to spare, so that it can
 * copy more than is needed, in pieces of a fixed size. Returns where it stopped. */
static const uint8_t *
take_whole(struct lzf *z, const uint8_t *at, const uint8_t *end)
{
	uint8_t *const first = z->at, *const last = first + z->size, *to = first + z->filled;
	while ((size_t)(end - at) > CONTROL_LITERALS && (size_t)(last - to) >= CONTROL_LITERALS) {
		if (at[0] < CONTROL_LITERALS) {
			size_t count = at[0] + 1u;
			memcpy(to, at + 1, CONTROL_LITERALS);
			to += count;
			at += 1 + count;
			continue;
		}
		bool is_long = at[0] >> 5 == LENGTH_FOLLOWS;
		size_t run = (at[0] >> 5) + (is_long ? at[1] : 0u) + REFERENCE_MIN;
		size_t distance = ((at[0] & 0x1fu) << 8) + at[1 + is_long] + 1u;
		if (distance > (size_t)(to - first) || run + WORD > (size_t)(last - to))
			break;
		const uint8_t *from = to - distance;
		for (size_t i = 0; distance >= WORD && i < run; i += WORD)
			memcpy(to + i, from + i, WORD);
		for (size_t i = 0; distance < WORD && i < run; i++)
			to[i] = from[i];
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
