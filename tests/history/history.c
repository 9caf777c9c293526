/* tests/history/history.c - checks each group on its own, since linearizability is a local property
 * (Herlihy and Wing, 1990).
 *
 * The final log gives the order of the writes, and the order of the pushes gives that of the pops.
 * What remains is to find a moment for each. Every write is placed as late as all replies allow,
 * and every pop as early. This is the best choice for all other operations: reads get the most time
 * to miss a write, and the queue is empty for the longest time. If an operation does not fit this
 * schedule, it fits none.
 */
#include "tests/history/history.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/history/operation.h"

struct deadline { /* a step has happened by the end of this operation */
	int64_t at;
	const struct operation *because;
};

struct step { /* a write in the final log */
	const struct operation *write;
	int64_t transferred; /* the sum of the amounts up to here */
	struct deadline deadline;
	struct tokens value; /* of the register afterwards */
	size_t replaced_at;  /* if this step has set the register: the next that does, or 0 */
};

struct element { /* of the queue, in the order of the pushes */
	struct step *push;
	const struct operation *pop;
};

struct interval {
	int64_t from, to;
};

struct group {
	/* Sorted: the writes by token, then the pops by the time at which they began. */
	const struct operation *ops, *end;
	size_t write_count;
	const struct operation *final;
	size_t *positions;  /* by write: its index in steps, or 0 */
	struct step *steps; /* from index 1 */
	struct element *elements;
	size_t pushed, popped;
	struct interval *empty; /* times at which the queue is empty */
	FILE *report;
	enum history_verdict verdict;
};

const char *
history_verdict_name(enum history_verdict verdict)
{
	static const char *const names[HISTORY_VERDICT_COUNT] = {
		"linearizable",   "malformed history", "lost write",  "refused write applied",
		"repeated token", "invented token",    "wrong order", "stale read",
		"wrong balance",  "wrong queue",       "wrong value",
	};
	return names[verdict];
}

/* Records the violation and returns false. Either operation may be NULL. */
static bool
fail(struct group *g, enum history_verdict verdict, const char *what, const struct operation *a,
     const struct operation *b)
{
	g->verdict = verdict;
	if (g->report == NULL)
		return false;
	fprintf(g->report, "%s: %s\n", history_verdict_name(verdict), what);
	if (a != NULL)
		fprintf(g->report, "    %.*s\n", a->line_len, a->line);
	if (b != NULL)
		fprintf(g->report, "    %.*s\n", b->line_len, b->line);
	return false;
}

static const char *
token_at(struct tokens tokens, size_t index)
{
	return tokens.at + index * HISTORY_TOKEN_LEN;
}

static int
compare_token_with_write(const void *token, const void *write)
{
	return memcmp(token, ((const struct operation *)write)->token.at, HISTORY_TOKEN_LEN);
}

static const struct operation *
find_write(const struct group *g, const char *token)
{
	return bsearch(token, g->ops, g->write_count, sizeof(*g->ops), compare_token_with_write);
}

static bool
is_ok(const struct operation *op, enum operation_kind kind)
{
	return op->kind == kind && op->outcome == OUTCOME_OK;
}

static bool
shows_log(const struct operation *op)
{
	return op->kind >= OP_READ && op->outcome == OUTCOME_OK;
}

static void
tighten(struct deadline *deadline, struct deadline other)
{
	if (other.at < deadline->at)
		*deadline = other;
}

static struct deadline
end_of(const struct operation *op)
{
	return (struct deadline){op->end, op};
}

/* ---- values ---- */

static bool
check_form(struct group *g)
{
	g->final = g->end - 1;
	if (!is_ok(g->final, OP_FINAL))
		return fail(g, HISTORY_MALFORMED, "a group has no final read", g->final, NULL);
	for (const struct operation *op = g->ops; op < g->final; op++) {
		if (op->kind == OP_FINAL || op->end > g->final->begin)
			return fail(g, HISTORY_MALFORMED,
				    "the final read is not the last operation", op, g->final);
		if (!operation_is_write(op))
			continue;
		if (g->write_count++ > 0 && compare_token_with_write(op->token.at, op - 1) == 0)
			return fail(g, HISTORY_MALFORMED, "two writes have one token", op - 1, op);
	}
	return true;
}

