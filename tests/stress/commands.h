/* tests/stress/commands.h - what the three files of stress_commands share.
 *
 *     commands_forms.c   chooses the clients' commands, and checks their replies
 *     commands.c         runs them on four threads, as data lcores do
 *     commands_check.c   checks the keyspace, the replication feed and snapshots
 *
 * The threads synchronize only where lcores do, so that the test hides no race from
 * ThreadSanitizer. Its own shared counters are relaxed atomics.
 */
#pragma once
#include "app/db/cmd/command.h"
#include "app/db/store/buffer.h"
#include "app/sys/threads/ipc/barrier.h"

#define LCORES       4
#define CLIENTS      8 /* of each lcore */
#define SLOTS        8
#define WORDS_MAX    24
#define MANY         300 /* members, and strings of a slot */
#define VALUE_MAX    40000
#define PINS_MAX     64
#define ELEMENTS_MAX (1u << 20) /* pushed in one round */

enum client_state { CLIENT_IDLE, CLIENT_READY, CLIENT_AT_BARRIER, CLIENT_BLOCKED };

struct client {
	struct session session; /* first */
	enum client_state state;
	const char *rest;    /* the commands of its form that are still to come; NULL: none */
	const char *command; /* the present one, in its form */
	char expects;        /* the command's mark in its form, or 0 */
	unsigned tags[2], numbers[2]; /* of the form's two keys */
	int64_t balances[2];          /* what it has read of two accounts */
	unsigned tries;               /* that found a slot busy */
	struct span argv[WORDS_MAX];
	char words[WORDS_MAX][32];
	struct call call;
	struct blocked_client blocked;
	_Atomic bool answered; /* stands for the mail that brings a blocked client's reply home */
	struct resp_writer writer, messages;
	struct buffer reply;
	uint8_t bin[RESP_ROOM_MAX]; /* published messages are dropped here */
};

/* A long value that a reply refers to. It is read again and released without a lock. */
struct pin {
	struct span bytes;
	uint64_t hash;
	void (*release)(void *owner, void *object);
	void *owner, *object;
};

struct totals {
	uint64_t commands, busy, served_away, sums, checks, snapshots, messages, expired, evicted;
};

struct lcore {
	struct run *run;
	unsigned self; /* from 1 */
	struct server *server;
	struct allocator allocator, data;
	struct prng prng;
	struct client clients[CLIENTS];
	unsigned forms_left;
	bool done;
	struct pin pins[PINS_MAX];
	unsigned pin_count;
	struct buffer fed;   /* its appends to the stream: a struct append, then the bytes */
	struct buffer taken; /* references to entries that the snapshot has taken */
	bool in_snapshot;
	uint64_t snapshot_sum;
	struct totals totals;
};

struct run {
	struct server_group group;
	struct barrier barrier;
	struct lcore lcores[LCORES];
	bool loses_accounts;               /* the eviction policy may take any key */
	uint8_t letters[VALUE_MAX + MANY]; /* values and members are parts of it */
	_Atomic uint64_t now_us, appends, elements;
	_Atomic unsigned done;
	_Atomic bool popped[ELEMENTS_MAX];
	/* The rest is used inside the barrier. */
	struct server *replica;
	struct allocator replica_allocator;
	struct session primary;
	uint64_t applied; /* appends */
	bool has_cut;
	uint64_t cut_sum; /* of the entries at the snapshot's cut */
};

static inline uint64_t
count_up(_Atomic uint64_t *counter, uint64_t by)
{
	return atomic_fetch_add_explicit(counter, by, memory_order_relaxed);
}

/* Makes room for so many bytes after len, and returns their address. */
uint8_t *buffer_room(struct buffer *b, size_t more);

void forms_init(struct run *run);
/* Sets the client's next command in client->call. Returns false if its lcore has none left. */
bool forms_next(struct lcore *lcore, struct client *client);
void forms_check_reply(struct lcore *lcore, struct client *client);

/* Appends the feed to the stream. This is serve_hooks.reveal. */
void check_append(void *lcore);
/* Does a step of the lcore's share of the snapshot, if there is one. */
void check_snapshot_step(struct lcore *lcore);
/* Call it inside the barrier. It replays the stream, compares the replica, and verifies a finished
 * snapshot. With cut it then begins the next. */
void check_all(struct lcore *actor, bool cut);
