/* app/node/sentinel/session.h - one client of the sentinel port: bytes and a view go in, and
 * replies come out. It does no I/O, and reaches neither keys nor the data port's channels.
 *
 * - Rule "Requests wait for a primary". While the view has none, a request waits. A null, an error
 *   or a primary that is flagged as down would each stop some library from asking the next
 *   sentinel. Only a subscriber may still send PING and QUIT, and unsubscribe.
 * - Rule "Logins are checked late". AUTH always succeeds, because libraries send it with passwords
 *   of the old sentinels or of the data port. Only SENTINEL FAILOVER looks at the login.
 *   One that fails is forgotten, so each attempt needs its own AUTH, as at the data port.
 * - Rule "Catching up". Some libraries move only on an event, and all members publish a switch at
 *   the same moment. Jedis asks and then subscribes, so a new subscriber of +switch-master gets one
 *   if it was last told of another primary. Lettuce asks on other connections, 5 s after an event.
 *   So subscribers of +role-change get one at first, and whenever the port can answer again.
 *   Rejected: +switch-master for every new subscriber. Older ioredis would reconnect on each.
 */
#pragma once
#include "app/db/store/buffer.h"
#include "app/node/sentinel/subscriptions.h"
#include "proto/resp/parser.h"

#define SENTINEL_ARGS_MAX          (1 + SENTINEL_SUBSCRIPTIONS_MAX)
#define SENTINEL_ERROR_IN_PROGRESS "INPROG Failover already in progress"

struct sentinel_session {
	uint64_t id;
	uint8_t protocol;
	bool keeps_fastest; /* its library asks all sentinels, and stays with the first to answer */
	struct sentinel_subscriptions subscriptions;
	struct sentinel_place told;   /* the primary in its last reply or event */
	struct buffer user, password; /* of the last AUTH; user is empty without one */
	struct buffer input;
	size_t parsed; /* bytes of input */
	struct resp_parser parser;
	uint32_t argc; /* not 0: a request waits, and argv points into input */
	struct span argv[SENTINEL_ARGS_MAX];
};

struct sentinel_context { /* what all sessions share */
	struct allocator *allocator;
	const struct sentinel_view *view;
	const char *version; /* of Pollis */
	uint16_t port;       /* these four are for INFO */
	uint32_t clients, clients_max;
	/* Returns whether the session's login may run CLUSTER FAILOVER. */
	bool (*may_fail_over)(void *owner, struct sentinel_session *session);
	/* Starts a manual failover, and writes the reply. */
	void (*fail_over)(void *owner, struct resp_writer *w);
	void *owner;
};

enum sentinel_step {
	SENTINEL_RAN,
	SENTINEL_NEEDS_INPUT,
	SENTINEL_WAITS,  /* call again when the view has a primary */
	SENTINEL_CLOSES, /* after what was written */
};

void sentinel_session_init(struct sentinel_session *s, uint64_t id);
void sentinel_session_free(struct sentinel_session *s, struct allocator *a);
/* Returns the bytes that it has allocated. */
size_t sentinel_session_memory(const struct sentinel_session *s);
/* Copies received bytes. Call it only after SENTINEL_NEEDS_INPUT. Returns false without memory. */
bool sentinel_session_feed(struct sentinel_session *s, struct allocator *a, struct span bytes);
/* Writes the messages for an event that has led to this view. */
void sentinel_session_deliver(struct sentinel_session *s, const struct sentinel_view *view,
			      const struct sentinel_event *event, struct resp_writer *w);
/* Runs the next request. It sets w->protocol. */
enum sentinel_step sentinel_session_step(struct sentinel_session *s,
					 const struct sentinel_context *context,
					 struct resp_writer *w);
