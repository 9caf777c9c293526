/* tests/sim/node/lossless/legacy.c - edits handshakes, and watches how primaries treat the
 * member. */
#include "tests/sim/node/lossless/legacy.h"

#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/steps.h"
#include "tests/sim/node/scheduler.h"

#define LOOK_US   200
#define CHANGE_US 30000000

static struct {
	unsigned member;
	bool needs_full_sync;
} old;

static uint8_t *
find(uint8_t *bytes, size_t len, const char *text)
{
	return memmem(bytes, len, text, strlen(text));
}

static void
edit(uint8_t *payload, size_t len)
{
	uint8_t *end = payload + len, *line = find(payload, len, "+EPOCH ");
	uint8_t *at = line != NULL ? find(line, (size_t)(end - line), "MARKS") : NULL;
	while (at != NULL && at < end && *at != '\r')
		*at++ = ' ';
	if (find(payload, len, "+FULLRESYNC ") != NULL)
		old.needs_full_sync = false;
	if (old.needs_full_sync && find(payload, len, "+CONTINUE") != NULL)
		violate("broken rule: the legacy n%u is sent the records of a loaded file",
			old.member);
}

void
legacy_begin(unsigned member)
{
	env_say("---- n%u passes for release a426d8bf", member);
	old.member = member;
	old.needs_full_sync = false;
	net_edit(member, edit);
}

void
legacy_expect_full_sync(void)
{
	old.needs_full_sync = true;
}

static const struct roster *
roster_of_primary(const struct episode *e)
{
	return step_last_roster(e, e->p);
}

static bool
is_named(const struct episode *e)
{
	struct node_id id;
	memcpy(id.bytes, e->shard->ids[old.member], NODE_ID_LEN);
	return roster_names(roster_of_primary(e), &id);
}

static void
check_roster(const struct episode *e)
{
	if (is_named(e) && !roster_of_primary(e)->legacy)
		violate("broken rule: n%u names the legacy n%u in a new roster", e->p, old.member);
}

static void
end_link(struct episode *e)
{
	shard_insist(e->shard, old.member, "CLIENT KILL TYPE master");
}

/* Returns false after a violation. */
static bool
wait_on(uint64_t until_us, const char *what)
{
	if (scheduler_now_us() > until_us)
		violate("no progress: n%u is not %s", old.member, what);
	scheduler_sleep(LOOK_US);
	return !violated();
}

bool
legacy_join(struct episode *e)
{
	if (!recovery_await_calm(e))
		return false;
	uint64_t until_us = scheduler_now_us() + CHANGE_US;
	e->workload->think_us = THINK_US;
	legacy_begin(e->q);
	end_link(e);
	while (is_named(e) && wait_on(until_us, "dropped"))
		;
	while (roster_of_primary(e)->set.count < SYNC_SET_MAX && wait_on(until_us, "added"))
		check_roster(e);
	legacy_watch_roster(e, e->shard->lease_us);
	return !violated();
}

void
legacy_watch_roster(const struct episode *e, uint64_t us)
{
	uint64_t until_us = scheduler_now_us() + us;
	for (; scheduler_now_us() < until_us && !violated(); scheduler_sleep(LOOK_US))
		check_roster(e);
}

void
legacy_end(struct episode *e)
{
	shard_heal(e->shard);
	if (!recovery_await(e, "faults with a legacy member"))
		return;
	uint64_t until_us = scheduler_now_us() + CHANGE_US;
	env_say("---- n%u is upgraded", old.member);
	net_edit(old.member, NULL);
	end_link(e);
	while (roster_of_primary(e)->legacy && wait_on(until_us, "taken for upgraded"))
		;
}
