/* tests/unit/app/db/store/test_keyspace_views.c - one keyspace through three views, which one
 * thread uses in turn: locks (keyspace_lock.h), sums, shares of expiry, and snapshots. */
#include <string.h>

#include "tests/unit/app/db/store/keys.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define VIEWS 3u
#define KEYS  2000u
#define SLOT  77u

static struct view {
	struct limited memory;
	struct keyspace *keys;
	struct keyspace_watch watch;
	unsigned taken;
} views[VIEWS];
static struct keyspace *a, *b, *c;
static unsigned times_taken[KEYS];

static void
take(void *owner, uint32_t db, const struct entry *e)
{
	(void)db;
	((struct view *)owner)->taken++;
	times_taken[number_of(e)]++;
	ck_assert(span_equal(entry_value(e), SPAN("old")));
}

static void
setup(void)
{
	memset(views, 0, sizeof(views));
	memset(times_taken, 0, sizeof(times_taken));
	for (struct view *v = views; v < views + VIEWS; v++) {
		limited_init(&v->memory);
		v->keys = v == views ? keyspace_create(&v->memory.table,
						       (const uint8_t *)"sixteen bytes ok", 1)
				     : keyspace_join(views[0].keys, &v->memory.table);
		v->watch = (struct keyspace_watch){.owner = v, .take = take};
		keyspace_set_watch(v->keys, &v->watch);
		/* keyspace_lock.h "No locks when alone". */
		ck_assert_int_eq(keyspace_needs_locks(views[0].keys), v != views);
	}
	a = views[0].keys;
	b = views[1].keys;
	c = views[2].keys;
}

static void
teardown(void)
{
	size_t used = 0;
	keyspace_set_exclusive(a, true);
	keyspace_check(a);
	for (unsigned i = 0; i < VIEWS; i++) {
		keyspace_destroy(views[i].keys);
		used += views[i].memory.table.used;
	}
	ck_assert_uint_eq(used, 0);
}

/* Sets key number n, or deletes it if value is NULL. Returns its slot. */
static uint16_t
put(struct keyspace *ks, uint32_t n, const char *value, uint64_t expire_ms)
{
	struct key key;
	char name[NAME_SIZE];
	key_for(ks, n, &key, name);
	ck_assert(keyspace_lock(ks, key.slot, 0));
	ck_assert(value == NULL ? keyspace_delete(ks, &key, 0)
				: keyspace_put(ks, &key, span_of(value), expire_ms) == KEY_OK);
	keyspace_unlock(ks, 0);
	return key.slot;
}

/* keyspace_lock.h "Short spins" */
START_TEST(a_slot_has_one_holder_and_the_last_locks_are_released_first)
{
	setup();
	ck_assert(keyspace_lock(b, SLOT, 0) && keyspace_lock(b, SLOT, 0));
	ck_assert(keyspace_lock(b, LOCK_ANY_KEY, 0));
	ck_assert_uint_eq(keyspace_locks_held(b), 2);
	ck_assert(!keyspace_lock(a, SLOT, LOCK_SPINS | LOCK_URGENT) && !keyspace_holds(a, SLOT));
	ck_assert_uint_eq(keyspace_holder(a, SLOT), 2);
	ck_assert(keyspace_lock(a, SLOT + 1, 0));
	keyspace_unlock(b, 1);
	ck_assert(keyspace_lock(c, LOCK_ANY_KEY, 0) && !keyspace_lock(c, SLOT, 0));
	keyspace_unlock(b, 0);
	ck_assert(keyspace_lock(c, SLOT, 0));
	teardown();
}
END_TEST

/* keyspace_lock.h "Wanted slots" */
START_TEST(a_wanted_slot_is_left_to_an_urgent_attempt)
{
	setup();
	ck_assert(keyspace_lock(a, SLOT, 0) && !keyspace_may_lock(b, SLOT, false));
	keyspace_unlock(a, 0);
	ck_assert(keyspace_lock(a, SLOT, LOCK_YIELDS) && !keyspace_may_lock(b, SLOT, true));
	keyspace_unlock(a, 0);
	ck_assert(!keyspace_lock(a, SLOT, LOCK_YIELDS | LOCK_SPINS));
	ck_assert(keyspace_lock(c, SLOT, 0)); /* it neither yields nor ends the mark */
	keyspace_unlock(c, 0);
	ck_assert(!keyspace_may_lock(c, SLOT, false) && keyspace_may_lock(c, SLOT, true));
	ck_assert(keyspace_lock(b, SLOT, LOCK_URGENT));
	keyspace_unlock(b, 0);
	ck_assert(keyspace_lock(a, SLOT, LOCK_YIELDS));
	teardown();
}
END_TEST

/* A script holds slots while it stops the others, and may flush then. See keyspace_lock.h
 * "No locks when alone". */
