/* tests/unit/app/db/exec/test_allocations.c - memory.h "Refused whole" for every write in the
 * command table, on shared and unshared values. The node's memory fails at the first, second, ...
 * nth allocation.
 *
 * Each of them may use the whole overdraft, so the write is complete. If that fails too, replicas
 * still get what was done, or a full sync. Each try runs in a child process, so that all begin with
 * the same keys.
 */
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/app/db/cmd/feeds.h"
#include "tests/unit/runner.h"

#define STEPS_MAX  60000
#define SHARED_MAX 128u

/* They need other nodes. */
#define LEFT_OUT " cluster migrate trimslots "

static struct session_fixture talker;
static struct entry *shared[SHARED_MAX];
static unsigned shared_count;

static struct outcome {
	uint64_t allocations, changes;
	bool may_not_overdraw; /* some allocation would have failed in spite of an overdraft */
} * outcome;

static void *
alloc_in_write(struct allocator *a, size_t size)
{
	outcome->may_not_overdraw |= a->overdraws != OVERDRAW_ALL;
	return limited_alloc(a, size);
}

static void *
resize_in_write(struct allocator *a, void *at, size_t old_size, size_t size)
{
	outcome->may_not_overdraw |= a->overdraws != OVERDRAW_ALL;
	return limited_resize(a, at, old_size, size);
}

static void
share(void *owner, const struct entry *e)
{
	ck_assert(shared_count < SHARED_MAX);
	shared[shared_count++] = keyspace_ref(owner, e);
}

/* Runs the identified call, while its nth allocation fails. With 0 none does. */
static void
run_call(unsigned nth, bool shares)
{
	uint64_t changes = keyspace_counters(primary->keys)->changes;
	if (shares)
		keyspace_slot_visit(primary->keys, key_slot((const uint8_t *)"{t}", 3), share,
				    primary->keys);
	session_fixture_writer(&talker);
	outcome->may_not_overdraw = false;
	talker.memory.calls = 0;
	talker.memory.refuse_in = nth;
	call_execute(primary, &talker.call, &talker.writer);
	talker.memory.refuse_in = 0;
	outcome->allocations = talker.memory.calls;
	outcome->changes = keyspace_counters(primary->keys)->changes - changes;
	ck_assert_msg(!outcome->may_not_overdraw, "%s can end halfway", talker.call.command->name);
	ck_assert(nth > 0 || !primary->feed.failed);
	keyspace_release_some(primary->keys, UINT16_MAX);
	size_t counted = talker.memory.table.used - keyspace_kept(primary->keys);
	while (shared_count > 0)
		keyspace_unref(primary->keys, shared[--shared_count]);
	keyspace_release_some(primary->keys, UINT16_MAX);
	ck_assert_uint_eq(talker.memory.table.used, counted);
	if (!primary->feed.failed)
		apply_feed(primary);
	keyspace_select(primary->keys, 0);
	keyspace_select(replica.server->keys, 0);
}

static void
try_in_child(unsigned nth, bool shares)
{
	char label[64];
	int status;
	snprintf(label, sizeof(label), "%s, allocation %u", talker.call.command->name, nth);
	if (fork() == 0) {
		run_call(nth, shares);
		if (!primary->feed.failed)
			check_same(label);
		_exit(0);
	}
	ck_assert_msg(wait(&status) > 0 && status == 0, "%s", label);
}

/* Returns false if the call changes nothing. */
static bool
try_each_allocation(void)
{
	for (unsigned shares = 0; shares < 2; shares++) {
		try_in_child(0, shares);
		if (outcome->changes == 0)
			return false;
		for (unsigned nth = (unsigned)outcome->allocations; nth > 0; nth--)
			try_in_child(nth, shares);
	}
	return true;
}

static bool done[ACL_ROWS_MAX];

static void
take_step(bool shares)
{
	bool *is_done = &done[talker.call.command - redis_commands().rows];
	*is_done = *is_done || try_each_allocation();
	run_call(0, shares);
}

