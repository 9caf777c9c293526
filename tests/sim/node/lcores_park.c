/* tests/sim/node/lcores_park.c - cases of clients whose next command finds its slot busy
 * (app/node/requests/park.c). They must get the replies that redis-server would give a little
 * later.
 *
 * A client is parked in two ways: an array stays in its input, and an inline command becomes a
 * waiter. Many cases run with both. */
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/store/keyspace_internal.h"
#include "proto/base/assert.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/scheduler.h"

#define BUSY       "k2" /* the key whose slot is busy */
#define FREE       "k1"
#define OTHER_NODE "2222222222222222222222222222222222222222"
#define SCRIPT_US  100 /* that a script takes between two readings of the clock */

enum form { ARRAY, INLINE, FORMS };

/* A stalled lcore also delays barriers and fences. This instead keeps a slot busy for as long as a
 * case needs, as if other lcores took turns at it. */
static void
keep_busy(const struct host *host, const char *key, bool busy)
{
	struct table *t = lock_of(host->node.data[0]->server->keys, slot_of(key));
	ASSERT((state_of(t) & STATE_HOLDER) == (busy ? 0 : STATE_HOLDER));
	t->state ^= STATE_HOLDER;
}

static void
say(struct caller *c, enum form form, const char *command)
{
	if (form == INLINE)
		send_text(c, "%s\r\n", command);
	else
		caller_say(c, "%s", command);
}

static void
expect_parked(const struct host *host, unsigned count)
{
	pass(QUICK_US);
	expect(serve_of(host, HOME)->park.count == count, "%u clients are parked, not %u",
	       serve_of(host, HOME)->park.count, count);
}

/* Sends a command that finds its slot busy. Returns the client's id. */
static int64_t
park(struct caller *c, struct host *host, enum form form, const char *command)
{
	struct answer id;
	uint32_t parked = serve_of(host, HOME)->park.count;
	caller_ask(c, &id, "CLIENT ID");
	say(c, form, command);
	expect_parked(host, parked + 1);
	return id.number;
}

/* ---- order ---- */

/* The pipeline's second command is parked, so those after it wait, as in Redis. */
void
pipeline_stops_at_a_busy_slot(struct host *host)
{
	const unsigned rounds = 4 * CALL_GROUP_MAX;
	struct caller c, looks, holder;
	struct answer answer;
	dial(&c, host, HOME);
	dial(&looks, host, HOME);
	caller_ask(&c, &answer, "FLUSHALL");
	hold_key(&holder, host, BUSY);
	send_increments(&c, rounds);
	expect_parked(host, 1);
	expect_value(&looks, key_name(1), "1");
	expect_value(&looks, key_name(3), NULL);
	release_key(&holder, host);
	hear_increments(&c, 0, rounds);
}

void
other_slots_are_served_meanwhile(struct host *host)
{
	struct caller waits, others[2], holder;
	dial(&waits, host, HOME);
	dial(&others[0], host, 1);
	dial(&others[1], host, HOME);
	hold_key(&holder, host, BUSY);
	park(&waits, host, ARRAY, "MSET " FREE " 100 " BUSY " 100");
	uint64_t round_trips = round_trips_of(host);
	for (unsigned i = 1; i <= 50; i++) {
		struct answer answer;
		uint64_t begun_us = scheduler_now_us();
		caller_ask(&others[i % 2], &answer, "INCR " FREE);
		uint64_t took_us = scheduler_now_us() - begun_us;
		expect(answer.number == i && took_us < QUICK_US / 4, "INCR gives %ld after %lu us",
		       answer.number, took_us);
		pass(2000);
	}
	expect(round_trips_of(host) == round_trips, "the parked call has needed other lcores");
	release_key(&holder, host);
	expect_reply(&waits, "OK");
	expect_value(&others[0], FREE, "100");
}

/* ---- parsing ---- */

/* Inline commands are unquoted in place: a second pass would find other words. */
void
parked_inline_commands_keep_their_escapes(struct host *host)
{
	struct caller c, holder;
	dial(&c, host, HOME);
	for (enum form first = 0; first < FORMS; first++) {
		hold_key(&holder, host, BUSY);
		send_text(&c, "SET " FREE " \"x\\ty\"\r\n");
		say(&c, first, "DEL " BUSY " " BUSY);
		send_text(&c,
			  "SET " BUSY " \"a\\x41 \\\"b\\\\n\"\r\nAPPEND " BUSY " ' it\\'s'\r\n");
		send_text(&c, "ECHO \"c \\\\x41\"\r\nGET " BUSY "\r\nGET " FREE "\r\n");
		expect_parked(host, 1);
		release_key(&holder, host);
		expect_reply(&c, "OK");
		expect_reply(&c, first == ARRAY ? "0" : "1");
		expect_reply(&c, "OK");
		expect_reply(&c, "12");
		expect_reply(&c, "c \\x41");
		expect_reply(&c, "aA \"b\\n it's");
		expect_reply(&c, "x\ty");
	}
	hold_key(&holder, host, BUSY);
	send_text(&c, "SET " BUSY " \"d\\x20\\\\x41\"\r\nGET " BUSY "\r\n");
	expect_parked(host, 1);
	release_key(&holder, host);
	expect_reply(&c, "OK");
	expect_reply(&c, "d \\x41");
}

