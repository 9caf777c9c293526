/* app/db/exec/tracking/tracking_internal.h - what the files of this folder share. */
#pragma once
#include "app/db/exec/server_internal.h"
#include "app/db/exec/tracking/table.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/db/store/buffer.h"

#define TRACKER_CHAINS 16381u /* a prime, since the ids of one server have a stride */

/* This belongs to a session that has turned tracking on, or has been named in a redirection. It
 * stays until the session ends. */
struct tracker {
	struct tracker *next; /* in its chain of the registry */
	uint64_t id;
	unsigned server_number; /* that has the session */
	struct {
		_Atomic unsigned options;
		_Atomic int64_t redirect;
	} settings;
	LIST_HEAD(, interest) interests; /* by ascending prefix */
	bool is_target;                  /* it has been named in a redirection */
	_Atomic bool ended;
	/* These belong to the server that runs the session's command. */
	bool caching;
	uint64_t caching_until; /* the last value of session.commands that it applies to */
	/* These belong to the session's server. */
	struct session *session;
	LIST_ENTRY(tracker) link; /* in the server's list of queued or of ended trackers */
	struct buffer messages;   /* the numbers are of enum tracking_message */
	bool queued, broken;
	/* A message found no room, so all keys are to be invalidated (tracking.h
	 * "No lost invalidation"). */
	bool lost;
};

struct prefix {
	LIST_ENTRY(prefix) link;
	LIST_HEAD(, interest) interests;
	size_t len;
	uint8_t text[];
};

struct interest { /* of one tracker in one prefix */
	LIST_ENTRY(interest) of_tracker, of_prefix;
	struct tracker *tracker;
	struct prefix *prefix;
};

/* This is the group's part of the state (tracking.h "Trackers without locks"). It is in the memory
 * of watch_allocator. */
struct tracking {
	LIST_HEAD(, prefix) prefixes;
	uint64_t prefix_count;
	_Atomic uint64_t clients; /* trackers with TRACKING_ON that have not ended */
	struct key_table *table;  /* NULL: tracking is off for the node */
	_Atomic(struct tracker *) chains[TRACKER_CHAINS];
};

static inline uint64_t
tracker_id(const struct tracker *t)
{
	return t->id;
}

static inline bool
tracker_has_ended(const struct tracker *t)
{
	return atomic_load_explicit(&t->ended, memory_order_relaxed);
}

/* ---- trackers.c ---- */

/* Returns NULL if there is no such tracker, or if its session has ended. */
struct tracker *tracker_find(const struct tracking *all, uint64_t id);

/* ---- keys.c ---- */

/* Hands the group's table to this server, which frees it in steps. Call it inside a barrier. */
void tracking_retire_table(struct server *server);

/* ---- messages.c ---- */

/* These keep records of a number and a text in a buffer. The first appends one, and returns false
 * without memory. */
bool text_records_add(struct buffer *r, struct allocator *a, uint64_t number, struct span text);
/* Reads the record at *at, which starts as 0, and advances *at. Returns false at the end. */
bool text_records_next(const struct buffer *r, size_t *at, uint64_t *number, struct span *text);
void text_records_set_number(struct buffer *r, size_t at, uint64_t number);
/* Removes all records, and frees the buffer if it is larger than keep bytes. */
void text_records_clear(struct buffer *r, struct allocator *a, size_t keep);

/* Sends a message to a tracker that is on, or to the target of its redirection. */
void tracker_tell(struct server *server, struct tracker *t, enum tracking_message kind,
		  struct span text);
/* Sends INVALIDATE_ALL to every tracker that is on. */
void tracking_tell_all(struct server *server);
/* Writes the queued messages of one of our trackers to its session. */
void tracker_write(struct server *server, struct tracker *t);
/* Works as tracker_write(), unless a reply is under way (tracking.h "Never inside a reply").
 * Returns false then. */
bool tracker_try_write(struct server *server, struct tracker *t);

/* ---- broadcast.c ---- */

/* Notes a change for the turn's broadcast. writer is as in struct server_tracking. */
void broadcast_note(struct server *server, const struct key *key, uint64_t writer);
void broadcast_send(struct server *server);
/* Removes all prefixes of a tracker. Call it inside a barrier. */
void broadcast_leave(struct server *server, struct tracker *t);
void broadcast_free(struct server *server);
