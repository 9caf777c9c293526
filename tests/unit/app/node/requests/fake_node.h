/* tests/unit/app/node/requests/fake_node.h - data lcores whose turns the test runs by hand, in
 * virtual time. app/node/requests, app/net/resp, app/db/exec and app/db/cmd are real. Connections,
 * mail, the barrier and replication are fakes.
 *
 *     node_open(2);
 *     struct conn *conn = connect_to(1);
 *     ck_assert_str_eq(ask(conn, "SET key value;GET key"), "+OK\r\n$5\r\nvalue\r\n");
 *     node_close();
 */
#pragma once
#include <check.h>

#include "app/node/requests/serve.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/app/node/requests/fake_conn.h"

#define FAKE_LCORES_MAX 3
#define FAKE_MAILS_MAX  64
#define MS              UINT64_C(1000) /* in microseconds */

struct fake_lcore {
	bool stalled; /* it is inside a long command: it has no turn, and no barrier is possible */
	bool ring_full; /* mail to it is refused */
	struct serve serve;
	struct stack stack;
	struct limited memory; /* for all but keys and values */
	struct repl_lcore repl;
	struct mail mails[FAKE_MAILS_MAX];
	unsigned mail_count;
};

struct fake_node {
	uint64_t now_us;
	uint64_t paused_us;   /* passes inside each turn: a new reading of the clock has it */
	bool control_stalled; /* the control lcore does not apply a new configuration */
	/* These are offsets in the replication stream: its end, what was sent to the only replica,
	 * and what that has acknowledged. */
	bool has_replica;
	uint64_t stream_end, replica_sent, replica_acked;
	struct reply_fences *fences;
	struct barrier barrier;                        /* only for barrier_is_closed() */
	unsigned acks_asked;                           /* REPLCONF GETACK */
	unsigned warnings;                             /* lines for the log */
	struct fake_lcore lcores[FAKE_LCORES_MAX + 1]; /* from 1, as in the node */
};

extern struct fake_node node;

void node_open(unsigned lcores);
/* Resets the connections that are open, and asserts that no client, waiter or memory is left. */
void node_close(void);
/* Runs one turn of an lcore, with the steps of data_turn(). */
void turn(unsigned lcore);
/* Runs turns until all that does not need time to pass has happened. */
void run(void);
/* Lets time pass, and runs a turn of each lcore that asked to be woken by then. */
void sleep_us(uint64_t us);

/* Returns a connection that the lcore has accepted or refused. */
struct conn *connect_to(unsigned lcore);
/* Sends commands as RESP arrays, in one segment. ';' separates commands, and ' ' arguments. */
void send_commands(struct conn *conn, const char *commands);
/* Sends commands, calls run(), and returns the replies that have arrived. */
const char *ask(struct conn *conn, const char *commands);
/* Returns a field of INFO, which a new client asks for. */
long info_field(const char *name);
/* Returns how many clients have ended for this reason. */
uint64_t clients_ended(enum client_end reason);

/* The lcore begins a long command on the key, and ends it. */
void hold_slot(unsigned lcore, const char *key);
void release_slots(unsigned lcore);
/* From now on, one group of commands spends the share of that lcore's turn. */
void let_groups_spend_turns(unsigned lcore);
