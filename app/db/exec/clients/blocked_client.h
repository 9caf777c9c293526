/* app/db/exec/clients/blocked_client.h - clients that wait for a key: BLPOP, XREAD and their like.
 *
 *     the handler finds nothing  --> blocked_client_wait()    queues the client at each key
 *     a write to such a key      --> blocked_clients_serve()  runs the command again, after the
 *                                                             writing command or transaction
 *     timeout, CLIENT UNBLOCK,   --> blocked_client_end()     writes the reply that says why
 *     role change, disconnect
 *     in either case             --> blocked_clients_answered() on the server that replied, then
 *                                    blocked_client_leave() on the client's own, its home
 *
 * - Clients are served in the order in which they began to wait for a key; of several keys, the
 *   one that was written first counts. Only XREADGROUP CLAIM polls.
 * - Rule "The writer serves". The writer serves the client, before it unlocks the key. One atomic
 *   exchange decides between writers of different keys, the timeout, CLIENT UNBLOCK and a
 *   disconnect.
 * - Rule "Deferred keys". Serving BLMOVE or XREAD needs the locks of all the client's keys, which
 *   outside cluster mode may be in several slots. If one is busy, or MIGRATE is moving a key, the
 *   client is served a little later. Until then others may take what was written, as if the client
 *   had come after them.
 * - A client that has disconnected gets nothing: the element goes to the next client, or stays in
 *   the key.
 *
 * While no client waits, the cost is one branch per command.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/collection.h"
#include "app/db/store/stream_node.h"
#include "proto/base/span.h"
#include "proto/base/wheel.h"

struct call;
struct resp_writer;
struct server;
struct session;
struct blocked_client;
struct watched_key;

struct blocked_client_place { /* in the queue of one key */
	TAILQ_ENTRY(blocked_client_place) link;
	struct blocked_client *blocked_client;
	struct watched_key *key; /* NULL: it has left the queue */
	uint32_t argument;       /* the key's index in argv */
	struct stream_id after;  /* XREAD: it waits for an entry above this ID */
};

/* Returns whether a changed key has something for the client at that place. The entry has the type
 * that the client waits for. */
typedef bool (*blocked_client_test)(const struct server *server,
				    const struct blocked_client_place *place,
				    const struct entry *entry);

struct blocked_client {
	LIST_ENTRY(blocked_client) link;            /* of home */
	STAILQ_ENTRY(blocked_client) answered_link; /* of the server that has claimed it */
	struct wheel_node alarm;
	struct call *call; /* stays where it is, with its arguments, until it is answered */
	struct resp_writer *writer;
	struct server *server;               /* home */
	struct blocked_client_place *places; /* home's memory */
	uint32_t place_count, place_max;
	uint32_t ready; /* index in argv of the key to be served; 0: all are tried */
	enum value_type type;
	blocked_client_test can_serve;
	bool needs_keys, polls;
	bool waits;           /* until blocked_client_leave(); only home uses it */
	bool silent;          /* CLIENT REPLY OFF or SKIP */
	bool gone;            /* it was ended with UNBLOCK_GONE */
	_Atomic bool claimed; /* some server has written its reply, or is writing it */
};

TAILQ_HEAD(ready_list, watched_key);

struct blocked_clients {
	/* These are about the server's own sessions. */
	LIST_HEAD(, blocked_client) waiting;
	struct blocked_client *swept; /* the next of those that a round visits, or NULL */
	_Atomic uint64_t count;       /* those that are not claimed */
	uint64_t others;              /* clients that wait, other than for keys */
	struct wheel alarms;
	/* These are about any server's. */
	STAILQ_HEAD(, blocked_client) answered;
	struct ready_list ready;    /* keys that this server has changed, and still holds */
	struct ready_list deferred; /* keys whose clients wait for a busy lock or for MIGRATE */
};

#define TIMEOUT_MS_MAX (UINT64_C(1) << 52) /* longer ones never end */

