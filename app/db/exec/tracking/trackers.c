/* app/db/exec/tracking/trackers.c - the registry of the sessions that track keys, and their
 * settings. */
#include <string.h>

#include "app/db/exec/tracking/tracking_internal.h"

struct tracker *
tracker_find(const struct tracking *all, uint64_t id)
{
	struct chain_node *node;
	LIST_FOREACH (node, chain_table_bucket(&all->trackers, id), link) {
		struct tracker *t = (struct tracker *)node;
		if (tracker_id(t) == id)
			return tracker_has_ended(t) ? NULL : t;
	}
	return NULL;
}

bool
tracking_is_on(const struct server_group *group)
{
	return group->tracking != NULL && group->tracking->on > 0;
}

static bool
open_registry(struct server *server)
{
	struct allocator *a = server->watch_allocator;
	if (server->group->tracking != NULL)
		return true;
	struct tracking *all = a->alloc(a, sizeof(*all));
	if (all == NULL)
		return false;
	memset(all, 0, sizeof(*all));
	chain_table_init(&all->trackers);
	server->group->tracking = all;
	return true;
}

static bool
open_tracker(struct server *server, struct session *session, unsigned member)
{
	struct allocator *a = server->watch_allocator;
	if (session->tracker != NULL)
		return true;
	struct tracker *t = a->alloc(a, sizeof(*t));
	if (t == NULL)
		return false;
	*t = (struct tracker){.node.hash = session->id, .member = member, .session = session};
	chain_table_add(&server->group->tracking->trackers, a, &t->node);
	session->tracker = t;
	session->flags |= SESSION_TRACKING;
	return true;
}

static bool
open_target(struct server *server, uint64_t id)
{
	unsigned member;
	struct session *target = session_find(server->group, id, &member);
	if (!open_tracker(server, target, member))
		return false;
	target->tracker->is_target = true;
	return true;
}

static void
choose_listening(const struct server_group *group)
{
	for (unsigned i = 0; i < group->count; i++)
		watch_choose_listening(group->members[i]);
}

static bool
count_in(struct server *server)
{
	struct tracking *all = server->group->tracking;
	if (all->table == NULL)
		all->table = key_table_create(server->data);
	if (all->table == NULL)
		return false;
	all->on++;
	atomic_fetch_add(&all->clients, 1);
	choose_listening(server->group);
	return true;
}

bool
tracking_start(struct server *server, struct session *session,
	       const struct tracking_settings *settings)
{
	if (!open_registry(server) || !open_tracker(server, session, server->member) ||
	    (settings->redirect != 0 && !open_target(server, (uint64_t)settings->redirect)))
		return false;
	struct tracker *t = session->tracker;
	if (t->settings.options == 0 && !count_in(server))
		return false;
	t->settings = *settings;
	t->settings.options |= TRACKING_ON;
	t->broken = false;
	return true;
}

static void
turn_off(struct server *server, struct tracker *t)
{
	struct tracking *all = server->group->tracking;
	if (t->settings.options == 0)
		return;
	broadcast_leave(server, t);
	t->settings = (struct tracking_settings){0};
	t->caching = t->broken = false;
	if (!tracker_has_ended(t))
		atomic_fetch_sub(&all->clients, 1);
	if (--all->on > 0)
		return;
	tracking_retire_table(server);
	choose_listening(server->group);
}

void
tracking_stop(struct server *server, struct session *session)
{
	if (session->tracker != NULL)
		turn_off(server, session->tracker);
}

void
tracking_set_caching(struct session *session)
{
	session->tracker->caching = true;
	session->tracker->caching_until = session->commands;
}

struct tracking_status
tracking_status(const struct session *session)
{
	const struct tracker *t = session->tracker;
	const struct interest *interest;
	if (t == NULL || t->settings.options == 0)
		return (struct tracking_status){.redirect = -1};
	struct tracking_status status = {.options = t->settings.options,
					 .redirect = t->settings.redirect,
					 .caching = t->caching,
					 .broken = t->broken};
	LIST_FOREACH (interest, &t->interests, of_tracker)
		status.prefixes++;
	return status;
}

struct tracking_totals
tracking_totals(const struct server_group *group)
{
	const struct tracking *all = group->tracking;
	if (!tracking_is_on(group))
		return (struct tracking_totals){0};
	return (struct tracking_totals){.clients = atomic_load(&all->clients),
					.keys = key_table_count(all->table),
					.items = atomic_load(&all->table->items),
					.prefixes = all->prefix_count};
}

static void
end_tracker(struct server *home, struct tracker *t)
{
	if (t->queued)
		LIST_REMOVE(t, link);
	text_records_clear(&t->messages, home->allocator, 0);
	if (t->settings.options != 0)
		atomic_fetch_sub(&home->group->tracking->clients, 1);
	atomic_store(&t->ended, true);
	t->session->tracker = NULL;
	t->session->flags &= ~(uint32_t)SESSION_TRACKING;
	t->session = NULL;
	LIST_INSERT_HEAD(&home->tracking.ended, t, link);
}

void
tracking_close(struct server *server, struct session *session)
{
	if (session->tracker == NULL)
		return;
	end_tracker(server, session->tracker);
	if (server->group->count == 1)
		tracking_act(server);
}

bool
tracking_wants_barrier(const struct server *server)
{
	return !LIST_EMPTY(&server->tracking.ended);
}

void
tracking_act(struct server *server)
{
	struct allocator *a = server->watch_allocator;
	struct tracker *t;
	while ((t = LIST_FIRST(&server->tracking.ended)) != NULL) {
		LIST_REMOVE(t, link);
		turn_off(server, t);
		chain_table_remove(&server->group->tracking->trackers, a, &t->node);
		a->release(a, t, sizeof(*t));
	}
}

static void
free_registry(struct server *server)
{
	struct server_group *group = server->group;
	struct tracking *all = group->tracking;
	CHAIN_FOREACH (node, &all->trackers) {
		struct tracker *t = (struct tracker *)node;
		if (!tracker_has_ended(t))
			end_tracker(group->members[t->member], t);
	}
	for (unsigned i = 0; i < group->count; i++)
		tracking_act(group->members[i]);
	server->watch_allocator->release(server->watch_allocator, all, sizeof(*all));
	group->tracking = NULL;
}

void
tracking_free(struct server *server)
{
	struct key_table *table;
	if (server->member == 0 && server->group != NULL && server->group->tracking != NULL)
		free_registry(server);
	broadcast_free(server);
	while ((table = server->tracking.retired) != NULL) {
		server->tracking.retired = table->next;
		key_table_free_some(table, server->data, UINT64_MAX);
	}
}
