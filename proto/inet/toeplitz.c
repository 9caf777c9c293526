/* proto/inet/toeplitz.c - four bits of the input at a time, by a table that the compiler works
 * out. IPv4 uses 1.5 KB of it, and IPv6 4.5 KB. Bit by bit it takes some fifty steps for each IPv4
 * frame. */
#include "proto/inet/toeplitz.h"

/* The key, 32 bits each. */
#define KEY_0 0x6d5a56dau
#define KEY_1 0x255b0ec2u
#define KEY_2 0x4167253du
#define KEY_3 0x43a38fb0u
#define KEY_4 0xd0ca2bcbu
#define KEY_5 0xae7b30b4u
#define KEY_6 0x77cb2da3u
#define KEY_7 0x8030f20cu
#define KEY_8 0x6a42b73bu
#define KEY_9 0xbeac01fau

#define BYTES(word)                                                                                \
	(uint8_t)((word) >> 24), (uint8_t)((word) >> 16), (uint8_t)((word) >> 8), (uint8_t)(word)

const uint8_t toeplitz_key[TOEPLITZ_KEY_MAX] = {
	BYTES(KEY_0), BYTES(KEY_1), BYTES(KEY_2), BYTES(KEY_3), BYTES(KEY_4),
	BYTES(KEY_5), BYTES(KEY_6), BYTES(KEY_7), BYTES(KEY_8), BYTES(KEY_9),
};

/* 32 bits of the key, from that bit of a word on. */
#define FROM(word, next, bit) ((uint32_t)((((uint64_t)(word) << 32 | (next)) << (bit)) >> 32))
/* What four bits of the input add, the first of them being that bit of its word. */
#define SUM(value, word, next, bit)                                                                \
	(((value)&8 ? FROM(word, next, bit) : 0u) ^                                                \
	 ((value)&4 ? FROM(word, next, (bit) + 1) : 0u) ^                                          \
	 ((value)&2 ? FROM(word, next, (bit) + 2) : 0u) ^                                          \
	 ((value)&1 ? FROM(word, next, (bit) + 3) : 0u))
#define FOUR(from, word, next, bit)                                                                \
	SUM(from, word, next, bit), SUM((from) + 1, word, next, bit),                              \
		SUM((from) + 2, word, next, bit), SUM((from) + 3, word, next, bit)
#define ROW(word, next, bit)                                                                       \
	{                                                                                          \
		FOUR(0, word, next, bit), FOUR(4, word, next, bit), FOUR(8, word, next, bit),      \
			FOUR(12, word, next, bit)                                                  \
	}
#define WORD(word, next)                                                                           \
	{                                                                                          \
		ROW(word, next, 0), ROW(word, next, 4), ROW(word, next, 8), ROW(word, next, 12),   \
			ROW(word, next, 16), ROW(word, next, 20), ROW(word, next, 24),             \
			ROW(word, next, 28)                                                        \
	}

static const uint32_t sums[9][8][16] = {
	WORD(KEY_0, KEY_1), WORD(KEY_1, KEY_2), WORD(KEY_2, KEY_3),
	WORD(KEY_3, KEY_4), WORD(KEY_4, KEY_5), WORD(KEY_5, KEY_6),
	WORD(KEY_6, KEY_7), WORD(KEY_7, KEY_8), WORD(KEY_8, KEY_9),
};

static inline uint32_t
add_word(uint32_t hash, const uint32_t rows[8][16], uint32_t input)
{
	for (unsigned i = 0; i < 8; i++)
		hash ^= rows[i][input >> (28 - 4 * i) & 15];
	return hash;
}

uint32_t
toeplitz_tcp4(uint32_t source, uint32_t destination, uint16_t source_port,
	      uint16_t destination_port)
{
	uint32_t hash = add_word(0, sums[0], source);
	hash = add_word(hash, sums[1], destination);
	return add_word(hash, sums[2], (uint32_t)source_port << 16 | destination_port);
}

uint32_t
toeplitz_tcp6(struct address source, struct address destination, uint16_t source_port,
	      uint16_t destination_port)
{
	uint32_t hash = 0;
	for (size_t i = 0; i < 4; i++) {
		hash = add_word(hash, sums[i], load_be32(source.bytes + 4 * i));
		hash = add_word(hash, sums[4 + i], load_be32(destination.bytes + 4 * i));
	}
	return add_word(hash, sums[8], (uint32_t)source_port << 16 | destination_port);
}
