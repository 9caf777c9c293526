/* app/net/port/xdp/assembler.h - writes BPF instructions (RFC 9669) with labels.
 *
 * Programs in C would need clang for the build, and libbpf and an object file at run time, for
 * about 500 instructions.
 */
#pragma once
#include <linux/bpf.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/assert.h"

#define CODE_MAX   512
#define LABELS_MAX 24

/* A call changes the registers up to ARG5. FRAME points behind the stack. */
enum { RESULT, ARG1, ARG2, ARG3, ARG4, ARG5, FIRST_KEPT, FRAME = BPF_REG_10 };

struct code {
	struct bpf_insn at[CODE_MAX];
	bool jumps[CODE_MAX]; /* its offset is still a label */
	int16_t labels[LABELS_MAX];
	int16_t count, label_count;
};

static inline void
emit(struct code *c, uint8_t opcode, uint8_t to, uint8_t from, int16_t offset, uint32_t value)
{
	ASSERT(c->count < CODE_MAX);
	struct bpf_insn *instruction = &c->at[c->count++];
	*instruction = (struct bpf_insn){.code = opcode, .off = offset, .imm = (int32_t)value};
	instruction->dst_reg = to & 0xfu;
	instruction->src_reg = from & 0xfu;
}

static inline void
compute(struct code *c, uint8_t operation, uint8_t to, int32_t value)
{
	emit(c, BPF_ALU64 | operation | BPF_K, to, 0, 0, (uint32_t)value);
}

static inline void
combine(struct code *c, uint8_t operation, uint8_t to, uint8_t from)
{
	emit(c, BPF_ALU64 | operation | BPF_X, to, from, 0, 0);
}

/* Converts between host and network byte order. */
static inline void
swap_big_endian(struct code *c, uint8_t value, uint32_t bits)
{
	emit(c, BPF_ALU | BPF_END | BPF_TO_BE, value, 0, 0, bits);
}

static inline void
load(struct code *c, uint8_t size, uint8_t to, uint8_t from, int offset)
{
	emit(c, BPF_LDX | BPF_MEM | size, to, from, (int16_t)offset, 0);
}

static inline void
store(struct code *c, uint8_t size, uint8_t to, int offset, uint8_t from)
{
	emit(c, BPF_STX | BPF_MEM | size, to, from, (int16_t)offset, 0);
}

static inline void
store_number(struct code *c, uint8_t size, uint8_t to, int offset, uint32_t value)
{
	emit(c, BPF_ST | BPF_MEM | size, to, 0, (int16_t)offset, value);
}

static inline void
load_wide(struct code *c, uint8_t to, uint64_t value)
{
	emit(c, BPF_LD | BPF_DW, to, 0, 0, (uint32_t)value);
	emit(c, 0, 0, 0, 0, (uint32_t)(value >> 32));
}

static inline void
load_map(struct code *c, uint8_t to, int map)
{
	emit(c, BPF_LD | BPF_DW, to, BPF_PSEUDO_MAP_FD, 0, (uint32_t)map);
	emit(c, 0, 0, 0, 0, 0); /* the upper half of the value */
}

/* map is an array with one element. */
static inline void
point_into_map(struct code *c, uint8_t to, int map, size_t offset)
{
	emit(c, BPF_LD | BPF_DW, to, BPF_PSEUDO_MAP_VALUE, 0, (uint32_t)map);
	emit(c, 0, 0, 0, 0, (uint32_t)offset);
}

static inline void
point_into_stack(struct code *c, uint8_t to, int offset)
{
	combine(c, BPF_MOV, to, FRAME);
	compute(c, BPF_ADD, to, offset);
}

static inline void
call(struct code *c, enum bpf_func_id function)
{
	emit(c, BPF_JMP | BPF_CALL, 0, 0, 0, function);
}

static inline void
end_with(struct code *c, int32_t result)
{
	compute(c, BPF_MOV, RESULT, result);
	emit(c, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

static inline void
jump(struct code *c, uint8_t opcode, uint8_t left, uint8_t right, uint32_t value, int16_t label)
{
	emit(c, opcode, left, right, label, value);
	c->jumps[c->count - 1] = true;
}

/* Compares 32 bits. */
static inline void
jump_if(struct code *c, uint8_t left, uint8_t condition, uint32_t value, int16_t label)
{
	jump(c, BPF_JMP32 | condition | BPF_K, left, 0, value, label);
}

/* Compares 64 bits of RESULT with 0. */
static inline void
jump_if_result(struct code *c, uint8_t condition, int16_t label)
{
	jump(c, BPF_JMP | condition | BPF_K, RESULT, 0, 0, label);
}

static inline void
go_to(struct code *c, int16_t label)
{
	jump(c, BPF_JMP | BPF_JA, 0, 0, 0, label);
}

static inline int16_t
new_label(struct code *c)
{
	ASSERT(c->label_count < LABELS_MAX);
	return c->label_count++;
}

static inline void
place(struct code *c, int16_t label)
{
	c->labels[label] = c->count;
}

static inline void
resolve_labels(struct code *c)
{
	for (int16_t i = 0; i < c->count; i++)
		if (c->jumps[i])
			c->at[i].off = (int16_t)(c->labels[c->at[i].off] - i - 1);
}
