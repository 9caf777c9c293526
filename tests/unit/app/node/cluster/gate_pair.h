/* tests/unit/app/node/cluster/gate_pair.h - nodes that have a view, users and a gate, but no bus.
 * A test carries the frames of a link between two of them. Link it with --wrap=log_warning. */
#pragma once
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "app/db/acl/setup.h"
#include "app/db/cmd/commands.h"
#include "app/db/exec/clients/node_logins.h"
#include "app/db/store/allocator.h"
#include "app/node/cluster/gate.h"
#include "cluster/core/step.h"
#include "cluster/core/view.h"
#include "cluster/membership/handshake.h"
#include "proto/base/assert.h"
#include "proto/bus/codec.h"
#include "tests/unit/cluster/settings.h"
#include "tests/unit/cluster/view_check.h"

#define PAIR_NODES   8
#define PAIR_TIMEOUT 15000

struct party {
	struct bus_place place;
	struct config config;
	struct allocator allocator;
	struct acl_users users;
	struct node_logins logins;
	struct cluster *c;
	struct gate *gate;
	_Atomic uint64_t logins_failed;
};

struct call_pair { /* a link that d has dialled, and a has accepted */
	struct party *d, *a;
	struct gate_link at_d, at_a;
	struct gate_answer answer; /* the last one */
};

static struct {
	struct prng prng;
	uint64_t now_ms;
	unsigned lines;
	char line[512]; /* the last one of the log */
	struct effects effects;
	struct cluster_facts facts;
} pair;

void note_warning(const char *format, ...) __asm__("__wrap_log_warning");

void
note_warning(const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	/* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized) */
	vsnprintf(pair.line, sizeof(pair.line), format, arguments);
	va_end(arguments);
	pair.lines++;
}

static inline void
pair_begin(void)
{
	prng_seed(&pair.prng, 1);
	pair.now_ms = 1000000;
	pair.lines = 0;
}

static inline int
pair_fill(void *at, size_t size)
{
	for (uint8_t *byte = at; byte < (uint8_t *)at + size; byte++)
		*byte = (uint8_t)prng_next(&pair.prng);
	return 0;
}

static inline const struct cluster_facts *
pair_facts(void)
{
	pair.facts = (struct cluster_facts){.now_ms = pair.now_ms, .data_alive = true};
	return &pair.facts;
}

static inline void
party_step(void *owner, const struct cluster_event *event)
{
	const struct party *p = owner;
	cluster_step(p->c, event, pair_facts(), &pair.effects);
	cluster_check(p->c);
}

static inline void
party_ignore_login(void *owner, struct span user, const struct gate_link *link)
{
	(void)owner, (void)user, (void)link;
}

static inline void
party_open_gate(struct party *p)
{
	p->gate = gate_create(&(struct gate_options){p->c, &p->config, &p->logins, pair_fill,
						     &p->logins_failed, party_step,
						     party_ignore_login, p});
	ASSERT(p->gate != NULL && gate_follow_identity(p->gate));
}

/* The node is at 10.0.0.number. directives is the text of its configuration file. */
static inline void
party_open(struct party *p, uint8_t number, const char *directives)
{
	const struct acl_catalog catalog = redis_commands().catalog;
	const struct cluster_config settings = settings_of_tests(PAIR_TIMEOUT);
	struct config_text text;
	char error[CONFIG_ERROR_MAX];
	*p = (struct party){.place = {address_from_ipv4(0x0a000000u + number), settings.cport}};
	ASSERT(config_init(&p->config));
	config_text_open(&text, directives, strlen(directives), 1);
	ASSERT(config_read(&p->config, &text, error) == CONFIG_OK);
	allocator_init_libc(&p->allocator);
	p->users.allocator = &p->allocator;
	ASSERT(acl_setup_users(&p->users, &p->config, &catalog, (struct acl_reporter){0}));
	node_logins_init(&p->logins, &p->users, &catalog);
	p->c = cluster_format(calloc(1, cluster_size(PAIR_NODES)), PAIR_NODES, &settings, number,
			      pair.now_ms);
	party_open_gate(p);
}

