/* tests/history/operation.h - one line of a history, parsed. */
#pragma once
#include <stddef.h>
#include <stdint.h>

enum operation_kind {
	OP_APPEND,
	OP_TRANSFER,
	OP_SWAP,
	OP_CAS,
	OP_PUSH,
	OP_POP,
	OP_GET,
	OP_READ,
	OP_AUDIT,
	OP_FINAL
};
enum outcome { OUTCOME_OK, OUTCOME_REFUSED, OUTCOME_UNANSWERED };

struct tokens {
	const char *at;
	size_t count;
};

struct operation {
	const char *line; /* in the text of the history, as are the tokens */
	int line_len;
	enum operation_kind kind;
	enum outcome outcome;
	int64_t group, begin, end;
	int64_t amount, length, debit, credit;
	struct tokens token, log, queue;
	struct tokens expected, value; /* of the register: one token, or none */
};

/* Parses the line that starts at *text, and moves *text to the next line. Returns false if the line
 * is malformed, or lacks a field that its operation and outcome need. */
bool operation_parse(const char **text, struct operation *out);

static inline bool
operation_is_write(const struct operation *op)
{
	return op->kind <= OP_PUSH;
}
