/* app/db/exec/replay/batch.c - locks and sorts the commands of a batch, and runs its shares. */
#include "app/db/exec/replay/batch.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/store/keyspace_handover.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

#define WEIGHT_LEAST (2 * PLAN_WEIGHT_MIN) /* of a full batch, however long the last one took */
#define SHARE_WEIGHT 32u /* or up to twice that: about as many calls as are prefetched together */
#define LCORE_TURNS  4u  /* for which a batch has work for each lcore (rule "Short batches") */
#define LOCKS_AHEAD  12u /* are prefetched, since they were last used by other lcores */
#define ORDERED_BIT  (UINT64_C(1) << BATCH_ORDERED)

static_assert(PLAN_WEIGHT_MAX / SHARE_WEIGHT <= BATCH_RANGES, "each share has a range");

/* ---- locking ---- */

static bool
is_call(const struct plan_step *step)
{
	return step->kind <= PLAN_MESSAGE;
}

/* Returns how many of the planned commands the batch may take, and sets its weight. */
static uint32_t
count_steps(struct batch *b, const struct replay_plan *p)
{
	uint32_t most = b->weight_max > WEIGHT_LEAST ? b->weight_max : WEIGHT_LEAST;
	uint32_t count = p->count;
	b->weight = p->weight;
	for (uint32_t i = p->count, weight = p->weight; b->weight > most && i > 1; i--) {
		weight -= p->steps[i - 1].weight;
		if (weight < PLAN_WEIGHT_MIN)
			break;
		if (!p->steps[i - 2].open) {
			count = i - 1;
			b->weight = weight;
		}
	}
	return count;
}

/* Returns the step at which the command's transaction begins, or its own. */
static uint32_t
begin_of_unit(const struct replay_plan *p, uint32_t i)
{
	while (i > 0 && p->steps[i - 1].open)
		i--;
	return i;
}

static uint32_t
end_of_unit(const struct replay_plan *p, uint32_t i)
{
	while (p->steps[i].open)
		i++;
	return i + 1;
}

static void
add_ordered(struct batch *b, uint16_t slot)
{
	b->ordered_slots[b->ordered_count++] = slot;
	b->is_ordered[slot / 64] |= UINT64_C(1) << slot % 64;
}

/* Locks the other slots of a command of the ordered share. Returns false if one is busy. */
static NOINLINE bool
lock_ordered(struct batch *b, struct server *server, const struct plan_step *step,
	     const uint16_t *more_slots)
{
	bool is_heard = step->kind == PLAN_MESSAGE
				? atomic_load(&server->group->pubsub.is_used)
				: keyspace_has_listeners(server->keys, step->slot);
	for (uint32_t i = 0; i < step->more_slots; i++) {
		if (!keyspace_lock(server->keys, more_slots[i], LOCK_YIELDS))
			return false;
		is_heard |= keyspace_has_listeners(server->keys, more_slots[i]);
		add_ordered(b, more_slots[i]);
	}
	if (is_heard || step->more_slots > 0)
		add_ordered(b, step->slot);
	if (is_heard)
		b->later = ~ORDERED_BIT;
	return true;
}

static void
clear_ordered(struct batch *b)
{
	for (uint32_t i = 0; i < b->ordered_count; i++)
		b->is_ordered[b->ordered_slots[i] / 64] = 0;
}

/* Locks the slots of up to so many commands, and returns for how many it has. */
static uint32_t
lock_steps(struct batch *b, struct server *server, const struct replay_plan *p, uint32_t count)
{
	struct keyspace *ks = server->keys;
	const uint16_t *more_slots = p->more_slots;
	b->ordered_count = 0;
	b->later = 0;
	for (uint32_t i = 0; i < count; i++) {
		const struct plan_step *step = &p->steps[i];
		if (i + LOCKS_AHEAD < count && is_call(step + LOCKS_AHEAD))
			keyspace_prefetch_table(ks, step[LOCKS_AHEAD].slot);
		if (!is_call(step))
			continue;
		if (!keyspace_lock(ks, step->slot, LOCK_YIELDS))
			return i;
		if (step->kind == PLAN_WRITE && step->more_slots == 0 &&
		    !keyspace_has_listeners(ks, step->slot))
			continue;
		if (!lock_ordered(b, server, step, more_slots))
			return i;
		more_slots += step->more_slots;
	}
	return count;
}

/* Sets b->steps to the commands before the first busy slot, and locks their slots. If they are too
 * few, it returns how many the applier has to run to get past that slot. */
