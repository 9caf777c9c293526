/* app/cmd/blocked_client.c - queues at keys, and running a command again when its turn has come.
 *
 * The queues hang on the watched keys of watch.c, which hears of every change. So no handler has to
 * signal that a key is ready.
 */
#include "app/cmd/blocked_client.h"

#include <math.h>

#include "app/cmd/command.h"
#include "app/cmd/redirect.h"
#include "app/cmd/text.h"

/* ---- handlers ---- */

bool
take_timeout(struct span word, uint64_t *timeout_ms, struct resp_writer *w)
{
	long double seconds;
	if (!float_parse(word, &seconds)) {
		resp_error(w, "ERR timeout is not a float or out of range");
		return false;
	}
	long double ms = ceill(seconds * 1000);
	if (ms < 0 || ms >= 0x1p63L) { /* as in Redis, where it overflows */
		resp_error(w, "ERR timeout is negative");
		return false;
	}
	*timeout_ms = ms < (long double)TIMEOUT_MS_MAX ? (uint64_t)ms : TIMEOUT_MS_MAX;
	return true;
}

void
blocked_client_narrow(const struct call *call, struct blocked_client_keys *keys)
{
	if (call->blocked_client == NULL || call->blocked_client->ready == 0)
		return;
	keys->first = call->blocked_client->ready;
	keys->count = 1;
}

const struct blocked_client_place *
blocked_client_ready(const struct call *call)
{
	const struct blocked_client *t = call->blocked_client;
	uint32_t i = 0;
	if (t == NULL || t->ready == 0)
		return NULL;
	while (t->places[i].argument != t->ready)
		i++;
	return &t->places[i];
}

/* Queues the client at each key, once even if it is named twice. Returns false without memory. */
static bool
take_places(struct blocked_client *t, const struct blocked_client_keys *keys)
{
	struct server *server = t->server;
	for (uint32_t i = 0; i < keys->count; i++) {
		struct blocked_client_place *place = &t->places[t->place_count];
		struct key key;
		keyspace_key(server->keys, t->call->argv[keys->first + i], &key);
		struct server *key_owner = owner_of_key(server, &key);
		struct watched_key *k = watched_key_open(key_owner, &key);
		if (k == NULL)
			return false;
		if (!TAILQ_EMPTY(&k->places) &&
		    TAILQ_LAST(&k->places, place_list)->blocked_client == t)
			continue;
		k->needed |= keys->needs_keys;
		*place = (struct blocked_client_place){.blocked_client = t,
						       .key = k,
						       .argument = keys->first + i,
						       .member = (uint8_t)key_owner->member};
		TAILQ_INSERT_TAIL(&k->places, place, link);
		t->place_count++;
	}
	return true;
}

static void
leave_places(struct blocked_client *t)
{
	struct allocator *a = t->server->allocator;
	for (uint32_t i = 0; i < t->place_count; i++) {
		struct blocked_client_place *place = &t->places[i];
		if (place->key == NULL) /* the key's member was destroyed */
			continue;
		TAILQ_REMOVE(&place->key->places, place, link);
		watched_key_close(t->server->group->members[place->member], place->key);
	}
	a->release(a, t->places, t->place_max * sizeof(*t->places));
	t->places = NULL;
	t->place_count = 0;
}

/* Blocks a client after its call has run. It has no alarm yet and is on no list. */
static void
begin_waiting(struct blocked_client *t, uint64_t timeout_ms)
{
	struct server *server = t->server;
	struct blocked_clients *all = &server->blocked_clients;
	t->waits = true;
	t->spans = server->acting;
	t->silent = (t->call->session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) != 0;
	server->stats[t->call->command - command_table].calls--; /* counted when answered */
	server->blocked++;
	LIST_INSERT_HEAD(&all->waiting, t, link);
	if (all->count++ == 0) /* the wheel was not advanced while it was empty */
		wheel_advance(&all->alarms, server->now_us);
	if (timeout_ms > 0)
		wheel_add(&all->alarms, &t->alarm, server->now_us + timeout_ms * 1000);
}

bool
blocked_client_wait(struct server *server, struct call *call,
		    const struct blocked_client_keys *keys, struct resp_writer *w)
{
	struct blocked_client *t = call->blocked_client;
	struct allocator *a = server->allocator;
	if (t == NULL)
		return false;
	t->server = server;
	t->type = keys->type;
	t->can_serve = keys->can_serve;
	t->needs_keys = keys->needs_keys;
	t->place_max = keys->count;
	t->places = a->alloc(a, keys->count * sizeof(*t->places));
	if (t->places != NULL && take_places(t, keys)) {
		begin_waiting(t, keys->timeout_ms);
		return true;
	}
	leave_places(t);
	reply_out_of_memory(w);
	return true;
}

/* ---- being answered ---- */

