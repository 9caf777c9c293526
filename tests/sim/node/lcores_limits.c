/* tests/sim/node/lcores_limits.c - cases at the limits that only a whole node reaches, and one past
 * them: timeouts, the work of a turn, the steps for one event of the cluster. */
#include <stdio.h>
#include <string.h>

#include "app/data/persist/rdb/rdb_file.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/net/tcp/stack_internal.h"
#include "app/node/cluster/cluster_node_state.h"
#include "app/node/requests/migrate.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "tests/sim/node/lcores.h"

#define TARGET        "10.0.0.2 6379"     /* the callers' machine */
#define WRAPS_TO_0_MS (UINT64_C(1) << 61) /* as microseconds in 64 bits */
#define MORE_STEPS    64u                 /* MORE_MAX of cluster_node.c */

/* ---- timeouts ---- */

static void
expect_waiting(struct caller *c, const char *command, uint64_t ms)
{
	pass(SOON_US);
	expect(c->conn != NULL && conn_unread(c->conn) == 0, "%s does not wait for %lu ms", command,
	       ms);
}

/* Timeouts are cut where they would overflow as microseconds: TIMEOUT_MS_MAX, WAIT_MS_MAX of
 * wait.c, TIMEOUT_MAX_MS of cmd_migrate.c and PAUSE_MS_MAX of cmd_connection.c. In Redis they
 * all outlast the server. */
void
longest_timeouts_do_not_wrap(struct host *host)
{
	struct caller admin, c, target;
	struct answer answer;
	dial(&admin, host, 1);
	caller_ask(&admin, &answer, "SET moves v");
	for (unsigned past = 0; past <= 2; past++) {
		uint64_t ms = past < 2 ? TIMEOUT_MS_MAX + past : WRAPS_TO_0_MS + 1;
		dial(&c, host, 2);
		caller_say(&c, "BLPOP list %lu.%03lu", ms / 1000, ms % 1000);
		expect_waiting(&c, "BLPOP", ms);
		dial(&c, host, 2);
		caller_say(&c, "XREAD BLOCK %lu STREAMS stream $", ms);
		expect_waiting(&c, "XREAD", ms);
		ms = past < 2 ? INT64_MAX / 2000 + past : WRAPS_TO_0_MS + 1;
		dial(&c, host, 2);
		caller_say(&c, "WAIT 1 %lu", ms);
		expect_waiting(&c, "WAIT", ms);
		dial(&c, host, 2);
		caller_say(&c, "MIGRATE " TARGET " moves 0 %lu", ms);
		ASSERT(caller_accept(&target, SOON_US));
		expect_waiting(&c, "MIGRATE", ms);
		caller_hang_up(&target);
		caller_hear(&c, &answer);
		ms = past < 2 ? UINT64_MAX / 2000 + past : WRAPS_TO_0_MS + 1;
		caller_ask(&admin, &answer, "CLIENT PAUSE %lu WRITE", ms);
		caller_say(&c, "SET k v");
		expect_waiting(&c, "a paused write", ms);
		caller_ask(&admin, &answer, "CLIENT UNPAUSE");
		caller_hear(&c, &answer);
		expect(answer.kind == ANSWER_TEXT, "the write says %s", answer.text);
	}
}

/* ---- MIGRATE ---- */

/* Returns how many bytes lcore 2 has queued for its target so far. */
static uint32_t
queued_for_target(const struct host *host)
{
	const struct stack *stack = host->node.data[1]->stack;
	for (uint32_t i = 0; i < stack->config.conn_max; i++) {
		const struct conn *conn = stack_conn_at(stack, i);
		if (conn->stack != NULL && conn->head.remote_port == HOST_PORT)
			return conn->tx_front + conn->tx_bytes;
	}
	return 0;
}

/* A turn stops writing with the chunk that reaches MIGRATE_TURN_MAX. */
void
migrate_writes_a_part_in_each_turn(struct host *host)
{
	struct caller c, target;
	struct answer answer;
	uint32_t most = 0;
	dial(&c, host, 2);
	caller_ask(&c, &answer, "CONFIG SET rdbcompression no");
	caller_ask(&c, &answer, "SET %s first", key_name(2)); /* it opens the connection */
	caller_say(&c, "MIGRATE " TARGET " %s 0 5000", key_name(2));
	ASSERT(caller_accept(&target, SOON_US));
	caller_send(&target, "+OK\r\n", 5); /* SELECT */
	pass(SOON_US);
	caller_send(&target, "+OK\r\n", 5);
	caller_hear(&c, &answer);
	caller_put(&c, &answer, key_name(2), 3 * MIGRATE_TURN_MAX);
	freeze(host, 2, true);
	caller_say(&c, "MIGRATE " TARGET " %s 0 5000", key_name(2));
	pass(QUICK_US);
	for (unsigned turns = 0; turns < 10; turns++) {
		uint32_t before = queued_for_target(host);
		one_turn(host, 2);
		uint32_t written = queued_for_target(host) - before;
		most = written > most ? written : most;
	}
	expect(most >= MIGRATE_TURN_MAX && most < MIGRATE_TURN_MAX + RTE_MBUF_DEFAULT_BUF_SIZE,
	       "%u bytes in a turn", most);
	expect(queued_for_target(host) > 3 * MIGRATE_TURN_MAX, "the value is not written whole");
	freeze(host, 2, false);
}

