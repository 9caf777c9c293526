/* app/node/sentinel/replies.h - the replies and events that describe the set, in the shapes of
 * Valkey's Sentinel. A row has all of its fields, in the same order, since libraries differ in
 * which of them they read.
 *
 * Each view must have a primary.
 */
#pragma once
#include "app/node/sentinel/view.h"
#include "proto/base/span.h"

struct resp_writer;
struct text;

void sentinel_reply_address(const struct sentinel_view *view, struct resp_writer *w);
void sentinel_reply_primary(const struct sentinel_view *view, struct resp_writer *w);
void sentinel_reply_replicas(const struct sentinel_view *view, struct resp_writer *w);
void sentinel_reply_sentinels(const struct sentinel_view *view, struct resp_writer *w);
void sentinel_reply_quorum(const struct sentinel_view *view, struct resp_writer *w);
/* Appends the fields of INFO sentinel. */
void sentinel_add_info(const struct sentinel_view *view, struct text *t);

enum sentinel_channel {
	SENTINEL_SWITCH,
	SENTINEL_NEW_REPLICA,
	SENTINEL_NEW_SENTINEL,
	SENTINEL_DOWN,
	SENTINEL_UP,
	SENTINEL_ROLE,
	SENTINEL_CHANNEL_COUNT,
};

struct sentinel_event {
	enum sentinel_channel channel;
	struct span text;
};

struct span sentinel_channel_name(enum sentinel_channel channel);

/* Calls publish with each event that leads from one view to the next. The event is valid only
 * during that call. */
typedef void sentinel_publisher(void *owner, const struct sentinel_event *event);
void sentinel_events_each(const struct sentinel_view *before, const struct sentinel_view *view,
			  sentinel_publisher *publish, void *owner);
/* These publish one event for a client that may have missed others (session.h "Catching up"): the
 * switch from a former primary, if that is not the view's, and a +role-change. */
void sentinel_event_switch(const struct sentinel_place *former, const struct sentinel_view *view,
			   sentinel_publisher *publish, void *owner);
void sentinel_event_role(const struct sentinel_view *view, sentinel_publisher *publish,
			 void *owner);
