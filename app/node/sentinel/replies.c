/* app/node/sentinel/replies.c - a view goes in, and bytes come out. Every value of a row is a bulk
 * string, also in RESP3. */
#include "app/node/sentinel/replies.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/text.h"
#include "proto/base/assert.h"
#include "proto/resp/writer.h"

#define ENDPOINT_MAX   (BUS_NAME_MAX + sizeof("[]:65535"))
#define EVENT_MAX      2048 /* the set's name, and three hosts with their ports */
#define COMMON_FIELDS  7
#define STOCK_PRIORITY 100 /* the default of replica-priority; 0 says "never promoted" */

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
	size_t own_fields; /* that the caller adds */
};

/* Predis reads ip and port by their positions. */
static void
begin_row(const struct sentinel_view *view, const struct row *row, struct resp_writer *w)
{
	resp_map(w, COMMON_FIELDS + row->own_fields);
	add_text(w, "name", row->name);
	add_text(w, "ip", row->member->host);
	add_number(w, "port", row->port);
	add_text(w, "runid", row->member->id);
	add_text(w, "flags", row->flags);
	add_number(w, "last-ok-ping-reply", row->member->silent_ms);
	add_number(w, "down-after-milliseconds", view->down_after_ms);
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
	begin_row(view, &(struct row){m, view->name, "master", m->port, 6}, w);
	add_text(w, "role-reported", "master");
	add_number(w, "config-epoch", view->term);
	add_number(w, "num-slaves", view->count - 1);
	add_number(w, "num-other-sentinels", view->count - 1);
	add_number(w, "quorum", SENTINEL_QUORUM);
	add_number(w, "failover-timeout", view->failover_timeout_ms);
}

static void
reply_replica(const struct sentinel_view *view, const struct sentinel_member *m,
	      struct resp_writer *w)
{
	char name[ENDPOINT_MAX];
	const char *flags = !m->is_reachable ? "s_down,slave,disconnected"
			    : m->is_down     ? "s_down,slave"
					     : "slave";
	begin_row(view, &(struct row){m, endpoint_of(m, name), flags, m->port, 6}, w);
	add_text(w, "role-reported", "slave");
	add_text(w, "master-link-status", m->is_fit ? "ok" : "err");
	add_text(w, "master-host", primary_of(view)->host);
	add_number(w, "master-port", primary_of(view)->port);
	add_number(w, "slave-priority", m->is_fit ? STOCK_PRIORITY : 0);
	add_number(w, "slave-repl-offset", m->offset);
}

void
sentinel_reply_replicas(const struct sentinel_view *view, struct resp_writer *w)
{
	resp_array(w, view->count - 1);
	for (uint32_t i = 0; i < view->count; i++)
		if (i != view->primary)
			reply_replica(view, &view->members[i], w);
}

void
sentinel_reply_sentinels(const struct sentinel_view *view, struct resp_writer *w)
{
	resp_array(w, view->count - 1);
	for (uint32_t i = 1; i < view->count; i++) {
		const struct sentinel_member *m = &view->members[i];
		const char *flags = m->is_reachable ? "sentinel" : "s_down,sentinel,disconnected";
		begin_row(view, &(struct row){m, m->id, flags, m->sentinel_port, 0}, w);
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

static void
publish_member(struct audience to, enum sentinel_channel channel, const struct sentinel_view *view,
	       const struct sentinel_member *m)
{
	char bytes[EVENT_MAX], name[ENDPOINT_MAX];
	struct text t = {.at = bytes, .size = sizeof(bytes)};
	if (channel == SENTINEL_NEW_SENTINEL)
		text_add(&t, "sentinel %s %s %u", m->id, m->host, m->sentinel_port);
	else
		text_add(&t, "slave %s %s %u", endpoint_of(m, name), m->host, m->port);
	text_add(&t, " @ %s %s %u", view->name, primary_of(view)->host, primary_of(view)->port);
	publish_text(to, channel, &t);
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
		char bytes[EVENT_MAX];
		struct text t = {.at = bytes, .size = sizeof(bytes)};
		text_add(&t, "%s %s %u %s %u", view->name, former->host, former->port,
			 primary->host, primary->port);
		publish_text(to, SENTINEL_SWITCH, &t);
	}
	for (uint32_t i = 0; i < view->count; i++) {
		const struct sentinel_member *m = &view->members[i];
		const struct sentinel_member *old = sentinel_view_find(before, m->id);
		bool is_new = old == NULL || !has_same_address(old, m);
		if (is_new && i != 0)
			publish_member(to, SENTINEL_NEW_SENTINEL, view, m);
		if (m == primary)
			continue;
		if (is_new || switches)
			publish_member(to, SENTINEL_NEW_REPLICA, view, m);
		if (m->is_down != (!is_new && old != former && old->is_down))
			publish_member(to, m->is_down ? SENTINEL_DOWN : SENTINEL_UP, view, m);
	}
}
