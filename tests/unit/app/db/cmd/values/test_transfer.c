/* tests/unit/app/db/cmd/values/test_transfer.c - the rules of transfer.h, between two servers
 * without a network, whatever the room to write in and the cuts of the answers. The target is a
 * real one: what it holds afterwards is what was moved. */
#include "app/db/cmd/values/transfer.h"

#include "proto/resp/parser.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define KEYS      4
#define BYTES_MAX ((size_t)1 << 20)
#define LONG      ((size_t)40000) /* more than TRANSFER_WHOLE_MAX */
#define ARGS_MAX  8

static struct server_fixture *source, *target;
static struct span names[KEYS];
static uint8_t bytes[BYTES_MAX]; /* what was sent */
static size_t sent;
static char answers[4096];
static size_t answered;

static void
setup(void)
{
	static const char *const texts[KEYS] = {"a", "b", "absent", "long"};
	static char value[LONG];
	source = server_fixture_open(1);
	target = server_fixture_open(1);
	for (unsigned i = 0; i < KEYS; i++)
		names[i] = (struct span){(const uint8_t *)texts[i], strlen(texts[i])};
	say(source, "SET a 12345");
	say(source, "SET b value PX 5000");
	for (size_t i = 0; i < LONG; i++)
		value[i] = (char)(i * 7919 >> 3);
	struct span set[3] = {SPAN("SET"), SPAN("long"), {(const uint8_t *)value, LONG}};
	say_words(source, set, 3);
	source->group.servers[0]->feed.on = true;
	sent = answered = 0;
}

static void
teardown(void)
{
	feed_free(source->group.servers[0]);
	server_fixture_close(source);
	server_fixture_close(target);
}

static struct transfer_order
order_of_all(void)
{
	return (struct transfer_order){
		.host = SPAN("h"), .port = SPAN("1"), .keys = names, .count = KEYS};
}

static struct transfer *
create(const struct transfer_order *order)
{
	struct transfer *t = transfer_create(source->group.servers[0], order);
	ck_assert_ptr_nonnull(t);
	return t;
}

/* Returns a transfer whose connection has the database already. */
static struct transfer *
create_selected(const struct transfer_order *order)
{
	struct transfer *t = create(order);
	transfer_begin(t, order->db);
	return t;
}

static void
write_all(struct transfer *t, size_t room)
{
	size_t n;
	while ((n = transfer_write(t, bytes + sent, room)) > 0) {
		ck_assert_uint_le(n, room);
		sent += n;
		ck_assert_uint_lt(sent, BYTES_MAX - room);
	}
	ck_assert(transfer_is_sent(t));
}

/* The target runs what was sent; its answers are kept. */
static void
run_target(void)
{
	struct resp_parser parser = {0};
	struct resp_limits limits = {.bulk_max = BYTES_MAX};
	size_t at = 0;
	while (at < sent) {
		struct span argv[ARGS_MAX];
		struct resp_command command;
		ck_assert_int_eq(resp_parse(&parser, &limits, bytes + at, sent - at, argv, ARGS_MAX,
					    &command),
				 RESP_OK);
		say_words(target, argv, command.argc);
		ck_assert_uint_lt(answered + target->reply_len, sizeof(answers));
		memcpy(answers + answered, target->reply, target->reply_len);
		answered += target->reply_len;
		answers[answered] = '\0';
		at += command.size;
	}
}

static bool
read_answers(struct transfer *t, const char *from, size_t cut)
{
	size_t len = strlen(from);
	for (size_t i = 0; i < len; i += cut) {
		size_t n = len - i < cut ? len - i : cut;
		if (!transfer_read(t, (struct span){(const uint8_t *)from + i, n}))
			return false;
	}
	return true;
}

