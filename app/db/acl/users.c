/* app/db/acl/users.c - a sorted array: users are looked up at each AUTH, and seldom added. */
#include "app/db/acl/users.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "proto/base/assert.h"

#define SLOT_SIZE sizeof(struct acl_user *)

/* Sets *index to where the name is or belongs, and returns whether it is there. */
static bool
locate(const struct acl_users *users, struct span name, size_t *index)
{
	size_t low = 0, high = users->count;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		if (span_is_before(users->all[middle]->name, name))
			low = middle + 1;
		else
			high = middle;
	}
	*index = low;
	return low < users->count && span_equal(users->all[low]->name, name);
}

const struct acl_user *
acl_users_find(const struct acl_users *users, struct span name)
{
	size_t i;
	return locate(users, name, &i) ? users->all[i] : NULL;
}

static bool
grow(struct acl_users *users)
{
	struct allocator *a = users->allocator;
	size_t capacity = 2 * users->capacity + 1;
	struct acl_user **all =
		a->resize(a, users->all, users->capacity * SLOT_SIZE, capacity * SLOT_SIZE);
	if (all == NULL)
		return false;
	users->all = all;
	users->capacity = capacity;
	return true;
}

bool
acl_users_put(struct acl_users *users, struct acl_user *user, struct acl_user **replaced)
{
	size_t i;
	*replaced = locate(users, user->name, &i) ? users->all[i] : NULL;
	if (*replaced == NULL) {
		if (users->count == users->capacity && !grow(users))
			return false;
		memmove(users->all + i + 1, users->all + i, (users->count - i) * SLOT_SIZE);
		users->count++;
	}
	users->all[i] = user;
	ASSERT(i == 0 || span_is_before(users->all[i - 1]->name, user->name));
	ASSERT(i + 1 == users->count || span_is_before(user->name, users->all[i + 1]->name));
	return true;
}

struct acl_user *
acl_users_take(struct acl_users *users, struct span name)
{
	size_t i;
	if (!locate(users, name, &i))
		return NULL;
	struct acl_user *user = users->all[i];
	users->count--;
	memmove(users->all + i, users->all + i + 1, (users->count - i) * SLOT_SIZE);
	return user;
}

void
acl_users_free(struct acl_users *users)
{
	struct allocator *a = users->allocator;
	for (size_t i = 0; i < users->count; i++)
		acl_user_free(a, users->all[i]);
	a->release(a, users->all, users->capacity * SLOT_SIZE);
	*users = (struct acl_users){.allocator = a};
}
