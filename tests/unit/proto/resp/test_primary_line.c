/* tests/unit/proto/resp/test_primary_line.c - lines as primaries of Redis 7 and Valkey 8 and 9
 * write them, then others. Each is read from a heap block of exactly its size, and at every length
 * that may have arrived before.
 */
#include <stdio.h>
#include <stdlib.h>

#include "proto/resp/primary_line.h"
#include "tests/unit/runner.h"

#define ID   "154f18f2c8fbc7356d78d04f820162fc073045f2"
#define MARK "9a915f411460f54043850c1ec02b4fceb6e5263a"

#ifndef GOLDEN_REPL /* set by the build */
#define GOLDEN_REPL "tests/golden/repl"
#endif

struct row {
	const char *bytes;
	enum primary_line line;
	int64_t number;
	const char *id; /* NULL: none */
};

static enum primary_line
read_exactly(const char *bytes, size_t len, struct primary_values *v, char id[PRIMARY_ID_LEN + 1])
{
	uint8_t *copy = malloc(len);
	if (len > 0)
		memcpy(copy, bytes, len);
	enum primary_line line = primary_line_read((struct span){copy, len}, v);
	if (v->id.len > 0)
		memcpy(id, v->id.at, v->id.len);
	id[v->id.len] = '\0';
	free(copy);
	return line;
}

static void
expect_row(const struct row *row)
{
	struct primary_values v;
	char id[PRIMARY_ID_LEN + 1];
	size_t size = strlen(row->bytes);
	for (size_t len = 0; len < size; len++)
		ck_assert_int_eq(read_exactly(row->bytes, len, &v, id), PRIMARY_MORE);
	enum primary_line line = read_exactly(row->bytes, size, &v, id);
	ck_assert_msg(line == row->line, "%s is %d", row->bytes, (int)line);
	ck_assert_uint_eq(v.size, size);
	if (line == PRIMARY_FULLRESYNC || line == PRIMARY_RECALL || line == PRIMARY_LENGTH)
		ck_assert_int_eq(v.number, row->number);
	ck_assert_str_eq(id, row->id != NULL ? row->id : "");
}

#define EXPECT_ROWS(rows)                                                                          \
	for (size_t i = 0; i < sizeof(rows) / sizeof((rows)[0]); i++)                              \
	expect_row(&(rows)[i])

/* replication.c of redis 7.2.6 and valkey 8.0.1: syncWithMaster() and what it is answered. */
START_TEST(a_stock_primary_answers_the_handshake)
{
	static const struct row rows[] = {
		{"+PONG\r\n", PRIMARY_OK, 0, NULL},
		{"+OK\r\n", PRIMARY_OK, 0, NULL},
		{"-NOAUTH Authentication required.\r\n", PRIMARY_ERROR, 0, NULL},
		{"-WRONGPASS invalid username-password pair or user is disabled.\r\n",
		 PRIMARY_ERROR, 0, NULL},
		{"-ERR Unrecognized REPLCONF option: version\r\n", PRIMARY_ERROR, 0, NULL},
	};
	EXPECT_ROWS(rows);
}
END_TEST

/* clientAcceptHandler() of redis 6.2.14, networking.c: protected-mode explains itself. */
START_TEST(a_protected_primary_refuses_in_one_long_line)
{
	static const char begins[] = "-DENIED Redis is running in protected mode";
	const int size = 1101, more = size - (int)strlen(begins) - 2;
	char bytes[2048], id[PRIMARY_ID_LEN + 1];
	struct primary_values v;
	ck_assert_int_eq(snprintf(bytes, sizeof(bytes), "%s%0*d\r\n", begins, more, 0), size);
	ck_assert_int_eq(read_exactly(bytes, (size_t)size, &v, id), PRIMARY_ERROR);
	ck_assert_uint_eq(v.size, size);
}
END_TEST

/* masterTryPartialResynchronization(), replicationSetupSlaveForFullResync(), syncCommand(). */
START_TEST(a_stock_primary_answers_psync)
{
	static const struct row rows[] = {
		{"\n", PRIMARY_ALIVE, 0, NULL},
		{"+FULLRESYNC " ID " 0\r\n", PRIMARY_FULLRESYNC, 0, ID},
		{"+FULLRESYNC " ID " 9223372036854775807\r\n", PRIMARY_FULLRESYNC, INT64_MAX, ID},
		{"+CONTINUE " ID "\r\n", PRIMARY_CONTINUE, 0, ID},
		{"+RECALL " ID " 17\r\n", PRIMARY_RECALL, 17, ID},
		{"+CONTINUE\r\n", PRIMARY_CONTINUE, 0, NULL}, /* to replicas without psync2 */
		{"-NOMASTERLINK Can't SYNC while not connected with my master\r\n", PRIMARY_ERROR,
		 0, NULL},
		{"-LOADING Redis is loading the dataset in memory\r\n", PRIMARY_ERROR, 0, NULL},
		/* Valkey 8, only to replicas that can have two connections */
		{"+DUALCHANNELSYNC\r\n", PRIMARY_OK, 0, NULL},
	};
	EXPECT_ROWS(rows);
}
END_TEST

/* rdbSaveRioWithEOFMark(), sendBulkToSlave(), startBgsaveForReplication(). */
START_TEST(a_stock_primary_announces_its_snapshot)
{
	static const struct row rows[] = {
		{"\n", PRIMARY_ALIVE, 0, NULL},
		{"$EOF:" MARK "\r\n", PRIMARY_MARK, 0, MARK},
		{"$175\r\n", PRIMARY_LENGTH, 175, NULL},
		{"$34359738368\r\n", PRIMARY_LENGTH, 34359738368, NULL},
		{"-ERR BGSAVE failed, replication can't continue\r\n", PRIMARY_ERROR, 0, NULL},
	};
	EXPECT_ROWS(rows);
}
END_TEST

