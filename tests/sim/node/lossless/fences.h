/* tests/sim/node/lossless/fences.h - checks that no byte of output leaves before its fence. */
#pragma once
#include "tests/sim/node/lossless/shard.h"

/* Runs each kind of command while the replicas' ACKs are held. The shard must be settled, and have
 * no other clients. Its keys are deleted. */
void fences_check(struct shard *s, unsigned primary);
