/* app/data/migration/partner.c - finds a shard in the table of peers, and asks its nodes. */
#include "app/data/migration/partner.h"

#include <stdio.h>

#include "app/data/migration/checks.h"
#include "app/db/exec/clients/users.h"
#include "proto/base/elapsed.h"

#define ASK_AGAIN_US 250000   /* after a question that got no answer */
#define ASK_LIMIT_US 2000000  /* for one question */
#define FORGOTTEN_US 10000000 /* by then, gossip has named a shard that we had not known */
#define PROBE_US_MIN 900      /* between two probes, which become rarer with time */
#define PROBE_US_MAX 250000

static const struct peers *
peers_of(const struct partner *p)
{
	return &p->inquiry.lcore->node->peers;
}

static uint64_t
next_probe_us(uint64_t since_us, uint64_t now_us)
{
	return now_us + sooner(PROBE_US_MIN + elapsed(since_us, now_us) / 4, PROBE_US_MAX);
}

/* Redis 7.0 names no shard, so a replica counts by its primary. */
static bool
get_root(const struct peers *peers, uint32_t index, struct peer *root)
{
	return peers_get(peers, index, root) &&
	       (root->primary == PEER_NONE || peers_get(peers, root->primary, root));
}

static uint32_t
find_node(const struct partner *p, struct peer *found)
{
	return peers_find(peers_of(p), (struct span){p->node.bytes, NODE_ID_LEN}, found);
}

void
partner_begin(struct partner *p, struct migration_lcore *l, const struct node_id *node,
	      const struct node_id *shard)
{
	struct peer peer;
	*p = (struct partner){
		.node = *node, .asked = *node, .seen_us = server_now_us(l->repl->server)};
	channel_init(&p->inquiry, l, NULL);
	if (shard != NULL && !node_id_is_nobody(shard))
		p->shard = *shard;
	else if (find_node(p, &peer) != PEER_NONE)
		p->shard = peer.shard;
}

bool
partner_share_shard(const struct peers *peers, uint32_t a, uint32_t b)
{
	struct peer first, second;
	return get_root(peers, a, &first) && get_root(peers, b, &second) &&
	       (node_id_equal(&first.id, &second.id) ||
		(!node_id_is_nobody(&first.shard) && node_id_equal(&first.shard, &second.shard)));
}

bool
partner_is_ours(const struct partner *p, uint32_t index)
{
	return partner_share_shard(peers_of(p), 0, index);
}

bool
partner_has(const struct partner *p, uint32_t index)
{
	struct peer root;
	if (!get_root(peers_of(p), index, &root))
		return false;
	if (node_id_is_nobody(&p->shard) || node_id_is_nobody(&root.shard))
		return node_id_equal(&root.id, &p->node);
	return node_id_equal(&root.shard, &p->shard) ||
	       (node_id_equal(&root.id, &p->node) && !partner_is_ours(p, index));
}

/* Terms are drawn from the epochs (cluster/sync/term.h). */
static uint64_t
rank_of(const struct peer *primary)
{
	return primary->term != 0 ? primary->term : primary->config_epoch;
}

uint32_t
partner_primary(const struct partner *p, struct peer *found)
{
	uint32_t index = PEER_NONE;
	struct peer peer;
	for (uint32_t i = 1; i < atomic_load(&peers_of(p)->count); i++) {
		if (!peers_get(peers_of(p), i, &peer) || !peer.is_primary || !partner_has(p, i) ||
		    (index != PEER_NONE && rank_of(&peer) <= rank_of(found)))
			continue;
		*found = peer;
		index = i;
	}
	return index;
}

bool
partner_has_failed(const struct partner *p)
{
	struct peer primary;
	return partner_primary(p, &primary) != PEER_NONE && primary.has_failed;
}

/* A shard that gives its last slot to a third one follows it there. */
static bool
has_joined_third_shard(const struct partner *p, uint32_t node)
{
	struct peer root;
	if (!get_root(peers_of(p), node, &root) || !root.is_primary || !root.has_slots ||
	    node_id_is_nobody(&root.shard) || node_id_is_nobody(&p->shard))
		return false;
	for (uint32_t i = 1; i < atomic_load(&peers_of(p)->count); i++)
		if (partner_has(p, i))
			return false;
	return true;
}

bool
partner_is_gone(struct partner *p, uint64_t now_us)
{
	struct peer peer;
	if (partner_primary(p, &peer) != PEER_NONE) {
		p->seen_us = now_us;
		return false;
	}
	uint32_t node = find_node(p, &peer);
	return partner_is_ours(p, node) || has_joined_third_shard(p, node) ||
	       elapsed(p->seen_us, now_us) > FORGOTTEN_US;
}