/* payload takes the place of the last word. */
static void
take_step_of(const char *line, struct span payload)
{
	session_fixture_identify(&talker, line);
	if (payload.at != NULL)
		((struct span *)(uintptr_t)talker.call.argv)[talker.call.argc - 1] = payload;
	take_step(false);
}

static void
take_undrawn_steps(void)
{
	static const char *const lines[] = {"GEORADIUSBYMEMBER {t}z a 9 km STORE {t}near",
					    "XADD {t}x 1-1 f v",
					    "XADD {t}x 2-1 f v",
					    "XADD {t}x 3-1 f v",
					    "XADD {t}x 4-1 f v",
					    "XGROUP CREATE {t}x g 0",
					    "XREADGROUP GROUP g c STREAMS {t}x >",
					    "XCLAIM {t}x g d 0 1-1",
					    "XAUTOCLAIM {t}x g e 0 0",
					    "XNACK {t}x g FAIL IDS 1 2-1",
					    "XIDMPRECORD {t}x p i 1-1",
					    "XACK {t}x g 1-1",
					    "XACKDEL {t}x g IDS 1 2-1",
					    "XDELEX {t}x IDS 1 3-1",
					    "XDEL {t}x 4-1",
					    "XSETID {t}x 9-1",
					    "ZADD {t}lex 0 a 0 b",
					    "ZREMRANGEBYLEX {t}lex - [a",
					    "MOVE {t}a 1",
					    "SWAPDB 0 1",
					    "FLUSHDB",
					    "FLUSHALL"};
	take_step_of("ZADD {t}z 1 a 2 b", (struct span){0});
	struct blob *dump =
		rdb_value_dump(primary->data, keyspace_find(primary->keys, &talker.call.key, 0),
			       &primary->rules, RDB_VERSION_WRITTEN);
	take_step_of("RESTORE {t}a 0 payload", (struct span){dump->bytes, dump->len});
	take_step_of("RESTORE-ASKING {t}b 0 payload", (struct span){dump->bytes, dump->len});
	blob_release(primary->data, dump);
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		take_step_of(lines[i], (struct span){0});
	take_step_of("FUNCTION FLUSH", (struct span){0});
}

static const char *
first_missing(void)
{
	for (unsigned i = 0; i < redis_commands().row_count; i++)
		if (!done[i])
			return redis_commands().rows[i].name;
	return NULL;
}

static void
setup(void)
{
	outcome = mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
		       -1, 0);
	session_fixture_open(&talker, NULL, 0);
	session_fixture_open(&replica, NULL, 0);
	talker.memory.table.alloc = alloc_in_write;
	talker.memory.table.resize = resize_in_write;
	primary = talker.server;
	primary->feed.on = true;
	replica.session.flags |= SESSION_PRIMARY;
	keyspace_keep_expired(replica.server->keys, true);
	server_set_time(replica.server, 0, 0);
	for (unsigned i = 0; i < redis_commands().row_count; i++) {
		char word[64];
		snprintf(word, sizeof(word), " %s ", redis_commands().rows[i].name);
		done[i] = redis_commands().rows[i].effect <= EFFECT_INNER ||
			  strstr(LEFT_OUT, word) != NULL;
	}
}

START_TEST(every_write_survives_the_failure_of_each_allocation)
{
	struct prng prng;
	char line[SESSION_FIXTURE_LINE_MAX];
	prng_seed(&prng, 1);
	setup();
	take_undrawn_steps();
	for (unsigned step = 0; step < STEPS_MAX && first_missing() != NULL; step++) {
		server_set_time(primary, primary->unix_ms + prng_below(&prng, 20), step);
		do
			random_line(line, &prng);
		while (strncmp(line, "FLUSH", 5) == 0);
		session_fixture_identify(&talker, line);
		take_step(step % 2 == 0);
	}
	ck_assert_msg(first_missing() == NULL, "%s has never changed a key", first_missing());
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

int
main(void)
{
	return RUN_CASES("allocations", every_write_survives_the_failure_of_each_allocation);
}
