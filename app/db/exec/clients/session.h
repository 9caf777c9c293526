/* app/db/exec/clients/session.h - what the server remembers about one client. The connection layer
 * embeds it.
 *
 * The sessions of an lcore are linked in order of arrival, so that CLIENT LIST can walk them.
 * They are also found by their ID, and by their user (users.c).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/config/choices.h"
#include "app/db/store/chain_table.h"
#include "proto/base/address.h"
#include "proto/base/span.h"
#include "proto/base/transport.h"

struct acl_user;
struct blocked_client;
struct server;
struct server_group;
struct tracker;
struct transaction;
struct watch;
struct listener;

#define SESSION_ADDRESS_MAX ADDRESS_ENDPOINT_MAX
#define SESSION_PATH_MAX    120 /* the path of a Unix socket, with "unix:" or ":0" */

enum session_flag {
	SESSION_AUTHENTICATED = 1,
	/* After QUIT or a protocol error, FIN follows the replies that are queued. */
	SESSION_CLOSE_AFTER_REPLY = 2,
	SESSION_CLOSE_NOW = 4, /* CLIENT KILL: drop it without waiting */
	SESSION_NO_EVICT = 8,
	SESSION_READONLY = 16,
	SESSION_ASKING = 32,
	SESSION_REPLY_OFF = 64,   /* CLIENT REPLY OFF */
	SESSION_REPLY_SKIP = 128, /* of this command */
	SESSION_REPLY_SKIP_NEXT = 256,
	SESSION_NO_TOUCH = 512,
	SESSION_REPLICA = 2048,   /* PSYNC was sent: gets the stream */
	SESSION_MIGRATION = 4096, /* its connection belongs to an atomic slot migration */
	SESSION_IMPORTS = 16384,  /* app/data/migration reads its input, which is not parsed here */
	SESSION_MULTI = 32768,    /* between MULTI and EXEC */
	SESSION_DIRTY_EXEC = 65536,      /* a command was refused there */
	SESSION_HOLDS_MUCH = 131072,     /* more than its buffers has counted in client_memory.h */
	SESSION_SUBSCRIBED = 262144,     /* to a channel or pattern (pubsub.h) */
	SESSION_IMPORT_SOURCE = 1 << 20, /* CLIENT IMPORT-SOURCE (import_mode.h) */
	SESSION_MONITOR = 1 << 21,       /* MONITOR */
	SESSION_NO_PASSWORD = 1 << 22,   /* authenticated only because a password was removed */
	SESSION_NO_LOGIN = 1 << 23, /* it began without authentication, and has not logged in */
	SESSION_ATTACK = 1 << 25,   /* it sent HTTP (POST or Host:) */
	SESSION_SCRIPT = 1 << 26,   /* no client, but a script's commands */
	SESSION_DEBUGS = 1 << 27,   /* SCRIPT DEBUG YES: its scripts must have no effect */
	/* It connected to its lcore's own port (lcore-ports), so it counts and scans only the
	 * slots announced for that port. Cluster clients ask every port, and add up. */
	SESSION_ONE_LCORE = 1 << 28,
	SESSION_TRACKING = 1 << 29,   /* it has a tracker, which may be turned off (tracking.h) */
	SESSION_RESTRICTED = 1 << 30, /* its commands must be checked (access.h) */
	SESSION_PRIMARY = 1024,       /* our primary's stream: no slot or role check applies */
	SESSION_ROUTES_HERE = 8192,   /* it has used a slot of ours, and had no MOVED since */
};