static bool
order_writes(struct group *g)
{
	for (size_t i = 1; i <= g->final->log.count; i++) {
		const struct operation *write = find_write(g, token_at(g->final->log, i - 1));
		if (write == NULL)
			return fail(g, HISTORY_INVENTED, "no client sent a token of the log",
				    g->final, NULL);
		if (write->outcome == OUTCOME_REFUSED)
			return fail(g, HISTORY_REFUSED_WRITE, "the write is in the log", write,
				    g->final);
		if (g->positions[write - g->ops] != 0)
			return fail(g, HISTORY_REPEATED, "the write is in the log twice", write,
				    g->final);
		g->positions[write - g->ops] = i;
		g->steps[i] = (struct step){
			.write = write,
			.transferred = g->steps[i - 1].transferred + write->amount,
			.deadline = end_of(write->outcome == OUTCOME_OK ? write : g->final)};
		if (write->kind == OP_PUSH)
			g->elements[g->pushed++] = (struct element){.push = &g->steps[i]};
	}
	return true;
}

static bool
check_balances(struct group *g, const struct operation *op, size_t position)
{
	int64_t transferred = g->steps[position].transferred;
	if (op->debit == -transferred && op->credit == transferred)
		return true;
	return fail(g, HISTORY_WRONG_BALANCE, "the accounts do not match the log", op, g->final);
}

static bool
check_writes(struct group *g)
{
	for (size_t i = 0; i < g->write_count; i++)
		if (g->ops[i].outcome == OUTCOME_OK && g->positions[i] == 0)
			return fail(g, HISTORY_LOST_WRITE,
				    "an acknowledged write is not in the final log", &g->ops[i],
				    g->final);
	for (size_t i = 0; i < g->write_count; i++) {
		const struct operation *op = &g->ops[i];
		if (op->outcome != OUTCOME_OK)
			continue;
		if (op->length != (int64_t)g->positions[i] * HISTORY_TOKEN_LEN)
			return fail(g, HISTORY_WRONG_ORDER,
				    "APPEND returned another position than the final log has", op,
				    g->final);
		if (op->kind == OP_TRANSFER && !check_balances(g, op, g->positions[i]))
			return false;
	}
	return true;
}

/* Checks that a token in the reply to op is in the final log. */
static bool
check_shown(struct group *g, const struct operation *op, const char *token)
{
	const struct operation *write = find_write(g, token);
	if (write == NULL)
		return fail(g, HISTORY_INVENTED, "no client sent a token of the reply", op, NULL);
	if (write->outcome == OUTCOME_REFUSED)
		return fail(g, HISTORY_REFUSED_WRITE, "the write was shown", write, op);
	if (g->positions[write - g->ops] == 0)
		return fail(g, HISTORY_LOST_WRITE, "a write that was shown is not in the final log",
			    write, op);
	return true;
}

static bool
check_read(struct group *g, const struct operation *op)
{
	size_t count = op->log.count;
	if (count > g->final->log.count ||
	    memcmp(op->log.at, g->final->log.at, count * HISTORY_TOKEN_LEN) != 0) {
		for (size_t i = 0; i < count; i++)
			if (!check_shown(g, op, token_at(op->log, i)))
				return false;
		return fail(g, HISTORY_WRONG_ORDER, "a read is not a prefix of the final log", op,
			    g->final);
	}
	tighten(&g->steps[count].deadline, end_of(op));
	return op->kind == OP_READ || check_balances(g, op, count);
}

static bool
check_reads(struct group *g)
{
	for (const struct operation *op = g->ops; op < g->end; op++)
		if (shows_log(op) && !check_read(g, op))
			return false;
	return true;
}

/* ---- the register ---- */

static bool
is_same(struct tokens a, struct tokens b)
{
	return a.count == b.count && (a.count == 0 || memcmp(a.at, b.at, HISTORY_TOKEN_LEN) == 0);
}

static bool
replay_register(struct group *g)
{
	size_t set_at = 0;
	for (size_t i = 1; i <= g->final->log.count; i++) {
		const struct operation *op = g->steps[i].write;
		struct tokens old = g->steps[set_at].value;
		if ((is_ok(op, OP_SWAP) || is_ok(op, OP_CAS)) && !is_same(op->value, old))
			return fail(g, HISTORY_WRONG_VALUE,
				    "a write found another value than the log gives", op,
				    g->steps[set_at].write);
		if (op->kind == OP_SWAP || (op->kind == OP_CAS && is_same(op->expected, old))) {
			g->steps[set_at].replaced_at = i;
			set_at = i;
			old = op->token;
		}
		g->steps[i].value = old;
	}
	return is_same(g->final->value, g->steps[set_at].value) ||
	       fail(g, HISTORY_WRONG_VALUE, "the register does not match the log", g->final,
		    g->steps[set_at].write);
}