/* The reply, as it would be sent, and the end of the transfer. */
static const char *
finish(struct transfer *t, enum transfer_end end)
{
	static const struct resp_sink sink = {server_fixture_room, NULL};
	struct server_fixture_writer out = {.w = {.sink = &sink, .protocol = 2},
					    .server_fixture = source};
	source->reply_len = 0;
	transfer_finish(t, end, &out.w);
	server_fixture_room(&out.w, 0);
	source->reply[source->reply_len] = '\0';
	transfer_free(t);
	return source->reply;
}

static const char *
fed(void)
{
	static char text[512];
	struct span feed = feed_take(source->group.servers[0]);
	ck_assert_uint_lt(feed.len, sizeof(text));
	if (feed.len > 0)
		memcpy(text, feed.at, feed.len);
	text[feed.len] = '\0';
	return text;
}

START_TEST(all_keys_move_whatever_the_room_and_the_cuts)
{
	static const size_t rooms[] = {1, 2, 7, 64, 511, 65536};
	for (size_t r = 0; r < sizeof(rooms) / sizeof(rooms[0]); r++) {
		setup();
		struct transfer_order order = order_of_all();
		struct transfer *t = create(&order);
		ck_assert_uint_eq(transfer_found(t), 3);
		write_all(t, rooms[r]);
		run_target();
		ck_assert(read_answers(t, answers, rooms[r])); /* SELECT */
		ck_assert(!transfer_is_sent(t) && !transfer_is_answered(t));
		sent = answered = 0;
		write_all(t, rooms[r]);
		run_target();
		ck_assert(!transfer_is_answered(t));
		ck_assert(read_answers(t, answers, rooms[r]));
		ck_assert(transfer_is_answered(t));
		ck_assert_str_eq(say(source, "EXISTS a b long"), ":3\r\n");
		ck_assert(transfer_settle(t, 3));
		ck_assert_str_eq(finish(t, transfer_result(t)), "+OK\r\n");
		ck_assert_str_eq(say(source, "DBSIZE"), ":0\r\n");
		ck_assert_str_eq(say(target, "DBSIZE"), ":3\r\n");
		ck_assert_str_eq(say(target, "GET a"), "$5\r\n12345\r\n");
		ck_assert_str_eq(say(target, "PTTL b"), ":5000\r\n");
		ck_assert_str_eq(say(target, "PTTL a"), ":-1\r\n");
		ck_assert_str_eq(say(target, "STRLEN long"), ":40000\r\n");
		ck_assert_str_eq(fed(),
				 "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n*2\r\n$3\r\nDEL\r\n$1\r\nb\r\n"
				 "*2\r\n$3\r\nDEL\r\n$4\r\nlong\r\n");
		teardown();
	}
}
END_TEST

/* transfer.h "Greeting first" */
START_TEST(no_key_is_sent_before_the_greeting_is_accepted)
{
	static const char greeting[] =
		"*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$6\r\nsecret\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n";
	static const char restore[] = "*5\r\n$7\r\nRESTORE\r\n$1\r\na\r\n$1\r\n0\r\n$14\r\n";
	static const char *const words[] = {"+OK\r\n", "-ERR no\r\n"};
	for (unsigned refuses = 0; refuses < 4; refuses++) { /* bit 0: AUTH; bit 1: SELECT */
		setup();
		struct transfer_order order = order_of_all();
		order.user = SPAN("me");
		order.password = SPAN("secret");
		order.replace = true;
		order.db = 3;
		order.count = 1;
		struct transfer *t = create(&order);
		for (unsigned i = 0; i < 2; i++) {
			write_all(t, 512);
			ck_assert_uint_eq(sent, sizeof(greeting) - 1);
			ck_assert_mem_eq(bytes, greeting, sent);
			ck_assert(!transfer_is_answered(t));
			ck_assert(read_answers(t, words[refuses >> i & 1], 3));
		}
		sent = 0;
		write_all(t, 512);
		ck_assert_int_eq(sent == 0, refuses != 0);
		if (!refuses) {
			ck_assert_mem_eq(bytes, restore, sizeof(restore) - 1);
			ck_assert_mem_eq(bytes + sent - 13, "$7\r\nREPLACE\r\n", 13);
			ck_assert(read_answers(t, "+OK\r\n", 3));
		}
		ck_assert(transfer_is_answered(t) && transfer_settle(t, 1));
		ck_assert_str_eq(finish(t, transfer_result(t)),
				 refuses ? "-ERR Target instance replied with error: ERR no\r\n"
					 : "+OK\r\n");
		ck_assert_str_eq(say(source, "EXISTS a"), refuses ? ":1\r\n" : ":0\r\n");
		ck_assert_int_eq(fed()[0] == '\0', refuses != 0);
		teardown();
	}
}
END_TEST

