/* proto/rdb/recall_note.h - the text by which a standalone primary remembers that its replicas have
 * more than its RDB file (app/data/repl/recall.h).
 *
 *     pollis-replicas-1
 *     born <mark of the file that has this text>
 *     history <replication id>
 *     former <the id before it> <up to which offset of PSYNC that is valid>
 *     file <mark> <size> <time of the last write, in ns>     2 such lines
 *     replica <digest of its host and port>                  1 to RECALL_REPLICAS_MAX such lines
 *     end
 *
 * A mark tells a file from its copies. All numbers are decimal, and at most INT64_MAX.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

constexpr unsigned RECALL_ID_LEN = 40;
constexpr unsigned RECALL_REPLICAS_MAX = 64;
constexpr size_t RECALL_NOTE_MAX = 2304; /* bytes */

struct recall_rdb { /* all zero: there is no file */
	uint64_t mark, size, written_ns;
};

struct recall_history { /* it has no padding, so memcmp() compares two */
	char id[RECALL_ID_LEN], former_id[RECALL_ID_LEN];
	uint64_t former_limit;
	uint64_t count, replicas[RECALL_REPLICAS_MAX];
};

struct recall_note {
	uint64_t mark;
	struct recall_rdb files[2]; /* they differ only while a save replaces the first */
	struct recall_history history;
};

/* Returns the length of the text. */
size_t recall_note_format(const struct recall_note *note, uint8_t text[RECALL_NOTE_MAX]);
/* Returns false if the text is not exactly what recall_note_format() writes. */
[[nodiscard]] bool recall_note_parse(struct span text, struct recall_note *note);
