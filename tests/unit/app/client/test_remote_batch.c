/* tests/unit/app/client/test_remote_batch.c - commands arrive as they were packed, and replies are
 * the same bytes as into one buffer, whether they stay in the batch or detach their remote call. */
#include "app/client/remote_batch.h"

#include <string.h>

#include "app/cmd/command_row.h"
#include "proto/base/prng.h"
#include "tests/unit/app/store/limited.h"
#include "tests/unit/runner.h"

#define FLAT_MAX ((size_t)1 << 18)
#define BULK_MAX 40000
#define SEEDS    300

static struct limited home, server; /* memory of the two lcores */
static struct remote_call_pool pool = {.allocator = &home.table};
static struct remote_batch batch;
static uint8_t bytes[BULK_MAX], flat[FLAT_MAX], found[FLAT_MAX];
static struct span words[REMOTE_CALL_ARGS_MAX + 1];
static int references;

static const struct command *
row(const char *name)
{
	unsigned i = 0;
	while (strcmp(command_table[i].name, name) != 0)
		i++;
	return &command_table[i];
}

static struct remote_call *
remote_call(const char *name, uint32_t calls, uint32_t argc)
{
	struct remote_call *p = remote_call_create(&pool, argc);
	p->writer.failed = false;
	p->session = (struct session){.flags = SESSION_AUTHENTICATED, .protocol = 2};
	for (uint32_t i = 0; i < calls; i++) {
		for (uint32_t n = 0; n < argc; n++)
			words[n] = (struct span){bytes + i, n};
		struct call call = {
			.argv = words,
			.argc = argc,
			.route = ROUTE_MEMBER,
			.admitted = true,
			.command = row(name),
			.key = {.at = bytes + i, .len = 1, .slot = 7, .hash = i}
                };
		ck_assert(remote_call_add(p, &call));
	}
	return p;
}

static void
begin(void)
{
	limited_init(&home);
	limited_init(&server);
	remote_batch_init(&batch, 1);
}

static void
end(void)
{
	for (unsigned i = 0; i < batch.used.remote_calls; i++) {
		struct remote_call *p = batch.remote_calls[i].remote_call;
		struct remote_part *part;
		while ((part = p->parts.first) != NULL) {
			p->parts.first = part->next;
			remote_part_free(part);
		}
		remote_call_free(&pool, p);
	}
	remote_call_pool_trim(&pool);
	ck_assert_uint_eq(home.table.used + server.table.used, 0);
	ck_assert_int_eq(references, 0);
}

static bool
takes(const char *name, uint32_t argc, uint32_t flags)
{
	struct remote_call *p = remote_call(name, 1, argc);
	p->session.flags |= flags;
	bool taken = remote_batch_takes(p);
	remote_call_free(&pool, p);
	return taken;
}

START_TEST(only_commands_that_leave_the_session_alone_are_taken)
{
	begin();
	ck_assert(takes("get", 2, 0) && takes("set", 3, SESSION_READONLY | SESSION_NO_TOUCH));
	ck_assert(!takes("watch", 2, 0) && !takes("spublish", 3, 0) && !takes("eval_ro", 4, 0));
	ck_assert(!takes("get", 2, SESSION_ASKING) && !takes("get", 2, SESSION_REPLY_SKIP_NEXT));
	ck_assert(takes("rpush", REMOTE_CALL_ARGS_MAX, 0));
	ck_assert(!takes("rpush", REMOTE_CALL_ARGS_MAX + 1, 0));
	end();
}
END_TEST

static void
expect_no_room(void)
{
	struct remote_call *p = remote_call("get", 1, 1);
	union remote_batch_extent before = batch.used;
	ck_assert(!remote_batch_add(&batch, p));
	ck_assert_uint_eq(batch.used.word, before.word);
	remote_call_free(&pool, p);
}

START_TEST(a_batch_ends_at_its_limits_of_commands_and_arguments)
{
	begin();
	for (unsigned i = 0; i < REMOTE_BATCH_CALLS_MAX; i++)
		ck_assert(remote_batch_add(&batch, remote_call("get", 1, 2)));
	expect_no_room();
	end();
	begin();
	for (unsigned i = 0; i < REMOTE_BATCH_ARGS_MAX / REMOTE_CALL_ARGS_MAX; i++)
		ck_assert(remote_batch_add(&batch, remote_call("rpush", 1, REMOTE_CALL_ARGS_MAX)));
	expect_no_room();
	end();
}
END_TEST

START_TEST(commands_arrive_as_they_were_packed)
{
	struct session session = {0};
	struct call calls[CALL_GROUP_MAX];
	begin();
	struct remote_call *p = remote_call("hset", 5, 4);
	p->session.protocol = 3;
	ck_assert(remote_batch_add(&batch, remote_call("get", 3, 2)) &&
		  remote_batch_add(&batch, p));
	remote_batch_unpack(&batch, 1, 6, &session, calls);
	ck_assert(session.flags == p->session.flags && session.protocol == 3);
	ck_assert_ptr_eq(session_origin(&session), &p->session);
	for (unsigned i = 0; i < p->count; i++) {
		ck_assert(calls[i].command == row("hset") && calls[i].session == &session);
		ck_assert(calls[i].argc == 4 && calls[i].member == 6 && calls[i].admitted);
		ck_assert(calls[i].key.at == bytes + i && calls[i].key.hash == i);
		ck_assert_mem_eq(calls[i].argv, p->calls[i].argv, 4 * sizeof(struct span));
	}
	end();
}
END_TEST

