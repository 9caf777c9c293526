/* tests/sim/node/lcores_shares.c - cases of background jobs beside a load (turn.h
 * "Time owed to jobs" and "Held turns").
 *
 * Here work takes simulated time: UNIT_US for a unit, COMMAND_US for a command, and what the case
 * chooses for a read of a missing key. A job's own time is what it needs without a load. */
#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/scheduler.h"

#define UNIT_US     2u
#define COMMAND_US  10u
#define KEYS        20000u
#define SUBSCRIBERS 80u
#define MESSAGES    100u
#define LOADERS     (2 * LCORES)
#define POLL_US     100u
#define JOB_MAX_US  5000000u
#define SECOND_US   UINT64_C(1000000)

static struct host *node;
static struct caller admin, peer, subscribers[SUBSCRIBERS];
static uint64_t unit_us, miss_us, load_us;
static struct {
	uint64_t us, misses;
} charged[LCORES];

static struct server *
server_of(unsigned member)
{
	return node->node.data[member]->server;
}

static uint64_t
ticks_after_work(void)
{
	for (unsigned i = 0; i < LCORES; i++) {
		const struct server *server = server_of(i);
		if (scheduler_self() != node->tasks[i + 1])
			continue;
		uint64_t us =
			unit_us * (keyspace_counters(server->keys)->work + server->turn.units) +
			COMMAND_US * (server->counters.commands + server->timing.count);
		pass(us - charged[i].us);
		uint64_t slow_us = miss_us * (server->counters.keyspace_misses - charged[i].misses);
		load_us += slow_us;
		pass(slow_us);
		charged[i].us = us;
		charged[i].misses = server->counters.keyspace_misses;
	}
	return clock_ticks();
}

static void
charge_for_work(struct host *host)
{
	node = host;
	unit_us = UNIT_US;
	memset(charged, 0, sizeof(charged));
	for (unsigned i = 0; i < LCORES; i++) {
		server_of(i)->hooks.process.ticks = ticks_after_work;
	}
	dial(&admin, host, 1);
}

static void
order(const char *command)
{
	struct answer answer;
	caller_ask(&admin, &answer, "%s", command);
	expect(answer.kind > ANSWER_NONE && answer.kind != ANSWER_ERROR, "%s fails: %s", command,
	       answer.text);
}

/* Returns the number of lines that have arrived. */
static unsigned
discard(struct caller *c)
{
	char bytes[4096];
	unsigned lines = 0;
	for (size_t len; (len = caller_read(c, bytes, sizeof(bytes), 0)) > 0;)
		while (len > 0)
			lines += bytes[--len] == '\n';
	return lines;
}

struct timed_job {
	void (*begin)(void);
	bool (*is_done)(void);
};

struct load {
	const char *command; /* its reply has one line */
	uint64_t us;
	unsigned depth;    /* of each client's pipeline */
	unsigned together; /* commands that run without a break */
};

static uint64_t
time_of(const struct timed_job *job, const struct load *load)
{
	struct caller loaders[LOADERS];
	unsigned open[LOADERS] = {0};
	for (unsigned i = 0; i < LOADERS; i++)
		dial(&loaders[i], node, 1 + i % LCORES);
	job->begin();
	miss_us = load->us;
	load_us = 0;
	uint64_t began_us = scheduler_now_us(), took_us = 0;
	for (; !job->is_done() && took_us < JOB_MAX_US; took_us = scheduler_now_us() - began_us) {
		for (unsigned i = 0; i < LOADERS; i++)
			for (open[i] -= discard(&loaders[i]); open[i] < load->depth; open[i]++)
				caller_say(&loaders[i], "%s", load->command);
		pass(POLL_US);
	}
	expect(load->depth == 0 || load_us > took_us / 8, "%s gets only %lu of %lu us",
	       load->command, load_us, took_us);
	miss_us = 0;
	for (unsigned i = 0; i < LOADERS; i++)
		caller_hang_up(&loaders[i]);
	pass(SOON_US);
	return took_us;
}

