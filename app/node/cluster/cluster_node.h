/* app/node/cluster/cluster_node.h - a node's part in a cluster, run: events from links, clock and
 * disk into cluster_step(), its effects out.
 *
 *     bus (links) ---------\                              /--> bus: CONNECT, CLOSE, SEND
 *     clock: TICK ----------+--> cluster_step() --effects-+---> disk: PERSIST n, nodes.conf
 *     disk: PERSISTED n ----/    cluster_command()        +--> slot table: SLOTS
 *     CLUSTER commands ----/                              \--> data lcores: quiesce, role, drop
 *
 *     A SEND that would reveal state n waits in deferred_effects.h until n is on disk.
 *
 * - Effects are carried out in their order; one that waits for a state number is kept until that
 *   is on disk (cluster.h "Order of effects").
 * - Rule "Quiesce before revealing". Giving slots away is revealed late: when words of the slot
 *   table took slots from data lcores, the save that says so counts as on disk only after all of
 *   them have answered the quiesce request. What reveals it waits for that save.
 * - Rule "Failed saves". A save that fails is tried again every DISK_RETRY_MS; until then nothing
 *   that depends on it is revealed. With cluster-config-save-behavior sync the node exits instead.
 * - Nothing here waits: not for the disk, not for a data lcore.
 * - A turn comes CLUSTER_NODE_REST_US after the one before, or sooner; at a quiet node on kernel
 *   sockets, within a tick (rest.c). Any further delay counts as a stall (cluster_stalled()).
 * It knows no mail and no client: the hooks are the control lcore's
 * (app/node/loop/control_calls.h). Only the control lcore may call, except where a function says
 * otherwise.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/data/stream/repl_facts.h"
#include "app/db/config/config.h"
#include "app/db/store/slot_table.h"
#include "app/node/cluster/bus.h"
#include "cluster/cluster.h"

struct allocator;
struct reply_cache;
struct clock;
struct cluster_node;
struct idle;
struct peers;
struct server_group;
struct text;

#define CLUSTER_NODE_ERROR_MAX 256
#define DISK_RETRY_MS          1000
#define CLUSTER_NODE_REST_US   10000

enum outage { /* reasons why the node cannot serve clients, as bits */
	      OUTAGE_STALLED = 1,
	      OUTAGE_LOADING = 2, /* the RDB file, at start */
	      OUTAGE_LAST_SAVE = 4,
	      OUTAGE_NO_PORT = 8,
	      OUTAGE_HANG = 16, /* of a helper thread or its disk */
};

struct cluster_hooks { /* towards the data lcores; they may queue, but neither wait nor refuse */
	void *owner;
	/* Asks the data lcores to quiesce. Call cluster_node_quiesced(number) once all have ended a
	 * turn since. */
	void (*quiesce)(void *owner, uint64_t number);
	void (*pause)(void *owner, uint64_t until_ms); /* monotonic; 0 ends it */
	void (*drop_slots)(void *owner, const struct slot_bitmap *slots);
	/* Replies to writes may leave only before this monotonic time; 0: there is no limit. */
	void (*limit_replies)(void *owner, uint64_t until_us);
	void (*abandon_replies)(void *owner); /* resets the clients whose replies are held */
	/* Passes a SETSLOT to our replicas. argv is valid only during the call. */
	void (*replicate)(void *owner, const struct span *argv, uint32_t argc);
	/* Notes a failed login on the bus in ACL LOG. The texts are valid only during the call. */
	void (*login_failed)(void *owner, struct span user, const char *address,
			     const char *local_address);
	/* Returns the set of enum outage. A data lcore is stalled after stall_ms without a turn. */
	unsigned (*outages)(void *owner, uint64_t now_ms, uint64_t stall_ms);
	/* Delivers a message to our subscribers. The texts are valid only during the call. */
	void (*published)(void *owner, bool shard, struct span channel, struct span text);
	bool (*inbox_is_full)(void *owner);    /* too many of those messages wait */
	uint64_t (*stream_end)(void *owner);   /* offset after the last write */
	uint64_t (*saved_offset)(void *owner); /* that at which the latest save began */
	uint64_t (*changes)(void *owner);      /* of keys, since the start */
	/* Returns whether the node takes our snapshot, or has sent an ACK since that time. */
	bool (*feeds)(void *owner, uint32_t node, uint64_t since_us);
	bool (*refuses_writes)(void *owner, const struct config *config); /* with MISCONF */
	bool (*is_busy)(void *owner);                 /* as in struct cluster_facts */
	bool (*has_keys)(void *owner, uint16_t slot); /* likewise */
};

