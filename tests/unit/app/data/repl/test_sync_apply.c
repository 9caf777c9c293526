/* tests/unit/app/data/repl/test_sync_apply.c - a primary's stream arrives in pieces of any size:
 * whatever they are, each key has what the commands before make of it, in their order, and offsets
 * are exact to the byte.
 *
 * What must be there is reckoned by a model that knows four commands of lists (redis.io/commands:
 * RPUSH, DEL, RENAME, COPY ... REPLACE).
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "app/data/repl/replica/sync_state.h"
#include "app/data/repl/synchronous/promise.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define KEYS     40u
#define ITEMS    256u /* of a key, at most */
#define COMMANDS 6000u
#define TEXT_MAX ((size_t)1 << 20)
#define SEGMENT  (1u << 16)
#define SEGMENTS 64u

enum action { PUSH, DELETE, RENAME, COPY, BEGIN, END, ASK, IDLE };

struct step {
	uint8_t action, from, to;
	uint32_t number;
	size_t begins; /* at this byte of the stream */
};

struct list {
	uint32_t count, items[ITEMS];
};

struct story {
	struct step steps[COMMANDS];
	uint32_t count, reckoned; /* steps; those that the lists are the result of */
	struct list lists[KEYS];
	uint8_t text[TEXT_MAX];
	size_t len;
	uint64_t marked; /* the offset of the last part of a transaction */
	unsigned asked;  /* how often our offset was asked for, and told */
	bool open;       /* a transaction is being written */
	bool in_runs;    /* it has long runs of commands that a batch can take */
};

static struct story story;
static struct server_fixture *fixture;
static struct repl repl;
static struct repl_lcore lcore;
static struct allocator allocators[SERVER_GROUP_MAX];
static struct idle idles[SERVER_GROUP_MAX];
static unsigned barriers, batches, wakes[SERVER_GROUP_MAX];
static struct prng helpers;
static alignas(64) uint8_t memory[SEGMENTS * SEGMENT];

/* ---- the model ---- */

static void
reckon(const struct step *step)
{
	struct list *from = &story.lists[step->from], *to = &story.lists[step->to];
	if (step->action == PUSH && from->count < ITEMS)
		from->items[from->count++] = step->number;
	if (step->action == DELETE)
		from->count = 0;
	if ((step->action == RENAME || step->action == COPY) && from->count > 0)
		*to = *from;
	if (step->action == RENAME && from != to)
		from->count = 0;
}

static void
check_keys(void)
{
	char words[64], wanted[ITEMS * 16], item[16];
	for (unsigned key = 0; key < KEYS; key++) {
		const struct list *list = &story.lists[key];
		size_t len = (size_t)snprintf(wanted, sizeof(wanted), "*%u\r\n", list->count);
		for (uint32_t i = 0; i < list->count; i++) {
			int digits = snprintf(item, sizeof(item), "%u", list->items[i]);
			len += (size_t)snprintf(wanted + len, sizeof(wanted) - len, "$%d\r\n%s\r\n",
						digits, item);
		}
		snprintf(words, sizeof(words), "LRANGE key:%u 0 -1", key);
		ck_assert_str_eq(say(fixture, words), wanted);
	}
}

/* In place of sync.c's: the primary is told, so all that came before has been applied. */
void
aof_break(struct persist *node, int error)
{
	(void)node, (void)error;
}

void
sync_acknowledge(struct repl_lcore *l, uint64_t offset)
{
	const struct step *step;
	(void)l;
	do {
		step = &story.steps[story.reckoned++];
		ck_assert_uint_le(story.reckoned, story.count);
		reckon(step);
	} while (step->action != ASK);
	ck_assert_uint_eq(offset, step->begins);
	check_keys();
	story.asked++;
}

/* This replica has no replicas of its own. */
void
promise_apply_record(struct repl_lcore *l, struct span text, uint64_t offset)
{
	(void)l, (void)text, (void)offset;
}

void
repl_mark_received(struct repl *node, const struct command *command, uint64_t offset)
{
	(void)node, (void)command;
	story.marked = offset;
}

