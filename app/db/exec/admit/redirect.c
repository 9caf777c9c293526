/* app/db/exec/admit/redirect.c - the checks are in the order of Redis 7.0 (getNodeByQuery()): slot
 * without owner, keys of several slots, cluster down, migrating or importing slot, another
 * owner. */
#include "app/db/exec/admit/redirect.h"

#include "app/db/exec/admit/set_gate.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"
#include "proto/base/compiler.h"
#include "proto/base/counter.h"
#include "proto/base/crc16.h"

/* ---- conditions ---- */

/* An old word stays valid until the turn ends: the control lcore waits for that before it gives a
 * slot away, and no MIGRATE begins while a script that may use any key runs. */
struct slot_copy {
	uint32_t generation;
	uint32_t words[SLOT_COUNT];
};

static ALWAYS_INLINE struct conditions
conditions_of_slot(const struct slot_table *t, uint16_t slot)
{
	struct conditions c = {.slot = slot, .primary = SLOT_NODE_NONE};
	if (slot != SLOT_COUNT)
		c.word = slot_table_get(t, slot);
	c.mode = slot_table_mode(t);
	if ((c.mode & (SLOT_MODE_STEPS_DOWN | SLOT_MODE_REPLICA)) ||
	    slot_word_state(c.word) == SLOT_REMOTE)
		c.primary = (uint16_t)atomic_load_explicit(&t->primary, memory_order_relaxed);
	return c;
}

ALWAYS_INLINE void
redirect_read_conditions(const struct server *server, struct call *call)
{
	const struct slot_table *t = server->group->slots;
	if (t == NULL)
		call->conditions.mode = group_mode(server->group);
	else if (!server->group->sharded)
		call->conditions = conditions_of_slot(t, SET_SLOT);
	else
		call->conditions =
			conditions_of_slot(t, call->key.at != NULL ? call->key.slot : SLOT_COUNT);
}

bool
redirect_copy_slots(struct server *server)
{
	const struct slot_table *t = server->group->slots;
	uint32_t generation = atomic_load_explicit(&t->generation, memory_order_acquire);
	struct slot_copy *copy = server->slot_copy;
	if (copy != NULL && copy->generation == generation)
		return true;
	if (copy == NULL)
		copy = server->allocator->alloc(server->allocator, sizeof(*copy));
	if (copy == NULL)
		return false;
	copy->generation = generation;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		copy->words[slot] = slot_table_get(t, (uint16_t)slot);
	server->slot_copy = copy;
	return true;
}

void
redirect_inherit_conditions(const struct server *server, struct call *call,
			    const struct call *script)
{
	struct conditions *c = &call->conditions;
	*c = script->conditions;
	if (server->slot_copy == NULL || call->key.at == NULL || call->key.slot == c->slot)
		return;
	c->slot = call->key.slot;
	c->word = server->slot_copy->words[c->slot];
}

void
redirect_free(struct server *server)
{
	if (server->slot_copy != NULL)
		server->allocator->release(server->allocator, server->slot_copy,
					   sizeof(*server->slot_copy));
}

/* ---- checks ---- */

/* Iterates over the keys of a call, and for EXEC over those of all queued commands. */
struct key_walk {
	const struct call *call;         /* NULL: the end */
	const struct queued_call *after; /* it comes next */
	struct call_keys keys;
	uint32_t at, count;
};

static void
walk_call(struct key_walk *walk, const struct call *call)
{
	bool has_keys = command_keys(call->command, call->argv, call->argc, &walk->keys);
	walk->call = call;
	walk->at = 0;
	walk->count = has_keys ? call_keys_count(&walk->keys) : 0;
}

static void
walk_begin(struct key_walk *walk, const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	walk->after = t != NULL ? t->first : NULL;
	walk_call(walk, call);
}

static bool
walk_next(struct key_walk *walk, struct span *name)
{
	while (walk->at == walk->count) {
		if (walk->after == NULL)
			return false;
		walk_call(walk, &walk->after->call);
		walk->after = walk->after->next;
	}
	*name = walk->call->argv[call_keys_at(&walk->keys, walk->at++)];
	return true;
}

