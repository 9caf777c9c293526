/* tests/sim/cluster/repl.c - replication, as far as the cluster's decisions depend on it: which
 * writes a host has, and what its node believes of them.
 *
 *     DOWN --reached--> partial sync -----------------------------------> UP
 *                   \-> ASKED --the whole RDB has arrived--> LOADING --> UP
 *
 * Until LOADING a replica has its old keys. Nothing is scheduled: both ends are brought up to date
 * when one of them is looked at (before each of its steps, every 100 ms at least). A replica copies
 * its primary's writes while both processes run and packets pass both ways. If the primary is
 * killed the link goes down at once; behind a network cut it only becomes silent.
 *
 * struct copy is what a host really has. struct dataset is what its node believes, by the node's
 * own rules. check_bids.c compares the two.
 */
#include "tests/sim/cluster/check.h"

#define CONNECT_US_MIN  50000u
#define CONNECT_US      600000u
#define LAG_US          20000u
#define QUICK_LAG_US    2000u /* less than the time between two beats, or no replica would stand */
#define SILENCE_US      60000000ull /* repl-timeout */
#define STALL_US        10000000u   /* as in app/node/keeper/keeper_steps.c */
#define BACKLOG         1000000u    /* bytes; a replica that lacks more needs a full sync */
#define PAYLOAD_US      500000u
#define SLOW_PAYLOAD_US 15000000u /* one in SLOW_ONE: repl-diskless-sync-delay, or much data */
#define SLOW_ONE        4
#define LOADING_US      1000000u
#define SAVE_US         5000000u /* between two RDB files, at most twice that */
#define US_PER_S        1000000ull

static uint64_t
clock_us(const struct world *w, const struct host *h)
{
	return h->clock_ms * US_PER_MS + w->now_us;
}

bool
repl_loads_file(const struct world *w, const struct host *h)
{
	return w->now_us < h->repl.loaded_us;
}

/* As STOP_UNDECIDED: a primary that was replaced refuses until its role has changed. */
static bool
refuses(const struct world *w, const struct host *primary)
{
	const struct cluster *c = primary->cluster;
	return primary->repl_refuses || repl_loads_file(w, primary) ||
	       c->restart.state != RESTART_DECIDED ||
	       (primary->repl.led_history != HISTORY_NONE &&
		primary->repl.led_history == primary->repl.copy.history &&
		node_is_replica(&c->nodes[0]));
}

static bool
has_path(const struct world *w, const struct host *h, const struct host *primary)
{
	return !h->repl_cut && !net_blocked(w, h->index, primary->index) &&
	       !net_blocked(w, primary->index, h->index);
}

static bool
reachable(const struct world *w, const struct host *h, const struct host *primary)
{
	return host_running(primary) && !primary->data_dead && has_path(w, h, primary);
}

bool
repl_is_fed(const struct world *w, const struct host *h, const struct host *primary)
{
	return host_running(h) && h->repl.primary == primary->index && h->repl.link != REPL_DOWN &&
	       has_path(w, h, primary);
}

static void
go_down(const struct world *w, struct host *h)
{
	h->repl.rest_at_us = 0;
	struct replication *r = &h->repl;
	if (r->link == REPL_UP && r->fresh_us != REPL_NEVER)
		r->fresh_us = w->now_us;
	r->link = REPL_DOWN;
	r->due_us = 0;
	dataset_lose_link(&r->belief);
}

bool
repl_takes_writes(const struct cluster *c)
{
	bool takes = node_votes(&c->nodes[0]);
	for (unsigned slot = 0; slot < SLOT_COUNT && !takes && c->nodes[0].replica_count > 0;
	     slot++)
		takes = c->importing_from[slot] != NODE_NONE;
	return takes && node_is_primary(&c->nodes[0]);
}

static void
write_some(const struct world *w, struct host *h)
{
	struct replication *r = &h->repl;
	uint64_t passed_us = w->now_us - r->updated_us;
	bool writes = h->cluster->health.ok && repl_takes_writes(h->cluster) &&
		      host_now_ms(w, h) >= r->pause_until_ms;
	if (writes)
		r->copy.end += r->rate * passed_us / US_PER_S;
}

/* Copies the primary's data, except the bytes that are still on their way. */
static void
copy_all(struct world *w, struct host *h, const struct host *primary)
{
	struct replication *r = &h->repl;
	const struct replication *p = &primary->repl;
	uint64_t behind = p->rate * (w->options.quick ? QUICK_LAG_US : LAG_US) / US_PER_S;
	bool paused = host_now_ms(w, primary) < p->pause_until_ms;
	struct copy to = p->copy;
	to.end -= paused || to.end < behind ? 0 : behind;
	if (r->copy.history != to.history || to.end > r->copy.end)
		r->copy = to;
	r->fresh_us = w->now_us;
}

static void
begin_stream(struct world *w, struct host *h, struct copy copy)
{
	h->repl.link = REPL_UP;
	h->repl.copy = copy;
	h->repl.copy_shard = h->repl.shard;
	h->repl.fresh_us = h->repl.heard_us = w->now_us;
	dataset_stream(&h->repl.belief, clock_us(w, h));
}

