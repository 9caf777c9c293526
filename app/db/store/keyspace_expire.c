/* app/db/store/keyspace_expire.c - deletes expired keys and fields: visits the slots that are due
 * (slot_expiry.h), some buckets a step.
 *
 * A pass over all due slots takes seconds if millions of keys have a TTL. Expired keys are spread
 * over the slots, so a pass that finds many hurries. Expired fields may all be in one hash. So
 * slots with due fields have a pass of their own, which gets up to half of the steps, and a visit
 * stays at a hash until its expired fields are deleted. */
#include "app/db/store/keyspace_internal.h"

#include "proto/base/elapsed.h"

/* An entry costs a cache miss, so those of the next buckets are prefetched while one bucket is
 * visited. */
#define BUCKETS_AHEAD    3u
#define BUCKETS_TOGETHER 16u /* are prefetched themselves */
/* Approximate number of keys and fields that one step deletes, since deleting takes longer than
 * visiting. */
#define DELETIONS_PER_STEP 64u

/* The visit of a bucket and its chain. */
struct bucket_visit {
	struct bucket *first;
	uint64_t from_ms, now_ms; /* nothing in it is due before from_ms */
	uint64_t due_ms;          /* the earliest time of the entries that stay */
	unsigned kept;            /* those entries; the next one has this number in the chain */
	unsigned skipped;         /* of those, how many were not read because of their stamps */
	uint64_t fields_due_ms;   /* the earliest time of the fields that stay */
};

/* Skips the entries whose stamps show that they are not due. Returns the next other one, or NULL.
 * A deletion may have freed a bucket of the chain, so each call begins at the first. */
static ALWAYS_INLINE struct entry *
next_due_entry(struct bucket_visit *v, struct place *place)
{
	struct bucket *parent = NULL;
	unsigned before = 0;
	for (struct bucket *b = v->first; b != NULL; parent = b, b = next_in_chain(b)) {
		unsigned count = entries_in(b);
		for (unsigned i = v->kept - before; i < count; i++, v->kept++, v->skipped++) {
			uint64_t stamp_ms = link_due_ms(b->at[i], v->from_ms);
			if (stamp_ms <= v->now_ms) {
				*place = (struct place){b, parent, i};
				return entry_at(b, i);
			}
			v->due_ms = sooner(v->due_ms, stamp_ms);
		}
		before += count;
	}
	return NULL;
}

static void
note_fields_due(struct keyspace *ks, uint32_t slot, uint64_t at_ms)
{
	struct slot_expiry *fields = &ks->shared->field_expiry;
	if (at_ms < slot_expiry_of_slot(fields, slot))
		slot_expiry_lower(fields, ks->index, slot, at_ms);
}

