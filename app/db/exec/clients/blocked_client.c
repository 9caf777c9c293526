/* app/db/exec/clients/blocked_client.c - queues at keys, and running a command again when its turn
 * has come.
 *
 * The queues hang on the watched keys of watch.c, which hears of every change. So no handler has to
 * signal that a key is ready.
 */
#include "app/db/exec/clients/blocked_client.h"

#include <math.h>

#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/text.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"

/* ---- handlers ---- */

/* Current servers refuse a timeout whose end overflows. Programs pass it to mean "for ever". */
static bool
check_timeout(long double ms, uint64_t *timeout_ms, struct resp_writer *w)
{
	if (ms < 0 || ms >= 0x1p63L) {
		resp_error(w, ms < 0 ? "ERR timeout is negative" : "ERR timeout is out of range");
		return false;
	}
	*timeout_ms = ms < (long double)TIMEOUT_MS_MAX ? (uint64_t)ms : TIMEOUT_MS_MAX;
	return true;
}

bool
take_timeout(struct span word, uint64_t *timeout_ms, struct resp_writer *w)
{
	long double seconds;
	if (float_parse(word, &seconds))
		return check_timeout(ceill(seconds * 1000), timeout_ms, w);
	resp_error(w, "ERR timeout is not a float or out of range");
	return false;
}

bool
take_timeout_ms(struct span word, uint64_t *timeout_ms, struct resp_writer *w)
{
	int64_t ms;
	if (number_parse(word.at, word.len, &ms))
		return check_timeout((long double)ms, timeout_ms, w);
	resp_error(w, "ERR timeout is not an integer or out of range");
	return false;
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
		struct watched_key *k = watched_key_open(server, &key);
		if (k == NULL)
			return false;
		if (!TAILQ_EMPTY(&k->places) &&
		    TAILQ_LAST(&k->places, place_list)->blocked_client == t)
			continue;
		server->stats.gauges.blocking_keys += TAILQ_EMPTY(&k->places);
		server->stats.gauges.needed_keys += keys->needs_keys && k->needed == 0;
		k->needed += keys->needs_keys;
		*place = (struct blocked_client_place){
			.blocked_client = t, .key = k, .argument = keys->first + i};
		TAILQ_INSERT_TAIL(&k->places, place, link);
		t->place_count++;
	}
	return true;
}

static void
leave_place(struct server *server, struct blocked_client_place *place)
{
	struct watched_key *k = place->key;
	TAILQ_REMOVE(&k->places, place, link);
	server->stats.gauges.blocking_keys -= TAILQ_EMPTY(&k->places);
	if (place->blocked_client->needs_keys && --k->needed == 0)
		server->stats.gauges.needed_keys--;
	watched_key_close(server, k);
	place->key = NULL;
}

static void
free_places(struct blocked_client *t)
{
	struct allocator *a = t->server->allocator;
	a->release(a, t->places, t->place_max * sizeof(*t->places));
	t->places = NULL;
}

/* Returns false if a slot is busy. */
static bool
leave_places(struct blocked_client *t)
{
	struct server *server = t->server;
	uint32_t held = keyspace_locks_held(server->keys);
	for (; t->place_count > 0; t->place_count--) {
		struct blocked_client_place *place = &t->places[t->place_count - 1];
		if (place->key == NULL)
			continue;
		if (!server_lock(server, place->key->slot))
			return false;
		leave_place(server, place);
		keyspace_unlock(server->keys, held);
	}
	free_places(t);
	return true;
}

/* The call has only a stand-in for the client's session. */
static struct session *
client_of(const struct blocked_client *t)
{
	return (struct session *)(uintptr_t)session_origin(t->call->session);
}

