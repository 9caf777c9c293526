/* app/repl/sync_burst.h - commands of our primary's stream that are parsed ahead, in order.
 *
 *     sync_event(), sync_turn()     received bytes --> sync_burst_parse() --> calls
 *     sync_act(), in the barrier    calls --> each lcore runs those about its keys, all at the
 *                                             same time (barrier_share())
 *                                         --> data lcore 1 runs what is about several lcores' keys,
 *                                             or about none
 *
 * So all lcores stand still only while commands run. Nobody sees a state in between, so only the
 * order of commands about one slot matters, and a slot has one lcore. While calls wait here, the
 * bytes that they came in stay where they are: their arguments point into them.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/cmd/server.h"
#include "app/repl/stream_refusal.h"
#include "proto/base/prefetch.h"
#include "proto/base/span.h"

/* These bound the parsed commands that wait for a barrier, and so the size of struct burst. */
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
	/* Data lcore 1 handles those from here on. */
	BURST_GETACK, /* the primary asks for our offset */
	BURST_SELECT,
	BURST_CLUSTER, /* stream_cluster.h */
};

#define BURST_ALONE  255u /* it is run by data lcore 1 while all others stand still */
#define BURST_NOBODY 254u /* there is nothing to run */

struct burst_place {
	size_t size;  /* of the command in the stream, in bytes */
	uint8_t kind; /* enum burst_kind */
	/* It belongs to a transaction that goes on behind it. Readers see all of that or nothing,
	 * so it ends in the barrier that it began in. */
	bool open;
};

/* What an lcore notes about the calls that it has run, for data lcore 1. */
struct burst_share {
	struct session session; /* the session in which it runs them */
	uint32_t failures;      /* calls that failed; the last one: */
	struct span command;
	char error[STREAM_FAILURE_TEXT];
	enum sync_end reason; /* why the link ends at call ended_at */
	uint32_t ended_at;
	uint64_t ticks;          /* how long the calls took; 0: not known */
	uint8_t gap[CACHE_LINE]; /* the next lcore writes to its session with every call */
};

struct burst {
	uint32_t next, count; /* calls[next ... count - 1] are to be run */
	uint32_t args_used;
	bool full;           /* there may be more whole commands behind them */
	bool urgent;         /* the primary waits for an answer to one of them */
	uint64_t since_us;   /* when the first of them came */
	uint32_t shared_end; /* the lcores now run their calls up to this one */
	uint32_t shared_max; /* most calls in one share, to keep barriers short */
	/* For how many more barriers data lcore 1 runs all calls, because other lcores have no core
	 * to themselves; and for how many it will do so the next time. */
	uint32_t alone, alone_next;
	struct span *wide;  /* arguments of a command that has more than BURST_ARGS_MAX */
	uint32_t wide_argc; /* 0: there is none */
	struct call calls[BURST_CALLS_MAX];
	struct burst_place places[BURST_CALLS_MAX];
	uint8_t members[BURST_CALLS_MAX]; /* the owner of each call's keys */
	struct span args[BURST_ARGS_MAX];
	struct burst_share shares[SERVER_GROUP_MAX];
};

/* While commands come one by one, the lcores meet no more often than this. */
#define BURST_US 200

static inline bool
burst_waits(const struct burst *burst)
{
	return burst->next < burst->count;
}

/* Returns how large the buffer must be for need bytes. size: what it has; pending: bytes in it that
 * are not applied. 0: these exceed SYNC_PENDING_MAX. */
size_t sync_buffer_size(size_t size, size_t pending, size_t need);
/* address and port are those of our primary. */
void sync_burst_init(struct burst *burst, uint32_t address, uint16_t port);
/* Parses what has been received and adds it to the calls that wait. Returns why the link must end
 * when these have run, or SYNC_END_NONE. It needs no barrier. */
enum sync_end sync_burst_parse(struct repl_lcore *l);
/* Returns whether the calls are to be run now. lcores is how many have to meet for that. */
bool sync_burst_is_due(const struct burst *burst, unsigned lcores, uint64_t now_us);
/* Forgets all calls. */
void sync_burst_clear(struct repl_lcore *l);
