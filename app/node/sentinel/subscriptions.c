/* app/node/sentinel/subscriptions.c - the channels are known in advance, so a pattern is matched
 * only when a client subscribes. */
#include "app/node/sentinel/subscriptions.h"

#include "app/db/store/allocator.h"
#include "proto/base/glob.h"
#include "proto/resp/writer.h"

struct sentinel_subscription {
	uint16_t len;
	uint8_t channels; /* a bit for each enum sentinel_channel that matches */
	bool is_pattern;
	uint8_t name[];
};

static struct span
name_of(const struct sentinel_subscription *sub)
{
	return (struct span){sub->name, sub->len};
}

/* Returns s->count if there is none. */
static uint32_t
find(const struct sentinel_subscriptions *s, struct span name, bool is_pattern)
{
	uint32_t i = 0;
	while (i < s->count &&
	       (s->all[i]->is_pattern != is_pattern || !span_equal(name_of(s->all[i]), name)))
		i++;
	return i;
}

static bool
add(struct sentinel_subscriptions *s, struct allocator *a, struct span name, bool is_pattern)
{
	struct sentinel_subscription *sub = a->alloc(a, sizeof(*sub) + name.len);
	if (sub == NULL)
		return false;
	*sub = (struct sentinel_subscription){.len = (uint16_t)name.len, .is_pattern = is_pattern};
	memcpy(sub->name, name.at, name.len);
	for (unsigned i = 0; i < SENTINEL_CHANNEL_COUNT; i++) {
		struct span channel = sentinel_channel_name((enum sentinel_channel)i);
		if (is_pattern ? glob_match(name, channel, false) : span_equal(name, channel))
			sub->channels |= (uint8_t)(1u << i);
	}
	s->all[s->count++] = sub;
	s->memory += sizeof(*sub) + name.len;
	return true;
}

static void
drop(struct sentinel_subscriptions *s, struct allocator *a, uint32_t index)
{
	size_t size = sizeof(*s->all[index]) + s->all[index]->len;
	a->release(a, s->all[index], size);
	s->memory -= size;
	for (s->count--; index < s->count; index++)
		s->all[index] = s->all[index + 1];
}

/* name is NULL if there was nothing to unsubscribe from. */
static void
confirm(struct resp_writer *w, const char *command, const struct span *name, uint32_t count)
{
	resp_push(w, 3);
	resp_bulk_text(w, command);
	if (name != NULL)
		resp_bulk(w, *name);
	else
		resp_null(w);
	resp_integer(w, count);
}

static bool
fit(const struct sentinel_subscriptions *s, struct sentinel_names names)
{
	uint32_t count = s->count;
	for (uint32_t i = 0; i < names.count; i++) {
		bool is_new = find(s, names.at[i], names.are_patterns) == s->count;
		for (uint32_t earlier = 0; earlier < i; earlier++)
			is_new &= !span_equal(names.at[earlier], names.at[i]);
		count += is_new;
		if (names.at[i].len > SENTINEL_CHANNEL_LEN_MAX)
			return false;
	}
	return count <= SENTINEL_SUBSCRIPTIONS_MAX;
}

void
sentinel_subscribe(struct sentinel_subscriptions *s, struct allocator *a,
		   struct sentinel_names names, struct resp_writer *w)
{
	if (!fit(s, names)) {
		resp_errorf(w,
			    "ERR The sentinel port allows %u subscriptions of up to %u bytes on a "
			    "connection",
			    SENTINEL_SUBSCRIPTIONS_MAX, SENTINEL_CHANNEL_LEN_MAX);
		return;
	}
	for (uint32_t i = 0; i < names.count && !w->failed; i++) {
		if (find(s, names.at[i], names.are_patterns) == s->count &&
		    !add(s, a, names.at[i], names.are_patterns))
			w->failed = true;
		confirm(w, names.are_patterns ? "psubscribe" : "subscribe", &names.at[i], s->count);
	}
}

void
sentinel_unsubscribe(struct sentinel_subscriptions *s, struct allocator *a,
		     struct sentinel_names names, struct resp_writer *w)
{
	const char *command = names.are_patterns ? "punsubscribe" : "unsubscribe";
	uint32_t before = s->count;
	for (uint32_t i = 0; i < names.count; i++) {
		uint32_t index = find(s, names.at[i], names.are_patterns);
		if (index < s->count)
			drop(s, a, index);
		confirm(w, command, &names.at[i], s->count);
	}
	if (names.count > 0)
		return;
	for (uint32_t i = s->count; i-- > 0;) {
		struct span name = name_of(s->all[i]);
		if (s->all[i]->is_pattern != names.are_patterns)
			continue;
		confirm(w, command, &name, s->count - 1);
		drop(s, a, i);
	}
	if (s->count == before)
		confirm(w, command, NULL, s->count);
}

bool
sentinel_hears(const struct sentinel_subscriptions *s, enum sentinel_channel channel)
{
	for (uint32_t i = 0; i < s->count; i++)
		if ((s->all[i]->channels >> channel & 1) != 0)
			return true;
	return false;
}

void
sentinel_deliver(const struct sentinel_subscriptions *s, const struct sentinel_event *event,
		 struct resp_writer *w)
{
	for (uint32_t i = 0; i < s->count; i++) {
		const struct sentinel_subscription *sub = s->all[i];
		if ((sub->channels >> event->channel & 1) == 0)
			continue;
		resp_push(w, sub->is_pattern ? 4 : 3);
		resp_bulk_text(w, sub->is_pattern ? "pmessage" : "message");
		if (sub->is_pattern)
			resp_bulk(w, name_of(sub));
		resp_bulk(w, sentinel_channel_name(event->channel));
		resp_bulk(w, event->text);
	}
}

void
sentinel_subscriptions_free(struct sentinel_subscriptions *s, struct allocator *a)
{
	while (s->count > 0)
		drop(s, a, s->count - 1);
}
