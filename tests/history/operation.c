/* tests/history/operation.c - the parser is strict, because a field that it skipped would go
 * unchecked. */
#include "tests/history/operation.h"

#include <stdlib.h>
#include <string.h>

#include "tests/history/history.h"

#define COUNT(array) ((int)(sizeof(array) / sizeof((array)[0])))

enum field { TOKEN, AMOUNT, LENGTH, DEBIT, CREDIT, LOG, QUEUE, EXPECTED, VALUE, NODE };
#define BALANCES (1u << DEBIT | 1u << CREDIT)

static const char *const field_names[] = {"token", "amount", "length",   "debit", "credit",
					  "log",   "queue",  "expected", "value", "node"};
static const char *const kind_names[] = {"append", "transfer", "swap", "cas",   "push",
					 "pop",    "get",      "read", "audit", "final"};
static const char *const outcome_names[] = {"ok", "refused", "unanswered"};
static const unsigned argument_fields[OP_FINAL + 1] = {
	[OP_APPEND] = 1u << TOKEN, [OP_TRANSFER] = 1u << TOKEN | 1u << AMOUNT,
	[OP_SWAP] = 1u << TOKEN,   [OP_CAS] = 1u << TOKEN | 1u << EXPECTED,
	[OP_PUSH] = 1u << TOKEN,
};
static const unsigned reply_fields[OP_FINAL + 1] = {
	[OP_APPEND] = 1u << LENGTH,
	[OP_TRANSFER] = 1u << LENGTH | BALANCES,
	[OP_SWAP] = 1u << LENGTH | 1u << VALUE,
	[OP_CAS] = 1u << LENGTH | 1u << VALUE,
	[OP_PUSH] = 1u << LENGTH,
	[OP_POP] = 1u << TOKEN,
	[OP_GET] = 1u << VALUE,
	[OP_READ] = 1u << LOG,
	[OP_AUDIT] = 1u << LOG | BALANCES,
	[OP_FINAL] = 1u << LOG | BALANCES | 1u << QUEUE,
};

struct word {
	const char *at;
	size_t len;
};

/* Takes the characters up to a space, an equals sign or the end of the line. */
static struct word
next_word(const char **at)
{
	struct word word = {*at, strcspn(*at, " =\n")};
	*at += word.len;
	*at += **at == ' ' || **at == '=';
	return word;
}

static int
index_of(struct word word, const char *const *names, int count)
{
	for (int i = 0; i < count; i++)
		if (strlen(names[i]) == word.len && memcmp(names[i], word.at, word.len) == 0)
			return i;
	return -1;
}

static bool
parse_number(struct word word, int64_t *out)
{
	char *end;
	if (word.len == 0)
		return false;
	*out = strtoll(word.at, &end, 10);
	return end == word.at + word.len;
}

static bool
parse_tokens(struct word word, struct tokens *out)
{
	*out = (struct tokens){word.at, word.len / HISTORY_TOKEN_LEN};
	return word.len % HISTORY_TOKEN_LEN == 0;
}

static bool
parse_field(struct operation *op, enum field field, struct word value)
{
	switch (field) {
	case TOKEN:
		return parse_tokens(value, &op->token) &&
		       (op->token.count == 1 || (op->token.count == 0 && op->kind == OP_POP));
	case AMOUNT:
		return parse_number(value, &op->amount);
	case LENGTH:
		return parse_number(value, &op->length);
	case DEBIT:
		return parse_number(value, &op->debit);
	case CREDIT:
		return parse_number(value, &op->credit);
	case LOG:
		return parse_tokens(value, &op->log);
	case QUEUE:
		return parse_tokens(value, &op->queue);
	case EXPECTED:
		return parse_tokens(value, &op->expected) && op->expected.count <= 1;
	case VALUE:
		return parse_tokens(value, &op->value) && op->value.count <= 1;
	case NODE:
		break;
	}
	return true;
}

bool
operation_parse(const char **text, struct operation *out)
{
	const char *at = *text, *end = strchrnul(at, '\n');
	*out = (struct operation){.line = at, .line_len = (int)(end - at)};
	*text = end + (*end == '\n');
	if (!parse_number(next_word(&at), &out->group) ||
	    !parse_number(next_word(&at), &out->begin) ||
	    !parse_number(next_word(&at), &out->end) || out->end < out->begin)
		return false;
	int kind = index_of(next_word(&at), kind_names, COUNT(kind_names));
	int outcome = index_of(next_word(&at), outcome_names, COUNT(outcome_names));
	if (kind < 0 || outcome < 0)
		return false;
	out->kind = (enum operation_kind)kind;
	out->outcome = (enum outcome)outcome;
	unsigned seen = 0;
	while (at < end) {
		int field = index_of(next_word(&at), field_names, COUNT(field_names));
		if (field < 0 || (seen >> field & 1) != 0 ||
		    !parse_field(out, (enum field)field, next_word(&at)))
			return false;
		seen |= 1u << field;
	}
	unsigned wanted = argument_fields[kind] | (outcome == OUTCOME_OK ? reply_fields[kind] : 0);
	unsigned optional = 1u << NODE | (kind == OP_FINAL ? 1u << VALUE : 0);
	return (seen & ~optional) == wanted;
}
