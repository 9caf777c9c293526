/* cluster/membership/location.h - where a node runs, so that an arbiter does not fail together with
 * a member (tiebreak.h). Addresses do not tell that, because each node of a machine may have its
 * own. */
#pragma once
#include <stdint.h>

struct location {
	uint64_t zone;    /* a digest of availability-zone; 0: it is not set */
	uint64_t machine; /* a digest of the kernel's boot id, which containers share; 0: unknown */
};

enum distance { DISTANCE_NONE, DISTANCE_OTHER_MACHINE, DISTANCE_OTHER_ZONE, DISTANCE_COUNT };

static inline enum distance
location_distance(struct location a, struct location b)
{
	if (a.zone != 0 && b.zone != 0 && a.zone != b.zone)
		return DISTANCE_OTHER_ZONE;
	return a.machine != 0 && b.machine != 0 && a.machine != b.machine ? DISTANCE_OTHER_MACHINE
									  : DISTANCE_NONE;
}
