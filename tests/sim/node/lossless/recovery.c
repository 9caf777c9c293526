/* tests/sim/node/lossless/recovery.c - reads INFO replication, and decides by the rules of the
 * model whether a shard could go on by itself. */
#include "tests/sim/node/lossless/recovery.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/scheduler.h"

#define SETTLE_US   30000000
#define OPERATOR_US 8000000
#define LOOK_US     5000

struct member {
	bool answered, primary, whole, changing, refuses;
	unsigned set;
	uint64_t epoch, offset, promise;
};

static uint64_t
number_after(const char *info, const char *name)
{
	const char *at = strstr(info, name);
	return at != NULL ? strtoull(at + strlen(name), NULL, 10) : 0;
}

static struct member
inspect(const struct shard *s, unsigned member)
{
	struct answer info;
	shard_ask(s, member, "INFO replication", &info);
	const char *set = strstr(info.text, "sync_set:");
	struct member m = {
		.answered = set != NULL,
		.primary = strstr(info.text, "role:master") != NULL,
		.whole = number_after(info.text, "sync_whole:") == 1,
		.changing = number_after(info.text, "sync_set_changing:") == 1,
		.refuses = strstr(info.text, "sync_refusal:none") == NULL,
		.epoch = number_after(info.text, "sync_epoch:"),
		.offset = number_after(info.text, "master_repl_offset:"),
		.promise = number_after(info.text, "sync_promise:"),
	};
	for (unsigned i = 0; i < s->members && set != NULL; i++)
		if (memmem(set, strcspn(set, "\r"), s->ids[i], SHARD_ID_LEN) != NULL)
			m.set |= BIT(i);
	return m;
}

unsigned
recovery_committed_set(const struct shard *s, unsigned primary)
{
	if (!s->mode)
		return BIT((primary + 1) % s->members) | BIT((primary + 2) % s->members);
	struct member m = inspect(s, primary);
	return m.changing || m.refuses ? 0 : m.set;
}

static bool
all_are_whole(const struct shard *s)
{
	for (unsigned i = 0; i < s->members && s->mode; i++)
		if (!inspect(s, i).whole)
			return false;
	return true;
}

static void
print_members(const struct shard *s)
{
	for (unsigned i = 0; i < s->members; i++) {
		struct member m = inspect(s, i);
		printf("n%u: %s, whole %d, set %#x, changing %d, position %lu:%lu, promise %lu\n",
		       i, m.primary ? "primary" : "replica", m.whole, m.set, m.changing, m.epoch,
		       m.offset, m.promise);
	}
}

/* Returns whether the replica of a spare's set has missed the record that made that set, and so
 * still needs the consent of a member that is not whole. */
static bool
set_is_unknown(const struct member *members, const struct member *spare, unsigned broken)
{
	if (__builtin_popcount(spare->set) != 1)
		return false;
	const struct member *only = &members[__builtin_ctz(spare->set)];
	return !only->primary && only->epoch < spare->epoch && (only->set & ~spare->set) == broken;
}

/* Returns whether the whole member with the greatest position needs the consent of a member that is
 * not whole, and cannot let that member catch up. */
static bool
is_blocked(const struct shard *s, const struct member *members)
{
	const struct member *best = NULL;
	unsigned broken = 0;
	uint64_t promise = 0;
	for (const struct member *m = members; m < members + s->members; m++) {
		if (!m->answered)
			return false;
		if (!m->whole) {
			broken |= BIT(m - members);
			promise = m->promise > promise ? m->promise : promise;
		} else if (best == NULL || m->epoch > best->epoch ||
			   (m->epoch == best->epoch && (m->primary || m->offset > best->offset))) {
			best = m;
		}
	}
	if (best == NULL || broken == 0 || (best->primary && promise <= best->epoch))
		return false;
	unsigned self = (unsigned)(best - members), deciders = best->set & ~BIT(self);
	bool is_member = (best->set & BIT(self)) != 0;
	/* INFO does not show who counts during a change, or at a primary that was deposed. */
	if (best->primary ? best->changing : !is_member)
		return (deciders & broken) != 0 || deciders == 0 ||
		       (!best->primary && set_is_unknown(members, best, broken));
	return deciders != 0 && (deciders & ~broken) == 0;
}

static unsigned
greatest_position(const struct shard *s, const struct member *members)
{
	const struct member *best = members;
	for (const struct member *m = members + 1; m < members + s->members; m++)
		if (m->epoch != best->epoch ? m->epoch > best->epoch : m->offset > best->offset)
			best = m;
	return (unsigned)(best - members);
}

static void
call_operator(struct episode *e)
{
	struct shard *s = e->shard;
	struct member members[MEMBERS_MAX] = {{0}};
	if (!s->mode || !e->may_stop)
		return;
	for (unsigned i = 0; i < s->members; i++)
		members[i] = inspect(s, i);
	if (!is_blocked(s, members))
		return;
	unsigned member = greatest_position(s, members);
	/* It may now show writes that no other member has. */
	s->reached[(member + 1) % s->members] = shard_reached(s, member);
	e->takeovers += shard_tell(s, member, "CLUSTER FAILOVER TAKEOVER");
}

static void
assign_roles(struct episode *e, unsigned set)
{
	do
		e->r = (unsigned)scheduler_random(e->shard->members);
	while ((set & BIT(e->r)) == 0);
	e->q = (unsigned)__builtin_ctz(set & ~BIT(e->r));
	e->s = (unsigned)__builtin_ctz(~(set | BIT(e->p)));
}

bool
recovery_await(struct episode *e, const char *after)
{
	struct shard *s = e->shard;
	uint64_t begun_us = scheduler_now_us(), since_us = 0, operator_us = begun_us + OPERATOR_US;
	for (e->p = NOBODY; !violated(); scheduler_sleep(LOOK_US)) {
		unsigned primary = shard_settled_primary(s), set = 0;
		if (primary != e->p || primary == NOBODY)
			since_us = scheduler_now_us();
		e->p = primary;
		if (workload_has_acked(e->workload, BIT(primary), since_us + s->timeout_us))
			set = recovery_committed_set(s, primary);
		if (__builtin_popcount(set) == 2 && all_are_whole(s)) {
			assign_roles(e, set);
			return true;
		}
		if (scheduler_now_us() > operator_us) {
			call_operator(e);
			operator_us += OPERATOR_US;
		}
		if (scheduler_now_us() > begun_us + SETTLE_US) {
			print_members(s);
			violate("no progress: the shard has not recovered %d s after %s",
				SETTLE_US / 1000000, after);
		}
	}
	return false;
}

bool
recovery_await_calm(struct episode *e)
{
	uint64_t until_us = scheduler_now_us() + SETTLE_US;
	while (!violated() && !shard_is_calm(e->shard)) {
		e->workload->think_us = 10 * THINK_US;
		while (!shard_is_calm(e->shard) && scheduler_now_us() < until_us)
			scheduler_sleep(LOOK_US);
		e->workload->think_us = THINK_US;
		if (scheduler_now_us() >= until_us)
			violate("no progress: a failover or a new epoch is still pending after %d "
				"s",
				SETTLE_US / 1000000);
		else
			recovery_await(e, "a pending failover");
	}
	return !violated();
}