START_TEST(a_connection_that_has_the_database_is_not_asked_to_select)
{
	setup();
	struct transfer_order order = order_of_all();
	order.password = SPAN("secret");
	order.count = 1;
	struct transfer *t = create(&order);
	transfer_begin(t, 0);
	write_all(t, 512);
	ck_assert(!transfer_has_answers(t) && read_answers(t, "+OK\r\n", 10));
	write_all(t, 512);
	static const char begin[] = "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n*4\r\n$7\r\nRESTORE\r\n";
	ck_assert_int_eq(memcmp(bytes, begin, sizeof(begin) - 1), 0);
	ck_assert(read_answers(t, "+OK\r\n", 10));
	ck_assert(transfer_is_answered(t) && transfer_has_answers(t));
	transfer_free(t);
	teardown();
}
END_TEST

/* One by one, so a break loses nothing (transfer.h "Delete after the ACK"). */
START_TEST(only_what_was_acknowledged_is_deleted)
{
	setup();
	struct transfer_order order = order_of_all();
	struct transfer *t = create_selected(&order);
	write_all(t, 512);
	ck_assert(read_answers(t, "+OK\r\n-BUSYKEY there\r\n+O", 4));
	ck_assert(!transfer_is_answered(t));
	ck_assert(transfer_settle(t, 8));
	ck_assert_str_eq(say(source, "EXISTS a"), ":0\r\n");
	ck_assert_str_eq(say(source, "EXISTS b long"), ":2\r\n");
	/* What the target said outlives what broke then. */
	ck_assert_str_eq(finish(t, TRANSFER_NOT_ANSWERED),
			 "-ERR Target instance replied with error: BUSYKEY there\r\n");
	ck_assert_str_eq(say(source, "SET b free"), "+OK\r\n");
	teardown();
}
END_TEST

START_TEST(deleting_is_done_in_shares_and_not_at_all_with_copy)
{
	for (unsigned copy = 0; copy < 2; copy++) {
		setup();
		struct transfer_order order = order_of_all();
		order.copy = copy;
		struct transfer *t = create_selected(&order);
		write_all(t, 512);
		ck_assert(read_answers(t, "+OK\r\n+OK\r\n+OK\r\n", 20));
		ck_assert(!transfer_settle(t, 0));
		ck_assert_str_eq(say(source, "DBSIZE"), ":3\r\n");
		ck_assert(!transfer_settle(t, 2));
		ck_assert_str_eq(say(source, "DBSIZE"), copy ? ":3\r\n" : ":1\r\n");
		ck_assert(transfer_settle(t, 2));
		ck_assert_str_eq(finish(t, TRANSFER_MOVED), "+OK\r\n");
		ck_assert_str_eq(say(source, "DBSIZE"), copy ? ":3\r\n" : ":0\r\n");
		teardown();
	}
}
END_TEST

