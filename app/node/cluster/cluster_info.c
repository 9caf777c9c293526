/* app/node/cluster/cluster_info.c - the section cluster of INFO. Any lcore may write it, because it
 * reads only counters. */
#include "app/db/exec/info_fields.h"
#include "app/node/cluster/cluster_node_state.h"

static void
line(struct text *t, const char *prefix, const char *name, const _Atomic uint64_t *counter)
{
	text_add(t, "%s%s:%lu\r\n", prefix, name, counter_read(counter));
}

/* Appends the sum of the reasons from first to last, which are those of one type of message. */
static void
sum_line(struct text *t, const char *name, const struct cluster_node_counters *c,
	 enum message_refusal first, enum message_refusal last)
{
	uint64_t sum = 0;
	for (unsigned i = first; i <= last; i++)
		sum += counter_read(&c->refused[i]);
	text_add(t, "cluster_refused_%s:%lu\r\n", name, sum);
}

static void
refusal_lines(struct text *t, const struct cluster_node_counters *c)
{
	for (unsigned i = 1; i < MESSAGE_REFUSAL_COUNT; i++)
		line(t, "cluster_refused_", message_refusal_name((enum message_refusal)i),
		     &c->refused[i]);
	sum_line(t, "fail_refused", c, MESSAGE_FAIL_UNKNOWN_NODE, MESSAGE_FAIL_ALREADY);
	sum_line(t, "update_refused", c, MESSAGE_UPDATE_UNKNOWN_NODE, MESSAGE_UPDATE_SHARD_UNKNOWN);
	sum_line(t, "mfstart_refused", c, MESSAGE_MFSTART_NOT_A_PRIMARY,
		 MESSAGE_MFSTART_NOT_OUR_REPLICA);
	for (unsigned i = 1; i < BALLOT_COUNT; i++)
		line(t, "cluster_ballot_", ballot_name((enum ballot)i), &c->ballots[i]);
	for (unsigned i = 1; i < ELECTION_REFUSAL_COUNT; i++)
		line(t, "cluster_election_refused_",
		     election_refusal_name((enum election_refusal)i), &c->elections[i]);
	for (unsigned i = 1; i < VOTE_IGNORED_COUNT; i++)
		line(t, "cluster_vote_ignored_", vote_ignored_name((enum vote_ignored)i),
		     &c->votes[i]);
	for (unsigned i = 1; i < CONSENT_REFUSAL_COUNT; i++)
		line(t, "cluster_consent_refused_", consent_refusal_name((enum consent_refusal)i),
		     &c->consents[i]);
	for (unsigned i = 1; i < QUICK_END_COUNT; i++)
		line(t, "cluster_quick_ended_", quick_end_name((enum quick_end)i),
		     &c->quick_ends[i]);
	for (unsigned i = 1; i < DETECTOR_REFUSAL_COUNT; i++)
		line(t, "cluster_detector_refused_",
		     detector_refusal_name((enum detector_refusal)i), &c->detector_refusals[i]);
	for (unsigned i = 1; i < REQUEST_REFUSAL_COUNT; i++)
		line(t, "cluster_command_refused_", request_refusal_name((enum request_refusal)i),
		     &c->requests[i]);
}

uint64_t
cluster_node_links(const struct cluster_node *node)
{
	return atomic_load_explicit(&bus_counters(node->bus)->links, memory_order_relaxed);
}

uint64_t
cluster_node_links_memory(const struct cluster_node *node)
{
	return cluster_node_links(node) * stack_conn_bytes(node->of.stack) + bus_memory(node->bus);
}

void
cluster_node_info(const struct cluster_node *node, struct text *t)
{
	const struct cluster_node_counters *c = &node->counters;
	const struct bus_counters *b = bus_counters(node->bus);
	timeline_info(&node->timeline, t);
	timeline_kept_info(&node->timeline, t);
	const struct info_field control[] = {
		INFO_NUMBER("cluster_steps", counter_read(&c->steps)),
		INFO_NUMBER("cluster_longest_step_us", counter_read(&c->longest_step_us)),
		INFO_NUMBER("control_longest_turn_us", counter_read(&c->longest_turn_us)),
		INFO_NUMBER("control_stalls", counter_read(&c->stalls)),
		INFO_NUMBER("control_longest_stall_us", counter_read(&c->longest_stall_us)),
		/* Earlier names of the two fields above. */
		INFO_NUMBER("cluster_trend_control_stalls", counter_read(&c->stalls)),
		INFO_NUMBER("cluster_saves", counter_read(&c->saves)),
		INFO_NUMBER("cluster_saves_failed", counter_read(&c->saves_failed)),
		INFO_NUMBER("cluster_fences", counter_read(&c->quiesces)),
		INFO_NUMBER("cluster_frames_not_held", counter_read(&c->deferred_effects_refused)),
		INFO_NUMBER("cluster_data_stopped", counter_read(&c->stopped_data)),
		INFO_NUMBER("cluster_replies_made", counter_read(&c->replies_made)),
		INFO_NUMBER("failover_last_time", counter_read(&c->promoted_at_s)),
		INFO_NUMBER("cluster_longest_beat_gap_ms", counter_read(&c->longest_beat_gap_ms)),
	};
	INFO_ADD(t, control);
	for (unsigned i = 0; i < TRACE_COUNT; i++)
		line(t, "cluster_", cluster_trace_name((enum cluster_trace)i), &c->traced[i]);
	refusal_lines(t, c);
	const struct info_field bus[] = {
		INFO_NUMBER("bus_links", counter_read(&b->links)),
		INFO_NUMBER("bus_accepted", counter_read(&b->accepted)),
		INFO_NUMBER("bus_connected", counter_read(&b->connected)),
		INFO_NUMBER("bus_refused_full", counter_read(&b->refused_full)),
		INFO_NUMBER("bus_logins_failed", counter_read(&c->logins_failed)),
		INFO_NUMBER("bus_frames_sent", counter_read(&b->frames_sent)),
		INFO_NUMBER("bus_bytes_sent", counter_read(&b->bytes_sent)),
		INFO_NUMBER("bus_send_forgotten", counter_read(&b->send_forgotten)),
		INFO_NUMBER("bus_messages_dropped", counter_read(&b->messages_dropped)),
		INFO_NUMBER("bus_messages_not_taken", counter_read(&b->messages_not_taken)),
	};
	INFO_ADD(t, bus);
	for (unsigned i = 0; i < BUS_STATUS_COUNT; i++)
		line(t, "bus_frames_", bus_status_name((enum bus_status)i), &b->frames[i]);
	for (unsigned i = 0; i < BUS_END_COUNT; i++)
		line(t, "bus_end_", bus_end_name((enum bus_end)i), &b->ended[i]);
}

/* If the control lcore raises one at the same moment, it stores a new time, never the old one. */
void
cluster_node_forget_longest(struct cluster_node *node)
{
	atomic_store(&node->counters.longest_step_us, 0);
	atomic_store(&node->counters.longest_turn_us, 0);
	atomic_store(&node->counters.longest_stall_us, 0);
	atomic_store(&node->counters.longest_beat_gap_ms, 0);
}