/* Messages about the service address pass the cluster by, so they can decide no election. */
struct cluster_service {
	/* It may be NULL. The view has no facts, and payload is valid only during the call. */
	void (*on_message)(void *owner, const struct cluster *c, uint32_t sender,
			   struct span payload);
	void *owner;
	struct service_use use; /* cluster_node_use_service() */
};

struct cluster_node_options {
	unsigned number; /* of the node in this process: 0, if it is the only one */
	uint8_t data_lcores;
	uint16_t bus_port;
	/* The kernel chooses among the machine's addresses, so the bus shows ours (RULES.md
	 * "Own address"). */
	bool learns_address;
	bool has_device; /* false: the kernel carries all connections */
	/* Our host name in replica-set, which the node finds by itself. It is the default of
	 * cluster-announce-hostname, so that the other members know which name is ours. */
	char listed_name[SET_HOST_MAX];
	const struct config *config; /* read at every step */
	const struct clock *clock;
	struct stack *stack; /* listens on the bus port */
	struct idle *idle;   /* the control lcore's */
	struct bus_guest guest;
	struct cluster_service service;
	struct repl_facts *facts;
	struct peers *peers; /* is kept up to date; may be NULL */
	struct server_group *group;
	struct cluster_hooks hooks;
	uint64_t seed;
	struct notice_token token;
	uint64_t machine; /* as in struct location */
	uint64_t now_us;
};

/* Reads and locks nodes.conf. Returns NULL with a line for the operator in error if that fails.
 * Call it on the main lcore, before any other runs. What options points to must outlive the
 * node. */
[[nodiscard]] struct cluster_node *cluster_node_create(const struct cluster_node_options *options,
						       char error[CLUSTER_NODE_ERROR_MAX]);
/* Writes what nodes.conf still lacks, waits for the disk, and frees the node. It may be NULL. */
void cluster_node_destroy(struct cluster_node *node);
/* Queues the last frames, when the data lcores have stopped. */
void cluster_node_stop(struct cluster_node *node);
/* Call this after the last turn. cluster_node_destroy() then writes the note into nodes.conf,
 * or that of a primary without sync-replication (cluster/election/last_run.h). */
void cluster_node_leave_note(struct cluster_node *node, struct sync_note note);
/* Returns the slot table, which any lcore may read until the node is destroyed. Replication also
 * changes bits of its mode. */
struct slot_table *cluster_node_slots(const struct cluster_node *node);
/* Returns the cached CLUSTER replies, which data lcores answer with. */
const struct reply_cache *cluster_node_reply_cache(const struct cluster_node *node);

/* Call this once per control turn, between the stack's input and its output. */
void cluster_node_turn(struct cluster_node *node, uint64_t now_us);
/* The second records how long a control turn took, without sleep. INFO shows the longest. */
bool cluster_node_is_longest_turn(const struct cluster_node *node, uint64_t took_us);
void cluster_node_turned(struct cluster_node *node, uint64_t took_us);
/* Before a sleep, these tell when the next turn is due (monotonic microseconds), and whether work
 * is waiting. */
uint64_t cluster_node_begin_rest(struct cluster_node *node);
bool cluster_node_waiting(const struct cluster_node *node);
/* Returns false while publishers must wait, because the bus is behind or short of memory. */
bool cluster_node_may_publish(const struct cluster_node *node);
/* Sends a message to every node, or to our shard. The texts are copied. */
void cluster_node_publish(struct cluster_node *node, bool shard, struct span channel,
			  struct span text);
/* This takes a step, so an inspector must not call it. */
void cluster_node_use_service(struct cluster_node *node, const struct service_use *use);
/* Sends a payload of proto/bus/service.h, which is copied. */
void cluster_node_send_service(struct cluster_node *node, bus_link link, struct span payload);
/* Reports that all data lcores have answered the quiesce request with this number. */
void cluster_node_quiesced(struct cluster_node *node, uint64_t number);

/* Returns the slot whose keys must be counted before the subcommand may run: SLOT_COUNT for all
 * slots, CLUSTER_NODE_NO_KEYS for none. */
#define CLUSTER_NODE_NO_KEYS UINT32_MAX
uint32_t cluster_node_wants_keys(const struct cluster_node *node, const struct span *argv,
				 uint32_t argc);
/*
 * Call this after counting the keys. True: keys may have been added since; the slot is now closed
 * to new ones, and the caller must count again.
 */
