/* tests/unit/app/ipc/test_messages.c - what goes in comes out in order, over parts, full rings
 * and refused memory; and all of it is given back. */
#include "app/ipc/messages.h"

#include <stdlib.h>
#include <string.h>

#include "tests/unit/app/store/limited.h"
#include "tests/unit/runner.h"

#define COUNT   400u
#define LEN_MAX 9000u

static struct limited memory;
static struct remote_part *mailed[MAIL_LCORES_MAX];
static unsigned refusals;
static bool told_of_loss;

/* In place of app/ipc/mail.c: one mail for each lcore, and a ring that is full for a while. */
bool
mail_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind, uint64_t a,
	  uint64_t b)
{
	(void)mailboxes;
	ck_assert(from == 1 && kind == MAIL_MESSAGES && mailed[to] == NULL);
	told_of_loss = b != 0;
	if (refusals > 0) {
		refusals--;
		return false;
	}
	mailed[to] = (struct remote_part *)(uintptr_t)a;
	return true;
}

static void
fill(struct message *m, unsigned i, uint8_t text[LEN_MAX])
{
	size_t len = i * 97 % LEN_MAX;
	memset(text, (int)('a' + i % 26), LEN_MAX);
	*m = (struct message){
		i % 3, {text, i % 5},
                   {text, len  }
        };
}

/* Returns how many messages there were. */
static unsigned
take(unsigned to)
{
	static uint8_t text[LEN_MAX];
	unsigned count = 0;
	for (struct remote_part *part = mailed[to], *next; part != NULL; part = next) {
		struct message found, expected;
		next = part->next;
		for (size_t at = 0; messages_read(part, &at, &found); count++) {
			fill(&expected, count, text);
			ck_assert_uint_eq(found.kind, expected.kind);
			ck_assert(span_equal(found.channel, expected.channel));
			ck_assert(span_equal(found.text, expected.text));
		}
		remote_part_free(part);
	}
	mailed[to] = NULL;
	return count;
}

START_TEST(messages_arrive_whole_and_in_order)
{
	static struct messages m;
	static uint8_t text[LEN_MAX];
	limited_init(&memory);
	messages_init(&m, &memory.table, 1);
	ck_assert(!messages_post(&m, NULL));
	for (unsigned i = 0; i < COUNT; i++) {
		struct message message;
		fill(&message, i, text);
		messages_add(&m, 0, &message);
		if (i < 7)
			messages_add(&m, 15, &message);
	}
	refusals = 3;
	ck_assert(messages_post(&m, NULL)); /* both are refused, then one */
	ck_assert(messages_post(&m, NULL));
	ck_assert(!messages_post(&m, NULL));
	ck_assert_uint_eq(take(0), COUNT);
	ck_assert_uint_eq(take(15), 7);
	ck_assert_uint_eq(m.dropped, 0);
	ck_assert(!told_of_loss);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(what_finds_no_room_is_dropped_and_counted)
{
	static struct messages m;
	static uint8_t text[1 << 20];
	const struct message message = {
		0, {text, 1           },
                 {text, sizeof(text)}
        };
	limited_init(&memory);
	messages_init(&m, &memory.table, 1);
	for (unsigned i = 0; i < 80; i++)
		messages_add(&m, 2, &message);
	ck_assert_uint_gt(m.dropped, 10);
	ck_assert_uint_lt(m.dropped, 20);
	ck_assert(!messages_post(&m, NULL));
	ck_assert(told_of_loss);
	for (struct remote_part *part = mailed[2], *next; part != NULL; part = next) {
		next = part->next;
		remote_part_free(part);
	}
	mailed[2] = NULL;
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(one_message_alone_may_be_longer_than_what_may_wait)
{
	static struct messages m;
	size_t len = MESSAGES_QUEUED_MAX + 100;
	uint8_t *text = calloc(1, len);
	const struct message message = {
		0, {text, 1  },
                 {text, len}
        };
	limited_init(&memory);
	messages_init(&m, &memory.table, 1);
	messages_add(&m, 2, &message);
	messages_add(&m, 2, &message);
	ck_assert_uint_eq(m.dropped, 1);
	ck_assert(!messages_post(&m, NULL));
	struct message found;
	size_t at = 0;
	ck_assert(messages_read(mailed[2], &at, &found));
	ck_assert_uint_eq(found.text.len, len);
	remote_part_free(mailed[2]);
	mailed[2] = NULL;
	free(text);
}
END_TEST

int
main(void)
{
	return RUN_CASES("messages", messages_arrive_whole_and_in_order,
			 what_finds_no_room_is_dropped_and_counted,
			 one_message_alone_may_be_longer_than_what_may_wait);
}
