/* tests/sim/node/lcores_primary.c - cases of a replica that is short of something while it talks to
 * its primary, which the case plays. tests/interop/replication/test_link_ends.py has the
 * primary's faults. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_mbuf.h>

#include "app/data/repl/replica/sync_end.h"
#include "app/data/repl/replica/sync_state.h"
#include "app/db/store/slot_table.h"
#include "app/net/tcp/stack_internal.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/assert.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/scheduler.h"

#define HISTORY    "1111111111111111111111111111111111111111"
#define BACK_US    65000000 /* by then the node has connected again */
#define HEARD_MAX  1024
#define LONG_VALUE 2000000u
/* An RDB of version 9 without a checksum, whose only key is k. */
#define RDB_HEAD "REDIS0009\xfe\0\0\1k"
#define RDB_TAIL "\xff\0\0\0\0\0\0\0\0"

#define SEND(c, literal) caller_send(c, literal, sizeof(literal) - 1)

/* Returns what the node has sent, as text. */
static const char *
hear(struct caller *link)
{
	static char text[HEARD_MAX];
	size_t len = 0, n;
	while ((n = caller_read(link, text + len, sizeof(text) - 1 - len, SOON_US)) > 0)
		len += n;
	text[len] = '\0';
	return text;
}

static void
accept_replica(struct caller *link)
{
	*link = (struct caller){.conn = NULL};
	ASSERT(caller_accept(link, BACK_US));
	expect(strstr(hear(link), "PING") != NULL, "the node does not begin with PING");
}

static void
make_replica(struct caller *admin, struct caller *link)
{
	caller_say(admin, "REPLICAOF 10.0.0.2 %u", HOST_PORT);
	accept_replica(link);
	struct answer answer;
	caller_hear(admin, &answer);
	expect(answer.kind == ANSWER_TEXT, "REPLICAOF says %s", answer.text);
}

/* Answers the handshake from PING on, and announces a full sync. */
static void
begin_full_sync(struct caller *link)
{
	SEND(link, "+PONG\r\n");
	for (const char *text = hear(link);
	     strstr(text, "REPLCONF") != NULL || strstr(text, "HELLO") != NULL; text = hear(link))
		SEND(link, "+OK\r\n");
	SEND(link, "+FULLRESYNC " HISTORY " 0\r\n");
}

static void
expect_key(struct caller *admin, const char *value)
{
	struct answer answer;
	caller_ask(admin, &answer, "GET k");
	expect(strcmp(answer.text, value) == 0, "k is '%s', not '%s'", answer.text, value);
}

static void
give_full_sync(struct caller *admin, struct caller *link)
{
	begin_full_sync(link);
	SEND(link, "$27\r\n" RDB_HEAD "\3new" RDB_TAIL);
	pass(CLOSE_US);
	expect_key(admin, "new");
}

void
lead(struct caller *admin, struct caller *link)
{
	make_replica(admin, link);
	give_full_sync(admin, link);
}

static void
expect_end(const struct host *host, struct caller *link, enum sync_end end)
{
	uint32_t count = host->node.repl->link_ends[end]; /* the next attempt may have failed too */
	expect(count > 0, "%s is not counted", sync_end_name(end));
	caller_hang_up(link);
}

/* The node connects again, and then it follows. */
static void
expect_recovery(struct caller *admin, struct caller *link)
{
	accept_replica(link);
	give_full_sync(admin, link);
	caller_hang_up(link);
	caller_hang_up(admin);
}

