/* tests/sim/node/chaos/arbiter_scenarios.h - scenarios of shards of two with an arbiter. */
#pragma once

void pairs_lose_machine(void);
void pair_notices_crash(void);
void pair_notices_silence(void);
void arbiter_restarts(void);
