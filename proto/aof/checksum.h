/* proto/aof/checksum.h - annotations by which a node recognises that its files have changed, and
 * tells an operator's edit from damage.
 *
 *     #LEN:<decimal number>
 *     #SUM:<16 hexadecimal digits>
 *
 * - Rule "Length and CRC". These are the length and the CRC-64 of the file's commands and
 *   annotations before each line. Release 0.2.0 writes only the second line, and skips the first.
 * - A node that continues a file after loading it combines both with those of the earlier
 *   files, which stay listed for as long as this one does. Such a checksum vouches for all files.
 * - Only the last checksum of a file counts. So a change is reported until the node has accepted
 *   it, by appending a checksum of its own.
 * - A checksum follows each batch with a position mark. A mark after the last one therefore
 *   comes from an earlier release, unless the file has been cut there.
 * - A disk changes bytes, but does not move them. So a wrong checksum means damage if it is still
 *   in its place, and an edit if it has moved.
 * - A checksum that is in its place, but inside a command, shows that a length is damaged.
 * Files without such lines, as those of other servers, always count as sound.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/aof/scanner.h"
#include "proto/base/span.h"

#define AOF_CHECKSUM_PREFIX "#SUM:"
#define AOF_CHECKSUM_MAX    64u /* bytes of both lines */

enum aof_verdict { /* from the best to the worst */
		   AOF_SOUND,
		   AOF_EDITED,
		   AOF_DIFFERS, /* a checksum without a length is wrong, so the cause is unknown */
		   AOF_DAMAGED,
};

struct aof_digest {
	uint64_t crc, len;
};

struct aof_checksum { /* all zero: before the first file, or for a new file that is written */
	struct aof_digest file;    /* of the current file so far */
	struct aof_digest earlier; /* of the files before it */
	bool is_due;               /* the last bytes have no checksum, or a wrong one */
	/* The others describe files that are loaded. */
	enum aof_verdict verdict, earlier_verdict;
	bool has_lines, has_lengths; /* there was a checksum, and the last one had a length */
	bool has_later_mark;         /* a position mark follows the last checksum */
	bool has_later_command;
	bool follows_length, has_moved; /* the last item was a length, and that of another place */
	struct aof_digest at_length;    /* before that item */
};

/* Adds bytes that are written. */
void aof_checksum_add(struct aof_checksum *c, struct span bytes);
/* Formats the lines for this place, adds them, and returns their size. */
size_t aof_checksum_lines(struct aof_checksum *c, uint8_t lines[AOF_CHECKSUM_MAX]);

/* Adds the next whole item of a file that is loaded, and updates the verdict. */
void aof_checksum_follow(struct aof_checksum *c, enum aof_item item, struct span bytes);
/* Returns whether the bytes after the last whole item have a checksum of this file. They are then
 * not what an interrupted write has left. */
bool aof_checksum_is_in_tail(const struct aof_checksum *c, struct span tail);
/* Ends a file that is loaded. A file without items makes no difference. */
void aof_checksum_next_file(struct aof_checksum *c);
