/* app/db/exec/gather.c - the sums of a command that asks every server. */
#include "app/db/exec/gather.h"

#include <string.h>

#include "app/db/exec/server_internal.h"

static void
add_nothing(struct server *, const struct call *, struct gathered *)
{
}

const struct gather gather_nothing = {.share = add_nothing};

bool
gather_begin(struct server *server, const struct call *call, struct gathered *g)
{
	const struct gather *gather = call->command->gather;
	*g = (struct gathered){0};
	if (gather->size == NULL)
		return true;
	g->sums_size = gather->size(server, call);
	g->sums = server->allocator->alloc(server->allocator, g->sums_size);
	if (g->sums != NULL)
		memset(g->sums, 0, g->sums_size);
	return g->sums != NULL;
}

void
gather_end(struct server *server, const struct call *call, struct gathered *g)
{
	if (g->sums == NULL)
		return;
	if (call->command->gather->end != NULL)
		call->command->gather->end(server, g);
	server->allocator->release(server->allocator, g->sums, g->sums_size);
}

void
gather_run(struct server *server, struct call *call, struct resp_writer *w,
	   void (*handler)(struct server *, struct call *, struct resp_writer *))
{
	struct gathered g;
	if (server->gathered != NULL || call->queues) {
		handler(server, call, w);
		return;
	}
	if (!gather_begin(server, call, &g)) {
		reply_out_of_memory(w);
		return;
	}
	for (unsigned i = 0; i < server->group->count; i++)
		call->command->gather->share(server->group->servers[i], call, &g);
	server->gathered = &g;
	handler(server, call, w);
	server->gathered = NULL;
	gather_end(server, call, &g);
}
