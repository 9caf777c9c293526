/* tests/stress/commands.c - four threads run random commands on app/db/cmd, over eight slots of one
 * keyspace (app/db/exec/locks.h).
 *
 *     stress_commands [SECONDS [SEED]]
 *
 * A round has new servers and one of the settings below. Without SECONDS each setting runs once.
 * A thread's turn follows a data lcore's: calls in groups, periodic work, a step of the snapshot,
 * and the barrier. The clock advances with the work, so the machine's speed does not matter.
 */
#include "tests/stress/commands.h"

#include <sched.h>
#include <string.h>
#include <time.h>
#include <xxhash.h>

#include "app/db/cmd/commands.h"
#include "app/db/exec/memory.h"
#include "tests/stress/threads.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define FORMS        800 /* of each lcore in a round */
#define CHECK_FORMS  600 /* an lcore asks for a check after so many */
#define TURN_US      100
#define START_MS     UINT64_C(1700000000000)
#define URGENT_TRIES 4
#define YIELD_ONE    200 /* of the moments at which a lock is held, one in so many ends a slice */
#define LEAVE_ONE    100 /* a blocked client disconnects in one turn of so many */
#define ROOM_BYTES   600000 /* maxmemory, beyond what empty servers use */

static const struct setting {
	const char *policy; /* NULL: no maxmemory */
	const char *events, *listpack_entries;
} settings[] = {
	{NULL, "", "128"},
	{NULL, "KEAmn", "4"},
	{"volatile-lru", "KEA", "128"},
	{"allkeys-lfu", "", "4"},
};

#define SETTINGS (sizeof(settings) / sizeof(settings[0]))

/* A reply's sink is called by whichever lcore writes the reply. */
/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables) */
static thread_local struct lcore *this_lcore;

/* ---- replies ---- */

static struct client *
client_at(void *field, size_t offset)
{
	return (void *)((char *)field - offset);
}

static void
commit(struct client *client)
{
	if (client->writer.at != NULL)
		client->reply.len = (size_t)(client->writer.at - client->reply.at);
}

static bool
reply_room(struct resp_writer *w, size_t need)
{
	struct client *client = client_at(w, offsetof(struct client, writer));
	commit(client);
	w->at = buffer_room(&client->reply, need);
	w->end = client->reply.at + client->reply.size;
	return true;
}

static void
release_pins(struct lcore *lcore)
{
	while (lcore->pin_count > 0) {
		const struct pin *pin = &lcore->pins[--lcore->pin_count];
		THREADS_CHECK(XXH3_64bits(pin->bytes.at, pin->bytes.len) == pin->hash);
		pin->release(pin->owner, pin->object);
	}
}

static bool
reply_by_reference(struct resp_writer *w, struct span bytes, void (*release)(void *, void *),
		   void *owner, void *object)
{
	struct lcore *lcore = this_lcore;
	(void)w;
	if (lcore->pin_count == PINS_MAX)
		release_pins(lcore);
	lcore->pins[lcore->pin_count++] =
		(struct pin){bytes, XXH3_64bits(bytes.at, bytes.len), release, owner, object};
	return true;
}

static bool
message_room(struct resp_writer *w, size_t need)
{
	(void)need;
	w->at = client_at(w, offsetof(struct client, messages))->bin;
	w->end = w->at + RESP_ROOM_MAX;
	return true;
}

static const struct resp_sink reply_sink = {reply_room, reply_by_reference};
static const struct resp_sink message_sink = {message_room, NULL};

static void
finish(struct lcore *lcore, struct client *client)
{
	commit(client);
	forms_check_reply(lcore, client);
	client->writer = (struct resp_writer){.sink = &reply_sink};
	client->reply.len = 0;
	client->blocked.gone = false;
	client->tries = 0;
	client->state = CLIENT_IDLE;
	lcore->totals.commands++;
}

/* ---- hooks ---- */

static struct resp_writer *
writer_of(struct session *session)
{
	return &client_at(session, 0)->messages;
}

static void
publish(void *owner, uint32_t targets, unsigned kind, struct span channel, struct span text)
{
	struct lcore *lcore = owner;
	(void)kind, (void)text;
	THREADS_CHECK(targets != 0 && targets < 1u << LCORES && channel.len > 0);
	lcore->totals.messages++;
}

static void
stop_others(void *owner)
{
	struct lcore *lcore = owner;
	do
		barrier_take(&lcore->run->barrier, lcore->self);
	while (!barrier_enter(&lcore->run->barrier, lcore->self));
}

