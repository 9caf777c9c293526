/* app/sys/memory/purge.c - the lock stays held during madvise(). If a range left the set for that
 * time instead, a long request could fail, and the set would write a node into a purged page. */
#include "app/sys/memory/purge.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <rte_common.h>

#define WINDOWS_PER_STEP 4096u /* whose notes are read */
#define RANGES_PER_STEP  8u
#define SPLIT_SHARE      8u /* of a hugepage must be free before it is split */
/* Each may add two to the process's mappings, of which Linux allows 65530 by default. */
#define SMALL_WINDOWS_MAX 8192u

struct purge_window {
	bool has_changed; /* since the last pass */
	bool is_small;
	uint8_t passes; /* that have found it changed since it was last purged */
};

/* NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): a process has one pass */
static struct {
	struct purge *first, *current;
} sets;
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

static size_t
window_of(const struct purge *p, const void *at)
{
	return RTE_PTR_DIFF(at, p->base) / PURGE_WINDOW;
}

bool
purge_open(struct purge *purge, void *at, size_t size)
{
	purge->base = RTE_PTR_ALIGN_FLOOR(at, PURGE_WINDOW);
	purge->windows =
		calloc(window_of(purge, RTE_PTR_ADD(at, size)) + 1, sizeof(*purge->windows));
	if (purge->windows == NULL)
		return false;
	purge->next = sets.first;
	sets.first = purge;
	return true;
}

/* The page behind the range counts too, because it may have gained or lost a node of the set. */
void
purge_note(struct purge *purge, const void *at, size_t size)
{
	if (purge->windows == NULL)
		return;
	size_t end = window_of(purge, RTE_PTR_ADD(at, size)) + 1;
	for (size_t i = window_of(purge, at); i < end; i++)
		purge->windows[i].has_changed = true;
	purge->noted_end = RTE_MAX(purge->noted_end, end);
}

static bool
becomes_due(struct purge_window *w)
{
	bool is_due = w->has_changed ? ++w->passes == PURGE_PASSES_MAX : w->passes > 0;
	w->has_changed = false;
	if (is_due)
		w->passes = 0;
	return is_due;
}

/* The kernel would otherwise fill the holes of a window again, to make a hugepage of it. */
static void
set_small(struct purge *p, uint8_t *window, bool is_small)
{
	struct purge_window *w = &p->windows[window_of(p, window)];
	if (w->is_small == is_small || (is_small && p->small_windows == SMALL_WINDOWS_MAX) ||
	    madvise(window, PURGE_WINDOW, is_small ? MADV_NOHUGEPAGE : MADV_HUGEPAGE) < 0)
		return;
	w->is_small = is_small;
	p->small_windows = is_small ? p->small_windows + 1 : p->small_windows - 1;
}

static void
begin_window(struct purge *p, uint8_t *window)
{
	if (p->kind == PURGE_HUGE) {
		size_t size, bytes = extents_bytes_at(p->free, window, PURGE_WINDOW);
		bool is_full = bytes < PURGE_WINDOW / SPLIT_SHARE;
		bool is_empty =
			bytes == PURGE_WINDOW && extents_from(p->free, window, &size) != window;
		set_small(p, window, !is_full && !is_empty);
		if (is_full)
			return;
	}
	p->from = window;
	p->to = window + PURGE_WINDOW;
}

static void
find_window(struct purge *p)
{
	for (unsigned i = 0; i < WINDOWS_PER_STEP && p->pass_at < p->noted_end; i++) {
		size_t index = p->pass_at++;
		if (becomes_due(&p->windows[index])) {
			begin_window(p, p->base + index * PURGE_WINDOW);
			return;
		}
	}
}

static void
purge_range(struct purge *p)
{
	size_t size, page = (size_t)getpagesize();
	uint8_t *range = extents_from(p->free, p->from, &size);
	if (range == NULL) {
		p->from = p->to;
		return;
	}
	uint8_t *from = RTE_MAX(p->from, range + EXTENT_PAGE);
	p->from = RTE_MIN(p->to, range + size);
	from = RTE_PTR_ALIGN_CEIL(from, page);
	uint8_t *to = RTE_PTR_ALIGN_FLOOR(p->from, page);
	if (from < to)
		madvise(from, (size_t)(to - from),
			p->kind == PURGE_SHARED ? MADV_REMOVE : MADV_DONTNEED);
}

/* Returns false if the pass has nothing left to do in this set. */
static bool
step_in(struct purge *p)
{
	pthread_mutex_lock(p->lock);
	if (p->from == p->to)
		find_window(p);
	bool goes_on = p->from != p->to || p->pass_at < p->noted_end;
	for (unsigned i = 0; i < RANGES_PER_STEP && p->from != p->to; i++)
		purge_range(p);
	pthread_mutex_unlock(p->lock);
	return goes_on;
}

bool
purge_step(void)
{
	struct purge *p = sets.current != NULL ? sets.current : sets.first;
	for (; p != NULL && !step_in(p); p = p->next)
		p->pass_at = 0;
	sets.current = p;
	return p != NULL;
}