static uint32_t
lock_batch(struct batch *b, struct server *server, const struct replay_plan *p)
{
	uint32_t count = count_steps(b, p), locked;
	while ((locked = lock_steps(b, server, p, count)) < count) {
		/* A part of the transaction may be locked, which no share would unlock. */
		keyspace_unlock(server->keys, 1);
		clear_ordered(b);
		for (uint32_t begin = begin_of_unit(p, locked); count > begin; count--)
			b->weight -= p->steps[count - 1].weight;
		if (b->weight < PLAN_WEIGHT_MIN)
			return end_of_unit(p, locked);
	}
	b->steps = count;
	return 0;
}

/* ---- sorting ---- */

/* A share has width ranges, which is a power of two. */
static ALWAYS_INLINE uint8_t
share_of(const struct batch *b, uint16_t slot, uint32_t width)
{
	if (b->ordered_count > 0 && (b->is_ordered[slot / 64] >> slot % 64 & 1))
		return BATCH_ORDERED;
	return (uint8_t)((slot / (SLOT_COUNT / BATCH_RANGES) & ~(width - 1)) + width / 2);
}

/* Chooses each call's share, and where the shares begin. Returns a bit for each that has any. */
static uint64_t
count_shares(struct batch *b, const struct replay_plan *p, uint8_t share_of_step[PLAN_STEPS_MAX])
{
	uint16_t counts[BATCH_SHARES] = {0};
	uint32_t width = BATCH_RANGES;
	uint64_t shares = 0;
	while (2 * SHARE_WEIGHT * BATCH_RANGES <= b->weight * width)
		width /= 2;
	for (uint32_t i = 0; i < b->steps; i++) {
		share_of_step[i] = share_of(b, p->steps[i].slot, width);
		counts[share_of_step[i]] += is_call(&p->steps[i]);
	}
	for (uint32_t share = 0; share < BATCH_SHARES; share++) {
		shares |= (uint64_t)(counts[share] > 0) << share;
		b->nexts[share] = b->firsts[share];
		b->firsts[share + 1] = b->firsts[share] + counts[share];
	}
	return shares;
}

static uint64_t
sort_calls(struct batch *b, const struct applier *a, const struct reader *r)
{
	const struct command *rows = r->server->commands.rows;
	uint8_t share_of_step[PLAN_STEPS_MAX];
	uint16_t places[BATCH_SHARES], db = (uint16_t)*a->db, unit = 0;
	uint32_t offset = 0;
	uint64_t shares = count_shares(b, a->plan, share_of_step);
	memcpy(places, b->nexts, sizeof(places));
	for (uint16_t i = 0, count = (uint16_t)b->steps; i < count; i++) {
		const struct plan_step *step = &a->plan->steps[i];
		if (is_call(step))
			b->calls[places[share_of_step[i]]++] =
				(struct batch_call){offset, step->size, step->slot, db, i, unit};
		else if (step->kind == PLAN_SELECT)
			db = step->slot;
		if (!step->open)
			unit = i + 1;
		else if (is_call(step) && a->rules->note_part != NULL)
			a->rules->note_part(a->owner, &rows[step->row], r->offset + offset);
		offset += step->size;
	}
	b->db = db;
	b->bytes = (struct span){r->in.at + r->from, offset};
	b->last_command = rows[a->plan->steps[b->steps - 1].row].name;
	return shares;
}

uint32_t
batch_begin(struct batch *b, struct applier *a, struct reader *r)
{
	struct server *server = r->server;
	struct replay_plan *p = a->plan;
	ASSERT(!batch_is_open(b) && r->parsed == 0 && p->count > 0);
	if (p->weight < PLAN_WEIGHT_MIN || p->count == 1 || !plan_is_allowed(server) ||
	    (uint64_t)*a->db >= keyspace_databases(server->keys))
		return p->count;
	server_unlock(server);
	if (!keyspace_lock(server->keys, LOCK_ANY_KEY, LOCK_YIELDS))
		return p->count;
	uint32_t serial = lock_batch(b, server, p);
	if (serial > 0 || keyspace_locks_held(server->keys) == 1) { /* or it has no calls */
		keyspace_unlock(server->keys, 0);
		b->steps = 0;
		return serial > 0 ? serial : p->count;
	}
	uint64_t shares = sort_calls(b, a, r);
	clear_ordered(b);
	b->session = &a->session;
	b->later &= shares;
	r->parsed += b->bytes.len;
	keyspace_hand_over(server->keys, keyspace_locks_held(server->keys));
	atomic_store_explicit(&b->ticks, 0, memory_order_relaxed);
	atomic_store_explicit(&b->unfinished, (uint32_t)__builtin_popcountll(shares) + 1,
			      memory_order_relaxed);
	atomic_store(&b->unclaimed, shares & ~b->later);
	plan_drop(p, b->steps);
	return 0;
}

