/* tests/sim/node/lossless/rosters.h - schedules for the rules about marks, members and disks. */
#pragma once
#include "tests/sim/node/lossless/schedules.h"

/* The last one has no name. */
extern const struct schedule rosters[];