void
repl_wake_senders(const struct repl_lcore *l)
{
	(void)l;
}

bool
mail_is_backed_up(const struct mailboxes *mailboxes, unsigned from, unsigned to)
{
	(void)mailboxes, (void)from, (void)to;
	return false;
}

void
idle_wake(struct idle *idle)
{
	wakes[idle - idles]++;
}

/* ---- the stream ---- */

static void
write_words(const char *words)
{
	char copy[128], *rest = copy, *word;
	unsigned count = 1;
	snprintf(copy, sizeof(copy), "%s", words);
	for (const char *at = words; *at != '\0'; at++)
		count += *at == ' ';
	story.len += (size_t)sprintf((char *)story.text + story.len, "*%u\r\n", count);
	while ((word = strsep(&rest, " ")) != NULL)
		story.len += (size_t)sprintf((char *)story.text + story.len, "$%zu\r\n%s\r\n",
					     strlen(word), word);
}

/* The commands are separated by semicolons, and # stands for the number. */
static void
write_commands(const char *form, unsigned number)
{
	char text[256], *rest = text, *words;
	size_t len = 0;
	for (; *form != '\0'; form++)
		len += (size_t)(*form == '#' ? sprintf(text + len, "%u", number)
					     : sprintf(text + len, "%c", *form));
	while ((words = strsep(&rest, ";")) != NULL)
		write_words(words);
}

static void
write_step(struct step step)
{
	static const char *const forms[] = {
		[PUSH] = "RPUSH key:%u %u",
		[DELETE] = "DEL key:%u",
		[RENAME] = "RENAME key:%u key:%u",
		[COPY] = "COPY key:%u key:%u REPLACE",
		[BEGIN] = "MULTI",
		[END] = "EXEC",
		[ASK] = "REPLCONF GETACK *",
		[IDLE] = "PING",
	};
	char words[128];
	unsigned second = step.action == PUSH ? step.number : step.to;
	step.begins = story.len;
	ck_assert_uint_lt(story.len, TEXT_MAX - sizeof(words));
	/* NOLINTNEXTLINE(clang-diagnostic-format-nonliteral): one of those above */
	snprintf(words, sizeof(words), forms[step.action], step.from, second);
	write_words(words);
	ck_assert_uint_lt(story.count, COMMANDS);
	story.steps[story.count++] = step;
}

/* A primary sends no RENAME of a key that is not there. */
static void
write_story(struct prng *prng, unsigned asks_one_in)
{
	while (story.count + 2 < COMMANDS) {
		struct step step = {.from = (uint8_t)prng_below(prng, KEYS),
				    .to = (uint8_t)prng_below(prng, KEYS),
				    .number = story.count};
		uint64_t drawn = prng_below(
			prng, story.in_runs && !story.open && story.count % 300 > 30 ? 84 : 100);
		step.action = drawn < 80   ? PUSH
			      : drawn < 84 ? DELETE
			      : drawn < 87 ? RENAME
			      : drawn < 90 ? COPY
			      : drawn < 91 ? IDLE
			      : story.open ? END
					   : BEGIN;
		if (!story.open && prng_below(prng, asks_one_in) == 0)
			step.action = ASK;
		bool empty = story.lists[step.from].count == 0;
		if (((step.action == RENAME || step.action == COPY) &&
		     (empty || step.from == step.to)) ||
		    (step.action == PUSH && story.lists[step.from].count == ITEMS))
			step.action = DELETE;
		if (step.action == BEGIN || step.action == END)
			story.open = step.action == BEGIN;
		reckon(&step);
		write_step(step);
	}
	if (story.open)
		write_step((struct step){.action = END});
	write_step((struct step){.action = ASK});
	memset(story.lists, 0, sizeof(story.lists));
}

/* ---- runs ---- */

