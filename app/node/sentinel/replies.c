/* app/node/sentinel/replies.c - a view goes in, and bytes come out. Every value of a row is a bulk
 * string, also in RESP3. */
#include "app/node/sentinel/replies.h"

#include <stdio.h>
#include <string.h>

#include "app/db/config/set_settings.h"
#include "app/db/exec/text.h"
#include "cluster/election/failback.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"
#include "proto/resp/writer.h"

#define ENDPOINT_MAX  (BUS_NAME_MAX + sizeof("[]:65535"))
#define EVENT_MAX     2048 /* the set's name, and three hosts with their ports */
#define COMMON_FIELDS 11

static const struct sentinel_member *
primary_of(const struct sentinel_view *view)
{
	ASSERT(view->primary < view->count);
	return &view->members[view->primary];
}

/* A replica is named by its address. */
static const char *
endpoint_of(const struct sentinel_member *m, char text[ENDPOINT_MAX])
{
	bool is_ipv6 = strchr(m->host, ':') != NULL;
	snprintf(text, ENDPOINT_MAX, "%s%s%s:%u", is_ipv6 ? "[" : "", m->host, is_ipv6 ? "]" : "",
		 m->port);
	return text;
}

/* ---- rows ---- */

static void
add_text(struct resp_writer *w, const char *field, const char *value)
{
	resp_bulk_text(w, field);
	resp_bulk_text(w, value);
}

static void
add_number(struct resp_writer *w, const char *field, uint64_t value)
{
	resp_bulk_text(w, field);
	resp_bulk_integer(w, (int64_t)value);
}

struct row {
	const struct sentinel_member *member;
	const char *name, *flags;
	uint16_t port;
	size_t own_fields;      /* that the caller adds */
	uint64_t down_since_ms; /* 0: flags has no s_down */
};

/* Predis reads ip and port by their positions, and rueidis knows s_down only by s-down-time. */
static void
begin_row(const struct sentinel_view *view, const struct row *row, struct resp_writer *w)
{
	resp_map(w, COMMON_FIELDS + (row->down_since_ms != 0) + row->own_fields);
	add_text(w, "name", row->name);
	add_text(w, "ip", row->member->host);
	add_number(w, "port", row->port);
	add_text(w, "runid", row->member->id);
	add_text(w, "flags", row->flags);
	add_number(w, "link-pending-commands", row->member->asked_ms != 0);
	add_number(w, "link-refcount", 1);
	add_number(w, "last-ping-sent", row->member->asked_ms);
	add_number(w, "last-ok-ping-reply", row->member->silent_ms);
	add_number(w, "last-ping-reply", row->member->silent_ms);
	if (row->down_since_ms != 0)
		add_number(w, "s-down-time", view->now_ms - row->down_since_ms);
	add_number(w, "down-after-milliseconds", view->down_after_ms);
}

/* Adds three fields. */
static void
add_role(const struct sentinel_view *view, const struct sentinel_member *m, struct resp_writer *w)
{
	add_number(w, "info-refresh", m->silent_ms);
	add_text(w, "role-reported", m == primary_of(view) ? "master" : "slave");
	add_number(w, "role-reported-time", view->now_ms - m->role_since_ms);
}

void
sentinel_reply_address(const struct sentinel_view *view, struct resp_writer *w)
{
	resp_array(w, 2);
	resp_bulk_text(w, primary_of(view)->host);
	resp_bulk_integer(w, primary_of(view)->port);
}

void
sentinel_reply_primary(const struct sentinel_view *view, struct resp_writer *w)
{
	const struct sentinel_member *m = primary_of(view);
	begin_row(view, &(struct row){m, view->name, "master", m->port, 9}, w);
	add_role(view, m, w);
	add_number(w, "config-epoch", view->term);
	add_number(w, "num-slaves", view->count - 1);
	add_number(w, "num-other-sentinels", view->count - 1);
	add_number(w, "quorum", SENTINEL_QUORUM);
	add_number(w, "failover-timeout", view->failover_timeout_ms);
	add_number(w, "parallel-syncs", view->count - 1);
}