void
protocol_error_waits_behind_a_parked_command(struct host *host)
{
	static const char *const errors[][2] = {
		{"*1\r\n$x\r\n", "ERR Protocol error: invalid bulk length"},
		{"ECHO \"a\r\n", "ERR Protocol error: unbalanced quotes in request"},
	};
	struct caller c, holder;
	for (unsigned i = 0; i < 2 * FORMS; i++) {
		char count[8];
		dial(&c, host, HOME);
		hold_key(&holder, host, BUSY);
		say(&c, i / 2, "INCR " BUSY);
		send_text(&c, "%s", errors[i % 2][0]);
		expect_silence(&c, "the error");
		release_key(&holder, host);
		snprintf(count, sizeof(count), "%u", i + 1);
		expect_reply(&c, count);
		expect_reply(&c, errors[i % 2][1]);
		pass(QUICK_US);
		expect(c.closing && clients_of(host) == 0, "the client stays connected");
		caller_hang_up(&c);
	}
}

/* The second command is cut at every byte. Its rest comes while the first is parked, or later. */
void
incomplete_command_waits_behind_a_parked_one(struct host *host)
{
	static const char second[] = "*3\r\n$6\r\nAPPEND\r\n$2\r\n" BUSY "\r\n$3\r\nxyz\r\n";
	struct caller c, holder;
	dial(&c, host, HOME);
	for (unsigned i = 0; i < 4 * (sizeof(second) - 2); i++) {
		size_t cut = 1 + i / 4;
		bool early = i / 2 % 2 == 0;
		hold_key(&holder, host, BUSY);
		say(&c, i % 2, "SET " BUSY " a");
		caller_send(&c, second, cut);
		expect_parked(host, 1);
		if (early)
			send_text(&c, "%s", second + cut);
		expect_silence(&c, "SET");
		release_key(&holder, host);
		expect_reply(&c, "OK");
		if (!early)
			send_text(&c, "%s", second + cut);
		expect_reply(&c, "4");
		expect_value(&c, BUSY, "axyz");
	}
}

/* A command with more than SERVE_ARGS_MAX arguments runs from the heap. */
void
wide_command_is_parked(struct host *host)
{
	struct caller c, holder;
	char count[16];
	dial(&c, host, HOME);
	for (enum form form = 0; form < FORMS; form++) {
		hold_key(&holder, host, BUSY);
		if (form == ARRAY)
			send_text(&c, "*%u\r\n$5\r\nRPUSH\r\n$2\r\n" BUSY "\r\n",
				  SERVE_ARGS_MAX + 2);
		else
			send_text(&c, "RPUSH " BUSY);
		for (unsigned i = 0; i < SERVE_ARGS_MAX; i++)
			send_text(&c, form == ARRAY ? "$1\r\nx\r\n" : " \"\\x79\"");
		send_text(&c, "%sLINDEX " BUSY " -1\r\n", form == ARRAY ? "" : "\r\n");
		expect_parked(host, 1);
		release_key(&holder, host);
		snprintf(count, sizeof(count), "%u", (form + 1) * SERVE_ARGS_MAX);
		expect_reply(&c, count);
		expect_reply(&c, form == ARRAY ? "x" : "y");
	}
}

/* ---- clients that leave ---- */

void
parked_client_is_answered_after_its_fin(struct host *host)
{
	struct caller c, holder;
	for (unsigned i = 0; i < 2 * FORMS; i++) {
		dial(&c, host, HOME);
		hold_key(&holder, host, BUSY);
		say(&c, i % 2, "SET " BUSY " 1");
		say(&c, i % 2, "INCR " BUSY);
		say(&c, i % 2, "GET " BUSY);
		if (i >= FORMS) /* else the FIN comes with the commands */
			expect_parked(host, 1);
		caller_close(&c);
		expect_silence(&c, "the end of the connection");
		release_key(&holder, host);
		expect_reply(&c, "OK");
		expect_reply(&c, "2");
		expect_reply(&c, "2");
		pass(QUICK_US);
		expect(c.closing && clients_of(host) == 0, "it is still a client");
		caller_hang_up(&c);
	}
}

