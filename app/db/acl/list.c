/* app/db/acl/list.c - lists are searched linearly, as every check of a key has to walk them
 * anyway. */
#include "app/db/acl/list.h"

#include <string.h>

#include "app/db/store/allocator.h"

static struct acl_item *
create_item(struct allocator *a, struct span bytes, unsigned tag)
{
	struct acl_item *item = a->alloc(a, sizeof(*item) + bytes.len);
	if (item == NULL)
		return NULL;
	*item = (struct acl_item){.len = bytes.len, .tag = tag};
	if (bytes.len > 0)
		memcpy(item->bytes, bytes.at, bytes.len);
	return item;
}

struct acl_item **
acl_list_find(struct acl_item **list, struct span bytes)
{
	while (*list != NULL && !span_equal(acl_item_bytes(*list), bytes))
		list = &(*list)->next;
	return list;
}

struct acl_item *
acl_list_add(struct allocator *a, struct acl_item **list, struct span bytes)
{
	struct acl_item **link = acl_list_find(list, bytes);
	if (*link == NULL)
		*link = create_item(a, bytes, 0);
	return *link;
}

void
acl_list_remove(struct allocator *a, struct acl_item **link)
{
	struct acl_item *item = *link;
	*link = item->next;
	a->release(a, item, sizeof(*item) + item->len);
}

void
acl_list_clear(struct allocator *a, struct acl_item **list)
{
	while (*list != NULL)
		acl_list_remove(a, list);
}

bool
acl_list_copy(struct allocator *a, struct acl_item **to, const struct acl_item *from)
{
	for (; from != NULL; from = from->next, to = &(*to)->next) {
		*to = create_item(a, acl_item_bytes(from), from->tag);
		if (*to == NULL)
			return false;
	}
	return true;
}

void
acl_text_add(struct acl_text *text, struct span bytes)
{
	text->failed = text->failed || !buffer_append(&text->bytes, text->allocator, bytes);
}

void
acl_text_free(struct acl_text *text)
{
	buffer_free(&text->bytes, text->allocator);
	text->failed = false;
}

static bool
is_space(uint8_t c)
{
	return c == ' ' || (c >= '\t' && c <= '\r');
}

struct span
acl_next_word(struct span *rest)
{
	size_t from = 0;
	while (from < rest->len && is_space(rest->at[from]))
		from++;
	size_t to = from;
	while (to < rest->len && !is_space(rest->at[to]))
		to++;
	struct span word = {rest->at + from, to - from};
	*rest = (struct span){rest->at + to, rest->len - to};
	return word;
}

bool
acl_has_space(struct span bytes)
{
	for (size_t i = 0; i < bytes.len; i++)
		if (bytes.at[i] == '\0' || is_space(bytes.at[i]))
			return true;
	return false;
}

static unsigned
lower_case(uint8_t c)
{
	return c >= 'A' && c <= 'Z' ? c | 0x20u : c;
}

bool
acl_equal_nocase(struct span a, struct span b)
{
	if (a.len != b.len)
		return false;
	for (size_t i = 0; i < a.len; i++)
		if (lower_case(a.at[i]) != lower_case(b.at[i]))
			return false;
	return true;
}
