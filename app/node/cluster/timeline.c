/* app/node/cluster/timeline.c - each step ends where the next begins, so their sum is the total. */
#include "app/node/cluster/timeline.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/exec/info_fields.h"
#include "cluster/core/view.h"
#include "cluster/effect.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

#define MS(us) (us) / 1000, (us) % 1000 /* for "%lu.%03lu" */

static const char *const cause_names[FAILOVER_CAUSE_COUNT] = {
	[FAILOVER_NO_CAUSE] = "none",
	[FAILOVER_CRASH_NOTICE] = "crash_notice",
	[FAILOVER_CONFIRMED_SILENCE] = "confirmed_silence",
	[FAILOVER_NODE_TIMEOUT] = "node_timeout",
	[FAILOVER_RESTART_HANDOVER] = "restart_handover",
	[FAILOVER_SHUTDOWN_HANDOVER] = "shutdown_handover",
	[FAILOVER_MANUAL] = "manual",
	[FAILOVER_FORCED] = "forced",
	[FAILOVER_TAKEOVER] = "takeover",
	[FAILOVER_DISK_ERROR] = "disk_error",
	[FAILOVER_RECOVERY] = "recovery",
	[FAILOVER_FAILBACK] = "failback",
};

static const char *const step_names[FAILOVER_STEP_COUNT] = {
	[FAILOVER_DETECT] = "detect",   [FAILOVER_WAIT] = "wait", [FAILOVER_VOTE] = "vote",
	[FAILOVER_CONSENT] = "consent", [FAILOVER_SAVE] = "save", [FAILOVER_SWITCH] = "switch",
};

/* ---- steps ---- */

static void
move_to(struct timeline *t, enum failover_step step, uint64_t now_us)
{
	t->step_us[t->step] += elapsed(t->step_at_us, now_us);
	t->step = step;
	t->step_at_us = now_us;
}

/* A FAIL flag can be older than our role, or come from nodes.conf. Its times are then unknown. */
static void
begin(struct timeline *t, enum failover_cause cause, uint64_t epoch, uint64_t now_us)
{
	const struct failover_ground *ground = &t->grounds[cause];
	memset(t->step_us, 0, sizeof(t->step_us));
	t->cause = cause;
	t->epoch = epoch;
	t->step_us[FAILOVER_DETECT] = ground->detect_us;
	t->step = FAILOVER_WAIT;
	t->step_at_us = ground->at_us != 0 ? ground->at_us : now_us;
	t->published_us = 0;
}

static uint64_t
silence_us(const struct cluster *c, uint32_t node)
{
	uint64_t heard_ms = c->nodes[node].data_received_ms;
	return heard_ms != 0 ? elapsed(heard_ms, c->now_ms) * 1000 : 0;
}

static void
on_trace(struct timeline *t, const struct cluster *c, const struct effect *e, uint64_t now_us)
{
	switch (e->trace) {
	case TRACE_CRASH_NOTICED: /* a notice does not tell when the process ended */
		t->grounds[FAILOVER_CRASH_NOTICE] = (struct failover_ground){now_us, 0};
		break;
	case TRACE_SILENCE_CONFIRMED:
		t->grounds[FAILOVER_CONFIRMED_SILENCE] =
			(struct failover_ground){now_us, e->number * 1000};
		break;
	case TRACE_FAIL:
	case TRACE_FAIL_TOLD:
		if (e->node == c->nodes[0].primary)
			t->grounds[FAILOVER_NODE_TIMEOUT] = t->grounds[FAILOVER_RESTART_HANDOVER] =
				(struct failover_ground){now_us, silence_us(c, e->node)};
		break;
	case TRACE_MANUAL_STARTED:
		t->grounds[c->manual.cause] = (struct failover_ground){now_us, 0};
		break;
	case TRACE_ELECTION_WAITING:
		if (c->recovery.stands && c->election.collisions == 0)
			t->grounds[FAILOVER_RECOVERY] =
				(struct failover_ground){now_us, c->recovery.silent_ms * 1000};
		break;
	case TRACE_ELECTION_ASKING:
		begin(t, c->election.cause, e->number, now_us);
		move_to(t, FAILOVER_VOTE, now_us);
		break;
	case TRACE_CONSENT_ASKED: /* a primary asks too, for a new epoch */
		if (t->step == FAILOVER_VOTE)
			move_to(t, FAILOVER_CONSENT, now_us);
		break;
	case TRACE_TAKEOVER:
		begin(t, FAILOVER_TAKEOVER, e->number, now_us);
		move_to(t, FAILOVER_SAVE, now_us);
		break;
	case TRACE_WON:
		move_to(t, FAILOVER_SAVE, now_us);
		break;
	default:
		break;
	}
}

