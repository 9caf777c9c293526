/* app/db/exec/pubsub/pubsub.h - channels, patterns, and who listens.
 *
 *     slot of "news":  server 0: channel "news" -- listeners: session, session
 *                      server 1: channel "news" -- listeners: session
 *
 *     PUBLISH --pubsub_send()--> our own listeners: written to their connections
 *                            '-> serve_hooks.publish: servers that have some, and other nodes
 *     a message from another lcore --pubsub_deliver()--> our own listeners
 *
 * - Rule "Channels by slot". Each server has its own channels, by the slots of their names. It
 *   changes them under the slot's lock, and reads them at any time. Others read them under that
 *   lock, so PUBLISH replies at once with the right count. Patterns and monitors change only inside
 *   a barrier.
 * - Rule "Order of messages". Messages of one publisher reach a listener in the order they were
 *   sent; those of a command come before its reply, except for its own client (held_messages.h).
 *   The events of one key, and the messages of one channel, keep their order whichever servers
 *   cause them: they are mailed before the slot is unlocked (locks.h "Locked until appended"), and
 *   the next holder calls pubsub_catch_up().
 * - Rule "Ended listeners". A session that ends gets no more messages at once, and loses its
 *   subscriptions in steps.
 * - Rule "Queued messages". A message for many listeners is queued, and written to some of them in
 *   each turn. A listener gets all that is queued for it before any later message, and before its
 *   next command runs.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/chain_table.h"
#include "proto/base/span.h"

struct call;
struct held_messages;
struct resp_writer;
struct server;
struct server_group;
struct session;
struct listener;

enum channel_kind {
	CHANNEL_PLAIN,
	CHANNEL_SHARD,
	CHANNEL_PATTERN,
	CHANNEL_MONITOR,
	CHANNEL_KIND_COUNT
};

TAILQ_HEAD(listener_list, listener);

struct pubsub { /* of a group */
	_Atomic bool is_used;
	_Atomic uint32_t congested; /* a bit for each server */
	_Atomic uint64_t counts[CHANNEL_KIND_COUNT];
};

struct server_pubsub {
	/* Others read these two (rule "Channels by slot"). The first has a table or NULL for each
	 * slot, and only one for patterns and monitors. It is NULL before the first channel of a
	 * kind. */
	_Atomic(_Atomic(struct chain_table *) *) tables[CHANNEL_KIND_COUNT];
	TAILQ_HEAD(, channel) patterns; /* oldest first */
	uint8_t padding[64];
	struct chain_table subscriptions;
	struct listener_list to_flush;
	/* Sessions that have ended, and lose their subscriptions in steps. */
	struct listener_list left, left_for_barrier;
	uint32_t slots_to_check; /* this round has yet to look for lost slots below this one */
	bool is_behind;          /* pubsub_tick() has stopped at the end of its step */
	bool plain;              /* pubsub_set_plain() */
	/* Messages for many listeners, which are written to some of them in each turn. */
	TAILQ_HEAD(message_list, queued_message) queue;
	uint64_t queued;             /* in units of work for one listener */
	uint64_t last_queued;        /* the number of the newest message */
	struct subscription *cursor; /* that gets the oldest message next */
	struct held_messages *held;  /* of the running command, or NULL */
};

/* A target of serve_hooks.publish: the other nodes of the cluster, or of our shard. */
#define PUBSUB_NODES UINT32_C(0x80000000)

/*
 * Publishes a message, with nodes also on the cluster bus. Returns how many subscribers of this
 * node get it, if the caller holds the channel's slot. channel and text are copied.
 */
int64_t pubsub_send(struct server *server, enum channel_kind kind, struct span channel,
		    struct span text, bool nodes);
/* Delivers a message to this server's subscribers only. */
void pubsub_deliver(struct server *server, enum channel_kind kind, struct span channel,
		    struct span text);
/* Delivers the messages that other servers have mailed so far (rule "Order of messages"). Call it
 * after locking. */
void pubsub_catch_up(struct server *server);
/* Returns the writer for messages to one of the server's subscribers, or NULL if it has ended. */
struct resp_writer *pubsub_writer(struct server *server, const struct session *session);
/* Returns the next session with new messages, or NULL. The caller must send its output. */
struct session *pubsub_next_to_flush(struct server *server);
/* These write the queued messages for one session, and for all. See rule "Queued messages". */
void pubsub_complete(struct server *server, const struct session *session);
void pubsub_complete_all(struct server *server);
/* Returns whether some server has queued so many that publishers should wait. */
bool pubsub_is_congested(const struct server *server);
/* Messages are plain if they do not depend on the keys, and so need no fence. Hooks may ask. */
void pubsub_set_plain(struct server *server, bool plain);
bool pubsub_is_plain(const struct server *server);

void pubsub_init(struct server *server);
/* Calls visit() for each slot that a command of SCOPE_CHANNELS needs, until that returns false. */
bool pubsub_walk_slots(const struct server *server, const struct call *call,
		       bool (*visit)(const void *owner, uint32_t slot), const void *owner);
/* Subscribes one of the server's sessions (rule "Channels by slot"). Returns false if there is no
 * memory. */
bool pubsub_subscribe(struct server *server, struct session *session, enum channel_kind kind,
		      struct span name);
/* Returns false if the session had no such subscription. */
bool pubsub_unsubscribe(struct server *server, struct session *session, enum channel_kind kind,
			struct span name);
/* Sets *name to one of the session's subscriptions, valid until that one ends. Returns false if it
 * has none. */
bool pubsub_any(const struct session *session, enum channel_kind kind, struct span *name);
/* Returns whether test() is true for each of the session's subscriptions. */
bool pubsub_all(const struct session *session,
		bool (*test)(const void *owner, enum channel_kind kind, struct span name),
		const void *owner);
/* Returns the number of the session's subscriptions of that kind. */
uint32_t pubsub_count(const struct session *session, enum channel_kind kind);
/* Ends all subscriptions, for RESET. With several servers, call it inside a barrier. */
void pubsub_leave(struct server *server, struct session *session);
/* Stops delivery to a session that ends (rule "Ended listeners"). */
void pubsub_close(struct server *server, struct session *session);
/* Returns how many channels or patterns of that kind have subscribers on this node. */
uint64_t pubsub_total(const struct server_group *group, enum channel_kind kind);

/* Counts the subscribers of a channel; with own, only those of this lcore. */
uint32_t pubsub_listeners(const struct server *server, enum channel_kind kind, struct span name,
			  bool own);
/* Visits the plain or shard channels in the slots that the server holds. */
void pubsub_visit(const struct server *server, enum channel_kind kind,
		  void (*visit)(void *owner, struct span name), void *owner);

/* Does a step of the work for ended sessions and queued messages. A round also ends subscriptions
 * to shard channels of lost slots. */
void pubsub_tick(struct server *server, bool begins_round);
bool pubsub_wants_tick(const struct server *server);
bool pubsub_wants_barrier(const struct server *server);
/* Removes the patterns of ended sessions. Call it inside a barrier. */
void pubsub_act(struct server *server);
/* Frees the channels and subscriptions of all servers. Call it for the first one. */
void pubsub_free(struct server *server);