static void
begin(unsigned members)
{
	for (unsigned i = 0; i < members; i++)
		allocator_init_libc(&allocators[i]);
	fixture = server_fixture_open_with(members, allocators);
	memset(&story, 0, sizeof(story));
	memset(&repl, 0, sizeof(repl));
	stream_init(
		&repl.stream,
		&(struct stream_memory){.own = memory, .own_count = SEGMENTS, .segment = SEGMENT},
		SEGMENT);
	repl.group = &fixture->group;
	repl.lcores = members;
	lcore = (struct repl_lcore){.node = &repl,
				    .self = 1,
				    .server = fixture->group.servers[0],
				    .allocator = &allocators[0]};
	lcore.primary_link = calloc(1, sizeof(*lcore.primary_link));
	ck_assert_ptr_nonnull(lcore.primary_link);
	repl.link = lcore.primary_link;
	repl.idles = idles;
	sync_apply_begin(&lcore);
	lcore.primary_link->reader.in.at = story.text;
	barriers = batches = 0;
	memset(wakes, 0, sizeof(wakes));
}

static void
end(void)
{
	size_t used = 0;
	lcore.primary_link->reader.in = (struct buffer){0};
	reader_free(&lcore.primary_link->reader);
	free(lcore.primary_link);
	server_fixture_close(fixture);
	for (unsigned i = 0; i < repl.lcores; i++)
		used += allocators[i].used;
	ck_assert_uint_eq(used, 0);
}

static struct repl_lcore
other_lcore(unsigned member)
{
	return (struct repl_lcore){
		.node = &repl, .self = member + 1, .server = fixture->group.servers[member]};
}

/* Does one turn, as sync_turn() or sync_act() would. */
static void
apply(void)
{
	bool in_barrier = lcore.primary_link->applier.needs_barrier;
	barriers += in_barrier;
	if (in_barrier)
		server_begin_barrier(lcore.server);
	ck_assert_int_eq(sync_apply(&lcore), SYNC_END_NONE);
	if (in_barrier)
		server_end_barrier(lcore.server);
	ck_assert_uint_eq(keyspace_locks_held(lcore.server->keys), 0);
}

static void
parse(void)
{
	applier_parse(&lcore.primary_link->applier, &lcore.primary_link->reader);
	ck_assert_int_lt(lcore.primary_link->applier.end, REPLAY_FAILED);
}

/* Lets any lcores run the shares of an open batch, while lcore 1 parses on. */
static void
complete_batch(void)
{
	struct batch *b = &lcore.primary_link->batch;
	uint64_t offset = stream_end(&repl.stream);
	batches += batch_is_open(b);
	while (batch_is_open(b)) {
		ck_assert_uint_eq(stream_end(&repl.stream), offset);
		parse();
		batch_run_share(b, fixture->group.servers[prng_below(&helpers, repl.lcores)]);
		apply();
	}
}

static void
receive_all(void)
{
	lcore.primary_link->reader.in.len = story.len;
	parse();
}

/* Pieces of up to so many bytes. Some turns apply nothing. */
static void
receive_story(struct prng *prng, size_t piece_max)
{
	struct primary_link *s = lcore.primary_link;
	while (s->reader.from < story.len) {
		size_t piece = 1 + prng_below(prng, piece_max);
		s->reader.in.len =
			s->reader.in.len + piece < story.len ? s->reader.in.len + piece : story.len;
		parse();
		if (prng_below(prng, 3) == 0)
			continue;
		apply();
		complete_batch();
		ck_assert_uint_eq(stream_end(&repl.stream), s->reader.from);
	}
	uint8_t *copy = malloc(SEGMENT);
	ck_assert(stream_read(&repl.stream, story.len - SEGMENT, copy, SEGMENT));
	/* repl.h "Same bytes in every stream". */
	ck_assert_mem_eq(copy, story.text + story.len - SEGMENT, SEGMENT);
	free(copy);
}

static void
run(unsigned members, size_t piece_max, unsigned asks_one_in)
{
	struct prng prng;
	prng_seed(&prng, members * 1000003 + piece_max);
	prng_seed(&helpers, piece_max);
	begin(members);
	write_story(&prng, asks_one_in);
	receive_story(&prng, piece_max);
	ck_assert_uint_eq(story.reckoned, story.count);
	ck_assert_uint_gt(story.asked, 0);
	end();
}