/* Redis runs all the commands that it has read before the reset. */
void
parked_commands_run_after_a_reset(struct host *host)
{
	struct caller c, looks, holder;
	struct answer answer;
	dial(&looks, host, 1);
	for (enum form form = 0; form < FORMS; form++) {
		dial(&c, host, HOME);
		hold_key(&holder, host, BUSY);
		say(&c, form, "INCR " BUSY);
		say(&c, form, "INCR " FREE);
		expect_parked(host, 1);
		caller_hang_up(&c);
		pass(QUICK_US);
		release_key(&holder, host);
		expect_parked(host, 0);
		expect(clients_of(host) == 1, "it is still a client");
		caller_ask(&looks, &answer, "MGET " BUSY " " FREE);
		expect(answer.values[0] == form + 1 && answer.values[1] == form + 1,
		       "the counters are %ld and %ld", answer.values[0], answer.values[1]);
	}
}

/* After the reply to CLIENT KILL, no command of that client runs. */
void
parked_client_may_be_killed(struct host *host)
{
	struct caller c, admin;
	dial(&admin, host, 1);
	for (enum form form = 0; form < FORMS; form++) {
		dial(&c, host, HOME);
		keep_busy(host, BUSY, true);
		leave(&c, &admin, IS_KILLED, park(&c, host, form, "SET " BUSY " late"));
		expect_reply(&admin, "1");
		pass(QUICK_US);
		expect(c.closing || c.ended, "its connection stays while the slot is busy");
		keep_busy(host, BUSY, false);
		expect_parked(host, 0);
		expect(clients_of(host) == 1, "it is still a client");
		expect_value(&admin, BUSY, NULL);
		caller_hang_up(&c);
	}
}

/* It waits for the node, so the directive timeout does not apply. */
void
parked_client_is_not_idle(struct host *host)
{
	struct caller c[FORMS];
	struct answer answer;
	dial(&c[ARRAY], host, HOME);
	dial(&c[INLINE], host, HOME);
	caller_ask(&c[ARRAY], &answer, "CONFIG SET timeout 1");
	keep_busy(host, BUSY, true);
	for (enum form form = 0; form < FORMS; form++)
		park(&c[form], host, form, "SET " BUSY " 1");
	pass(2 * CLOSE_US);
	keep_busy(host, BUSY, false);
	pass(2 * SOON_US);
	for (enum form form = 0; form < FORMS; form++) {
		expect_reply(&c[form], "OK");
		expect_value(&c[form], BUSY, "1");
	}
}

/* ---- changes while a client is parked ---- */

void
pause_stops_a_parked_write(struct host *host)
{
	struct caller c, reads, admin;
	struct answer answer;
	dial(&c, host, HOME);
	dial(&reads, host, HOME);
	dial(&admin, host, 1);
	for (enum form form = 0; form < FORMS; form++) {
		caller_ask(&admin, &answer, "DEL " BUSY);
		keep_busy(host, BUSY, true);
		park(&c, host, form, "INCR " BUSY);
		park(&reads, host, form, "GET " BUSY);
		caller_ask(&admin, &answer, "CLIENT PAUSE 5000 WRITE");
		keep_busy(host, BUSY, false);
		expect_reply(&reads, NULL);
		expect_silence(&c, "the write");
		expect_value(&admin, BUSY, NULL);
		caller_ask(&admin, &answer, "CLIENT UNPAUSE");
		expect_reply(&c, "1");
	}
}

/* Restarts the node with all slots, and with another primary that it does not find failed. */
static void
restart_with_a_peer(struct host *host, struct caller *admin)
{
	char path[256];
	host_kill(host);
	snprintf(path, sizeof(path), "%s/nodes.conf", host->dir);
	FILE *file = fopen(path, "w");
	ASSERT(file != NULL);
	fprintf(file,
		"%040u 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-16383\n" OTHER_NODE
		" 10.0.0.2:6379@16379 master - 0 0 2 connected\nvars currentEpoch 2 lastVoteEpoch "
		"0\n",
		1);
	fclose(file);
	host->shape.node_timeout_ms = 600000;
	host_boot(host);
	pass(3 * CLOSE_US);
	dial(admin, host, 1);
	expect_value(admin, BUSY, NULL);
}

