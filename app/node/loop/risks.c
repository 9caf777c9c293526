/* app/node/loop/risks.c - runs the tests of the table, and publishes what they find. */
#include "app/node/loop/risks.h"

#include "app/data/persist/aof/aof_state.h"
#include "app/data/repl/synchronous/sync_info.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/text.h"
#include "app/node/loop/node.h"
#include "app/node/loop/risk_table.h"
#include "app/sys/threads/log.h"
#include "cluster/core/view.h"
#include "proto/base/elapsed.h"

#define ROUND_US     100000
#define LOG_AFTER_US 5000000 /* starts and failovers raise risks for a shorter time */
#define READ_TRIES   100

static const char *const severities[] = {
	[RISK_INFO] = "info", [RISK_WARNING] = "warning", [RISK_CRITICAL] = "critical"};

/* ---- data lcores ---- */

static unsigned
flags_of(const struct data_lcore *first)
{
	const struct repl *repl = first->repl.node;
	const struct persist *persist = first->persist.node;
	unsigned flags = 0;
	if (stops_pause_name(server_stops(first->server)) != NULL)
		flags |= RISK_FLAG_PAUSED;
	if (server_stops(first->server) & STOP_CLIENT_PAUSE)
		flags |= RISK_FLAG_CLIENT_PAUSE;
	if (persist->aof->rewrite.last_failed)
		flags |= RISK_FLAG_REWRITE_FAILED;
	if (repl->sync_repl.on && !sync_repl_is_complete(&first->repl))
		flags |= RISK_FLAG_LACKS_MEMBER;
	if (persist->departed.path != NULL && !departed_slots_are_pending(&persist->departed))
		flags |= RISK_FLAG_SLOTS_CHECKED;
	return flags;
}

void
risks_report(struct data_lcore *d)
{
	struct risk_report *report = &d->node->risks.reports[d->index - 1];
	struct node_memory stream = {0};
	uint64_t used = memory_used(d->server);
	uint64_t counted =
		used - memory_buffers_not_counted(d->server) - allocator_kept(d->data_allocator);
	if (d->index == 1) {
		repl_memory(d->repl.node, &stream);
		atomic_store_explicit(&report->flags, flags_of(d), memory_order_relaxed);
	}
	atomic_store_explicit(&report->used, used + stream.backlog + stream.replicas,
			      memory_order_relaxed);
	atomic_store_explicit(&report->counted, counted, memory_order_relaxed);
}

/* ---- the control lcore ---- */

static void
log_change(const struct risk *risk, struct risk_state *state, bool is_due, const char *detail)
{
	if (is_due == state->is_logged)
		return;
	state->is_logged = is_due;
	if (is_due)
		log_warning("Risk %s (%s): %s%s%s. %s", risk->name, severities[risk->severity],
			    risk->problem, detail[0] != '\0' ? ": " : "", detail, risk->remedy);
	else
		log_notice("Risk %s has ended.", risk->name);
}

/* Returns whether the risk is raised. A detail can quote a peer or a file's name. */
static bool
judge(const struct risk *risk, struct risk_state *state, const struct risk_input *in)
{
	char detail[RISK_DETAIL_MAX] = {0};
	struct text t = {.at = detail, .size = sizeof(detail) - 1};
	bool holds = (in->cluster != NULL || !risk->needs_cluster) && risk->test(in, &t);
	if (!holds || state->since_us == 0)
		state->since_us = holds ? in->now_us : 0;
	uint64_t age_us = elapsed(state->since_us, in->now_us);
	bool is_raised = holds && age_us >= risk->grace_s * UINT64_C(1000000);
	detail[t.len] = '\0';
	for (size_t i = 0; i < t.len; i++)
		if ((unsigned char)detail[i] < ' ' || detail[i] == '=')
			detail[i] = ' ';
	if (is_raised)
		shared_words_write(&state->detail_version, state->detail, detail,
				   RISK_DETAIL_WORDS);
	log_change(risk, state, is_raised && age_us >= LOG_AFTER_US, detail);
	return is_raised;
}

/* With sync-replication, the winner needs min-sync-replicas of the other members, or an arbiter. */
static bool
shard_survives_us(const struct risk_input *in)
{
	const struct roster *roster = &in->cluster->facts->sync.roster;
	if (!in->cluster->consent.on)
		return in->cluster->voter_count >= 3;
	return (in->flags & RISK_FLAG_LACKS_MEMBER) == 0 &&
	       roster->members.count > in->config->min_sync_replicas &&
	       (roster->members.count > 1 || roster->tiebreak.number != 0);
}

