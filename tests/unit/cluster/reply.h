/* tests/unit/cluster/reply.h - a cluster view and replies as strings, for tests of rendering. */
#pragma once
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/core/view.h"
#include "proto/resp/writer.h"

#define REPLY_SIZE (1024ul * 1024)

struct reply {
	struct resp_writer w; /* must be first; the buffer follows it */
	uint8_t bytes[REPLY_SIZE];
};

static inline bool
reply_room(struct resp_writer *w, size_t need)
{
	return (size_t)(w->end - w->at) >= need;
}

static inline void
reply_begin(struct reply *r, uint8_t protocol)
{
	static const struct resp_sink sink = {.room = reply_room};
	r->w = (struct resp_writer){.at = r->bytes,
				    .end = r->bytes + REPLY_SIZE - 1,
				    .sink = &sink,
				    .protocol = protocol};
}

/* Returns the reply, zero-terminated. */
static inline const char *
reply_text(struct reply *r)
{
	ck_assert(!r->w.failed);
	*r->w.at = '\0';
	return (const char *)r->bytes;
}

static inline struct cluster *
view_new(uint32_t nodes_max, const struct cluster_config *config)
{
	void *mem = malloc(cluster_size(nodes_max));
	ck_assert_ptr_nonnull(mem);
	return cluster_format(mem, nodes_max, config, 1, 1000);
}

/* Returns the id that repeats c forty times. */
static inline struct node_id
id_of(char c)
{
	struct node_id id;
	memset(id.bytes, c, sizeof(id.bytes));
	return id;
}
