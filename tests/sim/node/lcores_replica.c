/* tests/sim/node/lcores_replica.c - cases of a node whose lcores have a replica to feed. */
#include <stdio.h>
#include <string.h>

#include "app/data/repl/primary/replicas.h"
#include "app/net/tcp/stack.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

static void
drain(struct caller *c)
{
	static uint8_t bytes[4096];
	uint64_t until_us = scheduler_now_us() + CLOSE_US; /* sync-replication never falls silent */
	while (scheduler_now_us() < until_us && caller_read(c, bytes, sizeof(bytes), SOON_US) > 0)
		;
}

void
follow(struct caller *c, struct host *host, unsigned lcore)
{
	struct answer answer;
	dial(c, host, lcore);
	caller_ask(c, &answer, "CLUSTER ADDSLOTSRANGE 0 16383");
	pass(CLOSE_US);
	caller_say(c, "PSYNC ? -1");
	drain(c);
	expect(repl_sent(host->node.repl) != REPL_NOBODY_FOLLOWS, "nobody follows");
}

static uint64_t
time_of(struct caller *c, const char *verb, const char *key)
{
	struct answer answer;
	uint64_t begun_us = scheduler_now_us();
	caller_ask(c, &answer, "%s %s%s", verb, key, strcmp(verb, "SET") == 0 ? " 1" : "");
	expect(answer.kind != ANSWER_NONE && answer.kind != ANSWER_ERROR, "%s says %s", verb,
	       answer.text);
	return scheduler_now_us() - begun_us;
}

/* If the primary died now the write would be lost, so the client must not have read OK yet. But a
 * sender that does not run delays clients once, not with every write. */
void
ok_follows_the_stream(struct host *host)
{
	struct caller replica, writes, reads;
	follow(&replica, host, 1);
	dial(&writes, host, 2);
	dial(&reads, host, 3);
	for (unsigned lcore = 2; lcore <= LCORES; lcore++) {
		uint64_t took_us = time_of(&writes, "SET", key_name(lcore));
		expect(took_us < QUICK_US, "SET takes %lu us beside a good replica", took_us);
		freeze(host, 1, true);
		caller_say(&writes, "SET %s 2", key_name(lcore));
		pass(10000);
		expect(conn_unread(writes.conn) == 0, "OK came before the stream had left");
		took_us = time_of(&reads, "GET", key_name(3));
		expect(took_us < QUICK_US, "a reader waits for %lu us", took_us);
		pass(100000);
		expect(conn_unread(writes.conn) > 0, "no OK after 110 ms");
		struct answer answer;
		caller_hear(&writes, &answer);
		took_us = time_of(&writes, "SET", key_name(lcore));
		expect(took_us < QUICK_US, "the next SET waits again, for %lu us", took_us);
		freeze(host, 1, false);
		pass(CLOSE_US);
	}
	caller_hang_up(&replica);
	caller_hang_up(&writes);
	caller_hang_up(&reads);
}

static void
note_first_byte(void *first, unsigned from, struct span payload)
{
	(void)from;
	if (*(char *)first == '\0' && payload.len > 0)
		*(char *)first = (char)payload.at[0];
}

/* Lcore 1 sends the stream, and gets a GET in the turn in which it has a SET to send. Returns the
 * first byte that leaves: '*' of the stream, or '$' of the reply. */
static char
first_to_leave(struct host *host, unsigned writing_lcore)
{
	struct caller writes, reads;
	char first = '\0';
	dial(&writes, host, writing_lcore);
	dial(&reads, host, 1);
	freeze(host, 1, true);
	caller_say(&writes, "SET %s 1", key_name(1));
	caller_say(&reads, "GET %s", key_name(2));
	pass(QUICK_US);
	net_watch(CALLERS, note_first_byte, &first);
	freeze(host, 1, false);
	expect_reply(&reads, NULL);
	expect_reply(&writes, "OK");
	net_watch(CALLERS, NULL, NULL);
	caller_hang_up(&writes);
	caller_hang_up(&reads);
	return first;
}

void
a_read_waits_only_for_the_writes_of_its_turn(struct host *host)
{
	struct caller replica;
	follow(&replica, host, 1);
	expect(first_to_leave(host, 2) == '$', "a read waits for the end of its turn");
	expect(first_to_leave(host, 1) == '*', "a read leaves before a write of its turn");
	caller_hang_up(&replica);
}

/* Neither a replica that stops reading nor its loss delays a reply. The writes first fill its
 * window, then its send queue, and then stay in the stream. */