/* The reply to a blocked client when the node becomes a replica; then its connection is closed. */
#define UNBLOCKED_ROLE_ERROR                                                                       \
	"UNBLOCKED force unblock from blocking operation, instance state changed (master -> "      \
	"replica?)"

enum unblock_reason {
	UNBLOCK_TIMEOUT,
	UNBLOCK_COMMAND, /* CLIENT UNBLOCK ERROR */
	UNBLOCK_ROLE,    /* we are a replica now; the connection is closed */
	UNBLOCK_GONE,    /* the client has disconnected */
};

/* This describes what a handler waits for. */
struct blocked_client_keys {
	uint32_t first, count; /* the keys are argv[first] and those that follow */
	enum value_type type;
	uint64_t timeout_ms;           /* 0: none */
	blocked_client_test can_serve; /* NULL: any value of that type will do */
	bool needs_keys; /* it also runs again when one is deleted or changes its type */
	bool polls;      /* time alone can make can_serve true, so it is asked 10 times a second */
};

/* These parse a timeout: in seconds with a fraction, or in whole milliseconds. On error they reply
 * and return false. */
bool take_timeout(struct span word, uint64_t *timeout_ms, struct resp_writer *w);
bool take_timeout_ms(struct span word, uint64_t *timeout_ms, struct resp_writer *w);
/* Narrows keys to those that the handler should try in this run of the call. */
void blocked_client_narrow(const struct call *call, struct blocked_client_keys *keys);
/* Returns the place of the ready key if the call runs again, NULL in its first run. */
const struct blocked_client_place *blocked_client_ready(const struct call *call);
/* Blocks the client of a call that found nothing, or replies -OOM, and returns true. Returns false
 * if the call may not block, as in a transaction: the handler then replies null. */
bool blocked_client_wait(struct server *server, struct call *call,
			 const struct blocked_client_keys *keys, struct resp_writer *w);

void blocked_clients_init(struct server *server);
/* Drops all blocked clients without a reply when the server is destroyed, after
 * watch_tables_free(). The structs themselves belong to the callers of blocked_client_give(). */
void blocked_clients_free(struct server *server);
/*
 * Lets a call block. Call it before call_execute(); afterwards blocked_client->waits tells whether
 * the call has blocked. If so, other servers may use all three arguments and the call's session,
 * which must stay in place until blocked_client_leave() has returned true.
 */
void blocked_client_give(struct blocked_client *blocked_client, struct call *call,
			 struct resp_writer *writer);
/* Serves the clients whose keys this server's commands have made ready. */
void blocked_clients_serve(struct server *server);
/* Ends a wait, writes the reply for that reason, and lists the client as answered. Returns false if
 * it was claimed already. server is its home, or the actor of a barrier. */
bool blocked_client_end(struct server *server, struct blocked_client *blocked_client,
			enum unblock_reason reason);
/* The next three are for clients of any server. With several, call them inside a barrier. The first
 * returns false if the client is not blocked. The second ends its wait if it has SESSION_CLOSE_NOW,
 * so that it takes no element before its lcore gets to close it. */
bool blocked_client_unblock(struct server *server, const struct session *session,
			    enum unblock_reason reason);
void blocked_client_drop(struct server *server, const struct session *session);
/* Clients are redirected instead, wherever their commands would be now. */
void blocked_clients_end_all(struct server *server, enum unblock_reason reason);
/* Serves the deferred keys, and ends the waits that have timed out. If rounds is true, it also
 * polls, and redirects clients whose slot is no longer served here. */
void blocked_clients_tick(struct server *server, bool rounds);
/* Returns when a timeout may be due next, in monotonic us; UINT64_MAX if none is set. */
uint64_t blocked_clients_next_at(const struct server *server);
/* Removes and returns a client whose reply this server has written, or NULL. */
struct blocked_client *blocked_clients_answered(struct server *server);
/* Takes an answered client out of the queues of its keys. Call it at home, and again later if it
 * returns false because a slot is busy. */
bool blocked_client_leave(struct blocked_client *blocked_client);
/* Returns whether blocked_clients_answered() would return a client. */
bool blocked_clients_have_answers(const struct server *server);