START_TEST(all_is_applied_in_order)
{
	static const size_t pieces[] = {40, 1460, 20000, 300000};
	for (unsigned members = 1; members <= 4; members++)
		for (unsigned i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++)
			run(members, pieces[i], 50);
}
END_TEST

START_TEST(offsets_are_told_rarely_or_all_the_time)
{
	run(3, 3000, 2);
	run(3, 3000, 100000);
}
END_TEST

START_TEST(batches_keep_the_order_of_each_key)
{
	for (unsigned members = 1; members <= 4; members++) {
		struct prng prng;
		prng_seed(&prng, members);
		prng_seed(&helpers, members);
		begin(members);
		story.in_runs = true;
		write_story(&prng, 400);
		receive_story(&prng, 20000);
		ck_assert_uint_eq(story.reckoned, story.count);
		ck_assert(members == 1 ? batches == 0 : batches > 10);
		end();
	}
}
END_TEST

#define WRITES 60u /* fit into the first batch, with a short transaction */

/* Writes SET k0 1, SET k1 1 and so on. other replaces the one in the middle, whose offset is
 * returned. */
static size_t
write_sets(const char *other)
{
	char words[32];
	size_t middle = 0;
	for (unsigned i = 0; i < WRITES; i++) {
		snprintf(words, sizeof(words), "SET k%u 1", i);
		middle = i == 2 * WRITES / 3 ? story.len : middle;
		write_commands(i == 2 * WRITES / 3 && other != NULL ? other : words, 0);
	}
	receive_all();
	return middle;
}

START_TEST(a_key_of_a_batch_is_locked_or_written)
{
	char name[16], words[32];
	begin(3);
	struct server *reader = fixture->group.servers[0];
	write_sets(NULL);
	apply();
	ck_assert_uint_eq(wakes[1] + wakes[2], 2);
	unsigned readable, shares = 0;
	do {
		ck_assert(!server_lock(reader, LOCK_ANY_KEY));
		ck_assert(batch_run_share(&lcore.primary_link->batch,
					  fixture->group.servers[1 + shares++ % 2]));
		ck_assert_uint_eq(stream_end(&repl.stream), 0);
		readable = 0;
		for (unsigned i = 0; i < WRITES; i++) {
			snprintf(name, sizeof(name), "k%u", i);
			snprintf(words, sizeof(words), "GET %s", name);
			if (!server_lock(reader, slot_of(name)))
				continue;
			server_unlock(reader);
			ck_assert_str_eq(say(fixture, words), "$1\r\n1\r\n");
			readable++;
		}
	} while (readable < WRITES);
	ck_assert_uint_gt(shares, 1);
	ck_assert(server_lock(reader, LOCK_ANY_KEY));
	server_unlock(reader);
	ck_assert(sync_batch_waits(&lcore));
	apply();
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	ck_assert_uint_eq(lcore.primary_link->applier.session.commands, WRITES);
	end();
}
END_TEST

START_TEST(any_lcore_completes_a_batch_alone)
{
	for (unsigned member = 0; member < 2; member++) {
		begin(3);
		struct repl_lcore l = other_lcore(member);
		write_sets(NULL);
		apply();
		while (sync_apply_shares(&l))
			;
		ck_assert_uint_eq(wakes[0], member);
		apply();
		ck_assert_uint_eq(stream_end(&repl.stream), story.len);
		ck_assert_str_eq(say(fixture, "DBSIZE"), ":60\r\n");
		end();
	}
}
END_TEST

START_TEST(the_actor_of_a_barrier_ends_a_batch)
{
	begin(3);
	struct repl_lcore actor = other_lcore(2);
	write_sets(NULL);
	apply();
	ck_assert(batch_run_share(&lcore.primary_link->batch, fixture->group.servers[1]));
	ck_assert_int_eq(sync_finish_batch(&actor), SYNC_END_NONE);
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":60\r\n");
	end();
}
END_TEST

static bool
is_locked(const char *key)
{
	bool locked = !server_lock(lcore.server, slot_of(key));
	server_unlock(lcore.server);
	return locked;
}

static void
apply_all(void)
{
	while (stream_end(&repl.stream) < story.len) {
		apply();
		complete_batch();
	}
}

