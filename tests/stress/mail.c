/* tests/stress/mail.c - mail between lcores that poll and sleep
 * (app/sys/threads/ipc/mail.h, app/sys/threads/idle.h).
 *
 * Order: every sender numbers its mails, and mail that one lcore sends because of another's is read
 * after that. Full rings: a sender keeps mail for which there is no room. Wake-ups: lcores send
 * little and sleep long, so that a lost wake-up shows as a mail that waits for the whole sleep.
 */
#include "app/sys/threads/ipc/mail.h"

#include <sched.h>
#include <string.h>
#include <time.h>

#include <rte_cycles.h>
#include <rte_eal.h>

#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define LCORES 3
#define FLOOD  20000 /* mails from each lcore to each other, as fast as possible */
#define PINGS  60000 /* there and back */
/* From lcore 2 to 0, directly and through lcore 1, which always has more for 0 than that reads. */
#define NOTES         2000
#define SLEEP_US      900000
#define LOST_US       600000 /* a mail that waited so long had no wake-up */
#define BATCH         8
#define LINGER_CYCLES 20000 /* twice what IDLE_SPINS take */

struct run {
	struct mailboxes *mailboxes;
	struct idle idles[LCORES];
	void (*body)(struct run *run, unsigned self);
	_Atomic uint64_t noted; /* read by lcore 0 */
};

struct sleeper {
	struct run *run;
	unsigned self;
};

static uint64_t
now_us(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static bool
waiting(void *owner)
{
	struct sleeper *s = owner;
	THREADS_CHECK(idle_asleep(&s->run->idles[s->self])); /* set before the last look */
	return mail_waiting(s->run->mailboxes, s->self);
}

/* ---- mail.h "Order of mail" and "Full rings": all to all ---- */

static void /* NOLINTNEXTLINE(readability-function-size): each check is a level of its macro */
flood(struct run *run, unsigned self)
{
	uint64_t sent[LCORES] = {0}, got[LCORES] = {0}, left = (LCORES - 1) * FLOOD * 2ul;
	struct sleeper s = {run, self};
	while (left > 0) {
		struct mail mails[BATCH];
		uint64_t before = left;
		for (unsigned to = 0; to < LCORES; to++)
			if (to != self && sent[to] < FLOOD &&
			    mail_send(run->mailboxes, self, to, MAIL_CALLS, sent[to], ~sent[to])) {
				sent[to]++;
				left--;
			}
		unsigned n = mail_receive(run->mailboxes, self, mails, BATCH);
		for (unsigned i = 0; i < n; i++) {
			THREADS_CHECK(mails[i].from < LCORES && mails[i].from != self);
			THREADS_CHECK(mails[i].a == got[mails[i].from] &&
				      mails[i].b == ~mails[i].a);
			got[mails[i].from]++;
			left--;
		}
		if (left != before)
			idle_busy(&run->idles[self]);
		else
			idle_wait(&run->idles[self], 1000, waiting, &s);
	}
	for (unsigned from = 0; from < LCORES; from++)
		THREADS_CHECK(from == self || got[from] == FLOOD);
}

/* ---- two lcores, each sleeping until the other's mail comes ---- */

/* Waits for a time that lets the mail arrive before, while and after the other lcore goes to
 * sleep. */
static void
linger(struct prng *prng)
{
	uint64_t until = rte_rdtsc() + prng_below(prng, LINGER_CYCLES);
	while (rte_rdtsc() < until)
		;
}

static void
ping(struct run *run, unsigned self)
{
	struct sleeper s = {run, self};
	struct prng prng;
	unsigned next = 1 - self;
	prng_seed(&prng, self);
	if (self == 0)
		THREADS_CHECK(mail_send(run->mailboxes, 0, next, MAIL_QUIESCE, now_us(), 0));
	for (unsigned i = 0; i < PINGS;) {
		struct mail mail;
		if (mail_receive(run->mailboxes, self, &mail, 1) == 0) {
			idle_wait(&run->idles[self], SLEEP_US, waiting, &s);
			continue;
		}
		THREADS_CHECK(now_us() - mail.a < LOST_US);
		linger(&prng);
		i++;
		if (i < PINGS || self != 0)
			THREADS_CHECK(
				mail_send(run->mailboxes, self, next, MAIL_QUIESCE, now_us(), i));
	}
}

/* ---- mail.h "Order of mail": no sender starves, and a cause is read before its effects ---- */

/* direct, relayed: notes from lcore 2 itself, and through lcore 1. */
static void
take_note(struct run *run, const struct mail *mail, uint64_t *direct, uint64_t *relayed)
{
	if (mail->from == 2) {
		THREADS_CHECK(mail->a == (*direct)++);
		atomic_store(&run->noted, *direct);
	} else if (mail->kind == MAIL_QUIESCED) {
		THREADS_CHECK(mail->a == (*relayed)++);
		THREADS_CHECK(*direct >= *relayed);
	}
}

static void
take_notes(struct run *run)
{
	uint64_t direct = 0, relayed = 0;
	while (relayed < NOTES) {
		struct mail mails[BATCH];
		unsigned n = mail_receive(run->mailboxes, 0, mails, BATCH);
		for (unsigned i = 0; i < n; i++)
			take_note(run, &mails[i], &direct, &relayed);
		if (n == 0)
			sched_yield();
	}
}

static void
relay_notes(struct run *run)
{
	for (uint64_t relayed = 0; relayed < NOTES;) {
		struct mail note;
		while (mail_send(run->mailboxes, 1, 0, MAIL_CALLS, 0, 0))
			;
		sched_yield();
		if (mail_receive(run->mailboxes, 1, &note, 1) == 0)
			continue;
		THREADS_CHECK(note.a == relayed++);
		while (!mail_send(run->mailboxes, 1, 0, MAIL_QUIESCED, note.a, 0))
			sched_yield();
	}
}

static void
write_notes(struct run *run)
{
	for (uint64_t i = 0; i < NOTES; i++) {
		THREADS_CHECK(mail_send(run->mailboxes, 2, 0, MAIL_QUIESCED, i, 0));
		while (!mail_send(run->mailboxes, 2, 1, MAIL_QUIESCED, i, 0))
			sched_yield();
		while (atomic_load(&run->noted) <= i) /* never ends if a sender starves */
			sched_yield();
	}
}

static void
notes(struct run *run, unsigned self)
{
	static void (*const parts[LCORES])(struct run *) = {take_notes, relay_notes, write_notes};
	parts[self](run);
}

static void
body(void *owner, unsigned number)
{
	struct run *run = owner;
	run->body(run, number - 1);
}

int
main(void)
{
	static char *arguments[] = {
		"stress",         "--no-huge",   "-m",    "64", "--no-pci", "--no-shconf",
		"--no-telemetry", "--log-level", "error", "-l", "0",        NULL};
	static struct run run;
	struct idle *idles[LCORES];
	THREADS_CHECK(rte_eal_init(11, arguments) >= 0);
	for (unsigned i = 0; i < LCORES; i++) {
		THREADS_CHECK(idle_init(&run.idles[i]) == 0);
		idles[i] = &run.idles[i];
	}
	run.mailboxes = mailboxes_create(0, LCORES, idles);
	THREADS_CHECK(run.mailboxes != NULL);
	run.body = flood;
	threads_run(&run, LCORES, body);
	run.body = notes;
	threads_run(&run, LCORES, body);
	run.body = ping;
	threads_run(&run, 2, body);
	mailboxes_destroy(run.mailboxes);
	for (unsigned i = 0; i < LCORES; i++)
		idle_close(&run.idles[i]);
	return 0;
}