static void
expect_share(void (*begin)(void), bool (*is_done)(void))
{
	/* Their key is always locked, so it is in a slot in which nothing has to expire. */
	static const struct load loads[] = {
		{"LRANGE void 0 1", 100, 4, 1},
		{"LRANGE void 0 1", 1000, 1, 1},
		{"LRANGE void 0 1", 20000, 1, 1},
		{"GET void", 100, 1, 1},
		{"SORT_RO void BY weight*", 20000, 1, LOADERS / LCORES}, /* it stops all lcores */
	};
	const struct timed_job job = {begin, is_done};
	uint64_t own_us = time_of(&job, &(struct load){0});
	expect(own_us > 0 && own_us < JOB_MAX_US / 4, "the job takes %lu us alone", own_us);
	for (size_t i = 0; i < sizeof(loads) / sizeof(loads[0]); i++) {
		uint64_t us = time_of(&job, &loads[i]);
		expect(us <= 3 * own_us + loads[i].us * loads[i].together,
		       "a job of %lu us takes %lu us beside %s of %lu us", own_us, us,
		       loads[i].command, loads[i].us);
	}
}

static uint64_t
key_count(void)
{
	return keyspace_count(server_of(0)->keys);
}

static void
fill(const char *options)
{
	char command[200];
	snprintf(command, sizeof(command), "EVAL for\ti=1,%u\tdo\tredis.call('set',i,i%s)end 0",
		 KEYS, options);
	order(command);
}

/* ---- the jobs ---- */

static uint64_t keys_sent;

static void
send_stream(void)
{
	for (unsigned i = 0; i < KEYS / 2; i++)
		caller_say(&peer, "SET %lu value", keys_sent++);
}

static bool
stream_is_applied(void)
{
	return key_count() == keys_sent + 1;
}

void
stream_gets_its_share(struct host *host)
{
	charge_for_work(host);
	lead(&admin, &peer);
	expect_share(send_stream, stream_is_applied);
}

static bool
snapshot_is_written(void)
{
	bool is_written = true;
	discard(&peer);
	for (unsigned i = 0; i < LCORES; i++)
		is_written &= node->node.data[i]->persist.share == NULL;
	return is_written;
}

static void
ask_for_snapshot(void)
{
	caller_hang_up(&peer);
	dial(&peer, node, 1);
	caller_say(&peer, "REPLCONF capa eof");
	expect_reply(&peer, "OK");
	caller_say(&peer, "PSYNC ? -1");
	for (unsigned i = 0; i < JOB_MAX_US / POLL_US && snapshot_is_written(); i++)
		pass(POLL_US);
}

void
snapshot_gets_its_share(struct host *host)
{
	charge_for_work(host);
	order("CONFIG SET repl-diskless-sync-delay 0");
	order("DEBUG POPULATE 100000");
	dial(&peer, node, 1);
	expect_share(ask_for_snapshot, snapshot_is_written);
}

/* The lcore with the shortest turns is the first to see that the jobs have had their time. */
void
lcores_take_turns_at_the_barrier_beside_a_job(struct host *host)
{
	enum { COMMANDS = 20, READS = 10 * COMMANDS, AHEAD_MAX = COMMANDS / 4 };
	struct caller quick, slow, reader;
	unsigned of_quick = 0, of_slow = 0, ahead = 0, most_ahead = 0;
	charge_for_work(host);
	order("CONFIG SET repl-diskless-sync-delay 0");
	order("DEBUG POPULATE 100000");
	dial(&peer, node, 1);
	dial(&quick, node, 1);
	dial(&slow, node, HOME);
	dial(&reader, node, HOME);
	ask_for_snapshot();
	miss_us = 2000;
	for (unsigned i = 0; i < READS; i++)
		caller_say(&reader, "LRANGE other 0 1");
	for (unsigned i = 0; i < COMMANDS; i++) {
		caller_say(&quick, "SORT_RO void BY weight*");
		caller_say(&slow, "SORT_RO void BY weight*");
	}
	for (unsigned i = 0; i < JOB_MAX_US / POLL_US && of_quick < COMMANDS; i++) {
		discard(&peer);
		pass(POLL_US);
		unsigned quick_replies = discard(&quick), slow_replies = discard(&slow);
		bool waits = serve_wants_barrier(&node->node.data[HOME - 1]->serve);
		ahead = waits && slow_replies == 0 ? ahead + quick_replies : 0;
		most_ahead = ahead > most_ahead ? ahead : most_ahead;
		of_quick += quick_replies;
		of_slow += slow_replies;
	}
	miss_us = 0;
	expect(of_quick == COMMANDS && of_slow > 0,
	       "one lcore has acted %u times, and the other %u times", of_quick, of_slow);
	expect(most_ahead <= AHEAD_MAX, "an lcore waits for %u barriers of another", most_ahead);
}