/* ---- running a share ---- */

/* Returns the arguments' end. The plan has room for those of all calls. */
static ALWAYS_INLINE struct span *
parse_call(const struct batch *b, struct server *server, const struct batch_call *from,
	   struct call *call, struct span *args)
{
	struct reader_command command;
	bool is_whole = reader_parse((struct span){b->bytes.at + from->offset, from->size}, args,
				     PLAN_WEIGHT_MAX, &command);
	ASSERT(is_whole);
	*call = (struct call){
		.session = call->session, .argv = args, .argc = command.argc, .grouped = true};
	call_identify(server, call);
	return args + command.argc;
}

static void
run_call(struct batch *b, struct server *server, const struct batch_call *from, struct call *call)
{
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	reply[0] = '\0';
	call->session->db = from->db;
	call_execute(server, call, &w);
	if (w.errors == 0)
		return;
	struct batch_failure *f = &b->failures[from->step];
	f->error = w.error;
	f->call = from;
	memcpy(f->reply, reply, sizeof(f->reply));
	atomic_fetch_add_explicit(&b->failed, 1, memory_order_relaxed);
}

/* Runs the calls up to end, or up to a slow command or transaction that ends after until_ticks.
 * Returns the next. */
static const struct batch_call *
run_calls(struct batch *b, struct server *server, const struct batch_call *next,
	  const struct batch_call *end, uint64_t until_ticks)
{
	/* The calls change their session, so each share has its own. */
	struct session session = {.flags = b->session->flags,
				  .protocol = b->session->protocol,
				  .origin = b->session,
				  .id = b->session->id};
	struct call calls[CALL_GROUP_MAX];
	struct span args[PLAN_WEIGHT_MAX];
	for (bool is_slow = false, is_late = false; next < end && !is_late;) {
		size_t count = end - next < CALL_GROUP_MAX ? (size_t)(end - next) : CALL_GROUP_MAX;
		struct span *free_args = args;
		for (size_t i = 0; i < count; i++) {
			calls[i].session = &session;
			free_args = parse_call(b, server, next + i, &calls[i], free_args);
			calls[i].mid_transaction =
				next + i + 1 < end && next[i + 1].unit == next[i].unit;
		}
		session.db = next->db;
		call_prefetch(server, calls, count);
		for (struct call *call = calls; call < calls + count && !is_late; call++) {
			run_call(b, server, next++, call);
			is_slow |= !command_is_short(call->command);
			if (is_slow && !call->mid_transaction) {
				is_late = server_ticks(server) > until_ticks;
				is_slow = false;
			}
		}
		call_end_group(server);
	}
	return next;
}

static void
take_locks(const struct batch *b, struct server *server, uint32_t share)
{
	const struct batch_call *first = b->calls + b->firsts[share],
				*end = b->calls + b->firsts[share + 1];
	for (const struct batch_call *call = first; call < end; call++) {
		keyspace_prefetch_table(server->keys, call->slot);
		prefetch_line(b->bytes.at + call->offset);
		prefetch_line(b->bytes.at + call->offset + call->size - 1);
	}
	for (const struct batch_call *call = first; call < end; call++)
		keyspace_take_over(server->keys, call->slot);
	for (uint32_t i = 0; share == BATCH_ORDERED && i < b->ordered_count; i++)
		keyspace_take_over(server->keys, b->ordered_slots[i]);
}

/* Returns false if it has handed the rest of the share over (rule "Short batches"). */
static bool
run_share(struct batch *b, struct server *server, uint32_t share)
{
	const struct batch_call *end = b->calls + b->firsts[share + 1];
	uint64_t start = server_ticks(server), unix_ms = server_unix_ms(server);
	take_locks(b, server, share);
	uint32_t held = keyspace_locks_held(server->keys);
	if (atomic_load_explicit(&server->group->pubsub.is_used, memory_order_relaxed))
		pubsub_catch_up(server);
	server_set_expiry_clock(server, 0);
	const struct batch_call *next = run_calls(b, server, b->calls + b->nexts[share], end,
						  start + turn_job_ticks(server));
	if (next < end) {
		b->nexts[share] = (uint16_t)(next - b->calls);
		keyspace_hand_over(server->keys, held);
	}
	server_unlock(server);
	server_set_expiry_clock(server, unix_ms);
	atomic_fetch_add_explicit(&b->ticks, server_ticks(server) - start, memory_order_relaxed);
	return next == end;
}