/* Returns the replica-priority, which libraries read as an int. */
static uint64_t
priority_of(const struct sentinel_member *m)
{
	int64_t priority = (int64_t)m->priority + SET_USUAL_PRIORITY;
	return m->priority == PRIORITY_NEVER
		       ? 0
		       : sooner(priority > 0 ? (uint64_t)priority : 1, INT32_MAX);
}

static void
reply_replica(const struct sentinel_view *view, const struct sentinel_member *m,
	      struct resp_writer *w)
{
	char name[ENDPOINT_MAX];
	const char *flags = !m->is_reachable ? "s_down,slave,disconnected"
			    : m->is_down     ? "s_down,slave"
					     : "slave";
	uint64_t down_since_ms = m->is_down ? m->down_since_ms : 0;
	begin_row(view, &(struct row){m, endpoint_of(m, name), flags, m->port, 10, down_since_ms},
		  w);
	add_role(view, m, w);
	add_number(w, "master-link-down-time", m->is_fit ? 0 : view->now_ms - m->fit_since_ms);
	add_text(w, "master-link-status", m->is_fit ? "ok" : "err");
	add_text(w, "master-host", primary_of(view)->host);
	add_number(w, "master-port", primary_of(view)->port);
	add_number(w, "slave-priority", priority_of(m));
	add_number(w, "slave-repl-offset", m->offset);
	add_number(w, "replica-announced", 1);
}

static bool
is_listed_replica(const struct sentinel_view *view, uint32_t member)
{
	return member != view->primary && !view->members[member].is_unlisted;
}

void
sentinel_reply_replicas(const struct sentinel_view *view, struct resp_writer *w)
{
	size_t count = 0;
	for (uint32_t i = 0; i < view->count; i++)
		count += is_listed_replica(view, i);
	resp_array(w, count);
	for (uint32_t i = 0; i < view->count; i++)
		if (is_listed_replica(view, i))
			reply_replica(view, &view->members[i], w);
}

void
sentinel_reply_sentinels(const struct sentinel_view *view, struct resp_writer *w)
{
	resp_array(w, view->count - 1);
	for (uint32_t i = 1; i < view->count; i++) {
		const struct sentinel_member *m = &view->members[i];
		const char *flags = m->is_reachable ? "sentinel" : "s_down,sentinel,disconnected";
		uint64_t down_since_ms = m->is_reachable ? 0 : m->reachable_since_ms;
		begin_row(view, &(struct row){m, m->id, flags, m->sentinel_port, 3, down_since_ms},
			  w);
		add_number(w, "last-hello-message", m->silent_ms);
		add_text(w, "voted-leader", "?"); /* a sentinel knows it only during a failover */
		add_number(w, "voted-leader-epoch", 0);
	}
}

void
sentinel_reply_quorum(const struct sentinel_view *view, struct resp_writer *w)
{
	char text[128];
	unsigned usable = 0;
	for (uint32_t i = 0; i < view->count; i++)
		usable += view->members[i].is_reachable;
	if (usable < SENTINEL_QUORUM) {
		resp_errorf(w, "NOQUORUM %u usable Sentinels. A failover needs %u members", usable,
			    SENTINEL_QUORUM);
		return;
	}
	snprintf(text, sizeof(text),
		 "OK %u usable Sentinels. Quorum and failover authorization can be reached",
		 usable);
	resp_simple(w, text);
}

void
sentinel_add_info(const struct sentinel_view *view, struct text *t)
{
	text_add(t,
		 "sentinel_masters:1\r\nsentinel_tilt:0\r\n"
		 "master0:name=%s,status=ok,address=%s:%u,slaves=%u,sentinels=%u\r\n",
		 view->name, primary_of(view)->host, primary_of(view)->port, view->count - 1,
		 view->count);
}

/* ---- events ---- */

