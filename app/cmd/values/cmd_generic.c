/* app/cmd/values/cmd_generic.c - commands for keys of any type: DEL, EXISTS, expiry, KEYS, SCAN,
 * FLUSHALL. */
#include <string.h>

#include "app/cmd/command.h"
#include "app/cmd/memory.h"
#include "app/cmd/scope.h"
#include "app/cmd/values/set_options.h"
#include "proto/base/elapsed.h"
#include "proto/base/glob.h"
#include "proto/base/number.h"

#define SCAN_COUNT             10
#define SCAN_BUCKETS_PER_COUNT 10  /* bounds a SCAN over empty buckets */
#define RANDOM_TRIES           100 /* expired keys that RANDOMKEY draws, as on a replica of Redis */
/* A scan deletes at most so many expired keys, and leaves the rest to active expiry. */
#define GONE_MAX 64u

void
cmd_del(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t deleted = 0;
	for (uint32_t i = 1; i < call->argc; i++) {
		struct key key;
		keyspace_key(server->keys, call->argv[i], &key);
		deleted += keyspace_delete(keys_of(server, &key), &key, server->unix_ms);
	}
	resp_integer(w, deleted);
}

static void
count_keys(struct server *server, struct call *call, bool touch, struct resp_writer *w)
{
	int64_t found = 0;
	for (uint32_t i = 1; i < call->argc; i++) {
		struct entry *e = find_key(server, call->argv[i]);
		count_lookup(server, e, call->argv[i]);
		found += e != NULL;
		if (e != NULL && touch)
			keyspace_touch(server->keys, e);
	}
	resp_integer(w, found);
}

void
cmd_exists(struct server *server, struct call *call, struct resp_writer *w)
{
	count_keys(server, call, false, w);
}

void
cmd_touch(struct server *server, struct call *call, struct resp_writer *w)
{
	count_keys(server, call, true, w);
}

/* ---- expiry ---- */

/* Returns whether an expiry has passed. It uses wall_ms, which advances during a script. While
 * unix_ms is 0 none has passed, because a replica waits for its primary's DEL. */
static bool
is_past(const struct server *server, uint64_t at)
{
	return (int64_t)at <= (int64_t)(server->unix_ms != 0 ? server->wall_ms : 0);
}

static void
expire(struct server *server, struct call *call, unsigned form, struct resp_writer *w)
{
	uint64_t at;
	unsigned conditions = 0;
	if (!take_conditions(call, 3, call->argc, &conditions, w) ||
	    !take_expiry(server, call, call->argv[2], form, &at, w))
		return;
	struct entry *e = keyspace_find(keys_of(server, &call->key), &call->key, server->unix_ms);
	if (e == NULL || !expire_conditions_are_met(conditions, entry_expire_ms(e), (int64_t)at)) {
		resp_integer(w, 0);
		return;
	}
	if (is_past(server, at)) {
		keyspace_delete(keys_of(server, &call->key), &call->key, server->unix_ms);
	} else if (keyspace_expire(keys_of(server, &call->key), &call->key, at, server->unix_ms) ==
		   KEY_FULL) {
		reply_out_of_memory(w);
		return;
	}
	resp_integer(w, 1);
}

void
cmd_expire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_SECONDS, w);
}

void
cmd_pexpire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, 0, w);
}

void
cmd_expireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_SECONDS | EXPIRY_ABSOLUTE, w);
}

void
cmd_pexpireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_ABSOLUTE, w);
}

/* Replies with the key's expiry, -1 if it has none, or -2 if there is no such key. */
static void
reply_ttl(struct server *server, struct call *call, bool seconds, bool absolute,
	  struct resp_writer *w)
{
	struct entry *e = peek_first_key(server, call);
	uint64_t at = e != NULL ? entry_expire_ms(e) : 0;
	if (e == NULL || at == 0) {
		resp_integer(w, e == NULL ? -2 : -1);
		return;
	}
	uint64_t ms = absolute ? at : elapsed(server->wall_ms, at);
	/* TTL rounds to the nearest second, EXPIRETIME down. */
	resp_integer(w, (int64_t)(!seconds ? ms : absolute ? ms / 1000 : (ms + 500) / 1000));
}

void
cmd_ttl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, true, false, w);
}

void
cmd_pttl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, false, false, w);
}

void
cmd_expiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, true, true, w);
}

void
cmd_pexpiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, false, true, w);
}

