/* app/db/cmd/values/hll.h - HyperLogLog: how many different elements there were, within 0.81 %, in
 * at most 12 KB. Byte for byte as Redis 7.0 keeps it.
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
 * such hashes. These are pure functions over bytes. A client can write anything into such a string,
 * so they detect corrupt values.
 */
#pragma once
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
	uint8_t bytes[HLL_SIZE_MAX + 1]; /* one spare byte, for a wide run that is cut */
};

/* An element raises the register index to at least value. */
struct hll_mark {
	uint16_t index;
	uint8_t value;
};

enum hll_result { HLL_SAME, HLL_CHANGED, HLL_CORRUPT };

/* Returns whether the value has a HyperLogLog's header and, if dense, the right length. */
bool hll_is_one(struct span value);
bool hll_is_sparse(struct span value); /* value must have passed hll_is_one() */
/* Copies a value that has passed hll_is_one() into h. Returns false if it is too long. */
bool hll_load(struct hll *h, struct span value);
/* Makes h an empty, sparse HyperLogLog. */
void hll_init(struct hll *h);
struct hll_mark hll_mark(struct span element);
uint8_t hll_dense_get(const uint8_t *registers, uint16_t index);
void hll_dense_set(uint8_t *registers, uint16_t index, uint8_t value);
/* Adds an element's mark. HLL_CHANGED also invalidates the cached count. A sparse value that would
 * grow beyond sparse_max bytes becomes dense. */
enum hll_result hll_add(struct hll *h, struct hll_mark mark, size_t sparse_max);
/* Converts h to the dense encoding. Returns false, with h unchanged, if it is corrupt. */
bool hll_make_dense(struct hll *h);
/* Writes all registers of a dense value, whose header ends at dense. */
void hll_pack(uint8_t *dense, const uint8_t registers[HLL_REGISTERS]);
/* Makes h dense, with these registers, which are below 64. The rest of its header stays. */
void hll_set_dense(struct hll *h, const uint8_t registers[HLL_REGISTERS]);
/* Raises each register to that of value. value must have passed hll_is_one(). Returns false if it
 * is corrupt; some registers may have been raised by then. */
bool hll_merge(uint8_t registers[HLL_REGISTERS], struct span value);
uint64_t hll_estimate(const uint8_t registers[HLL_REGISTERS]);

/* These read, set and invalidate the count that is cached in the header. hll_cached_count() returns
 * false if it is invalid. */
bool hll_cached_count(const uint8_t *bytes, uint64_t *count);
void hll_cache_count(uint8_t *bytes, uint64_t count);
void hll_invalidate_count(uint8_t *bytes);

/* A run of the sparse encoding: count registers that hold the same value. */
struct hll_run {
	uint32_t count;
	uint8_t value;
	bool wide; /* it takes two bytes */
};
/* Returns true if a whole run lies before end. Ask it first: a wide run may have been cut. */
bool hll_run_fits(const uint8_t *at, const uint8_t *end);
struct hll_run hll_run_at(const uint8_t *at);