START_TEST(a_batch_ends_before_the_command_or_transaction_of_a_busy_slot)
{
	static const char *const forms[] = {"SET b 1", "MSET a 1 b 1",
					    "MULTI;SET a 1;SET b 1;EXEC"};
	for (unsigned i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		begin(2);
		size_t middle = write_sets(forms[i]);
		hold_slot(fixture->group.servers[1], "b");
		apply();
		ck_assert(batch_is_open(&lcore.primary_link->batch) && !is_locked("a"));
		server_unlock(fixture->group.servers[1]);
		complete_batch();
		ck_assert_uint_eq(stream_end(&repl.stream), middle);
		apply();
		ck_assert_uint_eq(stream_end(&repl.stream), story.len);
		end();
	}
}
END_TEST

START_TEST(no_key_is_readable_before_listeners_have_been_told)
{
	static const char *const forms[][2] = {{"WATCH b", "SET b 1"},
					       {"WATCH b", "MSET a 1 b 1"},
					       {"SUBSCRIBE b", "PUBLISH b 1"},
					       {"SSUBSCRIBE b", "SPUBLISH b 1"}};
	for (unsigned i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		begin(2);
		struct batch *b = &lcore.primary_link->batch;
		say(fixture, forms[i][0]);
		write_sets(forms[i][1]);
		apply();
		ck_assert_uint_eq(batch_shares_left(b), 1);
		ck_assert(batch_run_share(b, fixture->group.servers[1]));
		ck_assert(!is_locked("b") && is_locked("k0") && is_locked("k59"));
		ck_assert_uint_gt(batch_shares_left(b), 1);
		complete_batch();
		ck_assert_uint_eq(stream_end(&repl.stream), story.len);
		end();
	}
}
END_TEST

static uint64_t
slow_ticks(void)
{
	static uint64_t now;
	return now += 1000;
}

START_TEST(a_share_is_handed_over_after_each_slow_command_outside_a_transaction)
{
	begin(2);
	struct batch *b = &lcore.primary_link->batch;
	struct server *other = fixture->group.servers[1];
	other->hooks.process.ticks = slow_ticks;
	other->hooks.process.ticks_per_us = 1;
	write_commands("RPUSH {a}1 x;COPY {a}1 {a}2;MULTI;COPY {a}2 {a}3;COPY {a}3 {a}4;EXEC", 0);
	for (unsigned i = 0; i < WRITES / 2; i++)
		write_words("RPUSH a x");
	receive_all();
	apply();
	for (unsigned turn = 0; turn < 3; turn++) {
		ck_assert(is_locked("a") && !batch_is_done(b));
		ck_assert(batch_run_share(b, other));
		ck_assert_uint_eq(keyspace_locks_held(other->keys), 0);
	}
	ck_assert(batch_is_done(b));
	complete_batch();
	ck_assert_str_eq(say(fixture, "LLEN {a}4"), ":1\r\n");
	ck_assert_str_eq(say(fixture, "LLEN a"), ":30\r\n");
	end();
}
END_TEST

START_TEST(a_share_is_handed_over_after_each_transaction_with_a_slow_command)
{
	const unsigned transactions = 8;
	begin(2);
	struct batch *b = &lcore.primary_link->batch;
	struct server *other = fixture->group.servers[1];
	other->hooks.process.ticks = slow_ticks;
	other->hooks.process.ticks_per_us = 1;
	for (unsigned i = 0; i < transactions; i++)
		write_commands("MULTI;SUNIONSTORE {a}# a;PEXPIREAT {a}# 1800000000000;EXEC", i);
	receive_all();
	apply();
	unsigned turns = 0;
	while (batch_run_share(b, other))
		turns++;
	ck_assert_uint_eq(turns, transactions);
	complete_batch();
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	end();
}
END_TEST