void
blocked_clients_init(struct server *server)
{
	struct blocked_clients *all = &server->blocked_clients;
	TAILQ_INIT(&all->ready);
	TAILQ_INIT(&all->deferred);
	wheel_init(&all->alarms, server->now_us);
}

void
blocked_clients_free(struct server *server)
{
	struct blocked_client *t;
	LIST_FOREACH (t, &server->blocked_clients.waiting, link)
		leave_places(t);
}

void
blocked_client_give(struct blocked_client *blocked_client, struct call *call,
		    struct resp_writer *writer)
{
	*blocked_client = (struct blocked_client){.call = call, .writer = writer};
	call->blocked_client = blocked_client;
}

/* Moves a client whose reply has been written to the list of answered ones. */
static void
finish(struct blocked_client *t)
{
	struct blocked_clients *all = &t->server->blocked_clients;
	t->waits = false;
	leave_places(t);
	wheel_cancel(&all->alarms, &t->alarm);
	if (t->timed_out)
		LIST_REMOVE(t, timed_out_link);
	LIST_REMOVE(t, link);
	LIST_INSERT_HEAD(&all->answered, t, link);
	all->count--;
	t->server->blocked--;
}

struct blocked_client *
blocked_clients_answered(struct server *server)
{
	struct blocked_client *t = LIST_FIRST(&server->blocked_clients.answered);
	if (t != NULL)
		LIST_REMOVE(t, link);
	return t;
}

