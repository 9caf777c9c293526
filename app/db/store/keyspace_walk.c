/* app/db/store/keyspace_walk.c - visits entries by cursor, by slot or at random, and checks the
 * invariants. */
#include "app/db/store/keyspace_internal.h"

#include "proto/base/assert.h"
#include "proto/base/crc16.h"

/* Random buckets that are tried before a table is walked in order. */
#define DRAWS_MAX    64u
#define WALK_MAX     256u /* buckets in which a key with a TTL is then looked for */
#define RUN_BUCKETS  8u   /* in which a run of samples is looked for, in each slot */
#define RUN_PREFETCH 5u   /* buckets, which hold about SAMPLE_RUN_MAX keys */
#define FAILURES_MAX 4u   /* draws of busy slots before sampling gives up */

static uint32_t
reverse(uint32_t v)
{
	v = (v >> 1 & 0x55555555u) | (v & 0x55555555u) << 1;
	v = (v >> 2 & 0x33333333u) | (v & 0x33333333u) << 2;
	v = (v >> 4 & 0x0f0f0f0fu) | (v & 0x0f0f0f0fu) << 4;
	return __builtin_bswap32(v);
}

/* Returns the next bucket pattern after v; 0: all buckets of the table were visited. */
static uint32_t
next_pattern(const struct table *t, uint32_t v)
{
	uint32_t mask = (1u << t->level) - 1;
	if ((v & mask) < t->split)
		mask = (2u << t->level) - 1;
	return reverse(reverse(v | ~mask) + 1);
}

uint32_t
keyspace_next_slot(const struct keyspace *ks, uint32_t slot)
{
	return slot_tally_next(&ks->database->all, slot);
}

uint32_t
keyspace_scan(const struct keyspace *ks, uint16_t slot, uint32_t cursor,
	      void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	const struct table *t = table_of(ks, slot);
	if (t->count == 0)
		return 0;
	uint32_t next = next_pattern(t, cursor);
	prefetch_line(bucket_at(t, bucket_index(t, next)));
	for (const struct bucket *b = bucket_at(t, bucket_index(t, cursor)); b != NULL;
	     b = next_in_chain(b)) {
		prefetch_line(next_in_chain(b));
		for (unsigned i = 0; i < entries_in(b); i++)
			prefetch_to_read(entry_at(b, i), (const char *)entry_at(b, i) + CACHE_LINE);
		for (unsigned i = 0; i < entries_in(b); i++)
			visit(owner, entry_at(b, i));
	}
	return next;
}

uint32_t
keyspace_slot_count(const struct keyspace *ks, uint16_t slot)
{
	return table_of(ks, slot)->count;
}

void
keyspace_slot_visit(struct keyspace *ks, uint16_t slot,
		    void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	keyspace_slot_visit_some(ks, slot, UINT32_MAX, visit, owner);
}

/* A resharding tool deletes the keys that it gets, and asks again. From a fixed start, each call
 * would have to pass more empty buckets. */
void
keyspace_slot_visit_some(struct keyspace *ks, uint16_t slot, uint32_t max,
			 void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	const struct table *t = table_of(ks, slot);
	uint32_t left = max < t->count ? max : t->count, i = 0;
	if (left < t->count)
		i = (uint32_t)(name_hash(&ks->secret, (const uint8_t *)&t->count,
					 sizeof(t->count)) %
			       used_buckets(t));
	ks->counters.work += left;
	for (; left > 0; i = i + 1 < used_buckets(t) ? i + 1 : 0, ks->counters.work++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b) && left > 0; k++, left--)
				visit(owner, entry_at(b, k));
}

/* Returns a random entry of a bucket or its overflow buckets, or NULL if there is none. */
static const struct entry *
random_in_chain(const struct bucket *b, bool expiring, struct prng *prng)
{
	const struct entry *chosen = NULL;
	uint64_t seen = 0;
	for (; b != NULL; b = next_in_chain(b))
		for (unsigned i = 0; i < entries_in(b); i++) {
			const struct entry *e = entry_at(b, i);
			if ((!expiring || (e->flags & ENTRY_HAS_EXPIRE)) &&
			    prng_below(prng, ++seen) == 0)
				chosen = e;
		}
	return chosen;
}

