/* tests/unit/app/db/store/test_blob.c - counted references, and the libc allocator's own count. */
#include "app/db/store/blob.h"

#include <string.h>

#include "app/db/store/stream.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

START_TEST(the_last_reference_gives_the_memory_back)
{
	struct allocator a;
	allocator_init_libc(&a);
	struct blob *blob = blob_create(&a, 5000);
	ck_assert_ptr_nonnull(blob);
	memset(blob->bytes, 'x', blob->len);
	ck_assert_uint_eq(a.used, sizeof(struct blob) + 5000);
	ck_assert_ptr_eq(blob_ref(blob), blob);
	blob_release(&a, blob);
	ck_assert_uint_eq(blob->references, 1);
	ck_assert_uint_eq(blob->bytes[4999], 'x');
	blob_release(&a, blob);
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

START_TEST(a_refusal_is_null_and_counts_nothing)
{
	struct limited l;
	limited_init(&l);
	l.refuse_all = true;
	ck_assert_ptr_null(blob_create(&l.table, 10));
	ck_assert_uint_eq(l.table.used, 0);
}
END_TEST

START_TEST(the_libc_allocator_counts_what_is_out)
{
	struct allocator a;
	allocator_init_libc(&a);
	void *at = a.resize(&a, NULL, 0, 10);
	ck_assert_uint_eq(a.used, 10);
	at = a.resize(&a, at, 10, 100);
	ck_assert_uint_eq(a.used, 100);
	at = a.resize(&a, at, 100, 7);
	ck_assert_uint_eq(a.used, a.usable(&a, 7));
	a.release(&a, at, 7);
	a.release(&a, NULL, 7);
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

/* jemalloc has four size classes for each doubling, at least 16 bytes apart. */
static size_t
usable_in_classes(const struct allocator *a, size_t size)
{
	size_t step = 16;
	(void)a;
	while (8 * step < size)
		step *= 2;
	return (size + step - 1) / step * step;
}

static void *
move_always(struct allocator *a, void *at, size_t size)
{
	void *moved = memcpy(malloc(size), at, size);
	(void)a;
	free(at);
	return moved;
}

START_TEST(a_header_does_not_push_a_compact_blob_into_the_next_class)
{
	static const uint8_t bytes[4096] = {1, 2, 3};
	struct limited l;
	limited_init(&l);
	l.table.usable = usable_in_classes;
	for (unsigned nth = 1; nth <= 2; nth++) {
		l.refuse_in = nth;
		ck_assert_ptr_null(blob_create_compact(&l.table, (struct span){bytes, 4090}));
	}
	for (size_t len = 4000; len <= sizeof(bytes); len++) {
		struct blob *blob = blob_create_compact(&l.table, (struct span){bytes, len});
		ck_assert_uint_eq(blob_memory(&l.table, blob), len <= 4080 ? 4096 : 4096 + 32);
		ck_assert_mem_eq(blob_bytes(blob), bytes, len);
		blob_release(&l.table, blob);
	}
	ck_assert_uint_eq(l.table.used, 0);
}
END_TEST

#define ENTRIES 500u

/* Some of these value lengths end the nodes within 16 bytes of 4 KB. */
START_TEST(detached_nodes_of_a_stream_are_copied_moved_and_edited)
{
	static const struct collection_rules rules = {.stream_node_bytes = 4096};
	static const uint8_t value[80];
	struct limited l;
	struct allocator *a = &l.table;
	struct tree_cursor at;
	unsigned detached = 0;
	limited_init(&l);
	a->usable = usable_in_classes;
	a->move = move_always;
	for (size_t len = 55; len < sizeof(value); len++) {
		struct span words[] = {SPAN("field"), {value, len}};
		struct collection *c = collection_create(a, VALUE_STREAM);
		for (uint64_t n = 1; n <= ENTRIES; n++)
			ck_assert(stream_add(a, &rules, stream_of(c), (struct stream_id){n, 0},
					     &(struct stream_fields){words, 1}));
		tree_seek(&c->items, 0, &at);
		detached += tree_item(&at).value_blob->room == BLOB_DETACHED;
		ck_assert(collection_move_some(a, &c, &(uint64_t){0}, &(unsigned){ENTRIES}));
		struct collection *copy = collection_copy(a, c), *ref = collection_ref(a, c);
		for (uint64_t n = 1; n <= ENTRIES; n += 2)
			ck_assert(stream_delete(a, stream_of(n < ENTRIES / 2 ? c : copy),
						(struct stream_id){n, 0}) == PUT_OLD);
		struct collection *all[] = {c, copy, ref};
		for (unsigned i = 0; i < 3; i++) {
			collection_check(all[i]);
			ck_assert_uint_eq(stream_count(stream_of(all[i]), (struct stream_id){0, 0},
						       STREAM_ID_MAX, UINT64_MAX),
					  all[i] == ref ? ENTRIES : ENTRIES - ENTRIES / 4);
			collection_destroy(a, all[i]);
		}
	}
	ck_assert_uint_gt(detached, 0);
	ck_assert_uint_eq(a->used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("blob", a_header_does_not_push_a_compact_blob_into_the_next_class,
			 detached_nodes_of_a_stream_are_copied_moved_and_edited,
			 the_last_reference_gives_the_memory_back,
			 a_refusal_is_null_and_counts_nothing,
			 the_libc_allocator_counts_what_is_out);
}
