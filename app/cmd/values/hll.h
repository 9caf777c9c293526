/* app/cmd/values/hll.h - HyperLogLog: how many different elements there were, within 0.81 %, in at
 * most 12 KB. Byte for byte as Redis 7.0 keeps it.
 *
 *     "HYLL"  encoding 1 B  0 0 0  count 8 B, little endian; its highest bit: it is out of date
 *     then 16384 registers:
 *
 *     dense   6 bits each, from the lowest bit of the first byte on
 *     sparse  00nnnnnn           n + 1 registers are 0
 *             01nnnnnn nnnnnnnn  n + 1 registers are 0
 *             1vvvvvnn           n + 1 registers are v + 1
 *
 * An element's hash names a register, which keeps the longest run of zero bits seen in the rest of
 * such hashes. Pure functions over bytes; what clients have written into such a string is found
 * out, not trusted.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

#define HLL_REGISTERS   16384u
#define HLL_HEADER_SIZE 16u
#define HLL_DENSE_SIZE  (HLL_HEADER_SIZE + HLL_REGISTERS * 6 / 8)
#define HLL_SPLIT_MAX   3u /* bytes that one change can add to a sparse one */
#define HLL_SIZE_MAX    (HLL_HEADER_SIZE + HLL_REGISTERS + HLL_SPLIT_MAX)

struct hll {
	size_t len;
	uint8_t bytes[HLL_SIZE_MAX + 1]; /* a cut run is seen, not read beyond */
};

/* What an element does: register index becomes at least value. */
struct hll_mark {
	uint16_t index;
	uint8_t value;
};

enum hll_result { HLL_SAME, HLL_CHANGED, HLL_CORRUPT };

/* Returns whether the value has a HyperLogLog's header and, if dense, the right length. */
bool hll_is_one(struct span value);
bool hll_is_sparse(struct span value); /* value must have passed hll_is_one() */
/* Copies a value that has passed hll_is_one() into h. False: it is too long to be valid. */
bool hll_load(struct hll *h, struct span value);
/* Makes h an empty, sparse HyperLogLog. */
void hll_init(struct hll *h);
struct hll_mark hll_mark(struct span element);
uint8_t hll_dense_get(const uint8_t *registers, uint16_t index);
void hll_dense_set(uint8_t *registers, uint16_t index, uint8_t value);
/* A sparse one that would grow beyond sparse_max bytes becomes dense. HLL_CHANGED:
 * the kept count is out of date. */
enum hll_result hll_add(struct hll *h, struct hll_mark mark, size_t sparse_max);
/* False: it is corrupt, nothing has changed. */
bool hll_make_dense(struct hll *h);
/* Each register becomes the greater of the two. False: the value is corrupt. */
bool hll_merge(uint8_t registers[HLL_REGISTERS], struct span value);
uint64_t hll_estimate(const uint8_t registers[HLL_REGISTERS]);

/* The count that is kept in the header. False: out of date. */
bool hll_kept_count(const uint8_t *bytes, uint64_t *count);
void hll_keep_count(uint8_t *bytes, uint64_t count);
void hll_spoil_count(uint8_t *bytes);

/* A run of the sparse encoding: count registers that hold the same value. */
struct hll_run {
	uint32_t count;
	uint8_t value;
	bool wide; /* it takes two bytes */
};
/* Returns true if a whole run lies before end. Ask it first: a wide run may have been cut. */
bool hll_run_fits(const uint8_t *at, const uint8_t *end);
struct hll_run hll_run_at(const uint8_t *at);
