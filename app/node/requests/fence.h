/* app/node/requests/fence.h - the offset in the replication stream that must be safe before some
 * output may leave. app/data/stream/reply_fences.h says what is safe. */
#pragma once
#include "app/node/requests/serve.h"

/* Returns whether all output that depends on the keys waits for a sync or a commit at present. */
bool fence_is_needed(const struct serve *serve);
/* Returns whether at least the replies to writes have a fence. */
bool fence_holds_writes(const struct serve *serve);
/* Returns whether that is also true of the writes that are answered from now on. */
bool fence_holds_new_writes(const struct serve *serve);
/* Returns whether the reply to an identified call may depend on the keys. */
bool fence_applies_to(const struct call *call);
/* Returns whether the call is a PING whose reply waits because the node hangs. */
bool fence_holds_probe(const struct serve *serve, const struct call *call);
/* Returns whether the call looks at keys that a successor may have changed by now. */
bool fence_holds_read(const struct serve *serve, const struct call *call);
/* Returns whether the call was refused without a look at the keys. w has its reply. */
bool fence_is_waived(const struct call *call, const struct resp_writer *w);
/* Returns the fence of all that this lcore has seen or written so far. It appends the lcore's feed,
 * so call it between two commands. now_us must have been read after those commands ran. */
uint64_t fence_take(struct serve *serve, uint64_t now_us);
/* Returns whether the replicas allow the output to leave now: by a commit, or by their echoes. */
bool fence_is_committed(const struct serve *serve, uint64_t fence);
/* Returns whether the fence is committed, written and durable, as far as each is needed. */
bool fence_is_safe(const struct serve *serve, uint64_t fence);
/* Returns reply_fences.generation. */
uint32_t fence_generation(const struct serve *serve);