static bool
in_one_slot(const struct call *call)
{
	struct key_walk walk;
	struct span name;
	walk_begin(&walk, call);
	while (walk_next(&walk, &name))
		if (key_slot(name.at, name.len) != call->key.slot)
			return false;
	return true;
}

/* Returns whether a call, or the transaction of an EXEC, names shard channels and no keys. */
static bool
names_only_channels(const struct call *call)
{
	struct key_walk walk;
	struct span name;
	if (call_transaction(call) == NULL)
		return (call->command->flags & COMMAND_PUBSUB) != 0;
	walk_begin(&walk, call);
	while (walk_next(&walk, &name))
		if (!(walk.call->command->flags & COMMAND_PUBSUB))
			return false;
	return (call_flags(call) & COMMAND_WRITE) == 0;
}

struct key_count {
	uint32_t all, missing;
	bool different; /* not all of them are the same */
	bool crosses;   /* a key is taken to another database, where it may have moved already */
};

/* Counts the keys of one command. first is the first key of the command or its transaction, and *db
 * the database that the commands before it have selected. */
static void
count_keys_of(struct server *server, const struct call *call, const struct key *first, uint32_t *db,
	      struct key_count *n)
{
	struct call_keys k;
	uint32_t named = call_named_database(server, call, *db);
	if (!command_keys(call->command, call->argv, call->argc, &k)) {
		*db = named;
		return;
	}
	if (command_only_names_slot(call->command))
		return;
	n->crosses |= named != *db;
	keyspace_select(server->keys, *db);
	for (uint32_t i = 0; i < call_keys_count(&k); i++) {
		struct span name = call->argv[call_keys_at(&k, i)];
		n->all++;
		n->missing += find_key(server, name) == NULL;
		n->different |= !span_equal(name, (struct span){first->at, first->len});
	}
}

static struct key_count
count_keys(struct server *server, const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	struct key_count n = {0};
	uint32_t db = call->queues ? call->session->transaction->db : call->session->db;
	count_keys_of(server, call, &call->key, &db, &n);
	for (const struct queued_call *q = t != NULL ? t->first : NULL; q != NULL; q = q->next)
		count_keys_of(server, &q->call, &call->key, &db, &n);
	return n;
}

/* Decides what may still run while the cluster is down. */
static enum redirect
check_state(const struct server *server, const struct call *call, uint32_t mode)
{
	if (mode & SLOT_MODE_OK)
		return REDIRECT_NONE;
	if (names_only_channels(call))
		return server->config.cluster_allow_pubsubshard_when_down ? REDIRECT_NONE
									  : REDIRECT_DOWN;
	if ((mode & SLOT_MODE_READS_WHEN_DOWN) == 0)
		return REDIRECT_DOWN;
	return call_flags(call) & COMMAND_WRITE ? REDIRECT_DOWN_READS_ONLY : REDIRECT_NONE;
}

static bool
asking(const struct call *call)
{
	return (call->session->flags & SESSION_ASKING) || (call->command->flags & COMMAND_ASKING);
}

static bool
is_our_primarys(const struct conditions *c)
{
	return node_acts_as_replica(c->mode) && slot_word_node(c->word) == c->primary;
}

/* The slot is ours by an election that is still being saved. */
static bool
is_just_won(const struct conditions *c)
{
	return !(c->mode & (SLOT_MODE_STEPS_DOWN | SLOT_MODE_REPLICA)) &&
	       slot_word_state(c->word) == SLOT_REMOTE && slot_word_node(c->word) == c->primary;
}

static bool
is_our_shards(const struct conditions *c)
{
	return is_our_primarys(c) || is_just_won(c);
}

/* A winner sends no client to the failed primary that it replaces. */
static enum redirect
to_owner(const struct conditions *c)
{
	return (c->mode & SLOT_MODE_FORMER_FAILED) && is_just_won(c) ? REDIRECT_UNOWNED
								     : REDIRECT_MOVED;
}

/* A replica without a copy would answer that keys do not exist, so it redirects. LOADING and
 * MASTERDOWN follow the redirections, and remain its answers where they apply. */
static bool
is_replica_read(const struct call *call)
{
	uint32_t mode = call->conditions.mode;
	if ((mode & SLOT_MODE_NO_COPY) && !(mode & (SLOT_MODE_LOADING | SLOT_MODE_STALE_REFUSED)))
		return false;
	return (call->session->flags & SESSION_READONLY) && (call_flags(call) & COMMAND_READONLY);
}