bool
partner_may_have_revoked(const struct migration_lcore *l)
{
	struct repl *repl = l->repl->node;
	for (unsigned slot = 0; slot < SLOT_COUNT && !repl->sync_repl.on; slot++) {
		const struct moving_task *task = moving_task_of(&repl->moving, slot);
		if (task != NULL && task->imports && task->commits && !task->decided &&
		    slot_owner(l->node->slots, slot) == 0)
			return true;
	}
	return false;
}

/* ---- views ---- */

/* The only member of our synchronous shard can win without asking anybody. */
static bool
can_win_alone(const struct repl *repl, const struct peer *node)
{
	const struct roster *roster = &repl->sync_repl.record.roster;
	return !node_follows(repl->group) && repl->sync_repl.on && roster->members.count == 1 &&
	       sync_set_has(&roster->set, &node->id);
}

/* A replaced primary will take its view from its successor, and a failed node from those that
 * it has to ask before it can lead. */
static bool
is_left_out(const struct partner *p, const struct peer *node, uint32_t leader)
{
	struct peer latest;
	return (node->has_failed && !can_win_alone(p->inquiry.lcore->repl->node, node)) ||
	       (node->is_primary && peers_get(peers_of(p), leader, &latest) &&
		rank_of(node) < rank_of(&latest));
}

/* Nobody replaces a failed primary without slots, except its members with sync-replication. Such a
 * node is what remains when the live nodes of a shard have followed its last slots. */
static bool
is_deserted(const struct partner *p, uint32_t index, const struct peer *primary)
{
	if (!primary->has_failed || primary->has_slots)
		return false;
	return !p->inquiry.lcore->repl->node->sync_repl.on ||
	       peers_count_replicas(peers_of(p), index) == 0;
}

struct agreements
partner_agreements(struct partner *p, uint64_t since_us, uint64_t now_us)
{
	const struct repl *repl = p->inquiry.lcore->repl->node;
	struct slot_claim *h = &repl->facts->slot_claim;
	struct agreements all = {AGREED_BY_ALL, AGREED_BY_ALL, .awaited_ours = PEER_NONE,
				 .awaited_theirs = PEER_NONE};
	struct peer peer;
	uint32_t primary = partner_primary(p, &peer);
	bool probes = now_us >= p->probe_at_us;
	if (!partner_is_gone(p, now_us) && primary == PEER_NONE)
		all.theirs = AGREED_BY_NONE;
	all.has_leader = primary != PEER_NONE && !is_deserted(p, primary, &peer);
	for (uint32_t i = 0; i < atomic_load(&peers_of(p)->count); i++) {
		bool leads = i == 0 || (i == primary && all.has_leader);
		bool is_ours = partner_is_ours(p, i);
		if ((!is_ours && !partner_has(p, i)) || !peers_get(peers_of(p), i, &peer) ||
		    peer.agreed_ms > since_us / 1000)
			continue;
		if (!leads && is_left_out(p, &peer, is_ours ? 0 : primary)) {
			all.omits_theirs |= !is_ours;
			continue;
		}
		enum agreement *shard = is_ours ? &all.ours : &all.theirs;
		enum agreement without = leads                            ? AGREED_BY_NONE
					 : peer.agreed_ms < p->checked_ms ? AGREED_BY_RESPONSIVE
									  : AGREED_BY_PRIMARY;
		if (without < *shard) {
			*shard = without;
			*(is_ours ? &all.awaited_ours : &all.awaited_theirs) = i;
		}
		if (probes)
			atomic_store(&h->probes[i], true);
	}
	if (probes) {
		p->probe_at_us = next_probe_us(since_us, now_us);
		atomic_store(&h->has_probes, true);
		idle_wake(repl->control_idle);
	}
	return all;
}

/* No slot is handed over yet, so any answer agrees. One of the same millisecond counts too. */
bool
partner_check_nodes(struct partner *p, uint64_t since_us, uint64_t now_us)
{
	p->checked_ms = since_us / 1000;
	return elapsed(since_us, now_us) > PARTNER_REPLICAS_US ||
	       partner_agreements(p, since_us - 1000, now_us).theirs == AGREED_BY_ALL;
}

/* ---- questions ---- */

