/* app/server/pubsub.h - channels, patterns, and who listens.
 *
 *     one registry for all members:  channel "news" -- listeners of member 0: session, session
 *                                                   -- listeners of member 1: session
 *
 *     PUBLISH --pubsub_send()--> our own listeners: written to their connections at once
 *                            '-> hooks.publish: members that have some, and the cluster's nodes
 *     a message from another lcore --pubsub_deliver()--> our own listeners
 *
 * N1  The registry changes only while all members stand still; any member may read it at any
 *     time, without a lock. So PUBLISH replies at once with the right count, and sends mail only to
 *     members that have listeners.
 * N2  Messages of one publisher reach a listener in the order they were sent; those of a
 *     command come before its reply, except for its own client (held_messages.h).
 *     The events of one key, and the messages of one shard channel, keep their order whichever
 *     members cause them: they are mailed before the slot is unlocked (locks.h L6), and the next
 *     holder calls pubsub_catch_up().
 * N3  A session that ends gets no more messages at once, and leaves the registry in the next
 *     barrier.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "proto/base/span.h"

struct call;
struct pubsub;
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

STAILQ_HEAD(listener_list, listener);

/* A target of hooks.publish: the other nodes of the cluster, or of our shard. */
#define PUBSUB_NODES UINT32_C(0x80000000)

/*
 * Publishes a message, with nodes also on the cluster bus. Returns how many subscribers of this
 * node get it. channel and text are copied.
 */
int64_t pubsub_send(struct server *server, enum channel_kind kind, struct span channel,
		    struct span text, bool nodes);
/* Delivers a message to this member's subscribers only. */
void pubsub_deliver(struct server *server, enum channel_kind kind, struct span channel,
		    struct span text);
/* Delivers the messages that other members have mailed so far (N2). Call it after locking. */
void pubsub_catch_up(struct server *server);
/* Returns the writer for messages to one of the server's subscribers, or NULL if it has ended. */
struct resp_writer *pubsub_writer(struct server *server, const struct session *session);
/* Returns the next session with new messages, or NULL. The caller must send its output. */
struct session *pubsub_next_to_flush(struct server *server);

/* Subscribes one of the server's sessions. With several members, call it inside a barrier. Returns
 * false if there is no memory. */
bool pubsub_subscribe(struct server *server, struct session *session, enum channel_kind kind,
		      struct span name);
/* With several members, call it inside a barrier. Returns false if the session had no such
 * subscription. */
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
/* Ends all subscriptions, for RESET. With several members, call it inside a barrier. */
void pubsub_leave(struct server *server, struct session *session);
/* Stops delivery to a session that ends (N3). */
void pubsub_close(struct server *server, struct session *session);
/* Returns how many channels or patterns of that kind have subscribers on this node. */
uint64_t pubsub_total(const struct server_group *group, enum channel_kind kind);

/* Counts the subscribers of a channel; with own, only those of this lcore. */
uint32_t pubsub_listeners(const struct server *server, enum channel_kind kind, struct span name,
			  bool own);
/* Visits the channels of that kind that have subscribers. */
void pubsub_visit(const struct server_group *group, enum channel_kind kind,
		  void (*visit)(void *owner, struct span name, uint32_t listeners), void *owner);

/* Looks for shard channels whose slot has left this node; call it periodically. Their subscribers
 * are unsubscribed in the next barrier. */
void pubsub_tick(struct server *server);
bool pubsub_wants_barrier(const struct server *server);
/* Unsubscribes ended sessions and closes channels of lost slots. Call it inside a barrier. */
void pubsub_act(struct server *server);
/* Frees the registry and all subscriptions. Call it for the group's first member. */
void pubsub_free(struct server *server);
