/* app/data/migration/import/progress.c - the two protocols as tables.
 *
 * A source pauses for 10 s by default, and Valkey for at least 2 s from its grant. Neither tells
 * when the pause began. So the deadline counts from a message of ours that came before it, which
 * also holds if this process is stalled in between. Half of the pause is kept as a margin.
 */
#include "app/data/migration/import/progress.h"

#include <stdcountof.h>

#include "app/db/exec/handler.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define PAUSE_MS      UINT64_C(10000)
#define WINDOW_ACKS   4u /* Redis gets at least so many ACKs in the time for a claim */
#define GRANT_US      1500000
#define VALKEY_ACK_US 1000000
#define REDIS_ACK_US  100000

/* clang-format off */
static const struct import_step valkey[] = {
	{"waiting-for-ack", ACTION_ANNOUNCE, AWAIT_EMPTY_SLOTS, NULL, CHANNEL_MAIN, false},
	{"waiting-for-ack", ACTION_NONE, AWAIT_WORD, "ack", CHANNEL_MAIN, false},
	{"receiving-snapshot", ACTION_NONE, AWAIT_WORD, "snapshot-eof", CHANNEL_MAIN, false},
	{"receiving-snapshot", ACTION_NONE, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, false},
	{"waiting-for-paused", ACTION_REQUEST_PAUSE, AWAIT_WORD, "paused", CHANNEL_MAIN, false},
	{"waiting-for-paused", ACTION_PREPARE, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, false},
	{"failover-requested", ACTION_REQUEST_FAILOVER, AWAIT_WORD, "failover-granted", CHANNEL_MAIN, false},
	{"failover-granted", ACTION_DECIDE, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, false},
	{"failover-granted", ACTION_CLAIM, AWAIT_CLAIM, NULL, CHANNEL_MAIN, false},
};

static const struct import_step redis[] = {
	{"none", ACTION_ANNOUNCE, AWAIT_EMPTY_SLOTS, NULL, CHANNEL_MAIN, false},
	{"connecting", ACTION_CONNECT, AWAIT_CONNECTION, NULL, CHANNEL_MAIN, false},
	{"auth-reply", ACTION_AUTH, AWAIT_REPLY, "+OK", CHANNEL_MAIN, false},
	{"handshake-reply", ACTION_SAY_NODE_ID, AWAIT_REPLY, "+OK", CHANNEL_MAIN, false},
	{"syncslots-reply", ACTION_SAY_SYNC, AWAIT_REPLY, "+RDBCHANNELSYNCSLOTS", CHANNEL_MAIN, false},
	{"init-rdbchannel", ACTION_CONNECT, AWAIT_CONNECTION, NULL, CHANNEL_SNAPSHOT, false},
	{"init-rdbchannel", ACTION_AUTH, AWAIT_REPLY, "+OK", CHANNEL_SNAPSHOT, false},
	{"init-rdbchannel", ACTION_SAY_RDBCHANNEL, AWAIT_REPLY, "+SLOTSSNAPSHOT", CHANNEL_SNAPSHOT, false},
	{"accumulate-buffer", ACTION_NONE, AWAIT_WORD, "snapshot-eof", CHANNEL_SNAPSHOT, false},
	{"ready-to-stream", ACTION_CLOSE_SNAPSHOT, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, false},
	{"wait-stream-eof", ACTION_REQUEST_PAUSE, AWAIT_WORD, "paused", CHANNEL_MAIN, true},
	{"wait-stream-eof", ACTION_PREPARE, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, true},
	{"wait-stream-eof", ACTION_REQUEST_FAILOVER, AWAIT_WORD, "stream-eof", CHANNEL_MAIN, false},
	{"takeover", ACTION_DECIDE, AWAIT_REPLICAS, NULL, CHANNEL_MAIN, false},
	{"takeover", ACTION_CLAIM, AWAIT_CLAIM, NULL, CHANNEL_MAIN, false},
};
/* clang-format on */

void
progress_begin(struct progress *p, enum job_protocol protocol, uint64_t now_us)
{
	*p = (struct progress){.protocol = protocol,
			       .step = protocol == JOB_VALKEY ? valkey : redis,
			       .entered_us = now_us,
			       .heard_us = now_us};
	progress_expect_pause(p, PAUSE_MS);
}

void
progress_expect_pause(struct progress *p, uint64_t pause_ms)
{
	p->window_us = (pause_ms < PAUSE_MS ? pause_ms : PAUSE_MS) * 1000 / 2;
}

void
progress_resume(struct progress *p, uint64_t now_us)
{
	progress_begin(p, p->protocol, now_us);
	while (p->step->action != ACTION_DECIDE)
		p->step++;
}

static void
allow_claim_until(struct progress *p, uint64_t at_us)
{
	p->claim_by_us = at_us > p->claim_by_us ? at_us : p->claim_by_us;
}