static void
begin_loading(struct world *w, struct host *h)
{
	h->repl.link = REPL_LOADING;
	h->repl.copy = (struct copy){HISTORY_NONE, 0};
	h->repl.fresh_us = REPL_NEVER;
	h->repl.due_us = w->now_us + prng_below(&w->disk_prng, LOADING_US);
	dataset_clear(&h->repl.belief);
}

static bool
can_continue(const struct world *w, const struct replication *r, const struct replication *p)
{
	return r->copy.history != HISTORY_NONE &&
	       history_lacks(&w->histories, p->copy, r->copy) == 0 &&
	       history_lacks(&w->histories, r->copy, p->copy) <= BACKLOG;
}

static void
ask(struct world *w, struct host *h, const struct host *primary)
{
	struct replication *r = &h->repl;
	bool continues = can_continue(w, r, &primary->repl);
	if (!continues)
		check_full_sync(w, h, primary);
	if (w->options.steady || w->options.instant_syncs || continues) {
		begin_stream(w, h, primary->repl.copy);
		return;
	}
	bool slow = prng_below(&w->disk_prng, SLOW_ONE) == 0;
	r->link = REPL_ASKED;
	r->coming = primary->repl.copy;
	r->due_us = w->now_us + prng_below(&w->disk_prng, slow ? SLOW_PAYLOAD_US : PAYLOAD_US);
}

static void
follow_down(struct world *w, struct host *h, const struct host *primary)
{
	struct replication *r = &h->repl;
	const struct replication *p = &primary->repl;
	bool reached = reachable(w, h, primary);
	if (reached && refuses(w, primary))
		dataset_hear(&h->repl.belief, clock_us(w, h)); /* -NOAUTH is an answer, too */
	if (!reached || refuses(w, primary) || (p->primary != HOST_NONE && p->link != REPL_UP)) {
		r->due_us = 0;
	} else if (r->due_us == 0) {
		r->due_us = w->now_us + CONNECT_US_MIN;
		if (!w->options.steady)
			r->due_us += prng_below(&w->disk_prng, CONNECT_US);
	} else if (w->now_us >= r->due_us) {
		dataset_hear(&h->repl.belief, clock_us(w, h));
		ask(w, h, primary);
		r->heard_us = w->now_us;
	}
}

static bool
has_ended(const struct world *w, const struct host *h, const struct host *primary)
{
	const struct replication *r = &h->repl;
	/* Its kernel has closed the connection. */
	bool told = !primary->alive && !primary->machine_down;
	bool other = reachable(w, h, primary) &&
		     (primary->repl_refuses ||
		      primary->repl.copy.history !=
			      (r->link == REPL_UP ? r->copy.history : r->coming.history));
	return told || other || w->now_us - r->heard_us > SILENCE_US;
}

/* Returns whether the keeper of the primary still keeps the link open. */
static bool
follow_keeper(const struct world *w, struct host *h, const struct host *primary)
{
	struct replication *r = &h->repl;
	bool sends = r->rest_at_us != 0 && !primary->alive && !primary->machine_down &&
		     r->copy.history == primary->repl.copy.history &&
		     w->now_us < r->rest_at_us + STALL_US;
	if (sends && (w->now_us < r->rest_at_us || !has_path(w, h, primary)))
		return true;
	if (sends)
		r->copy = primary->repl.copy;
	r->rest_at_us = 0;
	return false;
}

static void
follow_connected(struct world *w, struct host *h, const struct host *primary)
{
	struct replication *r = &h->repl;
	if (r->link == REPL_LOADING) { /* the RDB is complete, so the primary may be gone */
		if (w->now_us >= r->due_us)
			begin_stream(w, h, r->coming);
		return;
	}
	if (follow_keeper(w, h, primary))
		return;
	if (has_ended(w, h, primary)) {
		go_down(w, h);
		return;
	}
	if (!reachable(w, h, primary))
		return;
	r->heard_us = w->now_us;
	dataset_hear(&h->repl.belief, clock_us(w, h));
	if (r->link == REPL_UP)
		copy_all(w, h, primary);
	else if (w->now_us >= r->due_us)
		begin_loading(w, h);
}

static void
follow(struct world *w, struct host *h)
{
	struct replication *r = &h->repl;
	uint32_t index = r->primary;
	if (!node_id_equal(&w->hosts[index].id, &r->primary_id))
		index = world_find(w, &r->primary_id);
	if (index == HOST_NONE || index == h->index) {
		if (r->link != REPL_DOWN)
			go_down(w, h);
		return;
	}
	struct host *primary = &w->hosts[index];
	if (host_running(primary) && primary->repl.primary == HOST_NONE)
		repl_update(w, primary);
	if (r->link == REPL_DOWN)
		follow_down(w, h, primary);
	else
		follow_connected(w, h, primary);
}

struct history_stamp
repl_stamp(const struct world *w, const struct host *h)
{
	uint32_t history = h->repl.copy.history;
	return history != HISTORY_NONE ? w->histories.list[history].stamp
				       : (struct history_stamp){0};
}

