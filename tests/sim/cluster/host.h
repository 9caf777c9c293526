/* tests/sim/cluster/host.h - a simulated machine with one process, which is a cluster node. Does
 * what the control lcore does in the program.
 *
 *     event --> host_event() --> cluster_step() -->
 *         effects in order: disk, wire, replication, trace
 *
 * The host remains when its process ends; life is the number of the process. Effects that wait for
 * the disk (cluster.h "Order of effects") are queued here.
 */
#pragma once
#include <stdint.h>

#include "app/data/stream/dataset.h"
#include "cluster/cluster.h"
#include "tests/sim/cluster/disk.h"
#include "tests/sim/cluster/history.h"
#include "tests/sim/cluster/net.h"

struct world;
struct event;

#define REPL_NEVER UINT64_MAX

enum repl_link { REPL_DOWN, REPL_ASKED, REPL_LOADING, REPL_UP };

struct replication {      /* repl.c */
	uint32_t primary; /* host we were told to follow; HOST_NONE: we are a primary */
	struct node_id primary_id;
	uint32_t shard; /* named after the host that was its first primary */
	enum repl_link link;
	struct copy copy;
	uint32_t copy_shard; /* the shard that the copy belongs to */
	struct copy coming;  /* ASKED, LOADING: the data of the full sync */
	uint64_t due_us;   /* when the next state begins; 0 in DOWN: the primary is not reachable */
	uint64_t heard_us; /* when the last byte came from the primary */
	uint64_t rest_at_us; /* when a keeper can deliver the rest of the stream; 0: none tries */
	/* When its data was last up to date, by Redis's rules; REPL_NEVER: it has no data of this
	 * primary. */
	uint64_t fresh_us;
	uint64_t rate; /* bytes per second that clients write to a primary */
	uint64_t updated_us;
	uint64_t pause_until_ms; /* of our own clock */
	bool saves;              /* RDB files, now and then */
	bool is_cache;           /* it is configured to write no files */
	bool appends;            /* an append-only file, which has its whole copy */
	uint64_t save_us;
	struct copy saved;
	uint32_t saved_shard, loaded_shard; /* of its file now, and at its start */
	uint64_t load_us;                   /* how long it takes to load its RDB file */
	uint64_t loaded_us;                 /* when the load of this process ends */
	uint64_t booted_us;
	uint32_t led_history; /* the history that it began as a primary at its start; else none */
	/* This process has stopped waiting for a replica (restart.h "No bound"). */
	bool gave_up;
	bool owes_stamp;       /* it is a primary whose history has no generation of its own yet */
	struct dataset belief; /* what the node itself believes of its copy */
};

struct held { /* an effect that waits for a state number, or behind one that does */
	struct held *next;
	struct effect effect;
	struct frame *frame;
	struct bus_head head; /* of the frame, for the checkers */
};

struct host {
	const struct world *world;
	bool reads_forgery; /* its current step handles a frame that a stranger made up */
	/* The frame that it is sending is one of cluster/detection/detector.h. */
	bool sends_for_detector;
	uint32_t index, life;
	uint32_t zone; /* a replica begins in the zone after that of its primary */
	bool alive, paused, machine_down, data_dead, restarting;
	bool is_silent;              /* its current step must give no sign of life */
	bool repl_cut, repl_refuses; /* repl_refuses: its replicas get -NOAUTH */
	uint32_t address;            /* generation: part of the ip, changes when the host moves */
	char ip[BUS_IP_LEN];
	struct cluster *cluster;
	struct cluster_config config; /* given at boot */
	struct node_id id;            /* as of its last step */
	uint64_t clock_ms, unix_skew_ms;
	uint64_t tick_us, tick_number, paused_us;
	uint64_t crash_after; /* effects until it crashes; 0: it does not */
	bus_link next_accepted;
	struct disk disk;
	struct held *held, **held_tail;
	struct conn_end **links; /* its open ends, hashed by link */
	uint32_t link_buckets;
	struct replication repl;
	struct event *deferred; /* what arrived while it was paused */
	unsigned deferred_count, deferred_room;
	uint64_t bytes_sent, frames_sent;
	unsigned break_next; /* stranger.c: the field to corrupt in its next heartbeat */
	uint8_t bid_refused; /* enum election_refusal, as of its last step */
};

void host_init(struct world *w, uint32_t index);
void host_free(struct world *w, struct host *h);
/* Starts a process with the nodes.conf on its disk, or as a new node if there is none. */
void host_boot(struct world *w, struct host *h);
/* kill -9. With power the whole machine stops, so that its peers get no RST. */
void host_crash(struct world *w, struct host *h, bool power);
/* SHUTDOWN SAVE, without a handover. */
void host_shut_down(struct world *w, struct host *h);
void host_restart(struct world *w, struct host *h);
void host_pause(struct world *w, struct host *h);
void host_resume(struct world *w, struct host *h);
/* Gives the host a new IP address, as if its container had moved. It must be down. */
void host_move(struct host *h);
void host_event(struct world *w, struct host *h, const struct cluster_event *event);
/* "CLUSTER ..." split at spaces; the RESP reply is in w->reply. False: the host is down. */
bool host_command(struct world *w, struct host *h, const char *text);
bool host_replied_ok(const struct world *w);
uint64_t host_now_ms(const struct world *w, const struct host *h);
void host_persisted(struct world *w, struct host *h, uint64_t number);
void host_tick(struct world *w, struct host *h, uint64_t number);

/* repl.c */
void repl_update(struct world *w, struct host *h);
/* primary: NULL makes the host a primary. same_shard: as its node sees it. */
void repl_follow(struct world *w, struct host *h, const struct node_id *primary, bool same_shard);
/* The keeper sends the rest of the stream. It arrives after delay_us, or when a cut has ended. */
void repl_finish(struct world *w, struct host *primary, uint64_t delay_us);
/* Returns whether h takes the stream or the snapshot of that primary now. */
bool repl_is_fed(const struct world *w, const struct host *h, const struct host *primary);
struct history_stamp repl_stamp(const struct world *w, const struct host *h);
void repl_boot(struct world *w, struct host *h);
/* Returns whether it is loading its RDB file. */
bool repl_loads_file(const struct world *w, const struct host *h);
/* True: the node is a primary with slots, or one with a replica that imports a slot. */
bool repl_takes_writes(const struct cluster *c);
void repl_drop(struct world *w, struct host *h); /* deletes its keys: CLUSTER RESET */
/* Returns how old its data is by Redis's rules; UINT64_MAX: too old for any election. */
uint64_t repl_age_ms(const struct world *w, const struct host *h);

static inline bool
host_running(const struct host *h)
{
	return h->alive && !h->paused;
}
/* Returns whether the host is a primary that replies to writes now. */
bool host_acknowledges(const struct world *w, const struct host *h);
