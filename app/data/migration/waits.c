/* app/data/migration/waits.c - the messages of jobs that wait. */
#include "app/data/migration/waits.h"

#include <stdio.h>

#include "proto/base/elapsed.h"

#define SHOWN_AFTER_US 1000000

#define REVIVE                                                                                     \
	"Restart it, repair its link, or fail it over. If its shard is gone, CLUSTER FORGET that"

/* Each follows the name of the node. */
static const char *const texts[JOB_WAIT_REASON_COUNT] = {
	[JOB_WAIT_REPLICA_LAGS] =
		"this replica lags behind the import. The job goes on slowly until it "
		"catches up, is stopped, or is marked as failed",
	[JOB_WAIT_REPLICA_UNAWARE] =
		"this replica has not saved the new owner. Restart it, repair its "
		"link, or CLUSTER FORGET it. Its failure usually ends the wait too",
	[JOB_WAIT_PRIMARY_UNAWARE] = "it has not saved the new owner. " REVIVE,
	[JOB_WAIT_NO_CLAIM] = "it has not claimed the granted slots. " REVIVE,
	[JOB_WAIT_NO_GRANT] = "it has not confirmed the handover. " REVIVE,
	[JOB_WAIT_NOT_WRITABLE] =
		"it cannot make writes durable. See sync_refusal and "
		"aof_last_write_status in its INFO, and restore its replicas or its disk",
	[JOB_WAIT_WRITES_PAUSED] =
		"its writes are paused by CLIENT PAUSE, a failover or a shutdown. The "
		"job goes on when that ends",
	[JOB_WAIT_OTHER_SNAPSHOT] =
		"it is making a snapshot for a save, a rewrite or a full sync. The "
		"job goes on when that ends",
	[JOB_WAIT_OTHER_JOB] =
		"an earlier migration of these slots has not ended there. See the message "
		"of that job",
};

static bool
is_same(struct job_wait a, struct job_wait b)
{
	return a.reason == b.reason && a.node == b.node;
}

const char *
waits_name_node(const struct peers *peers, uint32_t node, char text[WAITS_NODE_MAX])
{
	struct peer peer;
	if (!peers_get(peers, node, &peer))
		snprintf(text, WAITS_NODE_MAX, "an unknown node");
	else if (node == 0)
		snprintf(text, WAITS_NODE_MAX, "this node");
	else
		snprintf(text, WAITS_NODE_MAX, "node %.*s at %s:%u", NODE_ID_LEN, peer.id.bytes,
			 peer.ip, peer.port);
	return text;
}

struct job_wait
waits_for_agreement(const struct peers *peers, uint32_t node)
{
	struct peer peer;
	if (!peers_get(peers, node, &peer))
		return (struct job_wait){JOB_WAIT_NONE};
	return (struct job_wait){
		peer.is_primary ? JOB_WAIT_PRIMARY_UNAWARE : JOB_WAIT_REPLICA_UNAWARE, node};
}

void
waits_show(struct waits *waits, struct migration_lcore *l, struct job *job, uint64_t now_us)
{
	char name[WAITS_NODE_MAX];
	if (!is_same(waits->now, waits->last)) {
		if (waits->is_shown)
			job->message[0] = '\0';
		waits->is_shown = false;
		waits->last = waits->now;
		waits->since_us = now_us;
	}
	if (waits->is_shown)
		atomic_store_explicit(&l->node->waited_us, now_us, memory_order_relaxed);
	if (waits->now.reason == JOB_WAIT_NONE || waits->is_shown ||
	    elapsed(waits->since_us, now_us) < SHOWN_AFTER_US)
		return;
	waits->is_shown = true;
	job_set_message(job, "Waiting for %s: %s",
			waits_name_node(&l->node->peers, waits->now.node, name),
			texts[waits->now.reason]);
	if (!is_same(waits->now, waits->logged))
		notes_add(l->repl->notes, NOTE_WARNING, "Slot migration %.*s: %s",
			  (int)JOB_NAME_LEN, job->name, job->message);
	waits->logged = waits->now;
}