START_TEST(an_exclusive_keyspace_takes_no_locks_and_keeps_those_that_were_held)
{
	setup();
	for (uint32_t n = 0; n < KEYS; n++)
		put(b, n, "old", 0);
	uint16_t slot = put(a, 0, "old", 0);
	ck_assert(keyspace_lock(a, slot, 0));
	keyspace_set_exclusive(a, true);
	ck_assert(keyspace_lock(b, slot, 0) && keyspace_holds(c, SLOT));
	ck_assert_uint_eq(keyspace_locks_held(b), 0);
	keyspace_flush(a);
	keyspace_set_exclusive(a, false);
	ck_assert(keyspace_holds(a, slot) && !keyspace_lock(b, slot, 0));
	teardown();
}
END_TEST

START_TEST(figures_add_up_when_one_view_deletes_what_another_has_added)
{
	setup();
	size_t empty = keyspace_used(c);
	for (uint32_t n = 0; n < KEYS; n++)
		put(a, n, "old", 1000 + n % 2 * 1000);
	for (uint32_t n = 0; n < KEYS / 2; n++)
		put(b, n, NULL, 0);
	struct keyspace_sums sums = {0};
	for (unsigned i = 0; i < VIEWS; i++) {
		ck_assert_uint_eq(keyspace_count(views[i].keys), KEYS / 2);
		keyspace_add_sums(views[i].keys, 0, &sums);
	}
	ck_assert_uint_eq(sums.expires, KEYS / 2);
	ck_assert_uint_eq(expiry_average_ttl(&sums, 100), 1400);
	for (uint32_t n = KEYS / 2; n < KEYS; n++)
		put(c, n, NULL, 0);
	ck_assert_uint_eq(keyspace_used(b), empty);
	ck_assert(!keyspace_has_keys(b, false) && !keyspace_has_keys(b, true));
	teardown();
}
END_TEST

START_TEST(a_sample_locks_its_slot_and_avoids_busy_ones)
{
	struct prng prng;
	setup();
	prng_seed(&prng, 1);
	uint16_t slot = put(a, 0, "old", 0);
	ck_assert_ptr_nonnull(keyspace_sample(b, SAMPLE_ANY, &prng));
	ck_assert(keyspace_holds(b, slot));
	ck_assert_ptr_null(keyspace_sample(a, SAMPLE_ANY, &prng));
	ck_assert(keyspace_has_keys(a, false));
	teardown();
}
END_TEST

static enum step_result
expire(struct keyspace *ks, uint64_t now_ms)
{
	enum step_result result;
	do {
		result = keyspace_expire_some(ks, 10, now_ms);
		keyspace_unlock(ks, 0);
	} while (result == STEP_MORE);
	return result;
}

START_TEST(each_key_is_expired_by_one_view)
{
	uint64_t expired = 0;
	setup();
	for (uint32_t n = 0; n < KEYS; n++)
		put(a, n, "old", n < KEYS / 2 ? 500 : 900);
	for (unsigned i = 0; i < VIEWS; i++) {
		struct keyspace *ks = views[i].keys;
		ck_assert_uint_eq(keyspace_next_due(ks), 500);
		ck_assert_int_eq(expire(ks, 500), STEP_DONE);
		ck_assert_uint_eq(keyspace_next_due(ks), 900);
		ck_assert_uint_gt(keyspace_counters(ks)->expired, KEYS / 20);
		expired += keyspace_counters(ks)->expired;
	}
	ck_assert_uint_eq(expired, KEYS / 2);
	ck_assert_uint_eq(keyspace_count(a), KEYS / 2);
	teardown();
}
END_TEST

START_TEST(a_writer_wakes_the_view_in_charge_which_waits_for_a_busy_slot)
{
	setup();
	uint16_t slot = put(a, 0, "old", 0);
	unsigned share = slot / SLOTS_PER_GROUP % VIEWS;
	struct keyspace *own = views[share].keys, *writer = views[(share + 1) % VIEWS].keys;
	put(own, 0, "old", 700);
	put(writer, 2, "old", 800);
	ck_assert(!keyspace_advanced_expiry(own) && !keyspace_advanced_expiry(writer));
	put(writer, 4, "old", 600);
	ck_assert(keyspace_advanced_expiry(writer) && !keyspace_advanced_expiry(writer));
	ck_assert_uint_eq(keyspace_next_due(writer), EXPIRY_NEVER);
	ck_assert(keyspace_lock(writer, slot, 0));
	ck_assert_int_eq(expire(own, 600), STEP_BUSY);
	ck_assert_uint_eq(keyspace_next_due(own), 600);
	keyspace_unlock(writer, 0);
	ck_assert_int_eq(keyspace_expire_some(own, 10, 600), STEP_DONE);
	ck_assert(keyspace_holds(own, slot)); /* it has deleted a key */
	ck_assert_uint_eq(keyspace_count(own), 2);
	teardown();
}
END_TEST

