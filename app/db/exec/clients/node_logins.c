/* app/db/exec/clients/node_logins.c - both sides spin for the lock, because they hold it only for a
 * few lookups or one change of the table. Rejected: a copy of the users for the control lcore,
 * which would make each ACL SETUSER cost as much as all users. */
#include "app/db/exec/clients/node_logins.h"

#include "app/db/acl/users.h"
#include "app/db/config/config.h"
#include "app/db/config/set_settings.h"
#include "proto/base/assert.h"

void
node_logins_init(struct node_logins *logins, const struct acl_users *users,
		 const struct acl_catalog *catalog)
{
	*logins = (struct node_logins){
		.users = users,
		.meet_row = acl_find_command(catalog, SPAN("cluster|meet")),
		.psync_row = acl_find_command(catalog, SPAN("psync")),
		.failover_row = acl_find_command(catalog, SPAN("cluster|failover")),
	};
	ASSERT(logins->meet_row != ACL_NO_ROW && logins->psync_row != ACL_NO_ROW);
	ASSERT(logins->failover_row != ACL_NO_ROW);
}

void
node_logins_lock(struct node_logins *logins)
{
	while (atomic_exchange_explicit(&logins->is_locked, true, memory_order_acquire))
		;
}

void
node_logins_unlock(struct node_logins *logins)
{
	atomic_store_explicit(&logins->is_locked, false, memory_order_release);
}

static bool
may_run(const struct acl_user *user, unsigned row)
{
	for (const struct acl_selector *s = &user->root; s != NULL; s = s->next)
		if (acl_selector_has_command(s, row))
			return user->enabled;
	return false;
}

static bool
counts(const struct node_logins *logins, const struct acl_user *user)
{
	return user != NULL &&
	       (may_run(user, logins->meet_row) || may_run(user, logins->psync_row));
}

bool
node_logins_need_none(const struct node_logins *logins)
{
	const struct acl_user *user = acl_users_find(logins->users, ACL_DEFAULT_USER);
	return user->nopass && may_run(user, logins->meet_row);
}

bool
node_logins_user_counts(const struct node_logins *logins, struct span name)
{
	return counts(logins, acl_users_find(logins->users, name));
}

bool
node_logins_accept(const struct node_logins *logins, const struct bus_login *login)
{
	uint8_t text[ACL_HASH_LEN];
	struct span hash = login->is_hash ? login->secret : acl_hash(login->secret, text);
	const struct acl_user *user = acl_users_find(logins->users, login->user);
	return counts(logins, user) && hash.len == ACL_HASH_LEN && acl_user_has_hash(user, hash.at);
}

/* A replica without masterauth sends no AUTH. One without masteruser sends only the password, which
 * is an error if the default user has none. */
bool
node_logins_admit_replica(const struct node_logins *logins, const struct config *config)
{
	struct span password = config_primary_password(config);
	bool names_user = password.len > 0 && config->masteruser[0] != '\0';
	const struct acl_user *user = acl_users_find(
		logins->users, names_user ? span_of(config->masteruser) : ACL_DEFAULT_USER);
	if (user == NULL || !may_run(user, logins->psync_row))
		return false;
	if (user->nopass)
		return names_user || password.len == 0;
	return password.len > 0 && acl_user_accepts(user, password);
}

bool
node_logins_may_fail_over(const struct node_logins *logins, struct span name, struct span password,
			  bool is_protected)
{
	const struct acl_user *first = acl_users_find(logins->users, ACL_DEFAULT_USER);
	const struct acl_user *user =
		acl_users_find(logins->users, name.len > 0 ? name : ACL_DEFAULT_USER);
	if (user == NULL)
		user = &acl_nobody; /* so that timing does not tell whether it exists */
	bool is_accepted = name.len > 0 ? acl_user_accepts(user, password) : user->nopass;
	return is_accepted && may_run(user, logins->failover_row) &&
	       !(is_protected && first->nopass);
}

void
node_logins_add_hashes(const struct node_logins *logins, struct bus_proof *proof)
{
	for (size_t i = 0; i < logins->users->count; i++) {
		const struct acl_user *user = logins->users->all[i];
		const struct acl_item *p = counts(logins, user) ? user->passwords : NULL;
		for (; p != NULL; p = p->next)
			if (!bus_proof_add(proof,
					   (struct bus_login){true, user->name, acl_item_bytes(p)}))
				return;
	}
}
