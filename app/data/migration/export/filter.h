/* app/data/migration/export/filter.h - picks the changes of some slots out of the replication
 * stream. The code is pure.
 *
 *     stream --filter_room(), filter_take()--> whole commands --> those of the slots --> out
 *
 * All keys of a command are in one slot, so its first key decides. Commands without keys are left
 * out, MULTI and EXEC too: the target shows no key before it has all of them.
 */
#pragma once
#include <stdint.h>

#include "app/data/migration/export/spool.h"
#include "app/data/migration/export/states.h"
#include "app/db/exec/replay/reader.h"

/* To begin, zero the struct and set slots, out.server and the two databases. */
struct filter {
	const struct slot_bitmap *slots;
	uint32_t stream_db; /* what the stream has selected */
	uint32_t target_db; /* what the target has selected; DATABASE_NONE: not known */
	struct spool out;
	uint64_t passed; /* the bytes that were ever added to out */
	struct reader reader;
};

/* Returns where the next bytes of the stream go, and sets *room to how many fit. Returns NULL
 * without memory. */
uint8_t *filter_room(struct filter *f, size_t *room);
/* Takes so many bytes that were written there. Returns END_NONE, or why the job cannot go on. */
enum export_end filter_take(struct filter *f, size_t count);
void filter_free(struct filter *f);