void
pass_without_mbufs(const struct host *host, unsigned lcore, uint64_t us)
{
	struct stack *stack = host->node.data[lcore - 1]->stack;
	struct rte_mempool *usual = stack->config.pool;
	struct rte_mempool *empty =
		rte_pktmbuf_pool_create("empty", 1, 0, 0, RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	ASSERT(empty != NULL && rte_pktmbuf_alloc(empty) != NULL);
	stack->config.pool = empty;
	pass(us);
	stack->config.pool = usual;
	rte_mempool_free(empty);
}

void
link_ends_without_an_mbuf(struct host *host)
{
	struct caller admin, link;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	SEND(&link, "+PONG\r\n");
	pass_without_mbufs(host, 1, QUICK_US);
	expect_end(host, &link, SYNC_END_NO_MBUF);
	expect_recovery(&admin, &link);
}

static struct allocator plenty;

static void *
resize_little(struct allocator *a, void *at, size_t old_size, size_t size)
{
	return size > LONG_VALUE / 2 ? NULL : plenty.resize(a, at, old_size, size);
}

void
link_ends_without_memory_for_a_command(struct host *host)
{
	static const char value[LONG_VALUE];
	struct caller admin, link;
	struct allocator *a = host->node.data[0]->repl.allocator;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	give_full_sync(&admin, &link);
	plenty = *a;
	a->resize = resize_little;
	SEND(&link, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nshort\r\n");
	SEND(&link, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2000000\r\n");
	caller_lend(&link, value, sizeof(value));
	SEND(&link, "\r\n");
	pass(SOON_US);
	a->resize = plenty.resize;
	expect_key(&admin, "short"); /* what came before it is applied */
	expect_end(host, &link, SYNC_END_NO_MEMORY);
	expect_recovery(&admin, &link);
}

/* A replica that has keys writes the snapshot to a file first. Here that file cannot be read. */
void
link_ends_if_its_file_is_unreadable(struct host *host)
{
	static const char value[LONG_VALUE];
	struct caller admin, link;
	struct answer answer;
	const struct file_pieces *file = &host->node.persist->pieces;
	dial(&admin, host, 2);
	caller_ask(&admin, &answer, "SET k old");
	make_replica(&admin, &link);
	begin_full_sync(&link);
	SEND(&link, "$2000028\r\n" RDB_HEAD "\x80\x00\x1e\x84\x80"); /* LONG_VALUE in 32 bits */
	caller_lend(&link, value, sizeof(value));
	pass(CLOSE_US);
	int write_only = open(file->path, O_WRONLY | O_APPEND);
	ASSERT(write_only >= 0 && dup2(write_only, file->fd) >= 0);
	close(write_only);
	SEND(&link, RDB_TAIL);
	pass(3 * SOON_US);
	expect_end(host, &link, SYNC_END_READ_FAILED);
	expect_recovery(&admin, &link);
}

/* Valkey lists its open slots in the snapshot, and here the ring to the control lcore is full. Only
 * a cluster node heeds the list, so this one has a slot table while its control lcore stands. */
void
link_ends_rather_than_lose_open_slots(struct host *host)
{
	static struct slot_table slots;
	struct caller admin, link;
	struct mail mail;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	begin_full_sync(&link);
	freeze(host, 0, true);
	while (mail_send(host->node.mailboxes, 1, 0, MAIL_COUNTED, 0, 0))
		;
	host->node.repl->slots = &slots;
	SEND(&link, "$92\r\nREDIS0009\xfa\23cluster-slot-states\53"
		    "7>" HISTORY ",\xfe\0\0\1k\3old" RDB_TAIL);
	pass(SOON_US);
	host->node.repl->slots = nullptr;
	while (mail_receive(host->node.mailboxes, 0, &mail, 1) > 0)
		;
	freeze(host, 0, false);
	expect_end(host, &link, SYNC_END_NO_MEMORY);
	expect_recovery(&admin, &link);
}

/* This command of the handshake is sent in pieces. redis-server sends AUTH of any length. */
void
longest_auth_reaches_the_primary(struct host *host)
{
	char user[CONFIG_TEXT_MAX] = "", password[CONFIG_TEXT_MAX] = "", auth[HEARD_MAX];
	struct caller admin, link;
	struct answer answer;
	memset(user, 'u', sizeof(user) - 1);
	memset(password, 'p', sizeof(password) - 1);
	dial(&admin, host, 2);
	caller_ask(&admin, &answer, "CONFIG SET masteruser %s", user);
	caller_ask(&admin, &answer, "CONFIG SET masterauth %s", password);
	make_replica(&admin, &link);
	SEND(&link, "+PONG\r\n");
	snprintf(auth, sizeof(auth), "*3\r\n$4\r\nAUTH\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
		 strlen(user), user, strlen(password), password);
	const char *heard = hear(&link);
	expect(strcmp(heard, auth) == 0, "the primary hears '%s'", heard);
	caller_hang_up(&link);
	caller_hang_up(&admin);
}

void
link_ends_at_an_argument_of_4_gb(struct host *host)
{
	struct caller admin, link;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	give_full_sync(&admin, &link);
	SEND(&link, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4294967296\r\n");
	pass(SOON_US);
	expect_end(host, &link, SYNC_END_LONG_COMMAND);
	expect_key(&admin, "new");
	expect_recovery(&admin, &link);
}

/* While a busy slot keeps a full burst from being applied, the connection fills up. The next
 * read takes a quantum's bytes, although the buffer has more room. */
void
link_reads_a_part_at_a_time(struct host *host)
{
	static const char value[LONG_VALUE];
	struct caller admin, link, holder;
	struct repl_lcore *l = &host->node.data[0]->repl;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	give_full_sync(&admin, &link);
	/* As it grows on a long path. */
	l->primary_link->link.conn->tcp.rcv_room = 2 * SYNC_READ_MAX;
	hold_key(&holder, host, "n");
	for (unsigned i = 0; i < BURST_CALLS_MAX; i++)
		SEND(&link, "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n");
	SEND(&link, "*3\r\n$3\r\nSET\r\n$4\r\nlong\r\n$2000000\r\n");
	caller_lend(&link, value, sizeof(value));
	SEND(&link, "\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\nlast\r\n");
	pass(SOON_US);
	struct reader *r = &l->primary_link->reader;
	size_t before = reader_bytes(r).len;
	uint32_t unread = conn_unread(l->primary_link->link.conn);
	expect(unread > SYNC_READ_MAX + RTE_MBUF_DEFAULT_BUF_SIZE, "only %u bytes wait", unread);
	/* The calls are parsed again, after one read. */
	r->parsed = l->primary_link->applier.count = l->primary_link->applier.next = 0;
	l->primary_link->applier.end = REPLAY_STARVED;
	plan_drop(&l->primary_link->plan, l->primary_link->plan.count);
	bool (*may_use)(const struct allocator *a) = l->allocator->may_use;
	l->allocator->may_use = NULL;
	ASSERT(buffer_reserve(&r->in, l->allocator, 2 * SYNC_READ_MAX));
	l->allocator->may_use = may_use;
	pass(QUICK_US);
	size_t taken = reader_bytes(r).len - before;
	expect(taken == (size_t)SYNC_READ_PER_US * QUANTUM_US, "%zu bytes are read at once", taken);
	release_key(&holder, host);
	pass(CLOSE_US);
	expect_key(&admin, "last");
	caller_hang_up(&link);
	caller_hang_up(&admin);
}

/* RETRY_MAX_US of sync.c. Each attempt costs the primary a fork. */
void
refused_syncs_wait_a_minute_at_most(struct host *host)
{
	static const uint64_t waits_ms[] = {2000, 4000, 8000, 16000, 32000, 60000, 60000};
	struct caller admin, link;
	dial(&admin, host, 2);
	make_replica(&admin, &link);
	for (size_t i = 0; i < sizeof(waits_ms) / sizeof(waits_ms[0]); i++) {
		begin_full_sync(&link);
		SEND(&link, "$23\r\nthis is not an RDB file");
		uint64_t sent_us = scheduler_now_us();
		pass(QUICK_US);
		expect_end(host, &link, SYNC_END_BAD_SNAPSHOT);
		ASSERT(caller_accept(&link, BACK_US));
		uint64_t waited_ms = (scheduler_now_us() - sent_us) / 1000;
		expect(waited_ms >= waits_ms[i] && waited_ms < waits_ms[i] + 150,
		       "attempt %zu comes after %lu ms", i + 2, waited_ms);
		hear(&link);
	}
	caller_hang_up(&link);
	caller_hang_up(&admin);
}
