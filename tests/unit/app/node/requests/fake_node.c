/* tests/unit/app/node/requests/fake_node.c - the turn of a data lcore, and what app/node/requests
 * needs of mail and replication. */
#include "tests/unit/app/node/requests/fake_node.h"

#include <stdio.h>
#include <string.h>

#include "app/data/repl/repl_aof.h"
#include "app/db/cmd/commands.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/server_internal.h"
#include "app/sys/threads/resolver.h"
#include "proto/base/number.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define ROUNDS         8 /* enough for a gather and the return of its parts */
#define START_US       UINT64_C(1000000)
#define START_UNIX_MS  UINT64_C(1700000000000)
#define TICK_BUDGET_US 1000

struct fake_node node;

static struct {
	struct config config;
	struct allocator data;
	struct server_group group;
	_Atomic uint32_t clients;
	struct message_inbox inboxes[INBOX_COUNT];
	struct repl repl;
	struct repl_facts facts;
	struct persist_lcore persist;
} shared;

/* ---- mail and the log ---- */

bool
mail_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind, uint64_t a,
	  uint64_t b)
{
	struct fake_lcore *l = &node.lcores[to];
	(void)mailboxes;
	ck_assert(to >= 1 && to <= shared.group.count && to != from);
	if (l->ring_full || l->mail_count == FAKE_MAILS_MAX)
		return false;
	l->mails[l->mail_count++] = (struct mail){.kind = kind, .from = from, .a = a, .b = b};
	return true;
}

struct message_inbox *
mail_inbox(struct mailboxes *mailboxes, unsigned inbox)
{
	(void)mailboxes;
	return &shared.inboxes[inbox];
}

void
mail_wake_inbox(struct mailboxes *mailboxes, unsigned inbox)
{
	(void)mailboxes, (void)inbox;
}

void
notes_add(struct notes *notes, enum note_level level, const char *format, ...)
{
	(void)notes, (void)format;
	node.warnings += level == NOTE_WARNING;
}

/* ---- replication ---- */

uint64_t
stream_end(const struct stream *s)
{
	(void)s;
	return node.stream_end;
}

uint64_t
repl_read_clock(const struct repl *repl)
{
	(void)repl;
	return node.now_us + node.paused_us;
}

uint64_t
repl_sent(const struct repl *repl)
{
	(void)repl;
	return node.has_replica ? node.replica_sent : REPL_NOBODY_FOLLOWS;
}

const char *
repl_wait_parse(const struct span words[2], int64_t *replicas, int64_t *timeout_ms)
{
	bool valid = number_parse(words[0].at, words[0].len, replicas) &&
		     number_parse(words[1].at, words[1].len, timeout_ms) && *timeout_ms >= 0;
	return valid ? NULL : "ERR";
}

unsigned
repl_acked(const struct repl *repl, uint64_t offset)
{
	(void)repl;
	return node.has_replica && node.replica_acked >= offset;
}

void
repl_ask_acks(struct repl_lcore *l)
{
	(void)l;
	node.acks_asked++;
}

void
repl_flush(struct repl_lcore *l)
{
	(void)l;
}

/* This is replication_hooks.replicate, for WAIT alone. */
static void
reply_to_wait(void *replication, struct call *call, struct resp_writer *w)
{
	const struct repl_lcore *l = replication;
	ck_assert(span_is(call->argv[0], "wait"));
	resp_integer(w, repl_acked(l->node, l->wait_offset));
}

bool
aof_is_settling(const struct persist *persist)
{
	(void)persist;
	return false;
}

/* ---- what no test reaches ---- */

bool
repl_waitaof_parse(const struct repl_lcore *l, const struct call *call, struct aof_wait *wait,
		   struct resp_writer *w)
{
	(void)l, (void)call, (void)wait, (void)w;
	abort();
}

bool
repl_waitaof_is_over(const struct repl_lcore *l, uint64_t offset, bool local, int64_t replicas)
{
	(void)l, (void)offset, (void)local, (void)replicas;
	abort();
}

bool
recall_takes_connection(struct repl_lcore *l, const struct client *client)
{
	(void)l, (void)client;
	return false;
}

void
repl_client_gone(struct repl_lcore *l, const struct client *client)
{
	(void)l, (void)client;
	abort();
}

void
migration_client_gone(struct migration_lcore *l, struct client *client)
{
	(void)l, (void)client;
	abort();
}

uint64_t
rdb_file_awaited(const struct rdb_file *file)
{
	(void)file;
	abort();
}

enum resolve_result
resolver_lookup(struct span host, struct address *address)
{
	(void)host, (void)address;
	abort();
}

