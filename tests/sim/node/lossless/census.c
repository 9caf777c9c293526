/* tests/sim/node/lossless/census.c - a task that watches the members' counters of censuses. */
#include "tests/sim/node/lossless/census.h"

#include <stdio.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/scheduler.h"

#define LOOK_US 500 /* no full sync from the winner begins sooner */

/* Sets the member's bit for each token in its log of this group. */
static void
read_log(struct host *host, unsigned group, uint8_t *holders)
{
	char name[32];
	snprintf(name, sizeof(name), "log{%u}", group);
	struct span log = host_string(host, name);
	for (size_t at = 0; at < log.len; at += HISTORY_TOKEN_LEN)
		if (log.at[at] == '~') /* an APPEND may be under way */
			holders[workload_token_number(log.at + at)] |= (uint8_t)BIT(host->id);
}

/* Returns the members that have to take part. Spares do not, and only their promise tells them
 * from the others. */
static unsigned
roll_of(const struct shard *s, unsigned winner)
{
	unsigned roll = shard_members(s);
	for (unsigned i = 0; i < s->members && s->setup.spares != SPARES_NONE; i++)
		if (shard_promise(s, i) < shard_promise(s, winner))
			roll &= ~BIT(i);
	return roll;
}

/* A member that is down may have any token in its files, unless it has consented. */
static bool
may_excuse(const struct shard *s, unsigned winner, unsigned roll)
{
	for (unsigned i = 0; i < s->members; i++)
		if ((roll & BIT(i)) != 0 && !s->hosts[i].alive &&
		    shard_promise(s, i) < shard_promise(s, winner))
			return false;
	return s->setup.files != FILES_ALWAYS;
}

/* Pops and reads leave no token. They are safe if the winner has one that was sent after them. */
static void
void_groups(struct workload *w, const uint8_t *holders, unsigned winner)
{
	unsigned newest = 0;
	for (unsigned token = 0; token < w->tokens; token++)
		if ((holders[token] & BIT(winner)) != 0)
			newest = token;
		else if (w->shown_in[token] != 0)
			w->groups[w->shown_in[token]].is_void = true;
	for (unsigned group = 1; group <= w->group; group++)
		w->groups[group].is_void |= w->groups[group].tokens_at_reply > newest;
	workload_next_group(w);
}

static void
judge(struct census_watch *c, unsigned winner)
{
	static uint8_t holders[TOKENS_MAX];
	struct workload *w = c->workload;
	const struct shard *s = w->shard;
	unsigned roll = roll_of(s, winner), lost = 0;
	bool excuses = may_excuse(s, winner, roll);
	memset(holders, 0, sizeof(holders));
	for (unsigned i = 0; i < s->members; i++)
		for (unsigned g = 1; (roll & BIT(i)) != 0 && s->hosts[i].alive && g <= w->group;
		     g++)
			read_log(&w->shard->hosts[i], g, holders);
	for (unsigned token = 0; token < w->tokens; token++) {
		unsigned group = w->shown_in[token];
		if (group == 0 || w->groups[group].is_void || (holders[token] & BIT(winner)) != 0)
			continue;
		lost++;
		if (holders[token] != 0 || !excuses)
			violate("lost write: n%u wins a census without " TOKEN_FORMAT
				", which is at hosts %#x or in a file",
				winner, token, holders[token]);
	}
	env_say("---- the census of n%u loses %u tokens", winner, lost);
	if (!c->is_allowed)
		violate("n%u holds a census without sync-census", winner);
	if (excuses) {
		excuse(NO_COPY_LEFT,
		       "the history before the census is not checked where it has gaps");
		void_groups(w, holders, winner);
	}
	c->excused += lost;
	c->count++;
}

static void
watch(void *owner)
{
	struct census_watch *c = owner;
	const struct shard *s = c->workload->shard;
	for (;; scheduler_sleep(LOOK_US))
		for (unsigned i = 0; i < s->members; i++) {
			const struct host *host = &s->hosts[i];
			if (!host->alive)
				continue;
			uint64_t counted =
				host->node.cluster->cluster->counters.traced[TRACE_CENSUS];
			if (counted > (c->boots[i] == host->boots ? c->counted[i] : 0))
				judge(c, i);
			c->boots[i] = host->boots;
			c->counted[i] = counted;
		}
}

void
census_watch_start(struct census_watch *c, struct workload *w)
{
	*c = (struct census_watch){.workload = w, .is_allowed = w->shard->setup.census};
	c->task = scheduler_start(watch, c);
}

void
census_watch_stop(struct census_watch *c)
{
	scheduler_stop(c->task);
}
