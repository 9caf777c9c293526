/* tests/sim/node/lossless/recovery.c - reads INFO replication and CLUSTER INFO. */
#include "tests/sim/node/lossless/recovery.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/members.h"
#include "tests/sim/node/scheduler.h"

#define SETTLE_US     30000000
#define STOPPED_US    4000000 /* without a write, before the members are asked why */
#define IDLE_THINK_US (10 * THINK_US)
#define LOOK_US       5000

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
	if (!s->setup.mode)
		return BIT((primary + 1) % s->members) | BIT((primary + 2) % s->members);
	struct member m = inspect(s, primary);
	return m.changing || m.refuses ? 0 : m.set;
}

/* Returns those of these members that say that they are not whole. */
static unsigned
broken_among(const struct shard *s, unsigned members)
{
	unsigned broken = 0;
	for (unsigned i = 0; i < s->members; i++) {
		struct member m = (members & BIT(i)) != 0 ? inspect(s, i) : (struct member){0};
		broken |= m.answered && !m.whole ? BIT(i) : 0;
	}
	return broken;
}

static bool
all_are_whole(const struct shard *s)
{
	for (unsigned i = 0; i < s->members && s->setup.mode; i++)
		if ((s->gone & BIT(i)) == 0 && !inspect(s, i).whole)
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

static bool
fail(const struct shard *s, const char *after)
{
	print_members(s);
	violate("no progress: the shard has not recovered %d s after %s", SETTLE_US / 1000000,
		after);
	return false;
}

/* ---- a shard without sync-census ---- */

/* Two whole members need no census. A shard that replaces a member has only two for a while. */
static bool
needs_census(const struct episode *e)
{
	const struct shard *s = e->shard;
	unsigned running = 0;
	for (unsigned i = 0; i < s->members; i++)
		running |= s->hosts[i].alive ? BIT(i) : 0;
	unsigned members = members_among(s->hosts, running), broken = broken_among(s, members);
	return e->may_stop && s->setup.files != FILES_ALWAYS && broken != 0 &&
	       __builtin_popcount(members & ~broken) < 2;
}

/* A spare need not know. */
static bool
says_why(const struct shard *s)
{
	unsigned count = 0;
	for (unsigned i = 0; i < s->members; i++) {
		struct answer info;
		shard_ask(s, i, "CLUSTER INFO", &info);
		count += strstr(info.text, "cluster_state:fail") != NULL &&
			 strstr(info.text, "sync_waits_for:census") != NULL;
	}
	return count >= (s->setup.spares == SPARES_NONE ? 3 : 2);
}

static void
allow_census(struct episode *e)
{
	excuse(CENSUS_ALLOWED, "the shard has stopped");
	e->stops++;
	e->census->is_allowed = true;
	shard_configure(e->shard, EVERYBODY, "sync-census", "yes");
}

static void
forbid_census(struct episode *e)
{
	shard_configure(e->shard, EVERYBODY, "sync-census", "no");
	e->census->is_allowed = false;
}

/* ---- waiting ---- */

bool
recovery_await_write(struct episode *e, unsigned members, const char *after)
{
	e->workload->think_us = THINK_US;
	return !violated() &&
	       (workload_await_ack(e->workload, members, SETTLE_US) || fail(e->shard, after));
}

void
recovery_await_two(struct episode *e, unsigned third)
{
	struct shard *s = e->shard;
	unsigned two = shard_members(s) & ~BIT(third);
	uint64_t begun_us = scheduler_now_us();
	env_say("---- n%u stays down", third);
	do
		shard_revive(s, two);
	while (!workload_await_ack(e->workload, two, 2 * s->timeout_us) && !violated() &&
	       broken_among(s, two) == 0 &&
	       (scheduler_now_us() < begun_us + SETTLE_US || fail(s, "the end of a third member")));
	if (broken_among(s, two) != 0)
		excuse(TOO_FEW_NODES, "one of the other two is not whole");
}

static void
assign_roles(struct episode *e, unsigned set)
{
	do
		e->r = (unsigned)scheduler_random(e->shard->members);
	while ((set & BIT(e->r)) == 0);
	e->q = (unsigned)__builtin_ctz(set & ~BIT(e->r));
	e->s = (unsigned)__builtin_ctz(~(set | BIT(e->p) | e->shard->gone));
}

/* since_us: since when e->p has been the settled primary. */
static bool
has_recovered(struct episode *e, uint64_t *since_us)
{
	const struct shard *s = e->shard;
	unsigned primary = shard_settled_primary(s);
	if (primary != e->p || primary == NOBODY)
		*since_us = scheduler_now_us();
	e->p = primary;
	if (!workload_has_acked(e->workload, BIT(primary), *since_us + s->timeout_us))
		return false;
	unsigned set = recovery_committed_set(s, primary);
	if (__builtin_popcount(set & ~s->gone) != 2 || !all_are_whole(s))
		return false;
	assign_roles(e, set);
	return true;
}

bool
recovery_await(struct episode *e, const char *after)
{
	struct shard *s = e->shard;
	uint64_t begun_us = scheduler_now_us(), since_us = 0, ask_at_us = begun_us + STOPPED_US;
	for (e->p = NOBODY; !violated() && !has_recovered(e, &since_us); scheduler_sleep(LOOK_US)) {
		shard_revive(s, EVERYBODY);
		uint64_t now_us = scheduler_now_us();
		if (now_us > begun_us + SETTLE_US)
			return fail(s, after);
		if (now_us < ask_at_us || e->census->is_allowed)
			continue;
		ask_at_us += s->timeout_us;
		if (!workload_has_acked(e->workload, EVERYBODY, now_us - STOPPED_US / 2) &&
		    needs_census(e) && says_why(s))
			allow_census(e);
	}
	if (scheduler_now_us() - begun_us > e->recovery_us)
		e->recovery_us = scheduler_now_us() - begun_us;
	if (e->census->is_allowed && !s->setup.census)
		forbid_census(e);
	return !violated();
}

bool
recovery_await_calm(struct episode *e)
{
	uint64_t until_us = scheduler_now_us() + SETTLE_US;
	while (!violated() && !shard_is_calm(e->shard)) {
		e->workload->think_us = IDLE_THINK_US;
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