/* What a client waits for; its next commands wait with it. */
enum session_wait : uint8_t {
	WAIT_NONE,
	WAIT_CALL,    /* its command runs apart or on another lcore, or MIGRATE sends keys */
	WAIT_BARRIER, /* they run when all data lcores stand still */
	/* The rest are what Redis calls blocked: they may take long. */
	WAIT_KEY,             /* a command that may wait for a key (blocked_client.h) */
	WAIT_PAUSE,           /* the end of a pause, or of a MIGRATE of its keys */
	WAIT_REPLICAS,        /* WAIT */
	WAIT_UNBLOCKED,       /* CLIENT UNBLOCK has ended its WAIT, which gets a count */
	WAIT_UNBLOCKED_ERROR, /* as WAIT_UNBLOCKED, but the reply is an error */
	WAIT_SAVE,            /* SAVE, or a flush that saves, waits for the RDB file */
	WAIT_SHUTDOWN,        /* SHUTDOWN waits for the exit, or for its failure */
};

/* These are what a replica has announced with REPLCONF. */
enum replica_capa {
	CAPA_EOF = 1,
	CAPA_PSYNC2 = 2,
	CAPA_NO_KEYS = 4,      /* rdb-filter-only */
	CAPA_NO_STREAM = 8,    /* rdb-only */
	CAPA_FIELD_TIMES = 16, /* version 9 or later of Valkey */
	CAPA_REDIS_8 = 32,     /* capa rdb-channel-repl, which only Redis 8 sends */
	CAPA_ANY_RDB = 64,     /* capa any-rdb: Pollis, which loads all that it writes */
};

struct session {
	/* Every command uses these fields, so they come first (SESSION_HOT_SIZE). */
	uint32_t flags;           /* enum session_flag */
	uint8_t protocol;         /* 2 or 3 */
	enum session_wait wait;   /* written by session_set_wait() only */
	uint16_t db;              /* SELECT */
	const char *last_command; /* "config|get"; NULL: none */
	uint64_t active_ms;
	uint64_t commands, bytes_in;
	uint64_t input_buffered,
		output_buffered; /* bytes buffered for it, kept current by the connection layer */
	/* If not NULL, this session only stands in for that one, which has the address and name. */
	const struct session *origin;
	const struct acl_user *user; /* read it with session_user() */
	/* These fields are seldom used. */
	struct transaction *transaction; /* NULL: there was no MULTI yet */
	struct tracker *tracker;         /* CLIENT TRACKING; NULL: never */
	struct watch *watches;           /* WATCH: a chain */
	struct listener *listener;       /* SUBSCRIBE; NULL: never */
	/* An argument of the next command that was received into a blob, which a key may share
	 * (app/net/resp/client.h); NULL: none. The blob is of blob_allocator. */
	struct blob *long_argument;
	struct allocator *blob_allocator;
	struct blocked_client *blocked; /* from the start of its wait for a key until it leaves */
	TAILQ_ENTRY(session) link;
	struct chain_node by_id, by_user;
	struct session *next_of_user, *prev_of_user; /* a ring; NULL: it is in none */
	TAILQ_ENTRY(session) of_size; /* client_memory.h; only while counted_bytes is not 0 */
	uint64_t counted_bytes, counted_buffers, counted_at_us;
	uint64_t watched_bytes, subscribed_bytes;
	uint64_t id;
	uint64_t created_ms;
	bool follows_redirects;  /* CLIENT CAPA redirect */
	bool knows_cluster;      /* CLIENT CAPA cluster: a replica set shows it its nodes */
	uint16_t replica_port;   /* REPLCONF listening-port */
	uint8_t replica_version; /* REPLCONF version: its major number; 0: not sent */
	uint8_t replica_capa;    /* enum replica_capa */
	enum transport transport;
	bool is_loopback;   /* its peer has an address such as 127.0.0.1 */
	bool is_at_service; /* it has connected to the service address */
	/* These come from the server's allocator, or are NULL. They may have any length. */
	char *name, *lib_name, *lib_version;
	/* REPLCONF ip-address and set-cluster-node-id, also from the allocator or NULL. */
	char *replica_host, *replica_node_id;
	char address[SESSION_ADDRESS_MAX], local_address[SESSION_ADDRESS_MAX];
};

