/* app/db/cmd/values/stream_effects.c - replicas get the commands that redis-server 7.0 and later
 * send to theirs. One thing differs: Redis 7.0 feeds a group's position only after NOACK, so that
 * its replicas report another lag. We feed it after each read, as Valkey does. */
#include "app/db/cmd/values/stream_effects.h"

#include <stdcountof.h>

#include "app/db/cmd/values/stream_words.h"
#include "proto/base/assert.h"

static struct span
number_text(int64_t number, char at[NUMBER_SIZE_MAX])
{
	return (struct span){(const uint8_t *)at, number_format(number, at)};
}

enum put_result
see_consumer(const struct members *m, const struct group_place *g, struct span name,
	     struct stream_consumer *c)
{
	struct allocator *a = members_allocator(m);
	struct stream_value *s = stream_of(m->c);
	bool there = consumer_find(s, &g->group, name, c);
	c->seen_ms = (int64_t)m->server->wall_ms;
	if (there)
		return consumer_store(a, s, &g->group, name, c) ? PUT_OLD : PUT_FULL;
	c->active_ms = NEVER_ACTIVE;
	if (consumer_create(a, s, &g->group, name, c) != PUT_NEW)
		return PUT_FULL;
	keyspace_count_changes(m->server->keys, 1);
	notify_done(m->server, g->key, DONE_XGROUP_CREATECONSUMER);
	return PUT_NEW;
}

void
activate_consumer(const struct members *m, const struct group_place *g, struct span name,
		  struct stream_consumer *c)
{
	c->active_ms = (int64_t)m->server->wall_ms;
	/* see_consumer() has copied the shared nodes, so nothing is allocated. */
	bool stored = consumer_store(members_allocator(m), stream_of(m->c), &g->group, name, c);
	ASSERT(stored);
}

void
feed_claim(struct server *server, const struct group_place *g, const struct stream_value *s,
	   const struct stream_pending *p)
{
	char id[STREAM_ID_TEXT_MAX], last[STREAM_ID_TEXT_MAX];
	char time[NUMBER_SIZE_MAX], deliveries[NUMBER_SIZE_MAX];
	server->feed.by_handler = true;
	if (!server->feed.on)
		return;
	const struct span argv[] = {
		SPAN("XCLAIM"),
		g->key,
		g->name,
		consumer_name(s, p->consumer),
		SPAN("0"),
		stream_id_text(p->id, id),
		SPAN("TIME"),
		number_text(p->delivered_ms, time),
		SPAN("RETRYCOUNT"),
		number_text((int64_t)p->deliveries, deliveries),
		SPAN("FORCE"),
		SPAN("JUSTID"),
		SPAN("LASTID"),
		stream_id_text(g->group.last, last),
	};
	feed_instead(server, argv, countof(argv));
}

void
feed_ack(struct server *server, struct span key, struct span group, struct stream_id id)
{
	char text[STREAM_ID_TEXT_MAX];
	feed_instead(server, (struct span[]){SPAN("XACK"), key, group, stream_id_text(id, text)},
		     4);
}

void
feed_newer(struct server *server, const struct span *argv, uint32_t argc)
{
	struct feed_words words = feed_words_begin(server, argv, 1);
	for (uint32_t i = 1; i < argc; i++)
		feed_words_add(server, &words, argv[i]);
	feed_words_end_newer(server, &words, NEWER_STREAMS, argv[1]);
}

void
feed_idmp_settings(const struct members *m)
{
	const struct stream_idmp *d = &stream_of(m->c)->idmp;
	char duration[NUMBER_SIZE_MAX], size[NUMBER_SIZE_MAX];
	struct span key = {m->key.at, m->key.len};
	struct span argv[] = {SPAN("XCFGSET"),       key,
			      SPAN("IDMP-DURATION"), number_text(d->duration_s, duration),
			      SPAN("IDMP-MAXSIZE"),  number_text(d->max_ids, size)};
	feed_newer(m->server, argv, countof(argv));
}

void
feed_group_position(struct server *server, const struct group_place *g)
{
	char last[STREAM_ID_TEXT_MAX], read[NUMBER_SIZE_MAX];
	const struct span argv[] = {
		SPAN("XGROUP"),
		SPAN("SETID"),
		g->key,
		g->name,
		stream_id_text(g->group.last, last),
		SPAN("ENTRIESREAD"),
		number_text(g->group.read, read),
	};
	feed_instead(server, argv, countof(argv));
}

void
feed_new_consumer(struct server *server, const struct group_place *g, struct span consumer)
{
	const struct span argv[] = {SPAN("XGROUP"), SPAN("CREATECONSUMER"), g->key, g->name,
				    consumer};
	feed_instead(server, argv, countof(argv));
}
