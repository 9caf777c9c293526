/* app/net/tcp/service.h - what the stacks of a node share about its service address.
 *
 *     control lcore --the address, the mode, "end your connections"--> every stack
 *     data lcores   --their connections there, and the SYNs that they have not taken--> control
 *
 * The control lcore decides (app/node/service_address/).
 *
 * - Rule "Places". A connection's client stands in its lcore's table, at the connection's index. So
 *   there is no log that could overflow, and an open connection costs nothing.
 * - Rule "Torn clients". A client is read without a lock. If it is written meanwhile, its place is
 *   marked as changed again. At worst, one tickle goes to a port without a connection.
 * - A stack takes a new address only when its connections at the old one have sent their resets.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/networks.h"
#include "proto/inet/service_frames.h"

struct conn;
struct stack;

constexpr uint32_t SERVICE_SYNS_MAX = 1024; /* of an lcore; the newest are kept */
constexpr uint32_t SERVICE_HEARD_MAX = 256; /* in one turn of the control lcore */
constexpr uint32_t SERVICE_WORD_PLACES = 64;

/* What happens to a segment at the address that belongs to no connection. */
enum service_mode : uint8_t {
	SERVICE_SILENT, /* nothing, as at a lost host; a SYN is noted */
	SERVICE_YIELDS, /* the same, but the node still has clients there */
	SERVICE_SERVES,
	SERVICE_REFUSES,
};

struct service_entry { /* a struct service_client */
	_Atomic uint64_t words[4];
};

struct service_syns { /* a ring; all zero at first */
	_Atomic uint32_t count;
	struct service_entry entries[SERVICE_SYNS_MAX];
};

struct service_table { /* one data lcore writes it */
	struct service_entry *entries;
	_Atomic uint64_t *changed; /* a bit for each place; the control lcore clears them */
	_Atomic uint32_t used;     /* no later place has had a client */
	_Atomic uint32_t count;    /* of clients */
	struct service_syns syns;
};

struct service_shared {
	_Atomic enum service_mode mode;
	_Atomic bool resets_are_free; /* tickles are under way, so resets have no rate limit */
	_Atomic uint32_t orders;      /* this grows after one of the next two has changed */
	_Atomic uint32_t ends;        /* when it grows, the stacks reset their connections */
	_Atomic uint32_t address_version;
	_Atomic uint64_t address[sizeof(struct service_address) / sizeof(uint64_t)];
	/* A data lcore sets it after a change of its table, and calls wake() if it was clear. */
	alignas(64) _Atomic bool has_news;
	void (*wake)(void *owner);
	void *owner;
	uint32_t table_size; /* places in each */
	struct service_table *tables;
	/* The control lcore's stack appends to these. */
	alignas(64) uint32_t heard_count;
	struct service_heard heard[SERVICE_HEARD_MAX];
};

struct service_client service_entry_read(const struct service_entry *entry);
/* Notes the segment if it is a SYN. Only one thread may write a ring. */
void service_note_syn(struct service_syns *syns, const struct packet *segment);
/* Reads the SYN with the number *next, and advances that. It skips those that are overwritten.
 * Returns false at the number end. */
bool service_next_syn(const struct service_syns *syns, uint32_t *next, uint32_t end,
		      struct service_client *client);

/* ---- for the control lcore; it then wakes the data lcores ---- */

void service_set_address(struct service_shared *service, const struct service_address *address);
void service_end_connections(struct service_shared *service);

/* ---- for a stack's own lcore ---- */

/* Obeys those two. stack_tick() does that too. */
void stack_follow_service(struct stack *stack);
/* Writes the client at a place of the stack's table. nullptr frees the place. */
void stack_set_service_client(struct stack *stack, uint32_t place,
			      const struct service_client *client);
/* These two are for the connection of an accepted socket of the kernel, whose addresses are set.
 * place is the socket's. The first returns false if the connection must be reset, because it is at
 * the address and the node does not serve there. */
bool service_socket_accepted(struct conn *conn, uint32_t place);
void service_socket_ended(struct conn *conn, uint32_t place);
/* Returns whether a released connection at the address has bytes that are not acknowledged. */
bool stack_has_service_orphans(const struct stack *stack);
/* Returns whether stack_send_service_frame() has room for so many frames. */
bool stack_has_room_for(const struct stack *stack, uint32_t frames);
/* Queues a frame of service_frames.h. If its destination MAC is all zero, that of the next hop
 * towards the client is looked up. */
void stack_send_service_frame(struct stack *stack, struct span frame, struct address client);
