/* app/repl/replica/sync_burst.h - commands of our primary's stream that are parsed ahead, in order.
 *
 *     sync_event(), sync_turn()     received bytes --> sync_burst_parse() --> calls
 *     sync_turn(), sync_act()       calls --> sync_apply()
 *
 * While calls wait here, the bytes that they came in stay where they are: their arguments point
 * into them.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/repl/replica/stream_refusal.h"
#include "app/server/server.h"
#include "proto/base/span.h"

/* These bound the parsed commands that wait, and so the size of struct burst. */
#define BURST_CALLS_MAX 512u
#define BURST_ARGS_MAX  4096u

/* The least size of the buffer for received bytes. */
#define SYNC_BUFFER_MIN  ((size_t)256 * 1024)
#define SYNC_PENDING_MAX ((size_t)1 << 30) /* of a command or transaction that is not complete */

struct repl_lcore;

enum burst_kind {
	BURST_RUNS,
	BURST_SKIPPED, /* it changes no key, and is not run */
	BURST_EXEC,    /* not run either, but blocked clients are served now */
	BURST_GETACK,  /* the primary asks for our offset */
	BURST_RECORD,  /* PING with an argument: record.h */
	BURST_SELECT,
	BURST_CLUSTER, /* stream_cluster.h */
};

struct burst_place {
	size_t size;  /* of the command in the stream, in bytes */
	uint8_t kind; /* enum burst_kind */
	/* It belongs to a transaction that goes on behind it. Readers see all of that or nothing,
	 * so its slots are locked together. */
	bool open;
};

struct burst {
	uint32_t next, count; /* calls[next ... count - 1] are to be run */
	uint32_t args_used;
	bool full;              /* there may be more whole commands behind them */
	bool needs_barrier;     /* the next call does, or its slot was busy too often */
	uint32_t tries;         /* how often that slot was busy */
	struct span *wide;      /* arguments of a command that has more than BURST_ARGS_MAX */
	uint32_t wide_argc;     /* 0: there is none */
	struct session session; /* our primary's */
	struct call calls[BURST_CALLS_MAX];
	struct burst_place places[BURST_CALLS_MAX];
	struct span args[BURST_ARGS_MAX];
};

static inline bool
burst_waits(const struct burst *burst)
{
	return burst->next < burst->count;
}

/* Returns how large the buffer must be for need bytes. size: what it has; pending: bytes in it that
 * are not applied; announced: where its last command is known to reach. Returns 0 if the pending
 * bytes exceed SYNC_PENDING_MAX. */
size_t sync_buffer_size(size_t size, size_t pending, size_t need, size_t announced);
/* address and port are those of our primary. */
void sync_burst_init(struct burst *burst, struct address address, uint16_t port);
/* Parses what has been received and adds it to the calls that wait. Returns why the link must end
 * when these have run, or SYNC_END_NONE. */
enum sync_end sync_burst_parse(struct repl_lcore *l);
/* Forgets all calls. */
void sync_burst_clear(struct repl_lcore *l);
