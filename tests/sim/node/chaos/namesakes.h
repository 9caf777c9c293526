/* tests/sim/node/chaos/namesakes.h - a scenario of two shards that have one shard id. */
#pragma once

/* Moves a slot both ways by each kind of move, as early as that is allowed. */
void namesakes_reshard(void);
