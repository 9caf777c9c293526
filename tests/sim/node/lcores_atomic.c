/* tests/sim/node/lcores_atomic.c - cases in which other lcores act in the middle of a transaction
 * or script: they change what would refuse its commands, or read without its locks. */
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/crc16.h"
#include "tests/sim/node/lcores.h"

#define OTHER_NODE 1
#define FULL       (INT64_C(1) << 40) /* bytes */

#define INCR(key)        "redis.call('incr'," key ") "
#define SCRIPT(key)      "EVAL \"" INCR("KEYS[1]") "\" 1 " key "\r\n"
#define INCR_THREE       INCR("KEYS[1]") INCR("KEYS[2]") INCR("KEYS[3]")
#define INCR_OTHER_SLOTS INCR("'k1'") INCR("'k2'") INCR("'k3'")

/* Each creates three keys. */
static const struct unit {
	const char *text;
	unsigned replies, inner_calls;
} units[] = {
	{"EVAL \"" INCR_THREE "\" 3 {t}a {t}b {t}c", 1, 3},
	{"EVAL \"#!lua\\n" INCR_THREE "\" 3 {t}a {t}b {t}c", 1, 3},
	{"EVAL \"" INCR_OTHER_SLOTS "\" 1 k1", 1, 3},
	{"EVAL \"" INCR_OTHER_SLOTS "\" 0", 1, 3},
	{"MULTI\r\nINCR {t}a\r\n" SCRIPT("{t}b") SCRIPT("{t}c") "EXEC", 5, 5},
	{"MULTI\r\n" SCRIPT("{t}a") SCRIPT("{t}b") SCRIPT("{t}c") "EXEC", 5, 6},
	{"MULTI\r\nINCR k1\r\nEVAL \"" INCR("'k2'") INCR("'k3'") "\" 0\r\nEXEC", 4, 4},
};

/* What the control lcore, or another data lcore, may publish at any time. */
static const struct change {
	const char *name;
	enum slot_state slots;
	uint32_t mode, closed; /* mode replaces SLOT_MODE_OK */
	bool save_fails, replica_leaves, memory_fills;
} changes[] = {
	/* clang-format off */
	{"the cluster fails", SLOT_LOCAL, 0},
	{"the cluster only allows reads", SLOT_LOCAL, SLOT_MODE_READS_WHEN_DOWN},
	{"the slots are opened", SLOT_MIGRATING, SLOT_MODE_OK},
	{"the slots are given away", SLOT_REMOTE, SLOT_MODE_OK},
	{"the slots are deleted", SLOT_UNOWNED, SLOT_MODE_OK},
	{"the node becomes a replica", SLOT_LOCAL, SLOT_MODE_OK | SLOT_MODE_REPLICA},
	{"the node becomes stale", SLOT_LOCAL,
	 SLOT_MODE_OK | SLOT_MODE_REPLICA | SLOT_MODE_STALE_REFUSED},
	{"the synchronous set is lost", SLOT_LOCAL, SLOT_MODE_OK, STOP_NO_SYNC_WRITES},
	{"the lease ends", SLOT_LOCAL, SLOT_MODE_OK, STOP_NO_SYNC_WRITES | STOP_NO_SYNC_READS},
	{"the append-only file fails", SLOT_LOCAL, SLOT_MODE_OK, STOP_AOF_FAILED},
	{"another script becomes busy", SLOT_LOCAL, SLOT_MODE_OK, STOP_BUSY},
	{"a save fails", SLOT_LOCAL, SLOT_MODE_OK, .save_fails = true},
	{"the last good replica leaves", SLOT_LOCAL, SLOT_MODE_OK, .replica_leaves = true},
	{"memory fills up", SLOT_LOCAL, SLOT_MODE_OK, .memory_fills = true},
	/* clang-format on */
};

static const struct change healthy = {"nothing changes", SLOT_LOCAL, SLOT_MODE_OK};

static void
publish(struct host *host, const struct change *from, const struct change *to)
{
	struct server_group *group = &host->node.group;
	struct slot_table *table = host->node.repl->slots;
	uint32_t word = slot_word(to->slots, to->slots == SLOT_LOCAL ? 0 : OTHER_NODE);
	for (unsigned slot = 0; from->slots != to->slots && slot < SLOT_COUNT; slot++)
		slot_table_set(table, (uint16_t)slot, word);
	slot_table_set_mode(table, to->mode, OTHER_NODE);
	slot_table_publish(table);
	atomic_store(&group->stops, to->closed);
	atomic_store(&group->save_failed, to->save_fails);
	atomic_store(&group->good_replicas, !to->replica_leaves);
	atomic_fetch_add(&group->budget.taken, (to->memory_fills - from->memory_fills) * FULL);
}

/* Lets the unit run until it is about to make its inner call with that number, counted from 1. */
static void
run_until(struct host *host, struct caller *c, const char *unit, unsigned call)
{
	stall_arm(host, HOLDER, BEFORE_INNER_CALL, ANY_SLOT);
	send_text(c, "%s\r\n", unit);
	ASSERT(stall_await(host, HOLDER, SOON_US));
	for (unsigned i = 1; i < call; i++) {
		stall_release(host, HOLDER);
		stall_arm(host, HOLDER, BEFORE_INNER_CALL, ANY_SLOT);
		ASSERT(stall_await(host, HOLDER, SOON_US));
	}
}

