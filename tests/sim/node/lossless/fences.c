/* tests/sim/node/lossless/fences.c - a table of the kinds of output that must wait for a commit.
 *
 * For each row the replicas' ACKs are held, and no host may send a byte to the clients' machine.
 * When the ACKs are released, the output must arrive. The connections are spread over the lcores by
 * their ports, so the writer and the observer are on different lcores in some seeds.
 */
#include "tests/sim/node/lossless/fences.h"

#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/scheduler.h"

#define QUIET_US   20000
#define STEP_US    50000 /* a fast wall clock is set back by up to this once a second */
#define PUBLISHING "EVAL redis.call('SET',KEYS[1],1)redis.call('PUBLISH','news','hello') 1 k"

enum ending { STAYS, HALF_CLOSES, QUITS, BREAKS_PROTOCOL };

static const struct row {
	const char *name;
	const char *prepare[2]; /* the observer's commands before the ACKs are held */
	const char *blocking;   /* and one that is not answered then */
	const char *write;      /* of another client, while the ACKs are held */
	const char *request;    /* of the observer, after that write */
	const char *expected;   /* a part of the observer's next output */
	uint64_t delay_us;      /* of the request */
	enum ending ending;
	bool at_voter; /* the observer is connected to another shard */
} rows[] = {
	/* clang-format off */
	{"a write", .request = "SET k 1", .expected = "OK"},
	{"EXEC", {"MULTI", "SET k 1"}, .request = "EXEC", .expected = "OK"},
	{"a script", .request = "EVAL return{redis.call('SET',KEYS[1],1)} 1 k", .expected = "OK"},
	{"FLUSHALL", {"SET k 1"}, .request = "FLUSHALL", .expected = "OK"},
	{"a read", .write = "SET k new", .request = "GET k", .expected = "new"},
	{"a read of all keys", .write = "SET k 1", .request = "KEYS k", .expected = "k"},
	{"a scan", .write = "SET k 1", .request = "SCAN 0 COUNT 100000", .expected = "k"},
	{"a count of the keys", .write = "SET k 1", .request = "DBSIZE", .expected = ""},
	{"a write that changes nothing", .write = "SET k 1", .request = "SET k 2 NX", .expected = ""},
	{"an error about a key", .write = "SET k 1", .request = "LLEN k", .expected = "WRONGTYPE"},
	{"EXEC after WATCH", {"WATCH k", "MULTI"}, .write = "SET k 1", .request = "EXEC",
	 .expected = ""},
	{"a read of an expired key", {"SET k old PX 25"}, .request = "GET k", .expected = "",
	 .delay_us = STEP_US},
	{"a blocked client", .blocking = "BLPOP k 0", .write = "RPUSH k job", .expected = "job"},
	{"a blocked stream reader", .blocking = "XREAD BLOCK 0 STREAMS k 0",
	 .write = "XADD k 1 f entry", .expected = "entry"},
	{"a notification", {"CONFIG SET notify-keyspace-events KA", "SUBSCRIBE __keyspace@0__:k"},
	 .write = "SET k 1", .expected = "set"},
	{"MONITOR", {"MONITOR"}, .write = "SET k seen", .expected = "seen"},
	{"PUBLISH in a script", {"SUBSCRIBE news"}, .write = PUBLISHING, .expected = "hello"},
	{"PUBLISH on the bus", {"SUBSCRIBE news"}, .write = PUBLISHING, .expected = "hello",
	 .at_voter = true},
	{"a write before FIN", .request = "SET k 1", .expected = "OK", .ending = HALF_CLOSES},
	{"a write before QUIT", .request = "SET k 1", .expected = "OK", .ending = QUITS},
	{"a write before a protocol error", .request = "SET k 1", .expected = "OK",
	 .ending = BREAKS_PROTOCOL},
	/* clang-format on */
};

struct trial {
	struct shard *shard;
	unsigned primary;
	struct caller observer, writer;
	uint64_t bytes; /* sent to the clients' machine since the ACKs were held */
};

/* Each event of a connection wakes this task, also an ACK. */
static void
sleep_fully(uint64_t us)
{
	for (uint64_t until_us = scheduler_now_us() + us; scheduler_now_us() < until_us;)
		scheduler_wait(until_us);
}

static void
count_bytes(void *trial, unsigned from, struct span payload)
{
	(void)from;
	((struct trial *)trial)->bytes += payload.len;
}

static void
begin(struct trial *t, const char *name, unsigned observed)
{
	struct answer answer;
	env_say("---- fence: %s", name);
	sleep_fully(t->shard->lease_us / 2); /* the lease is renewed */
	if (!caller_call(&t->writer, t->primary) || !caller_call(&t->observer, observed))
		violate("no connection for %s", name);
	caller_ask(&t->writer, &answer, "DEL k");
	if (answer.kind != ANSWER_NUMBER)
		violate("before %s, DEL is answered with '%s'", name, answer.text);
}

