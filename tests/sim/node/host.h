/* tests/sim/node/host.h - a machine with one node: start it, kill it, freeze it, look into its
 * memory.
 *
 *     host_create() --> host_boot() --> lcores as tasks -->
 *         host_kill() or host_kill_process(): its memory is gone, its disk is not --> host_boot()
 *
 * The node is all of app/node/loop/node.h: node_create() as main.c calls it, the turns of the
 * control and data lcores, node_destroy(). The functions that look into a node are for checkers and
 * nemesis.c; simulated clients do not use them.
 */
#pragma once
#include <stdint.h>

#include "app/db/config/config.h"
#include "app/net/port/port.h"
#include "app/node/loop/node.h"
#include "tests/sim/node/interleave.h"
#include "tests/sim/node/net.h"

#define HOST_ADDRESS(id)  (0x0a000001u + (id)) /* 10.0.0.1 + id */
#define HOST_ADDRESS_STEP 16                   /* from one address of a host to its next */
#define HOST_PORT         NET_DATA_PORT
#define HOST_LCORES_MAX   4

#define HOST_KEEPER_POLL_US 1000

struct keeper_steps;

struct host_shape {
	unsigned data_lcores, queues;
	bool cluster;
	uint32_t node_timeout_ms;
	uint32_t shard_timeout_ms;
	uint32_t nodes_max;  /* 0: 16 */
	unsigned switch_one; /* an lcore stops at one in so many switch points; 0: at none */
	const char *const *directives; /* further names and values, then NULL; may be NULL */
	int clock_error;               /* its clock gains so many microseconds in a millisecond */
};

struct host {
	unsigned id;
	struct host_shape shape;
	bool alive, frozen;
	unsigned boots;
	uint64_t booted_us;
	uint64_t calls_parked; /* before the present boot */
	char name[8], dir[128];
	struct local_node node;
	struct config config;
	struct port port;
	int tasks[HOST_LCORES_MAX + 1];
	struct lcore_stall stalls[HOST_LCORES_MAX];
	unsigned switch_one;        /* as in shape, from which it is set at each boot */
	struct keeper_steps *steps; /* while its keeper runs, which is this task */
	int keeper;
	unsigned switched; /* lcores that are stopped at a switch point */
	struct control_stop control_stop;
	void (*after_turn)(struct host *host); /* of any lcore; may be NULL */
};

/* Prepares a host with an empty folder below root. Once per simulation. */
void host_create(struct host *host, unsigned id, const struct host_shape *shape, const char *root);
/* Gives a host that is switched off another address, as a pod gets one. */
void host_renumber(const struct host *host);
/* Returns the last byte of the present address of host number id. */
unsigned host_last_byte(unsigned id);
/* Tells the keeper that a node wants to start. Returns whether that node must still wait. */
bool host_hurry_keeper(struct host *host);
/* Hurries the keeper, waits for it, and starts the node. */
void host_boot(struct host *host);
/* Stops the lcores for good. This is the first half of host_kill(), which must follow. */
void host_halt(struct host *host);
/* The loss of the machine: nothing more is sent. Asserts that every mbuf is back in its pool. */
void host_kill(struct host *host);
/* kill -9, or the exit of a node that has ended. The keeper does its duty
 * (app/node/keeper/keeper_duty.h) until its time is over, or host_boot() or host_switch_off() is
 * called. */
void host_kill_process(struct host *host);
/* Chooses one of these two. The network may lose or delay the notice. */
void host_kill_somehow(struct host *host);
/* Ends the node or its keeper, whichever runs. */
void host_switch_off(struct host *host);
/* True: all lcores have left their loops, as after SHUTDOWN. host_kill() must still be called. */
bool host_has_ended(const struct host *host);
/* SIGSTOP and SIGCONT. */
void host_freeze(struct host *host, bool frozen);
/* Sets the mbuf pools and the address of host number id. Pools are created once per process. */
void host_pools(struct port *port, unsigned id, unsigned queues);

/* Returns a number for the current reign: this boot and this replication history. 0: the host is no
 * primary. Within a reign no read may go back to an older version. */
uint64_t host_reign(const struct host *host);
bool host_is_replica(const struct host *host);
/* True: a replica with all data of its primary, which receives the stream. */
bool host_in_sync(const struct host *host);
uint64_t host_offset(const struct host *host);
/* True: a full sync from its primary is under way. */
bool host_is_loading(const struct host *host);
/* Returns how many full syncs it has sent. */
uint32_t host_full_syncs(const struct host *host);
/* True: it is a primary and serves this key. */
bool host_serves(const struct host *host, const char *key);
/* Returns the number of a replica's primary. */
unsigned host_primary(const struct host *host);
unsigned host_replicas_online(const struct host *host);
/* Returns the value of a string, which is valid until the caller waits. It is empty if there is no
 * such key. */
struct span host_string(struct host *host, const char *name);
/* Returns how many bytes its lcores use for keys and clients. */
uint64_t host_memory(const struct host *host);
/* Returns how often a call has found a slot busy, in all boots. */
uint64_t host_calls_parked(const struct host *host);
/* Returns where the least length of a turn is kept. It is 1 microsecond at first. */
uint64_t *host_turn_us_min(void);
