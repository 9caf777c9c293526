/* app/db/exec/clients/node_logins.h - the users as the cluster bus sees them (cluster/RULES.md
 * "Logins").
 *
 * A user *counts* if it is enabled, and may run CLUSTER MEET or PSYNC. A user with nopass has no
 * password that could count, or any word would pass protected mode.
 *
 * The control lcore takes no part in barriers, so it reads the table of users under a lock. The
 * actor of a barrier takes that lock while it changes the table.
 */
#pragma once
#include <stdatomic.h>

#include "proto/bus/admission.h"

struct acl_catalog;
struct acl_users;
struct config;

struct node_logins {
	const struct acl_users *users;
	unsigned meet_row, psync_row, failover_row;
	_Atomic bool is_locked;
};

/* users must outlive logins. */
void node_logins_init(struct node_logins *logins, const struct acl_users *users,
		      const struct acl_catalog *catalog);
void node_logins_lock(struct node_logins *logins);
void node_logins_unlock(struct node_logins *logins);

/* The rest need the lock. */

/* Returns whether a client may run CLUSTER MEET without logging in. */
bool node_logins_need_none(const struct node_logins *logins);
bool node_logins_user_counts(const struct node_logins *logins, struct span name);
/* Returns whether the login has a password, or the hash of one, of a user that counts. */
bool node_logins_accept(const struct node_logins *logins, const struct bus_login *login);
/* Returns whether a replica could sync from this node if it had the login of this configuration. */
bool node_logins_admit_replica(const struct node_logins *logins, const struct config *config);
/* Returns whether a client with this login may run CLUSTER FAILOVER. name is empty if it has sent
 * none. is_protected: protected mode refuses it unless the default user has a password. */
bool node_logins_may_fail_over(const struct node_logins *logins, struct span name,
			       struct span password, bool is_protected);
/* Adds the hashes of the users that count, as many as fit. They are valid until the unlock. */
void node_logins_add_hashes(const struct node_logins *logins, struct bus_proof *proof);
