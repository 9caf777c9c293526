/* tests/sim/node/chaos/faults.h - the faults of a round. Each lasts for a time of its own, so they
 * overlap. A node that has ended is started again when its faults are over, as systemd would. */
#pragma once
#include "tests/sim/node/chaos/run.h"

enum fault_kind {
	CRASH,        /* the keeper acts */
	KILL,         /* the keeper ends too */
	SECOND_CRASH, /* a crash, and soon after one of the node that serves next */
	DAMAGED_FILE, /* a crash, and a flipped bit in the file that the node will load */
	OLD_FOLDER,   /* a kill, and the data files from the beginning of the round */
	EMPTY_FOLDER, /* a kill, and no file at all; the operator adds the node again */
	NEW_ADDRESS,  /* a kill, and a restart at another address */
	CRASH_LOOP,   /* a crash, and several more soon after each start */
	LOST_ZONE,    /* all primaries lose power and their uplink; the operator runs TAKEOVER */
	MACHINE_POWER,
	ALL_POWER,
	STAYS_DOWN, /* the machine has no power until the cluster has recovered without it */
	PLANNED_STOP,
	FREEZE,
	CONTROL_STOP, /* between two effects */
	CUT_OFF,      /* from all nodes, but not from clients */
	ONE_WAY_CUT,
	BUS_CUT,
	LAGGING_REPLICA,
	LOST_PACKETS, /* between a primary and its replicas */
	SLOW_DISK,
	HUNG_DISK,
	FULL_DISK,
	SNAPSHOT,
	FAILOVER,
	FORCED_FAILOVER,
	CANCEL, /* of the node's migrations */
	FAULT_KIND_COUNT,
};

#define POWER_FAILURES (BIT(LOST_ZONE) | BIT(MACHINE_POWER) | BIT(ALL_POWER) | BIT(STAYS_DOWN))
#define KEPT_CRASHES   (BIT(CRASH) | BIT(SECOND_CRASH) | BIT(CRASH_LOOP) | BIT(DAMAGED_FILE))
#define CRASHES                                                                                    \
	(KEPT_CRASHES | BIT(KILL) | BIT(NEW_ADDRESS) | BIT(OLD_FOLDER) | BIT(EMPTY_FOLDER) |       \
	 POWER_FAILURES)
#define ENDS        (CRASHES | BIT(PLANNED_STOP))
#define CUTS        (BIT(CUT_OFF) | BIT(ONE_WAY_CUT) | BIT(BUS_CUT))
#define SILENCES    (CUTS | BIT(FREEZE) | BIT(HUNG_DISK))
#define DELAYS      (BIT(LAGGING_REPLICA) | BIT(LOST_PACKETS) | BIT(SLOW_DISK) | BIT(FULL_DISK))
#define DISK_FAULTS (BIT(SLOW_DISK) | BIT(HUNG_DISK) | BIT(FULL_DISK))
#define FILE_FAULTS (BIT(DAMAGED_FILE) | BIT(OLD_FOLDER) | BIT(EMPTY_FOLDER))
#define ANY_FAULT   (BIT(FAULT_KIND_COUNT) - 1)

const char *faults_name(enum fault_kind kind);
/* Begins a fault that lasts so long; NEVER: until faults_end_all(). */
void faults_begin(enum fault_kind kind, unsigned node, uint64_t us);
/* The same for a fault of the network, between node and these peers only. */
void faults_begin_between(enum fault_kind kind, unsigned node, unsigned peers, uint64_t us);
/* Cuts the bus between the node's shard and all others. */
void faults_cut_shard(unsigned node, uint64_t us);
/* Begins LOST_ZONE, for all primaries and these replicas. The zone is off for the first time, and
 * then cut off for the second, from clients too. */
void faults_lose_zone(unsigned replicas, uint64_t off_us, uint64_t cut_us);
/* Returns how many faults have begun in this round. */
unsigned faults_count(void);
/* These return when the first of them began, and for how long it has lasted. */
uint64_t faults_began_us(void);
uint64_t faults_lasted_us(void);
/* Returns a kind of fault that can affect the node now. */
enum fault_kind faults_draw_kind(unsigned node);
/* Begins a fault, whose duration and peers are random. */
void faults_draw(enum fault_kind kind, unsigned node);
/* Waits at most until that time or a wake-up, and ends the faults that are due. */
void faults_wait(uint64_t until_us);
/* Waits until only the faults without an end are left, and returns their nodes. */
unsigned faults_await_end(void);
void faults_end(unsigned kinds);
void faults_end_all(void);
void faults_forget(void);

/* Returns the nodes that have had one of these kinds of fault in this round. */
unsigned faults_struck(unsigned kinds);
/* The same for the faults that have lasted beyond that time. */
unsigned faults_struck_after(unsigned kinds, uint64_t after_us);
/* The same for those that have also begun before the second time. */
unsigned faults_struck_during(unsigned kinds, uint64_t from_us, uint64_t to_us);