/* Returns the step of the write whose token a get has returned; step 0 for an empty register. */
static struct step *
step_seen_by(const struct group *g, const struct operation *get)
{
	return &g->steps[get->value.count > 0 ? g->positions[find_write(g, get->value.at) - g->ops]
					      : 0];
}

static bool
check_gets(struct group *g)
{
	for (const struct operation *op = g->ops; op < g->end; op++) {
		if (!is_ok(op, OP_GET) || op->value.count == 0)
			continue;
		if (!check_shown(g, op, op->value.at))
			return false;
		struct step *step = step_seen_by(g, op);
		if (!is_same(step->value, op->value))
			return fail(g, HISTORY_WRONG_VALUE, "the write has not set the register",
				    step->write, op);
		tighten(&step->deadline, end_of(op));
	}
	return true;
}

/* ---- the queue ---- */

static int
compare_step_with_element(const void *step, const void *element)
{
	const struct step *key = step, *push = ((const struct element *)element)->push;
	return (key > push) - (key < push);
}

static bool
match_pop(struct group *g, const struct operation *pop)
{
	if (!check_shown(g, pop, pop->token.at))
		return false;
	const struct step *step = &g->steps[g->positions[find_write(g, pop->token.at) - g->ops]];
	struct element *element =
		bsearch(step, g->elements, g->popped, sizeof(*element), compare_step_with_element);
	if (element == NULL)
		return fail(g, HISTORY_WRONG_QUEUE,
			    "a popped token is still in the queue, or was never pushed", pop,
			    g->final);
	if (element->pop != NULL)
		return fail(g, HISTORY_REPEATED, "a token was popped twice", element->pop, pop);
	element->pop = pop;
	return true;
}

/* Finds the pop of each element that has left the queue. Elements that no client received go to the
 * unanswered pops that began first. */
static bool
match_pops(struct group *g)
{
	struct tokens left = g->final->queue;
	bool is_suffix = left.count <= g->pushed;
	g->popped = is_suffix ? g->pushed - left.count : 0;
	for (size_t i = 0; i < left.count && is_suffix; i++)
		is_suffix = compare_token_with_write(token_at(left, i),
						     g->elements[g->popped + i].push->write) == 0;
	if (!is_suffix)
		return fail(g, HISTORY_WRONG_QUEUE, "the queue does not hold the last pushes",
			    g->final, NULL);
	for (const struct operation *op = g->ops; op < g->end; op++)
		if (is_ok(op, OP_POP) && op->token.count == 1 && !match_pop(g, op))
			return false;
	const struct operation *next = g->ops;
	for (struct element *e = g->elements; e < g->elements + g->popped; e++) {
		for (; e->pop == NULL && next < g->end; next++)
			if (next->kind == OP_POP && next->outcome == OUTCOME_UNANSWERED)
				e->pop = next;
		if (e->pop == NULL)
			return fail(g, HISTORY_WRONG_QUEUE, "an element vanished without a pop",
				    e->push->write, g->final);
	}
	return true;
}

/* ---- time ---- */

static bool
schedule_pops(struct group *g)
{
	struct deadline deadline = end_of(g->final);
	for (size_t i = g->popped; i-- > 0;) {
		struct element *e = &g->elements[i];
		if (e->pop->outcome == OUTCOME_OK)
			tighten(&deadline, end_of(e->pop));
		if (e->pop->begin > deadline.at)
			return fail(g, HISTORY_WRONG_QUEUE,
				    "a later pop took an earlier element of the queue", e->pop,
				    deadline.because);
		tighten(&e->push->deadline, deadline);
	}
	return true;
}

static bool
schedule_writes(struct group *g)
{
	size_t count = g->final->log.count;
	for (size_t i = count; i > 0; i--) {
		struct step *step = &g->steps[i];
		if (i < count)
			tighten(&step->deadline, step[1].deadline);
		if (step->write->begin > step->deadline.at)
			return fail(g, HISTORY_WRONG_ORDER,
				    "a write took effect before it was sent", step->write,
				    step->deadline.because);
	}
	for (const struct operation *op = g->ops; op < g->end; op++) {
		size_t next = is_ok(op, OP_GET) ? step_seen_by(g, op)->replaced_at
			      : shows_log(op)   ? op->log.count + 1
						: 0;
		if (next == 0 || next > count)
			continue;
		const struct deadline *missed = &g->steps[next].deadline;
		if (op->begin > missed->at)
			return fail(g, HISTORY_STALE_READ,
				    "a read lacks what an earlier reply had proved", op,
				    missed->because);
	}
	return true;
}