/* ---- the lcores ---- */

static uint64_t
unix_ms(void)
{
	return START_UNIX_MS + node.now_us / MS;
}

/* Overwrites what it frees, so that a use after free also fails without a sanitizer. */
static void
release_and_spoil(struct allocator *a, void *at, size_t size)
{
	if (at != NULL)
		explicit_bzero(at, size);
	limited_release(a, at, size);
}

static void
open_lcore(unsigned self)
{
	struct fake_lcore *l = &node.lcores[self];
	limited_init(&l->memory);
	l->memory.table.release = release_and_spoil;
	fake_stack_init(&l->stack);
	l->repl =
		(struct repl_lcore){.node = &shared.repl, .persist = &shared.persist, .self = self};
	struct server_hooks hooks = default_hooks();
	hooks.serve.owner = &l->serve;
	hooks.serve.writer = serve_push_writer;
	hooks.serve.owes_reply = serve_owes_reply;
	hooks.serve.moves = client_moves;
	hooks.serve.publish = serve_publish;
	hooks.serve.reveal = serve_reveal;
	hooks.serve.receive = serve_catch_up;
	hooks.serve.open_reply = serve_open_reply;
	hooks.repl.owner = &l->repl;
	hooks.repl.replicate = reply_to_wait;
	const struct server_options server = {
		.commands = redis_commands(),
		.config = &shared.config,
		.allocator = &l->memory.table,
		.data = &shared.data,
		.shares_cores = true,
		.hooks = hooks,
		.unix_ms = unix_ms(),
		.now_us = node.now_us,
		.version = "test",
		.group = &shared.group,
		.number = self - 1,
	};
	const struct serve_options serve = {
		.stack = &l->stack,
		.server = server_create(&server),
		.allocator = &l->memory.table,
		.barrier = &node.barrier,
		.clients = &shared.clients,
		.repl = &l->repl,
		.self = self,
	};
	ck_assert_ptr_nonnull(serve.server);
	serve_init(&l->serve, &serve);
}

void
node_open(unsigned lcores)
{
	memset(&node, 0, sizeof(node));
	memset(&shared, 0, sizeof(shared));
	node.now_us = START_US;
	ck_assert(config_init(&shared.config));
	shared.config.port = FAKE_PORT;
	allocator_init_libc(&shared.data);
	shared.group.count = lcores;
	shared.repl.facts = &shared.facts;
	node.fences = &shared.repl.fences;
	shared.repl.group = &shared.group;
	for (unsigned i = 1; i <= lcores; i++)
		open_lcore(i);
}

void
node_close(void)
{
	unsigned count = shared.group.count;
	for (unsigned i = 1; i <= count; i++)
		for (struct conn *conn = SLIST_FIRST(&node.lcores[i].stack.all); conn != NULL;
		     conn = SLIST_NEXT(conn, all_link))
			peer_reset(conn);
	run();
	ck_assert_uint_eq(shared.clients, 0);
	ck_assert_uint_eq(shared.group.paused_servers, 0);
	for (unsigned i = 1; i <= count; i++) {
		messages_free(&node.lcores[i].serve.messages);
		fake_stack_free(&node.lcores[i].stack);
		server_destroy(node.lcores[i].serve.of.server);
	}
	for (unsigned i = 1; i <= count; i++)
		ck_assert_uint_eq(node.lcores[i].memory.table.used, 0);
	ck_assert_uint_eq(shared.data.used, 0);
	config_free(&shared.config);
}

static void
read_mail(struct fake_lcore *l)
{
	for (unsigned i = 0; i < l->mail_count; i++)
		if (serve_takes_mail(&l->mails[i]))
			serve_mail(&l->serve, &l->mails[i]);
		else if (l->mails[i].kind == MAIL_STOP)
			serve_drain(&l->serve, node.now_us);
		else
			ck_abort_msg("unexpected mail of kind %u", l->mails[i].kind);
	l->mail_count = 0;
}

static void
meet(struct serve *serve)
{
	for (unsigned i = 1; i <= shared.group.count; i++)
		if (node.lcores[i].stalled)
			return;
	server_begin_barrier(serve->of.server);
	serve_act(serve);
	server_end_barrier(serve->of.server);
	serve_post_messages(serve);
	serve_acted(serve, node.now_us);
}

