/* tests/fuzz/fuzz_recall_note.c - dbfilename.replicas: a text that is accepted names replicas, and
 * is written again as it was. */
#include "proto/base/assert.h"
#include "proto/rdb/recall_note.h"
#include "tests/fuzz/target.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct recall_note note;
	uint8_t again[RECALL_NOTE_MAX];
	if (!recall_note_parse((struct span){data, size}, &note))
		return 0;
	ASSERT(note.history.count >= 1 && note.history.count <= RECALL_REPLICAS_MAX);
	ASSERT(recall_note_format(&note, again) == size);
	ASSERT(memcmp(again, data, size) == 0);
	return 0;
}
