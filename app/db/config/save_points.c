/* app/db/config/save_points.c - parses, formats and evaluates pairs of seconds and changes. */
#include "app/db/config/save_points.h"

#include <stdio.h>
#include <string.h>

#include "proto/base/number.h"

static bool
has_point(const struct save_points *points, struct save_point point)
{
	for (uint32_t i = 0; i < points->count; i++)
		if (points->at[i].seconds == point.seconds &&
		    points->at[i].changes == point.changes)
			return true;
	return false;
}

/* CONFIG REWRITE copies the points of included files into the main file, so a point that an earlier
 * line has given is not added again. */
bool
save_points_set(struct save_points *points, const char *text)
{
	struct save_points set = {0};
	if (points->given && *text != '\0')
		set = *points;
	set.given = true;
	int64_t pair[2];
	unsigned have = 0;
	for (text += strspn(text, " "); *text != '\0'; text += strspn(text, " ")) {
		size_t len = strcspn(text, " ");
		if (!number_parse((const uint8_t *)text, len, &pair[have]) ||
		    pair[have] < (have == 0) || pair[have] > UINT32_MAX)
			return false;
		text += len;
		have = (have + 1) % 2;
		if (have != 0)
			continue;
		struct save_point point = {(uint32_t)pair[0], (uint32_t)pair[1]};
		if (points->given && has_point(points, point))
			continue;
		if (set.count == SAVE_POINTS_MAX)
			return false;
		set.at[set.count++] = point;
	}
	if (have == 0)
		*points = set;
	return have == 0;
}

void /* NOLINTNEXTLINE(readability-non-const-parameter): written to by snprintf() */
save_points_text(const struct save_points *points, char *at, size_t size)
{
	size_t len = 0;
	at[0] = '\0';
	for (uint32_t i = 0; i < points->count && len < size; i++)
		len += (size_t)snprintf(at + len, size - len, "%s%u %u", i > 0 ? " " : "",
					points->at[i].seconds, points->at[i].changes);
}

const struct save_point *
save_points_due(const struct save_points *points, uint64_t seconds, uint64_t changes)
{
	for (uint32_t i = 0; i < points->count; i++)
		if (seconds > points->at[i].seconds && changes >= points->at[i].changes)
			return &points->at[i];
	return NULL;
}
