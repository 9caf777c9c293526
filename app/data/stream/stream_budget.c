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
lower(struct stream_budget *budget, uint64_t bytes, enum stream_limit limit)
{
	if (bytes < budget->bytes)
		*budget = (struct stream_budget){.bytes = bytes, .limit = limit};
}

struct stream_budget
stream_budget_of(const struct stream_means *m)
{
	uint64_t by_data = RTE_MAX(m->data, SYNC_LEAST);
	uint64_t output_limit = m->output_limit != 0 ? m->output_limit : STREAM_BUDGET_BASE;
	uint64_t of_now = RTE_MIN(output_limit, m->room / 4 * 3);
	uint64_t of_later = m->room > m->keys_growth ? (m->room - m->keys_growth) / 2 : 0;
	struct stream_budget budget = {.bytes = by_data, .limit = STREAM_LIMIT_DATA};
	if (m->output_limit != 0)
		budget =
			(struct stream_budget){.bytes = output_limit, .limit = STREAM_LIMIT_OUTPUT};
	lower(&budget, RTE_MAX(of_now, of_later), STREAM_LIMIT_MEMORY);
	lower(&budget, m->addresses, STREAM_LIMIT_ADDRESSES);
	uint64_t worthwhile = RTE_MAX(m->data, ABSENT_LEAST);
	budget.for_absent = RTE_MIN(budget.bytes, worthwhile);
	if (budget.bytes < m->backlog && budget.limit != STREAM_LIMIT_MEMORY)
		budget.limit = STREAM_LIMIT_BACKLOG;
	budget.bytes = RTE_MAX(budget.bytes, m->backlog);
	return budget;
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
