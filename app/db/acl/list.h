/* app/db/acl/list.h - lists of byte strings, texts that grow, and splitting into words. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/buffer.h"
#include "proto/base/span.h"

struct allocator;

/* A list is a pointer to its first item. Items stay in the order in which they were added. */
struct acl_item {
	struct acl_item *next;
	size_t len;
	unsigned tag; /* its meaning depends on the list */
	uint8_t bytes[];
};

static inline struct span
acl_item_bytes(const struct acl_item *item)
{
	return (struct span){item->bytes, item->len};
}

/* Returns the link to the item with these bytes, or else the NULL link at the end of the list. */
struct acl_item **acl_list_find(struct acl_item **list, struct span bytes);
/* Returns the item with these bytes. A missing one is appended with tag 0. NULL: no memory. */
struct acl_item *acl_list_add(struct allocator *a, struct acl_item **list, struct span bytes);
/* Frees the item that link points to, and links its successor instead. */
void acl_list_remove(struct allocator *a, struct acl_item **link);
void acl_list_clear(struct allocator *a, struct acl_item **list);
/* Copies into an empty list. Without memory it returns false, and *to is incomplete. */
bool acl_list_copy(struct allocator *a, struct acl_item **to, const struct acl_item *from);

/* Begin with only the allocator set. Unlike printf's formats, a text takes any bytes. */
struct acl_text {
	struct allocator *allocator;
	struct buffer bytes;
	bool failed; /* there was no memory, so the text is incomplete */
};

static inline struct span
acl_text_bytes(const struct acl_text *text)
{
	return text->bytes.len > 0 ? (struct span){text->bytes.at, text->bytes.len} : SPAN("");
}

void acl_text_add(struct acl_text *text, struct span bytes);
void acl_text_free(struct acl_text *text);

/* Removes the next word from *rest, and skips the white space before it. It is empty at the end. */
struct span acl_next_word(struct span *rest);
/* Returns whether the bytes include white space or a zero, which files could not hold. */
bool acl_has_space(struct span bytes);
bool acl_equal_nocase(struct span a, struct span b);