void
cmd_persist(struct server *server, struct call *call, struct resp_writer *w)
{
	struct entry *e = keyspace_find(keys_of(server, &call->key), &call->key, server->unix_ms);
	if (e == NULL || entry_expire_ms(e) == 0)
		resp_integer(w, 0);
	else if (keyspace_expire(keys_of(server, &call->key), &call->key, 0, server->unix_ms) ==
		 KEY_FULL)
		reply_out_of_memory(w);
	else
		resp_integer(w, 1);
}

void
cmd_type(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = peek_first_key(server, call);
	resp_simple(w, e != NULL ? value_type_name(e->type) : "none");
}

/* ---- walking ---- */

struct walk {
	struct server *server;
	struct span pattern;
	bool all, typed;
	struct span type;           /* the option TYPE, if typed */
	uint64_t seen, found;       /* found: those that match pattern and type */
	struct span gone[GONE_MAX]; /* expired keys that the walk has met */
	size_t gone_count;
	struct resp_writer *w; /* not NULL: write, else only count */
};

static void
visit(void *owner, const struct entry *e)
{
	struct walk *walk = owner;
	walk->seen++;
	if (entry_has_expired(e, walk->server->unix_ms)) {
		if (walk->gone_count < GONE_MAX)
			walk->gone[walk->gone_count++] = entry_key(e);
		return;
	}
	if (walk->typed && !span_is(walk->type, value_type_name(e->type)))
		return;
	if (!walk->all && !glob_match(walk->pattern, entry_key(e), false))
		return;
	if (walk->w != NULL)
		resp_bulk(walk->w, entry_key(e));
	walk->found++;
}

struct members {
	unsigned first, end;
};

/*
 * Returns the members whose keys a call walks: all of them inside a barrier, unless the client asks
 * each lcore separately.
 */
static struct members
members_of(const struct server *server, const struct call *call)
{
	bool one = !server->acting || (call->session->flags & SESSION_ONE_LCORE) != 0;
	return one && server->group->count > 1
		       ? (struct members){server->member, server->member + 1}
		       : (struct members){0, server->group->count};
}

/* Scans one bucket. The cursor is the member's own cursor * group->count + its index. */
static uint64_t
group_scan(struct server *server, struct members members, uint64_t cursor,
	   void (*visit_entry)(void *owner, const struct entry *entry), void *owner)
{
	const struct server_group *group = server->group;
	unsigned member = (unsigned)(cursor % group->count);
	uint64_t next = keyspace_scan(group->members[member]->keys, cursor / group->count,
				      visit_entry, owner);
	if (next != 0)
		return next * group->count + member;
	return member + 1 < members.end ? member + 1 : 0;
}

static void
walk_all(struct walk *walk, struct members members)
{
	uint64_t cursor = members.first;
	do
		cursor = group_scan(walk->server, members, cursor, visit, walk);
	while (cursor != 0);
}

static struct walk
walk_of_keys(struct server *server, const struct call *call)
{
	struct span pattern = call->argv[1];
	return (struct walk){.server = server,
			     .pattern = pattern,
			     .all = pattern.len == 1 && pattern.at[0] == '*'};
}

/* A RENAME or an MSET over several members must not be half visible. */
static void
share_keys(struct server *member, const struct call *call, struct gathered *g)
{
	struct walk walk = walk_of_keys(member, call);
	walk.w = g->w;
	walk_all(&walk, (struct members){member->member, member->member + 1});
	g->count += walk.found;
	g->needs_barrier = g->joint_writes != member->group->joint_writes;
}

const struct gather gather_keys = {NULL, share_keys};

void
cmd_keys(struct server *server, struct call *call, struct resp_writer *w)
{
	struct walk walk = walk_of_keys(server, call);
	struct members members = members_of(server, call);
	struct gathered *g = server->gathered;
	if (g != NULL) {
		resp_array(w, g->count);
		g->append(g, w);
		return;
	}
	/* The keys are walked twice, because the count precedes the names. */
	walk_all(&walk, members);
	resp_array(w, walk.found);
	walk.w = w;
	walk_all(&walk, members);
}

