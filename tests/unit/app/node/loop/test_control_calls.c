/* tests/unit/app/node/loop/test_control_calls.c - control loses no mail and no call when its queue
 * is full or its memory is used up (control_calls.h "Unsent mail" and "Mail is never dropped"). The
 * test stands in for the ring. */
#include "app/node/loop/control_calls.h"

#include "proto/base/assert.h"
#include "tests/unit/runner.h"

static struct control_calls calls;
static uint64_t room, sent, naps;
static struct mail last;

/* The linker's --wrap sends the calls of mail_send() and relax_sleep_briefly() here. */
bool ring_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind,
	       uint64_t a, uint64_t b) __asm__("__wrap_mail_send");
void ring_read_one(void) __asm__("__wrap_relax_sleep_briefly");

bool
ring_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind, uint64_t a,
	  uint64_t b)
{
	(void)mailboxes;
	if (room == 0)
		return false;
	ASSERT(from == 0 && to == 1);
	ASSERT(kind != MAIL_QUIESCE || a == sent);
	last = (struct mail){.kind = kind, .a = a, .b = b};
	room--;
	sent++;
	return true;
}

void
ring_read_one(void)
{
	room++;
	naps++;
}

static void *
no_memory(struct allocator *a, size_t size)
{
	(void)a;
	(void)size;
	return NULL;
}

/* The ring is full, and so many quiesce requests wait for it. */
static void
begin(uint64_t quiesces)
{
	room = sent = naps = 0;
	control_calls_init(&calls, NULL, NULL, 1);
	for (uint64_t i = 0; i < quiesces; i++)
		control_calls_hooks(&calls).quiesce(&calls, i);
}

START_TEST(control_waits_only_for_mail_beyond_the_limit)
{
	const uint32_t most = CONTROL_UNSENT_MAX;
	begin(most);
	ck_assert_uint_eq(naps, 0);
	control_calls_hooks(&calls).quiesce(&calls, most);
	ck_assert_uint_eq(sent, 1);
	ck_assert_uint_eq(calls.unsent_count, most);
	control_calls_close(&calls);
	ck_assert_uint_eq(calls.allocator.used, 0);
}
END_TEST

START_TEST(mail_keeps_its_order_without_memory)
{
	begin(3);
	calls.allocator.alloc = no_memory;
	control_calls_hooks(&calls).quiesce(&calls, 3);
	ck_assert_uint_eq(sent, 4);
	ck_assert(STAILQ_EMPTY(&calls.unsent));
}
END_TEST

START_TEST(a_call_returns_as_failed_without_memory)
{
	static struct waiter call = {.home = 1};
	begin(0);
	calls.allocator.alloc = no_memory;
	control_calls_mail(&calls, &(struct mail){.kind = MAIL_CALLS, .a = (uintptr_t)&call});
	ck_assert_uint_eq(last.kind, MAIL_REPLIES);
	ck_assert_uint_eq(last.a, (uintptr_t)&call);
	ck_assert(call.writer.failed);
}
END_TEST

int
main(void)
{
	return RUN_CASES("control_calls", control_waits_only_for_mail_beyond_the_limit,
			 mail_keeps_its_order_without_memory,
			 a_call_returns_as_failed_without_memory);
}