/* Blocks a client after its call has run. It has no alarm yet and is on no list. */
static void
begin_waiting(struct blocked_client *t, uint64_t timeout_ms)
{
	struct server *server = t->server;
	struct blocked_clients *all = &server->blocked_clients;
	t->waits = true;
	client_of(t)->blocked = t;
	t->silent = (t->call->session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) != 0;
	atomic_fetch_add_explicit(&all->count, 1, memory_order_relaxed);
	if (LIST_EMPTY(&all->waiting)) /* the wheel was not advanced while it was empty */
		wheel_advance(&all->alarms, server->now_us);
	LIST_INSERT_HEAD(&all->waiting, t, link);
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
	t->polls = keys->polls;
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
	STAILQ_INIT(&all->answered);
	TAILQ_INIT(&all->ready);
	TAILQ_INIT(&all->deferred);
	wheel_init(&all->alarms, server->now_us);
}

void
blocked_clients_free(struct server *server)
{
	struct blocked_client *t;
	LIST_FOREACH (t, &server->blocked_clients.waiting, link)
		free_places(t);
}

void
blocked_client_give(struct blocked_client *blocked_client, struct call *call,
		    struct resp_writer *writer)
{
	*blocked_client = (struct blocked_client){.call = call, .writer = writer};
	call->blocked_client = blocked_client;
}

static bool
is_claimed(const struct blocked_client *t)
{
	return atomic_load_explicit(&t->claimed, memory_order_relaxed);
}

/* Gets the right to reply to the client (rule "The writer serves"), and lists it as answered. */
static bool
claim(struct server *server, struct blocked_client *t)
{
	if (atomic_exchange(&t->claimed, true))
		return false;
	atomic_fetch_sub_explicit(&t->server->blocked_clients.count, 1, memory_order_relaxed);
	server->hooks.serve.open_reply(server->hooks.serve.owner, t);
	STAILQ_INSERT_TAIL(&server->blocked_clients.answered, t, answered_link);
	return true;
}

struct blocked_client *
blocked_clients_answered(struct server *server)
{
	struct blocked_client *t = STAILQ_FIRST(&server->blocked_clients.answered);
	if (t != NULL)
		STAILQ_REMOVE_HEAD(&server->blocked_clients.answered, answered_link);
	return t;
}

bool
blocked_client_leave(struct blocked_client *t)
{
	if (!leave_places(t))
		return false;
	wheel_cancel(&t->server->blocked_clients.alarms, &t->alarm);
	if (t->server->blocked_clients.swept == t)
		t->server->blocked_clients.swept = LIST_NEXT(t, link);
	LIST_REMOVE(t, link);
	t->waits = false;
	client_of(t)->blocked = NULL;
	return true;
}