/* The effect has waited for the disk, so it may be of an earlier role than the one in c. */
static void
on_role(struct timeline *t, const struct cluster *c, uint32_t primary, uint64_t now_us)
{
	if (t->step == FAILOVER_SAVE && primary == NODE_NONE)
		move_to(t, FAILOVER_SWITCH, now_us);
	else if (t->step >= FAILOVER_SAVE && node_is_replica(&c->nodes[0]))
		t->cause = FAILOVER_NO_CAUSE;
	t->grounds[FAILOVER_NODE_TIMEOUT] = t->grounds[FAILOVER_RESTART_HANDOVER] =
		(struct failover_ground){0};
}

void
timeline_on_effect(struct timeline *t, const struct cluster *c, const struct effect *e,
		   uint64_t now_us)
{
	if (e->kind == EFFECT_TRACE)
		on_trace(t, c, e, now_us);
	else if (e->kind == EFFECT_ROLE)
		on_role(t, c, e->node, now_us);
	else if (e->kind == EFFECT_SLOTS && t->step == FAILOVER_SWITCH && t->published_us == 0)
		t->published_us = now_us;
}

bool
timeline_on_role_taken(struct timeline *t, uint64_t taken_us)
{
	if (t->cause == FAILOVER_NO_CAUSE || t->step != FAILOVER_SWITCH)
		return false;
	move_to(t, FAILOVER_SWITCH, taken_us > t->published_us ? taken_us : t->published_us);
	for (unsigned i = 0; i < FAILOVER_STEP_COUNT; i++)
		atomic_store(&t->last.step_us[i], t->step_us[i]);
	atomic_store(&t->last.cause, t->cause);
	atomic_store(&t->last.epoch, t->epoch);
	t->cause = FAILOVER_NO_CAUSE;
	return true;
}

void
timeline_keep(struct timeline *t, uint64_t unix_s)
{
	uint64_t count = atomic_load(&t->kept_count), total_us = 0;
	struct promotion *p = &t->kept[count % countof(t->kept)];
	for (unsigned i = 0; i < FAILOVER_STEP_COUNT; i++)
		total_us += counter_read(&t->last.step_us[i]);
	atomic_store(&p->cause, counter_read(&t->last.cause));
	atomic_store(&p->epoch, counter_read(&t->last.epoch));
	atomic_store(&p->total_us, total_us);
	atomic_store(&p->unix_s, unix_s);
	atomic_store(&t->kept_count, count + 1);
}

/* ---- output ---- */

void
timeline_describe(const struct timeline *t, struct text *out)
{
	uint64_t total_us = 0;
	text_add(out, "Failover complete: cause %s, epoch %lu;",
		 cause_names[counter_read(&t->last.cause)], counter_read(&t->last.epoch));
	for (unsigned i = 0; i < FAILOVER_STEP_COUNT; i++) {
		uint64_t us = counter_read(&t->last.step_us[i]);
		text_add(out, " %s %lu.%03lu,", step_names[i], MS(us));
		total_us += us;
	}
	text_add(out, " total %lu.%03lu ms", MS(total_us));
}

void
timeline_info(const struct timeline *t, struct text *out)
{
	uint64_t total_us = 0, epoch = atomic_load(&t->last.epoch);
	const struct info_field fields[] = {
		INFO_TEXT("failover_last_cause", cause_names[counter_read(&t->last.cause)]),
		INFO_NUMBER("failover_last_epoch", epoch),
	};
	INFO_ADD(out, fields);
	for (unsigned i = 0; i < FAILOVER_STEP_COUNT; i++) {
		uint64_t us = counter_read(&t->last.step_us[i]);
		text_add(out, "failover_last_%s_ms:%lu.%03lu\r\n", step_names[i], MS(us));
		total_us += us;
	}
	text_add(out, "failover_last_total_ms:%lu.%03lu\r\n", MS(total_us));
}

/* Redis's exporter passes on only numbers whose names begin with cluster_. So the latest promotion
 * of each cause also gets two fields that have the cause in their names. */
void
timeline_kept_info(const struct timeline *t, struct text *out)
{
	uint64_t count = atomic_load(&t->kept_count);
	bool is_shown[FAILOVER_CAUSE_COUNT] = {};
	for (uint64_t age = 0; age < count && age < TIMELINE_KEPT; age++) {
		const struct promotion *p = &t->kept[(count - 1 - age) % countof(t->kept)];
		uint64_t cause = counter_read(&p->cause), us = counter_read(&p->total_us);
		uint64_t unix_s = counter_read(&p->unix_s);
		const char *name = cause_names[cause];
		text_add(out, "failover%lu:time=%lu,cause=%s,epoch=%lu,total_ms=%lu.%03lu\r\n", age,
			 unix_s, name, counter_read(&p->epoch), MS(us));
		if (is_shown[cause])
			continue;
		is_shown[cause] = true;
		text_add(out, "cluster_failover_time_%s:%lu\r\n", name, unix_s);
		text_add(out, "cluster_failover_ms_%s:%lu.%03lu\r\n", name, MS(us));
	}
}