/* ---- replies ---- */

static void
release(void *owner, void *object)
{
	(void)owner, (void)object;
	references--;
}

static void
write_reply(struct resp_writer *w, uint64_t seed)
{
	struct prng prng;
	prng_seed(&prng, seed);
	uint64_t kind = prng_below(&prng, 20);
	struct span text = {bytes, prng_below(&prng, kind < 2 ? BULK_MAX : kind < 8 ? 1400 : 80)};
	resp_array(w, 2);
	if (kind == 0) {
		references++;
		resp_bulk_reference(w, text, release, NULL, NULL);
	} else {
		resp_bulk(w, text);
	}
	resp_integer(w, (int64_t)seed);
}

static void
expect_replies(const struct remote_call *p, uint64_t seed)
{
	static const struct resp_sink no_sink = {NULL, NULL};
	struct resp_writer w = {
		.at = flat, .end = flat + FLAT_MAX, .sink = &no_sink, .protocol = 2};
	size_t len = p->inline_len;
	memcpy(found, p->bytes, len);
	for (const struct remote_part *part = p->parts.first; part != NULL; part = part->next) {
		memcpy(found + len, part->bytes.at, part->bytes.len);
		len += part->bytes.len;
	}
	for (uint32_t n = 0; n < p->count; n++) {
		write_reply(&w, seed + n);
		ck_assert_uint_eq(p->reply_ends[n], (size_t)(w.at - flat));
	}
	ck_assert(len == (size_t)(w.at - flat) && memcmp(found, flat, len) == 0);
}

/* Returns whether the remote call was detached. */
static bool
serve(unsigned i, uint64_t seed)
{
	struct batch_writer w = {.batch = &batch, .lcore = 2, .allocator = &server.table};
	batch_writer_open(&w, i);
	for (uint32_t n = 0; n < batch.remote_calls[i].call_count && !w.writer.failed; n++) {
		write_reply(&w.writer, seed + n);
		batch_writer_end_reply(&w);
	}
	struct remote_call *detached = batch_writer_close(&w);
	ck_assert(detached == NULL || detached->writer.failed == w.writer.failed);
	ck_assert(detached != NULL || !w.writer.failed);
	return detached != NULL;
}

START_TEST(replies_are_the_same_bytes_in_the_batch_and_beside_it)
{
	struct remote_call *answered[REMOTE_BATCH_CALLS_MAX];
	unsigned all = 0, all_detached = 0, failed = 0;
	for (size_t i = 0; i < BULK_MAX; i++)
		bytes[i] = (uint8_t)(i * 131 >> 3);
	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		uint32_t calls = 1 + seed % 4, count = REMOTE_BATCH_CALLS_MAX / calls, detached = 0;
		begin();
		for (unsigned i = 0; i < count; i++)
			ck_assert(remote_batch_add(&batch, remote_call("get", calls, 2)));
		if (seed % 5 == 0)
			server.refuse_in = 1 + seed % 3;
		for (unsigned i = 0; i < count; i++)
			detached += serve(i, seed * 1000 + i * calls);
		ck_assert_uint_eq(remote_batch_get_replies(&batch, 9, answered), count - detached);
		for (unsigned i = 0; i < count; i++) {
			const struct remote_call *p = batch.remote_calls[i].remote_call;
			failed += p->writer.failed;
			if (!p->writer.failed)
				expect_replies(p, seed * 1000 + i * calls);
		}
		all += count;
		all_detached += detached;
		end();
	}
	ck_assert(failed > 0 && all_detached > all / 10 && all_detached < all / 2);
}
END_TEST

static bool
serve_bytes(unsigned i, size_t len)
{
	struct batch_writer w = {.batch = &batch, .lcore = 2, .allocator = &server.table};
	batch_writer_open(&w, i);
	resp_raw(&w.writer, (struct span){bytes, len});
	batch_writer_end_reply(&w);
	return batch_writer_close(&w) == NULL;
}

START_TEST(replies_beyond_their_room_detach_the_remote_call)
{
	unsigned i = 0;
	begin();
	while (batch.used.calls < REMOTE_BATCH_CALLS_MAX)
		ck_assert(remote_batch_add(&batch, remote_call("get", 1, 2)));
	ck_assert(!serve_bytes(i++, REMOTE_CALL_INLINE + 1));
	for (size_t left = REMOTE_BATCH_BYTES, len; left > 0; left -= len) {
		len = left < REMOTE_CALL_INLINE ? left : REMOTE_CALL_INLINE;
		ck_assert(serve_bytes(i++, len));
	}
	ck_assert(!serve_bytes(i, 1));
	ck_assert_uint_eq(batch.detached, 1u | 1u << i);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("remote_batch", only_commands_that_leave_the_session_alone_are_taken,
			 a_batch_ends_at_its_limits_of_commands_and_arguments,
			 commands_arrive_as_they_were_packed,
			 replies_are_the_same_bytes_in_the_batch_and_beside_it,
			 replies_beyond_their_room_detach_the_remote_call);
}