static void
resume_others(void *owner)
{
	struct lcore *lcore = owner;
	for (unsigned i = 0; i < LCORES; i++)
		check_append(&lcore->run->lcores[i]);
	barrier_leave(&lcore->run->barrier, lcore->self);
}

static void
await_slot(void *owner, unsigned polls)
{
	(void)owner, (void)polls;
	sched_yield();
}

/* With fewer cores than threads, locks would seldom be busy without this. */
static void
interleave(void *owner, enum lock_moment moment)
{
	(void)owner, (void)moment;
	if (this_lcore != NULL && prng_below(&this_lcore->prng, YIELD_ONE) == 0)
		sched_yield();
}

/* ---- a turn ---- */

static bool
lock(struct lcore *lcore, struct client *client, const struct call *call)
{
	struct server *server = lcore->server;
	if (call_lock(server, call, client->tries >= URGENT_TRIES))
		return true;
	lcore->totals.busy++;
	if (++client->tries >= URGENT_TRIES)
		keyspace_may_lock(server->keys, server->locks.busy_slot, true);
	return false;
}

struct group {
	struct call calls[CLIENTS];
	struct client *clients[CLIENTS];
	unsigned count;
};

static void
run_group(struct lcore *lcore, struct group *group)
{
	if (group->count == 0)
		return;
	call_prefetch(lcore->server, group->calls, group->count);
	for (unsigned i = 0; i < group->count; i++) {
		struct client *client = group->clients[i];
		group->calls[i].grouped = true;
		if (!lock(lcore, client, &group->calls[i]))
			continue;
		call_execute(lcore->server, &group->calls[i], &client->writer);
		finish(lcore, client);
	}
	call_end_group(lcore->server);
	server_unlock(lcore->server);
	group->count = 0;
}

static void
run_apart(struct lcore *lcore, struct client *client)
{
	if (!lock(lcore, client, &client->call))
		return;
	if (client->call.route == ROUTE_BLOCKING)
		blocked_client_give(&client->blocked, &client->call, &client->writer);
	call_execute(lcore->server, &client->call, &client->writer);
	server_unlock(lcore->server);
	if (client->blocked.waits)
		client->state = CLIENT_BLOCKED;
	else
		finish(lcore, client);
}

static void
run_clients(struct lcore *lcore)
{
	struct group group = {.count = 0};
	for (struct client *client = lcore->clients; client < lcore->clients + CLIENTS; client++) {
		if (client->state == CLIENT_IDLE && forms_next(lcore, client))
			client->state = CLIENT_READY;
		if (client->state != CLIENT_READY)
			continue;
		call_identify(lcore->server, &client->call);
		enum call_route route = client->call.route;
		if (route == ROUTE_BARRIER || route == ROUTE_GATHER) {
			client->state = CLIENT_AT_BARRIER;
		} else if (route == ROUTE_BLOCKING || call_stands_alone(&client->call)) {
			run_group(lcore, &group);
			run_apart(lcore, client);
		} else {
			group.calls[group.count] = client->call;
			group.clients[group.count++] = client;
		}
	}
	run_group(lcore, &group);
}

static void
settle_blocked(struct lcore *lcore)
{
	struct blocked_client *t;
	while ((t = blocked_clients_answered(lcore->server)) != NULL) {
		lcore->totals.served_away += t->server != lcore->server;
		atomic_store(&client_at(t, offsetof(struct client, blocked))->answered, true);
	}
	for (struct client *client = lcore->clients; client < lcore->clients + CLIENTS; client++) {
		if (client->state != CLIENT_BLOCKED)
			continue;
		if (!atomic_load(&client->answered)) {
			if (prng_below(&lcore->prng, LEAVE_ONE) == 0)
				blocked_client_end(lcore->server, &client->blocked, UNBLOCK_GONE);
		} else if (blocked_client_leave(&client->blocked)) {
			atomic_store_explicit(&client->answered, false, memory_order_relaxed);
			finish(lcore, client);
		}
	}
}

static unsigned
clients_in(const struct lcore *lcore, enum client_state state)
{
	unsigned count = 0;
	for (unsigned i = 0; i < CLIENTS; i++)
		count += lcore->clients[i].state == state;
	return count;
}

static void
act(struct lcore *lcore, bool checks)
{
	server_begin_barrier(lcore->server);
	for (struct client *client = lcore->clients; client < lcore->clients + CLIENTS; client++) {
		if (client->state != CLIENT_AT_BARRIER)
			continue;
		call_execute(lcore->server, &client->call, &client->writer);
		finish(lcore, client);
	}
	if (checks)
		check_all(lcore, atomic_load(&lcore->run->done) == 0);
	server_end_barrier(lcore->server);
	resume_others(lcore);
}