/* Only the applier tells the primary that it is still at work (sync_wait.h "Busy shard"). */
START_TEST(with_sync_replication_a_transaction_of_several_slow_commands_joins_no_batch)
{
	static const char *const forms[] = {"MULTI;COPY a b;SET c 1;EXEC;COPY a c",
					    "MULTI;COPY a b;SET c 1;COPY a c;EXEC"};
	for (unsigned in_mode = 0; in_mode < 2; in_mode++)
		for (unsigned several = 0; several < 2; several++) {
			begin(2);
			fixture->group.is_synchronous = in_mode;
			size_t middle = write_sets(forms[several]);
			apply();
			complete_batch();
			ck_assert_uint_eq(stream_end(&repl.stream) == middle, in_mode && several);
			apply_all();
			ck_assert_str_eq(say(fixture, "DBSIZE"), ":60\r\n");
			end();
		}
}
END_TEST

START_TEST(a_batch_follows_select_and_marks_the_parts_of_transactions)
{
	begin(2);
	size_t middle = write_sets("MULTI;SET k0 2;EXEC;SELECT 1");
	apply();
	complete_batch();
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	ck_assert_uint_eq(story.marked, middle + strlen("*1\r\n$5\r\nMULTI\r\n"));
	ck_assert_int_eq(repl.stream_db, 1);
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":40\r\n");
	say(fixture, "SELECT 1");
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":19\r\n");
	end();
}
END_TEST

/* Writes as Redis 7.0 to 8.8 and Valkey replicate them. # is a number, and keys without a common
 * tag are of a primary outside cluster mode. */
static const char *const common_writes[] = {
	"MULTI;INCR n#;PEXPIREAT n# 1800000000000;EXEC",
	"MULTI;SADD queues q#;LPUSH q# job;EXEC",
	"MULTI;XADD x# 1-0 f v;XGROUP CREATE x# g 0;EXEC",
	"MULTI;XADD x# 1-0 f v;XTRIM x# MAXLEN = 0;EXEC",
	"SELECT 1;SET other# 1;SELECT 0",
	"PUBLISH channel# text",
	"SPUBLISH channel# text",
	"MSET a# 1 b# 2",
	"UNLINK a# b# c#",
	"RPUSH l# 1;LMOVE l# m# LEFT RIGHT",
	"RPUSH l# 1;RPOPLPUSH l# m#",
	"SADD s# 1;SMOVE s# t# 1",
	"SET a# 1;RENAME a# b#",
	"RPUSH l# 1;LSET l# 0 2",
	"COPY a# b#",
	"LTRIM l# 0 99",
	"LREM l# 1 x",
	"LINSERT l# BEFORE x y",
	"ZREMRANGEBYSCORE z# 0 1",
	"ZREMRANGEBYRANK z# 0 1",
	"ZUNIONSTORE z# 2 a# b#",
	"SINTERSTORE s# a# b#",
	"SETBIT b# 7 1",
	"SETRANGE r# 7 x",
	"BITFIELD b# INCRBY u8 0 1",
	"GEOADD g# 13.4 52.5 place",
	"PFMERGE p# q#",
	"PFCOUNT p#",
};

START_TEST(with_10_percent_of_any_common_write_70_percent_are_divided_among_lcores)
{
	for (unsigned i = 0; i < sizeof(common_writes) / sizeof(common_writes[0]); i++) {
		struct prng prng;
		prng_seed(&prng, i);
		begin(4);
		say(fixture, "SUBSCRIBE channel");
		for (unsigned number = 0; number < 2000; number++)
			write_commands(prng_below(&prng, 10) == 0 ? common_writes[i] : "SET key# 1",
				       number);
		receive_all();
		apply_all();
		uint64_t all = lcore.primary_link->applier.session.commands;
		uint64_t batched = sync_batched_commands(lcore.primary_link);
		ck_assert_msg(all >= 2000 && 10 * batched >= 7 * all, "%lu of %lu with %s", batched,
			      all, common_writes[i]);
		ck_assert_uint_eq(server_counters(lcore.server)->unexpected_errors, 0);
		end();
	}
}
END_TEST

START_TEST(a_command_that_cannot_join_leaves_its_neighbours_in_batches)
{
	begin(2);
	for (unsigned i = 0; i < 10; i++)
		write_sets(i % 2 == 0 ? "PING" : "SORT list STORE sorted");
	for (unsigned i = 0; i < 2 * WRITES / 3; i++)
		write_words("SET last 1");
	receive_all();
	apply_all();
	ck_assert_uint_eq(sync_batched_commands(lcore.primary_link),
			  10 * (WRITES - 1) + 2 * WRITES / 3);
	end();
}
END_TEST