void
keyspace_note_fields(struct keyspace *ks, const struct key *key, struct entry *entry,
		     uint64_t due_ms)
{
	bool timed = due_ms != EXPIRY_NEVER;
	ks->figures->sums.timed_hashes += timed;
	ks->figures->sums.timed_hashes -= (entry->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
	entry->flags &= (uint8_t)~ENTRY_HAS_TIMED_FIELDS;
	entry->flags |= timed ? ENTRY_HAS_TIMED_FIELDS : 0;
	note_key_due(ks, key, due_ms);
	note_fields_due(ks, key->slot, due_ms);
}

/* Expires fields of a hash. Returns true if it lost its last field and was deleted. */
static bool
expire_fields(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place,
	      struct bucket_visit *v)
{
	struct key key = key_of(ks, slot, e);
	uint64_t next_ms = ks->watch->fields_due(ks->watch->owner, &key, e, v->now_ms);
	if (next_ms == FIELDS_GONE) {
		about_to_change(ks, &key);
		delete_at(ks, slot, e, place);
		return true;
	}
	keyspace_note_fields(ks, &key, e, next_ms);
	v->fields_due_ms = sooner(v->fields_due_ms, next_ms);
	return false;
}

/* Returns false if the bucket needs another step. Fields that have expired since the visit began
 * need none, so that a busy hash cannot hold it up for ever. */
static bool
visit_bucket(struct keyspace *ks, uint16_t slot, uint32_t index, uint64_t now_ms)
{
	const struct table *t = table_of(ks, slot);
	struct place place;
	struct entry *e;
	/* A write may have added an earlier time since the visit began. */
	uint64_t from_ms = sooner(ks->visit_due_ms, slot_expiry_of_slot(&ks->shared->expiry, slot));
	struct bucket_visit v = {bucket_at(t, index), from_ms, now_ms, EXPIRY_NEVER,
				 .fields_due_ms = EXPIRY_NEVER};
	/* The last entry of the chain takes the place of a deleted one, so that place is looked at
	 * again. A table that loses its last entry has no buckets any more. */
	while (t->count > 0 && (e = next_due_entry(&v, &place)) != NULL) {
		ks->counters.work++;
		if (entry_has_expired(e, now_ms)) {
			delete_expired(ks, slot, e, &place);
			continue;
		}
		if (e->flags & ENTRY_HAS_EXPIRE) {
			v.due_ms = sooner(v.due_ms, entry_expire_ms(e));
			place.bucket->at[place.index] = link_to(ks, e);
			ks->counters.not_yet++;
		}
		if ((e->flags & ENTRY_HAS_TIMED_FIELDS) == 0 ||
		    !expire_fields(ks, slot, e, &place, &v))
			v.kept++;
	}
	ks->counters.work += v.skipped;
	ks->counters.not_yet += v.skipped;
	if (t->count == 0)
		return true;
	note_due(ks, slot, v.due_ms);
	note_due_in_bucket(t, index, v.due_ms);
	return v.fields_due_ms > sooner(ks->visit_began_ms, now_ms);
}

static void
prefetch_entries(const struct keyspace *ks, const struct table *t, uint32_t bucket, uint64_t now_ms)
{
	if (bucket >= used_buckets(t))
		return;
	const struct bucket *b = bucket_at(t, bucket);
	for (unsigned i = 0, count = entries_in(b); i < count; i++)
		if (link_due_ms(b->at[i], ks->visit_due_ms) <= now_ms)
			prefetch_line(entry_at(b, i));
	if (b->count == BUCKET_CHAINED)
		prefetch_line(next_in_chain(b));
}

/* A table is too short for the hardware prefetcher. */
static void
prefetch_buckets(const struct table *t, uint32_t first)
{
	for (uint32_t i = first; i < first + BUCKETS_TOGETHER && i < used_buckets(t); i++)
		prefetch_line(bucket_at(t, i));
}

/* Visits the table's next bucket, or skips the segment that begins there. A segment's time rises
 * only at its last bucket, so a visit may be given up anywhere. */
static void
visit_next(struct keyspace *ks, const struct table *t, uint64_t now_ms)
{
	uint32_t index = ks->visit_bucket, count = t->count;
	struct segment *s = segment_of(t, index);
	if (s != NULL && index % ARRAY_MAX == 0) {
		if (s->due_ms > now_ms) {
			note_due(ks, ks->visit_slot, s->due_ms);
			if (ks->visit_had_fields) /* they may be in this segment */
				note_fields_due(ks, ks->visit_slot, s->due_ms);
			ks->visit_bucket += ARRAY_MAX;
			return;
		}
		s->next_due_ms = EXPIRY_NEVER;
	}
	if (index % BUCKETS_TOGETHER == 0)
		prefetch_buckets(t, index + BUCKETS_AHEAD + 1);
	prefetch_entries(ks, t, index + BUCKETS_AHEAD, now_ms);
	if (visit_bucket(ks, (uint16_t)ks->visit_slot, index, now_ms)) {
		uint32_t next = ++ks->visit_bucket;
		if (s != NULL && t->count > 0 && (next % ARRAY_MAX == 0 || next == used_buckets(t)))
			s->due_ms = s->next_due_ms;
	}
	table_shrink(ks, (uint16_t)ks->visit_slot, count - t->count);
}

/* Moves the visit on to the next database, or ends it after the last one. */
static void
leave_table(struct keyspace *ks)
{
	ks->visit_db = keyspace_next_database(ks, ks->visit_db);
	ks->visit_bucket = 0;
	ks->visiting = ks->visit_db != DATABASE_NONE;
}

/* Most tables have too few buckets for prefetch_entries(). So the first buckets of database 0 are
 * prefetched for the due slots among several neighbours at once. */
static void
prefetch_slots(struct keyspace *ks, uint64_t now_ms)
{
	struct piece pieces[PIECES_AHEAD];
	uint32_t end = (ks->visit_slot / PIECES_AHEAD + 1) * PIECES_AHEAD;
	size_t count = 0;
	if (end == ks->visit_prefetched)
		return;
	for (uint32_t slot = ks->visit_slot; slot < end; slot++)
		if (slot_expiry_of_slot(&ks->shared->expiry, slot) <= now_ms)
			pieces[count++] = (struct piece){.slot = (uint16_t)slot, .step = 1};
	ks->visit_prefetched = end;
	keyspace_select(ks, 0);
	for (uint32_t slot = end; slot < end + PIECES_AHEAD && slot < SLOT_COUNT; slot++)
		prefetch_line(&ks->database->tables[slot]);
	pieces_prefetch(ks, pieces, count, now_ms);
}

/* Returns the slot for the next visit, or SLOT_COUNT if none is due. */
static uint32_t
choose_slot(struct keyspace *ks, uint64_t now_ms)
{
	const struct shared_keys *shared = ks->shared;
	uint32_t slot = SLOT_COUNT;
	if (ks->fields_lead == 0)
		slot = slot_expiry_find(&shared->field_expiry, ks->index, ks->last_field_slot + 1,
					now_ms);
	ks->visit_is_for_fields = slot != SLOT_COUNT;
	if (ks->visit_is_for_fields)
		return ks->last_field_slot = slot;
	return ks->last_key_slot =
		       slot_expiry_find(&shared->expiry, ks->index, ks->last_key_slot + 1, now_ms);
}

static void
begin_visit(struct keyspace *ks, uint64_t now_ms)
{
	struct shared_keys *shared = ks->shared;
	uint32_t slot = ks->visit_slot;
	if (!ks->visit_is_for_fields)
		prefetch_slots(ks, now_ms);
	ks->visit_due_ms = slot_expiry_of_slot(&shared->expiry, slot);
	slot_expiry_begin(&shared->expiry, slot, now_ms);
	ks->visit_had_fields = slot_expiry_of_slot(&shared->field_expiry, slot) != EXPIRY_NEVER;
	if (ks->visit_had_fields)
		slot_expiry_begin(&shared->field_expiry, slot, now_ms);
	ks->visit_began_ms = now_ms;
	ks->visiting = true;
	ks->visit_db = ks->visit_bucket = 0;
}

/* Visits up to *buckets buckets of the slot, which is locked, in one database after another. */
static void
visit_slot(struct keyspace *ks, unsigned *buckets, uint64_t changes_max, uint64_t now_ms)
{
	if (!ks->visiting)
		begin_visit(ks, now_ms);
	if (ks->shared->spared[ks->visit_slot]) {
		ks->shared->visit_skipped[ks->visit_slot] = true;
		ks->visiting = false;
		--*buckets;
	}
	while (ks->visiting && *buckets > 0 && ks->counters.changes < changes_max) {
		--*buckets;
		ks->counters.work++;
		if (ks->visit_is_for_fields)
			ks->fields_lead++;
		else if (ks->fields_lead > 0)
			ks->fields_lead--;
		keyspace_select(ks, ks->visit_db);
		const struct table *t = table_of(ks, ks->visit_slot);
		if (t->count == 0 || ks->visit_bucket >= used_buckets(t)) {
			leave_table(ks);
			continue;
		}
		visit_next(ks, t, now_ms);
	}
}

enum step_result
keyspace_expire_some(struct keyspace *ks, unsigned buckets, uint64_t now_ms)
{
	uint64_t changes_max = ks->counters.changes + DELETIONS_PER_STEP;
	if (ks->keep_expired)
		return STEP_DONE;
	ks->expired_at_ms = now_ms;
	while (buckets > 0 && ks->counters.changes < changes_max) {
		uint32_t held = ks->held_count;
		uint64_t changes = ks->counters.changes;
		if (!ks->visiting)
			ks->visit_slot = choose_slot(ks, now_ms);
		if (ks->visit_slot == SLOT_COUNT)
			return STEP_DONE;
		if (!keyspace_lock(ks, ks->visit_slot, LOCK_SPINS))
			return STEP_BUSY;
		visit_slot(ks, &buckets, changes_max, now_ms);
		if (ks->counters.changes == changes)
			keyspace_unlock(ks, held);
	}
	return keyspace_next_due(ks) <= now_ms ? STEP_MORE : STEP_DONE;
}

uint64_t
keyspace_next_due(const struct keyspace *ks)
{
	if (ks->keep_expired)
		return EXPIRY_NEVER;
	return ks->visiting ? 0 : slot_expiry_of_share(&ks->shared->expiry, ks->index);
}

bool
keyspace_advanced_expiry(struct keyspace *ks)
{
	bool advanced = ks->advanced_expiry;
	ks->advanced_expiry = false;
	return advanced;
}

uint64_t
expiry_average_ttl(const struct keyspace_sums *sums, uint64_t now_ms)
{
	bool any = (int64_t)sums->expires > 0 && (__int128)sums->expire_ms > 0;
	uint64_t average_ms = any ? (uint64_t)(sums->expire_ms / sums->expires) : 0;
	return average_ms > now_ms ? average_ms - now_ms : 0;
}