void
parked_write_follows_its_slot(struct host *host)
{
	struct caller c[FORMS], admin;
	char moved[64];
	restart_with_a_peer(host, &admin);
	dial(&c[ARRAY], host, HOME);
	dial(&c[INLINE], host, HOME);
	keep_busy(host, BUSY, true);
	for (enum form form = 0; form < FORMS; form++)
		park(&c[form], host, form, "SET " BUSY " late");
	caller_say(&admin, "CLUSTER SETSLOT %u NODE " OTHER_NODE, slot_of(BUSY));
	expect_reply(&admin, "OK");
	keep_busy(host, BUSY, false);
	snprintf(moved, sizeof(moved), "MOVED %u 10.0.0.2:6379", slot_of(BUSY));
	for (enum form form = 0; form < FORMS; form++)
		expect_reply(&c[form], moved);
	caller_say(&admin, "DBSIZE");
	expect_reply(&admin, "0");
}

/* ---- the control lcore's requests ---- */

/* The slot's first key is being written, so the slot must not be given away as empty. */
void
busy_slot_is_counted(struct host *host)
{
	struct caller writes, admin;
	restart_with_a_peer(host, &admin);
	dial(&writes, host, HOLDER);
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of(BUSY));
	caller_say(&writes, "SET " BUSY " 1");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&admin, "CLUSTER COUNTKEYSINSLOT %u", slot_of(BUSY));
	expect_silence(&admin, "COUNTKEYSINSLOT");
	stall_release(host, HOLDER);
	expect_reply(&writes, "OK");
	expect_reply(&admin, "1");
	keep_busy(host, BUSY, true);
	caller_say(&admin, "CLUSTER SETSLOT %u NODE " OTHER_NODE, slot_of(BUSY));
	expect_reply(&admin, "ERR Can't assign hashslot");
	keep_busy(host, BUSY, false);
	expect_value(&admin, BUSY, "1");
}

/* The write that holds the slot is deleted with it, and the replica learns both in that order. */
void
busy_slot_is_dropped(struct host *host)
{
	struct caller replica, writes;
	struct answer answer;
	follow(&replica, host, 1);
	dial(&writes, host, HOLDER);
	caller_ask(&writes, &answer, "SET " FREE " stays");
	caller_ask(&writes, &answer, "SET second{" BUSY "} 1");
	while (caller_read(&replica, &answer, sizeof(answer), QUICK_US) > 0)
		;
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of(BUSY));
	caller_say(&writes, "SET " BUSY " first");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	ASSERT(mail_send(host->node.mailboxes, 0, 1, MAIL_DROP_SLOT, slot_of(BUSY), 0));
	pass(2 * QUICK_US);
	stall_release(host, HOLDER);
	expect_reply(&writes, "OK");
	expect_first_before_second(&replica, "the replica");
	caller_say(&writes, "KEYS *");
	expect_reply(&writes, FREE);
}

/* ---- a long script ---- */

static const struct host *scripted;

/* A script makes no call that waits, so this clock lets the other tasks run. */
static uint64_t
ticks_of_a_slow_script(void)
{
	if (scheduler_self() == scripted->tasks[HOLDER] &&
	    scripted->node.data[HOLDER - 1]->server->in_script)
		scheduler_sleep(SCRIPT_US);
	return clock_ticks();
}

/* Clients that wait for the script's slot get -BUSY when the script reaches the threshold. WATCH is
 * allowed then, as in Redis. */
void
parked_clients_are_refused_as_busy(struct host *host)
{
	struct caller c[FORMS], watches, runs, admin;
	struct answer answer;
	dial(&admin, host, 1);
	dial(&c[ARRAY], host, HOME);
	dial(&c[INLINE], host, HOME);
	dial(&watches, host, HOME);
	dial(&runs, host, HOLDER);
	caller_ask(&admin, &answer, "CONFIG SET busy-reply-threshold 200");
	scripted = host;
	host->node.data[HOLDER - 1]->server->hooks.process.ticks = ticks_of_a_slow_script;
	caller_say(&runs, "EVAL while(true)do\tend 1 " BUSY);
	pass(QUICK_US);
	for (enum form form = 0; form < FORMS; form++) {
		park(&c[form], host, form, "INCR " BUSY);
		say(&c[form], form, "INCR " FREE);
	}
	park(&watches, host, ARRAY, "WATCH " BUSY);
	for (unsigned i = 0; i < 2 * FORMS; i++)
		expect_reply(&c[i % FORMS], "BUSY Redis is busy running a script");
	expect_reply(&watches, "OK");
	caller_say(&admin, "SCRIPT KILL");
	expect_reply(&admin, "OK");
	expect_reply(&runs, "ERR Script killed by user");
	expect_value(&c[ARRAY], FREE, NULL);
	caller_say(&c[INLINE], "INCR " BUSY);
	expect_reply(&c[INLINE], "1");
	send_text(&watches, "MULTI\r\nPING\r\nEXEC\r\n");
	expect_reply(&watches, "OK");
	expect_reply(&watches, "QUEUED");
	expect_reply(&watches, NULL);
}