/* A successor does not know the job's protocol, so it offers both kinds of credentials. */
static void
authenticate(struct partner *p)
{
	struct channel *c = &p->inquiry;
	uint8_t secret[PEER_SECRET_LEN];
	if (server_config(c->lcore->repl->server)->masterauth.len > 0) {
		channel_authenticate(c);
		p->lines_to_skip++;
	}
	if (peers_secret(peers_of(p), secret)) {
		spool_add_header(&c->out, '*', 3);
		spool_add_word(&c->out, SPAN("AUTH"));
		spool_add_word(&c->out, SPAN(USER_INTERNAL));
		spool_add_word(&c->out, (struct span){secret, sizeof(secret)});
		p->lines_to_skip++;
	}
}

static void
send_question(struct partner *p, const struct job *job, unsigned slot, uint64_t now_us)
{
	struct channel *c = &p->inquiry;
	bool imports = job->direction == JOB_IMPORT;
	struct peer peer, me;
	if (partner_primary(p, &peer) == PEER_NONE || !peers_get(peers_of(p), 0, &me))
		return;
	if (!node_id_equal(&p->asked, &peer.id))
		p->replaced_us = now_us;
	p->asked = peer.id;
	channel_connect(c, &peer, now_us);
	if (c->link.conn == NULL)
		return;
	p->asked_us = now_us;
	p->lines_to_skip = 1;
	authenticate(p);
	spool_add_header(&c->out, '*', 2);
	spool_add_word(&c->out, SPAN("CLUSTER"));
	spool_add_word(&c->out, SPAN("MYID"));
	spool_add_syncslots(&c->out, imports ? "READY" : "OUTCOME", 2u + imports);
	spool_add_word(&c->out, job_name(job));
	spool_add_number(&c->out, slot);
	if (imports)
		spool_add_word(&c->out, (struct span){me.id.bytes, NODE_ID_LEN});
}

void
partner_hang_up(struct partner *p, uint64_t now_us)
{
	channel_close(&p->inquiry, now_us);
	p->ask_at_us = now_us + ASK_AGAIN_US;
}

static bool
asked_is_replaced(const struct partner *p)
{
	struct peer primary;
	return partner_primary(p, &primary) != PEER_NONE && !node_id_equal(&primary.id, &p->asked);
}

/* A node that has lost its folder returns with another id, and must not answer for the old one.
 * If it refuses CLUSTER MYID to our login, channel_is_ready() has checked its address. */
static const char *
read_answer(struct partner *p, uint64_t now_us)
{
	const char *line;
	while ((line = channel_read_line(&p->inquiry)) != NULL && p->lines_to_skip > 0) {
		if (line[0] == '$' || --p->lines_to_skip > 0 || line[0] == '-')
			continue;
		if (!span_equal(span_of(line), (struct span){p->asked.bytes, NODE_ID_LEN})) {
			partner_hang_up(p, now_us);
			return NULL;
		}
	}
	return line;
}

const char *
partner_ask(struct partner *p, const struct job *job, unsigned slot, uint64_t now_us)
{
	struct channel *c = &p->inquiry;
	if (asked_is_replaced(p))
		channel_close(c, now_us); /* clients are waiting, so ask its successor at once */
	else if (c->link.conn == NULL && now_us < p->ask_at_us)
		return NULL;
	if (c->link.conn == NULL)
		send_question(p, job, slot, now_us);
	bool is_ready = channel_is_ready(c, now_us);
	if (is_ready)
		channel_send(c, &c->out);
	bool is_open = c->link.conn != NULL && elapsed(p->asked_us, now_us) < ASK_LIMIT_US;
	const char *line = is_open && is_ready ? read_answer(p, now_us) : NULL;
	if (line != NULL)
		snprintf(p->answer, sizeof(p->answer), "%s", line);
	if (line != NULL || !is_open || c->link.peer_done)
		partner_hang_up(p, now_us);
	if (line != NULL) /* a node that has just won needs a few milliseconds to know more */
		p->ask_at_us = next_probe_us(p->replaced_us, now_us);
	return line != NULL ? p->answer : NULL;
}

bool
partner_may_answer(const struct migration_lcore *l)
{
	const struct repl *repl = l->repl->node;
	return node_role(repl->group) == ROLE_PRIMARY &&
	       server_allows(l->repl->server, ACTION_LEAD | ACTION_READ) &&
	       atomic_load(&repl->facts->slot_claim.table_is_current) &&
	       ((atomic_load(&repl->fences.needs) & FENCE_COMMITTED) == 0 ||
		repl_read_clock(repl) < atomic_load(&repl->fences.lease_until_us));
}
