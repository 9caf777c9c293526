/* tests/fuzz/fuzz_hll.c - a sparse HyperLogLog is corrupt and stays so, or additions change it as
 * they change a plain array of registers.
 *
 * The input is four additions (an index of two bytes, then a value), followed by the runs. Few
 * random runs add up to all registers, so they are also tried with a last run that fills them up.
 */
#include <stdlib.h>
#include <string.h>

#include "app/db/cmd/values/hll.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "tests/fuzz/target.h"

#define MARK_SIZE  3u
#define MARKS_SIZE 12u
#define VALUE_MAX  51u /* that hll_mark() gives */
#define SPARSE_MAX 300u

/* Reads from a block of the exact size, so that a sanitizer notices a read beyond it. */
static bool
read_registers(const struct hll *h, uint8_t registers[HLL_REGISTERS])
{
	uint8_t *copy = malloc(h->len);
	ASSERT(copy != NULL);
	memcpy(copy, h->bytes, h->len);
	memset(registers, 0, HLL_REGISTERS);
	struct span value = {copy, h->len};
	ASSERT(hll_is_one(value));
	bool valid = hll_merge(registers, value);
	free(copy);
	return valid;
}

static void
check_additions(struct hll h, const uint8_t *marks, bool valid)
{
	uint8_t model[HLL_REGISTERS], registers[HLL_REGISTERS];
	ASSERT(read_registers(&h, model) == valid);
	for (const uint8_t *at = marks; at < marks + MARKS_SIZE; at += MARK_SIZE) {
		struct hll_mark mark = {load_be16(at) % HLL_REGISTERS,
					(uint8_t)(at[2] % VALUE_MAX + 1)};
		bool raises = mark.value > model[mark.index];
		enum hll_result result = hll_add(&h, mark, SPARSE_MAX);
		ASSERT(!valid || result == (raises ? HLL_CHANGED : HLL_SAME));
		if (raises)
			model[mark.index] = mark.value;
	}
	ASSERT(read_registers(&h, registers) == valid);
	ASSERT(!valid || memcmp(model, registers, HLL_REGISTERS) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct hll h = {0};
	if (size < MARKS_SIZE || size > HLL_REGISTERS)
		return 0;
	hll_init(&h);
	memset(h.bytes + HLL_HEADER_SIZE, 0, h.len - HLL_HEADER_SIZE);
	memcpy(h.bytes + HLL_HEADER_SIZE, data + MARKS_SIZE, size - MARKS_SIZE);
	h.len = HLL_HEADER_SIZE + size - MARKS_SIZE;
	size_t at = HLL_HEADER_SIZE, count = 0;
	while (at < h.len) {
		struct hll_run run = hll_run_at(h.bytes + at);
		count += run.count;
		at += 1u + run.wide;
	}
	check_additions(h, data, at == h.len && count == HLL_REGISTERS);
	if (count < HLL_REGISTERS) {
		store_be16(h.bytes + at, (uint16_t)(0x4000 | (HLL_REGISTERS - count - 1)));
		h.len = at + 2;
		check_additions(h, data, true);
	}
	return 0;
}