static void
fill_and_guard(void)
{
	setup();
	for (uint32_t n = 0; n < KEYS; n++)
		put(a, n, "old", 0);
	keyspace_set_exclusive(a, true);
	ck_assert(keyspace_guard(a, NULL));
	keyspace_set_exclusive(a, false);
}

static enum step_result
walk(struct keyspace *ks)
{
	enum step_result result;
	do {
		result = keyspace_take_next(ks);
		keyspace_unlock(ks, 0);
	} while (result == STEP_MORE);
	return result;
}

static void
finish_snapshot(void)
{
	for (unsigned i = 0; i < VIEWS; i++)
		ck_assert_int_eq(walk(views[i].keys), STEP_DONE);
	for (unsigned i = 0; i < VIEWS; i++) {
		ck_assert(keyspace_is_taken(views[i].keys));
		keyspace_unguard(views[i].keys);
	}
	for (uint32_t n = 0; n < KEYS; n++)
		ck_assert_msg(times_taken[n] == 1, "key %u: %u times", n, times_taken[n]);
}

START_TEST(a_writer_takes_into_its_own_view_even_after_its_walk)
{
	fill_and_guard();
	ck_assert_int_eq(walk(b), STEP_DONE);
	ck_assert(!keyspace_is_taken(b));
	for (uint32_t n = 0; n < KEYS; n++)
		put(b, n, n % 3 == 0 ? NULL : "new", 0);
	finish_snapshot();
	ck_assert_uint_eq(views[1].taken, KEYS);
	teardown();
}
END_TEST

START_TEST(a_walk_waits_at_a_busy_slot)
{
	fill_and_guard();
	uint16_t slot = put(a, 0, "new", 0);
	struct keyspace *walker = views[slot % VIEWS].keys,
			*holder = views[(slot + 1) % VIEWS].keys;
	ck_assert(keyspace_lock(holder, slot, 0));
	ck_assert_int_eq(walk(walker), STEP_BUSY);
	keyspace_unlock(holder, 0);
	finish_snapshot();
	teardown();
}
END_TEST

static void
flush_and_release(struct keyspace *ks)
{
	keyspace_set_exclusive(ks, true);
	keyspace_flush(ks);
	keyspace_set_exclusive(ks, false);
	while (!keyspace_release_some(ks, 100))
		;
}

START_TEST(flushed_keys_stay_until_all_views_have_taken_them)
{
	fill_and_guard();
	ck_assert_int_eq(walk(a), STEP_DONE);
	for (unsigned round = 0; round < 2; round++) {
		flush_and_release(b);
		for (uint32_t n = 0; n < KEYS; n++)
			put(c, n, "new", 0);
	}
	ck_assert_uint_gt(keyspace_kept(b), 0);
	ck_assert(!keyspace_others_release(a));
	finish_snapshot();
	ck_assert(!keyspace_release_some(b, 1) && keyspace_others_release(a));
	ck_assert_uint_eq(keyspace_kept(b), 0);
	teardown();
}
END_TEST

START_TEST(a_view_that_gives_up_holds_back_nobody_and_the_next_snapshot_is_whole)
{
	fill_and_guard();
	keyspace_unguard(b);
	ck_assert_int_eq(walk(a), STEP_DONE);
	ck_assert_int_eq(walk(c), STEP_DONE);
	ck_assert(keyspace_is_taken(a) && keyspace_is_taken(c));
	put(b, 0, "old", 0);
	ck_assert_uint_eq(views[1].taken, 0);
	memset(times_taken, 0, sizeof(times_taken));
	keyspace_set_exclusive(b, true);
	ck_assert(keyspace_guard(b, NULL)); /* the others have not ended the last one */
	keyspace_set_exclusive(b, false);
	finish_snapshot();
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"keyspace_views", a_slot_has_one_holder_and_the_last_locks_are_released_first,
		a_wanted_slot_is_left_to_an_urgent_attempt,
		an_exclusive_keyspace_takes_no_locks_and_keeps_those_that_were_held,
		figures_add_up_when_one_view_deletes_what_another_has_added,
		a_sample_locks_its_slot_and_avoids_busy_ones, each_key_is_expired_by_one_view,
		a_writer_wakes_the_view_in_charge_which_waits_for_a_busy_slot,
		a_writer_takes_into_its_own_view_even_after_its_walk, a_walk_waits_at_a_busy_slot,
		flushed_keys_stay_until_all_views_have_taken_them,
		a_view_that_gives_up_holds_back_nobody_and_the_next_snapshot_is_whole);
}