START_TEST(there_is_no_batch_while_a_client_tracks_keys)
{
	begin(2);
	ck_assert_str_eq(say(fixture, "CLIENT TRACKING ON"), "+OK\r\n");
	write_sets(NULL);
	while (stream_end(&repl.stream) < story.len) {
		apply();
		ck_assert(!batch_is_open(&lcore.primary_link->batch));
	}
	ck_assert_str_eq(say(fixture, "CLIENT TRACKING OFF"), "+OK\r\n");
	write_sets(NULL);
	apply();
	ck_assert(batch_is_open(&lcore.primary_link->batch));
	complete_batch();
	end();
}
END_TEST

START_TEST(a_failure_in_a_batch_is_forgiven_or_ends_the_stream_before_it)
{
	for (unsigned fatal = 0; fatal < 2; fatal++) {
		begin(2);
		size_t middle = write_sets(fatal ? "SET k0 1 SOMEHOW" : "RPUSH k0 1");
		apply();
		ck_assert(batch_is_open(&lcore.primary_link->batch));
		ck_assert_int_eq(sync_finish_batch(&lcore),
				 fatal ? SYNC_END_WRITE_REFUSED : SYNC_END_NONE);
		ck_assert_uint_eq(stream_end(&repl.stream), fatal ? middle : story.len);
		ck_assert_uint_eq(server_counters(lcore.server)->unexpected_errors, 1);
		ck_assert_str_eq(lcore.primary_link->applier.error,
				 fatal ? "ERR syntax error (key \"k0\" in database 0)"
				       : "WRONGTYPE Operation against a key holding the wrong kind "
					 "of value (key \"k0\" in database 0)");
		end();
	}
}
END_TEST

/* Nobody may see a part of it, so it is applied at once, whatever its length. */
START_TEST(transaction_is_applied_whole)
{
	struct primary_link *s;
	begin(3);
	s = lcore.primary_link;
	write_step((struct step){.action = PUSH, .from = 1});
	size_t first = story.len;
	write_step((struct step){.action = BEGIN});
	for (unsigned i = 0; i < 3 * BURST_CALLS_MAX; i++)
		write_step((struct step){.action = PUSH, .from = (uint8_t)(i % KEYS), .number = i});
	receive_all();
	apply();
	ck_assert_uint_eq(s->reader.from, first);
	write_step((struct step){.action = END});
	receive_all();
	apply();
	ck_assert(!s->applier.needs_barrier);
	ck_assert_uint_eq(s->reader.from, story.len);
	end();
}
END_TEST

/* As redis-server does, whose client has no limit of arguments either. */
START_TEST(command_with_many_arguments_is_applied)
{
	struct primary_link *s;
	const unsigned count = 2 * BURST_ARGS_MAX;
	begin(2);
	s = lcore.primary_link;
	write_step((struct step){.action = PUSH, .from = 1, .number = 5});
	story.len += (size_t)sprintf((char *)story.text + story.len,
				     "*%u\r\n$5\r\nRPUSH\r\n$4\r\nwide\r\n", count + 2);
	for (unsigned i = 0; i < count; i++)
		story.len += (size_t)sprintf((char *)story.text + story.len, "$1\r\nx\r\n");
	write_step((struct step){.action = PUSH, .from = 2, .number = 6});
	s->reader.in.len = story.len;
	while (s->reader.from < story.len) {
		parse();
		apply();
	}
	ck_assert_str_eq(say(fixture, "LLEN wide"), ":8192\r\n");
	ck_assert_str_eq(say(fixture, "LLEN key:2"), ":1\r\n");
	end();
}
END_TEST

