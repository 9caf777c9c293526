/* tests/sim/node/caller.h - RESP clients. They share one simulated machine with a TCP/IP stack of
 * ours; each client is a task that sends a command and waits.
 *
 *     caller_call(c, host) --> caller_ask(c, &answer, "SET %s %u", key, version) --> ... -->
 *         caller_hang_up(c)
 *
 * If there is no answer within CALLER_PATIENCE_US, or the connection ends, the result is
 * ANSWER_NONE: the command may have run or not, and the connection is closed.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/resp/reply.h"

#define CALLER_PATIENCE_US 3000000
#define CALLER_VALUE_US    15000000 /* for large values */
#define ANSWER_TEXT_MAX    2048
#define ANSWER_VALUES_MAX  8
#define VALUE_MAX          (32u << 20)

struct conn;

enum answer_kind { ANSWER_NONE, ANSWER_TEXT, ANSWER_ERROR, ANSWER_NUMBER, ANSWER_NULL };

struct answer {
	enum answer_kind kind; /* of an aggregate: the kind of its first element */
	int64_t number;
	char text[ANSWER_TEXT_MAX];        /* its beginning */
	unsigned count;                    /* of the scalars in it */
	int64_t values[ANSWER_VALUES_MAX]; /* the first of them as numbers; a null is 0 */
	size_t scalar_at;                  /* where the latest one begins in text */
};

struct caller {
	struct conn *conn; /* NULL: none */
	unsigned host;     /* to which the connection goes */
	uint16_t port;     /* its own */
	int task;
	bool connected, ended;
	bool closing;  /* the node has sent FIN */
	bool gives_up; /* another task has ended its wait for replies on this connection */
	struct reply_reader reader;
};

/* Starts the clients' machine, which is host number id on the switch. */
void callers_begin(unsigned id);
void callers_end(void);
/* From now on the machine takes the MAC of an ARP announcement, as Linux does. Our own stack keeps
 * the old one, and asks who has the address. */
void callers_obey_announcements(void);

/* Connects to a host. False: it did not accept. */
bool caller_call(struct caller *c, unsigned host);
bool caller_call_within(struct caller *c, unsigned host, uint64_t patience_us);
/* Connects to whichever host ARP names for an IPv4 address. c->host is the one that accepts. */
bool caller_call_address(struct caller *c, uint32_t address, uint64_t patience_us);
void caller_hang_up(struct caller *c);
/* Sends a command and waits for the reply. The words are separated by spaces, so no word may
 * contain one. */
void caller_ask(struct caller *c, struct answer *out, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* The two halves of caller_ask(): caller_say() sends a command, caller_hear() waits for the next
 * reply or message. */
void caller_say(struct caller *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
void caller_hear(struct caller *c, struct answer *out);
void caller_hear_within(struct caller *c, struct answer *out, uint64_t patience_us);
/* Sends FIN. Replies can still be received. */
void caller_close(struct caller *c);
/* Sends SET key with a value of size <= VALUE_MAX bytes, which differs each time. */
void caller_put(struct caller *c, struct answer *out, const char *key, uint32_t size);

/* ---- as a server ---- */

/* Waits for the next connection to HOST_PORT of this machine. Connections that no task waits for
 * are reset. */
bool caller_accept(struct caller *c, uint64_t patience_us);
/* Sends raw bytes. Those of caller_lend() are not copied and must not change before
 * callers_end(). */
void caller_send(struct caller *c, const void *bytes, size_t len);
void caller_lend(struct caller *c, const void *bytes, size_t len);
/* Returns at most size received bytes; 0: none came in time, or the connection has ended. */
size_t caller_read(struct caller *c, void *at, size_t size, uint64_t patience_us);
/* Waits until everything sent is acknowledged. False: the connection ended before, or it took too
 * long. */
bool caller_sent_all(struct caller *c, uint64_t patience_us);