bool
blocked_client_end(struct server *server, struct blocked_client *t, enum unblock_reason reason)
{
	struct resp_writer *w = t->writer;
	if (!claim(server, t))
		return false;
	t->gone = reason == UNBLOCK_GONE;
	bool fails = reason == UNBLOCK_ROLE || reason == UNBLOCK_COMMAND;
	if (!t->gone)
		server_note_call(server, t->call, fails ? "UNBLOCKED" : NULL, 0);
	if (reason == UNBLOCK_ROLE) {
		resp_error(w, UNBLOCKED_ROLE_ERROR);
		t->call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	} else if (reason == UNBLOCK_COMMAND && !t->silent) {
		resp_error(w, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
	} else if (reason == UNBLOCK_TIMEOUT && !t->silent) {
		resp_null_array(w); /* for every blocking command */
	}
	return true;
}

/* ---- keys that are ready ---- */

/* Runs the command again for this key alone. */
static void
serve_place(struct server *server, struct blocked_client_place *place)
{
	struct blocked_client *t = place->blocked_client;
	if (!claim(server, t))
		return;
	struct resp_writer nowhere = {.sink = &call_nowhere, .protocol = t->writer->protocol};
	struct resp_writer *w = t->silent ? &nowhere : t->writer;
	uint32_t errors = w->errors;
	t->ready = place->argument;
	t->call->grouped = false;
	bool frozen = server->access.frozen;
	server->access.frozen = (t->call->session->flags & SESSION_NO_TOUCH) != 0;
	if (!refuse_after_waiting(server, t->call, w))
		call_run(server, t->call, w);
	server->access.frozen = frozen;
	if (w->errors != errors)
		server_count_error(server, w->error);
	leave_place(server, place);
}

static bool
is_servable(const struct server *server, const struct blocked_client_place *place,
	    const struct entry *e)
{
	const struct blocked_client *t = place->blocked_client;
	if (is_claimed(t))
		return false;
	if (e == NULL || e->type != t->type)
		return t->needs_keys;
	return t->can_serve == NULL || t->can_serve(server, place, e);
}

/* Returns whether serving the client uses only the key that is ready. The event "new" and the
 * expiry times of a writable replica make every command look at all its keys. */
static bool
uses_one_key(const struct server *server, const struct blocked_client *t)
{
	return t->type != VALUE_STREAM && t->call->command->event_form != EVENT_MOVED &&
	       (server->notices.classes & NOTIFY_NEW) == 0 && server->config.replica_read_only;
}

static bool
can_run(struct server *server, const struct blocked_client *t)
{
	return (uses_one_key(server, t) && server->group->held_slots == NULL) ||
	       (call_lock_also(server, t->call) && !call_writes_moving_key(server, t->call));
}

/* Returns false if a client could be served, but has to wait for another of its keys (rule
 * "Deferred keys"). */
static bool
serve_key(struct server *server, struct watched_key *k)
{
	struct blocked_client_place *place = TAILQ_FIRST(&k->places), *next;
	for (; place != NULL; place = next) {
		next = TAILQ_NEXT(place, link);
		const struct key key = watched_key_select(server, k);
		const struct entry *e = keyspace_find(server->keys, &key, server->unix_ms);
		if (e == NULL && k->needed == 0) /* all the others stay */
			break;
		if (!is_servable(server, place, e))
			continue;
		if (!can_run(server, place->blocked_client))
			return false;
		serve_place(server, place);
	}
	return true;
}

static void
defer(struct server *server, struct watched_key *k)
{
	TAILQ_INSERT_TAIL(&server->blocked_clients.deferred, k, ready_link);
	server_retry_soon(server);
}

/* k->ready stays set while a key is served, so that the key is not freed, and is not made ready
 * again by its own clients' commands. */
void
blocked_clients_serve(struct server *server)
{
	struct ready_list *ready = &server->blocked_clients.ready;
	struct watched_key *k;
	while ((k = TAILQ_FIRST(ready)) != NULL) {
		TAILQ_REMOVE(ready, k, ready_link);
		if (group_has(server->group, STOP_MUST_EXIT) || !serve_key(server, k)) {
			defer(server, k);
			continue;
		}
		k->ready = false;
		watched_key_close(server, k);
	}
}

/* Serving a client writes, so it waits for the end of a pause. */
static void
serve_deferred(struct server *server)
{
	struct ready_list keys = TAILQ_HEAD_INITIALIZER(keys);
	struct watched_key *k;
	TAILQ_CONCAT(&keys, &server->blocked_clients.deferred, ready_link);
	while ((k = TAILQ_FIRST(&keys)) != NULL) {
		TAILQ_REMOVE(&keys, k, ready_link);
		if (server_was_delayed(server, ACTION_CHANGE) || !server_lock(server, k->slot)) {
			defer(server, k);
			continue;
		}
		pubsub_catch_up(server);
		TAILQ_INSERT_TAIL(&server->blocked_clients.ready, k, ready_link);
		blocked_clients_serve(server);
		server_unlock(server);
	}
}

/* Makes the key ready if it has something for the client by now. Other servers change a place
 * under the lock of its slot. */
static void
poll_place(struct server *server, const struct blocked_client_place *place)
{
	struct span name = place->blocked_client->call->argv[place->argument];
	struct watched_key *k =
		server_lock(server, key_slot(name.at, name.len)) ? place->key : NULL;
	if (k != NULL && !k->ready) {
		const struct key key = watched_key_select(server, k);
		k->ready = is_servable(server, place, keyspace_find(server->keys, &key, 0));
		if (k->ready)
			defer(server, k);
	}
	server_unlock(server);
}

/* ---- timeouts, and waits that others end ---- */

static bool
redirect_if_moved(struct server *server, struct blocked_client *t, bool must_leave)
{
	uint8_t text[RESP_ROOM_MAX];
	struct resp_writer w = {.at = text, .end = text + sizeof(text), .sink = &call_nowhere};
	if (is_claimed(t) || !redirect_waiting(server, t->call, must_leave, &w) ||
	    !claim(server, t))
		return false;
	t->call->refused = true; /* the reply depends on no write */
	if (!t->silent)
		resp_raw(t->writer, (struct span){text, (size_t)(w.at - text)});
	return true;
}

/* Goes on with the round that looks for what no write announces. */
static void
sweep_clients(struct server *server)
{
	struct blocked_clients *all = &server->blocked_clients;
	unsigned seen = 0;
	for (unsigned answered = 0;
	     all->swept != NULL && seen < SWEEP_STEP && answered < turn_frames(server); seen++) {
		struct blocked_client *t = all->swept;
		all->swept = LIST_NEXT(t, link);
		for (uint32_t i = 0; t->polls && i < t->place_count && !is_claimed(t); i++)
			poll_place(server, &t->places[i]);
		answered += server->group->sharded && redirect_if_moved(server, t, false);
	}
	turn_spend(server, seen);
}

void
blocked_clients_tick(struct server *server, bool rounds)
{
	struct blocked_clients *all = &server->blocked_clients;
	struct wheel_node *node;
	blocked_clients_serve(server); /* with one server: keys that expiry has made ready */
	if (rounds && all->swept == NULL)
		all->swept = LIST_FIRST(&all->waiting);
	sweep_clients(server);
	serve_deferred(server);
	if (LIST_EMPTY(&all->waiting))
		return;
	for (unsigned i = 0; i < turn_frames(server) &&
			     (node = wheel_advance(&all->alarms, server->now_us)) != NULL;
	     i++) {
		void *t = (char *)node - offsetof(struct blocked_client, alarm);
		blocked_client_end(server, t, UNBLOCK_TIMEOUT);
	}
}

uint64_t
blocked_clients_next_at(const struct server *server)
{
	const struct blocked_clients *all = &server->blocked_clients;
	if (all->swept != NULL)
		return server->now_us;
	return LIST_EMPTY(&all->waiting) ? UINT64_MAX : wheel_next_at(&all->alarms);
}

bool
blocked_client_unblock(struct server *server, const struct session *session,
		       enum unblock_reason reason)
{
	return session->blocked != NULL && blocked_client_end(server, session->blocked, reason);
}

void
blocked_client_drop(struct server *server, const struct session *session)
{
	if (session->flags & SESSION_CLOSE_NOW)
		blocked_client_unblock(server, session, UNBLOCK_GONE);
}

/* A replica would serve a new read of a READONLY client, and so does not redirect it. Failbacks are
 * routine, though, and must not look like errors. */
static bool
needs_primary(const struct server *server, const struct call *call)
{
	return !(call->session->flags & SESSION_READONLY) ||
	       (call->command->flags & COMMAND_WRITE) || server->config.cluster_failback_s != 0;
}

void
blocked_clients_end_all(struct server *server, enum unblock_reason reason)
{
	struct blocked_client *t;
	for (unsigned i = 0; i < server->group->count; i++)
		LIST_FOREACH (t, &server->group->servers[i]->blocked_clients.waiting, link)
			if (!redirect_if_moved(server, t, needs_primary(server, t->call)))
				blocked_client_end(server, t, reason);
}

bool
blocked_clients_have_answers(const struct server *server)
{
	return !STAILQ_EMPTY(&server->blocked_clients.answered);
}
