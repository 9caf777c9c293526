/* app/data/migration/trim.h - deletes the keys of some slots in all databases, a few at a time.
 * Replicas and the append-only file get a DEL for each. The code is pure. */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct server;

/* To begin, zero the struct and set the bits. Nobody may add keys to those slots. */
struct trim {
	struct slot_bitmap slots; /* a slot's bit is cleared when it is empty */
	uint32_t slot, cursor;
	uint64_t deleted;
};

/* Works for a job's share (turn.h), and releases all locks. Returns true when all slots are empty.
 * Call it only on a primary that may append to its stream. */
bool trim_step(struct trim *t, struct server *server);
/* Deletes all that is left, inside a barrier. */
void trim_finish(struct trim *t, struct server *server);