static bool
take_scan_options(struct call *call, struct walk *walk, int64_t *count, struct resp_writer *w)
{
	for (uint32_t i = 2; i < call->argc; i += 2) {
		bool last = i + 1 == call->argc;
		if (!last && span_is(call->argv[i], "count")) {
			if (!take_integer(call->argv[i + 1], count, w))
				return false;
			if (*count >= 1)
				continue;
		} else if (!last && span_is(call->argv[i], "match")) {
			walk->pattern = call->argv[i + 1];
			walk->all = walk->pattern.len == 1 && walk->pattern.at[0] == '*';
			continue;
		} else if (!last && span_is(call->argv[i], "type")) {
			walk->typed = true;
			walk->type = call->argv[i + 1];
			continue;
		}
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	return true;
}

bool
take_cursor(struct span word, uint64_t *cursor)
{
	size_t i = 0, end = 0;
	*cursor = 0;
	while (end < word.len && word.at[end] != '\0')
		end++;
	bool minus = end > 0 && word.at[0] == '-';
	if (end > 0 && (minus || word.at[0] == '+'))
		i = 1;
	if (i == end)
		return i == 0;
	for (; i < end; i++) {
		unsigned digit = word.at[i] - '0';
		if (digit > 9 || __builtin_mul_overflow(*cursor, 10, cursor) ||
		    __builtin_add_overflow(*cursor, digit, cursor))
			return false;
	}
	*cursor = minus ? -*cursor : *cursor;
	return true;
}

/* Returns the first member from this one on that has keys, or group->count. */
static unsigned
next_with_keys(const struct server *server, unsigned member)
{
	while (member < server->group->count && member_key_count(server, member) == 0)
		member++;
	return member;
}

static int64_t
count_of_scan(const struct call *call)
{
	int64_t count = SCAN_COUNT;
	for (uint32_t i = 2; i + 1 < call->argc; i += 2)
		if (span_is(call->argv[i], "count"))
			(void)number_parse(call->argv[i + 1].at, call->argv[i + 1].len, &count);
	return count;
}

/* A scan goes from member to member, and each call runs on the one that it has reached. A client
 * that asks for all keys at once gets them, as from Redis. */
void
scan_choose_route(const struct server *server, struct call *call)
{
	const struct server_group *group = server->group;
	uint64_t cursor;
	if (group->count == 1 || (call->session->flags & SESSION_ONE_LCORE) ||
	    !take_cursor(call->argv[1], &cursor))
		return;
	unsigned member = (unsigned)(cursor % group->count);
	if (cursor == 0) {
		if ((int64_t)server_key_count(server) <= count_of_scan(call)) {
			call->route = ROUTE_BARRIER;
			return;
		}
		member = next_with_keys(server, 0);
	}
	call->route = ROUTE_MEMBER;
	call->member = (uint8_t)(member < group->count ? member : 0);
}

/* Returns the cursor at which the next member with keys begins, or 0. */
static uint64_t
cursor_of_next(const struct server *server, const struct call *call, struct members members)
{
	unsigned next = call->session->flags & SESSION_ONE_LCORE
				? server->group->count
				: next_with_keys(server, members.end);
	return next < server->group->count ? next : 0;
}

void
cmd_scan(struct server *server, struct call *call, struct resp_writer *w)
{
	struct walk walk = {.server = server, .all = true};
	struct members members = members_of(server, call);
	int64_t count = SCAN_COUNT, most;
	uint64_t from, at, buckets = 0;
	if (!take_cursor(call->argv[1], &from)) {
		resp_error(w, "ERR invalid cursor");
		return;
	}
	if (!take_scan_options(call, &walk, &count, w))
		return;
	if (__builtin_mul_overflow(count, SCAN_BUCKETS_PER_COUNT, &most))
		most = INT64_MAX;
	if (from % server->group->count < members.first ||
	    from % server->group->count >= members.end)
		from = members.first;
	/* The keys are walked twice, because cursor and count precede the names. */
	at = from;
	do
		at = group_scan(server, members, at, visit, &walk);
	while (++buckets < (uint64_t)most && at != 0 && walk.seen < (uint64_t)count);
	if (at == 0)
		at = cursor_of_next(server, call, members);
	char text[NUMBER_SIZE_MAX];
	resp_array(w, 2);
	resp_bulk(w, (struct span){(const uint8_t *)text, number_format_unsigned(at, text)});
	resp_array(w, walk.found);
	walk.w = w;
	walk.gone_count = 0;
	for (at = from; buckets > 0; buckets--)
		at = group_scan(server, members, at, visit, &walk);
	for (size_t i = 0; i < walk.gone_count; i++)
		find_key(server, walk.gone[i]); /* which deletes it */
}

/* Returns a random key of these members, expired or not, or NULL if they have none. */
static const struct entry *
draw_key(struct server *server, struct members members)
{
	struct server *const *all = server->group->members;
	uint64_t count = 0;
	for (unsigned i = members.first; i < members.end; i++)
		count += keyspace_count(all[i]->keys);
	if (count == 0)
		return NULL;
	uint64_t nth = prng_below(&server->prng, count);
	unsigned member = members.first;
	while (nth >= keyspace_count(all[member]->keys))
		nth -= keyspace_count(all[member++]->keys);
	return keyspace_random(all[member]->keys, &server->prng);
}

/*
 * Returns a random key of these members, or NULL if all have expired. Only the first RANDOM_TRIES
 * expired ones are deleted on the way: replicas and subscribers get a message for each. Where they
 * are kept, on a replica and during a pause, one of them is returned if there is no other, as by a
 * replica of Redis.
 */
static const struct entry *
random_key(struct server *server, struct members members)
{
	const struct entry *e;
	for (unsigned tries = 0; tries < RANDOM_TRIES; tries++) {
		e = draw_key(server, members);
		if (e == NULL || !entry_has_expired(e, server->unix_ms))
			return e;
		find_key(server, entry_key(e)); /* which deletes it */
	}
	for (unsigned i = members.first; i < members.end; i++) {
		e = keyspace_any_live(server->group->members[i]->keys, &server->prng,
				      server->unix_ms);
		if (e != NULL)
			return e;
	}
	return keyspace_keeps_expired(server->keys) ? draw_key(server, members) : NULL;
}

/* Reservoir sampling: a member's key replaces the one chosen so far with the probability of its
 * share of the keys counted so far. An empty reply must be true of one moment. */
static void
share_random_key(struct server *member, const struct call *call, struct gathered *g)
{
	const struct entry *e =
		random_key(member, (struct members){member->member, member->member + 1});
	uint64_t count = e != NULL && !entry_has_expired(e, member->unix_ms)
				 ? keyspace_count(member->keys)
				 : 0;
	(void)call;
	g->count += count;
	g->needs_barrier = g->count == 0;
	g->replaces = count > 0 && prng_below(&member->prng, g->count) < count;
	if (g->replaces)
		resp_bulk(g->w, entry_key(e));
}

const struct gather gather_randomkey = {NULL, share_random_key};

void
cmd_randomkey(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->gathered != NULL) {
		server->gathered->append(server->gathered, w);
		return;
	}
	const struct entry *e = random_key(server, members_of(server, call));
	if (e != NULL)
		resp_bulk(w, entry_key(e));
	else
		resp_null(w);
}

