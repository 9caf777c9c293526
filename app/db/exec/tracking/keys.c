/* app/db/exec/tracking/keys.c - records the keys that commands read, and invalidates them when they
 * change or the table is full. */
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/tracking/tracking_internal.h"

#define KEYS_PER_TICK 256u /* that are freed, or evicted on top of the table's growth */
#define VISIT_SHARE   16u  /* an eviction takes this fraction of a slot's keys, and one more */

static bool
reads_are_recorded(const struct tracker *t)
{
	return (t->settings.options & (TRACKING_ON | TRACKING_BCAST)) == TRACKING_ON;
}

/* ---- commands ---- */

/* Counting commands also ends CLIENT CACHING after one that the control lcore has run. */
static void
expire_caching(const struct session *session)
{
	if (session->commands > session->tracker->caching_until)
		session->tracker->caching = false;
}

void
tracking_before_command(struct server *server, const struct call *call)
{
	struct tracker *t = call->session->tracker;
	expire_caching(call->session);
	if (t->server_number == server->number)
		tracker_write(server, t);
}

/* As in Redis, CLIENT CACHING outlasts the commands of a transaction and other CLIENT commands. */
void
tracking_after_command(struct server *server, const struct call *call)
{
	const struct session *session = call->session;
	struct tracker *t = session->tracker;
	expire_caching(session);
	if (t->caching) {
		t->caching = (session->flags & SESSION_MULTI) != 0 || call_is(call, "client");
		t->caching_until = session->commands + 1;
	}
	if (t->server_number == server->number)
		tracker_try_write(server, t);
}

void
tracking_before_handler(struct server *server, const struct call *call)
{
	const struct tracker *t = call->session->tracker;
	if ((t->settings.options & TRACKING_NOLOOP) && call->command->effect > EFFECT_INNER)
		server->tracking.writer = tracker_id(t);
}

static bool
is_cached(const struct tracker *t, const struct call *call)
{
	unsigned options = t->settings.options;
	if (!reads_are_recorded(t) || (options & (t->caching ? TRACKING_OPTOUT : TRACKING_OPTIN)))
		return false;
	/* A script's reads are recorded one by one. */
	return (call->command->traits & TRAIT_RUNS_SCRIPT) == 0 &&
	       (call_flags(call) & COMMAND_READONLY) && !command_only_names_slot(call->command);
}

static bool
is_reader(const void *all, uint64_t id)
{
	const struct tracker *t = tracker_find(all, id);
	return t != NULL && reads_are_recorded(t);
}

/* Reads are recorded after the handler, which may have deleted an expired key. */
void
tracking_after_handler(struct server *server, const struct call *call)
{
	struct tracking *all = server->group->tracking;
	struct tracker *t = call->session->tracker;
	const struct id_filter readers = {is_reader, all};
	struct call_keys keys;
	server->tracking.writer = 0;
	if (call->key.at == NULL || !is_cached(t, call) ||
	    !command_keys(call->command, call->argv, call->argc, &keys))
		return;
	for (uint32_t i = 0; i < call_keys_count(&keys); i++) {
		struct span name = call->argv[call_keys_at(&keys, i)];
		struct key key = call->key;
		if (i > 0)
			keyspace_key(server->keys, name, &key);
		if (!key_table_add(all->table, server->data, &key, tracker_id(t), &readers))
			tracker_tell(server, t, INVALIDATE_KEY, name);
	}
}

/* ---- changes ---- */

static void
invalidate(struct server *server, struct tracked_key *k, uint64_t writer)
{
	struct tracking *all = server->group->tracking;
	for (uint32_t i = 0; i < k->count; i++) {
		struct tracker *t = tracker_find(all, k->ids[i]);
		if (t != NULL && reads_are_recorded(t) && k->ids[i] != writer)
			tracker_tell(server, t, INVALIDATE_KEY, (struct span){k->name, k->len});
	}
	key_table_remove(all->table, server->data, k);
}

void
tracking_note_change(struct server *server, const struct key *key, bool expired)
{
	uint64_t writer = expired ? 0 : server->tracking.writer;
	if (!tracking_is_on(server->group))
		return;
	struct tracked_key *k = key_table_find(server->group->tracking->table, key);
	if (k != NULL)
		invalidate(server, k, writer);
	/* As in Redis, NOLOOP does not hide a script's writes from a BCAST client. */
	broadcast_note(server, key, server->in_script ? 0 : writer);
}

void
tracking_retire_table(struct server *server)
{
	struct tracking *all = server->group->tracking;
	all->table->next = server->tracking.retired;
	server->tracking.retired = all->table;
	all->table = NULL;
}

/* Without memory for a new table the old one stays, which only causes needless messages. */
void
tracking_note_flush(struct server *server)
{
	struct tracking *all = server->group->tracking;
	if (!tracking_is_on(server->group))
		return;
	tracking_tell_all(server);
	struct key_table *empty =
		key_table_count(all->table) > 0 ? key_table_create(server->data) : NULL;
	if (empty == NULL)
		return;
	tracking_retire_table(server);
	all->table = empty;
}

/* ---- the limit ---- */

static uint64_t
excess(const struct server *server)
{
	uint64_t limit = server->config.tracking_table_max_keys;
	if (limit == 0 || !tracking_is_on(server->group))
		return 0;
	uint64_t keys = key_table_count(server->group->tracking->table);
	return keys > limit ? keys - limit : 0;
}

/* Invalidates at most max keys of a slot, and returns their number. The slot stays locked
 * (tracking.h "Invalidate under the lock"). */
static uint64_t
evict_in_slot(struct server *server, struct key_table *table, uint32_t slot, uint64_t max)
{
	if (key_table_slot(table, slot) == NULL || !keyspace_lock(server->keys, slot, 0))
		return 0;
	const struct chain_table *keys = key_table_slot(table, slot);
	uint64_t share = keys != NULL ? keys->count / VISIT_SHARE + 1 : 0;
	uint64_t count = share < max ? share : max;
	for (uint64_t i = 0; i < count; i++)
		invalidate(server, key_table_pick(table, slot, prng_next(&server->prng)), 0);
	return count;
}

/* A tick evicts more keys than have been added since the last one, so the table cannot outgrow the
 * limit. After the limit was lowered, the excess goes in steps. */
static void
evict(struct server *server, struct key_table *table)
{
	uint64_t keys = key_table_count(table), before = table->keys_after_eviction;
	uint64_t growth = before > 0 && keys > before ? keys - before : 0;
	uint64_t left = excess(server);
	if (left > growth + KEYS_PER_TICK)
		left = growth + KEYS_PER_TICK;
	for (uint32_t visits = 0; left > 0 && visits < SLOT_COUNT; visits++) {
		table->cursor = (table->cursor + 1) % SLOT_COUNT;
		left -= evict_in_slot(server, table, table->cursor, left);
	}
	table->keys_after_eviction = key_table_count(table);
	server_unlock(server);
}

void
tracking_tick(struct server *server)
{
	struct key_table *table = server->tracking.retired;
	if (table != NULL) {
		struct key_table *next = table->next;
		if (key_table_free_some(table, server->data, KEYS_PER_TICK))
			server->tracking.retired = next;
	}
	if (excess(server) == 0)
		return;
	table = server->group->tracking->table;
	if (atomic_exchange(&table->evicting, true))
		return;
	evict(server, table);
	atomic_store(&table->evicting, false);
}

bool
tracking_wants_tick(const struct server *server)
{
	return server->tracking.retired != NULL || excess(server) > 0;
}