void
progress_advance(struct progress *p, uint64_t now_us)
{
	ASSERT(p->step->wait != AWAIT_CLAIM);
	do
		p->step++;
	while (p->step->needs_commits && !p->commits);
	p->entered_us = p->heard_us = now_us;
	if (p->step->action == ACTION_REQUEST_PAUSE)
		allow_claim_until(p, now_us + p->window_us);
	else if (p->step->action == ACTION_REQUEST_FAILOVER && p->protocol == JOB_VALKEY)
		allow_claim_until(p, now_us + GRANT_US);
}

/* Redis sends empty lines while its snapshot has to wait. */
enum import_input
progress_take_line(struct progress *p, struct span line, uint64_t now_us)
{
	ASSERT(p->step->wait == AWAIT_REPLY);
	p->heard_us = now_us;
	if (line.len == 0)
		return INPUT_IGNORED;
	return span_begins(line, span_of(p->step->text)) ? INPUT_AWAITED : INPUT_UNEXPECTED;
}

static bool
number_after(struct span prefix, struct span word, int64_t *number)
{
	return span_begins(word, prefix) &&
	       number_parse(word.at + prefix.len, word.len - prefix.len, number) && *number >= 0;
}

static void
take_capability(struct progress *p, struct span word, bool may_bind)
{
	int64_t number;
	p->commits |= span_is(word, JOB_CAPA_COMMITS) && p->step->action == ACTION_NONE;
	p->is_final |= may_bind && span_is(word, JOB_CAPA_FINAL);
	if (number_after(SPAN(JOB_CAPA_PAUSE), word, &number))
		progress_expect_pause(p, (uint64_t)number);
	else if (number_after(SPAN(JOB_CAPA_EPOCH), word, &number))
		p->source_epoch = (uint64_t)number;
}

enum import_input
progress_take_words(struct progress *p, const struct span *argv, uint32_t argc, bool may_bind)
{
	static const char *const ordered[] = {"snapshot-eof", "paused", "failover-granted",
					      "stream-eof"};
	ASSERT(p->step->wait == AWAIT_WORD && argc > 0);
	if (span_is(argv[0], p->step->text))
		return INPUT_AWAITED;
	if (span_is(argv[0], "ack"))
		return INPUT_ACK;
	if (span_is(argv[0], "capa") || span_is(argv[0], "conf")) {
		for (uint32_t i = 1; i < argc; i++)
			take_capability(p, argv[i], may_bind);
		return INPUT_IGNORED;
	}
	for (size_t i = 0; i < countof(ordered); i++)
		if (span_is(argv[0], ordered[i]))
			return INPUT_UNEXPECTED;
	return INPUT_UNKNOWN;
}

static bool
sends_acks(const struct progress *p)
{
	if (p->protocol == JOB_REDIS)
		return p->step->wait == AWAIT_WORD && p->step->channel == CHANNEL_MAIN;
	return p->step > valkey + 1 && !progress_is_granted(p);
}

/* An ACK makes Redis pause. The last one may have been sent after a stall, when its STREAM-EOF was
 * already waiting here, so the deadline follows the one before. But an ACK may also go into a cut
 * link, so it does not count with a source that can be asked for the time that is left. */
bool
progress_acknowledges(struct progress *p, uint64_t now_us)
{
	bool for_redis = p->protocol == JOB_REDIS;
	uint64_t every_us = for_redis ? REDIS_ACK_US : VALKEY_ACK_US;
	if (for_redis && every_us > p->window_us / WINDOW_ACKS)
		every_us = p->window_us / WINDOW_ACKS;
	if (!sends_acks(p) || (p->acked_us != 0 && now_us < p->acked_us + every_us))
		return false;
	if (for_redis && !p->commits)
		allow_claim_until(p, (p->acked_us != 0 ? p->acked_us : now_us) + p->window_us);
	p->acked_us = now_us;
	return true;
}

bool
progress_is_granted(const struct progress *p)
{
	return p->step->action == ACTION_DECIDE || p->step->action == ACTION_CLAIM;
}

bool
progress_is_ready(const struct progress *p)
{
	return p->commits && p->step->action >= ACTION_REQUEST_FAILOVER;
}

bool
progress_is_overdue(const struct progress *p, uint64_t now_us, uint64_t timeout_us)
{
	if (progress_is_granted(p))
		return !p->is_final && now_us > p->claim_by_us;
	return p->step->wait != AWAIT_EMPTY_SLOTS && p->step->wait != AWAIT_REPLICAS &&
	       elapsed(p->heard_us, now_us) > timeout_us;
}

uint64_t
progress_claim_by_ms(const struct progress *p)
{
	return p->is_final ? UINT64_MAX : p->claim_by_us / 1000;
}
