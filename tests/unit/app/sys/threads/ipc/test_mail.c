/* tests/unit/app/sys/threads/ipc/test_mail.c - full rings. What several threads do
 * with them is tests/stress/mail.c. */
#include "app/sys/threads/ipc/mail.h"

#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

static struct mailboxes *
open_mailboxes(unsigned lcores)
{
	static struct idle polls; /* nobody sleeps */
	static struct idle *idles[MAIL_LCORES_MAX];
	for (unsigned i = 0; i < lcores; i++)
		idles[i] = &polls;
	struct mailboxes *mailboxes = mailboxes_create(0, lcores, idles);
	ck_assert_ptr_nonnull(mailboxes);
	return mailboxes;
}

START_TEST(a_full_ring_refuses_until_some_mail_is_taken)
{
	struct mailboxes *mailboxes = open_mailboxes(2);
	struct mail mail;
	for (uint64_t i = 0; i < MAIL_RING_SIZE - 1; i++)
		ck_assert(mail_send(mailboxes, 0, 1, MAIL_QUIESCE, i, 0));
	ck_assert(!mail_send(mailboxes, 0, 1, MAIL_QUIESCE, MAIL_RING_SIZE - 1, 0));
	ck_assert(mail_send(mailboxes, 1, 0, MAIL_QUIESCED, 0, 0)); /* another ring */
	ck_assert_uint_eq(mail_receive(mailboxes, 1, &mail, 1), 1);
	ck_assert(mail_send(mailboxes, 0, 1, MAIL_QUIESCE, MAIL_RING_SIZE - 1, 0));
	for (uint64_t i = 1; i < MAIL_RING_SIZE; i++) {
		ck_assert_uint_eq(mail_receive(mailboxes, 1, &mail, 1), 1);
		ck_assert_uint_eq(mail.a, i);
	}
	ck_assert(!mail_waiting(mailboxes, 1));
	mailboxes_destroy(mailboxes);
}
END_TEST

START_TEST(sixteen_lcores_reach_each_other)
{
	struct mailboxes *mailboxes = open_mailboxes(MAIL_LCORES_MAX);
	struct mail mail;
	for (unsigned from = 0; from < MAIL_LCORES_MAX; from++)
		for (unsigned to = 0; to < MAIL_LCORES_MAX; to++)
			ck_assert(from == to ||
				  mail_send(mailboxes, from, to, MAIL_QUIESCE, from, to));
	for (unsigned to = 0; to < MAIL_LCORES_MAX; to++)
		for (unsigned count = 0; count < MAIL_LCORES_MAX - 1; count++) {
			ck_assert_uint_eq(mail_receive(mailboxes, to, &mail, 1), 1);
			ck_assert_uint_eq(mail.b, to);
		}
	mailboxes_destroy(mailboxes);
}
END_TEST

START_TEST(who_always_has_mail_keeps_nobody_elses_waiting)
{
	struct mailboxes *mailboxes = open_mailboxes(4);
	struct mail mails[8];
	unsigned turns = 0, mine = 0;
	for (unsigned i = 0; i < 8; i++)
		ck_assert(mail_send(mailboxes, 1, 0, MAIL_QUIESCE, 0, 0));
	ck_assert(mail_send(mailboxes, 3, 0, MAIL_QUIESCE, 0, 0));
	for (; mine == 0 && turns < 10; turns++) {
		unsigned count = mail_receive(mailboxes, 0, mails, 8);
		for (unsigned i = 0; i < count; i++)
			mine += mails[i].from == 3;
		for (unsigned i = 0; i < 8; i++)
			ck_assert(mail_send(mailboxes, 1, 0, MAIL_QUIESCE, 0, 0));
	}
	ck_assert_uint_eq(mine, 1);
	ck_assert_uint_le(turns, 2);
	mailboxes_destroy(mailboxes);
}
END_TEST

int
main(void)
{
	if (eal_pool(63) == NULL)
		return 1;
	return RUN_CASES("mail", a_full_ring_refuses_until_some_mail_is_taken,
			 sixteen_lcores_reach_each_other,
			 who_always_has_mail_keeps_nobody_elses_waiting);
}
