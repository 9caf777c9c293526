/* app/db/config/save_points.h - the directive save: after how long, and how many changes, a file is
 * due. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define SAVE_POINTS_MAX 16

struct save_point {
	uint32_t seconds, changes;
};

struct save_points {
	struct save_point at[SAVE_POINTS_MAX];
	uint32_t count; /* 0: no automatic saves */
	bool given;     /* true: the next line adds to these; false: it replaces them */
};

/* Parses "3600 1 300 100", or "" for none. On bad syntax or with more than SAVE_POINTS_MAX points
 * it returns false and changes nothing. */
bool save_points_set(struct save_points *points, const char *text);
/* Writes the points as the directive has them, cut to size bytes with the terminating zero. */
void save_points_text(const struct save_points *points, char *at, size_t size);
/* Returns the first of points with fewer seconds, and no more changes, than there were since the
 * last save, or NULL. */
const struct save_point *save_points_due(const struct save_points *points, uint64_t seconds,
					 uint64_t changes);