/* As repl_begin_history(). */
static void
stamp_history(struct world *w, struct host *h)
{
	const struct cluster *c = h->cluster;
	if (!h->repl.owes_stamp || c->restart.state != RESTART_DECIDED ||
	    !node_is_primary(&c->nodes[0]))
		return;
	struct history_stamp stamp = position_stamp(c), held = repl_stamp(w, h);
	if (held.shard == stamp.shard && held.generation >= stamp.generation)
		stamp.generation = held.generation + 1;
	w->histories.list[h->repl.copy.history].stamp = stamp;
	h->repl.owes_stamp = false;
}

void
repl_update(struct world *w, struct host *h)
{
	struct replication *r = &h->repl;
	if (r->updated_us == w->now_us || repl_loads_file(w, h))
		return;
	stamp_history(w, h);
	if (r->primary == HOST_NONE)
		write_some(w, h);
	else
		follow(w, h);
	r->updated_us = w->now_us;
	if (r->appends && r->copy.end != r->saved.end) {
		r->saved = r->copy;
		r->saved_shard = r->copy_shard;
	}
	if (r->saves && r->copy.history != HISTORY_NONE && w->now_us >= r->save_us) {
		r->saved = r->copy;
		/* A restarted primary that has not decided yet saves what it has loaded. */
		bool is_undecided =
			r->primary == HOST_NONE && h->cluster->restart.state != RESTART_DECIDED;
		r->saved_shard = is_undecided ? r->loaded_shard : r->copy_shard;
		r->save_us = w->now_us + SAVE_US + prng_below(&w->disk_prng, SAVE_US);
	}
}

void
repl_finish(struct world *w, struct host *primary, uint64_t delay_us)
{
	for (struct host *h = w->hosts; h < w->hosts + w->host_count; h++) {
		struct replication *r = &h->repl;
		if (h->alive && r->primary == primary->index && r->link == REPL_UP &&
		    r->copy.history == primary->repl.copy.history &&
		    r->copy.end < primary->repl.copy.end) {
			if (delay_us == 0 && has_path(w, h, primary))
				r->copy = primary->repl.copy;
			else
				r->rest_at_us = w->now_us + delay_us;
		}
	}
}

/* ---- roles ---- */

static void
lead(struct world *w, struct host *h)
{
	h->repl.primary = HOST_NONE;
	h->repl.copy = history_begin(&w->histories, h->repl.copy);
	h->repl.copy_shard = h->repl.shard;
	h->repl.fresh_us = REPL_NEVER; /* as Redis's repl_down_since of 0 */
	h->repl.owes_stamp = true;
	dataset_lead(&h->repl.belief);
}

void
repl_follow(struct world *w, struct host *h, const struct node_id *primary, bool same_shard)
{
	struct replication *r = &h->repl;
	repl_update(w, h);
	r->updated_us = w->now_us;
	r->pause_until_ms = 0;
	go_down(w, h);
	if (primary == NULL) {
		lead(w, h);
		return;
	}
	r->led_history = HISTORY_NONE;
	r->owes_stamp = false;
	r->primary_id = *primary;
	r->primary = world_find(w, primary);
	if (r->primary == HOST_NONE)
		r->primary = h->index; /* an unknown node: the replica finds no primary */
	uint32_t shard = w->hosts[r->primary].repl.shard;
	if (shard != r->shard) {
		r->fresh_us = REPL_NEVER;
		r->copy_shard = HOST_NONE;
	}
	r->shard = shard;
	dataset_follow(&r->belief, same_shard);
}

void
repl_drop(struct world *w, struct host *h)
{
	h->repl.copy = (struct copy){HISTORY_NONE, 0};
	h->repl.shard = h->index;
	if (h->repl.primary == HOST_NONE)
		lead(w, h);
}

/* Starts with the keys and the history of its RDB file, if it writes any. Call repl_follow()
 * next. */
void
repl_boot(struct world *w, struct host *h)
{
	struct replication *r = &h->repl;
	*r = (struct replication){
		.primary = HOST_NONE,
		.rate = r->rate,
		.shard = r->shard,
		.saves = r->saves,
		.is_cache = r->is_cache,
		.appends = r->appends,
		.saved = r->saved,
		.copy = r->saved,
		.saved_shard = r->saved_shard,
		.copy_shard = r->saved_shard,
		.loaded_shard = r->saved_shard,
		.load_us = r->load_us,
		.loaded_us = r->saved.history != HISTORY_NONE ? w->now_us + r->load_us : 0,
		.booted_us = w->now_us,
		.updated_us = w->now_us,
		.fresh_us = REPL_NEVER};
	if (r->copy.history != HISTORY_NONE)
		dataset_restore(&r->belief);
}

uint64_t
repl_age_ms(const struct world *w, const struct host *h)
{
	const struct replication *r = &h->repl;
	return r->fresh_us == REPL_NEVER ? UINT64_MAX : (w->now_us - r->fresh_us) / US_PER_MS;
}
