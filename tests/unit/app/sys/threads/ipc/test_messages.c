/* tests/unit/app/sys/threads/ipc/test_messages.c - what goes in comes out in order, from several
 * senders and over blocks; and all memory is given back. */
#include "app/sys/threads/ipc/messages.h"

#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define SENDERS 3u
#define TO      5u
#define LEN_MAX (1u << 20)

static struct limited memory;
static struct message_inbox inbox;
static struct messages senders[SENDERS];
static uint8_t text[LEN_MAX + 256];
static unsigned sent, taken, takes_left;

struct message_inbox *
mail_inbox(struct mailboxes *mailboxes, unsigned to)
{
	ck_assert(mailboxes == NULL && to == TO);
	return &inbox;
}

void
mail_wake_inbox(struct mailboxes *mailboxes, unsigned to)
{
	ck_assert(mailboxes == NULL && to == TO);
}

static void
setup(void)
{
	limited_init(&memory);
	memset(&inbox, 0, sizeof(inbox));
	sent = taken = 0;
	for (size_t i = 0; i < sizeof(text); i++)
		text[i] = (uint8_t)i;
	for (unsigned i = 0; i < SENDERS; i++)
		messages_init(&senders[i], &memory.table, NULL, i);
}

static void
send_next(struct messages *sender, size_t len)
{
	struct message m = {.kind = sent};
	m.channel = (struct span){text, sent % 5};
	m.text = (struct span){text + sent++ % 256, len};
	messages_add(sender, TO, &m);
}

static bool
take(void *owner, const struct message *m)
{
	(void)owner;
	if (takes_left-- == 0)
		return false;
	ck_assert_uint_eq(m->kind, taken);
	ck_assert(span_equal(m->channel, (struct span){text, taken % 5}));
	ck_assert(span_equal(m->text, (struct span){text + taken++ % 256, m->text.len}));
	return true;
}

static unsigned
receive(unsigned most)
{
	takes_left = most;
	unsigned count = messages_read(&inbox, take, NULL);
	for (unsigned i = 0; i < SENDERS; i++)
		messages_reclaim(&senders[i]);
	return count;
}

START_TEST(batches_of_all_senders_arrive_in_the_order_of_posting)
{
	struct prng prng;
	prng_seed(&prng, 1);
	setup();
	for (unsigned batch = 0; batch < 6000;
	     batch++) { /* the receiver stalls for the first 3000 */
		struct messages *sender = &senders[prng_below(&prng, SENDERS)];
		for (uint64_t n = 1 + prng_below(&prng, 3); n > 0; n--)
			send_next(sender, prng_below(&prng, batch % 50 == 0 ? 40000 : 200));
		messages_post(sender);
		if (batch >= 3000)
			receive((unsigned)prng_below(&prng, 12));
		ck_assert(inbox_has_messages(&inbox) == (taken < sent));
	}
	receive(UINT32_MAX);
	ck_assert_uint_eq(taken, sent);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(nothing_is_read_or_freed_before_it_is_posted)
{
	setup();
	send_next(senders, 10);
	messages_post(senders);
	send_next(senders, LEN_MAX);
	ck_assert_uint_eq(receive(9), 1);
	messages_post(senders);
	ck_assert_uint_eq(receive(9), 1);
	ck_assert_uint_eq(memory.table.used, 0);
}
END_TEST

START_TEST(a_long_queue_is_congested_and_at_last_loses_messages)
{
	setup();
	for (size_t bytes = 0; bytes < MESSAGES_QUEUED_MAX; bytes += LEN_MAX) {
		ck_assert((senders->congested != 0) == (bytes >= MESSAGES_CONGESTED));
		send_next(senders, LEN_MAX);
	}
	ck_assert(!messages_were_lost(&inbox));
	send_next(senders, LEN_MAX);
	ck_assert_uint_eq(senders->dropped, 1);
	ck_assert(inbox_has_messages(&inbox) && messages_were_lost(&inbox));
	messages_post(senders);
	ck_assert_uint_eq(receive(UINT32_MAX), sent - 1);
	ck_assert(senders->congested == 0 && memory.table.used == 0 && !inbox_has_messages(&inbox));
}
END_TEST

START_TEST(a_message_without_memory_is_reported_as_lost)
{
	setup();
	memory.refuse_all = true;
	send_next(senders, 1);
	ck_assert(senders->dropped == 1 && messages_were_lost(&inbox));
}
END_TEST

int
main(void)
{
	return RUN_CASES("messages", batches_of_all_senders_arrive_in_the_order_of_posting,
			 nothing_is_read_or_freed_before_it_is_posted,
			 a_long_queue_is_congested_and_at_last_loses_messages,
			 a_message_without_memory_is_reported_as_lost);
}
