/* app/data/repl/synchronous/sync_refusal.c - decides which commands a primary with sync-replication
 * refuses. */
#include "app/data/repl/synchronous/sync_refusal.h"

#include <string.h>

#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/net/resp/client.h"
#include "proto/base/address.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

static const struct {
	const char *name, *log;
} refusals[SYNC_REPL_REFUSAL_COUNT] = {
	/* clang-format off */
	[SYNC_REPL_SERVES] = {"none", "accepting reads and writes"},
	[SYNC_REPL_EMPTY_SET] = {"empty_set",
		"refusing writes, because no replica has joined the synchronous set"},
	[SYNC_REPL_TOO_FEW_REPLICAS] = {"too_few_replicas",
		"refusing writes, because too few replicas of the set are connected"},
	[SYNC_REPL_OUTSIDER] = {"outsider",
		"refusing writes, because a replica without sync-replication could take over"},
	[SYNC_REPL_NO_LEASE] = {"no_lease",
		"refusing reads and writes, because no replica of the set has renewed the lease"},
	[SYNC_REPL_NOT_WHOLE] = {"not_whole",
		"refusing reads and writes, because this node has restarted or has consented to a "
		"failover, and the shard has not elected a primary yet"},
	/* clang-format on */
};

const char *
sync_refusal_name(enum sync_repl_refusal refusal)
{
	return refusals[refusal].name;
}

static enum sync_repl_refusal
refusal_of(const struct repl_lcore *l)
{
	const struct sync_repl *s = &l->node->sync_repl;
	uint32_t least = server_config(l->server)->min_sync_replicas;
	if (!s->commit.leading)
		return SYNC_REPL_NOT_WHOLE;
	if (l->now_us >= s->commit.serves_until_us)
		return SYNC_REPL_NO_LEASE;
	if (s->orders.has_outsider)
		return SYNC_REPL_OUTSIDER;
	if (s->record.roster.set.count == 0)
		return least == 0 ? SYNC_REPL_SERVES : SYNC_REPL_EMPTY_SET;
	return commit_linked(l->node) < greater(least, 1) ? SYNC_REPL_TOO_FEW_REPLICAS
							  : SYNC_REPL_SERVES;
}

/* Every new epoch stops commands for a moment, so only a stop that lasts for a lease is logged. */
static void
log_change(const struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	uint64_t lease_us = sync_lease_ms(server_config(l->server)->cluster_node_timeout_ms) * 1000;
	bool serves = s->refusal == SYNC_REPL_SERVES;
	if (s->refusal == s->logged_refusal ||
	    (!serves && elapsed(s->refusing_since_us, l->now_us) < lease_us))
		return;
	s->logged_refusal = s->refusal;
	notes_add(l->notes, serves ? NOTE_NOTICE : NOTE_WARNING, "sync-replication: %s.",
		  refusals[s->refusal].log);
}

/* A replica keeps both flags. They protect the slots that it is about to take over. */
void
sync_refusal_update(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	enum sync_repl_refusal refusal = refusal_of(l);
	uint32_t flags = refusal >= SYNC_REPL_NO_LEASE ? STOP_NO_SYNC
			 : refusal != SYNC_REPL_SERVES ? STOP_NO_SYNC_WRITES
						       : 0;
	uint32_t before = stops_written(repl->group) & STOP_NO_SYNC;
	bool leads = !node_follows(repl->group) && s->orders.is_primary;
	sync_wait_restart(repl->group,
			  !leads && s->refusal != SYNC_REPL_SERVES ? STOP_NO_SYNC : flags ^ before);
	atomic_store(&repl->group->lacks_only_sync_set, refusal == SYNC_REPL_EMPTY_SET);
	stops_set(repl->group, flags ^ before, flags > before);
	if (s->refusal == SYNC_REPL_SERVES)
		s->refusing_since_us = l->now_us;
	if (!leads)
		s->refusal = s->logged_refusal = SYNC_REPL_SERVES;
	else if (refusal != s->refusal && repl_facts_role_is_settled(repl->facts) &&
		 (s->commit.leading || !s->orders.leads))
		s->refusal = refusal;
	log_change(l);
}

/* After these errors a stock replica keeps its offset. */
const char *
sync_repl_refuse_psync(struct repl *repl, bool in_mode)
{
	struct sync_repl *s = &repl->sync_repl;
	if (group_has(repl->group, STOP_NOT_LEADING) || (in_mode && !s->commit.leading)) {
		atomic_fetch_add(&s->psyncs_refused[SYNC_REPL_NOT_WHOLE], 1);
		return "NOMASTERLINK This node is not a master with all acknowledged writes";
	}
	return NULL;
}

/* ---- outsiders (cluster/sync/outsider.h) ---- */

static bool
is_at(const struct peer *peer, struct session *session)
{
	struct address address;
	if (peer->port != session->replica_port)
		return false;
	if (session->replica_host != NULL && strcmp(session->replica_host, peer->ip) == 0)
		return true;
	return address_parse(span_of(peer->ip), &address) &&
	       address_equal(address, conn_head(client_of_session(session)->conn)->remote_address);
}

/* A node sends PSYNC before the bus tells that it follows us, so it is found by its address. A
 * server at an unknown address may be any outsider. Backup tools name no port. */
static bool
may_be_outsider(const struct repl *repl, struct session *session)
{
	struct peer peer;
	bool has_outsider = false;
	for (uint32_t i = 1; session->replica_port != 0 && i < atomic_load(&repl->peers->count);
	     i++) {
		if (!peers_get(repl->peers, i, &peer))
			continue;
		bool stands = !peer.sync_replication && !peer.no_failover;
		if (is_at(&peer, session))
			return stands;
		has_outsider |= stands && peer.primary == 0 && !peer.has_failed;
	}
	return has_outsider;
}

static bool
is_our_history(const struct repl *repl, struct span id)
{
	return span_equal(id, span_of(repl->id)) || span_equal(id, span_of(repl->id2));
}

static void
note_foreign_psync(struct repl_facts *facts, uint64_t offset)
{
	for (unsigned i = 0; i < FOREIGN_PSYNCS_MAX; i++)
		if (atomic_load(&facts->foreign_psyncs[i]) == offset)
			return;
	uint32_t next = atomic_fetch_add(&facts->next_foreign_psync, 1);
	atomic_store(&facts->foreign_psyncs[next % FOREIGN_PSYNCS_MAX], offset);
}

const char *
sync_refuse_outsider(struct repl *repl, const struct call *call)
{
	int64_t next;
	if (!repl->sync_repl.on || node_follows(repl->group) ||
	    !may_be_outsider(repl, call->session))
		return NULL;
	if (call->argc >= 3 && !is_our_history(repl, call->argv[1]) &&
	    number_parse(call->argv[2].at, call->argv[2].len, &next) && next > 1)
		note_foreign_psync(repl->facts, (uint64_t)next - 1);
	atomic_fetch_add(&repl->sync_repl.psyncs_refused[SYNC_REPL_OUTSIDER], 1);
	return "NOMASTERLINK A replica needs sync-replication or cluster-replica-no-failover";
}