static const struct slot_tally *
tally_of(const struct keyspace *ks, bool expiring)
{
	return expiring ? &ks->database->expiring : &ks->database->all;
}

static uint32_t
keys_in(const struct keyspace *ks, uint32_t slot, bool expiring)
{
	return expiring ? ks->database->expires_in[slot] : table_of(ks, slot)->count;
}

/* Locks and returns the slot of a random key, or of a random one that expires. Returns SLOT_COUNT
 * if there is none, or if other lcores were in the way. */
static uint32_t
random_slot(struct keyspace *ks, bool expiring, struct prng *prng)
{
	for (unsigned failures = 0; failures < FAILURES_MAX;) {
		uint64_t nth;
		uint32_t slot = slot_tally_draw(tally_of(ks, expiring), prng, &nth),
			 held = ks->held_count;
		if (slot == SLOT_COUNT || !keyspace_lock(ks, slot, 0)) {
			failures++;
			continue;
		}
		uint32_t keys = keys_in(ks, slot, expiring);
		if (nth < keys)
			return slot;
		failures += keys == 0; /* we have emptied it, and still hold it: note_fewer() */
		keyspace_unlock(ks, held);
	}
	return SLOT_COUNT;
}

const struct entry *
keyspace_sample(struct keyspace *ks, enum sample_kind kind, struct prng *prng)
{
	bool expiring = kind != SAMPLE_ANY;
	uint32_t held = ks->held_count, slot = random_slot(ks, expiring, prng);
	if (slot == SLOT_COUNT)
		return NULL;
	const struct table *t = table_of(ks, slot);
	const struct entry *e = NULL;
	bool bounded =
		kind == SAMPLE_EXPIRING && t->count - ks->database->expires_in[slot] > WALK_MAX;
	for (uint32_t draws = 0, i = 0; e == NULL; draws++) {
		if (bounded && draws == DRAWS_MAX + WALK_MAX) {
			keyspace_unlock(ks, held);
			return NULL;
		}
		i = draws < DRAWS_MAX ? (uint32_t)prng_below(prng, used_buckets(t))
				      : (i + 1) % used_buckets(t);
		e = random_in_chain(bucket_at(t, i), expiring, prng);
	}
	return e;
}

/* Collects up to max entries, from a place that the random number chooses. Their cache misses
 * overlap, unless the flags have to be read first. */
static unsigned
collect_run(const struct table *t, bool expiring, unsigned max, uint64_t random,
	    const struct entry **out)
{
	uint32_t buckets = used_buckets(t), at = bucket_index(t, random);
	uint64_t in_chain = 0;
	for (uint32_t i = at; i < at + RUN_PREFETCH && i < buckets; i++)
		prefetch_line(next_in_chain(bucket_at(t, i)));
	for (const struct bucket *b = bucket_at(t, at); b != NULL; b = next_in_chain(b))
		in_chain += entries_in(b);
	unsigned count = 0, skip = (unsigned)((random >> 32) * in_chain >> 32);
	for (uint32_t n = 0; n <= buckets && n < RUN_BUCKETS && count < max; n++) {
		for (const struct bucket *b = bucket_at(t, at); b != NULL && count < max;
		     b = next_in_chain(b)) {
			unsigned end = entries_in(b), first = skip < end ? skip : end;
			skip -= first;
			for (unsigned i = first; i < end && (expiring || count + i - first < max);
			     i++)
				prefetch_line(entry_at(b, i));
			for (unsigned i = first; i < end && count < max; i++) {
				out[count] = entry_at(b, i);
				count += !expiring || (out[count]->flags & ENTRY_HAS_EXPIRE) != 0;
			}
		}
		at = at + 1 < buckets ? at + 1 : 0;
	}
	return count;
}

