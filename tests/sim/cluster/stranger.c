/* tests/sim/cluster/stranger.c - see stranger.h. Every kind of nonsense is a
 * row of one of two tables. */
#include "tests/sim/cluster/stranger.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "tests/sim/cluster/say.h"
#include "tests/sim/cluster/world.h"

#define TYPE_AT       12  /* of a frame: RULES.md "Message head" */
#define TYPE_OF_LATER 300 /* no version has such a type */
#define MEETS_SPARE   3
#define NOWHERE       "10.250.%u.%u"

struct scratch { /* a message and what it points into */
	struct bus_msg msg;
	struct bus_gossip gossip[BUS_GOSSIP_MAX];
};

static struct scratch *
scratch_new(void)
{
	struct scratch *scratch = calloc(1, sizeof(*scratch));
	ASSERT(scratch != NULL);
	scratch->msg.ping.gossip = scratch->gossip;
	return scratch;
}

static struct frame *
encode(const struct bus_msg *msg)
{
	struct frame *frame = frame_new((uint32_t)bus_encoded_len(msg));
	bus_encode(msg, frame->bytes);
	frame->lies = true;
	return frame;
}

/* ---- programs that are no nodes ---- */

static struct node_id
some_id(struct world *w)
{
	struct node_id id;
	for (unsigned i = 0; i < NODE_ID_LEN; i++)
		id.bytes[i] = (uint8_t) "0123456789abcdef"[prng_below(&w->fault_prng, 16)];
	return id;
}

static struct bus_head *
ping_of_nobody(struct world *w, struct bus_msg *msg)
{
	msg->head = (struct bus_head){.type = BUS_PING,
				      .port = WORLD_PORT,
				      .cport = WORLD_CPORT,
				      .flags = NODE_PRIMARY,
				      .sender = some_id(w)};
	return &msg->head;
}

static void
light_publish(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)w;
	(void)to;
	msg->head = (struct bus_head){.type = BUS_PUBLISH, .light = true};
	msg->publish = (struct bus_publish){0};
}

static void
bad_name(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)to;
	ping_of_nobody(w, msg)->sender.bytes[NODE_ID_LEN - 1] = 'Z';
}

static void
own_replica(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)to;
	struct bus_head *head = ping_of_nobody(w, msg);
	head->replica_of = head->sender;
}

static void
epoch_of_the_end(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)to;
	ping_of_nobody(w, msg)->current_epoch = UINT64_MAX - prng_below(&w->fault_prng, 1000);
}

/* A node that was started from a copy of this host's nodes.conf. */
static void
copied_name(struct world *w, const struct host *to, struct bus_msg *msg)
{
	ping_of_nobody(w, msg)->sender = to->id;
}

static void
unknown_vote(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)to;
	ping_of_nobody(w, msg)->type = BUS_AUTH_ACK;
}

static void
meet(struct world *w, const struct host *to, struct bus_msg *msg)
{
	(void)to;
	struct bus_head *head = ping_of_nobody(w, msg);
	head->type = BUS_MEET;
	(void)snprintf(head->my_ip, sizeof(head->my_ip), NOWHERE,
		       (unsigned)prng_below(&w->fault_prng, 256),
		       (unsigned)prng_below(&w->fault_prng, 256));
}

static const struct nonsense {
	const char *name;
	void (*make)(struct world *w, const struct host *to, struct bus_msg *msg);
	bool many; /* sent more often than the node has places */
} nonsense[] = {
	{"a light frame", light_publish, false},
	{"a name that no node can have", bad_name, false},
	{"a replica of itself", own_replica, false},
	{"an epoch near the end", epoch_of_the_end, false},
	{"the name of whom it calls", copied_name, false},
	{"a vote of nobody", unknown_vote, false},
	{"MEET from nowhere, many times", meet, true},
};
#define NONSENSE_COUNT (sizeof(nonsense) / sizeof(nonsense[0]))

void
stranger_calls(struct world *w, struct host *from, struct host *to)
{
	const struct nonsense *kind = &nonsense[prng_below(&w->fault_prng, NONSENSE_COUNT)];
	unsigned count = kind->many ? w->known_max + MEETS_SPARE : 1;
	say(w, to, "is called by a stranger: %s", kind->name);
	struct conn *conn = net_accept_stranger(w, from, to);
	if (conn == NULL)
		return;
	struct scratch *scratch = scratch_new();
	for (unsigned i = 0; i < count; i++) {
		kind->make(w, to, &scratch->msg);
		net_send_stranger(w, conn, encode(&scratch->msg));
	}
	net_end_stranger(w, conn);
	free(scratch);
}

/* ---- broken memory ---- */

enum { BREAK_NOTHING, BREAK_ID, BREAK_PRIMARY, BREAK_EPOCH, BREAK_GOSSIP, BREAK_TYPE, BREAK_COUNT };

void
stranger_breaks(struct world *w, struct host *h)
{
	h->break_next = 1 + (unsigned)prng_below(&w->fault_prng, BREAK_COUNT - 1);
}

/* False: this frame has no such field. */
static bool
break_field(unsigned kind, struct bus_msg *msg)
{
	switch (kind) {
	case BREAK_ID:
		msg->head.sender.bytes[0] ^= 0x80;
		return true;
	case BREAK_PRIMARY:
		msg->head.replica_of = msg->head.sender;
		return true;
	case BREAK_EPOCH:
		msg->head.config_epoch |= 1ull << 63;
		return true;
	case BREAK_GOSSIP:
		if (msg->ping.gossip_count == 0)
			return false;
		msg->ping.gossip[0].id.bytes[NODE_ID_LEN / 2] ^= 0x80;
		return true;
	default:
		return true;
	}
}

struct frame *
stranger_breaks_frame(struct host *h, struct frame *frame)
{
	struct scratch *scratch = scratch_new();
	enum bus_status status =
		bus_decode((struct span){frame->bytes, frame->len}, scratch->gossip, &scratch->msg);
	ASSERT(status == BUS_OK);
	unsigned kind = h->break_next;
	if (scratch->msg.head.type <= BUS_MEET && break_field(kind, &scratch->msg)) {
		struct frame *broken = encode(&scratch->msg);
		if (kind == BREAK_TYPE)
			store_be16(broken->bytes + TYPE_AT, TYPE_OF_LATER);
		/* With these two the header is true, and the receiver believes it. */
		broken->lies = kind != BREAK_GOSSIP && kind != BREAK_TYPE;
		frame_drop(frame);
		frame = broken;
		h->break_next = BREAK_NOTHING;
	}
	free(scratch);
	return frame;
}
