/* tests/unit/app/sys/memory/test_purge.c - which pages go back to the kernel, and when. A page that
 * has gone reads as zeros. */
#include "app/sys/memory/purge.h"

#include <string.h>
#include <sys/mman.h>

#include "tests/unit/runner.h"

#define PIECE  ((size_t)128 << 10) /* at least two pages on any machine */
#define PIECES (3 * PURGE_WINDOW / PIECE)

struct region {
	struct purge purge;
	struct extents free;
	pthread_mutex_t lock;
	uint8_t *at;
};

static void
open_region(struct region *r, enum purge_kind kind)
{
	uint8_t *at =
		mmap(NULL, PIECES * PIECE + PURGE_WINDOW, PROT_READ | PROT_WRITE,
		     (kind == PURGE_SHARED ? MAP_SHARED : MAP_PRIVATE) | MAP_ANONYMOUS, -1, 0);
	ck_assert_ptr_ne(at, MAP_FAILED);
	r->at = at + (-(uintptr_t)at & (PURGE_WINDOW - 1));
	memset(r->at, 1, PIECES * PIECE);
	pthread_mutex_init(&r->lock, NULL);
	r->purge = (struct purge){.kind = kind, .free = &r->free, .lock = &r->lock};
	ck_assert(purge_open(&r->purge, r->at, PIECES * PIECE));
}

static void
give(struct region *r, size_t piece)
{
	extents_give(&r->free, r->at + piece * PIECE, PIECE);
	purge_note(&r->purge, r->at + piece * PIECE, PIECE);
}

static bool
is_purged(const struct region *r, size_t piece)
{
	return r->at[(piece + 1) * PIECE - 1] == 0;
}

static void
pass(unsigned count)
{
	while (count > 0)
		count -= !purge_step();
}

START_TEST(free_pages_go_after_a_quiet_pass_and_all_others_stay)
{
	static struct region regions[PURGE_HUGE + 1];
	for (enum purge_kind kind = PURGE_PRIVATE; kind <= PURGE_HUGE; kind++) {
		struct region *r = &regions[kind];
		open_region(r, kind);
		for (size_t i = 0; i < PIECES; i++)
			if (i % 6 != 0)
				give(r, i);
		pass(1);
		ck_assert(!is_purged(r, 1));
		pass(1);
		for (size_t i = 0; i < PIECES; i++)
			ck_assert(i % 6 != 0 ? is_purged(r, i)
					     : memchr(r->at + i * PIECE, 0, PIECE) == NULL);
		for (size_t i = 1; i < PIECES; i += 6)
			ck_assert_ptr_eq(extents_take(&r->free, 5 * PIECE, EXTENT_PAGE),
					 r->at + i * PIECE);
	}
}
END_TEST

START_TEST(a_window_that_keeps_changing_is_purged_late)
{
	static struct region r;
	open_region(&r, PURGE_PRIVATE);
	give(&r, 1);
	for (unsigned i = 0; i < PURGE_PASSES_MAX; i++) {
		ck_assert(!is_purged(&r, 1));
		purge_note(&r.purge, r.at, PIECE);
		pass(1);
	}
	ck_assert(is_purged(&r, 1));
}
END_TEST

START_TEST(a_nearly_full_hugepage_is_not_split)
{
	static struct region r;
	open_region(&r, PURGE_HUGE);
	give(&r, 1);
	pass(2);
	ck_assert(!is_purged(&r, 1));
	give(&r, 3);
	pass(2);
	ck_assert(is_purged(&r, 1) && is_purged(&r, 3));
}
END_TEST

int
main(void)
{
	return RUN_CASES("purge", free_pages_go_after_a_quiet_pass_and_all_others_stay,
			 a_window_that_keeps_changing_is_purged_late,
			 a_nearly_full_hugepage_is_not_split);
}
