/* app/server/stats/acl_log.h - failed authentications, newest first (ACL LOG).
 *
 * Each lcore logs its own clients, up to acllog-max-len entries. ACL LOG merges the logs inside a
 * barrier, and applies that limit to the result. As in Redis, a failure that repeats within a
 * minute only raises a count, even if two lcores logged it. Without memory nothing is logged.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "proto/base/span.h"

struct server;
struct call;
struct resp_writer;

struct acl_entry {
	TAILQ_ENTRY(acl_entry) link;
	uint64_t wall_us, count;           /* Unix time of the last one; how many */
	size_t size;                       /* of this allocation */
	bool multi;                        /* it came in a transaction */
	struct span command, user, client; /* these point into bytes */
	uint8_t bytes[];
};

struct acl_log {
	TAILQ_HEAD(acl_entries, acl_entry) entries;
	uint64_t count;
};

void acl_log_init(struct acl_log *log);
/* Logs a failed authentication. client is its line of CLIENT INFO. Both texts are copied. */
void acl_log_note(struct server *server, const struct call *call, struct span user,
		  struct span client);
void acl_log_clear(struct server *server);
/* Handles ACL LOG [count | RESET]. With several members, call it inside a barrier. */
void acl_log(struct server *server, struct call *call, struct resp_writer *w);