/* Publishes the change before that inner call, or before the unit is sent if call is 0. */
static void
expect_all_or_none(struct host *host, struct caller *c, const struct unit *unit,
		   const struct change *change, unsigned call)
{
	struct answer answer;
	if (call > 0)
		run_until(host, c, unit->text, call);
	publish(host, &healthy, change);
	if (call > 0)
		stall_release(host, HOLDER);
	else
		send_text(c, "%s\r\n", unit->text);
	for (unsigned i = 0; i < unit->replies; i++)
		caller_hear(c, &answer);
	publish(host, change, &healthy);
	int64_t keys = 0;
	static const char *const names[] = {"{t}a {t}b {t}c", "k1", "k2", "k3"};
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		caller_ask(c, &answer, "DEL %s", names[i]);
		ASSERT(answer.kind == ANSWER_NUMBER);
		keys += answer.number;
	}
	expect(keys == (call > 0 ? 3 : 0), "%s before call %u of unit %td: %ld of 3 writes",
	       change->name, call, unit - units, keys);
}

void
a_unit_is_admitted_once(struct host *host)
{
	struct caller c;
	dial(&c, host, HOLDER);
	caller_say(&c, "CLUSTER ADDSLOTSRANGE 0 16383");
	expect_reply(&c, "OK");
	send_text(&c, "CONFIG SET min-replicas-to-write 1 maxmemory 1gb save \"3600 1000000\"\r\n");
	expect_reply(&c, "OK");
	pass(3 * CLOSE_US);
	caller_say(&c,
		   "CONFIG SET cluster-node-timeout 10"); /* so long a unit waits for its shard */
	expect_reply(&c, "OK");
	freeze(host, 0, true); /* the control lcore would restore the slot table */
	activity_rest(&host->node.hangs.control); /* this story takes its place */
	publish(host, &healthy, &healthy);
	for (size_t u = 0; u < sizeof(units) / sizeof(units[0]); u++)
		for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
			for (unsigned call = 0; call <= units[u].inner_calls; call++)
				expect_all_or_none(host, &c, &units[u], &changes[i], call);
	freeze(host, 0, false);
}

/* ---- reads without a lock ---- */

/* The call is admitted for slot 0. Before it runs, that slot and the next ones are given away. */
void
clusterscan_skips_no_slot_of_another_node(struct host *host)
{
	static const struct change given_away = {"", SLOT_REMOTE, SLOT_MODE_OK};
	struct caller c;
	struct answer answer;
	char tag[SLOT_TAG_LEN], unit[64];
	dial(&c, host, HOLDER);
	caller_say(&c, "CLUSTER ADDSLOTSRANGE 0 16383");
	expect_reply(&c, "OK");
	pass(3 * CLOSE_US);
	freeze(host, 0, true);
	publish(host, &healthy, &healthy);
	slot_tag(0, tag);
	snprintf(unit, sizeof(unit), "MULTI\r\nCLUSTERSCAN 0-{%.*s}-0\r\nEXEC", SLOT_TAG_LEN, tag);
	run_until(host, &c, unit, 1);
	publish(host, &healthy, &given_away);
	stall_release(host, HOLDER);
	for (unsigned i = 0; i < 3; i++)
		caller_hear(&c, &answer);
	expect(key_slot((const uint8_t *)answer.text, strlen(answer.text)) == 1,
	       "the cursor %s is not that of slot 1", answer.text);
	publish(host, &given_away, &healthy);
	freeze(host, 0, false);
}

void
scan_finds_a_key_that_is_being_replaced(struct host *host)
{
	struct caller replaces, scans;
	struct answer answer;
	dial(&replaces, host, HOLDER);
	dial(&scans, host, HOME);
	caller_ask(&scans, &answer, "SET prices old");
	run_until(host, &replaces, "MULTI\r\nDEL prices\r\nSET prices new\r\nEXEC", 2);
	caller_ask(&scans, &answer, "SCAN 0 COUNT 100");
	expect(answer.values[0] != 0, "the scan has ended without the key");
	int64_t cursor = answer.values[0];
	caller_say(&scans, "DBSIZE");
	expect_reply(&scans, "1");
	stall_release(host, HOLDER);
	pass(QUICK_US);
	caller_say(&scans, "SCAN %ld COUNT 100", cursor);
	expect_reply(&scans, "0prices");
}

/* A key comes on an lcore whose share has been added up, and goes on one whose share has not. */
void
dbsize_is_the_size_of_one_moment(struct host *host)
{
	struct caller counts, adds, deletes;
	struct answer answer;
	dial(&counts, host, HOLDER);
	dial(&adds, host, 1);
	dial(&deletes, host, HOME);
	caller_ask(&adds, &answer, "MSET k1 stays k2 stays");
	for (unsigned overtaken = 0; overtaken < 2; overtaken++) {
		stall_arm(host, HOLDER, BETWEEN_COUNTS, ANY_SLOT);
		caller_say(&counts, "DBSIZE");
		ASSERT(stall_await(host, HOLDER, SOON_US));
		stall_release(host, HOLDER);
		stall_arm(host, HOLDER, BETWEEN_COUNTS, ANY_SLOT);
		ASSERT(stall_await(host, HOLDER, SOON_US));
		for (unsigned round = 0; round < 2; round++) {
			caller_ask(&adds, &answer, "SET k3 passes");
			caller_ask(&deletes, &answer, "DEL k3");
			if (overtaken)
				caller_ask(&adds, &answer, "DBSIZE");
		}
		stall_release(host, HOLDER);
		expect_reply(&counts, "2");
	}
}