/* A READONLY client reads from a replica of the slot's owner. Shard channels need no keys. */
static bool
replica_may_read(const struct call *call)
{
	return is_our_shards(&call->conditions) &&
	       (names_only_channels(call) || is_replica_read(call));
}

/* As in Valkey, a replica treats a READONLY client's reads of an open slot as its primary would.
 * Returns the word that applies to the call. */
static uint32_t
word_for_reader(const struct call *call)
{
	uint32_t word = call->conditions.word, goes_to = slot_word_goes_to(word);
	if (goes_to == 0 || !is_replica_read(call))
		return word;
	return is_our_shards(&call->conditions) ? slot_word(SLOT_MIGRATING, goes_to)
						: slot_word(SLOT_IMPORTING, slot_word_node(word));
}

bool
redirect_slot_is_here(const struct server *server, uint16_t slot)
{
	struct conditions c = conditions_of_slot(server->group->slots, slot);
	enum slot_state state = slot_word_state(c.word);
	return state == SLOT_REMOTE ? slot_word_node(c.word) == c.primary : state != SLOT_UNOWNED;
}

/* Returns true if the call does not hold its slot. It is then refused as BUSY, or it is being
 * queued and the slot has only just begun to move; EXEC checks again. */
static bool
keys_are_unknown(const struct server *server, const struct call *call)
{
	return !keyspace_holds(server->keys, call->key.slot);
}

static enum redirect
check_slot(struct server *server, const struct call *call, uint32_t word)
{
	struct key_count n;
	enum slot_state state = slot_word_state(word);
	/* MIGRATE runs here even if keys are missing, because resharding tools retry it. */
	if (call->command->scope == SCOPE_MIGRATE &&
	    (state == SLOT_MIGRATING || state == SLOT_IMPORTING))
		return REDIRECT_NONE;
	if (state == SLOT_MIGRATING && names_only_channels(call))
		return REDIRECT_NONE; /* channels do not move one by one */
	switch (state) {
	case SLOT_LOCAL:
		return REDIRECT_NONE;
	case SLOT_MIGRATING:
		if (keys_are_unknown(server, call))
			return REDIRECT_NONE;
		n = count_keys(server, call);
		if (n.crosses)
			return REDIRECT_TRY_AGAIN;
		if (n.missing == 0)
			return REDIRECT_NONE;
		return n.missing == n.all ? REDIRECT_ASK : REDIRECT_TRY_AGAIN;
	case SLOT_IMPORTING:
		if (!asking(call))
			return REDIRECT_MOVED;
		if (keys_are_unknown(server, call))
			return REDIRECT_NONE;
		n = count_keys(server, call);
		return n.crosses || (n.different && n.missing > 0) ? REDIRECT_TRY_AGAIN
								   : REDIRECT_NONE;
	case SLOT_REMOTE:
		return replica_may_read(call) && !group_has(server->group, STOP_HANDED_OVER)
			       ? REDIRECT_NONE
			       : to_owner(&call->conditions);
	case SLOT_UNOWNED:
		break;
	}
	return REDIRECT_UNOWNED;
}

const char *
redirect_name(enum redirect redirect)
{
	static const char *const names[REDIRECT_COUNT] = {
		[REDIRECT_NONE] = "none",
		[REDIRECT_UNOWNED] = "unowned",
		[REDIRECT_CROSS_SLOT] = "cross_slot",
		[REDIRECT_DOWN] = "down",
		[REDIRECT_DOWN_READS_ONLY] = "down_reads_only",
		[REDIRECT_ASK] = "ask",
		[REDIRECT_TRY_AGAIN] = "try_again",
		[REDIRECT_MOVED] = "moved",
	};
	return names[redirect];
}

/* After a handover the service address would lead a client back to the connection that it has here,
 * so it gets the successor's own. If a node's address is not known yet, the client keeps the one
 * that it has. */