bool cluster_node_closes_slot(struct cluster_node *node, const struct span *argv, uint32_t argc,
			      const uint32_t *slot_keys);

struct cluster_call { /* a client's CLUSTER command; see also struct cluster_facts */
	const struct span *argv;
	uint32_t argc;
	bool more; /* another command of the same client follows */
	bool tls;  /* the client uses TLS */
	enum setslot_stage setslot;
	const uint32_t *slot_keys; /* [SLOT_COUNT], if it wants them */
};

/* Runs the command. The reply may be sent once cluster_node_durable() has reached the returned
 * number. */
uint64_t cluster_node_command(struct cluster_node *node, const struct cluster_call *call,
			      struct resp_writer *w);
/* Runs a CLUSTER command of our primary's replication stream. Nobody reads the reply in w. */
void cluster_node_replicated(struct cluster_node *node, const struct span *argv, uint32_t argc,
			     struct resp_writer *w);
/* Reports that a full sync from our primary has ended. */
void cluster_node_resynced(struct cluster_node *node);
/* Reports where the listed name of the node with this index leads (handshake_follow_name()). */
void cluster_node_moved(struct cluster_node *node, uint32_t index, const char *ip, uint16_t port);
/* Opens the slots that a Valkey primary's snapshot lists, as "slot>id," or "slot<id,". Replies go
 * to w. */
void cluster_node_take_open_slots(struct cluster_node *node, struct span list,
				  struct resp_writer *w);
/* Passes a SETSLOT for each open slot of this primary to hooks.replicate. */
void cluster_node_replicate_open_slots(struct cluster_node *node);
/* Passes the owner and the mark of one slot of this primary to hooks.replicate. */
void cluster_node_replicate_slot(struct cluster_node *node, uint16_t slot);
/* Does the same for an import that no command has opened or closed. */
void cluster_node_replicate_import(struct cluster_node *node, uint16_t slot);
bool cluster_node_is_primary(const struct cluster_node *node);
/* This is restart_may_get_copy(). */
bool cluster_node_may_get_copy(const struct cluster_node *node);
/* Returns whether the node must exit: it is a copy of a running node, its replica set has become a
 * shard among others, or a save has failed under cluster-config-save-behavior sync. */
bool cluster_node_must_exit(const struct cluster_node *node);
/* Reports that the RDB file was loaded at start, with the number of keys in each slot. */
void cluster_node_loaded(struct cluster_node *node, const uint32_t *slot_keys);
/* Returns whether a change of our role or primary waits for the disk. It may be a change back to
 * the role that is still on disk. */
bool cluster_node_changes_role(const struct cluster_node *node);
/* With sync-replication the reply to CLUSTER FORGET waits until a spare has replaced the member.
 * These return how often a member has been forgotten, and whether that reply should wait. */
uint64_t cluster_node_members_forgotten(const struct cluster_node *node);
bool cluster_node_awaits_member(const struct cluster_node *node);
/* Returns the number of the last state that is on disk. */
uint64_t cluster_node_durable(const struct cluster_node *node);

struct save_failures { /* of the attempts to write nodes.conf that will be repeated */
	uint64_t count;
	int last_errno;
};

struct save_failures cluster_node_save_failures(const struct cluster_node *node);

/* Calls the inspector with the view, whose facts are current during that call, and with the number
 * of failed saves of nodes.conf. */
typedef void cluster_inspector(void *owner, const struct cluster *c, uint64_t failed_saves);
void cluster_node_inspect(struct cluster_node *node, cluster_inspector *inspector, void *owner);
/* Returns the gate of the bus (gate.h). */
const struct gate *cluster_node_gate(const struct cluster_node *node);
/* Returns how often cluster_state, or the reason why a shard waits, has changed. */
uint64_t cluster_node_state_changes(const struct cluster_node *node);

/* Returns for how long a decision has waited for one save of nodes.conf. Any lcore may call it. */
uint64_t cluster_node_save_stalled_us(struct cluster_node *node, uint64_t now_us);
/* These return the number of bus links and their memory. Any lcore may call them. */
uint64_t cluster_node_links(const struct cluster_node *node);
uint64_t cluster_node_links_memory(const struct cluster_node *node);
/* Appends the lines of INFO cluster. Any lcore may call it. */
void cluster_node_info(const struct cluster_node *node, struct text *t);
/* Resets the longest times that INFO shows. Any lcore may call it. */
void cluster_node_forget_longest(struct cluster_node *node);
