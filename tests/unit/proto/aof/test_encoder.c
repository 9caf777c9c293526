/* tests/unit/proto/aof/test_encoder.c - what a file gets of a stream, and the position at its end.
 * tests/fuzz/fuzz_aof_incr.c checks the position at every place where a file can be cut off. */
#include "proto/aof/encoder.h"
#include "tests/unit/runner.h"

#define ID        "154f18f2c8fbc7356d78d04f820162fc073045f2"
#define OTHER_ID  "9a915f411460f54043850c1ec02b4fceb6e5263a"
#define DEL       "*2\r\n$3\r\ndel\r\n$1\r\nk\r\n"                   /* 20 bytes */
#define PING      "*1\r\n$4\r\nPING\r\n"                             /* 14 bytes */
#define RECORD    "*2\r\n$4\r\nPING\r\n$51\r\nsync 12 50 " ID "\r\n" /* 72 bytes */
#define MULTI     "*1\r\n$5\r\nMULTI\r\n"
#define EXEC      "*1\r\n$4\r\nEXEC\r\n"
#define SELECT(n) "*2\r\n$6\r\nSELECT\r\n$1\r\n" #n "\r\n" /* 23 bytes */
#define MARK(n)   "#REPL:" ID ":" #n "\r\n"

static void
expect_batch(struct aof_encoder *e, const char *stream, uint64_t now_s, const char *file)
{
	char text[4096];
	struct aof_output out = {.at = (uint8_t *)text, .size = sizeof(text) - 1};
	struct span in = span_of(stream);
	ck_assert(aof_encode(e, &in, &out, now_s));
	ck_assert_uint_eq(in.len, 0);
	aof_encode_end(e, &out);
	text[out.len] = '\0';
	ck_assert_str_eq(text, file);
}

static struct aof_position
position_after(const char *file)
{
	struct aof_position position = {0};
	struct aof_scanner scanner = {0};
	for (struct span in = span_of(file), from = in; in.len > 0; from = in) {
		enum aof_item item = aof_scan(&scanner, &in);
		ck_assert_int_gt(item, AOF_BAD);
		aof_position_follow(&position, item, (struct span){from.at, from.len - in.len});
	}
	return position;
}

START_TEST(without_a_history_the_file_is_what_redis_writes)
{
	struct aof_encoder e;
	aof_encoder_init(&e, &(struct aof_position){0}, 3);
	expect_batch(&e, PING, 0, "");
	expect_batch(&e, DEL PING "\n" DEL, 0, SELECT(3) DEL DEL);
	expect_batch(&e, SELECT(5) DEL, 0, SELECT(5) DEL);
	aof_encoder_next_file(&e);
	expect_batch(&e, MULTI DEL EXEC, 0, SELECT(5) MULTI DEL EXEC);
	aof_encoder_next_file(&e);
	expect_batch(&e, SELECT(1) DEL, 0, SELECT(1) DEL);
}
END_TEST

START_TEST(a_time_stamp_comes_once_a_second_and_outside_transactions)
{
	struct aof_encoder e;
	aof_encoder_init(&e, &(struct aof_position){0}, 0);
	expect_batch(&e, DEL DEL, 7, "#TS:7\r\n" SELECT(0) DEL DEL);
	expect_batch(&e, MULTI, 7, MULTI);
	expect_batch(&e, DEL EXEC DEL, 8, DEL EXEC "#TS:8\r\n" DEL);
	expect_batch(&e, PING, 9, "");
}
END_TEST

START_TEST(marks_come_only_where_counting_would_be_wrong)
{
	struct aof_position position = {.offset = 100};
	struct aof_encoder e;
	memcpy(position.id, ID, AOF_ID_LEN);
	aof_encoder_init(&e, &position, 2);
	expect_batch(&e, "", 0, SELECT(2) MARK(100));
	expect_batch(&e, DEL DEL, 0, DEL DEL);
	expect_batch(&e, PING PING DEL PING, 0, MARK(168) DEL MARK(202));
	expect_batch(&e, SELECT(1) DEL SELECT(0), 0, SELECT(1) DEL SELECT(0) MARK(268));
	aof_encoder_set_id(&e, OTHER_ID);
	expect_batch(&e, DEL, 0, "#REPL:" OTHER_ID ":268\r\n" DEL);
}
END_TEST