void
turn(unsigned lcore)
{
	struct fake_lcore *l = &node.lcores[lcore];
	struct serve *serve = &l->serve;
	struct server *server = serve->of.server;
	uint64_t now_us = l->repl.now_us = node.now_us;
	turn_begin(server, 0);
	server_set_time(server, unix_ms(), now_us);
	serve_receive_messages(serve);
	serve_resume(serve, now_us);
	if (serve->has_backlog)
		serve_backlog(serve, now_us);
	serve_begin_corks(serve);
	serve_ready(serve, now_us);
	serve_finish(serve, now_us);
	read_mail(l);
	if (now_us >= server_next_at(server))
		server_tick(server, TICK_BUDGET_US);
	if (server_take_wants(server) & SERVER_WANT_SWEEP)
		serve->sweep_is_due = true;
	serve_settle(serve, now_us);
	if (serve_wants_barrier(serve))
		meet(serve);
	serve_flush_listeners(serve, now_us);
	serve_uncork(serve, now_us);
	fake_stack_transmit(&l->stack);
	turn_end(server);
	if (!node.control_stalled)
		shared.group.config_applied = server_config(server)->version;
	if (keyspace_locks_held(server_keys(server)) != 0)
		ck_abort_msg("lcore %u holds a lock after its turn", lcore);
}

void
run(void)
{
	for (unsigned round = 0; round < ROUNDS; round++)
		for (unsigned i = 1; i <= shared.group.count; i++)
			if (!node.lcores[i].stalled)
				turn(i);
}

void
sleep_us(uint64_t us)
{
	node.now_us += us;
	for (unsigned i = 1; i <= shared.group.count; i++) {
		const struct serve *serve = &node.lcores[i].serve;
		if (!node.lcores[i].stalled && (serve_next_at(serve) <= node.now_us ||
						server_next_at(serve->of.server) <= node.now_us))
			turn(i);
	}
}

void
hold_slot(unsigned lcore, const char *name)
{
	struct keyspace *keys = server_keys(node.lcores[lcore].serve.of.server);
	struct key key;
	keyspace_key(keys, (struct span){(const uint8_t *)name, strlen(name)}, &key);
	ck_assert(keyspace_lock(keys, key.slot, 0));
	node.lcores[lcore].stalled = true;
}

void
release_slots(unsigned lcore)
{
	keyspace_unlock(server_keys(node.lcores[lcore].serve.of.server), 0);
	node.lcores[lcore].stalled = false;
}

/* ---- clients ---- */

struct conn *
connect_to(unsigned lcore)
{
	struct conn *conn = peer_connect(&node.lcores[lcore].stack);
	turn(lcore);
	return conn;
}

/* Writes the command that ends at the next ';', and returns what follows it. */
static const char *
encode_command(FILE *out, const char *text)
{
	const char *end = text + strcspn(text, ";");
	unsigned argc = 1;
	for (const char *at = text; at < end; at++)
		argc += *at == ' ';
	fprintf(out, "*%u\r\n", argc);
	for (const char *at = text; at < end;) {
		const char *space = memchr(at, ' ', (size_t)(end - at));
		int len = (int)((space != NULL ? space : end) - at);
		fprintf(out, "$%d\r\n", len);
		fwrite(at, 1, (size_t)len, out);
		fputs("\r\n", out);
		at += len + (space != NULL);
	}
	return *end == ';' ? end + 1 : end;
}

void
send_commands(struct conn *conn, const char *commands)
{
	char *bytes;
	size_t len;
	FILE *out = open_memstream(&bytes, &len);
	ck_assert_ptr_nonnull(out);
	while (*commands != '\0')
		commands = encode_command(out, commands);
	ck_assert_int_eq(fclose(out), 0);
	peer_send_bytes(conn, bytes, len);
	free(bytes);
}

const char *
ask(struct conn *conn, const char *commands)
{
	send_commands(conn, commands);
	run();
	return peer_read(conn);
}

long
info_field(const char *name)
{
	char label[64];
	int len = snprintf(label, sizeof(label), "\n%s:", name);
	const char *line = strstr(ask(connect_to(1), "INFO clients stats;QUIT"), label);
	ck_assert_msg(line != NULL, "INFO has no %s", name);
	return strtol(line + len, NULL, 10);
}

uint64_t
clients_ended(enum client_end reason)
{
	uint64_t sum = 0;
	for (unsigned i = 1; i <= shared.group.count; i++)
		sum += counter_read(&node.lcores[i].serve.counters.ended[reason]);
	return sum;
}

static uint64_t
long_after_the_start(void)
{
	return UINT64_C(100) * QUANTUM_US;
}

void
let_groups_spend_turns(unsigned lcore)
{
	struct process_hooks *process = &node.lcores[lcore].serve.of.server->hooks.process;
	process->ticks = long_after_the_start;
	process->ticks_per_us = 1;
}

/* No fake lcore sleeps. */
void
idle_wake(struct idle *)
{
}