static int
compare_pop_with_interval(const void *pop, const void *interval)
{
	const struct operation *op = pop;
	const struct interval *empty = interval;
	return (op->begin > empty->to) - (op->end < empty->from);
}

static bool
check_empty_pops(struct group *g)
{
	size_t count = 0;
	int64_t from = INT64_MIN;
	for (size_t i = 0; i <= g->popped; i++) {
		const struct element *e = &g->elements[i];
		int64_t to = i < g->pushed ? e->push->deadline.at : INT64_MAX;
		if (from <= to)
			g->empty[count++] = (struct interval){from, to};
		from = to > from ? to : from;
		if (i < g->popped && e->pop->begin > from)
			from = e->pop->begin;
	}
	for (const struct operation *op = g->ops; op < g->end; op++)
		if (is_ok(op, OP_POP) && op->token.count == 0 &&
		    bsearch(op, g->empty, count, sizeof(*g->empty), compare_pop_with_interval) ==
			    NULL)
			return fail(g, HISTORY_STALE_READ,
				    "a pop timed out although the queue was never empty", op, NULL);
	return true;
}

/* ---- the whole history ---- */

static void *
allocate(size_t count, size_t size)
{
	void *memory = calloc(count + 1, size);
	ASSERT(memory != NULL);
	return memory;
}

static void
check_group(struct group *g, struct history_result *result)
{
	size_t count = (size_t)(g->end - g->ops);
	g->positions = allocate(count, sizeof(*g->positions));
	g->steps = allocate(count, sizeof(*g->steps));
	g->elements = allocate(count, sizeof(*g->elements));
	g->empty = allocate(count, sizeof(*g->empty));
	bool is_ordered = check_form(g) && order_writes(g);
	if (is_ordered && check_writes(g) && check_reads(g) && replay_register(g) &&
	    check_gets(g) && match_pops(g) && schedule_pops(g) && schedule_writes(g))
		check_empty_pops(g);
	for (size_t i = 0; i < g->write_count; i++) {
		result->acknowledged += g->ops[i].outcome == OUTCOME_OK;
		result->lost +=
			is_ordered && g->ops[i].outcome == OUTCOME_OK && g->positions[i] == 0;
	}
	result->groups++;
	result->groups_with[g->verdict]++;
	if (result->verdict == HISTORY_LINEARIZABLE)
		result->verdict = g->verdict;
	free(g->positions);
	free(g->steps);
	free(g->elements);
	free(g->empty);
}

static int
compare_operations(const void *left, const void *right)
{
	const struct operation *a = left, *b = right;
	if (a->group != b->group)
		return a->group < b->group ? -1 : 1;
	if (operation_is_write(a) && operation_is_write(b))
		return compare_token_with_write(a->token.at, b);
	if (a->kind != b->kind)
		return a->kind < b->kind ? -1 : 1;
	return (a->begin > b->begin) - (a->begin < b->begin);
}

struct history_result
history_check(const char *text, FILE *report)
{
	struct history_result result = {.verdict = HISTORY_LINEARIZABLE};
	struct group all = {.report = report};
	size_t lines = 1;
	for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++)
		lines++;
	struct operation *ops = allocate(lines, sizeof(*ops)), *end = ops;
	for (; *text != '\0' && all.verdict == HISTORY_LINEARIZABLE; end++)
		if (!operation_parse(&text, end))
			fail(&all, HISTORY_MALFORMED, "a line cannot be parsed", end, NULL);
	if (end == ops)
		fail(&all, HISTORY_MALFORMED, "it is empty", NULL, NULL);
	result.verdict = all.verdict;
	result.operations = (uint64_t)(end - ops);
	qsort(ops, all.verdict == HISTORY_LINEARIZABLE ? result.operations : 0, sizeof(*ops),
	      compare_operations);
	for (const struct operation *op = ops; op < end && all.verdict == HISTORY_LINEARIZABLE;) {
		struct group g = {.ops = op,
				  .report = result.verdict == HISTORY_LINEARIZABLE ? report : NULL};
		while (op < end && op->group == g.ops->group)
			op++;
		g.end = op;
		check_group(&g, &result);
	}
	free(ops);
	return result;
}