static void
turn(struct lcore *lcore)
{
	struct server *server = lcore->server;
	uint64_t now_us = count_up(&lcore->run->now_us, TURN_US);
	server_set_time(server, START_MS + now_us / 1000, now_us);
	run_clients(lcore);
	server_tick(server, 0);
	server_unlock(server);
	server_take_wants(server);
	check_snapshot_step(lcore);
	settle_blocked(lcore);
	release_pins(lcore);
	while (pubsub_next_to_flush(server) != NULL)
		;
	THREADS_CHECK(keyspace_locks_held(server->keys) == 0);
	check_append(lcore); /* PUBLISH is fed without a lock */
}

static bool
has_work(const struct lcore *lcore)
{
	for (unsigned i = 0; i < CLIENTS; i++)
		if (lcore->clients[i].state != CLIENT_IDLE || lcore->clients[i].rest != NULL)
			return true;
	return lcore->forms_left > 0;
}

static void
lcore_main(void *owner, unsigned self)
{
	struct run *run = owner;
	struct lcore *lcore = this_lcore = &run->lcores[self - 1];
	unsigned checked_at = FORMS + self * CHECK_FORMS / (LCORES + 1); /* they check in turn */
	while (atomic_load(&run->done) < LCORES || lcore->in_snapshot) {
		uint64_t commands = lcore->totals.commands;
		turn(lcore);
		barrier_visit(&run->barrier, self);
		bool checks = lcore->forms_left + CHECK_FORMS <= checked_at;
		if ((checks || clients_in(lcore, CLIENT_AT_BARRIER) > 0) &&
		    barrier_enter(&run->barrier, self)) {
			act(lcore, checks);
			checked_at = checks ? lcore->forms_left : checked_at;
		} else if (!lcore->done && !checks && !has_work(lcore)) {
			lcore->done = true;
			atomic_fetch_add(&run->done, 1);
		}
		if (lcore->totals.commands == commands)
			sched_yield();
	}
}

/* ---- rounds ---- */

static void
configure(struct config *config, const char *name, const char *value)
{
	char error[CONFIG_ERROR_MAX];
	THREADS_CHECK(config_set(config, name, value, true, error) == CONFIG_OK);
}

static void
open_lcore(struct run *run, unsigned member, struct server_options options)
{
	struct lcore *lcore = &run->lcores[member];
	*lcore = (struct lcore){.run = run, .self = member + 1, .forms_left = FORMS};
	allocator_init_libc(&lcore->allocator);
	allocator_init_libc(&lcore->data);
	options.allocator = &lcore->allocator;
	options.data = &lcore->data;
	options.group = &run->group;
	options.number = member;
	options.seed = options.seed * LCORES + member;
	options.shares_cores = member % 2 == 0;
	options.hooks.lcore.owner = lcore;
	options.hooks.lcore.stop_others = stop_others;
	options.hooks.lcore.resume_others = resume_others;
	options.hooks.lcore.await_slot = await_slot;
	options.hooks.serve.owner = lcore;
	options.hooks.serve.writer = writer_of;
	options.hooks.serve.publish = publish;
	options.hooks.serve.reveal = check_append;
	prng_seed(&lcore->prng, ~options.seed);
	lcore->server = server_create(&options);
	THREADS_CHECK(lcore->server != NULL);
	lcore->server->feed.on = true;
	lcore->server->watch.interleave = interleave;
	for (struct client *client = lcore->clients; client < lcore->clients + CLIENTS; client++) {
		session_open(lcore->server, &client->session, "127.0.0.1:1", "127.0.0.1:2", 0);
		client->writer.sink = &reply_sink;
		client->messages = (struct resp_writer){.sink = &message_sink, .protocol = 2};
	}
}

static void
limit_memory(struct run *run, const char *policy)
{
	char text[32];
	uint64_t bytes = ROOM_BYTES;
	for (unsigned i = 0; i < LCORES; i++)
		bytes += memory_used(run->lcores[i].server);
	snprintf(text, sizeof(text), "%llu", (unsigned long long)bytes);
	for (unsigned i = 0; i < LCORES; i++) {
		configure(server_config(run->lcores[i].server), "maxmemory", text);
		configure(server_config(run->lcores[i].server), "maxmemory-policy", policy);
		server_config_changed(run->lcores[i].server, APPLY_SERVER);
	}
	run->loses_accounts = strncmp(policy, "allkeys", 7) == 0;
}

