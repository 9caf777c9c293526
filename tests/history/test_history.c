/* tests/history/test_history.c - an example of each violation, and a comparison with an exhaustive
 * search on random histories. */
#include <stdlib.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/history/history.h"
#include "tests/unit/runner.h"

#define A           "aaaaaa"
#define B           "bbbbbb"
#define FINAL(l, q) "1 90 99 final ok log=" l " debit=0 credit=0 queue=" q "\n"
#define APPEND_A    "1 10 20 append ok token=" A " length=6\n"
#define PUSH_A      "1 10 20 push ok token=" A " length=6\n"
#define PUSH_B      "1 21 25 push ok token=" B " length=12\n"
#define UNANSWERED  "1 10 20 append unanswered token=" A "\n"
#define TRANSFER    "1 10 20 transfer unanswered token=" A " amount=5\n"

#define EXPECT(wanted, text)                                                                       \
	ck_assert_str_eq(history_verdict_name(history_check(text, NULL).verdict),                  \
			 history_verdict_name(HISTORY_##wanted))

START_TEST(acknowledged_and_shown_writes_must_survive)
{
	EXPECT(LINEARIZABLE, APPEND_A FINAL(A, ""));
	EXPECT(LOST_WRITE, APPEND_A FINAL("", ""));
	EXPECT(LOST_WRITE, UNANSWERED "1 30 40 read ok log=" A "\n" FINAL("", ""));
	EXPECT(LOST_WRITE, "1 10 20 push unanswered token=" A "\n"
			   "1 30 40 pop ok token=" A "\n" FINAL("", ""));
}
END_TEST

START_TEST(a_refused_write_never_appears)
{
#define REFUSED "1 10 20 append refused token=" A "\n"
	EXPECT(LINEARIZABLE, REFUSED FINAL("", ""));
	EXPECT(REFUSED_WRITE, REFUSED FINAL(A, ""));
	EXPECT(REFUSED_WRITE, REFUSED "1 30 40 read ok log=" A "\n" FINAL("", ""));
	EXPECT(INVENTED, REFUSED FINAL(B, ""));
}
END_TEST

START_TEST(an_unanswered_write_appears_at_most_once_and_may_be_late)
{
	EXPECT(LINEARIZABLE, UNANSWERED FINAL("", ""));
	EXPECT(LINEARIZABLE, UNANSWERED "1 30 40 read ok log=\n" FINAL(A, ""));
	EXPECT(REPEATED, UNANSWERED FINAL(A A, ""));
	EXPECT(WRONG_ORDER, UNANSWERED "1 1 9 read ok log=" A "\n" FINAL(A, ""));
}
END_TEST

START_TEST(the_log_must_agree_with_replies_and_real_time)
{
	EXPECT(LINEARIZABLE, APPEND_A "1 5 10 append ok token=" B " length=12\n" FINAL(A B, ""));
	EXPECT(WRONG_ORDER, APPEND_A "1 5 9 append ok token=" B " length=12\n" FINAL(A B, ""));
	EXPECT(WRONG_ORDER, APPEND_A "1 10 20 append ok token=" B " length=6\n" FINAL(A B, ""));
	EXPECT(WRONG_ORDER, PUSH_A PUSH_B "1 30 40 read ok log=" B "\n" FINAL(A B, A B));
}
END_TEST

START_TEST(a_read_must_see_what_earlier_replies_proved)
{
	EXPECT(LINEARIZABLE, APPEND_A "1 20 30 read ok log=\n" FINAL(A, ""));
	EXPECT(STALE_READ, APPEND_A "1 21 30 read ok log=\n" FINAL(A, ""));
	EXPECT(STALE_READ, UNANSWERED "1 30 40 read ok log=" A "\n"
				      "1 41 50 read ok log=\n" FINAL(A, ""));
}
END_TEST

START_TEST(a_transfer_is_atomic)
{
#define MOVED "1 90 99 final ok log=" A " debit=-5 credit=5 queue=\n"
	EXPECT(LINEARIZABLE, TRANSFER "1 12 14 audit ok log= debit=0 credit=0\n" MOVED);
	EXPECT(WRONG_BALANCE, TRANSFER "1 12 14 audit ok log=" A " debit=-5 credit=0\n" MOVED);
	EXPECT(WRONG_BALANCE, TRANSFER FINAL(A, ""));
	EXPECT(WRONG_BALANCE,
	       "1 10 20 transfer ok token=" A " amount=5 length=6 debit=-10 credit=10\n" MOVED);
}
END_TEST

START_TEST(each_element_leaves_the_queue_once_and_in_order)
{
#define POP_A "1 30 40 pop ok token=" A "\n"
	EXPECT(LINEARIZABLE, PUSH_A PUSH_B POP_A FINAL(A B, B));
	EXPECT(LINEARIZABLE, PUSH_A "1 1 2 pop unanswered\n" FINAL(A, ""));
	EXPECT(REPEATED, PUSH_A POP_A POP_A FINAL(A, ""));
	EXPECT(WRONG_QUEUE, PUSH_A POP_A FINAL(A, A));
	EXPECT(WRONG_QUEUE, PUSH_A "1 30 40 pop refused\n" FINAL(A, ""));
	EXPECT(WRONG_QUEUE, PUSH_A PUSH_B FINAL(A B, B A));
	EXPECT(WRONG_QUEUE, PUSH_A PUSH_B POP_A "1 26 29 pop ok token=" B "\n" FINAL(A B, ""));
	EXPECT(LINEARIZABLE, PUSH_A POP_A "1 21 30 pop ok token=\n" FINAL(A, ""));
	EXPECT(STALE_READ, PUSH_A POP_A "1 21 29 pop ok token=\n" FINAL(A, ""));
}
END_TEST

START_TEST(the_register_follows_the_log)
{
#define SWAP_A      "1 10 20 swap ok token=" A " length=6 value=\n"
#define CAS_B(e, v) "1 30 40 cas ok token=" B " expected=" e " length=12 value=" v "\n"
#define HOLDS(l, v) "1 90 99 final ok log=" l " debit=0 credit=0 queue= value=" v "\n"
	EXPECT(LINEARIZABLE, SWAP_A CAS_B(A, A) HOLDS(A B, B));
	EXPECT(LINEARIZABLE, SWAP_A CAS_B("", A) HOLDS(A B, A));
	EXPECT(WRONG_VALUE, SWAP_A CAS_B("", "") HOLDS(A B, B));
	EXPECT(WRONG_VALUE, SWAP_A CAS_B(A, A) HOLDS(A B, A));
	EXPECT(WRONG_VALUE, SWAP_A FINAL(A, ""));
	EXPECT(WRONG_VALUE, SWAP_A CAS_B("", A) "1 50 60 get ok value=" B "\n" HOLDS(A B, A));
	EXPECT(LINEARIZABLE, SWAP_A CAS_B(A, A) "1 40 60 get ok value=" A "\n" HOLDS(A B, B));
	EXPECT(STALE_READ, SWAP_A CAS_B(A, A) "1 41 60 get ok value=" A "\n" HOLDS(A B, B));
	EXPECT(STALE_READ, SWAP_A "1 21 60 get ok value=\n" HOLDS(A, A));
	EXPECT(WRONG_ORDER, SWAP_A "1 1 9 get ok value=" A "\n" HOLDS(A, A));
}
END_TEST

START_TEST(an_incomplete_history_proves_nothing)
{
	EXPECT(MALFORMED, "");
	EXPECT(MALFORMED, APPEND_A);
	EXPECT(MALFORMED, APPEND_A APPEND_A FINAL(A, ""));
	EXPECT(MALFORMED, FINAL("", "") FINAL("", ""));
	EXPECT(MALFORMED, "1 80 95 read ok log=\n" FINAL("", ""));
	EXPECT(MALFORMED, "1 10 20 append ok token=" A "\n" FINAL(A, ""));
	EXPECT(MALFORMED, "1 10 20 read ok log=abc\n" FINAL("", ""));
	EXPECT(MALFORMED, "1 20 10 read refused\n" FINAL("", ""));
	EXPECT(MALFORMED, "1 10 20 read refused log=\n" FINAL("", ""));
}
END_TEST

START_TEST(every_group_is_checked_and_the_first_violation_is_explained)
{
	char *text;
	size_t size;
	FILE *report = open_memstream(&text, &size);
	struct history_result result = history_check(
		"2 1 2 append ok token=" A " length=6\n"
		"2 3 4 final ok log= debit=0 credit=0 queue=\n"
		"0 3 4 final ok log= debit=0 credit=0 queue=\n" APPEND_A FINAL("", ""),
		report);
	fclose(report);
	ck_assert_uint_eq(result.groups, 3);
	ck_assert_uint_eq(result.groups_with[HISTORY_LOST_WRITE], 2);
	ck_assert_uint_eq(result.lost, 2);
	ck_assert_str_eq(text, "lost write: an acknowledged write is not in the final log\n"
			       "    " APPEND_A "    " FINAL("", ""));
	free(text);
}
END_TEST

/* ---- random histories ---- */

#define OPS    7
#define KINDS  6
#define ROUNDS 30000 /* for each mix of operations */

enum kind { PUSH, SWAP, CAS, APPEND, POP, READ, GET };
enum outcome { OK, ERROR, LOST_REPLY };

struct state { /* a token is one letter here */
	char log[OPS + 1], queue[OPS + 1], value[2];
};

struct op {
	enum kind kind;
	enum outcome outcome;
	int begin, end;
	char token, expected[2], reply[OPS + 1];
};

/* The sequential specification. A write replies with the length of the log, as a digit, and then
 * with the old value of the register if it has read that. */
static void
apply(struct state *s, const struct op *op, char reply[OPS + 1])
{
	memset(reply, 0, OPS + 1);
	if (op->kind == READ) {
		memcpy(reply, s->log, OPS + 1);
	} else if (op->kind == GET) {
		reply[0] = s->value[0];
	} else if (op->kind == POP) {
		reply[0] = s->queue[0];
		memmove(s->queue, s->queue + 1, OPS);
	} else {
		s->log[strlen(s->log)] = op->token;
		if (op->kind == PUSH)
			s->queue[strlen(s->queue)] = op->token;
		reply[0] = (char)('0' + strlen(s->log));
		if (op->kind == SWAP || op->kind == CAS)
			reply[1] = s->value[0];
		if (op->kind == SWAP || (op->kind == CAS && op->expected[0] == s->value[0]))
			s->value[0] = op->token;
	}
}

/* Tries every order of the operations that are not in done. */
static bool
search(const struct op *ops, unsigned done, struct state s, const struct state *final)
{
	int first_end = INT32_MAX;
	for (unsigned i = 0; i < OPS; i++)
		if ((done >> i & 1) == 0 && ops[i].outcome == OK && ops[i].end < first_end)
			first_end = ops[i].end;
	if (first_end == INT32_MAX && strcmp(s.log, final->log) == 0 &&
	    strcmp(s.queue, final->queue) == 0 && s.value[0] == final->value[0])
		return true;
	for (unsigned i = 0; i < OPS; i++) {
		struct state next = s;
		char reply[OPS + 1];
		if ((done >> i & 1) != 0 || ops[i].outcome == ERROR || ops[i].begin > first_end)
			continue;
		apply(&next, &ops[i], reply);
		if ((ops[i].outcome != OK || strcmp(reply, ops[i].reply) == 0) &&
		    search(ops, done | 1u << i, next, final))
			return true;
	}
	return false;
}

/* Runs operations in order, with faults of the server and times that may contradict that order. */
static void
generate(struct prng *prng, const enum kind kinds[KINDS], struct op *ops, struct state *s)
{
	struct state before = *s;
	for (int i = 0; i < OPS; i++) {
		struct op *op = &ops[i];
		struct state old = *s;
		uint64_t outcome = prng_below(prng, 8), fault = prng_below(prng, 40);
		*op = (struct op){.kind = kinds[prng_below(prng, KINDS)], .token = (char)('a' + i)};
		op->expected[0] = (prng_below(prng, 2) == 0 ? s : &before)->value[0];
		op->outcome = outcome == 0 ? ERROR : outcome < 3 ? LOST_REPLY : OK;
		op->begin = 10 + 2 * i - (int)prng_below(prng, 9);
		op->end = op->begin + (int)prng_below(prng, 6);
		if (fault == 0)
			*s = before;
		if (fault == 3 || fault == 4)
			s->value[0] = before.value[0];
		apply(s, op, op->reply);
		if (fault == 1 || (fault != 2 && op->outcome == ERROR))
			*s = old;
		before = old;
	}
}

static void
print_tokens(FILE *out, const char *name, const char *letters)
{
	fprintf(out, " %s=", name);
	for (; *letters != '\0'; letters++)
		fprintf(out, "token%c", *letters);
}

static void
print_operation(FILE *out, const struct op *op)
{
	static const char *const kinds[] = {"push", "swap", "cas", "append", "pop", "read", "get"};
	static const char *const outcomes[] = {"ok", "refused", "unanswered"};
	fprintf(out, "1 %d %d %s %s", op->begin, op->end, kinds[op->kind], outcomes[op->outcome]);
	if (op->kind <= APPEND)
		fprintf(out, " token=token%c", op->token);
	if (op->kind == CAS)
		print_tokens(out, "expected", op->expected);
	if (op->outcome == OK && (op->kind == SWAP || op->kind == CAS))
		print_tokens(out, "value", op->reply + 1);
	if (op->outcome == OK && op->kind <= APPEND)
		fprintf(out, " length=%d", (op->reply[0] - '0') * HISTORY_TOKEN_LEN);
	else if (op->outcome == OK)
		print_tokens(out,
			     op->kind == POP   ? "token"
			     : op->kind == GET ? "value"
					       : "log",
			     op->reply);
	fputc('\n', out);
}

START_TEST(verdicts_equal_those_of_an_exhaustive_search)
{
	static const enum kind mixes[2][KINDS] = {{PUSH, PUSH, POP, POP, APPEND, READ},
						  {SWAP, CAS, CAS, GET, GET, READ}};
	unsigned verdicts[HISTORY_VERDICT_COUNT] = {0};
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned round = 0; round < 2 * ROUNDS; round++) {
		struct op ops[OPS];
		struct state final = {.log = ""};
		char text[2048];
		generate(&prng, mixes[round % 2], ops, &final);
		FILE *out = fmemopen(text, sizeof(text), "w");
		for (unsigned i = 0; i < OPS; i++)
			print_operation(out, &ops[i]);
		fputs("1 90 99 final ok debit=0 credit=0", out);
		print_tokens(out, "log", final.log);
		print_tokens(out, "queue", final.queue);
		print_tokens(out, "value", final.value);
		fclose(out);
		enum history_verdict verdict = history_check(text, NULL).verdict;
		verdicts[verdict]++;
		if ((verdict == HISTORY_LINEARIZABLE) !=
		    search(ops, 0, (struct state){.log = ""}, &final))
			ck_abort_msg("the search disagrees with '%s':\n%s",
				     history_verdict_name(verdict), text);
	}
	ck_assert_uint_eq(verdicts[HISTORY_MALFORMED], 0);
	ck_assert_uint_gt(verdicts[HISTORY_LINEARIZABLE], ROUNDS / 4);
	ck_assert_uint_gt(verdicts[HISTORY_WRONG_ORDER], ROUNDS / 100);
	ck_assert_uint_gt(verdicts[HISTORY_STALE_READ], ROUNDS / 100);
	ck_assert_uint_gt(verdicts[HISTORY_WRONG_QUEUE], ROUNDS / 100);
	ck_assert_uint_gt(verdicts[HISTORY_LOST_WRITE], ROUNDS / 100);
	ck_assert_uint_gt(verdicts[HISTORY_WRONG_VALUE], ROUNDS / 100);
}
END_TEST

int
main(void)
{
	return RUN_CASES("history", acknowledged_and_shown_writes_must_survive,
			 a_refused_write_never_appears,
			 an_unanswered_write_appears_at_most_once_and_may_be_late,
			 the_log_must_agree_with_replies_and_real_time,
			 a_read_must_see_what_earlier_replies_proved, a_transfer_is_atomic,
			 each_element_leaves_the_queue_once_and_in_order,
			 the_register_follows_the_log, an_incomplete_history_proves_nothing,
			 every_group_is_checked_and_the_first_violation_is_explained,
			 verdicts_equal_those_of_an_exhaustive_search);
}
