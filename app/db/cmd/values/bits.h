/* app/db/cmd/values/bits.h - a string as a row of bits, and integers of any width in it.
 *
 *     byte 0          byte 1
 *     7 6 5 4 3 2 1 0 7 6 5 ...    bit 0 is the most significant of the first byte, as in SETBIT
 *
 * - Rule "Bits past the end". Bits behind the end of a string are zero for readers; a writer must
 *   first grow the string.
 * - A signed value so far below the field's range that (largest - value) leaves 64 bits saturates
 *   at the top: redis-server does that, and replicas get the command, not its result.
 * - A range is its first and last bit, both included.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

uint64_t bits_count(struct span bytes, uint64_t first, uint64_t last); /* last < 8 * bytes.len */
/* Returns the first bit equal to value (0 or 1), or -1. last must be below 8 * bytes.len. */
int64_t bits_find(struct span bytes, unsigned value, uint64_t first, uint64_t last);

enum bit_gate { BIT_AND, BIT_OR, BIT_XOR, BIT_AND_NOT /* a and not b */, BIT_NOR };

/* Writes len bytes of a combined with b (rule "Bits past the end"). Neither is longer than len.
 * Each may begin at to, but must not overlap it otherwise. */
void bits_combine(uint8_t *to, size_t len, enum bit_gate gate, struct span a, struct span b);
/* Does the same for two or more sources, from left to right. Only the first may begin at to. */
void bits_fold(uint8_t *to, size_t len, enum bit_gate gate, const struct span *sources,
	       unsigned count);

struct bit_field {
	bool is_signed;
	uint8_t width; /* 1 to 64; unsigned: to 63 */
	uint64_t offset;
};

enum bit_overflow { BIT_WRAP, BIT_SATURATE, BIT_FAIL };

int64_t bits_read(struct span bytes, const struct bit_field *field);
/* Stores the low bits of value in the field, which must lie within bytes (rule
 * "Bits past the end"). */
void bits_write(uint8_t *bytes, const struct bit_field *field, int64_t value);
/* Sets *out to what the field holds after start + by. start of an unsigned field is taken modulo
 * 2^64. Returns false if the sum overflows under BIT_FAIL. */
[[nodiscard]] bool bits_add(const struct bit_field *field, enum bit_overflow overflow,
			    int64_t start, int64_t by, int64_t *out);
