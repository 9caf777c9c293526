/* app/db/exec/memory.h - memory accounting and eviction: maxmemory and its policies.
 *
 *     call_execute(DENYOOM) --> memory_make_room()  evicts keys, and feeds a DEL for each
 *     once per turn         --> memory_tick()       evicts what is still too much, as after
 *                                                   CONFIG SET
 *
 * - Keys are evicted before the command that needs the room runs, and replicas get both in that
 *   order.
 * - Rule "Evict from any slot". An lcore evicts from any slot that it can lock at once. If all are
 *   busy, it accepts the write and evicts later. Deleted data that another lcore has yet to free
 *   counts as free: with noeviction always, otherwise while maxmemory is exceeded by less than
 *   1/16.
 * - Rule "Eviction debt". Eviction stops when the turn's share is spent (turn.h), but each write
 *   first pays for a small key. What an lcore has added beyond the limit and not evicted is its
 *   *debt*. While there is one, large writes wait between turns, without locks. While it is above
 *   1/16 of the limit, all writes do, and one that cannot wait evicts it at once. In a node that
 *   grows, scripts wait above 1/1024.
 * - Rule "One share of eviction". What large writes have evicted counts against the share of the
 *   next tick, so other clients do not wait for both. That of small writes does not, since they
 *   would not wait for the debt that a shorter tick leaves.
 * - A replica does not evict, unless replica-ignore-maxmemory is no. Its primary's commands are
 *   never refused.
 * - Rule "No eviction in a pause". While writes are paused, nothing is evicted and nothing is
 *   refused for lack of memory: a manual failover needs our offset to stand still.
 * - Rule "Uncounted memory". Memory kept for a snapshot is not counted, as Redis does not count its
 *   child process. Evicting to make room for it would only keep more. Nor do its pages count as
 *   lacking (rule "Short of pages"): keys use the overdraft in their place. Lua's heap and
 *   overdrawn buffers are not counted either. What a key still shares with a snapshot counts
 *   (references.h).
 * - Rule "Short of pages". While the node is short of free pages (allocator.lack), a lower limit
 *   takes the place of maxmemory, with the same policy. It ends when pages are free again. Below
 *   7/8 of the capacity the cause is fragmentation, and up to half of the overdraft stands in for
 *   the pages, since writes may be faster than the passes of defrag.h.
 * - Rule "Refused whole". A write, an EXEC or a script is refused whole if its arguments show that
 *   it is too large (room.h), or if the overdraft is nearly used up. Once admitted, it takes from
 *   the overdraft what the free pages cannot give, and waits for nothing. If even that fails after
 *   a change, replicas get a full sync, unless the handler feeds its outcome itself (feed.h).
 * - Rule "Repaying the overdraft". While the overdraft is in use, the node's capacity is a further
 *   limit, so the data always has room to return. Passes of defrag.h move it back between commands.
 *   With more than 1/8 of it in use, large writes wait for a part of that work.
 * - Rule "Keys go last". Before keys are evicted, empty databases lose their tables, and clients
 *   are evicted (client_memory.h). No key is evicted while client buffers alone exceed the limit.
 * - While more memory is free than a pass of defrag.h could win, the pass begins only when it has
 *   been due for 3 s, since new keys may fill the holes. It then takes 5 % of an lcore's time,
 *   or 25 % while the keys of a node that grows have more pages than maxmemory.
 *   None begins if maxmemory ensures that so much of a fixed size stays free. A repeated pass
 *   does not wait.
 * - Rule "Writes free deleted data". While deleted data waits to be freed on any lcore, a write
 *   frees twice as many bytes of it as it has added. So that data cannot pile up, however many
 *   commands run between two ticks.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct server;
struct call;

#define EVICT_UNITS 8u /* of work for one key (turn.h) */

/* When the next pass moves data back from the overdraft (rule "Repaying the overdraft"). */
struct repayment {
	size_t bytes; /* overdrawn when the last one began */
	uint64_t rests_since_us, rest_us;
};

/* This is one server's part of the accounting. */
struct server_memory {
	int64_t credit;          /* the bytes taken from the group's budget */
	uint64_t snapshot_bytes; /* bytes of a snapshot's buffers (rule "Uncounted memory") */
	uint64_t moves_owed;     /* steps of defragmentation that writes have made necessary */
	int64_t used_when_even;  /* bytes; what was added since is the eviction debt */
	uint64_t early_victims;  /* of large writes since the last tick */
	/* Bytes of writes that have yet to free deleted data (rule "Writes free deleted data"). */
	size_t added;
	uint64_t waste_since_us, defrag_at_us; /* these pace defragmentation without a shortage */
	struct repayment repayment;            /* only server 0 uses it */
	bool has_unused_database; /* the next barrier frees its tables (rule "Keys go last") */
	bool was_short;           /* memory has run out at some time */
	bool over;                /* memory is above maxmemory, and memory_tick() has to evict */
	bool lazyfree_pending;    /* deleted data is still being freed in steps */
};

/* Returns the bytes of keys, values and buffers that this lcore has allocated, less those that it
 * has freed. Only the sum over all lcores has a meaning, and the figure may wrap. */
uint64_t memory_used(const struct server *server);
/* Tells the other lcores of that figure, if there is a limit. */
void memory_settle(struct server *server);
/* Returns how many bytes of this lcore's buffers maxmemory does not count (rule
 * "Uncounted memory"). */
uint64_t memory_buffers_not_counted(const struct server *server);
/* Returns the bytes of buffers and old values that the node keeps for snapshots. */
uint64_t memory_of_snapshots(const struct server *server);
/* Returns the node's present limit (rule "Short of pages"), or UINT64_MAX if there is none. */
uint64_t memory_limit(struct server *server);
/* Returns the bytes that the buffers of all servers have in the overdraft. */
uint64_t memory_overdrawn_by_buffers(const struct server *server);
/* Returns whether the node lacks pages, holds more than its capacity, or has just refused a write
 * that would fit without the clients' buffers. maxmemory plays no part. */
bool memory_is_short(struct server *server);
/* Evicts keys for a call that needs memory. Returns false if the call must be refused. */
bool memory_make_room(struct server *server, const struct call *call);
/* Frees deleted data after a write (rule "Writes free deleted data"). used_before is the data
 * allocator's earlier count. */
void memory_after_write(struct server *server, const struct call *call, size_t used_before);
/* Notes the debt of a script or a transaction, since the next may arrive before a tick. */
void memory_after_batch(struct server *server, size_t used_before);
/* The first returns whether any write may have to wait (rule "Eviction debt"), and the second
 * whether this one has. */
bool memory_is_behind(const struct server *server);
bool memory_delays(struct server *server, const struct call *call);
/* Returns whether a write into a string has to wait for a copy of it (keyspace_unshare()). */
bool memory_awaits_copy(struct server *server, const struct call *call);
/* These delete the keys of all databases, or of the selected one, at once; their memory is freed in
 * steps. Call them inside a barrier. */
void memory_flush(struct server *server);
void memory_flush_selected(struct server *server);
/* Lets the allocators give back what they cache. Call it when deleted data has been freed. */
void memory_trim(struct server *server);
/* Call this when maxmemory, its policy or the policy's settings may have changed. */
void memory_config_changed(struct server *server);
/* Continues the eviction that calls have left over, and moves values. Call it once per turn. */
void memory_tick(struct server *server);
