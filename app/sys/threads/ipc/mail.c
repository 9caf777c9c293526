/* app/sys/threads/ipc/mail.c - rings of values (rte_ring with 32-byte elements), so that mail owns
 * no memory.
 *
 *     rings of a receiver --up to MAIL_AHEAD each--> its inbox --the oldest--> mail_receive()
 *
 * The inbox has the next mails of every ring, so that their ages can be compared. A mail that was
 * sent after the receiver began to poll stays there, because an older one may have been put into a
 * ring that it had polled already.
 */
#include "app/sys/threads/ipc/mail.h"

#include <stdatomic.h>
#include <stdio.h>

#include <rte_errno.h>
#include <rte_malloc.h>
#include <rte_ring_elem.h>

#include "proto/base/assert.h"

#define MAIL_AHEAD 8 /* mails taken from a ring at once: each dequeue writes a shared cache line */

static_assert(sizeof(struct mail) == 32, "rte_ring copies multiples of four bytes");
static_assert((MAIL_RING_SIZE & (MAIL_RING_SIZE - 1)) == 0, "rte_ring wants a power of two");
static_assert(MAIL_LCORES_MAX == MESSAGE_SENDERS_MAX, "every lcore has an inbox");

struct lookahead { /* mails that were taken from one ring and not returned yet */
	unsigned next, count;
	struct mail mails[MAIL_AHEAD];
};

/* An inbox belongs to one receiver. Senders only read its pointers to the rings, and count. */
struct inbox {
	alignas(RTE_CACHE_LINE_SIZE) unsigned queued; /* mails in all lookaheads */
	struct rte_ring *rings[MAIL_LCORES_MAX];      /* [from] */
	struct lookahead lookaheads[MAIL_LCORES_MAX];
	/* The number of the latest mail. The TSC would give no order where cores disagree. */
	alignas(RTE_CACHE_LINE_SIZE) _Atomic uint64_t sent;
};

struct mailboxes {
	unsigned lcores;
	struct idle *idles[MAIL_LCORES_MAX];
	struct inbox mail[MAIL_LCORES_MAX]; /* [to] */
	struct message_inbox messages[INBOX_COUNT];
};

static struct rte_ring *
create_ring(unsigned node, unsigned from, unsigned to)
{
	char name[RTE_RING_NAMESIZE];
	snprintf(name, sizeof(name), "mail_%u_%u_%u", node, from, to);
	return rte_ring_create_elem(name, sizeof(struct mail), MAIL_RING_SIZE, SOCKET_ID_ANY,
				    RING_F_SP_ENQ | RING_F_SC_DEQ);
}

struct mailboxes *
mailboxes_create(unsigned node, unsigned lcores, struct idle *const *idles)
{
	ASSERT(lcores <= MAIL_LCORES_MAX);
	struct mailboxes *mailboxes =
		rte_zmalloc("mailboxes", sizeof(*mailboxes), RTE_CACHE_LINE_SIZE);
	if (mailboxes == NULL) {
		rte_errno = ENOMEM;
		return NULL;
	}
	mailboxes->lcores = lcores;
	for (unsigned to = 0; to < lcores; to++) {
		struct inbox *mail = &mailboxes->mail[to];
		mailboxes->idles[to] = idles[to];
		for (unsigned from = 0; from < lcores; from++) {
			if (to == from)
				continue;
			mail->rings[from] = create_ring(node, from, to);
			if (mail->rings[from] == NULL) {
				mailboxes_destroy(mailboxes);
				return NULL;
			}
		}
	}
	return mailboxes;
}

void
mailboxes_destroy(struct mailboxes *mailboxes)
{
	if (mailboxes == NULL)
		return;
	for (unsigned to = 0; to < mailboxes->lcores; to++)
		for (unsigned from = 0; from < mailboxes->lcores; from++)
			rte_ring_free(mailboxes->mail[to].rings[from]);
	rte_free(mailboxes);
}

bool
mail_send(struct mailboxes *mailboxes, unsigned from, unsigned to, enum mail_kind kind, uint64_t a,
	  uint64_t b)
{
	uint64_t sent = atomic_fetch_add(&mailboxes->mail[to].sent, 1) + 1;
	struct mail mail = {.kind = kind, .from = from, .a = a, .b = b, .sent = sent};
	struct rte_ring *ring = mailboxes->mail[to].rings[from];
	if (rte_ring_sp_enqueue_elem(ring, &mail, sizeof(mail)) != 0)
		return false;
	idle_wake(mailboxes->idles[to]);
	return true;
}

bool
mail_is_backed_up(const struct mailboxes *mailboxes, unsigned from, unsigned to)
{
	return rte_ring_count(mailboxes->mail[to].rings[from]) > MAIL_RING_SIZE / 2;
}

static void
refill(struct inbox *in, unsigned from)
{
	struct lookahead *ahead = &in->lookaheads[from];
	ahead->next = 0;
	ahead->count = rte_ring_sc_dequeue_burst_elem(in->rings[from], ahead->mails,
						      sizeof(struct mail), MAIL_AHEAD, NULL);
	in->queued += ahead->count;
}

/* Returns the lookahead whose next mail is the oldest, or NULL if none was sent by now. */
static struct lookahead *
oldest(struct inbox *in, unsigned lcores, uint64_t now)
{
	struct lookahead *found = NULL;
	for (unsigned from = 0; from < lcores; from++) {
		struct lookahead *ahead = &in->lookaheads[from];
		if (ahead->next == ahead->count || ahead->mails[ahead->next].sent > now)
			continue;
		now = ahead->mails[ahead->next].sent;
		found = ahead;
	}
	return found;
}

static unsigned
take(struct inbox *in, unsigned lcores, struct mail *out, unsigned max)
{
	uint64_t now = atomic_load(&in->sent); /* read before the rings are polled */
	struct lookahead *ahead;
	unsigned count = 0;
	for (unsigned from = 0; from < lcores; from++)
		if (in->rings[from] != NULL &&
		    in->lookaheads[from].next == in->lookaheads[from].count)
			refill(in, from);
	while (count < max && (ahead = oldest(in, lcores, now)) != NULL) {
		out[count++] = ahead->mails[ahead->next++];
		in->queued--;
		if (ahead->next == ahead->count)
			refill(in, (unsigned)(ahead - in->lookaheads));
	}
	return count;
}

static bool
has_mail(const struct inbox *in, unsigned lcores)
{
	if (in->queued > 0)
		return true;
	for (unsigned from = 0; from < lcores; from++)
		if (in->rings[from] != NULL && !rte_ring_empty(in->rings[from]))
			return true;
	return false;
}

unsigned
mail_receive(struct mailboxes *mailboxes, unsigned to, struct mail *out, unsigned max)
{
	struct inbox *in = &mailboxes->mail[to];
	return has_mail(in, mailboxes->lcores) ? take(in, mailboxes->lcores, out, max) : 0;
}

struct message_inbox *
mail_inbox(struct mailboxes *mailboxes, unsigned inbox)
{
	return &mailboxes->messages[inbox];
}

void
mail_wake_inbox(struct mailboxes *mailboxes, unsigned inbox)
{
	idle_wake(mailboxes->idles[inbox == INBOX_OF_BUS ? 1 : inbox]);
}

/* The control lcore asks for its messages itself, because it may have to leave them unread. */
bool
mail_waiting(const struct mailboxes *mailboxes, unsigned to)
{
	return has_mail(&mailboxes->mail[to], mailboxes->lcores) ||
	       (to != 0 && inbox_has_messages(&mailboxes->messages[to]));
}
