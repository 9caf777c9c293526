/* app/db/exec/pubsub/pubsub_internal.h - what pubsub.c, pubsub_channels.c and pubsub_send.c
 * share. */
#pragma once
#include "app/db/exec/server_internal.h"

struct subscription {
	struct chain_node node; /* must be first: it is cast back */
	LIST_ENTRY(subscription) of_channel, of_listener;
	struct channel *channel;
	struct listener *listener;
};

LIST_HEAD(subscription_list, subscription);

struct channel {                /* of one server */
	struct chain_node node; /* must be first: it is cast back */
	TAILQ_ENTRY(channel) of_patterns;
	struct subscription_list subscriptions;
	uint32_t len, count; /* count: of subscriptions */
	uint32_t queued;     /* messages for it */
	uint16_t slot;
	uint8_t kind;
	uint8_t name[];
};

struct listener {                   /* the state of a session that has subscribed */
	TAILQ_ENTRY(listener) link; /* in a list of struct server_pubsub */
	struct session *session;    /* NULL: it has ended */
	struct subscription_list subscriptions[CHANNEL_KIND_COUNT];
	uint32_t counts[CHANNEL_KIND_COUNT];
	uint64_t heard; /* the number of the last queued message that it does not need any more */
	uint8_t server_number;
	bool to_flush;
};

static inline struct span
channel_name(const struct channel *c)
{
	return (struct span){c->name, c->len};
}

/* Returns a server's channels of a slot, or NULL if it has none. That much needs no lock. */
struct chain_table *channels_of(const struct server *server, enum channel_kind kind, uint32_t slot);
struct channel *channel_find(const struct server *server, enum channel_kind kind,
			     const struct key *name);
/* Finds or creates a channel. Returns NULL if there is no memory. */
[[nodiscard]] struct channel *channel_find_or_create(struct server *server, enum channel_kind kind,
						     const struct key *name);
/* Frees a channel if it has no subscriptions. */
void channel_forget_if_silent(struct server *server, struct channel *c);
/* Frees the tables of a server that has no channels. */
void channels_free(struct server *server);

struct subscription *subscription_find(const struct server *server, const struct listener *l,
				       const struct channel *c);
/* Takes a subscription that ends out of the queue of messages. */
void pubsub_forget_queued(struct server *server, const struct subscription *s);
/* Writes queued messages to some listeners. */
void pubsub_send_queued(struct server *server);