static void
let_keys_expire(void)
{
	order("DEBUG SET-ACTIVE-EXPIRE 0");
	fill(",'px',1");
	pass(SOON_US);
	order("DEBUG SET-ACTIVE-EXPIRE 1");
	for (unsigned i = 0; i < LCORES; i++) /* the wait for a round is not the job's time */
		server_of(i)->active_expire_at_us = 0;
	data_wake_others(node->node.data[0]);
	order("PING");
}

static bool
keys_are_gone(void)
{
	return key_count() == 0;
}

void
expiry_gets_its_share(struct host *host)
{
	charge_for_work(host);
	expect_share(let_keys_expire, keys_are_gone);
}

static void
flush_keys(void)
{
	fill("");
	order("FLUSHALL ASYNC");
}

static bool
housekeeping_is_done(void)
{
	return !server_is_behind(server_of(0));
}

void
freeing_gets_its_share(struct host *host)
{
	charge_for_work(host);
	expect_share(flush_keys, housekeeping_is_done);
}

static void
publish(void)
{
	char command[100];
	for (unsigned i = 0; i < SUBSCRIBERS; i++)
		discard(&subscribers[i]);
	snprintf(command, sizeof(command),
		 "EVAL for\ti=1,%u\tdo\tredis.call('publish','news',i)end 0", MESSAGES);
	order(command);
}

void
messages_get_their_share(struct host *host)
{
	struct answer answer;
	charge_for_work(host);
	for (unsigned i = 0; i < SUBSCRIBERS; i++) {
		dial(&subscribers[i], host, 1);
		caller_ask(&subscribers[i], &answer, "SUBSCRIBE news");
	}
	expect_share(publish, housekeeping_is_done);
}

/* ---- expiry beside its cause ---- */

void
expiry_follows_a_pipeline_of_writes(struct host *host)
{
	enum { SAMPLES_PER_SECOND = 10, SAMPLES = 3 * SAMPLES_PER_SECOND, DEPTH = 256 };
	struct caller writers[LCORES];
	unsigned open[LCORES] = {0};
	uint64_t written[SAMPLES], sent = 0, answered = 0;
	charge_for_work(host);
	unit_us = COMMAND_US / 10; /* most units are glances at prefetched keys */
	for (unsigned i = 0; i < LCORES; i++)
		dial(&writers[i], host, i + 1);
	uint64_t until_us = scheduler_now_us();
	for (unsigned n = 0; n < SAMPLES; n++) {
		for (until_us += SECOND_US / SAMPLES_PER_SECOND; scheduler_now_us() < until_us;
		     pass(POLL_US))
			for (unsigned i = 0; i < LCORES; i++) {
				unsigned replies = discard(&writers[i]);
				answered += replies;
				for (open[i] -= replies; open[i] < DEPTH; open[i]++)
					caller_say(&writers[i], "SET %lu value EX 1", sent++);
			}
		written[n] = answered;
		uint64_t live =
			answered - (n < SAMPLES_PER_SECOND ? 0 : written[n - SAMPLES_PER_SECOND]);
		expect(live > 0 && 10 * key_count() <= 13 * live,
		       "there are %lu keys for %lu live ones", key_count(), live);
	}
}