static void
find_endpoint(const struct server *server, const struct call *call, uint32_t node,
	      char endpoint[SLOT_ENDPOINT_MAX])
{
	const struct slot_table *t = server->group->slots;
	struct session *session = call->session;
	bool tls = session_uses_tls(session);
	if (session_origin(session)->is_at_service &&
	    slot_table_successor_of(t, node, call->key.slot, tls, endpoint)) {
		if (session->origin == nullptr)
			server->hooks.serve.handed_over(server->hooks.serve.owner, session);
	} else if (!slot_table_endpoint_of(t, node, call->key.slot, tls, endpoint)) {
		endpoint[0] = '\0';
	}
}

static void
write_error(struct server *server, const struct call *call, enum redirect redirect, uint32_t word,
	    struct resp_writer *w)
{
	static const char *const texts[REDIRECT_COUNT] = {
		[REDIRECT_UNOWNED] = "CLUSTERDOWN Hash slot not served",
		[REDIRECT_CROSS_SLOT] = "CROSSSLOT Keys in request don't hash to the same slot",
		[REDIRECT_DOWN] = "CLUSTERDOWN The cluster is down",
		[REDIRECT_DOWN_READS_ONLY] =
			"CLUSTERDOWN The cluster is down and only accepts read commands",
		[REDIRECT_TRY_AGAIN] = "TRYAGAIN Multiple keys request during rehashing of slot",
	};
	char endpoint[SLOT_ENDPOINT_MAX];
	counter_add(&server->refusals.redirected[redirect], 1);
	if (texts[redirect] != NULL) {
		resp_error(w, texts[redirect]);
		return;
	}
	find_endpoint(server, call, slot_word_node(word), endpoint);
	if (redirect == REDIRECT_ASK) {
		resp_errorf(w, "ASK %u %s", call->key.slot, endpoint);
		return;
	}
	resp_errorf(w, "MOVED %u %s", call->key.slot, endpoint);
	call->session->flags &= ~(uint32_t)SESSION_ROUTES_HERE;
	counter_raise(&server->refusals.moved_at_us, server->now_us);
}

enum redirect
redirect_check(struct server *server, const struct call *call, struct resp_writer *w)
{
	uint32_t word = call->conditions.word, mode = call->conditions.mode;
	if (slot_word_state(word) == SLOT_LOCAL || slot_word_state(word) == SLOT_MIGRATING)
		call->session->flags |= SESSION_ROUTES_HERE;
	/* The common case is one key in a stable slot of ours. */
	if (slot_word_state(word) == SLOT_LOCAL && (mode & SLOT_MODE_OK) &&
	    call->command->first_key == call->command->last_key && call->command->first_key != 0 &&
	    call->command->find_keys == NULL)
		return REDIRECT_NONE;
	word = word_for_reader(call);
	enum redirect redirect = REDIRECT_NONE;
	if (slot_word_state(word) == SLOT_UNOWNED)
		redirect = REDIRECT_UNOWNED;
	else if (!in_one_slot(call))
		redirect = REDIRECT_CROSS_SLOT;
	else
		redirect = check_state(server, call, mode);
	if (redirect == REDIRECT_NONE)
		redirect = check_slot(server, call, word);
	if (redirect != REDIRECT_NONE)
		write_error(server, call, redirect, word, w);
	return redirect;
}

bool
redirect_is_certain(const struct server *server, const struct call *call)
{
	enum slot_state state = slot_word_state(call->conditions.word);
	if (group_is_replica_set(server->group))
		return !set_may_serve_soon(call);
	if (!server->group->sharded || call->key.at == NULL)
		return false;
	return state == SLOT_UNOWNED || state == SLOT_REMOTE ||
	       (state == SLOT_IMPORTING && !asking(call)) ||
	       check_state(server, call, call->conditions.mode) != REDIRECT_NONE;
}

bool
redirect_is_for_primary(const struct call *call)
{
	return call->key.at != NULL && slot_word_state(call->conditions.word) == SLOT_REMOTE &&
	       is_our_primarys(&call->conditions);
}

void
redirect_write(struct server *server, const struct call *call, uint16_t slot, struct resp_writer *w)
{
	const struct conditions *c = &call->conditions;
	const struct call write = {.session = call->session, .key.slot = slot};
	enum redirect redirect = REDIRECT_MOVED;
	if (!(c->mode & SLOT_MODE_OK))
		redirect = c->mode & SLOT_MODE_READS_WHEN_DOWN ? REDIRECT_DOWN_READS_ONLY
							       : REDIRECT_DOWN;
	write_error(server, &write, redirect, slot_word(SLOT_REMOTE, c->primary), w);
}

