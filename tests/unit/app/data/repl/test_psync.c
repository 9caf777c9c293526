/* tests/unit/app/data/repl/test_psync.c - who can go on, and who needs a whole sync. Expectations:
 * masterTryPartialResynchronization() of redis-server, which answers likewise. */
#include "app/data/repl/primary/psync.h"

#include <string.h>

#include "app/data/repl/repl.h"
#include "tests/unit/runner.h"

#define SEGMENT  4096u
#define SEGMENTS 40u
#define WRITTEN  1000u /* bytes of the old history; as many of the new one */
#define OLD_ID   "1111111111111111111111111111111111111111"
#define NEW_ID   "2222222222222222222222222222222222222222"

static alignas(64) uint8_t memory[SEGMENTS * SEGMENT];
static struct repl repl;

/* A replica that took over after the old history's byte 1000, and wrote 1000 more. */
static void
begin(void)
{
	static const uint8_t bytes[2 * WRITTEN];
	memset(&repl, 0, sizeof(repl));
	stream_init(
		&repl.stream,
		&(struct stream_memory){.own = memory, .own_count = SEGMENTS, .segment = SEGMENT},
		SEGMENT);
	stream_append(&repl.stream, 1, (struct span){bytes, sizeof(bytes)});
	memcpy(repl.id, NEW_ID, sizeof(NEW_ID));
	memcpy(repl.id2, OLD_ID, sizeof(OLD_ID));
	repl.second_offset = WRITTEN + 1;
	repl.backlog = true;
}

static enum psync_answer
ask(const char *id, int64_t offset)
{
	return psync_answer(&repl, (struct span){(const uint8_t *)id, strlen(id)}, offset, 0);
}

START_TEST(our_history_goes_on_from_any_byte_that_is_held)
{
	begin();
	ck_assert_int_eq(ask(NEW_ID, 1), PSYNC_CONTINUES);
	ck_assert_int_eq(ask(NEW_ID, 2 * WRITTEN + 1), PSYNC_CONTINUES);
	ck_assert_int_eq(ask(NEW_ID, 2 * WRITTEN + 2), PSYNC_NO_BACKLOG);
	repl.backlog = false;
	ck_assert_int_eq(ask(NEW_ID, 1), PSYNC_NO_BACKLOG);
}
END_TEST

START_TEST(with_sync_replication_earlier_histories_go_on_too)
{
	static const char earlier[] = "0000000000000000000000000000000000000001";
	begin();
	aof_lineage_add(&repl.lineage, earlier, WRITTEN / 2);
	ck_assert_int_eq(ask(earlier, 1), PSYNC_OTHER_HISTORY);
	repl.sync_repl.on = true;
	ck_assert_int_eq(ask(earlier, WRITTEN / 2 + 1), PSYNC_CONTINUES);
	ck_assert_int_eq(ask(earlier, WRITTEN / 2 + 2), PSYNC_BEYOND_SECOND);
}
END_TEST

START_TEST(the_history_before_goes_on_up_to_the_takeover)
{
	begin();
	ck_assert_int_eq(ask(OLD_ID, WRITTEN), PSYNC_CONTINUES);
	ck_assert_int_eq(ask(OLD_ID, WRITTEN + 1), PSYNC_CONTINUES);
	ck_assert_int_eq(ask(OLD_ID, WRITTEN + 2), PSYNC_BEYOND_SECOND);
	repl.second_offset = 0;
	ck_assert_int_eq(ask(OLD_ID, 1), PSYNC_OTHER_HISTORY);
}
END_TEST

START_TEST(others_begin_anew)
{
	begin();
	ck_assert_int_eq(ask("", -1), PSYNC_ANEW);
	ck_assert_int_eq(ask("?", -1), PSYNC_ANEW);
	ck_assert_int_eq(ask("3333333333333333333333333333333333333333", 5), PSYNC_OTHER_HISTORY);
}
END_TEST

START_TEST(a_replica_goes_on_only_behind_the_last_transaction_that_it_would_discard)
{
	const unsigned streams = 1u << NEWER_STREAMS;
	begin();
	stream_mark(&repl.stream, NEWER_FIELD_TIMES, WRITTEN);
	stream_mark(&repl.stream, NEWER_FIELD_TIMES, 1);
	ck_assert_int_eq(psync_answer(&repl, SPAN(NEW_ID), WRITTEN, NEWER_ALL),
			 PSYNC_NEWER_COMMANDS);
	ck_assert_int_eq(psync_answer(&repl, SPAN(NEW_ID), WRITTEN + 1, NEWER_ALL),
			 PSYNC_CONTINUES);
	ck_assert_int_eq(psync_answer(&repl, SPAN(NEW_ID), 1, streams), PSYNC_CONTINUES);
	stream_restart(&repl.stream, 0);
	ck_assert_int_eq(psync_answer(&repl, SPAN(NEW_ID), 1, NEWER_ALL), PSYNC_CONTINUES);
}
END_TEST

int
main(void)
{
	return RUN_CASES("psync", our_history_goes_on_from_any_byte_that_is_held,
			 with_sync_replication_earlier_histories_go_on_too,
			 the_history_before_goes_on_up_to_the_takeover, others_begin_anew,
			 a_replica_goes_on_only_behind_the_last_transaction_that_it_would_discard);
}
