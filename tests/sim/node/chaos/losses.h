/* tests/sim/node/chaos/losses.h - the first two oracles: no acknowledged write is lost, and no two
 * nodes serve one slot. Each function counts an excuse, or makes the seed fail. */
#pragma once

/* A node has answered a read without a write that was acknowledged before the read was sent. */
void losses_judge(unsigned slot, unsigned write, unsigned node);
/* No client can read this slot any more, so it checks that some node has each write. */
void losses_judge_stopped(unsigned slot);
/* A node has answered with bytes that no sequence of writes gives. */
void losses_judge_garbage(unsigned slot, unsigned node);
/* In a cluster at rest, a node has other keys of the slot than the log implies, or has it open. */
void losses_judge_keys(unsigned slot, unsigned node);
/* In a cluster at rest, a replica differs from its primary. */
void losses_judge_replica(unsigned node);