/* Moves so many keys, which the target confirms at once. Returns the most that a turn deletes. */
static uint64_t
most_deleted_in_a_turn(struct host *host, unsigned count)
{
	const struct keyspace *keys = host->node.data[1]->server->keys;
	char names[1000], *end = names;
	struct caller c, target;
	struct answer answer;
	uint64_t most = 0;
	dial(&c, host, 2);
	for (unsigned name = 0; keyspace_count(keys) < count; name++) {
		caller_ask(&c, &answer, "SET %u v", name);
		end += snprintf(end, 8, " %u", name);
	}
	caller_say(&c, "MIGRATE " TARGET "  0 5000 KEYS%s", names);
	ASSERT(caller_accept(&target, SOON_US));
	caller_send(&target, "+OK\r\n", 5); /* SELECT */
	pass(SOON_US);
	freeze(host, 2, true);
	for (unsigned i = 0; i < count; i++)
		caller_send(&target, "+OK\r\n", 5);
	pass(QUICK_US);
	for (unsigned turns = 0; turns < 5; turns++) {
		uint64_t before = keyspace_count(keys);
		one_turn(host, 2);
		most = before - keyspace_count(keys) > most ? before - keyspace_count(keys) : most;
	}
	freeze(host, 2, false);
	caller_hear(&c, &answer);
	expect(answer.kind == ANSWER_TEXT && keyspace_count(keys) == 0, "MIGRATE says %s",
	       answer.text);
	caller_hang_up(&target);
	pass(SOON_US);
	return most;
}

void
migrate_deletes_a_part_in_each_turn(struct host *host)
{
	for (unsigned count = MIGRATE_DELETE_MAX; count <= MIGRATE_DELETE_MAX + 1; count++) {
		uint64_t most = most_deleted_in_a_turn(host, count);
		expect(most == MIGRATE_DELETE_MAX, "%lu of %u keys in a turn", most, count);
	}
}

/* ---- the cluster ---- */

static uint32_t
fails_unsent(const struct cluster *c)
{
	uint32_t count = 0;
	for (uint32_t i = 1; i < c->high; i++)
		count += c->nodes[i].fail_unsent;
	return count;
}

/* One event finds so many FAILs to tell. Returns how many it leaves to later turns. */
static uint32_t
fails_left_by_an_event(struct host *host, uint32_t count)
{
	static const uint32_t no_keys[SLOT_COUNT];
	struct cluster_node *node = host->node.cluster;
	for (uint32_t i = 1; i <= count; i++)
		node->cluster->nodes[i].fail_unsent = true;
	node->cluster->fails_unsent = true;
	uint64_t before = node->counters.steps;
	cluster_node_loaded(node, no_keys);
	uint64_t steps = node->counters.steps - before;
	uint32_t left = fails_unsent(node->cluster);
	expect(steps == MORE_STEPS, "%lu steps for %u FAILs", steps, count);
	pass(SOON_US);
	expect(fails_unsent(node->cluster) == 0, "FAILs are never told");
	return left;
}

/* More FAILs than fit the effects of MORE_MAX steps: the control lcore tells the rest later. */
void
an_event_takes_so_many_steps_at_most(struct host *host)
{
	host_kill(host);
	host->shape.nodes_max = CLUSTER_NODES_MAX;
	host_boot(host);
	pass(SOON_US);
	struct cluster *c = host->node.cluster->cluster;
	for (uint32_t i = 1; i < CLUSTER_NODES_MAX; i++) {
		char text[NODE_ID_LEN + 1];
		struct node_id id;
		snprintf(text, sizeof(text), "%040u", i);
		memcpy(id.bytes, text, NODE_ID_LEN);
		ASSERT(view_add(c, &id, NODE_PRIMARY | NODE_NOADDR | NODE_FAIL) == i);
	}
	uint32_t most = CLUSTER_NODES_MAX - 1 - fails_left_by_an_event(host, CLUSTER_NODES_MAX - 1);
	expect(fails_left_by_an_event(host, most) == 0, "the last step tells less");
	expect(fails_left_by_an_event(host, most + 1) == 1, "the last step tells more");
}

/* ---- save points ---- */

/* rdb_changes_since_last_save of redis-server 7.0.15 grows by 3 here. */
void
a_key_that_expires_is_no_change_to_save(struct host *host)
{
	struct caller c;
	struct answer answer;
	dial(&c, host, 2);
	caller_ask(&c, &answer, "SET deleted v");
	caller_ask(&c, &answer, "EXPIRE deleted -1");
	caller_ask(&c, &answer, "SET expires v PX 10");
	pass(SOON_US);
	caller_ask(&c, &answer, "GET expires");
	pass(SOON_US);
	uint64_t changes = rdb_file_changes(host->node.persist);
	expect(answer.kind == ANSWER_NULL && changes == 3, "%lu changes", changes);
}
