/* app/data/repl/replica/stream_refusal.h - a command of our primary's stream that failed here: what
 * follows from it, and what operators are told.
 *
 *     failed --> stream_refusal_of() --> STREAM_PASSED     counted and logged, and the stream goes
 *                                                          on, as at stock replicas
 *                                    --> any other         our keys could differ from the
 *                                                          primary's: a full sync
 *
 * A stock replica goes on in every case, also when it has lost a write by that (Redis:
 * afterErrorReply()).
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/repl/replica/sync_end.h"
#include "proto/base/span.h"

struct call;
struct command;

enum stream_refusal {
	STREAM_APPLIED,
	/* The command writes nothing, or its keys explain the error: it fails on the primary
	 * too. */
	STREAM_PASSED,
	STREAM_UNKNOWN,  /* a command that this node lacks */
	STREAM_OPTIONS,  /* a write whose words this node does not understand */
	STREAM_DATABASE, /* a database that this node lacks */
	STREAM_MEMORY,
	STREAM_REFUSAL_COUNT
};

/* Classifies a failure. command is NULL if it is unknown; error begins with its code. */
enum stream_refusal stream_refusal_of(const struct command *command, const char *error);
/* Returns whether a call is for stream_cluster_call(). None of its errors can be passed over. */
bool stream_is_about_slots(const struct call *call);
/* Returns why the link to the primary ends, or SYNC_END_NONE if it goes on. */
enum sync_end stream_refusal_reason(enum stream_refusal refusal);

#define STREAM_FAILURE_TEXT 256u

/* The last command that failed: written by data lcore 1, read by any lcore. Zeroed to begin
 * with. */
struct stream_failure {
	_Atomic uint32_t version; /* of the text: proto/base/shared_words.h */
	_Atomic uint64_t text[STREAM_FAILURE_TEXT / sizeof(uint64_t)];
};

/* Records a failure as "name: error", cut to fit. Only data lcore 1 may call it. */
void stream_failure_note(struct stream_failure *f, struct span command, struct span error);
/* Gets the number of failures and the last one's text. False: it is being written; retry. */
bool stream_failure_read(const struct stream_failure *f, uint32_t *count,
			 char text[STREAM_FAILURE_TEXT]);
