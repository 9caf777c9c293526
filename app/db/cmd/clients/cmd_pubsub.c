/* app/db/cmd/clients/cmd_pubsub.c - SUBSCRIBE and its like, PUBLISH, PUBSUB. */
#include "app/db/cmd/command.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/glob.h"

static uint32_t
reply_count(const struct session *s, enum channel_kind kind)
{
	return kind == CHANNEL_SHARD
		       ? pubsub_count(s, CHANNEL_SHARD)
		       : pubsub_count(s, CHANNEL_PLAIN) + pubsub_count(s, CHANNEL_PATTERN);
}

/* Pushes the command's name, the channel and the client's number of subscriptions. */
static void
push_confirmation(const struct call *call, enum channel_kind kind, const struct span *channel,
		  struct resp_writer *w)
{
	resp_push(w, 3);
	resp_bulk_text(w, call->command->name);
	if (channel != NULL)
		resp_bulk(w, *channel);
	else
		resp_null(w);
	resp_integer(w, reply_count(call->session, kind));
}

static void
subscribe(struct server *server, struct call *call, enum channel_kind kind, struct resp_writer *w)
{
	for (uint32_t i = 1; i < call->argc; i++) {
		if (!pubsub_subscribe(server, call->session, kind, call->argv[i])) {
			reply_out_of_memory(w);
			return;
		}
		push_confirmation(call, kind, &call->argv[i], w);
	}
}

static void
unsubscribe(struct server *server, struct call *call, enum channel_kind kind, struct resp_writer *w)
{
	struct span name;
	for (uint32_t i = 1; i < call->argc; i++) {
		pubsub_unsubscribe(server, call->session, kind, call->argv[i]);
		push_confirmation(call, kind, &call->argv[i], w);
	}
	if (call->argc > 1)
		return;
	if (!pubsub_any(call->session, kind, &name))
		push_confirmation(call, kind, NULL, w);
	while (pubsub_any(call->session, kind, &name)) {
		/* Write the name first: it is freed with its last subscriber. */
		resp_push(w, 3);
		resp_bulk_text(w, call->command->name);
		resp_bulk(w, name);
		pubsub_unsubscribe(server, call->session, kind, name);
		resp_integer(w, reply_count(call->session, kind));
	}
}

static void
cmd_subscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	subscribe(server, call, CHANNEL_PLAIN, w);
}

static void
cmd_psubscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	subscribe(server, call, CHANNEL_PATTERN, w);
}

static void
cmd_ssubscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	subscribe(server, call, CHANNEL_SHARD, w);
}

static void
cmd_unsubscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	unsubscribe(server, call, CHANNEL_PLAIN, w);
}

static void
cmd_punsubscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	unsubscribe(server, call, CHANNEL_PATTERN, w);
}

static void
cmd_sunsubscribe(struct server *server, struct call *call, struct resp_writer *w)
{
	unsubscribe(server, call, CHANNEL_SHARD, w);
}

/*
 * A message from our primary is not broadcast: the node where it was published has done that.
 * Outside cluster mode there is no bus, so replicas get messages through the stream.
 */
static void
publish(struct server *server, struct call *call, enum channel_kind kind, struct resp_writer *w)
{
	bool nodes = (call->session->flags & SESSION_PRIMARY) == 0;
	resp_integer(w, pubsub_send(server, kind, call->argv[1], call->argv[2], nodes));
	if (server->group->slots == NULL)
		feed_instead(server, call->argv, call->argc);
}

static void
cmd_publish(struct server *server, struct call *call, struct resp_writer *w)
{
	publish(server, call, CHANNEL_PLAIN, w);
}

static void
cmd_spublish(struct server *server, struct call *call, struct resp_writer *w)
{
	publish(server, call, CHANNEL_SHARD, w);
}

/* ---- PUBSUB ---- */

struct channel_walk {
	struct span pattern;
	bool all;
	size_t count;
	struct resp_writer *w; /* NULL: only count */
};

static void
visit_channel(void *owner, struct span name)
{
	struct channel_walk *walk = owner;
	if (!walk->all && !glob_match(walk->pattern, name, false))
		return;
	walk->count++;
	if (walk->w != NULL)
		resp_bulk(walk->w, name);
}

static void
reply_channels(struct server *server, struct call *call, enum channel_kind kind,
	       struct resp_writer *w)
{
	struct channel_walk walk = {.all = call->argc == 2};
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 3)
		walk.pattern = call->argv[2];
	pubsub_visit(server, kind, visit_channel, &walk);
	resp_array(w, walk.count);
	walk.w = w;
	pubsub_visit(server, kind, visit_channel, &walk);
}

