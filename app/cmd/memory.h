/* app/cmd/memory.h - what a server holds, and how it makes room: maxmemory and its policies.
 *
 *     call_execute(DENYOOM) --> memory_make_room() --> evict_choose(own keys) --> DEL into the feed
 *         --> delete
 *     once per turn         --> memory_tick()      --> the same, for what calls left over:
 *                                                  maxmemory was lowered, others wrote
 *
 * V1  Keys are evicted before the command that needs the room runs, and replicas get it in that
 *     order.
 * V2  A lcore evicts its own keys only. One that has none left goes on as long as another has some,
 *     whose next turn evicts them. With noeviction the same holds for what was deleted or flushed
 *     and is still to be released.
 * V3  A turn evicts at most EVICT_TURN_MAX entries, and beyond that as many as its commands
 *     bring bytes: it stays short.
 * V4  A replica evicts nothing on its own, unless replica-ignore-maxmemory says no; what its
 *     primary sends is never refused.
 * V5  While writes are paused, as a manual failover does that waits for our offset to stand still,
 *     nothing is evicted, and nothing is refused for want of memory.
 * V6  Memory kept for a snapshot is not counted, as Redis does not count its child process.
 *     Evicting to make room for it would only keep more.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct server;
struct call;
struct server_group;

#define EVICT_TURN_MAX 256u

/* Bytes of keys, values and buffers: this lcore's; or, inside a barrier, all lcores'. */
uint64_t memory_used(const struct server *server);
uint64_t memory_used_by_all(const struct server_group *group);
/* V6: of this lcore's bytes, those that are kept for a snapshot. */
uint64_t memory_aside(const struct server *server);
/* Evicts keys for a call that needs memory. Returns false if the call must be refused. */
bool memory_make_room(struct server *server, const struct call *call);
/*
 * Deletes all keys of this server at once; their memory is freed in steps. Call it on the server's
 * lcore or inside a barrier.
 */
void memory_flush(struct server *server);
/* Call this when maxmemory, its policy or the policy's settings may have changed. */
void memory_config_changed(struct server *server);
/* Continues the eviction that calls have left over. Call it once per turn. */
void memory_tick(struct server *server);