START_TEST(no_mark_stands_inside_a_transaction)
{
	struct aof_position position = {.offset = 100};
	struct aof_encoder e;
	memcpy(position.id, ID, AOF_ID_LEN);
	aof_encoder_init(&e, &position, 2);
	expect_batch(&e, MULTI DEL PING DEL EXEC, 0,
		     SELECT(2) MARK(100) MULTI DEL SELECT(2) DEL EXEC MARK(183));
	expect_batch(&e, MULTI DEL PING, 0, MULTI DEL);
	expect_batch(&e, EXEC MULTI SELECT(1), 0, SELECT(2) EXEC MARK(246) MULTI SELECT(1));
	expect_batch(&e, EXEC, 0, EXEC MARK(298));
	aof_encoder_init(&e, &(struct aof_position){0}, 0);
	expect_batch(&e, MULTI DEL PING DEL EXEC, 0, SELECT(0) MULTI DEL DEL EXEC);
}
END_TEST

START_TEST(marks_have_the_epoch_of_the_last_record)
{
	struct aof_position position = {.offset = 100, .epoch = 7};
	struct aof_encoder e;
	memcpy(position.id, ID, AOF_ID_LEN);
	aof_encoder_init(&e, &position, 0);
	expect_batch(&e, DEL RECORD DEL, 0,
		     SELECT(0) "#REPL:" ID ":100:7\r\n" DEL "#REPL:" ID ":192:12\r\n" DEL);
	expect_batch(&e, "*2\r\n$4\r\nPING\r\n$6\r\nsink 9\r\n", 0, "#REPL:" ID ":238:12\r\n");
	expect_batch(&e, "*2\r\n$4\r\nPING\r\n$17\r\nshard 50 2,13,0,*\r\n", 0,
		     "#REPL:" ID ":276:13\r\n");
	position = position_after("#REPL:" ID ":192:12\r\n" DEL);
	ck_assert(position.offset == 212 && position.epoch == 12);
	ck_assert_uint_eq(position_after("#REPL:" ID ":192:12\r\n" MARK(192)).epoch, 0);
	ck_assert_int_eq(position_after("#REPL:" ID ":192:-1\r\n").id[0], 0);
}
END_TEST

START_TEST(a_record_may_come_byte_by_byte)
{
	uint8_t text[AOF_ROOM_MIN];
	struct aof_output out = {.at = text, .size = sizeof(text)};
	struct span in = {SPAN(RECORD).at, 0};
	struct aof_encoder e;
	aof_encoder_init(&e, &(struct aof_position){.epoch = 7}, 0);
	for (size_t i = 0; i < SPAN(RECORD).len; i++) {
		ck_assert_uint_eq(e.position.epoch, 7);
		in.len++;
		ck_assert(aof_encode(&e, &in, &out, 0));
	}
	ck_assert_uint_eq(e.position.epoch, 12);
}
END_TEST

START_TEST(commands_of_another_server_have_no_position)
{
	struct aof_position position = position_after(SELECT(0) MARK(100) DEL "#TS:5\r\n" DEL);
	ck_assert_mem_eq(position.id, ID, AOF_ID_LEN);
	ck_assert_uint_eq(position.offset, 140);
	ck_assert_int_eq(position_after(MARK(100) DEL SELECT(0) DEL).id[0], 0);
	ck_assert_int_eq(position_after(MARK(100) "#REPL:" ID ":x\r\n").id[0], 0);
	ck_assert_int_eq(position_after(MARK(100) "#REPL:\r\n").id[0], 0);
}
END_TEST

START_TEST(an_inline_command_is_not_written)
{
	uint8_t text[AOF_ROOM_MIN];
	struct aof_output out = {.at = text, .size = sizeof(text)};
	struct span in = SPAN("SET k v\r\n");
	struct aof_encoder e;
	aof_encoder_init(&e, &(struct aof_position){0}, 0);
	ck_assert(!aof_encode(&e, &in, &out, 0));
	ck_assert_uint_eq(out.len, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"aof_encoder", without_a_history_the_file_is_what_redis_writes,
		a_time_stamp_comes_once_a_second_and_outside_transactions,
		marks_come_only_where_counting_would_be_wrong, no_mark_stands_inside_a_transaction,
		marks_have_the_epoch_of_the_last_record, a_record_may_come_byte_by_byte,
		commands_of_another_server_have_no_position, an_inline_command_is_not_written);
}