static void
reply_listeners(struct server *server, struct call *call, enum channel_kind kind,
		struct resp_writer *w)
{
	bool own = (call->session->flags & SESSION_ONE_LCORE) != 0;
	resp_array(w, 2 * ((size_t)call->argc - 2));
	for (uint32_t i = 2; i < call->argc; i++) {
		resp_bulk(w, call->argv[i]);
		resp_integer(w, pubsub_listeners(server, kind, call->argv[i], own));
	}
}

static void
pubsub_channels(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_channels(server, call, CHANNEL_PLAIN, w);
}

static void
pubsub_shardchannels(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_channels(server, call, CHANNEL_SHARD, w);
}

static void
pubsub_numsub(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_listeners(server, call, CHANNEL_PLAIN, w);
}

static void
pubsub_shardnumsub(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_listeners(server, call, CHANNEL_SHARD, w);
}

static void
pubsub_numpat(struct server *server, struct call *, struct resp_writer *w)
{
	resp_integer(w, (int64_t)pubsub_total(server->group, CHANNEL_PATTERN));
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand pubsub_rows[] = {
	{"pubsub|channels", pubsub_channels, -2, PUBSUB | LOADING | STALE,
	 SYNTAX("[pattern/pattern]"),
	 SUB_ABOUT("2.8.0", "@pubsub @slow", "Lists the channels that have subscribers")},
	HELP_OF("pubsub", "@slow"),
	{"pubsub|numpat", pubsub_numpat, 2, PUBSUB | LOADING | STALE,
	 SUB_ABOUT("2.8.0", "@pubsub @slow", "Counts the subscribed patterns")},
	{"pubsub|numsub", pubsub_numsub, -2, PUBSUB | LOADING | STALE, SYNTAX("[channel...]"),
	 SUB_ABOUT("2.8.0", "@pubsub @slow", "Counts the subscribers of channels")},
	{"pubsub|shardchannels", pubsub_shardchannels, -2, PUBSUB | LOADING | STALE,
	 SYNTAX("[pattern/pattern]"),
	 SUB_ABOUT("7.0.0", "@pubsub @slow", "Lists the shard channels that have subscribers")},
	{"pubsub|shardnumsub", pubsub_shardnumsub, -2, PUBSUB | LOADING | STALE,
	 SYNTAX("[shardchannel...]"),
	 SUB_ABOUT("7.0.0", "@pubsub @slow", "Counts the subscribers of shard channels")},
};

static const struct command rows[] = {
	{"psubscribe", cmd_psubscribe, -2, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_BARRIER,
	 .channels = CHANNELS_PATTERNS, SYNTAX("pattern/pattern..."),
	 ABOUT("2.0.0", "pubsub", "@pubsub @slow", "Subscribes to channels that match patterns")},
	{"publish", cmd_publish, 3, PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE, SCOPE_CHANNELS,
	 .channels = CHANNELS_FIRST, SYNTAX("channel message"),
	 ABOUT("2.0.0", "pubsub", "@pubsub @fast", "Sends a message to a channel")},
	{"pubsub", run_subcommand, -2, 0, SCOPE_CHANNELS,
	 CONTAINER(pubsub_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("2.8.0", "pubsub", "@slow", "Inspects channels and their subscribers")},
	{"punsubscribe", cmd_punsubscribe, -1, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_BARRIER,
	 SYNTAX("[pattern/pattern...]"),
	 ABOUT("2.0.0", "pubsub", "@pubsub @slow", "Unsubscribes from patterns")},
	{"spublish", cmd_spublish, 3, PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE, SCOPE_SLOT,
	 KEY(NOT), .channels = CHANNELS_FIRST, SYNTAX("shardchannel message"),
	 ABOUT("7.0.0", "pubsub", "@pubsub @fast", "Sends a message to a shard's channel")},
	{"ssubscribe", cmd_ssubscribe, -2, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_CHANNELS,
	 KEYS(NOT), .channels = CHANNELS_ALL, SYNTAX("shardchannel..."),
	 ABOUT("7.0.0", "pubsub", "@pubsub @slow", "Subscribes to channels of a shard")},
	{"subscribe", cmd_subscribe, -2, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_CHANNELS,
	 .channels = CHANNELS_ALL, SYNTAX("channel..."),
	 ABOUT("2.0.0", "pubsub", "@pubsub @slow", "Subscribes to channels")},
	{"sunsubscribe", cmd_sunsubscribe, -1, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_CHANNELS,
	 KEYS(NOT), SYNTAX("[shardchannel...]"),
	 ABOUT("7.0.0", "pubsub", "@pubsub @slow", "Unsubscribes from channels of a shard")},
	{"unsubscribe", cmd_unsubscribe, -1, PUBSUB | NOSCRIPT | LOADING | STALE, SCOPE_CHANNELS,
	 SYNTAX("[channel...]"),
	 ABOUT("2.0.0", "pubsub", "@pubsub @slow", "Unsubscribes from channels")},
};
/* clang-format on */

const struct command_list pubsub_commands = COMMAND_LIST(rows);
