/* app/db/exec/tracking/trackers.c - the registry of the sessions that track keys, and their
 * settings. */
#include <string.h>

#include "app/db/exec/tracking/tracking_internal.h"

#define ACT_AFTER_US 1000000 /* so clients that come and go cost a server one barrier a second */
#define ENDED_MAX    1024u   /* trackers of a server that wait for that barrier */

struct tracker *
tracker_find(const struct tracking *all, uint64_t id)
{
	for (struct tracker *t = all->chains[id % TRACKER_CHAINS]; t != NULL; t = t->next)
		if (tracker_id(t) == id)
			return tracker_has_ended(t) ? NULL : t;
	return NULL;
}

static bool
is_alone(const struct server *server)
{
	return !keyspace_needs_locks(server->keys);
}

bool
tracking_is_on(const struct server_group *group)
{
	return group->tracking != NULL && group->tracking->table != NULL;
}

bool
tracking_is_local(const struct server *server, const struct session *session,
		  const struct tracking_settings *settings)
{
	const struct tracking *all = server->group->tracking;
	unsigned old = session->tracker != NULL ? session->tracker->settings.options : 0;
	if (((old | settings->options) & TRACKING_BCAST) || !tracking_is_on(server->group))
		return false;
	if (settings->redirect != 0) {
		const struct tracker *target = tracker_find(all, (uint64_t)settings->redirect);
		return target != NULL && target->is_target;
	}
	return (settings->options & TRACKING_ON) || old == 0 || atomic_load(&all->clients) > 1;
}

bool
tracking_finds_target(const struct server *server, uint64_t id)
{
	unsigned number;
	if (is_alone(server))
		return session_find(server->group, id, &number) != NULL;
	return tracker_find(server->group->tracking, id) != NULL;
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
	server->group->tracking = all;
	return true;
}

static bool
open_tracker(struct server *server, struct session *session, unsigned number)
{
	struct allocator *a = server->watch_allocator;
	if (session->tracker != NULL)
		return true;
	struct tracker *t = a->alloc(a, sizeof(*t));
	if (t == NULL)
		return false;
	*t = (struct tracker){.id = session->id, .server_number = number, .session = session};
	_Atomic(struct tracker *) *chain = &server->group->tracking->chains[t->id % TRACKER_CHAINS];
	while (!atomic_compare_exchange_weak(chain, &t->next, t))
		;
	session->tracker = t;
	session->flags |= SESSION_TRACKING;
	return true;
}

static bool
open_target(struct server *server, uint64_t id)
{
	unsigned number;
	if (!is_alone(server)) /* it is a target already */
		return true;
	struct session *target = session_find(server->group, id, &number);
	if (!open_tracker(server, target, number))
		return false;
	target->tracker->is_target = true;
	return true;
}

static void
choose_listening(const struct server_group *group)
{
	for (unsigned i = 0; i < group->count; i++)
		watch_choose_listening(group->servers[i]);
}

static bool
count_in(struct server *server)
{
	struct tracking *all = server->group->tracking;
	if (all->table == NULL) {
		all->table = key_table_create(server->data);
		choose_listening(server->group);
	}
	if (all->table == NULL)
		return false;
	atomic_fetch_add(&all->clients, 1);
	return true;
}

bool
tracking_start(struct server *server, struct session *session,
	       const struct tracking_settings *settings)
{
	if (!open_registry(server) || !open_tracker(server, session, server->number) ||
	    (settings->redirect != 0 && !open_target(server, (uint64_t)settings->redirect)))
		return false;
	struct tracker *t = session->tracker;
	if (t->settings.options == 0 && !count_in(server))
		return false;
	t->settings.redirect = settings->redirect;
	t->settings.options = settings->options | TRACKING_ON;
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
	t->settings.options = 0;
	t->settings.redirect = 0;
	t->caching = t->broken = false;
	if (!tracker_has_ended(t))
		atomic_fetch_sub(&all->clients, 1);
}

static void
act_within(struct server *server, uint64_t us)
{
	uint64_t *at_us = &server->tracking.act_at_us;
	if (*at_us == 0 || server->now_us + us < *at_us)
		*at_us = server->now_us + us;
}

void
tracking_stop(struct server *server, struct session *session)
{
	if (session->tracker == NULL)
		return;
	turn_off(server, session->tracker);
	if (is_alone(server))
		tracking_act(server);
	else if (atomic_load(&server->group->tracking->clients) == 0)
		act_within(server, ACT_AFTER_US);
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
	if (!tracking_is_on(group) || atomic_load(&all->clients) == 0)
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
	bool is_urgent = ++home->tracking.ended_count >= ENDED_MAX || !LIST_EMPTY(&t->interests);
	act_within(home, is_urgent ? 0 : ACT_AFTER_US);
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
	return server->tracking.act_at_us != 0 && server->now_us >= server->tracking.act_at_us;
}

static void
unchain(struct tracking *all, const struct tracker *t)
{
	struct tracker *first = all->chains[t->id % TRACKER_CHAINS], **at = &first;
	while (*at != t)
		at = &(*at)->next;
	*at = t->next;
	all->chains[t->id % TRACKER_CHAINS] = first;
}

void
tracking_act(struct server *server)
{
	struct allocator *a = server->watch_allocator;
	struct tracker *t;
	while ((t = LIST_FIRST(&server->tracking.ended)) != NULL) {
		LIST_REMOVE(t, link);
		turn_off(server, t);
		unchain(server->group->tracking, t);
		a->release(a, t, sizeof(*t));
	}
	server->tracking.ended_count = 0;
	server->tracking.act_at_us = 0;
	if (!tracking_is_on(server->group) || atomic_load(&server->group->tracking->clients) > 0)
		return;
	tracking_retire_table(server);
	choose_listening(server->group);
}

static void
free_registry(struct server *server)
{
	struct server_group *group = server->group;
	struct tracking *all = group->tracking;
	for (unsigned i = 0; i < TRACKER_CHAINS; i++)
		for (struct tracker *t = all->chains[i]; t != NULL; t = t->next)
			if (!tracker_has_ended(t))
				end_tracker(group->servers[t->server_number], t);
	for (unsigned i = 0; i < group->count; i++)
		tracking_act(group->servers[i]);
	server->watch_allocator->release(server->watch_allocator, all, sizeof(*all));
	group->tracking = NULL;
}

void
tracking_free(struct server *server)
{
	struct key_table *table;
	if (server->number == 0 && server->group != NULL && server->group->tracking != NULL)
		free_registry(server);
	broadcast_free(server);
	while ((table = server->tracking.retired) != NULL) {
		server->tracking.retired = table->next;
		key_table_free_some(table, server->data, UINT64_MAX);
	}
}