/* Returns the start that was drawn two calls ago. Meanwhile its table has been prefetched, and then
 * its buckets. */
static struct run_start
next_start(struct keyspace *ks, const struct slot_tally *tally, struct prng *prng)
{
	struct run_start start = ks->runs[0], *drawn = &ks->runs[1];
	ks->runs[0] = *drawn;
	for (uint64_t i = 0; i < RUN_PREFETCH && drawn->tally == tally; i++)
		keyspace_prefetch_bucket(ks, &(struct key){.slot = (uint16_t)drawn->slot,
							   .hash = drawn->random + i});
	drawn->slot = slot_tally_draw(tally, prng, &drawn->nth);
	drawn->random = prng_next(prng);
	drawn->tally = drawn->slot < SLOT_COUNT ? tally : NULL;
	if (drawn->tally != NULL)
		prefetch_line(&ks->database->tables[drawn->slot]);
	return start;
}

/* Finds a start that is still at a key, and locks its slot. */
static bool
lock_start(struct keyspace *ks, bool expiring, struct prng *prng, struct run_start *start)
{
	const struct slot_tally *tally = tally_of(ks, expiring);
	uint32_t held = ks->held_count;
	for (unsigned tries = 0; tries < FAILURES_MAX; tries++) {
		*start = next_start(ks, tally, prng);
		if (start->tally != tally || slot_tally_weight(tally, start->slot) == 0 ||
		    !keyspace_lock(ks, start->slot, 0))
			continue;
		if (start->nth < keys_in(ks, start->slot, expiring))
			return true;
		keyspace_unlock(ks, held);
	}
	return false;
}

/* The run begins at a random rank of a slot, and goes on in the following slots. If it ended with
 * its slot, keys would have a lower chance in slots that have fewer than count. */
unsigned
keyspace_sample_run(struct keyspace *ks, bool expiring, unsigned count, struct prng *prng,
		    void (*visit)(void *owner, uint16_t slot, const struct entry *entry),
		    void *owner)
{
	const struct entry *entries[SAMPLE_RUN_MAX];
	struct run_start at;
	uint32_t held = ks->held_count;
	unsigned left = count < SAMPLE_RUN_MAX ? count : SAMPLE_RUN_MAX, visited = 0;
	for (bool locked = lock_start(ks, expiring, prng, &at); locked; at.nth = 0) {
		uint32_t rest = keys_in(ks, at.slot, expiring) - (uint32_t)at.nth;
		unsigned wanted = left < rest ? left : rest, found = 0;
		if (wanted > 0)
			found = collect_run(table_of(ks, at.slot), expiring, wanted, at.random,
					    entries);
		for (unsigned i = 0; i < found; i++)
			visit(owner, (uint16_t)at.slot, entries[i]);
		keyspace_unlock(ks, held);
		visited += found;
		left -= wanted;
		at.slot = left > 0 ? slot_tally_next(at.tally, at.slot + 1) : SLOT_COUNT;
		locked = at.slot < SLOT_COUNT && keyspace_lock(ks, at.slot, 0);
	}
	return visited;
}

const struct entry *
keyspace_find_hash(const struct keyspace *ks, uint16_t slot, uint64_t hash)
{
	const struct table *t = table_of(ks, slot);
	if (t->count == 0)
		return NULL;
	for (const struct bucket *b = bucket_at(t, bucket_index(t, hash)); b != NULL;
	     b = next_in_chain(b))
		for (uint64_t left = places_of_tag(b, tag_of(hash)); left != 0; left &= left - 1)
			if (hash_of(ks, entry_at(b, first_place(left))) == hash)
				return entry_at(b, first_place(left));
	return NULL;
}

static const struct entry *
live_in_chain(const struct bucket *b, uint64_t now_ms)
{
	for (; b != NULL; b = next_in_chain(b))
		for (unsigned i = 0; i < entries_in(b); i++)
			if (!entry_has_expired(entry_at(b, i), now_ms))
				return entry_at(b, i);
	return NULL;
}

