/* proto/rdb/lzf.h - unpacks LZF data as it arrives, into memory that has room for the whole result.
 *
 *     000lllll                       l + 1 bytes as they are follow
 *     lllooooo          oooooooo     l + 2 bytes once more, from o + 1 bytes back; l 1 to 6
 *     111ooooo llllllll oooooooo     l + 9 bytes once more
 *
 * liblzf needs all its input in one piece, so a compressed value
 * would be in memory twice.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* One byte of input yields at most this many of output: three bytes can make 264. */
#define LZF_RATIO_MAX 88u

#define LZF_LITERALS_MAX   32u /* a smaller control byte n announces n + 1 literals */
#define LZF_LENGTH_FOLLOWS 7u
#define LZF_LENGTH_BIAS    2u /* a reference is so much longer than its l says */

enum lzf_phase { LZF_CONTROL, LZF_LITERALS, LZF_LENGTH, LZF_OFFSET };

struct lzf {
	uint8_t *at; /* the result; size bytes of room */
	size_t size, filled;
	enum lzf_phase phase;
	uint32_t distance, run; /* of the reference, or literals, being read */
};

/* at has room for size bytes, the length of the result. It must stay in place and unchanged until
 * the last lzf_feed(), because later input refers to what is there. */
void lzf_begin(struct lzf *z, uint8_t *at, size_t size);
/* Unpacks the next len bytes. Returns false if they refer to bytes before the result, or if the
 * result does not fit; z must not be used again then. */
[[nodiscard]] bool lzf_feed(struct lzf *z, const uint8_t *bytes, size_t len);
/* Returns whether the result is full and the input ended between two instructions. */
bool lzf_ended(const struct lzf *z);
