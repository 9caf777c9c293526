/* tests/unit/app/store/test_key_lock.c - promises D1, D2: what was added is held, in however
 * many sets, until its set is freed. */
#include "app/store/key_lock.h"

#include "proto/base/prng.h"
#include "tests/unit/app/store/limited.h"
#include "tests/unit/runner.h"

#define KEYS 500

START_TEST(what_was_added_is_locked_and_nothing_else)
{
	struct allocator a;
	struct prng prng;
	allocator_init_libc(&a);
	for (unsigned room = 1; room <= KEYS; room += 7) {
		uint64_t added[KEYS];
		struct key_lock *key_lock = key_lock_create(&a, room);
		ck_assert_ptr_nonnull(key_lock);
		prng_seed(&prng, room);
		for (unsigned i = 0; i < room; i++) {
			added[i] = prng_next(&prng) & ~1ull; /* even */
			key_lock_add(key_lock, added[i]);
		}
		for (unsigned i = 0; i < room; i++) {
			ck_assert(key_lock_has(key_lock, added[i]));
			ck_assert(!key_lock_has(key_lock, prng_next(&prng) | 3ull));
		}
		key_lock_free(&a, key_lock);
	}
	key_lock_free(&a, NULL);
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

START_TEST(hashes_that_share_a_place_are_told_apart)
{
	struct allocator a;
	allocator_init_libc(&a);
	struct key_lock *key_lock = key_lock_create(&a, 4);
	for (uint64_t i = 0; i < 4; i++)
		key_lock_add(key_lock, i << 32 | 7); /* all begin at the last place */
	key_lock_add(key_lock, 7);                   /* twice is once */
	for (uint64_t i = 0; i < 4; i++)
		ck_assert(key_lock_has(key_lock, i << 32 | 7));
	ck_assert(!key_lock_has(key_lock, 4ull << 32 | 7));
	ck_assert(!key_lock_has(key_lock, 1));
	key_lock_add(key_lock, 0); /* stands for a free place inside */
	ck_assert(key_lock_has(key_lock, 0));
	key_lock_free(&a, key_lock);
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

START_TEST(a_list_holds_what_any_of_its_sets_holds)
{
	struct allocator a;
	struct key_lock_list key_locks = SLIST_HEAD_INITIALIZER(key_locks);
	allocator_init_libc(&a);
	ck_assert(!key_locks_have(&key_locks, 5));
	struct key_lock *one = key_lock_create(&a, 1), *two = key_lock_create(&a, 1);
	key_lock_add(one, 5);
	key_lock_add(two, 6);
	SLIST_INSERT_HEAD(&key_locks, one, link);
	SLIST_INSERT_HEAD(&key_locks, two, link);
	ck_assert(key_locks_have(&key_locks, 5) && key_locks_have(&key_locks, 6) &&
		  !key_locks_have(&key_locks, 9));
	SLIST_REMOVE(&key_locks, one, key_lock, link);
	ck_assert(!key_locks_have(&key_locks, 5) && key_locks_have(&key_locks, 6));
	key_lock_free(&a, one);
	key_lock_free(&a, two);
}
END_TEST

START_TEST(no_memory_is_told)
{
	struct limited memory;
	limited_init(&memory);
	memory.refuse_all = true;
	ck_assert_ptr_null(key_lock_create(&memory.table, 10));
}
END_TEST

int
main(void)
{
	return RUN_CASES("key_lock", what_was_added_is_locked_and_nothing_else,
			 hashes_that_share_a_place_are_told_apart,
			 a_list_holds_what_any_of_its_sets_holds, no_memory_is_told);
}
