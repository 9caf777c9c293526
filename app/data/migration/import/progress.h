/* app/data/migration/import/progress.h - the steps of an import in each protocol, and what ends a
 * step. The code is pure.
 *
 * A protocol is a list of steps. Each begins with an action, and then waits for one thing. There is
 * no way back: an import that fails begins again with the first step, or not at all.
 *
 * - Rule "Replicas before the claim". The slots are claimed only after our replicas have had time
 *   to get all keys. With sync-replication the keys must be committed.
 * - Rule "Claim during the pause". They are claimed only while the source certainly holds its
 *   writes back, unless its grant is *final*. A source that *commits* grants them only after
 *   PREPARED is in our stream, and whichever node leads our shard then finishes the handover
 *   (take.c).
 * Times are monotonic.
 */
#pragma once
#include <stdint.h>

#include "app/data/migration/job.h"
#include "proto/base/span.h"

enum import_action {
	ACTION_NONE,
	ACTION_ANNOUNCE, /* hide the slots, tell the replicas, and delete old keys */
	ACTION_CONNECT,
	ACTION_AUTH,
	ACTION_SAY_NODE_ID,
	ACTION_SAY_SYNC,
	ACTION_SAY_RDBCHANNEL,
	ACTION_CLOSE_SNAPSHOT,
	ACTION_REQUEST_PAUSE,
	ACTION_PREPARE,
	ACTION_REQUEST_FAILOVER,
	ACTION_DECIDE, /* record the final grant of a source that does not commit */
	ACTION_CLAIM,
};

enum import_wait {
	AWAIT_EMPTY_SLOTS,
	AWAIT_CONNECTION,
	AWAIT_REPLY, /* a line that begins with the step's text */
	AWAIT_WORD,  /* CLUSTER SYNCSLOTS with the step's text; other commands are applied */
	AWAIT_REPLICAS,
	AWAIT_CLAIM,
};

enum import_channel { CHANNEL_MAIN, CHANNEL_SNAPSHOT, CHANNEL_COUNT };

struct import_step {
	const char *state; /* as stock servers name it */
	enum import_action action;
	enum import_wait wait;
	const char *text;
	enum import_channel channel;
	bool needs_commits; /* it is left out for other sources */
};

struct progress {
	enum job_protocol protocol;
	const struct import_step *step;
	bool commits, is_final; /* the source waits for PREPARED; its grant never times out */
	uint64_t entered_us;    /* the step */
	uint64_t heard_us;      /* the source's last sign of life, or entered_us */
	uint64_t acked_us;      /* our last ACK; 0: none */
	uint64_t window_us;     /* for the claim, from a message that came before the pause */
	uint64_t claim_by_us;
	uint64_t source_epoch; /* 0: not told */
};

/* What a line or a command of the source means. */
enum import_input {
	INPUT_IGNORED,
	INPUT_ACK,
	INPUT_AWAITED, /* the step is over */
	INPUT_UNEXPECTED,
	INPUT_UNKNOWN,
};

void progress_begin(struct progress *p, enum job_protocol protocol, uint64_t now_us);
/* Sets for how long the source pauses its writes, if that is not the default. */
void progress_expect_pause(struct progress *p, uint64_t pause_ms);
/* Goes on as after the grant, which has not come: the source's shard has to be asked. */
void progress_resume(struct progress *p, uint64_t now_us);
/* Goes on to the next step. The last one waits for AWAIT_CLAIM. */
void progress_advance(struct progress *p, uint64_t now_us);

/* These judge a line without its end, and the arguments that follow CLUSTER SYNCSLOTS. may_bind
 * says that this node uses sync-replication. */
enum import_input progress_take_line(struct progress *p, struct span line, uint64_t now_us);
enum import_input progress_take_words(struct progress *p, const struct span *argv, uint32_t argc,
				      bool may_bind);

/* Returns whether the source is to get an ACK now, and notes that it has. */
bool progress_acknowledges(struct progress *p, uint64_t now_us);
/* Returns whether the source has handed the slots over, so that we no longer need to hear it. */
bool progress_is_granted(const struct progress *p);
/* Returns whether a source that commits may have heard that we are prepared. */
bool progress_is_ready(const struct progress *p);
/* Returns whether the import has to fail: the source has been silent for longer than timeout_us, or
 * the time for the claim has passed. */
bool progress_is_overdue(const struct progress *p, uint64_t now_us, uint64_t timeout_us);
/* Returns until when the slots may be claimed, in ms, as struct acquire_request has it. */
uint64_t progress_claim_by_ms(const struct progress *p);
