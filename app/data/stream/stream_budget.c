/* app/data/stream/stream_budget.c - the least of several limits. */
#include "app/data/stream/stream_budget.h"

#include <rte_common.h>

/* Redis 8 buffers the default output limit on both sides of a full sync. */
#define SYNC_LEAST   (2 * STREAM_BUDGET_BASE)
#define ABSENT_LEAST (UINT64_C(64) << 20)

static const struct {
	const char *name, *text;
} limits[STREAM_LIMIT_COUNT] = {
	[STREAM_LIMIT_DATA] = {"data", "the size of the data"},
	[STREAM_LIMIT_OUTPUT] = {"output_limit", "client-output-buffer-limit"},
	[STREAM_LIMIT_MEMORY] = {"memory", "the free memory of the container or machine"},
	[STREAM_LIMIT_ADDRESSES] = {"addresses", "the addresses that were reserved at the start"},
	[STREAM_LIMIT_BACKLOG] = {"backlog", "repl-backlog-size"},
};

static void
lower(struct stream_bound *bound, uint64_t bytes, enum stream_limit limit)
{
	if (bytes < bound->bytes)
		*bound = (struct stream_bound){bytes, limit};
}

static struct stream_bound
with_backlog(struct stream_bound bound, uint64_t backlog)
{
	if (bound.bytes < backlog && bound.limit != STREAM_LIMIT_MEMORY)
		bound.limit = STREAM_LIMIT_BACKLOG;
	bound.bytes = RTE_MAX(bound.bytes, backlog);
	return bound;
}

struct stream_budget
stream_budget_of(const struct stream_means *m)
{
	uint64_t by_data = RTE_MAX(m->data, SYNC_LEAST);
	uint64_t output_limit = m->output_limit != 0 ? m->output_limit : STREAM_BUDGET_BASE;
	uint64_t of_now = RTE_MIN(output_limit, m->room_with_swap / 4 * 3);
	uint64_t of_later = m->room > m->keys_growth ? (m->room - m->keys_growth) / 2 : 0;
	struct stream_bound all = {by_data, STREAM_LIMIT_DATA};
	if (m->output_limit != 0)
		all = (struct stream_bound){output_limit, STREAM_LIMIT_OUTPUT};
	lower(&all, RTE_MAX(of_now, of_later), STREAM_LIMIT_MEMORY);
	lower(&all, m->addresses, STREAM_LIMIT_ADDRESSES);
	struct stream_bound absent = all;
	lower(&absent, RTE_MAX(m->data, ABSENT_LEAST), STREAM_LIMIT_DATA);
	lower(&absent, of_later, STREAM_LIMIT_MEMORY);
	return (struct stream_budget){with_backlog(all, m->backlog),
				      with_backlog(absent, m->backlog)};
}

const char *
stream_limit_name(enum stream_limit limit)
{
	return limits[limit].name;
}

const char *
stream_limit_text(enum stream_limit limit)
{
	return limits[limit].text;
}
