/* app/data/migration/export/states.h - the state machine of a source, for both protocols. It is
 * pure:
 * it takes facts, and returns the next state.
 *
 *     Valkey  CONNECTING --> [AUTHENTICATING] --> ESTABLISHING --.
 *     Redis   AWAITING_CHANNEL ----------------------------------+--> AWAITING_SNAPSHOT
 *
 *     --> SNAPSHOT --> STREAMING --> [AWAITING_PAUSE] --> PAUSED --> GRANTED --> CLEANING --> OVER
 *
 * - Rule "Fault before the grant". Before GRANTED, any fault ends the job, and the slots stay here.
 * - Rule "Conditions of the grant". The target may take the slots only after the grant. That is
 *   given while writes are paused, when all changes have been sent, and our replicas and our
 *   append-only file know of it as far as they have to. With a target that *commits*, the record of
 *   the grant is GIVEN, and follows its PREPARED.
 * - Rule "Paused after the grant". After the grant, a broken connection says nothing. The slots
 *   stay paused until they have a new owner, or the target's shard says that it lacks the import.
 *   Unless the grant is *final*, the pause also times out. A target that commits is outbid before
 *   writes resume.
 * - Rule "Cleaning comes last". Every job ends through CLEANING, which deletes the keys of slots
 *   that have a new owner. That waits until the saved views of our shard, and of a target that
 *   commits, name that owner.
 * - Rule "No new epoch during a grant". If this node took a new epoch for an import while it has
 *   granted slots, it could win them back. A target that commits claims them again. With any
 *   other, the grant waits for such a claim, and a claim waits for the target's.
 */
#pragma once
#include <stdint.h>

#include "app/data/migration/job.h"

enum export_state {
	EXPORT_CONNECTING,
	EXPORT_AUTHENTICATING,
	EXPORT_ESTABLISHING,
	EXPORT_AWAITING_CHANNEL,
	EXPORT_AWAITING_SNAPSHOT,
	EXPORT_SNAPSHOT,
	EXPORT_STREAMING,
	EXPORT_AWAITING_PAUSE,
	EXPORT_PAUSED,
	EXPORT_GRANTED,
	EXPORT_CLEANING,
	EXPORT_OVER,
	EXPORT_STATE_COUNT,
};

/* Why a job ends. */
enum export_end {
	END_NONE,
	END_MOVED,
	END_CANCELLED,
	END_NOT_CONNECTED,
	END_AUTH_REFUSED,
	END_HANDSHAKE_REFUSED,
	END_CONNECTION_LOST,
	END_SILENCE,
	END_UNEXPECTED_MESSAGE,
	END_UNKNOWN_MESSAGE,
	END_SNAPSHOT_FAILED,
	END_NO_MEMORY,
	END_FILE_FAILED,
	END_OUTPUT_LIMIT,
	END_STREAM_BROKEN,
	END_FLUSHED,
	END_NOT_OWNER,
	END_DRAIN_TIMEOUT,
	END_PAUSE_TIMEOUT,
	END_CLAIM_TIMEOUT,
	END_DECLINED,
	END_COUNT,
};

enum export_reply { REPLY_NONE, REPLY_OK, REPLY_ERROR };

enum export_owner {
	OWNER_HERE,    /* all slots are ours */
	OWNER_UNCLEAR, /* only some are, or some have no owner */
	OWNER_TARGET,  /* all are in the target's shard */
	OWNER_OTHER,   /* none is ours, and some are in a third shard */
};

struct export_facts {
	enum job_protocol protocol;
	enum export_end fault; /* of the snapshot, the changes or a message */
	enum export_owner owner;
	enum export_reply reply; /* to the last command of the handshake */
	bool is_primary;
	bool may_append; /* the replication offset may move */
	bool has_password;
	bool connected, disconnected;
	bool silent; /* nothing has come from the target for too long */
	bool has_channel;
	bool snapshot_is_free, snapshot_is_sent;
	bool pause_asked, grant_asked; /* Redis asks for the first by an ACK, and for both */
	bool lag_is_small, drain_is_overdue;
	bool pause_is_over; /* its time has run out */
	bool all_is_sent, all_is_safe;
	bool transfers;    /* a MIGRATE is under way, and may yet delete a key */
	bool claims;       /* an import of this node is taking a new epoch, or has just done so */
	bool slots_arrive; /* the import of some of the slots has not ended yet */
	bool awaits_note;  /* nodes.conf does not say yet that a grant may be out */
	bool checks_replicas; /* it is not known yet which replicas the grant will wait for */
	/* The target records the handover; the grant never times out; the target lacks the
	 * import. */
	bool commits, is_final, declined;
	bool takes_back, took_back; /* the control lcore outbids the target, or has */
	bool views_differ;          /* a saved view does not name the new owner yet */
	bool target_is_gone;
	bool cleaned;
};

struct export_step {
	enum export_state state; /* the same as before if there is nothing to do */
	enum export_end end;     /* it is set when the state becomes EXPORT_CLEANING */
};

struct export_step export_decide(enum export_state state, const struct export_facts *facts);
/* Returns whether the grant has come to nothing (rule "Paused after the grant"). */
bool export_grant_is_void(const struct export_facts *facts);
/* Returns whether the work of entering a state needs a barrier. */
bool export_state_needs_barrier(enum export_state state);
/* These return what the operator is shown. */
const char *export_state_name(enum export_state state, enum job_protocol protocol);
const char *export_end_message(enum export_end end, enum job_protocol protocol);
enum job_outcome export_end_outcome(enum export_end end);
