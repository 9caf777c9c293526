/* tests/unit/proto/aof/test_rebuild.c - a stream goes through the encoder's exact mode and back. */
#include <stdio.h>

#include "proto/aof/rebuild.h"
#include "tests/unit/runner.h"

#define ID        "154f18f2c8fbc7356d78d04f820162fc073045f2"
#define DEL       "*2\r\n$3\r\ndel\r\n$1\r\nk\r\n"
#define PING      "*1\r\n$4\r\nPING\r\n"
#define RECORD(n) "*2\r\n$4\r\nPING\r\n$9\r\nsync " #n " 50\r\n"
#define PADDED    "*2\r\n$4\r\nPING\r\n$9\r\n.........\r\n"
#define PUBLISH   "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$1\r\nm\r\n" /* 31 bytes */
#define SILENCED  "*2\r\n$4\r\nPING\r\n$10\r\n..........\r\n"
#define MULTI     "*1\r\n$5\r\nMULTI\r\n"
#define EXEC      "*1\r\n$4\r\nEXEC\r\n"
#define SELECT    "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
#define START     100u

struct backlog {
	uint64_t first;
	char text[4096];
	size_t len;
};

static uint8_t file[8192];

static void
take(void *backlog, uint64_t offset, struct span bytes)
{
	struct backlog *b = backlog;
	if (offset != b->first + b->len)
		*b = (struct backlog){.first = offset};
	memcpy(b->text + b->len, bytes.at, bytes.len);
	b->len += bytes.len;
}

/* The stream arrives step bytes at a time. Returns the length of the file. */
static size_t
encode(const char *stream, size_t step)
{
	struct aof_output out = {.at = file, .size = sizeof(file)};
	struct span in = {(const uint8_t *)stream, 0};
	struct aof_position start = {.offset = START, .epoch = 1};
	struct aof_encoder e;
	memcpy(start.id, ID, AOF_ID_LEN);
	aof_encoder_init(&e, &start, 0);
	e.is_exact = true;
	for (size_t left = strlen(stream), more; left > 0; left -= more) {
		more = left < step ? left : step;
		in.len += more;
		ck_assert(aof_encode(&e, &in, &out, 5));
	}
	aof_encode_end(&e, &out);
	return out.len;
}

/* Loads the whole commands and transactions in the first len bytes of the file. The base before it
 * has the position at which the stream starts. */
static struct aof_position
load(size_t len, uint64_t from, struct backlog *b)
{
	struct aof_position position = {.offset = START, .epoch = 1, .awaits_mark = true};
	struct aof_rebuild rebuild = {.from = from, .emit = take, .owner = b};
	struct aof_scanner scanner = {0};
	size_t whole = 0;
	memcpy(position.id, ID, AOF_ID_LEN);
	*b = (struct backlog){.first = START};
	for (struct span in = {file, len}; aof_scan(&scanner, &in) > AOF_BAD;)
		whole = aof_scanner_is_whole(&scanner) ? len - in.len : whole;
	scanner = (struct aof_scanner){0};
	for (struct span in = {file, whole}; in.len > 0;) {
		struct span rest = in;
		enum aof_item item = aof_scan(&scanner, &in);
		aof_rebuild_follow(&rebuild, &position, item,
				   (struct span){rest.at, rest.len - in.len});
	}
	return position;
}

START_TEST(every_cut_has_its_offset_its_epoch_and_its_backlog)
{
	static const char sent[] = RECORD(1) RECORD(1) RECORD(1)
		DEL PING PUBLISH SELECT DEL RECORD(2) SELECT MULTI DEL EXEC RECORD(2) PING;
	static const char rebuilt[] = RECORD(1) PADDED PADDED DEL PING SILENCED SELECT DEL RECORD(2)
		SELECT MULTI DEL EXEC PADDED PING;
	size_t second = (size_t)(strstr(sent, RECORD(2)) - sent) + strlen(RECORD(2));
	size_t len = encode(sent, SIZE_MAX);
	ck_assert_uint_eq(encode(sent, 1), len);
	struct backlog b;
	for (size_t cut = 0; cut <= len; cut++) {
		struct aof_position position = load(cut, START, &b);
		ck_assert_mem_eq(position.id, ID, AOF_ID_LEN);
		ck_assert_uint_eq(b.first, START);
		ck_assert_uint_eq(position.offset, START + b.len);
		ck_assert_uint_eq(position.epoch, b.len >= second ? 2 : 1);
		ck_assert_mem_eq(b.text, rebuilt, b.len);
	}
	ck_assert_str_eq(b.text, rebuilt);
}
END_TEST

START_TEST(the_backlog_begins_behind_what_cannot_be_rebuilt)
{
	static const char *const obstacles[] = {
		MULTI DEL PUBLISH DEL EXEC, MULTI SELECT DEL EXEC,
		"*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$0\r\n\r\n", /* no PING has 30 bytes */
	};
	char stream[256];
	struct backlog b;
	for (size_t i = 0; i < sizeof(obstacles) / sizeof(obstacles[0]); i++) {
		snprintf(stream, sizeof(stream), DEL "%s" DEL PING, obstacles[i]);
		ck_assert_uint_eq(load(encode(stream, SIZE_MAX), START, &b).offset,
				  START + strlen(stream));
		ck_assert_uint_eq(b.first, START + strlen(DEL) + strlen(obstacles[i]));
		ck_assert_str_eq(b.text, DEL PING);
	}
}
END_TEST

START_TEST(nothing_is_rebuilt_from_before_exact_mode)
{
	struct backlog b;
	load(encode(DEL PING DEL, SIZE_MAX), START + strlen(DEL PING), &b);
	ck_assert_uint_eq(b.first, START + strlen(DEL PING));
	ck_assert_str_eq(b.text, DEL);
}
END_TEST

int
main(void)
{
	return RUN_CASES("aof_rebuild", every_cut_has_its_offset_its_epoch_and_its_backlog,
			 the_backlog_begins_behind_what_cannot_be_rebuilt,
			 nothing_is_rebuilt_from_before_exact_mode);
}