/* With min-sync-replicas 2, the missing ACK of one replica must be enough. */
static void
hold_acks(struct trial *t)
{
	sleep_fully(QUIET_US);
	shard_hold(t->shard->setup.needs_both ? BIT((t->primary + 1) % 3) : EVERYBODY & ~VOTERS,
		   BIT(t->primary), NET_DATA);
	t->bytes = 0;
}

static void
release_acks(struct trial *t, const char *name, uint64_t after_us)
{
	sleep_fully(after_us);
	if (t->bytes > 0)
		violate("early reply: %lu bytes left before the commit of %s", t->bytes, name);
	net_heal();
}

static void
check_row(struct trial *t, const struct row *row)
{
	struct answer answer;
	begin(t, row->name, row->at_voter ? MEMBERS_MAX : t->primary);
	for (unsigned i = 0; i < 2 && row->prepare[i] != NULL; i++)
		caller_ask(&t->observer, &answer, "%s", row->prepare[i]);
	if (row->blocking != NULL)
		caller_say(&t->observer, "%s", row->blocking);
	hold_acks(t);
	if (row->write != NULL)
		caller_say(&t->writer, "%s", row->write);
	sleep_fully(QUIET_US + row->delay_us);
	if (row->request != NULL)
		caller_say(&t->observer, "%s", row->request);
	if (row->ending == HALF_CLOSES)
		caller_close(&t->observer);
	else if (row->ending == QUITS)
		caller_say(&t->observer, "QUIT");
	else if (row->ending == BREAKS_PROTOCOL)
		caller_send(&t->observer, "*x\r\n", 4);
	release_acks(t, row->name, QUIET_US);
	caller_hear(&t->observer, &answer);
	bool is_refused = answer.kind == ANSWER_ERROR && row->expected[0] == '\0';
	if (answer.kind == ANSWER_NONE || is_refused || strstr(answer.text, row->expected) == NULL)
		violate("after its commit, the output of %s is '%s'", row->name, answer.text);
}

/* The clients' machine is the target. */
static void
check_migrate(struct trial *t)
{
	struct caller target;
	struct answer answer;
	char bytes[16];
	begin(t, "MIGRATE", t->primary);
	hold_acks(t);
	caller_say(&t->writer, "SET k 1");
	sleep_fully(QUIET_US);
	caller_say(&t->observer, "MIGRATE 10.0.0.%u %u k 0 1000", CLIENT_HOST + 1, HOST_PORT);
	bool is_connected = caller_accept(&target, QUIET_US);
	release_acks(t, "MIGRATE", QUIET_US);
	if (!is_connected)
		caller_accept(&target, CALLER_PATIENCE_US);
	if (caller_read(&target, bytes, sizeof(bytes), CALLER_PATIENCE_US) == 0)
		violate("after its commit, MIGRATE sends nothing to the target");
	caller_hang_up(&target);
	caller_hear(&t->observer, &answer);
}

/* The write may survive, so the client must get no error. PING does not wait meanwhile. */
static void
check_write_without_commit(struct trial *t)
{
	struct answer answer;
	begin(t, "a write that is never committed", t->primary);
	shard_hold(EVERYBODY & ~VOTERS, BIT(t->primary), NET_DATA);
	caller_say(&t->writer, "SET k 1");
	sleep_fully(QUIET_US);
	caller_ask(&t->observer, &answer, "PING");
	if (strcmp(answer.text, "PONG") != 0)
		violate("PING waits for the commit of another client's write");
	sleep_fully(t->shard->lease_us);
	caller_say(&t->observer, "GET k");
	caller_hear_within(&t->observer, &answer, 2 * t->shard->timeout_us);
	if (strncmp(answer.text, "CLUSTERDOWN NOSYNCREPLICAS ", 27) != 0)
		violate("after the lease, a read is answered with '%s'", answer.text);
	caller_hear_within(&t->writer, &answer, t->shard->timeout_us);
	if (answer.kind != ANSWER_NONE)
		violate("early reply: a write without a commit is answered with '%s'", answer.text);
	net_heal();
}

void
fences_check(struct shard *s, unsigned primary)
{
	struct trial t = {.shard = s, .primary = primary};
	net_lose(0); /* or a retransmission of an earlier reply would count */
	net_watch(CLIENT_HOST, count_bytes, &t);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]) && !violated(); i++) {
		if (!rows[i].at_voter || s->setup.voters > 0)
			check_row(&t, &rows[i]);
		caller_hang_up(&t.observer);
	}
	if (!violated())
		check_migrate(&t);
	if (!violated())
		check_write_without_commit(&t);
	caller_hang_up(&t.observer);
	caller_hang_up(&t.writer);
	net_watch(CLIENT_HOST, NULL, NULL);
}
