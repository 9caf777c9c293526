/* tests/sim/cluster/check.c - passes each event to all checkers that have a function for it. */
#include "tests/sim/cluster/check.h"

#include <stdlib.h>

#include "proto/base/assert.h"

static const struct checker *const checkers[] = {
	&check_votes, &check_wins,  &check_slots,  &check_epochs,  &check_disk,     &check_failure,
	&check_bids,  &check_links, &check_chains, &check_replies, &check_restarts, &check_quick,
};
#define CHECKER_COUNT (sizeof(checkers) / sizeof(checkers[0]))
static_assert(CHECKER_COUNT <= WORLD_CHECKERS, "room for the state of every checker");

void
check_init(struct world *w)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++) {
		const struct checker *checker = checkers[i];
		w->checks[i] = checker->init != NULL ? checker->init(w)
						     : calloc(w->host_count, checker->host_size);
		ASSERT(w->checks[i] != NULL || checker->init != NULL);
	}
}

void
check_free(struct world *w)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->free != NULL)
			checkers[i]->free(w->checks[i]);
		else
			free(w->checks[i]);
}

void
check_boot(struct world *w, const struct host *h)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->boot != NULL)
			checkers[i]->boot(w->checks[i], w, h);
}

void
check_send(struct world *w, const struct host *h, const struct bus_head *head, uint64_t after,
	   uint32_t to)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->send != NULL)
			checkers[i]->send(w->checks[i], w, h, head, after, to);
}

void
check_receive(struct world *w, const struct host *h, const struct host *from,
	      const struct bus_msg *msg)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->receive != NULL)
			checkers[i]->receive(w->checks[i], w, h, from, msg);
}

void
check_notice(struct world *w, const struct host *h, uint32_t from, const struct notice *notice)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->notice != NULL)
			checkers[i]->notice(w->checks[i], w, h, from, notice);
}

void
check_trace(struct world *w, const struct host *h, const struct effect *effect)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->trace != NULL)
			checkers[i]->trace(w->checks[i], w, h, effect);
}

void
check_persisted(struct world *w, const struct host *h)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->persisted != NULL)
			checkers[i]->persisted(w->checks[i], w, h);
}

void
check_full_sync(struct world *w, const struct host *h, const struct host *primary)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->full_sync != NULL)
			checkers[i]->full_sync(w->checks[i], w, h, primary);
}

void
check_stepped(struct world *w, const struct host *h)
{
	for (unsigned i = 0; i < CHECKER_COUNT; i++)
		if (checkers[i]->stepped != NULL)
			checkers[i]->stepped(w->checks[i], w, h);
}