void
schedules_5_and_7_no_reply_waits_for_a_replica(struct host *host)
{
	const unsigned writes = 40;
	struct caller replica, callers[2];
	struct answer answer;
	follow(&replica, host, 1);
	dial(&callers[0], host, 1);
	dial(&callers[1], host, 2);
	for (unsigned i = 0; i < writes; i++) {
		struct caller *c = &callers[i % 2];
		if (i == writes - 2)
			caller_hang_up(&replica);
		uint64_t begun_us = scheduler_now_us();
		caller_put(c, &answer, key_name(2), 40000);
		uint64_t took_us = scheduler_now_us() - begun_us;
		expect(took_us < QUICK_US, "write %u waits for the replica: %lu us", i, took_us);
		took_us = time_of(c, "GET", key_name(3));
		expect(took_us < QUICK_US, "a reader waits for %lu us", took_us);
	}
	caller_hang_up(&callers[0]);
	caller_hang_up(&callers[1]);
}

/* Without a keeper, replies wait for a replica that does not read. A pipeline's first write runs
 * at once, and its reply waits. The second runs later, in the barrier, and its reply waits for
 * more. */
void
ok_of_a_pipeline_follows_the_stream(struct host *host)
{
	static char large[1 << 20];
	struct caller replica, writes, fills;
	const struct serve *serve = &host->node.data[1]->serve;
	size_t head;
	follow(&replica, host, 1);
	dial(&fills, host, 1);
	dial(&writes, host, 2);
	head = (size_t)snprintf(large, sizeof(large), "*3\r\n$3\r\nSET\r\n$4\r\nlong\r\n$%u\r\n",
				1000000);
	large[head + 1000000] = '\r';
	large[head + 1000001] = '\n';
	caller_lend(&fills, large, head + 1000002);
	pass(QUICK_US);
	uint64_t barriers = serve->counters.barriers;
	freeze(host, 3, true);
	caller_say(&writes, "INCR %s", key_name(2));
	caller_say(&writes, "FLUSHALL");
	pass(2 * QUICK_US); /* longer than lcore 2 waits for the barrier in one turn */
	freeze(host, 3, false);
	pass(QUICK_US);
	const struct client *waits = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	expect(serve->counters.barriers > barriers, "it needed no barrier");
	expect(waits != NULL, "the replies do not wait for the stream");
	expect(waits == NULL || waits->cork_again, "the replies wait for a part of the stream");
	caller_hang_up(&replica);
	pass(CLOSE_US);
	caller_hang_up(&fills);
	caller_hang_up(&writes);
}

#define MARK_LEN 40

/* Returns the RDB that a replica with capability eof was sent, without the mark at both ends. */
static struct span
payload_of(struct caller *c, uint8_t *at, size_t size)
{
	size_t len = 0, n;
	while ((n = caller_read(c, at + len, size - len, 2 * SOON_US)) > 0)
		len += n;
	const uint8_t *eof = memmem(at, len, "$EOF:", 5);
	if (eof == NULL)
		return (struct span){at, 0};
	const uint8_t *mark = eof + 5, *begin = mark + MARK_LEN + 2, *end = at + len - MARK_LEN;
	bool whole = begin < end && memcmp(mark, end, MARK_LEN) == 0;
	return (struct span){begin, whole ? (size_t)(end - begin) : 0};
}

/* As redis-server, which forks once for all waiting replicas. But only Valkey since 9.0 can read
 * the expire times of hash fields. */
void
replicas_share_a_snapshot(struct host *host)
{
	static const char *const versions[3] = {"8.1.0", "8.1.0", "9.0.0"};
	static uint8_t bytes[3][1 << 20];
	struct caller replicas[3], writes;
	struct answer answer;
	struct span got[3];
	dial(&writes, host, 2);
	caller_ask(&writes, &answer, "CLUSTER ADDSLOTSRANGE 0 16383");
	pass(CLOSE_US);
	for (unsigned lcore = 1; lcore <= LCORES; lcore++)
		caller_put(&writes, &answer, key_name(lcore), 100000 * lcore);
	caller_ask(&writes, &answer, "HSET hash field value");
	caller_ask(&writes, &answer, "HEXPIRE hash 10000 FIELDS 1 field");
	for (unsigned i = 0; i < 3; i++) {
		dial(&replicas[i], host, 1);
		caller_ask(&replicas[i], &answer, "REPLCONF capa eof capa psync2");
		caller_ask(&replicas[i], &answer, "REPLCONF version %s", versions[i]);
		caller_say(&replicas[i], "PSYNC ? -1");
	}
	for (unsigned i = 0; i < 3; i++) {
		got[i] = payload_of(&replicas[i], bytes[i], sizeof(bytes[i]));
		expect(got[i].len > 600000, "replica %u has %zu bytes", i, got[i].len);
	}
	expect(got[1].len == got[0].len && memcmp(got[0].at, got[1].at, got[0].len) == 0,
	       "the second one has %zu other bytes", got[1].len);
	expect(memcmp(got[0].at, "REDIS", 5) == 0, "Valkey 8.1 cannot read it");
	expect(memcmp(got[2].at, "VALKEY", 6) == 0, "the times of fields are missing");
	expect(host->node.data[0]->persist.snapshots == 2, "%u snapshots were made",
	       host->node.data[0]->persist.snapshots);
	for (unsigned i = 0; i < 3; i++)
		caller_hang_up(&replicas[i]);
	caller_hang_up(&writes);
}

