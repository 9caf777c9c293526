/* app/bench/load.h - one run: decides which connection sends what next, and checks the replies. It
 * knows neither transport nor clock.
 *
 *     CONNECT -> FILL -> WARM -> INFO_BEFORE -> MEASURE -> INFO_AFTER -> DONE
 *
 * From FILL on a phase ends when every request is answered. An error leads from any phase to
 * FAILED, with its text in load->failure. The transport calls load_connected(), load_take() for
 * received bytes and load_tick() with the time. Each turn it asks load_next() which connection may
 * send how many requests, and load_render() writes them.
 *
 * - Closed loop: a connection sends its whole pipeline, and again when all of it is answered (as
 *   redis-benchmark does).
 * - Open loop: request n is due at start + n / rate. Its latency counts from then, even if no
 *   connection was free.
 * - Every reply is checked against its request. A wrong or missing reply fails the run; error
 *   replies are counted.
 * - Nothing is allocated after load_create().
 * - Rule "Active connections". With --active only so many connections send. They are chosen again
 *   each second of WARM and MEASURE; the others are open but idle.
 * - Rule "Command on the side". With --aside the last connection sends only that command, in a
 *   closed loop, while the others are measured. It is not part of their figures. With
 *   --aside-requests the phase lasts until so many are answered.
 * - Rule "WAIT after a pipeline". With --wait the last request of each pipeline is followed by WAIT
 *   1 0. It is answered when WAIT is, which must count a replica.
 * Times are ticks of the caller's clock.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/bench/histogram.h"
#include "app/bench/options.h"
#include "app/bench/workload.h"
#include "app/bench/zipf.h"
#include "proto/base/prng.h"
#include "proto/resp/reply.h"

#define LOAD_FILL_PIPELINE 64
/* While loading, a connection has at most so many bytes of requests without a reply. */
#define LOAD_FILL_BYTES      65536
#define LOAD_INFO_MAX        16384
#define LOAD_TEXT_MAX        120
#define LOAD_CONNECT_SECONDS 5 /* for each further connection */
/* The run fails after so long without any reply. redis-server needs 5 s to DEL 10 M members. */
#define LOAD_STALL_SECONDS 20

enum load_phase {
	LOAD_CONNECT,
	LOAD_FILL,
	LOAD_WARM,
	LOAD_INFO_BEFORE,
	LOAD_MEASURE,
	LOAD_INFO_AFTER,
	LOAD_DONE,
	LOAD_FAILED,
	LOAD_PHASE_COUNT,
};

struct load_pending {
	uint64_t at; /* when the request was due */
	uint32_t key;
	enum workload_op op;
	bool waits; /* WAIT follows it */
};

struct load_conn {
	struct load_pending *pending; /* a ring with load->pending_max places */
	uint32_t first, count;
	uint32_t offset; /* in the value that is being received */
	uint32_t queued; /* replies so far to the request, which has more (EXEC, WAIT) */
	bool listed;     /* it is in load->senders */
	uint32_t round;  /* equal to load->round: it may send */
	bool wrong;      /* the reply that is being received is wrong */
	struct reply_reader reader;
};

struct load_counters {
	uint64_t requests, replies;
	uint64_t hits, misses; /* of GET */
	uint64_t errors, moved;
	uint64_t wrong;
};

struct load {
	const struct bench_options *options;
	struct workload workload;
	struct prng prng;
	struct zipf zipf;
	uint64_t hz;
	enum load_phase phase;
	uint64_t phase_at, phase_until;
	uint64_t due_max; /* how many requests this phase may send */
	bool sending;
	uint32_t connected;
	uint32_t pending_max; /* power of two */
	uint32_t fill_depth;  /* pipeline in LOAD_FILL */
	uint64_t pending;     /* requests without a reply */
	uint64_t replied_at;
	uint32_t depth;     /* pipeline in this phase */
	uint64_t set_below; /* a random 32-bit number below it means SET */
	struct load_conn *conns;
	uint32_t *senders; /* a ring of connections that may send */
	uint32_t senders_first, senders_count;
	uint32_t round;   /* how often the active connections were chosen */
	uint64_t draw_at; /* when they are chosen next */
	uint32_t aside;   /* number of the connection; options->connections if there is none */
	uint64_t aside_sent, aside_replies;
	struct load_counters counters; /* of this phase */
	struct load_counters measured;
	uint64_t measured_ticks;
	uint64_t flooded; /* frames that flood.c sent while measuring */
	struct histogram latency;
	char info[2][LOAD_INFO_MAX]; /* before and after measuring */
	uint32_t info_len[2];
	char first_error[LOAD_TEXT_MAX];
	uint32_t first_error_len;
	const struct load_conn *first_error_of; /* the connection that is still receiving it */
	char failure[LOAD_TEXT_MAX];
	_Atomic uint64_t shown_replies; /* for the progress line of another thread */
	_Atomic uint32_t shown_phase;
};

/* Creates a run; hz is ticks per second. options must outlive it. Returns NULL without memory. */
[[nodiscard]] struct load *load_create(const struct bench_options *options, uint64_t hz);
void load_destroy(struct load *load);

/* Reports that a connection was established. */
void load_connected(struct load *load, uint64_t now);
/* Fails the run unless that is over, for example when a connection has ended. why is copied. */
void load_fail(struct load *load, const char *why);
/* Returns how many requests connection *conn must send now, or 0 if none may send. The caller must
 * send all of them, as they are not returned again. */
uint32_t load_next(struct load *load, uint64_t now, uint32_t *conn);
/* Writes the connection's next request, at most load->workload.request_max bytes, and returns its
 * length. gap: as of workload_request(). */
size_t load_render(struct load *load, uint32_t conn, uint64_t now, uint8_t *at,
		   struct workload_gap *gap);
/* Checks the bytes that a connection has received, which may be cut anywhere. */
void load_take(struct load *load, uint32_t conn, struct span bytes, uint64_t now);
/* Ends phases and detects timeouts. Call it once per turn. */
void load_tick(struct load *load, uint64_t now);

static inline bool
load_over(const struct load *load)
{
	return load->phase == LOAD_DONE || load->phase == LOAD_FAILED;
}
const char *load_phase_name(enum load_phase phase);