static void
open_servers(struct run *run, const struct setting *setting, uint64_t seed)
{
	struct config config;
	struct server_options options = {.commands = redis_commands(),
					 .hooks = default_hooks(),
					 .config = &config,
					 .seed = seed,
					 .unix_ms = START_MS,
					 .version = "0"};
	memcpy(options.hash_secret, &seed, sizeof(seed));
	THREADS_CHECK(config_init(&config));
	configure(&config, "enable-debug-command", "yes");
	configure(&config, "notify-keyspace-events", setting->events);
	configure(&config, "hash-max-listpack-entries", setting->listpack_entries);
	configure(&config, "zset-max-listpack-entries", setting->listpack_entries);
	run->group.count = LCORES;
	for (unsigned i = 0; i < LCORES; i++)
		open_lcore(run, i, options);
	if (setting->policy != NULL)
		limit_memory(run, setting->policy);
	allocator_init_libc(&run->replica_allocator);
	options.allocator = &run->replica_allocator;
	run->replica = server_create(&options);
	THREADS_CHECK(run->replica != NULL);
	run->replica->unix_ms = 0; /* a key expires when the primary says so */
	session_open(run->replica, &run->primary, "127.0.0.1:1", "127.0.0.1:2", 0);
	run->primary.flags |= SESSION_PRIMARY;
	config_free(&config);
}

static void
add_totals(struct totals *sum, const struct lcore *lcore)
{
	sum->commands += lcore->totals.commands;
	sum->busy += lcore->totals.busy;
	sum->served_away += lcore->totals.served_away;
	sum->sums += lcore->totals.sums;
	sum->checks += lcore->totals.checks;
	sum->snapshots += lcore->totals.snapshots;
	sum->messages += lcore->totals.messages;
	sum->expired += lcore->server->counters.expired_keys;
	sum->evicted += lcore->server->counters.evicted_keys;
}

static void
close_clients(struct lcore *lcore)
{
	for (unsigned i = 0; i < CLIENTS; i++) {
		session_close(lcore->server, &lcore->clients[i].session);
		free(lcore->clients[i].reply.at);
	}
	release_pins(lcore);
	free(lcore->fed.at);
	free(lcore->taken.at);
}

/* All memory must have been given back, by whichever lcore. */
static void
close_servers(struct run *run, struct totals *totals)
{
	size_t used = 0, kept = 0;
	for (unsigned i = 0; i < LCORES; i++) {
		add_totals(totals, &run->lcores[i]);
		close_clients(&run->lcores[i]);
	}
	for (unsigned i = 0; i < LCORES; i++)
		server_destroy(run->lcores[i].server);
	for (unsigned i = 0; i < LCORES; i++)
		used += run->lcores[i].allocator.used + run->lcores[i].data.used;
	for (unsigned i = 0; i < LCORES; i++)
		kept += allocator_kept(&run->lcores[i].data);
	THREADS_CHECK(used == 0 && kept == 0);
	session_close(run->replica, &run->primary);
	server_destroy(run->replica);
}

static void
run_round(uint64_t seed, struct totals *totals)
{
	static struct run run;
	memset(&run, 0, sizeof(run));
	atomic_init(&run.elements, 1);
	forms_init(&run);
	barrier_init(&run.barrier, LCORES, true);
	open_servers(&run, &settings[seed % SETTINGS], seed);
	threads_run(&run, LCORES, lcore_main);
	server_begin_barrier(run.lcores[0].server);
	check_all(&run.lcores[0], false);
	server_end_barrier(run.lcores[0].server);
	close_servers(&run, totals);
}

int
main(int argc, char **argv)
{
	time_t until = time(NULL) + (argc > 1 ? strtol(argv[1], NULL, 10) : 0);
	uint64_t seed = argc > 2 ? strtoull(argv[2], NULL, 10) : 0, rounds = 0;
	struct totals t = {0};
	while (rounds < SETTINGS || time(NULL) < until)
		run_round(seed + rounds++, &t);
	printf("stress/commands: %lu rounds, %lu commands, %lu busy slots, %lu clients unblocked "
	       "by "
	       "another lcore, %lu sums, %lu checks, %lu snapshots, %lu messages, %lu expired and "
	       "%lu evicted keys\n",
	       rounds, t.commands, t.busy, t.served_away, t.sums, t.checks, t.snapshots, t.messages,
	       t.expired, t.evicted);
	THREADS_CHECK(t.sums > 0 && t.snapshots > 0 && t.expired > 0 && t.evicted > 0);
	return 0;
}
