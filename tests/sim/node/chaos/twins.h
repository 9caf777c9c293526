/* tests/sim/node/chaos/twins.h - a scenario of two shards that have one shard id. */
#pragma once

/* Moves a slot both ways by each kind of move, as early as that is allowed. */
void twins_move_slots(void);