/* ---- why a replica is disconnected ---- */

#define REPLICA_ID "1111111111111111111111111111111111111111"

/* Expects that the replica's connection ends, and that INFO counts only this field. */
static void
expect_cut(struct host *host, struct caller *replica, const char *field)
{
	struct caller admin;
	char info[8192];
	size_t len = 0, n;
	uint32_t cuts = 0;
	drain(replica);
	expect(replica->ended || replica->closing, "the replica is still connected");
	caller_hang_up(replica);
	dial(&admin, host, 2);
	caller_say(&admin, "INFO replication");
	while ((n = caller_read(&admin, info + len, sizeof(info) - 1 - len, SOON_US)) > 0)
		len += n;
	info[len] = '\0';
	const char *line = strstr(info, field);
	expect(line != NULL && strncmp(line + strlen(field), ":1\r", 3) == 0, "%s is not 1", field);
	for (unsigned why = 0; why < CUT_COUNT; why++)
		cuts += host->node.repl->cuts[why];
	expect(cuts == 1, "%u replicas were cut off", cuts);
	caller_hang_up(&admin);
}

void
replica_is_cut_without_an_mbuf(struct host *host)
{
	struct caller replica;
	dial(&replica, host, 1);
	caller_say(&replica, "PSYNC ? -1");
	pass_without_mbufs(host, 1, SOON_US);
	expect_cut(host, &replica, "replica_cut_no_room");
}

/* The stream keeps what a replica needs until its address space is used up, which is 4 GB. */
void
replica_is_cut_when_the_stream_is_full(struct host *host)
{
	struct caller replica, writes;
	struct answer answer;
	struct stream *stream = &host->node.repl->stream;
	stream->most = 4;
	follow(&replica, host, 1);
	dial(&writes, host, 2);
	for (unsigned i = 0; i < 3 * stream->most; i++)
		caller_put(&writes, &answer, key_name(1), STREAM_SEGMENT);
	expect_cut(host, &replica, "replica_cut_backlog");
	caller_hang_up(&writes);
}

void
replica_is_cut_when_the_history_changes(struct host *host)
{
	struct caller replica, admin;
	follow(&replica, host, 1);
	dial(&admin, host, 2);
	caller_say(&admin, "REPLICAOF 10.0.0.2 %u", HOST_PORT);
	expect_reply(&admin, "OK");
	caller_say(&admin, "REPLICAOF NO ONE");
	expect_reply(&admin, "OK");
	expect_cut(host, &replica, "replica_cut_history");
	caller_hang_up(&admin);
}

void
replica_is_cut_when_it_connects_again(struct host *host)
{
	struct caller admin, links[2];
	dial(&admin, host, 2);
	caller_say(&admin, "CLUSTER ADDSLOTSRANGE 0 16383");
	expect_reply(&admin, "OK");
	pass(2 * CLOSE_US);
	for (unsigned i = 0; i < 2; i++) {
		dial(&links[i], host, 1 + i);
		caller_say(&links[i], "REPLCONF set-cluster-node-id %s", REPLICA_ID);
		expect_reply(&links[i], "OK");
		caller_say(&links[i], "PSYNC ? -1 marks %lu",
			   host->node.repl->sync_repl.record.epoch);
		drain(&links[i]);
	}
	expect_cut(host, &links[0], "replica_cut_replaced");
	expect(!links[1].ended && !links[1].closing, "the newer link has ended too");
	caller_hang_up(&links[1]);
	caller_hang_up(&admin);
}
