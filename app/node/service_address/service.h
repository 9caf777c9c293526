/* app/node/service_address/service.h - the control lcore's work for the service address.
 *
 *     members' wishes --> choice.h --the address--.
 *     the lease, ARP and ND --------------------> holder.h --> the mode of the stacks
 *     the holder's clients --> clients.h --> rounds.h --> tickles    '--> announcements, probes
 *
 * Every node with a bus has one, since it may have to serve its shard's address without the
 * directive. Only the control lcore calls, except where a function says otherwise.
 */
#pragma once
#include <stdint.h>

#include "app/net/tcp/service.h"
#include "cluster/address/standing.h"
#include "proto/bus/msg.h"

struct address_service;
struct allocator;
struct clock;
struct cluster;
struct cluster_node;
struct config;
struct idle;
struct repl_facts;
struct shared_address;
struct wire;

struct address_service_options {     /* what they point to must outlive the service */
	const struct config *config; /* read in every turn */
	const struct clock *clock;
	struct wire *wire;
	const struct repl_facts *facts;
	struct allocator *allocator;
	struct idle *control_idle, *data_idles;
	unsigned data_lcores;
	uint32_t places; /* connections that a data lcore can have */
};

struct address_service_figures {        /* for INFO */
	struct service_address address; /* in use */
	uint64_t state;                 /* enum holder_state */
	uint64_t connections;           /* at the holder, as far as this node knows them */
	uint64_t takeovers, tickles;
	uint64_t is_named; /* by the slot map */
};

struct address_service_trouble { /* for the risks */
	bool has_rival;
	struct ether_address rival;
	bool has_differing; /* a running member's wish is not ours */
	struct node_id differing;
	struct service_address wished; /* by that member */
};

/* Call it before the stacks are made. Returns nullptr without memory. */
[[nodiscard]] struct address_service *
address_service_create(const struct address_service_options *options);
/* Returns what stack_config.service points to. */
struct service_shared *address_service_shared(struct address_service *s);
/* Returns nullptr if the node has a DPDK port. */
struct shared_address *address_service_kernel(struct address_service *s);
/* Call it before the first turn. standing() is asked with a view whose facts are current. */
void address_service_attach(struct address_service *s, struct stack *control_stack,
			    struct cluster_node *cluster,
			    enum standing (*standing)(void *owner, const struct cluster *c,
						      uint64_t now_us),
			    void *owner);
/* Call it after the stacks are destroyed. s may be nullptr. */
void address_service_destroy(struct address_service *s);

/* Call it after cluster_node_turn(), and before the stack's output. */
void address_service_turn(struct address_service *s);
/* This is cluster_node_options.on_service. */
void address_service_on_message(void *service, const struct cluster *c, uint32_t sender,
				struct span payload);
/* These tell when the next turn is due, and, before a sleep, whether work is waiting. */
uint64_t address_service_next_at(const struct address_service *s);
bool address_service_has_work(const struct address_service *s);

/* Any lcore may call it. It does not wait, so the figures may be of two turns. */
struct address_service_figures address_service_figures(const struct address_service *s);
/* As of the last turn. */
struct address_service_trouble address_service_trouble(const struct address_service *s);