void
cmd_dbsize(struct server *server, struct call *call, struct resp_writer *w)
{
	bool one = (call->session->flags & SESSION_ONE_LCORE) != 0;
	resp_integer(w, (int64_t)(one ? keyspace_count(server->keys) : server_key_count(server)));
}

/* Deletes all keys. On a syntax error it replies and returns false. */
static bool
flush(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc > 2 || (call->argc == 2 && !span_is(call->argv[1], "sync") &&
			       !span_is(call->argv[1], "async"))) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	for (unsigned i = 0; i < server->group->count; i++)
		memory_flush(server->group->members[i]);
	feed_instead(server, call->argv, call->argc); /* as in Redis, even if there was no key */
	return true;
}

static void
flush_and_save(struct server *server, struct call *call, enum save_how how, struct resp_writer *w)
{
	const uint32_t nobody_waits = SESSION_MULTI | SESSION_PRIMARY | SESSION_SCRIPT |
				      SESSION_REPLY_OFF | SESSION_REPLY_SKIP;
	bool later;
	if (!flush(server, call, w))
		return;
	bool saves = server->hooks.save != NULL &&
		     server->hooks.save(server->hooks.replication, how, &later) == NULL;
	if (saves && (call->session->flags & nobody_waits) == 0)
		/* The lcore of the connection replies when the file is saved. */
		session_set_wait(call->session, WAIT_SAVE);
	else
		resp_simple(w, "OK");
}

/* An RDB file from before the flush would bring the keys back at a restart. */
void
cmd_flushdb(struct server *server, struct call *call, struct resp_writer *w)
{
	flush_and_save(server, call, SAVE_ANEW, w);
}

/* With save points the empty data set is saved before the client is answered, so that a restart
 * does not bring the keys back. */
void
cmd_flushall(struct server *server, struct call *call, struct resp_writer *w)
{
	flush_and_save(server, call, SAVE_FLUSHED, w);
}