void
blocked_client_end(struct blocked_client *t, enum unblock_reason reason)
{
	struct resp_writer *w = t->writer;
	t->gone = reason == UNBLOCK_GONE;
	t->server->stats[t->call->command - command_table].calls++;
	if (reason == UNBLOCK_ROLE) {
		resp_error(w, UNBLOCKED_ROLE_ERROR);
		t->call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	} else if (reason == UNBLOCK_COMMAND && !t->silent) {
		resp_error(w, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
	} else if (reason == UNBLOCK_NO_KEY && !t->silent) {
		resp_error(w, "UNBLOCKED the stream key no longer exists");
	} else if (reason == UNBLOCK_TIMEOUT && !t->silent) {
		resp_null_array(w); /* for every blocking command */
	}
	finish(t);
}

/* ---- keys that are ready ---- */

/* Runs the command again for this key alone. server is the member that is executing. */
static void
serve_place(struct server *server, const struct blocked_client_place *place)
{
	struct blocked_client *t = place->blocked_client;
	struct resp_writer nowhere = {.sink = &call_nowhere, .protocol = t->writer->protocol};
	struct resp_writer *w = t->silent ? &nowhere : t->writer;
	uint32_t errors = w->errors;
	t->ready = place->argument;
	t->call->grouped = false;
	call_run(server, t->call, w);
	if (w->errors != errors)
		server_count_error(server, w->error);
	finish(t);
}

static bool
has_left(const struct blocked_client *t)
{
	return t->left != NULL && atomic_load_explicit(t->left, memory_order_relaxed);
}

enum prospect { STAYS, SERVED, ENDS };

static enum prospect
prospect_of(const struct server *server, const struct blocked_client_place *place,
	    const struct entry *e)
{
	const struct blocked_client *t = place->blocked_client;
	if (e == NULL || e->type != t->type)
		return t->needs_keys ? ENDS : STAYS;
	return t->can_serve == NULL || t->can_serve(server, place, e) ? SERVED : STAYS;
}

static void
serve_key(struct server *server, struct server *key_owner, struct watched_key *k)
{
	struct blocked_client_place *place = TAILQ_FIRST(&k->places), *next;
	const struct key key = {k->name, k->len, k->slot, k->node.hash};
	for (; place != NULL; place = next) {
		next = TAILQ_NEXT(place, link);
		const struct entry *e = keyspace_find(key_owner->keys, &key, server->unix_ms);
		if (e == NULL && !k->needed) /* all the others stay */
			return;
		enum prospect prospect = prospect_of(server, place, e);
		if (prospect == STAYS)
			continue;
		if (place->blocked_client->spans && !server->acting) {
			TAILQ_INSERT_TAIL(&key_owner->blocked_clients.deferred, k, ready_link);
			return;
		}
		if (has_left(place->blocked_client))
			blocked_client_end(place->blocked_client, UNBLOCK_GONE);
		else if (prospect == ENDS)
			blocked_client_end(place->blocked_client, UNBLOCK_NO_KEY);
		else
			serve_place(server, place);
	}
}

/* Serves the clients at one member's ready keys. k->ready stays set meanwhile, so that the key is
 * not freed, and is not made ready again by its own clients' commands. */
static void
serve_ready(struct server *server, struct server *key_owner)
{
	struct ready_list *ready = &key_owner->blocked_clients.ready;
	struct watched_key *k;
	while ((k = TAILQ_FIRST(ready)) != NULL) {
		TAILQ_REMOVE(ready, k, ready_link);
		serve_key(server, key_owner, k);
		if (TAILQ_LAST(&key_owner->blocked_clients.deferred, ready_list) == k)
			continue;
		k->ready = false;
		watched_key_close(key_owner, k);
	}
}

void
blocked_clients_serve(struct server *server)
{
	if (!server->acting) {
		serve_ready(server, server);
		return;
	}
	for (bool more = true; more;) { /* a served client may push to another key */
		more = false;
		for (unsigned i = 0; i < server->group->count; i++) {
			struct server *key_owner = server->group->members[i];
			more |= !TAILQ_EMPTY(&key_owner->blocked_clients.ready);
			serve_ready(server, key_owner);
		}
	}
}

/* ---- timeouts, and waits that others end ---- */

static void
redirect_moved(struct server *server)
{
	struct blocked_client *t, *next;
	for (t = LIST_FIRST(&server->blocked_clients.waiting); t != NULL; t = next) {
		next = LIST_NEXT(t, link);
		struct resp_writer nowhere = {.sink = &call_nowhere};
		if (redirect_waiting(server, t->call, t->silent ? &nowhere : t->writer))
			finish(t);
	}
}

void
blocked_clients_tick(struct server *server, bool slots)
{
	struct blocked_clients *all = &server->blocked_clients;
	struct wheel_node *node;
	if (all->count == 0)
		return;
	serve_ready(server, server); /* keys that expiry has made ready */
	while ((node = wheel_advance(&all->alarms, server->now_us)) != NULL) {
		struct blocked_client *t =
			(struct blocked_client *)((char *)node -
						  offsetof(struct blocked_client, alarm));
		if (!t->spans) {
			blocked_client_end(t, UNBLOCK_TIMEOUT);
			continue;
		}
		t->timed_out = true;
		LIST_INSERT_HEAD(&all->timed_out, t, timed_out_link);
	}
	if (slots && server->group->slots != NULL)
		redirect_moved(server);
}

uint64_t
blocked_clients_next_at(const struct server *server)
{
	return server->blocked_clients.count > 0 ? wheel_next_at(&server->blocked_clients.alarms)
						 : UINT64_MAX;
}

bool
blocked_clients_want_barrier(const struct server *server)
{
	return !LIST_EMPTY(&server->blocked_clients.timed_out) ||
	       !TAILQ_EMPTY(&server->blocked_clients.deferred);
}

/* Makes the keys ready that have waited for a barrier, and returns whether there were any. */
static bool
ready_deferred(struct blocked_clients *all)
{
	bool any = !TAILQ_EMPTY(&all->deferred);
	TAILQ_CONCAT(&all->ready, &all->deferred, ready_link);
	return any;
}

void
blocked_clients_act(struct server *server)
{
	struct blocked_clients *all = &server->blocked_clients;
	struct blocked_client *t;
	bool has_work = !LIST_EMPTY(&all->timed_out);
	for (unsigned i = 0; i < server->group->count; i++)
		has_work |= ready_deferred(&server->group->members[i]->blocked_clients);
	if (!has_work)
		return;
	server_set_acting(server, true);
	blocked_clients_serve(server);
	while ((t = LIST_FIRST(&all->timed_out)) != NULL)
		blocked_client_end(t, UNBLOCK_TIMEOUT);
	server->group->joint_writes++; /* one of them may have been a BLMOVE */
	server_set_acting(server, false);
	server->acted = true; /* until server_show_key_count() */
	server_show_key_count(server);
}

bool
blocked_clients_unblock(struct server *server, uint64_t session_id, enum unblock_reason reason)
{
	struct blocked_client *t;
	for (unsigned i = 0; i < server->group->count; i++)
		LIST_FOREACH (t, &server->group->members[i]->blocked_clients.waiting, link)
			if (t->call->session->id == session_id) {
				blocked_client_end(t, reason);
				return true;
			}
	return false;
}

void
blocked_clients_drop(struct server *server, bool (*belongs)(const struct session *, const void *),
		     const void *owner)
{
	for (unsigned i = 0; i < server->group->count; i++) {
		struct blocked_client *t = LIST_FIRST(
					      &server->group->members[i]->blocked_clients.waiting),
				      *next;
		for (; t != NULL; t = next) {
			next = LIST_NEXT(t, link);
			if (belongs(t->call->session, owner))
				blocked_client_end(t, UNBLOCK_GONE);
		}
	}
}

void
blocked_clients_end_all(struct server *server, enum unblock_reason reason)
{
	struct blocked_client *t;
	for (unsigned i = 0; i < server->group->count; i++)
		while ((t = LIST_FIRST(&server->group->members[i]->blocked_clients.waiting)) !=
		       NULL)
			blocked_client_end(t, reason);
}