/* A stock replica does not act on the crash notice. */
static bool
has_successor(const struct risk_input *in)
{
	const struct cluster *c = in->cluster;
	bool is_online = false, may_stand = false;
	if (c == NULL || !node_votes(&c->nodes[0]) || !c->health.ok || !c->config.quick_election)
		return false;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		is_online |= atomic_load(&in->node->repl->replicas[i].state) == REPLICA_ONLINE;
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		may_stand |= n->in_use && n->primary == 0 && n->kind == PEER_QUICK &&
			     !node_has(n, NODE_PFAIL | NODE_FAIL | NODE_NOFAILOVER);
	return is_online && may_stand && shard_survives_us(in);
}

static void
run_tests(void *risk_input, const struct cluster *cluster, uint64_t failed_saves)
{
	struct risk_input *in = risk_input;
	struct risks *risks = &in->node->risks;
	uint64_t raised = 0;
	in->cluster = cluster;
	in->failed_saves = failed_saves;
	for (unsigned i = 0; i < risk_count; i++)
		raised |= (uint64_t)judge(&risk_table[i], &risks->states[i], in) << i;
	atomic_store(&risks->raised, raised);
	atomic_store(&risks->has_successor, has_successor(in));
}

/* A script that has waited for cluster_state:ok must not find the earlier risks. */
void
risks_turn(struct local_node *node)
{
	struct risks *risks = &node->risks;
	uint64_t now_us = clock_now_us(&node->clock);
	uint64_t changes = node->cluster != NULL ? cluster_node_state_changes(node->cluster) : 0;
	if (node->stopping || (now_us < risks->at_us && changes == risks->state_changes))
		return;
	risks->at_us = now_us + ROUND_US;
	risks->state_changes = changes;
	struct risk_input in = {.node = node,
				.config = node->config,
				.history = &risks->history,
				.now_us = now_us,
				.flags = atomic_load(&risks->reports[0].flags)};
	for (unsigned i = 0; i < node->data_count; i++) {
		in.used += atomic_load(&risks->reports[i].used);
		in.counted += atomic_load(&risks->reports[i].counted);
	}
	/* The lcores report at different moments, so a sum may be negative. */
	in.used = (int64_t)in.used > 0 ? in.used : 0;
	in.counted = (int64_t)in.counted > 0 ? in.counted : 0;
	if (node->cluster != NULL)
		cluster_node_inspect(node->cluster, run_tests, &in);
	else
		run_tests(&in, NULL, 0);
}

/* ---- INFO ---- */

static void
describe(const struct risk *risk, const struct risk_state *state, struct text *t)
{
	char detail[RISK_DETAIL_MAX];
	uint32_t version;
	bool is_whole = false;
	for (unsigned i = 0; i < READ_TRIES && !is_whole; i++)
		is_whole = shared_words_read(&state->detail_version, state->detail, detail,
					     RISK_DETAIL_WORDS, &version);
	text_add(t, "risk_severity_%s:%s\r\n", risk->name, severities[risk->severity]);
	text_add(t, "risk_problem_%s:%s\r\n", risk->name, risk->problem);
	text_add(t, "risk_detail_%s:%s\r\n", risk->name, is_whole ? detail : "");
	text_add(t, "risk_remedy_%s:%s\r\n", risk->name, risk->remedy);
}

/* Redis's Prometheus exporter passes on the numeric fields whose names begin with "cluster_". */
void
risks_info(const struct risks *risks, struct text *t)
{
	uint64_t raised = atomic_load(&risks->raised);
	unsigned counts[RISK_CRITICAL + 1] = {0};
	for (unsigned i = 0; i < risk_count; i++)
		counts[risk_table[i].severity] += (raised >> i & 1) != 0;
	text_add(t, "cluster_risks_critical:%u\r\n", counts[RISK_CRITICAL]);
	text_add(t, "cluster_risks_warning:%u\r\n", counts[RISK_WARNING]);
	for (unsigned i = 0; i < risk_count; i++)
		text_add(t, "cluster_risk_%s:%lu\r\n", risk_table[i].name, raised >> i & 1);
	for (unsigned i = 0; i < risk_count; i++)
		if ((raised >> i & 1) != 0)
			describe(&risk_table[i], &risks->states[i], t);
}
