/* proto/aof/checksum.h - annotations by which a node recognises that its files have been edited.
 *
 *     #SUM:<16 hexadecimal digits>
 *
 * C1  The digits are the CRC-64 of the file's commands and annotations before this line.
 * C2  A node that continues a file after loading it combines that CRC with those of the earlier
 *     files, which stay listed for as long as this one does. Such a line vouches for all files.
 * C3  Only the last line of a file counts. So an edit is reported until the node has accepted it,
 *     by appending a line of its own.
 * C4  Such a line follows each batch with a position mark. A mark after the last line therefore
 *     comes from an earlier release, unless the file has been cut there.
 * Files without such lines, as those of other servers and earlier releases, never count as edited.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/aof/scanner.h"
#include "proto/base/span.h"

#define AOF_CHECKSUM_PREFIX    "#SUM:"
#define AOF_CHECKSUM_LINE_SIZE 23u

struct aof_checksum {     /* all zero: before the first file, or for a new file that is written */
	uint64_t file;    /* the CRC of the current file so far */
	uint64_t earlier; /* of the files before it */
	bool differs;     /* a file is not as it was written */
	bool earlier_differs;
	uint64_t at_last_line; /* the CRC of a loaded file, up to and including that line */
	bool has_later_mark;   /* C4 */
};

/* Adds bytes that are written. */
void aof_checksum_add(struct aof_checksum *c, struct span bytes);
/* Formats the line for this place, and adds it. */
void aof_checksum_line(struct aof_checksum *c, uint8_t line[AOF_CHECKSUM_LINE_SIZE]);

/* Adds the next whole item of a file that is loaded, and checks it if it is such a line. */
void aof_checksum_follow(struct aof_checksum *c, enum aof_item item, struct span bytes);
/* Ends a file that is loaded. A file without items makes no difference. */
void aof_checksum_next_file(struct aof_checksum *c);
