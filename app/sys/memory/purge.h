/* app/sys/memory/purge.h - returns the pages of a set of free ranges (extents.h) to the kernel.
 *
 * The set's users only note what they take and give, which needs no system call. One other thread
 * passes over these notes in *windows*, which have the size of a transparent hugepage. It purges a
 * window that has not changed since the pass before, or has kept changing for PURGE_PASSES_MAX
 * passes. Purged pages stay readable. The first page of a range stays, since it holds the set's
 * nodes.
 */
#pragma once
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "app/sys/memory/extents.h"

#define PURGE_WINDOW     ((size_t)2 << 20)
#define PURGE_PASSES_MAX 10u

enum purge_kind {
	PURGE_PRIVATE,
	PURGE_SHARED,
	PURGE_HUGE, /* private, with MADV_HUGEPAGE: a nearly full window keeps its hugepage */
};

struct purge { /* all zero: nothing is purged */
	/* The caller sets these three. The lock guards the set and the notes. */
	enum purge_kind kind;
	struct extents *free;
	pthread_mutex_t *lock;

	uint8_t *base;
	struct purge_window *windows;
	size_t noted_end;       /* no window from this one on has ever changed */
	size_t pass_at;         /* the next window that the pass looks at */
	uint8_t *from, *to;     /* what is left of the window that is being purged */
	unsigned small_windows; /* that have been denied a hugepage */
	struct purge *next;
};

/* Purges a set that lies within size bytes at an address, until the process ends. Call it before
 * the first pass. Returns false if there is no memory. */
bool purge_open(struct purge *purge, void *at, size_t size);
/* Notes that a range has entered or left the set. The caller holds the lock. */
void purge_note(struct purge *purge, const void *at, size_t size);
/* Takes one step of a pass over all sets, which holds one lock and purges at most one window.
 * Returns false at the end of the pass. Always call it on the same thread. */
bool purge_step(void);
