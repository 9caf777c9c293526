/* app/node/sentinel/subscriptions.h - the channels and patterns of one client of the sentinel port.
 * They share nothing with those of the data port, so they can only receive a sentinel_event. */
#pragma once
#include "app/node/sentinel/replies.h"

struct allocator;

#define SENTINEL_SUBSCRIPTIONS_MAX 64u /* Sentinel has about 45 channels */
#define SENTINEL_CHANNEL_LEN_MAX   256u

struct sentinel_subscriptions { /* all zero: none */
	uint32_t count;
	size_t memory; /* bytes that are allocated */
	struct sentinel_subscription *all[SENTINEL_SUBSCRIPTIONS_MAX];
};

struct sentinel_names { /* the arguments of a command */
	const struct span *at;
	uint32_t count;
	bool are_patterns;
};

/* These run the commands, and write their replies. One that would exceed a limit changes nothing.
 * Without memory w fails. */
void sentinel_subscribe(struct sentinel_subscriptions *s, struct allocator *a,
			struct sentinel_names names, struct resp_writer *w);
void sentinel_unsubscribe(struct sentinel_subscriptions *s, struct allocator *a,
			  struct sentinel_names names, struct resp_writer *w);
/* Returns whether any subscription matches the channel. */
bool sentinel_hears(const struct sentinel_subscriptions *s, enum sentinel_channel channel);
/* Writes a message for each subscription that matches. */
void sentinel_deliver(const struct sentinel_subscriptions *s, const struct sentinel_event *event,
		      struct resp_writer *w);
void sentinel_subscriptions_free(struct sentinel_subscriptions *s, struct allocator *a);
