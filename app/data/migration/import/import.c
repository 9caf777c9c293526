/* app/data/migration/import/import.c - takes the imports of a data lcore through their phases. */
#include "app/data/migration/import/import.h"

#include <rte_common.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/import/import_state.h"
#include "app/net/resp/client.h"

/* Replicas and the control lcore are polled so often, for so long: the source's writes may wait. */
#define POLL_US  200
#define POLLS_US 100000

bool
import_open(struct slot_migration *node)
{
	struct repl_lcore *first = node->by_server[0]->repl;
	struct moving_slots *moving = &first->node->moving;
	node->imports = first->allocator->alloc(first->allocator, sizeof(*node->imports));
	if (node->imports == NULL)
		return false;
	for (unsigned i = 0; i < SERVER_GROUP_MAX; i++)
		TAILQ_INIT(&node->imports->of[i]);
	node->imports->inherit_at_us = UINT64_MAX;
	node->imports->leads = false;
	moving->group = first->node->group;
	moving->slot_claim = &first->node->facts->slot_claim;
	moving->observer = inherit_observe;
	moving->owner = node;
	return true;
}

/* The connections have ended with their lcores. */
void
import_close(struct slot_migration *node)
{
	struct repl_lcore *first = node->by_server[0]->repl;
	struct import *im;
	if (node->imports == NULL)
		return;
	for (unsigned i = 0; i < SERVER_GROUP_MAX; i++)
		while ((im = TAILQ_FIRST(&node->imports->of[i])) != NULL)
			import_free(node->by_server[i], im);
	first->allocator->release(first->allocator, node->imports, sizeof(*node->imports));
	node->imports = NULL;
}

/* As in Redis, the next attempt asks whichever node has the slots by then. */
static void
try_again(struct migration_lcore *l, struct import *im)
{
	struct peer source;
	uint32_t index = ranges_owner(l->node->slots, im->job->ranges);
	if (has_open_slot(l->node->slots)) {
		import_fail(l, im, JOB_CANCELLED,
			    "Cancelled due to all slot states must be STABLE to start a slot "
			    "migration task.");
		return;
	}
	if (index == 0 || index == PEER_NONE || !peers_get(&l->node->peers, index, &source)) {
		import_fail(l, im, JOB_CANCELLED, "Cancelled due to slots configuration updated");
		return;
	}
	im->job->source = source.id;
	im->job->retries++;
	progress_begin(&im->progress, JOB_REDIS, l->repl->now_us);
	job_set_state(im->job, im->progress.step->state, server_unix_ms(l->repl->server));
	im->acted = im->skips = false;
	import_set_phase(im, PHASE_RUNNING);
}

static bool
may_end(const struct migration_lcore *l, const struct import *im)
{
	return im->phase == PHASE_ENDING && (im->task == NULL || import_may_write(l));
}

/* Returns whether a failed import needs a barrier before its keys are deleted. */
static bool
must_let_go(const struct import *im)
{
	return im->phase == PHASE_CLEANING && (im->shows || import_is_bound(im));
}

/* A replica that is promoted must not take a part of the keys for a prepared import. */
static void
let_go(struct migration_lcore *l, struct import *im)
{
	import_show(l, im, false);
	if (import_is_bound(im))
		take_record(l, im, false, false);
}

static bool
turn(struct migration_lcore *l, struct import *im)
{
	bool busy = im->phase == PHASE_RUNNING && import_run(l, im);
	if (im->phase != PHASE_RUNNING)
		import_hang_up(l, im);
	if (im->phase == PHASE_CLEANING && !must_let_go(im) && import_trim(l, im, &busy))
		import_set_phase(im, PHASE_ENDING);
	if (im->phase == PHASE_RESTING && l->repl->now_us >= im->rests_until_us)
		try_again(l, im);
	if (im->phase == PHASE_GONE && im->claims)
		im->claims = !acquire_is_over(slot_claim_answer(&l->repl->node->facts->slot_claim));
	if (im->phase != PHASE_GONE || im->claims)
		return busy;
	import_free(l, im);
	return true;
}

static bool
inherits(const struct migration_lcore *l)
{
	return l->repl->self == 1 && l->node->imports->inherit_at_us != UINT64_MAX;
}

bool
import_turn(struct migration_lcore *l, uint64_t)
{
	bool busy = false;
	for (struct import *im = TAILQ_FIRST(imports_of(l)), *next; im != NULL; im = next) {
		next = TAILQ_NEXT(im, link);
		busy |= turn(l, im);
	}
	if (TAILQ_EMPTY(imports_of(l)) && !inherits(l))
		l->sides &= ~(unsigned)SIDE_IMPORT;
	return busy || import_wants_barrier(l);
}

uint64_t
import_next_at(const struct migration_lcore *l)
{
	const struct import *im;
	TAILQ_FOREACH (im, imports_of(l), link) {
		uint64_t since_us = RTE_MAX(im->asked_us, im->progress.entered_us);
		if (im->phase == PHASE_RUNNING && im->polls &&
		    l->repl->now_us < since_us + POLLS_US)
			return l->repl->now_us + POLL_US;
	}
	return l->repl->now_us + IMPORT_REST_US;
}

bool
import_wants_barrier(const struct migration_lcore *l)
{
	const struct import *im;
	TAILQ_FOREACH (im, imports_of(l), link)
		if (im->wants_barrier || may_end(l, im) || (must_let_go(im) && import_may_write(l)))
			return true;
	return inherits(l) && l->repl->now_us >= l->node->imports->inherit_at_us;
}

void
import_act(struct migration_lcore *l)
{
	struct import *im;
	if (inherits(l))
		inherit_tasks(l->node);
	TAILQ_FOREACH (im, imports_of(l), link) {
		if (im->phase == PHASE_RUNNING && im->wants_barrier)
			import_run(l, im);
		if (must_let_go(im) && import_may_write(l))
			let_go(l, im);
		if (may_end(l, im)) {
			import_hang_up(l, im);
			import_end(l, im);
		}
	}
}

/* ---- connections ---- */

void
import_client_gone(struct migration_lcore *l, struct client *client)
{
	struct import *im;
	TAILQ_FOREACH (im, imports_of(l), link)
		if (im->channels[CHANNEL_MAIN].link.client == client)
			link_lose_client(&im->channels[CHANNEL_MAIN].link);
}

void
import_stop(struct migration_lcore *l)
{
	struct import *im;
	TAILQ_FOREACH (im, imports_of(l), link) {
		if (import_may_fail(im))
			import_fail(l, im, JOB_CANCELLED, "The node is shutting down");
		import_hang_up(l, im);
	}
}
