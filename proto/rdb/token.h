/* proto/rdb/token.h - the elements RDB files are made of, each of which may be
 * cut anywhere: for reader.c alone.
 *
 * A call that returns TAKE_MORE has used all the input and goes on where it stopped when it is
 * called again.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/number.h"
#include "proto/base/span.h"
#include "proto/rdb/lzf.h"

#define TOKEN_SIZE_MAX 40u

enum rdb_take {
	TAKE_OK,
	TAKE_MORE,
	TAKE_ROOM, /* call rdb_token_room() with token.string_len bytes */
	TAKE_BAD_LENGTH,
	TAKE_BAD_SHORT, /* the element claims more bytes than the input has left */
	TAKE_BAD_ENCODING,
	TAKE_BAD_COMPRESSED,
};

enum rdb_string_phase {
	STRING_HEADER,
	STRING_PACKED_LEN, /* LZF: the two lengths */
	STRING_PLAIN_LEN,
	STRING_ROOM,
	STRING_FILL,
	STRING_UNPACK,
};

struct rdb_token {
	uint64_t left; /* bytes of input that can still come */
	uint8_t bytes[TOKEN_SIZE_MAX];
	uint8_t gathered; /* how many of bytes are filled */
	/* the string being read */
	enum rdb_string_phase phase;
	uint64_t string_len, packed_len; /* packed_len 0: not compressed */
	uint64_t taken;                  /* bytes of input used for it */
	uint8_t *at;                     /* NULL: the string is skipped */
	struct lzf lzf;
	char text[NUMBER_SIZE_MAX]; /* of a string that was written as an integer */
};

struct rdb_take_memory {
	uint8_t *at;
	size_t size;
	uint64_t string_max;
	bool keep; /* the string must not stay in the input */
};

/* Takes size <= TOKEN_SIZE_MAX bytes in one piece, to token.bytes. */
enum rdb_take rdb_take_fixed(struct rdb_token *t, struct span *in, size_t size);
/* Takes a length byte and that many bytes. A length byte of literal or more is a code instead:
 * out->len is its value, and no bytes follow. */
enum rdb_take rdb_take_short(struct rdb_token *t, struct span *in, uint8_t literal,
			     struct span *out);
enum rdb_take rdb_take_length(struct rdb_token *t, struct span *in, uint64_t *out);
/* *out points into the input, into memory, into the room that rdb_token_room() gave, or into t. In
 * the last case the next call overwrites it. */
enum rdb_take rdb_take_string(struct rdb_token *t, struct span *in,
			      const struct rdb_take_memory *memory, struct span *out);
/* Answers TAKE_ROOM. If at is NULL, the string is skipped. */
void rdb_token_room(struct rdb_token *t, uint8_t *at);