START_TEST(a_new_connection_is_told_again_what_the_old_one_did_not_answer)
{
	setup();
	struct transfer_order order = order_of_all();
	struct transfer *t = create(&order);
	/* Broken at every point: what is sent then is whole. */
	for (size_t first = 1; first < LONG + 400; first += first < 300 ? 1 : 997) {
		uint8_t half[LONG + 1000];
		transfer_begin(t, 0);
		ck_assert_uint_gt(transfer_write(t, half, first), 0);
	}
	transfer_begin(t, TRANSFER_DB_UNKNOWN);
	write_all(t, 512);
	ck_assert(read_answers(t, "+OK\r\n", 100)); /* SELECT */
	sent = 0;
	write_all(t, 512);
	run_target();
	ck_assert(read_answers(t, answers, 100));
	ck_assert(transfer_is_answered(t) && transfer_settle(t, 9));
	ck_assert_str_eq(finish(t, transfer_result(t)), "+OK\r\n");
	ck_assert_str_eq(say(target, "DBSIZE"), ":3\r\n");
	teardown();
}
END_TEST

/* transfer.h "Keys deleted meanwhile" */
START_TEST(keys_that_go_by_themselves_are_passed_over)
{
	setup();
	struct transfer_order order = order_of_all();
	struct transfer *t = create_selected(&order);
	uint8_t some[37]; /* a part of a */
	size_t n = transfer_write(t, some, sizeof(some));
	memcpy(bytes, some, n);
	sent = n;
	source->unix_ms += 5000; /* b is over */
	say(source, "PING");
	keyspace_clear(source->group.servers[0]->keys);
	write_all(t, 512);
	run_target();
	ck_assert_str_eq(answers, "+OK\r\n"); /* a */
	ck_assert(read_answers(t, answers, 100));
	ck_assert(transfer_is_answered(t) && transfer_settle(t, 9));
	ck_assert_str_eq(finish(t, transfer_result(t)), "+OK\r\n");
	ck_assert_str_eq(fed(), ""); /* nothing was there to be deleted */
	teardown();
}
END_TEST

START_TEST(a_long_value_that_is_deleted_while_it_is_sent_arrives_whole)
{
	setup();
	struct transfer_order order = order_of_all();
	order.keys = &names[3];
	order.count = 1;
	struct transfer *t = create_selected(&order);
	sent = transfer_write(t, bytes, 1000);
	keyspace_clear(source->group.servers[0]->keys);
	write_all(t, 512);
	run_target();
	ck_assert_str_eq(say(target, "STRLEN long"), ":40000\r\n");
	transfer_free(t);
	teardown();
	/* And one that is given up halfway gives its memory back: teardown() counts. */
	setup();
	t = create_selected(&order);
	transfer_write(t, bytes, 1000);
	transfer_free(t);
	teardown();
}
END_TEST

START_TEST(what_is_no_answer_ends_the_transfer)
{
	static const char *const wrong[] = {":1\r\n", "$2\r\nOK\r\n",
					    "OK\r\n", "*0\r\n",
					    "_\r\n",  "+OK\r\n+OK\r\n+OK\r\n+OK\r\n"};
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		setup();
		struct transfer_order order = order_of_all();
		struct transfer *t = create_selected(&order);
		write_all(t, 512);
		ck_assert(!read_answers(t, wrong[i], 100));
		transfer_free(t);
		teardown();
	}
}
END_TEST

START_TEST(each_end_has_its_reply_and_is_counted)
{
	static const char *const replies[TRANSFER_END_COUNT] = {
		[TRANSFER_MOVED] = "+OK\r\n",
		[TRANSFER_TARGET_REFUSED] = "-ERR Target instance replied with error: \r\n",
		[TRANSFER_NOT_CONNECTED] = "-IOERR error or timeout connecting to the client\r\n",
		[TRANSFER_NOT_WRITTEN] = "-IOERR error or timeout writing to target instance\r\n",
		[TRANSFER_NOT_ANSWERED] = "-IOERR error or timeout reading to target instance\r\n",
		[TRANSFER_NO_MEMORY] =
			"-OOM command not allowed when used memory > 'maxmemory'.\r\n",
		[TRANSFER_ROLE_CHANGED] =
			("-UNBLOCKED force unblock from blocking operation, instance state changed "
			 "(master -> replica?)\r\n"),
		[TRANSFER_CANNOT_WAIT] =
			("-ERR MIGRATE cannot run inside a transaction or script with "
			 "appendfsync always or sync-replication\r\n"),
	};
	setup();
	struct transfer_order order = order_of_all();
	for (unsigned end = 0; end < TRANSFER_END_COUNT; end++) {
		struct transfer *t = create(&order);
		ck_assert_str_eq(finish(t, (enum transfer_end)end), replies[end]);
	}
	ck_assert_ptr_nonnull(
		strstr(say(source, "INFO errorstats"), "errorstat_IOERR:count=3\r\n"));
	teardown();
}
END_TEST