/* A second walk over the arguments, after each read, would meet the damaged one. */
START_TEST(search_for_exec_goes_on_inside_a_command)
{
	begin(2);
	struct primary_link *s = lcore.primary_link;
	write_step((struct step){.action = BEGIN});
	uint8_t *first_argument = story.text + story.len + strlen("*5\r\n");
	write_words("RPUSH wide a b c");
	s->reader.in.len = story.len - strlen("$1\r\nc\r\n");
	parse();
	*first_argument = '?';
	s->reader.in.len = story.len - 1;
	parse();
	*first_argument = '$';
	write_step((struct step){.action = END});
	s->reader.in.len = story.len;
	parse();
	apply();
	ck_assert_str_eq(say(fixture, "LLEN wide"), ":3\r\n");
	end();
}
END_TEST

START_TEST(stream_waits_at_a_busy_slot_and_then_takes_the_barrier)
{
	begin(2);
	struct server *reader = fixture->group.servers[1];
	write_words("RPUSH a 1");
	size_t first = story.len;
	write_words("RPUSH b 1");
	write_words("RPUSH c 1");
	receive_all();
	hold_slot(reader, "b");
	for (unsigned tries = 0; !lcore.primary_link->applier.needs_barrier; tries++) {
		ck_assert_uint_le(tries, 10);
		lcore.server->now_us = 1 + tries * 10000;
		apply();
		ck_assert_uint_eq(stream_end(&repl.stream), first);
		ck_assert_str_eq(say(fixture, "EXISTS a c"), ":1\r\n");
	}
	server_unlock(reader);
	apply();
	ck_assert_str_eq(say(fixture, "EXISTS a b c"), ":3\r\n");
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	end();
}
END_TEST

START_TEST(transaction_does_not_begin_while_one_of_its_slots_is_busy)
{
	begin(2);
	struct server *reader = fixture->group.servers[1];
	write_words("MULTI");
	write_words("RPUSH a 1");
	write_words("RENAME a b");
	write_words("EXEC");
	receive_all();
	hold_slot(reader, "b");
	apply();
	ck_assert_uint_eq(stream_end(&repl.stream), 0);
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":0\r\n");
	server_unlock(reader);
	apply();
	ck_assert_str_eq(say(fixture, "LLEN b"), ":1\r\n");
	ck_assert_uint_eq(stream_end(&repl.stream), story.len);
	ck_assert_uint_eq(barriers, 0);
	end();
}
END_TEST

START_TEST(transaction_with_a_flush_runs_whole_inside_a_barrier)
{
	begin(2);
	write_words("MULTI");
	write_words("SET a 1");
	write_words("FLUSHALL");
	write_words("SET b 1");
	write_words("EXEC");
	receive_all();
	apply();
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":0\r\n");
	apply();
	ck_assert_uint_eq(barriers, 1);
	ck_assert_str_eq(say(fixture, "KEYS *"), "*1\r\n$1\r\nb\r\n");
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"sync_apply", all_is_applied_in_order, offsets_are_told_rarely_or_all_the_time,
		batches_keep_the_order_of_each_key, a_key_of_a_batch_is_locked_or_written,
		any_lcore_completes_a_batch_alone, the_actor_of_a_barrier_ends_a_batch,
		a_batch_ends_before_the_command_or_transaction_of_a_busy_slot,
		no_key_is_readable_before_listeners_have_been_told,
		a_share_is_handed_over_after_each_slow_command_outside_a_transaction,
		a_share_is_handed_over_after_each_transaction_with_a_slow_command,
		with_sync_replication_a_transaction_of_several_slow_commands_joins_no_batch,
		a_batch_follows_select_and_marks_the_parts_of_transactions,
		with_10_percent_of_any_common_write_70_percent_are_divided_among_lcores,
		a_command_that_cannot_join_leaves_its_neighbours_in_batches,
		there_is_no_batch_while_a_client_tracks_keys,
		a_failure_in_a_batch_is_forgiven_or_ends_the_stream_before_it,
		transaction_is_applied_whole, command_with_many_arguments_is_applied,
		search_for_exec_goes_on_inside_a_command,
		stream_waits_at_a_busy_slot_and_then_takes_the_barrier,
		transaction_does_not_begin_while_one_of_its_slots_is_busy,
		transaction_with_a_flush_runs_whole_inside_a_barrier);
}
