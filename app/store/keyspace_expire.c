/* app/store/keyspace_expire.c - deletes expired keys and fields: visits the slots that are due
 * (slot_expiry.h), some buckets a step. */
#include "app/store/keyspace_internal.h"

/* An entry costs a cache miss, so those of the next buckets are prefetched while one bucket is
 * visited. */
#define BUCKETS_AHEAD 3u
/* Approximate number of keys and fields that one step deletes, since deleting takes longer than
 * visiting. */
#define DELETIONS_PER_STEP 64u

/* Returns entry number n of a bucket and its chain; NULL behind the last one. */
static struct entry *
nth_entry(struct bucket *first, unsigned n, struct place *place)
{
	struct bucket *parent = NULL;
	for (struct bucket *b = first; b != NULL; parent = b, b = next_in_chain(b)) {
		if (n < entries_in(b)) {
			*place = (struct place){b, parent, n};
			return b->at[n];
		}
		n -= entries_in(b);
	}
	return NULL;
}

void
keyspace_note_fields(struct keyspace *ks, const struct key *key, struct entry *entry,
		     uint64_t due_ms)
{
	bool timed = due_ms != EXPIRY_NEVER;
	ks->timed_hashes += timed;
	ks->timed_hashes -= (entry->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
	entry->flags &= (uint8_t)~ENTRY_HAS_TIMED_FIELDS;
	entry->flags |= timed ? ENTRY_HAS_TIMED_FIELDS : 0;
	slot_expiry_note(&ks->expiry, key->slot, due_ms);
}

/* Expires fields of a hash. Returns true if it lost its last field and was deleted. */
static bool
expire_fields(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place,
	      uint64_t now_ms)
{
	struct span name = entry_key(e);
	struct key key = {name.at, (uint32_t)name.len, slot, hash_of(ks, e)};
	uint64_t next_ms = ks->watch->fields_due(ks->watch->owner, &key, e, now_ms);
	if (next_ms == FIELDS_GONE) {
		about_to_change(ks, &key);
		delete_at(ks, slot, e, place);
		return true;
	}
	keyspace_note_fields(ks, &key, e, next_ms);
	return false;
}

static void
visit_bucket(struct keyspace *ks, uint16_t slot, struct bucket *first, uint64_t now_ms)
{
	const struct table *t = &ks->tables[slot];
	struct place place;
	struct entry *e;
	/* The last entry of the chain takes the place of a deleted one, so that place is looked at
	 * again. A table that loses its last entry has no buckets any more. */
	for (unsigned n = 0; t->count > 0 && (e = nth_entry(first, n, &place)) != NULL;) {
		if (entry_has_expired(e, now_ms)) {
			delete_expired(ks, slot, e, &place);
			continue;
		}
		if (e->flags & ENTRY_HAS_EXPIRE) {
			slot_expiry_note(&ks->expiry, slot, entry_expire_ms(e));
			ks->counters.not_yet++;
		}
		if ((e->flags & ENTRY_HAS_TIMED_FIELDS) == 0 ||
		    !expire_fields(ks, slot, e, &place, now_ms))
			n++;
	}
}

static void
prefetch_entries(const struct table *t, uint32_t bucket)
{
	if (bucket >= used_buckets(t))
		return;
	const struct bucket *b = bucket_at(t, bucket);
	for (unsigned i = 0; i < entries_in(b); i++)
		__builtin_prefetch(b->at[i]);
}

bool
keyspace_expire_some(struct keyspace *ks, unsigned buckets, uint64_t now_ms)
{
	struct slot_expiry *x = &ks->expiry;
	uint64_t changes_max = ks->counters.changes + DELETIONS_PER_STEP;
	if (ks->keep_expired)
		return false;
	for (; buckets > 0 && ks->counters.changes < changes_max; buckets--) {
		if (x->visited == SLOT_COUNT) {
			if (!slot_expiry_begin(x, now_ms))
				return false;
			ks->visit_bucket = 0;
		}
		const struct table *t = &ks->tables[x->visited];
		if (t->count == 0 || ks->visit_bucket >= used_buckets(t)) {
			slot_expiry_end(x);
			continue;
		}
		prefetch_entries(t, ks->visit_bucket + BUCKETS_AHEAD);
		visit_bucket(ks, (uint16_t)x->visited, bucket_at(t, ks->visit_bucket++), now_ms);
	}
	return x->visited < SLOT_COUNT || x->first_ms <= now_ms;
}

uint64_t
keyspace_next_due(const struct keyspace *ks)
{
	if (ks->keep_expired)
		return EXPIRY_NEVER;
	return ks->expiry.visited < SLOT_COUNT ? 0 : ks->expiry.first_ms;
}

void
keyspace_add_expiry(const struct keyspace *ks, struct expiry_sum *sum)
{
	sum->ms += ks->expire_sum;
	sum->keys += ks->expires;
}

uint64_t
expiry_average_ttl(const struct expiry_sum *sum, uint64_t now_ms)
{
	uint64_t average_ms = sum->keys > 0 ? (uint64_t)(sum->ms / sum->keys) : 0;
	return average_ms > now_ms ? average_ms - now_ms : 0;
}