/* ERROR_LINE_MAX */
START_TEST(an_error_that_is_too_long_is_no_answer_and_deletes_nothing)
{
	for (size_t len = 4096; len <= 4097; len++) {
		char line[4200] = "-";
		memset(line + 1, 'e', len);
		memcpy(line + 1 + len, "\r\n", 3);
		setup();
		struct transfer_order order = order_of_all();
		struct transfer *t = create(&order);
		write_all(t, 512);
		ck_assert_int_eq(read_answers(t, line, sizeof(line)), len == 4096);
		ck_assert_uint_eq(finish(t, TRANSFER_NOT_ANSWERED)[0], '-');
		ck_assert_str_eq(say(source, "DBSIZE"), ":3\r\n");
		teardown();
	}
}
END_TEST

/* The first answer is that of Redis 8.8 to a payload of Valkey. See transfer.h "Second format". */
START_TEST(a_hash_with_field_ttls_is_sent_again_in_the_other_format)
{
	static const char refusal[] = "-ERR DUMP payload version or checksum are wrong\r\n";
	for (unsigned accepts = 0; accepts < 2; accepts++) {
		setup();
		say(source, "DEL a");
		say(source, "HSETEX a PXAT 4102444800000 FIELDS 1 f v");
		struct transfer_order order = order_of_all();
		struct transfer *t = create_selected(&order);
		write_all(t, 4096);
		ck_assert_ptr_nonnull(memmem(bytes, sent, "\r\n\x16\x01\x01", 5));
		ck_assert(read_answers(t, refusal, 3) && read_answers(t, "+OK\r\n+OK\r\n", 3));
		ck_assert(!transfer_is_answered(t));
		ck_assert(transfer_settle(t, KEYS));
		ck_assert_str_eq(say(source, "KEYS *"), "*1\r\n$1\r\na\r\n");
		sent = 0;
		write_all(t, 4096);
		ck_assert_ptr_nonnull(memmem(bytes, sent, "\r\n\x18", 3));
		run_target();
		ck_assert_str_eq(say(target, "HPEXPIRETIME a FIELDS 1 f"),
				 "*1\r\n:4102444800000\r\n");
		ck_assert(read_answers(t, accepts ? answers : "-ERR again\r\n", 3));
		ck_assert(transfer_settle(t, KEYS) && transfer_is_answered(t));
		ck_assert_str_eq(
			finish(t, transfer_result(t)),
			accepts ? "+OK\r\n"
				: "-ERR Target instance replied with error: ERR again\r\n");
		ck_assert_str_eq(say(source, "EXISTS a"), accepts ? ":0\r\n" : ":1\r\n");
		teardown();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("transfer", all_keys_move_whatever_the_room_and_the_cuts,
			 no_key_is_sent_before_the_greeting_is_accepted,
			 a_connection_that_has_the_database_is_not_asked_to_select,
			 only_what_was_acknowledged_is_deleted,
			 deleting_is_done_in_shares_and_not_at_all_with_copy,
			 a_new_connection_is_told_again_what_the_old_one_did_not_answer,
			 keys_that_go_by_themselves_are_passed_over,
			 a_long_value_that_is_deleted_while_it_is_sent_arrives_whole,
			 a_hash_with_field_ttls_is_sent_again_in_the_other_format,
			 what_is_no_answer_ends_the_transfer, each_end_has_its_reply_and_is_counted,
			 an_error_that_is_too_long_is_no_answer_and_deletes_nothing);
}
