/* app/db/acl/user.c - creates, copies and frees users, and verifies their passwords. */
#include "app/db/acl/user.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "proto/base/assert.h"
#include "proto/base/hex.h"
#include "proto/base/sha256.h"

const struct acl_user acl_nobody = {
	.name = {(const uint8_t *)"(deleted)", sizeof("(deleted)") - 1}};

bool
acl_name_is_valid(struct span name)
{
	return name.len > 0 && !acl_has_space(name);
}

struct acl_user *
acl_user_create(struct allocator *a, struct span name)
{
	struct acl_user *user = a->alloc(a, sizeof(*user) + name.len);
	if (user == NULL)
		return NULL;
	*user = (struct acl_user){.name = {memcpy(user + 1, name.at, name.len), name.len}};
	return user;
}

struct acl_selector *
acl_user_add_selector(struct allocator *a, struct acl_user *user)
{
	struct acl_selector *last = &user->root;
	while (last->next != NULL)
		last = last->next;
	last->next = a->alloc(a, sizeof(*last));
	if (last->next != NULL)
		*last->next = (struct acl_selector){0};
	return last->next;
}

static bool
copy_selector(struct allocator *a, struct acl_selector *to, const struct acl_selector *from)
{
	to->all_keys = from->all_keys;
	to->all_channels = from->all_channels;
	to->from_all_commands = from->from_all_commands;
	to->limits_databases = from->limits_databases;
	memcpy(to->commands, from->commands, sizeof(to->commands));
	return acl_list_copy(a, &to->keys, from->keys) &&
	       acl_list_copy(a, &to->channels, from->channels) &&
	       acl_list_copy(a, &to->databases, from->databases) &&
	       acl_list_copy(a, &to->rules, from->rules);
}

struct acl_user *
acl_user_copy(struct allocator *a, const struct acl_user *user)
{
	struct acl_user *copy = acl_user_create(a, user->name);
	if (copy == NULL)
		return NULL;
	copy->enabled = user->enabled;
	copy->nopass = user->nopass;
	bool whole = acl_list_copy(a, &copy->passwords, user->passwords) &&
		     copy_selector(a, &copy->root, &user->root);
	for (const struct acl_selector *s = user->root.next; s != NULL && whole; s = s->next) {
		struct acl_selector *added = acl_user_add_selector(a, copy);
		whole = added != NULL && copy_selector(a, added, s);
	}
	if (whole)
		return copy;
	acl_user_free(a, copy);
	return NULL;
}

static void
free_lists(struct allocator *a, struct acl_selector *selector)
{
	acl_list_clear(a, &selector->keys);
	acl_list_clear(a, &selector->channels);
	acl_list_clear(a, &selector->databases);
	acl_list_clear(a, &selector->rules);
}

void
acl_user_clear_selectors(struct allocator *a, struct acl_user *user)
{
	while (user->root.next != NULL) {
		struct acl_selector *selector = user->root.next;
		user->root.next = selector->next;
		free_lists(a, selector);
		a->release(a, selector, sizeof(*selector));
	}
}

void
acl_user_reset(struct allocator *a, struct acl_user *user)
{
	acl_user_clear_selectors(a, user);
	free_lists(a, &user->root);
	acl_list_clear(a, &user->passwords);
	*user = (struct acl_user){.name = user->name};
}

void
acl_user_free(struct allocator *a, struct acl_user *user)
{
	if (user == NULL)
		return;
	acl_user_reset(a, user);
	a->release(a, user, sizeof(*user) + user->name.len);
}

struct span
acl_hash(struct span password, uint8_t text[ACL_HASH_LEN])
{
	uint8_t hash[SHA256_SIZE];
	sha256(password, hash);
	hex_encode((struct span){hash, SHA256_SIZE}, text);
	return (struct span){text, ACL_HASH_LEN};
}

bool
acl_user_require(struct allocator *a, struct acl_user *user, struct span password)
{
	uint8_t hash[ACL_HASH_LEN];
	acl_list_clear(a, &user->passwords);
	user->nopass = password.len == 0;
	return user->nopass || acl_list_add(a, &user->passwords, acl_hash(password, hash)) != NULL;
}

bool
acl_user_has_hash(const struct acl_user *user, const uint8_t hash[ACL_HASH_LEN])
{
	bool matches = false;
	for (const struct acl_item *p = user->passwords; p != NULL; p = p->next) {
		unsigned difference = 0;
		ASSERT(p->len == ACL_HASH_LEN);
		for (size_t i = 0; i < ACL_HASH_LEN; i++)
			difference |= (unsigned)(hash[i] ^ p->bytes[i]);
		matches |= difference == 0;
	}
	return matches;
}

bool
acl_user_accepts(const struct acl_user *user, struct span password)
{
	uint8_t hash[ACL_HASH_LEN];
	ASSERT(!user->nopass || user->passwords == NULL);
	acl_hash(password, hash);
	return (acl_user_has_hash(user, hash) || user->nopass) && user->enabled;
}