struct span
sentinel_channel_name(enum sentinel_channel channel)
{
	static const char *const names[SENTINEL_CHANNEL_COUNT] = {
		[SENTINEL_SWITCH] = "+switch-master",
		[SENTINEL_NEW_REPLICA] = "+slave",
		[SENTINEL_NEW_SENTINEL] = "+sentinel",
		[SENTINEL_DOWN] = "+sdown",
		[SENTINEL_UP] = "-sdown",
		[SENTINEL_ROLE] = "+role-change",
	};
	ASSERT(channel < SENTINEL_CHANNEL_COUNT);
	return span_of(names[channel]);
}

struct audience {
	sentinel_publisher *publish;
	void *owner;
};

static void
publish_text(struct audience to, enum sentinel_channel channel, const struct text *t)
{
	to.publish(to.owner, &(struct sentinel_event){channel, {(const uint8_t *)t->at, t->len}});
}

enum subject { AS_REPLICA, AS_SENTINEL };

static void
publish_member(struct audience to, enum sentinel_channel channel, const struct sentinel_view *view,
	       const struct sentinel_member *m, enum subject subject)
{
	char bytes[EVENT_MAX], name[ENDPOINT_MAX];
	struct text t = {.at = bytes, .size = sizeof(bytes)};
	if (subject == AS_SENTINEL)
		text_add(&t, "sentinel %s %s %u", m->id, m->host, m->sentinel_port);
	else
		text_add(&t, "slave %s %s %u", endpoint_of(m, name), m->host, m->port);
	text_add(&t, " @ %s %s %u", view->name, primary_of(view)->host, primary_of(view)->port);
	if (channel == SENTINEL_ROLE)
		text_add(&t, " new reported role is slave");
	publish_text(to, channel, &t);
}

void
sentinel_event_switch(const struct sentinel_place *former, const struct sentinel_view *view,
		      sentinel_publisher *publish, void *owner)
{
	const struct sentinel_member *primary = primary_of(view);
	char bytes[EVENT_MAX];
	struct text t = {.at = bytes, .size = sizeof(bytes)};
	if (former->port == primary->port && strcmp(former->host, primary->host) == 0)
		return;
	text_add(&t, "%s %s %u %s %u", view->name, former->host, former->port, primary->host,
		 primary->port);
	publish_text((struct audience){publish, owner}, SENTINEL_SWITCH, &t);
}

/* Lettuce takes only an event about a replica, since only that has the name after an @. */
void
sentinel_event_role(const struct sentinel_view *view, sentinel_publisher *publish, void *owner)
{
	if (view->count > 1)
		publish_member((struct audience){publish, owner}, SENTINEL_ROLE, view,
			       &view->members[view->primary == 0], AS_REPLICA);
}

static bool
has_same_address(const struct sentinel_member *a, const struct sentinel_member *b)
{
	return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* As in Valkey, a switch introduces all replicas anew. node-redis depends on that, because its
 * pattern for the switch itself matches nothing. */
void
sentinel_events_each(const struct sentinel_view *before, const struct sentinel_view *view,
		     sentinel_publisher *publish, void *owner)
{
	const struct audience to = {publish, owner};
	const struct sentinel_member *former = primary_of(before), *primary = primary_of(view);
	bool switches = !has_same_address(former, primary);
	if (switches) {
		const struct sentinel_place place = sentinel_view_primary_place(before);
		sentinel_event_switch(&place, view, publish, owner);
	}
	for (uint32_t i = 0; i < view->count; i++) {
		const struct sentinel_member *m = &view->members[i];
		const struct sentinel_member *old = sentinel_view_find(before, m->id);
		bool is_new = old == NULL || !has_same_address(old, m);
		if (is_new && i != 0)
			publish_member(to, SENTINEL_NEW_SENTINEL, view, m, AS_SENTINEL);
		if (m->is_reachable != (is_new || old->is_reachable))
			publish_member(to, m->is_reachable ? SENTINEL_UP : SENTINEL_DOWN, view, m,
				       AS_SENTINEL);
		if (m == primary)
			continue;
		if (is_new || switches)
			publish_member(to, SENTINEL_NEW_REPLICA, view, m, AS_REPLICA);
		if (m->is_down != (!is_new && old != former && old->is_down))
			publish_member(to, m->is_down ? SENTINEL_DOWN : SENTINEL_UP, view, m,
				       AS_REPLICA);
	}
}
