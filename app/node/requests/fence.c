/* app/node/requests/fence.c - a fence is the end of the stream. A written slot stays locked until
 * the write is appended (app/db/exec/locks.h "Locked until appended"), and mail is sent after that
 * too. So the end covers all that a command has seen, on whichever lcore it was written.
 *
 * Rejected: an offset for each slot. It would spare some reads one round trip, and cost every write
 * a store to shared memory.
 */
#include "app/node/requests/fence.h"

#include <string.h>

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/feed.h"

#define FENCE_NEVER UINT64_MAX

static struct reply_fences *
fences_of(const struct serve *serve)
{
	return &serve->of.repl->node->fences;
}

static bool
needs(const struct serve *serve, uint32_t any_of)
{
	return (atomic_load(&fences_of(serve)->needs) & any_of) != 0;
}

bool
fence_is_needed(const struct serve *serve)
{
	return needs(serve, FENCE_DURABLE | FENCE_COMMITTED);
}

bool
fence_holds_writes(const struct serve *serve)
{
	return needs(serve, FENCE_ANY_OFFSET | FENCE_CONFIRMED) || serve->of.repl->hangs;
}

/* A replica begins its handshake with PING, which must not wait for that replica's commit. */
bool
fence_holds_probe(const struct serve *serve, const struct call *call)
{
	return serve->of.repl->hangs && call->command != NULL &&
	       (call->command->traits & TRAIT_PROBES) && !needs(serve, FENCE_COMMITTED);
}

/* A replica's own writes do not reach its file. One that still has a deadline has just been
 * deposed, and replies to its last writes may be in the mail. */
bool
fence_holds_new_writes(const struct serve *serve)
{
	return fence_holds_writes(serve) &&
	       (node_role(server_group(serve->of.server)) == ROLE_PRIMARY ||
		needs(serve, FENCE_CONFIRMED) || serve->of.repl->hangs);
}

uint32_t
fence_generation(const struct serve *serve)
{
	return atomic_load(&fences_of(serve)->generation);
}

bool
fence_applies_to(const struct call *call)
{
	if (!call->admitted || call->queues || call->route == ROUTE_CONTROL)
		return false;
	return (call->command->traits & (TRAIT_RUNS_SCRIPT | TRAIT_RUNS_QUEUE)) != 0 ||
	       (call_flags(call) & (COMMAND_WRITE | COMMAND_READONLY)) != 0;
}

/* The turn's time will not do, because this lcore may have been paused since. */
static bool
is_confirmed(const struct serve *serve)
{
	return repl_read_clock(serve->of.repl->node) <
	       atomic_load(&fences_of(serve)->confirmed_until_us);
}

/* A read that has arrived before the limit precedes every write of a successor, so its reply may
 * leave at any time. The turn reads the clock after each receive, so no command has to. */
bool
fence_holds_read(const struct serve *serve, const struct call *call)
{
	return needs(serve, FENCE_CONFIRMED) &&
	       server_now_us(serve->of.server) >=
		       atomic_load(&fences_of(serve)->confirmed_until_us) &&
	       fence_applies_to(call);
}

/* -ASK and -TRYAGAIN tell that a key is missing. */
bool
fence_is_waived(const struct call *call, const struct resp_writer *w)
{
	return call->refused && (w->error == NULL || (strncmp(w->error, "ASK ", 4) != 0 &&
						      strncmp(w->error, "TRYAGAIN ", 9) != 0));
}

/* Without a lease another node may have served writes that our reads have missed. The commit of a
 * byte that is appended after those reads proves that none has. */
static bool
lacks_lease(const struct serve *serve, uint64_t now_us)
{
	return needs(serve, FENCE_COMMITTED) &&
	       now_us >= atomic_load(&fences_of(serve)->lease_until_us);
}

uint64_t
fence_take(struct serve *serve, uint64_t now_us)
{
	struct reply_fences *f = fences_of(serve);
	repl_flush(serve->of.repl);
	uint64_t end = stream_end(&serve->of.repl->node->stream);
	if (server_feed(serve->of.server)->failed && needs(serve, FENCE_ANY_OFFSET))
		return FENCE_NEVER; /* a write is missing in the stream */
	if (reply_fences_in_file(f) < end && f->wake_disk != NULL && !serve->defers_disk)
		f->wake_disk(f->disk);
	return end + lacks_lease(serve, now_us);
}

bool
fence_is_committed(const struct serve *serve, uint64_t fence)
{
	const struct reply_fences *f = fences_of(serve);
	uint32_t needed = atomic_load(&f->needs);
	if ((needed & (FENCE_COMMITTED | FENCE_CONFIRMED)) == 0)
		return true;
	if ((needed & FENCE_COMMITTED) && fence > atomic_load(&f->committed))
		return false;
	return (needed & FENCE_CONFIRMED) == 0 || is_confirmed(serve);
}

/* A fence can lie beyond the stream's end: without a lease, and after a replica's full sync. */
static bool
is_in_file(const struct serve *serve, uint64_t fence)
{
	uint64_t in_file = reply_fences_in_file(fences_of(serve));
	return fence <= in_file || stream_end(&serve->of.repl->node->stream) <= in_file;
}

bool
fence_is_safe(const struct serve *serve, uint64_t fence)
{
	return fence != FENCE_NEVER && !serve->of.repl->hangs && fence_is_committed(serve, fence) &&
	       is_in_file(serve, fence);
}
