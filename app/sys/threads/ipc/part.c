/* app/sys/threads/ipc/part.c - allocation of parts, and lists of them. */
#include "app/sys/threads/ipc/part.h"

#include "proto/base/assert.h"

struct remote_part *
remote_part_create(struct allocator *allocator, unsigned lcore, size_t room)
{
	size_t size = sizeof(struct remote_part) + room;
	struct remote_part *part = allocator->alloc(allocator, size);
	if (part == NULL)
		return NULL;
	*part = (struct remote_part){.lcore = lcore,
				     .allocator = allocator,
				     .size = size,
				     .bytes = {(const uint8_t *)(part + 1), 0}};
	return part;
}

void
remote_parts_add(struct remote_parts *parts, struct remote_part *part)
{
	ASSERT(parts->first == NULL || parts->last != NULL);
	part->next = NULL;
	if (parts->first == NULL) /* taking parts from the front does not change last */
		parts->first = part;
	else
		parts->last->next = part;
	parts->last = part;
}

void
remote_parts_join(struct remote_parts *parts, struct remote_parts *more)
{
	if (more->first == NULL)
		return;
	if (parts->first == NULL)
		parts->first = more->first;
	else
		parts->last->next = more->first;
	parts->last = more->last;
	*more = (struct remote_parts){NULL, NULL};
}

void
remote_part_free(struct remote_part *part)
{
	if (part->release != NULL)
		part->release(part->owner, part->object);
	part->allocator->release(part->allocator, part, part->size);
}

void
remote_parts_free(struct remote_part *first)
{
	for (struct remote_part *part = first, *next; part != NULL; part = next) {
		next = part->next;
		remote_part_free(part);
	}
}