const struct entry *
keyspace_any_live(const struct keyspace *ks, uint16_t slot, struct prng *prng, uint64_t now_ms)
{
	const struct table *t = table_of(ks, slot);
	const struct entry *e = NULL;
	uint32_t buckets = t->count > 0 ? used_buckets(t) : 0;
	uint32_t first = buckets > 0 ? (uint32_t)prng_below(prng, buckets) : 0;
	for (uint32_t i = 0; i < buckets && e == NULL; i++)
		e = live_in_chain(bucket_at(t, (first + i) % buckets), now_ms);
	return e;
}

/* ---- invariants ---- */

/* Returns when active expiry will look at the slot, at the latest. */
static uint64_t
due_ms_of(const struct shared_keys *shared, uint32_t slot)
{
	for (unsigned i = 0; i < shared->view_count; i++)
		if (shared->views[i]->visiting && shared->views[i]->visit_slot == slot)
			return 0;
	return shared->visit_skipped[slot] ? 0 : slot_expiry_of_slot(&shared->expiry, slot);
}

static uint64_t
later(uint64_t due_ms, const struct segment *s)
{
	return s != NULL && s->due_ms > due_ms ? s->due_ms : due_ms;
}

static void
check_entry(const struct entry *e, uint32_t slot, uint64_t due_ms, struct keyspace_sums *sums)
{
	struct collection_view view;
	const struct collection *c = entry_open(e, &view);
	bool expires = (e->flags & ENTRY_HAS_EXPIRE) != 0;
	bool timed = (e->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
	ASSERT(key_slot(entry_key_at(e), entry_key_len(e)) == slot);
	ASSERT((e->type == VALUE_STRING) == (c == NULL));
	ASSERT(!expires || due_ms <= entry_expire_ms(e));
	ASSERT(!hash_has_times(c) || (timed && due_ms <= field_times_first(c)));
	sums->expires += expires;
	sums->expire_ms += entry_expire_ms(e);
	sums->timed_hashes += timed;
}

static void
check_weight(const struct slot_tally *tally, uint32_t slot, uint64_t keys)
{
	uint32_t weight = slot_tally_weight(tally, slot);
	ASSERT(keys <= weight && weight <= 2 * keys);
}

static uint32_t
check_slot(const struct keyspace *ks, const struct database *d, uint32_t slot,
	   struct keyspace_sums *sums)
{
	const struct table *t = &d->tables[slot];
	uint64_t expires_before = sums->expires, due_ms = due_ms_of(ks->shared, slot);
	uint32_t count = 0;
	for (uint32_t i = 0; i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++, count++) {
				uint64_t hash = hash_of(ks, entry_at(b, k));
				ASSERT(bucket_index(t, hash) == i && b->tags[k] == tag_of(hash));
				uint64_t at_ms = first_due_ms(entry_at(b, k));
				ASSERT(link_due_ms(b->at[k], at_ms) <= at_ms);
				check_entry(entry_at(b, k), slot, later(due_ms, segment_of(t, i)),
					    sums);
			}
	ASSERT(count == t->count && (state_of(t) & STATE_CHANGING) == 0);
	ASSERT(sums->expires - expires_before == d->expires_in[slot]);
	bool hidden = ks->shared->hidden[slot];
	check_weight(&d->all, slot, hidden ? 0 : count);
	check_weight(&d->expiring, slot, hidden ? 0 : d->expires_in[slot]);
	return count;
}

void
keyspace_check(const struct keyspace *ks)
{
	struct keyspace_sums found = {0}, counted = keyspace_sums(ks);
	DATABASE_FOREACH (db, ks) {
		uint64_t count = 0;
		for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
			count += check_slot(ks, database_of(ks, db), slot, &found);
		ASSERT(count == keyspace_count_of(ks, db));
	}
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		if (ks->shared->views[i]->dropped != NULL)
			return;
	ASSERT(found.timed_hashes == counted.timed_hashes);
	ASSERT(found.expires == counted.expires && found.expire_ms == counted.expire_ms);
}