/* In a replica set this is called only when the node begins to follow another primary. */
static bool
send_waiting_away(const struct server *server, const struct call *call, struct resp_writer *w)
{
	struct call now = {.session = call->session};
	redirect_read_conditions(server, &now);
	set_send_away(&now, w);
	return true;
}

static bool
belongs_on_primary(const struct server *server, const struct call *call, unsigned flags)
{
	const struct session *s = call->session;
	if (!s->follows_redirects || server->config.replicaof_port == 0)
		return false;
	bool reads = (flags & COMMAND_READONLY) && !(call->command->traits & TRAIT_RUNS_QUEUE);
	return (flags & COMMAND_WRITE) || (reads && !(s->flags & SESSION_READONLY));
}

static bool
send_to_primary(const struct server *server, const struct call *call, unsigned flags,
		struct resp_writer *w)
{
	if (!belongs_on_primary(server, call, flags))
		return false;
	resp_errorf(w, "REDIRECT %s:%u", server->config.replicaof_host,
		    server->config.replicaof_port);
	return true;
}

bool
redirect_waiting(struct server *server, const struct call *call, bool must_leave,
		 struct resp_writer *w)
{
	if (group_is_replica_set(server->group))
		return send_waiting_away(server, call, w);
	if (!server->group->sharded) /* also during FAILOVER, or it would be disconnected */
		return send_to_primary(server, call, call_flags(call), w);
	struct conditions now = conditions_of_slot(server->group->slots, call->key.slot);
	uint32_t word = now.word, mode = now.mode;
	enum slot_state state = slot_word_state(word);
	enum redirect redirect = REDIRECT_NONE;
	if (role_in(mode) == ROLE_DEMOTING ||
	    (role_in(mode) == ROLE_PRIMARY && (mode & SLOT_MODE_STEPS_DOWN)))
		return false; /* the change of role is about to unblock the client */
	if (!(mode & SLOT_MODE_OK))
		redirect = REDIRECT_DOWN;
	else if (state == SLOT_UNOWNED)
		redirect = REDIRECT_UNOWNED;
	else if (state == SLOT_REMOTE &&
		 (must_leave || !is_our_shards(&now) || group_has(server->group, STOP_HANDED_OVER)))
		redirect = to_owner(&now);
	if (redirect != REDIRECT_NONE)
		write_error(server, call, redirect, word, w);
	return redirect != REDIRECT_NONE;
}

void
redirect_begin_sweep(struct server *server)
{
	server->sessions.sweeps[SWEEP_REDIRECTED] = NULL;
	sweep_begin(server, SWEEP_REDIRECTED);
}

/* A subscriber, or the client that waits for its SHUTDOWN, sends nothing that could get a MOVED. */
static bool
awaits_moved(const struct session *session)
{
	return (session->flags & SESSION_ROUTES_HERE) && session->wait != WAIT_SHUTDOWN &&
	       !(session->flags & (SESSION_SUBSCRIBED | SESSION_MONITOR | SESSION_REPLICA));
}

bool
redirect_has_told_all(struct server *server)
{
	struct session *const *next = &server->sessions.sweeps[SWEEP_REDIRECTED];
	for (unsigned i = 0; i < SWEEP_STEP && *next != NULL && !awaits_moved(*next); i++)
		sweep_next(server, SWEEP_REDIRECTED);
	return *next == NULL;
}

enum redirect_time
redirect_time_of(const struct server *server, const struct call *call)
{
	if (!call->admitted || server->group->sharded ||
	    !node_acts_as_replica(group_mode(server->group)) ||
	    !belongs_on_primary(server, call, call_flags(call)))
		return REDIRECT_NEVER;
	return server_was_delayed(server, ACTION_REDIRECT) ? REDIRECT_AFTER_FAILOVER
							   : REDIRECT_AT_ONCE;
}

bool
redirect_to_primary(const struct server *server, const struct call *call, unsigned flags,
		    struct resp_writer *w)
{
	return !server_was_delayed(server, ACTION_REDIRECT) &&
	       send_to_primary(server, call, flags, w);
}
