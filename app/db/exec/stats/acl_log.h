/* app/db/exec/stats/acl_log.h - denied commands and failed authentications, newest first
 * (ACL LOG).
 *
 * Each lcore logs its own clients, up to acllog-max-len entries. ACL LOG merges the logs inside a
 * barrier, and applies that limit to the result. As in Redis, a new limit applies from the next
 * event on, and a failure that repeats within a minute only raises a count, even if two lcores
 * logged it. Without memory nothing is logged.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/acl/check.h"
#include "proto/base/span.h"

struct server;
struct call;
struct resp_writer;
struct session;

struct acl_event {
	enum acl_denial reason;
	bool in_script;
	struct span object; /* the command, database, key or channel */
	struct span user;
};

struct acl_entry {
	TAILQ_ENTRY(acl_entry) link;
	uint64_t id, count;
	uint64_t created_us, wall_us; /* Unix times of the first and the last one */
	size_t size;                  /* of this allocation */
	enum acl_denial reason;
	const char *context;              /* "toplevel", "multi" or "lua" */
	struct span object, user, client; /* these point into bytes */
	uint8_t bytes[];
};

struct acl_log {
	TAILQ_HEAD(acl_entries, acl_entry) entries;
	uint64_t count;
	uint64_t limit, noted_us; /* acllog-max-len and the Unix time at the last event */
};

void acl_log_init(struct acl_log *log);
/* Counts and logs an event of that client. Its texts are copied. */
void acl_log_note(struct server *server, const struct session *client,
		  const struct acl_event *event);
/* Does the same for a failed login on the cluster bus, with the two ends of its link. */
void acl_log_note_node(struct server *server, struct span user, struct span address,
		       struct span local_address);
void acl_log_clear(struct server *server);
/* Handles ACL LOG [count | RESET]. With several servers, call it inside a barrier. */
void acl_log(struct server *server, struct call *call, struct resp_writer *w);