/* Returns the ordered share, which may be the longest, or else the one that is nearest to the
 * middle of this server's part. shares is not 0. */
static uint32_t
choose_share(const struct server *server, uint64_t shares)
{
	if (shares & ORDERED_BIT)
		return BATCH_ORDERED;
	uint32_t middle = (2 * server->number + 1) * BATCH_RANGES / (2 * server->group->count);
	uint32_t above = (uint32_t)shares >> middle,
		 below = (uint32_t)shares & ((1u << middle) - 1);
	uint32_t up = above != 0 ? (uint32_t)__builtin_ctz(above) : BATCH_RANGES;
	uint32_t down = below != 0 ? middle - (31 - (uint32_t)__builtin_clz(below)) : BATCH_RANGES;
	return up < down ? middle + up : middle - down;
}

bool
batch_run_share(struct batch *b, struct server *server)
{
	uint64_t left = atomic_load_explicit(&b->unclaimed, memory_order_relaxed);
	uint32_t share;
	do {
		if (left == 0)
			return false;
		share = choose_share(server, left);
	} while (!atomic_compare_exchange_weak(&b->unclaimed, &left,
					       left & ~(UINT64_C(1) << share)));
	if (!run_share(b, server, share)) {
		atomic_fetch_or(&b->unclaimed, UINT64_C(1) << share);
		return true;
	}
	if (share == BATCH_ORDERED)
		atomic_fetch_or(&b->unclaimed, b->later);
	if (atomic_fetch_sub(&b->unfinished, 1) > 2)
		return true;
	keyspace_take_over(server->keys, LOCK_ANY_KEY);
	keyspace_unlock(server->keys, 0);
	atomic_store(&b->unfinished, 0);
	return true;
}

/* ---- the end ---- */

/* Sizes the next batch by the time that the last one took, so that clients wait only briefly. */
static void
choose_next_weight(struct batch *b, const struct server *server)
{
	uint64_t allowed = sooner(LCORE_TURNS * turn_quantum(server) * server->group->count,
				  JOBS_US * server->hooks.process.ticks_per_us);
	uint64_t ticks = atomic_load_explicit(&b->ticks, memory_order_relaxed);
	uint64_t weight = ticks > 0 ? b->weight * allowed / ticks : PLAN_WEIGHT_MAX;
	b->weight_max = weight < PLAN_WEIGHT_MAX ? (uint32_t)weight : PLAN_WEIGHT_MAX;
}

/* Returns the first failed call that is not forgiven, or NULL. */
static const struct batch_call *
report_failures(struct batch *b, struct applier *a, struct server *server)
{
	const struct batch_call *fatal = NULL;
	struct span args[PLAN_WEIGHT_MAX];
	for (struct batch_failure *f = b->failures; f < b->failures + b->steps; f++) {
		struct call call = {.session = &a->session};
		if (f->error != NULL && fatal == NULL) {
			parse_call(b, server, f->call, &call, args);
			*a->db = f->call->db; /* for the message; batch_end() sets it again */
			fatal = applier_forgives(a, &call, f->reply, f->error) ? NULL : f->call;
			a->last = NULL;
		}
		f->error = NULL;
	}
	atomic_store_explicit(&b->failed, 0, memory_order_relaxed);
	return fatal;
}

bool
batch_end(struct batch *b, struct applier *a, struct reader *r)
{
	ASSERT(batch_is_open(b) && batch_is_done(b));
	const struct batch_call *fatal = atomic_load_explicit(&b->failed, memory_order_relaxed) > 0
						 ? report_failures(b, a, r->server)
						 : NULL;
	reader_use(r, fatal != NULL ? fatal->offset : b->bytes.len);
	*a->db = a->session.db = fatal != NULL ? fatal->db : b->db;
	counter_add(&b->commands, b->firsts[BATCH_ORDERED]);
	a->session.commands += b->firsts[BATCH_SHARES];
	a->session.last_command = b->last_command;
	a->session.active_ms = server_now_us(r->server) / 1000;
	choose_next_weight(b, r->server);
	b->steps = 0;
	return fatal == NULL;
}
