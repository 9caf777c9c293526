/* app/db/store/slot_table.h - who serves each hash slot, and where clients are sent. The control
 * lcore writes it, except for some bits of mode; any lcore may read it.
 *
 *     words[slot]       goes_to:12  state:4  node:16     one acquire load per request
 *     mode              cluster ok, we are a replica ... one more where it matters
 *     endpoints[node]   "10.0.0.7:6379", guarded by a version: only a redirection reads it
 *     successor         the same for the own address of the node that has our shard's slots
 *     lcore_ports[node] first:16 count:8   of a node whose data lcores have ports
 *     tls_ports[node]   the port for TLS clients; 0: that of the endpoint
 *
 * It holds no pointers. The caller provides the memory: a memzone in the node, aligned_alloc() in a
 * test. Giving a slot away is complete when its lcore has answered the fence that control mails it.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/lcore_ports.h"
#include "proto/base/limits.h"

/* Name of the memzone, with the number of the node's port. telemetry.c looks it up. */
#define SLOT_TABLE_ZONE    "pollis_slots_%u"
#define SLOT_TABLE_NODES   4096u
#define SLOT_ENDPOINT_MAX  280u /* a hostname, a colon, a port and a zero; a multiple of eight */
#define SLOT_TABLE_VERSION 3u
#define SLOT_NODE_NONE     0xffffu

enum slot_state {
	SLOT_UNOWNED,
	SLOT_LOCAL,
	SLOT_REMOTE,    /* node serves it */
	SLOT_MIGRATING, /* ours; node is asked for keys that are not here */
	SLOT_IMPORTING, /* node owns it; clients that sent ASKING are served here */
};

/* Bits of mode. */
enum slot_mode {
	SLOT_MODE_OK = 1, /* cluster_state:ok */
	SLOT_MODE_REPLICA = 2,
	SLOT_MODE_READS_WHEN_DOWN = 4,
	SLOT_MODE_LINK_UP = 8,        /* replica: the primary's data is here and current */
	SLOT_MODE_STALE_REFUSED = 16, /* replica-serve-stale-data no */
	SLOT_MODE_LOADING = 32,       /* a full sync is being received */
	/* Data lcores still apply a primary's stream and feed nothing into ours. */
	SLOT_MODE_FOLLOWS = 64,
	/* The words are being changed to those of a replica. primary is set; REPLICA comes last. */
	SLOT_MODE_STEPS_DOWN = 128,
	/* A winner is saving its role. The words still name its former primary, which is FAIL. */
	SLOT_MODE_FORMER_FAILED = 256,
	SLOT_MODE_NO_COPY = 512,  /* replica: it lacks the keys of its shard (dataset_is_whole()) */
	SLOT_MODE_SETTLED = 1024, /* replica in a set: it has caught up since it began to follow */
	SLOT_MODE_RECALLS = 2048, /* a restarted primary takes data back (app/data/repl/recall.h) */
};
/* The bits that data lcore 1 writes. The control lcore writes the others. */
#define SLOT_MODE_OF_REPLICATION                                                                   \
	(SLOT_MODE_LINK_UP | SLOT_MODE_LOADING | SLOT_MODE_FOLLOWS | SLOT_MODE_NO_COPY |           \
	 SLOT_MODE_SETTLED)

struct slot_endpoint {
	_Atomic uint64_t version; /* odd: being written */
	_Atomic uint64_t text[SLOT_ENDPOINT_MAX / 8];
};

struct slot_table {
	uint64_t magic;
	uint32_t layout_version;
	_Atomic uint32_t generation; /* bumped after each batch of changes */
	alignas(64) _Atomic uint32_t mode;
	_Atomic uint32_t primary;    /* replica: node index of our primary */
	_Atomic uint64_t lost_at_us; /* when a slot of ours last went to another node; 0: never */
	alignas(64) _Atomic uint32_t words[SLOT_COUNT];
	struct slot_endpoint endpoints[SLOT_TABLE_NODES], successor;
	_Atomic uint32_t successor_node; /* SLOT_NODE_NONE: no other node has them */
	_Atomic uint32_t lcore_ports[SLOT_TABLE_NODES];
	_Atomic uint16_t tls_ports[SLOT_TABLE_NODES];
};

size_t slot_table_size(void);
struct slot_table *slot_table_format(void *mem, size_t size); /* NULL: misaligned or too small */
struct slot_table *slot_table_attach(void *mem, size_t size); /* NULL: wrong magic or version */

static inline uint32_t
slot_word(enum slot_state state, uint32_t node)
{
	return (uint32_t)state << 16 | (node & 0xffff);
}
static inline enum slot_state
slot_word_state(uint32_t word)
{
	return (enum slot_state)(word >> 16 & 0xf);
}
/* At a replica, a SLOT_REMOTE word of an open slot also names the node that gets the slot. That is
 * our primary if it imports the slot. 0: the slot is not open. */
static inline uint32_t
slot_word_goes_to(uint32_t word)
{
	return word >> 20;
}
static inline uint32_t
slot_word_open(uint32_t owner, uint32_t goes_to)
{
	return slot_word(SLOT_REMOTE, owner) | goes_to << 20;
}
static inline uint32_t
slot_word_node(uint32_t word)
{
	return word & 0xffff;
}

/* Returns the slot's word, see slot_word(). Any lcore may call this and the next three. */
static inline uint32_t
slot_table_get(const struct slot_table *t, uint16_t slot)
{
	return atomic_load_explicit(&t->words[slot], memory_order_acquire);
}
static inline uint32_t
slot_table_mode(const struct slot_table *t)
{
	return atomic_load_explicit(&t->mode, memory_order_acquire);
}
/* Copies the node's "host:port" to text. Returns false if it has none. */
bool slot_table_endpoint(const struct slot_table *t, uint32_t node, char text[SLOT_ENDPOINT_MAX]);
/* Does the same, with the port that CLUSTER SLOTS shows for that slot, to a client with or without
 * TLS. */
bool slot_table_endpoint_of(const struct slot_table *t, uint32_t node, uint16_t slot, bool tls,
			    char text[SLOT_ENDPOINT_MAX]);
/* Does the same with the node's own address. Returns false if the node is not our successor. */
bool slot_table_successor_of(const struct slot_table *t, uint32_t node, uint16_t slot, bool tls,
			     char text[SLOT_ENDPOINT_MAX]);

/* Only the control lcore may call the slot_table_set functions. Those that return a bool return
 * whether they changed the table. */
bool slot_table_set(struct slot_table *t, uint16_t slot, uint32_t word);
/* Sets primary, and all bits of mode except SLOT_MODE_OF_REPLICATION. */
void slot_table_set_mode(struct slot_table *t, uint32_t mode, uint32_t primary);
/* These change single bits atomically. */
void slot_mode_change(_Atomic uint32_t *mode, uint32_t set, uint32_t clear);
void slot_table_change_mode(struct slot_table *t, uint32_t set, uint32_t clear);
/* It also returns false, and changes nothing, for a node or a text that the table has no room
 * for. */
bool slot_table_set_endpoint(struct slot_table *t, uint32_t node, const char *text);
void slot_table_set_successor(struct slot_table *t, uint32_t node, const char *text);
void slot_table_set_lcore_ports(struct slot_table *t, uint32_t node, struct lcore_ports ports);
void slot_table_set_tls_port(struct slot_table *t, uint32_t node, uint16_t port);
void slot_table_publish(struct slot_table *t); /* bumps generation; call it after a batch */
