/* proto/inet/tcp_recovery.c - the pool, and the receiver's half of SACK: each ACK reports what
 * arrived out of order (RFC 2018 4), and once what arrived twice (RFC 2883 4). */
#include "proto/inet/tcp_recovery.h"

#include "proto/inet/tcp_internal.h"

#define SACK_HEAD_SIZE  4
#define SACK_BLOCK_SIZE 8

void
tcp_recovery_pool_init(struct tcp_recovery_pool *pool, struct tcp_recovery *recoveries,
		       uint32_t count)
{
	*pool = (struct tcp_recovery_pool){
		.unused = recoveries, .count = count, .free_count = count};
}

struct tcp_recovery *
tcp_recovery_need(struct tcp *t)
{
	struct tcp_recovery_pool *pool = t->config->recovery_pool;
	if (t->recovery != NULL || pool == NULL)
		return t->recovery;
	struct tcp_recovery *recovery = pool->free;
	if (pool->free_count == 0) {
		pool->refused++;
		return NULL;
	}
	if (recovery != NULL)
		pool->free = recovery->next_free;
	else
		recovery = pool->unused++;
	pool->free_count--;
	recovery->scoreboard.count = 0;
	recovery->rto_at_us = recovery->reorder_at_us = TCP_NEVER;
	recovery->ooo.count = 0;
	recovery->again = (struct range){0, 0};
	recovery->recent_count = 0;
	t->recovery = recovery;
	return recovery;
}

void
tcp_recovery_drop(struct tcp *t)
{
	struct tcp_recovery *recovery = t->recovery;
	if (recovery == NULL)
		return;
	struct tcp_recovery_pool *pool = t->config->recovery_pool;
	recovery->next_free = pool->free;
	pool->free = recovery;
	pool->free_count++;
	t->recovery = NULL;
}

void
tcp_recovery_settle(struct tcp *t)
{
	const struct tcp_recovery *recovery = t->recovery;
	if (recovery != NULL && recovery->scoreboard.count == 0 && recovery->ooo.count == 0 &&
	    recovery->again.left == recovery->again.right)
		tcp_recovery_drop(t);
}

void
tcp_forget_ahead(struct tcp *t)
{
	if (t->recovery == NULL)
		return;
	t->recovery->ooo.count = 0;
	tcp_recovery_settle(t);
}

void
tcp_note_again(struct tcp *t, tcp_seq left, tcp_seq right)
{
	if ((t->marks & TCP_MARK_SACK) == 0 || t->state == TCP_TIME_WAIT || !seq_lt(left, right))
		return;
	struct tcp_recovery *recovery = tcp_recovery_need(t);
	if (recovery != NULL)
		recovery->again = (struct range){left, right};
}

void
tcp_note_recent(struct tcp *t, tcp_seq seq)
{
	struct tcp_recovery *recovery = t->recovery;
	recovery->recent_count = (uint8_t)least(recovery->recent_count + 1u, TCP_SACK_RECENT);
	for (unsigned i = recovery->recent_count - 1u; i > 0; i--)
		recovery->recent[i] = recovery->recent[i - 1];
	recovery->recent[0] = seq;
}

/* A run is reported once, however often it is found. */
static void
add_block(struct tcp_options *options, unsigned first, unsigned max, struct range run)
{
	for (unsigned i = first; i < options->sack_count; i++)
		if (options->sack[i].left == run.left)
			return;
	if (options->sack_count >= max)
		return;
	options->sack[options->sack_count].left = run.left;
	options->sack[options->sack_count].right = run.right;
	options->sack_count++;
}

static unsigned
blocks_max(const struct tcp *t)
{
	return t->marks & TCP_MARK_TIMESTAMPS ? TCP_SACK_BLOCKS_MAX - 1 : TCP_SACK_BLOCKS_MAX;
}

void
tcp_sack_fill(const struct tcp *t, struct tcp_options *options)
{
	const struct tcp_recovery *recovery = t->recovery;
	unsigned max = blocks_max(t), first = 0;
	options->sack_count = 0;
	if (recovery->again.left != recovery->again.right) {
		add_block(options, 0, max, recovery->again);
		first = 1; /* the run around it is told as well */
	}
	for (unsigned r = 0; r < recovery->recent_count; r++)
		for (unsigned i = 0; i < recovery->ooo.count; i++)
			if (seq_le(recovery->ooo.at[i].left, recovery->recent[r]) &&
			    seq_lt(recovery->recent[r], recovery->ooo.at[i].right))
				add_block(options, first, max, recovery->ooo.at[i]);
	for (unsigned i = 0; i < recovery->ooo.count; i++)
		add_block(options, first, max, recovery->ooo.at[i]);
}

uint16_t
tcp_sack_size(const struct tcp *t)
{
	const struct tcp_recovery *recovery = t->recovery;
	if (recovery == NULL || (t->marks & TCP_MARK_SACK) == 0)
		return 0;
	unsigned blocks =
		least(recovery->ooo.count + (recovery->again.left != recovery->again.right),
		      blocks_max(t));
	return (uint16_t)(blocks > 0 ? SACK_HEAD_SIZE + SACK_BLOCK_SIZE * blocks : 0);
}