static inline void
party_close(struct party *p)
{
	gate_destroy(p->gate);
	free(p->c);
	acl_users_free(&p->users);
	config_free(&p->config);
}

/* Adds a member to p's view, as gossip does. Returns its index. */
static inline uint32_t
party_learn(struct party *p, const struct party *other)
{
	uint32_t node = view_add(p->c, &other->c->nodes[0].id, NODE_PRIMARY);
	struct node *n = &p->c->nodes[node];
	address_text(other->place.address, n->ip);
	n->port = other->c->config.port;
	n->cport = other->place.port;
	n->credential.state = CREDENTIAL_UNKNOWN;
	return node;
}

/* Runs CLUSTER MEET at p. Returns the index of the handshake. */
static inline uint32_t
party_meet(struct party *p, const struct party *other)
{
	char ip[ADDRESS_TEXT_MAX];
	handshake_start(p->c, address_text(other->place.address, ip), other->c->config.port,
			other->place.port);
	return p->c->high - 1;
}

/* d dials the node with this index at that place, and reaches a. The answer has the KNOCK. */
static inline struct call_pair
call_at(struct party *d, uint32_t node, struct party *a, struct bus_place dialled)
{
	struct call_pair call = {.d = d, .a = a};
	call.at_d = (struct gate_link){.id = view_new_link(d->c, node), d->place, dialled};
	call.at_a = (struct gate_link){.id = 1, a->place, d->place};
	view_set_out(d->c, node, call.at_d.id);
	gate_begin_round(d->gate, pair.now_ms);
	gate_begin_round(a->gate, pair.now_ms);
	call.answer = gate_on_connect(d->gate, &call.at_d);
	return call;
}

static inline struct call_pair
call_begin(struct party *d, uint32_t node, struct party *a)
{
	return call_at(d, node, a, a->place);
}

/* Returns the frame of the last answer. It points into the gate that has made it. */
static inline struct bus_msg
call_reply(const struct call_pair *call)
{
	struct bus_msg msg;
	static struct bus_gossip gossip[BUS_GOSSIP_MAX];
	ASSERT(bus_decode(call->answer.reply, gossip, &msg) == BUS_OK);
	return msg;
}

static inline enum gate_verdict
call_to_a(struct call_pair *call, struct bus_msg msg)
{
	call->answer = gate_on_frame(call->a->gate, &call->at_a, &msg);
	return call->answer.verdict;
}

static inline enum gate_verdict
call_to_d(struct call_pair *call, struct bus_msg msg)
{
	call->answer = gate_on_frame(call->d->gate, &call->at_d, &msg);
	return call->answer.verdict;
}

/* Returns an ordinary frame of p. */
static inline struct bus_msg
party_frame(const struct party *p, enum bus_type type)
{
	return (struct bus_msg){.head = {.type = (uint16_t)type,
					 .sender = p->c->nodes[0].id,
					 .port = p->c->config.port,
					 .cport = p->place.port}};
}

/* Carries all three frames. */
static inline struct call_pair
call_prove(struct party *d, uint32_t node, struct party *a)
{
	struct call_pair call = call_begin(d, node, a);
	ASSERT(call_to_a(&call, call_reply(&call)) == GATE_TAKEN);
	ASSERT(call_to_d(&call, call_reply(&call)) == GATE_CONNECTED);
	ASSERT(call_to_a(&call, call_reply(&call)) == GATE_TAKEN);
	return call;
}

/* Returns what a says to the first ordinary frame of a new link from d. */
static inline enum gate_verdict
call_try(struct party *d, uint32_t node, struct party *a, enum bus_type type)
{
	struct call_pair call = call_prove(d, node, a);
	return call_to_a(&call, party_frame(d, type));
}