/* What Redis reads though it does not write it. */
START_TEST(an_id_of_another_length_does_not_change_the_history)
{
	static const struct row rows[] = {
		{"+CONTINUE " ID "0\r\n", PRIMARY_CONTINUE, 0, NULL},
		{"+CONTINUE 154f\r\n", PRIMARY_CONTINUE, 0, NULL},
		{"+CONTINUE " ID "\n", PRIMARY_CONTINUE, 0, ID},
		{"$EOF:" MARK " more\r\n", PRIMARY_MARK, 0, MARK},
	};
	EXPECT_ROWS(rows);
}
END_TEST

START_TEST(what_no_primary_sends_is_refused)
{
	static const struct row rows[] = {
		{"HTTP/1.1 400 Bad Request\r\n", PRIMARY_BAD_LINE, 0, NULL},
		{":1\r\n", PRIMARY_BAD_LINE, 0, NULL},
		{"+RECALL " ID " -1\r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC \r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC " ID "\r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC " ID " \r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC " ID "01\r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC " ID " -1\r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC " ID " 9223372036854775808\r\n", PRIMARY_BAD_HISTORY, 0, NULL},
		{"+FULLRESYNC 154f18f2c8fbc7356d78 d04f820162fc073045f2 0\r\n", PRIMARY_BAD_HISTORY,
		 0, NULL},
		{"+FULLRESYNC 154f18f2c8fbc7356d78\rd04f820162fc073045f 0\r\n", PRIMARY_BAD_HISTORY,
		 0, NULL},
		{"$\r\n", PRIMARY_BAD_LENGTH, 0, NULL},
		{"$-1\r\n", PRIMARY_BAD_LENGTH, 0, NULL},
		{"$12x\r\n", PRIMARY_BAD_LENGTH, 0, NULL},
		{"$EOF:\r\n", PRIMARY_BAD_LENGTH, 0, NULL},
		{"$EOF:9a915f411460f54043850c1ec02b4fceb6e5263\r\n", PRIMARY_BAD_LENGTH, 0, NULL},
	};
	EXPECT_ROWS(rows);
}
END_TEST

START_TEST(a_line_ends_within_its_limit)
{
	static char bytes[PRIMARY_LINE_MAX + 1];
	struct primary_values v;
	char id[PRIMARY_ID_LEN + 1];
	memset(bytes, '+', sizeof(bytes));
	ck_assert_int_eq(read_exactly(bytes, PRIMARY_LINE_MAX - 1, &v, id), PRIMARY_MORE);
	ck_assert_int_eq(read_exactly(bytes, PRIMARY_LINE_MAX, &v, id), PRIMARY_BAD_SIZE);
	bytes[PRIMARY_LINE_MAX - 1] = '\n';
	ck_assert_int_eq(read_exactly(bytes, sizeof(bytes), &v, id), PRIMARY_OK);
	ck_assert_uint_eq(v.size, PRIMARY_LINE_MAX);
	bytes[PRIMARY_LINE_MAX - 1] = '+';
	bytes[PRIMARY_LINE_MAX] = '\n';
	ck_assert_int_eq(read_exactly(bytes, sizeof(bytes), &v, id), PRIMARY_BAD_SIZE);
}
END_TEST

/* Reads what a primary answered to the first PSYNC of a recording (tests/golden/README.md) that led
 * to a whole sync: two lines, and the snapshot, which begins with its version. */
static void
expect_recorded(const char *version)
{
	char path[512], bytes[16384];
	struct primary_values v;
	snprintf(path, sizeof(path), "%s/%s.bin", GOLDEN_REPL, version);
	FILE *file = fopen(path, "rb");
	ck_assert_msg(file != NULL, "%s", path);
	size_t len = fread(bytes, 1, sizeof(bytes), file);
	fclose(file);
	const char *at = memmem(bytes, len, "+FULLRESYNC", 11);
	ck_assert_ptr_nonnull(at);
	struct span in = {(const uint8_t *)at, len - (size_t)(at - bytes)};
	ck_assert_int_eq(primary_line_read(in, &v), PRIMARY_FULLRESYNC);
	in = (struct span){in.at + v.size, in.len - v.size};
	while (primary_line_read(in, &v) == PRIMARY_ALIVE)
		in = (struct span){in.at + v.size, in.len - v.size};
	ck_assert_int_eq(primary_line_read(in, &v), PRIMARY_MARK);
	in = (struct span){in.at + v.size, in.len - v.size};
	ck_assert(span_begins(in, SPAN("REDIS00")) || span_begins(in, SPAN("VALKEY0")));
}

START_TEST(recorded_primaries_are_understood)
{
	expect_recorded("redis-7.0.15");
	expect_recorded("redis-7.2.6");
	expect_recorded("valkey-8.1.7");
	expect_recorded("valkey-9.1.0");
}
END_TEST

int
main(void)
{
	return RUN_CASES("primary_line", a_stock_primary_answers_the_handshake,
			 a_protected_primary_refuses_in_one_long_line,
			 a_stock_primary_answers_psync, a_stock_primary_announces_its_snapshot,
			 an_id_of_another_length_does_not_change_the_history,
			 what_no_primary_sends_is_refused, a_line_ends_within_its_limit,
			 recorded_primaries_are_understood);
}
