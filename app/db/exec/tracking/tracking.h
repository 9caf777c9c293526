/* app/db/exec/tracking/tracking.h - CLIENT TRACKING: tells clients when keys that they may have
 * cached change.
 *
 *     a read --> the table: key -> session ids (table.h)       BCAST: prefixes (broadcast.c)
 *     a change --> invalidation --serve_hooks.publish--> the recipient's server, which queues it
 *     the queue --between two replies, and at the end of a turn--> the connection
 *
 * - Rule "Trackers without locks". Any server reads trackers without a lock. A session's server
 *   adds its tracker and changes its settings atomically. A barrier is needed to turn tracking on
 *   or off for the node, to change prefixes, and to find a new target of redirections. A session
 *   that ends gets no more messages at once, and its tracker is freed in a later barrier, together
 *   with others.
 * - Rule "Invalidate under the lock". A read is recorded, and a change is looked up, under the lock
 *   of the key's slot. The invalidation is in the mail before that lock is released (locks.h
 *   "Locked until appended"). So it precedes the reply to any command that its client sends after
 *   the write was acknowledged. With BCAST it is mailed later in the turn, before the replies of
 *   the server that made the change leave.
 * - Rule "Never inside a reply". An invalidation is never written inside a reply, nor before a
 *   reply that is under way. That reply may have the old value.
 * - Rule "No lost invalidation". No invalidation is lost. Without memory a client is told more than
 *   needed: that a key it has just read is invalid, or that all keys are.
 * - Keys are tracked by name, whatever their database.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/exec/pubsub/pubsub.h"
#include "proto/base/span.h"

struct key;
struct key_table;
struct recent_changes;

enum tracking_option {
	TRACKING_ON = 1,
	TRACKING_BCAST = 2,
	TRACKING_OPTIN = 4,
	TRACKING_OPTOUT = 8,
	TRACKING_NOLOOP = 16,
};

/* These are the kinds of serve_hooks.publish that follow those of enum channel_kind. */
enum tracking_message {
	INVALIDATE_KEY = CHANNEL_KIND_COUNT, /* the text is a key */
	INVALIDATE_KEYS,                     /* the text is a RESP array of keys */
	INVALIDATE_ALL,
	REDIRECT_BROKEN, /* the text is the id of the target, in decimal */
};

struct tracking_settings {
	unsigned options; /* enum tracking_option */
	int64_t redirect; /* the id of the session that gets the messages; 0: none */
};

struct tracking_status {
	unsigned options;
	int64_t redirect; /* -1: tracking is off */
	bool caching;     /* CLIENT CACHING applies to the next command */
	bool broken;      /* a message was due, and the target of the redirection had ended */
	uint32_t prefixes;
};

struct tracking_totals {
	uint64_t clients, keys, items, prefixes;
};

/* This is one server's part of the state. Zeroed, it is empty. */
struct server_tracking {
	LIST_HEAD(, tracker) queued; /* our trackers that have messages to write */
	LIST_HEAD(, tracker) ended;  /* a later barrier frees these together */
	uint32_t ended_count;
	uint64_t act_at_us;             /* when tracking_act() is due; 0: it has nothing to do */
	struct recent_changes *changes; /* for BCAST; NULL: none so far */
	struct key_table *retired;      /* a chain of tables that are freed in steps */
	uint64_t writer;                /* the id of the NOLOOP client whose write runs; else 0 */
};

/* ---- for the commands ---- */

/* Returns whether the session can take these settings outside a barrier (rule
 * "Trackers without locks"). Options without TRACKING_ON turn tracking off. */
bool tracking_is_local(const struct server *server, const struct session *session,
		       const struct tracking_settings *settings);
/* Returns whether a session has this id. Outside a barrier it finds only those with trackers. */
bool tracking_finds_target(const struct server *server, uint64_t id);

/* Turns tracking on for one of the server's sessions, or changes its settings. The target of a
 * redirection must exist. Returns false without memory. */
bool tracking_start(struct server *server, struct session *session,
		    const struct tracking_settings *settings);
/* Adds a prefix to a session in BCAST mode. Returns false without memory. */
bool tracking_add_prefix(struct server *server, struct session *session, struct span prefix);
void tracking_stop(struct server *server, struct session *session);
/* Makes CLIENT CACHING apply to the session's next command or transaction. It needs no barrier. */
void tracking_set_caching(struct session *session);
struct tracking_status tracking_status(const struct session *session);
/* Visits the session's prefixes in ascending order, until visit() returns false. Returns false if
 * it did. */
bool tracking_visit_prefixes(const struct session *session,
			     bool (*visit)(void *owner, struct span prefix), void *owner);
struct tracking_totals tracking_totals(const struct server_group *group);

/* ---- around the commands of a session with SESSION_TRACKING ---- */

/* Call the first before a client's command runs, and the second after it has been answered, queued
 * or refused. */
void tracking_before_command(struct server *server, const struct call *call);
void tracking_after_command(struct server *server, const struct call *call);
/* These enclose each handler, also inside a transaction or a script. */
void tracking_before_handler(struct server *server, const struct call *call);
void tracking_after_handler(struct server *server, const struct call *call);

/* ---- changes and messages ---- */

/* Returns whether some client tracks keys, so that every change must be noted. */
bool tracking_is_on(const struct server_group *group);
void tracking_note_change(struct server *server, const struct key *key, bool expired);
/* Invalidates all keys for all clients. Call it inside a barrier. */
void tracking_note_flush(struct server *server);
/* Takes a message that another server has passed to serve_hooks.publish. */
void tracking_receive(struct server *server, enum tracking_message kind, struct span channel,
		      struct span text);
/* Call it when mail for this server was dropped (rule "No lost invalidation"). */
void tracking_note_lost_mail(struct server *server);
/* Mails the turn's broadcasts so far. Call it wherever replies to earlier writes may leave before
 * the end of the turn (rule "Invalidate under the lock"): before a script, a transaction, a
 * barrier, or a reply by mail. */
void tracking_mail_broadcasts(struct server *server);
/* Sends the turn's broadcasts and writes the queued messages. flush() must send a session's output,
 * and must not close the session. */
void tracking_end_turn(struct server *server, void (*flush)(void *owner, struct session *session),
		       void *owner);

/* ---- upkeep ---- */

/* Invalidates keys beyond tracking-table-max-keys, and frees part of a retired table. */
void tracking_tick(struct server *server);
bool tracking_wants_tick(const struct server *server);
/* Stops delivery to a session that ends (rule "Trackers without locks"). */
void tracking_close(struct server *server, struct session *session);
bool tracking_wants_barrier(const struct server *server);
/* Removes the trackers of ended sessions. Call it inside a barrier. */
void tracking_act(struct server *server);
/* Frees the server's state, and for the first server that of the group. */
void tracking_free(struct server *server);