#define SESSION_HOT_SIZE offsetof(struct session, transaction)

TAILQ_HEAD(session_list, session);

/* A sweep visits all sessions of a server, a few in each turn. */
enum sweep { SWEEP_IDLE, SWEEP_CLOSING, SWEEP_REDIRECTED, SWEEP_KINDS };

#define SWEEP_STEP 256u /* sessions in one turn */

struct sessions { /* of one server */
	struct session_list list;
	struct chain_table by_id;
	struct chain_table by_user; /* one session of each user's ring */
	uint64_t count, replicas;   /* all; those with SESSION_REPLICA */
	uint64_t next_id;
	struct session *sweeps[SWEEP_KINDS]; /* the next session of each; NULL: none is under way */
};

void sessions_init(struct sessions *sessions);
/* Frees the tables, which own memory only while sessions are open. */
void sessions_free(struct server *server);

/* Returns false if a sweep of that kind is still under way. */
bool sweep_begin(struct server *server, enum sweep kind);
bool sweep_is_under_way(const struct server *server, enum sweep kind);
/* Returns the next session, or NULL at the end. */
struct session *sweep_next(struct server *server, enum sweep kind);

/* Returns the session that has the client's address and name. */
static inline const struct session *
session_origin(const struct session *session)
{
	return session->origin != NULL ? session->origin : session;
}

/* Returns the session's user, which is valid until the next barrier. NULL: no rule applies. */
static inline const struct acl_user *
session_user(const struct session *session)
{
	return session_origin(session)->user;
}

/* Makes a copy that stands in for a session while its command waits. The user's rights may change
 * meanwhile, so the copy counts as restricted. */
static inline void
session_stand_in(struct session *copy, const struct session *session)
{
	*copy = *session;
	copy->origin = session;
	copy->flags |= SESSION_RESTRICTED;
}

/* Returns whether it is a client of the Unix socket. */
static inline bool
session_is_local(const struct session *session)
{
	return session_origin(session)->transport == TRANSPORT_UNIX;
}

static inline bool
session_uses_tls(const struct session *session)
{
	return session_origin(session)->transport == TRANSPORT_TLS;
}

/*
 * Initializes and links a session, which must stay in place until session_close(). The addresses
 * are copied. now_ms is monotonic, as are all times of a session.
 */
void session_open(struct server *server, struct session *session, const char *address,
		  const char *local_address, uint64_t now_ms);
/* The same for a client of the Unix socket, to which bind and protected-mode do not apply. */
void session_open_local(struct server *server, struct session *session, uint64_t now_ms);
/* Returns one of the session's two addresses as clients are shown it. For a local session that is
 * "path:0", which is written to text. */
const char *session_shown_address(const struct server *server, const struct session *session,
				  const char *address, char text[SESSION_PATH_MAX]);
/* Returns whether an enable-* directive with this value allows something to the session. */
bool session_is_enabled(const struct session *session, enum enabled_for enabled);
/* Sets one of a session's names to a copy of to, or to NULL if that is empty. Without memory
 * it returns false and keeps the old name. */
bool session_rename(struct server *server, char **name, struct span to);
/* Marks a session that has sent PSYNC as a replica. */
void session_replicates(struct server *server, struct session *session);
/* Unlinks a session, and ends its transaction and subscriptions. The caller frees the struct. */
void session_close(struct server *server, struct session *session);
/* Returns the client with this id and sets *number to that of its server, or returns NULL. With
 * several servers, call it inside a barrier. */
struct session *session_find(const struct server_group *group, uint64_t id, unsigned *number);
/* Returns whether this transition between wait states is allowed. */
bool session_may_wait(enum session_wait from, enum session_wait to);
/* Changes the wait state. session_may_wait() must allow the transition. */
void session_set_wait(struct session *session, enum session_wait wait);
/* Returns whether CLIENT LIST shows the session with the flag b. */
bool session_is_blocked(const struct session *session);
