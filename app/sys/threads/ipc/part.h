/* app/sys/threads/ipc/part.h - a buffer that one lcore fills and mails to another.
 *
 * Parts carry replies and snapshots. Allocators are not thread-safe, so the
 * receiver mails a used part back (MAIL_PART_DONE), and the lcore that allocated it frees it.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/allocator.h"
#include "proto/base/span.h"

#define REMOTE_PART ((size_t)16 * 1024) /* the usual size */

struct remote_part {
	struct remote_part *next;
	struct span bytes;
	unsigned lcore; /* the lcore that made the part, and frees it */
	struct allocator *allocator;
	void (*release)(void *owner, void *object); /* NULL: bytes follow the part */
	void *owner, *object;
	size_t size; /* of the part's memory */
	/* Only snapshots use the rest (snapshot.c). These have the snapshot's number on that lcore,
	 * and say whether the last record continues in the lcore's next part. */
	uint32_t snapshot;
	bool goes_on;
	bool functions;   /* it contains function libraries, and no keys */
	uint32_t sharers; /* how many replicas besides one still need its bytes */
};

struct remote_parts { /* in order */
	struct remote_part *first, *last;
};

/* Returns an empty part that belongs to lcore and has room for so many bytes, or NULL without
 * memory. */
[[nodiscard]] struct remote_part *remote_part_create(struct allocator *allocator, unsigned lcore,
						     size_t room);
void remote_parts_add(struct remote_parts *parts, struct remote_part *part);
/* Moves all parts of more to the end of parts. */
void remote_parts_join(struct remote_parts *parts, struct remote_parts *more);
/* Frees a part and releases the value that it refers to. Only part->lcore may call it. */
void remote_part_free(struct remote_part *part);
void remote_parts_free(struct remote_part *first); /* and those that follow it */
