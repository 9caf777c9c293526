/* app/data/repl/replica/sync_state.h - the state of the link to our primary, shared by sync.c
 * (connection), greeting.c (handshake), sync_load.c and sync_file.c (full sync), and sync_apply.c
 * (the stream of commands). Only data lcore 1 has one; the others use its batch. */
#pragma once
#include "app/data/persist/rdb/rdb_keys.h"
#include "app/data/repl/repl.h"
#include "app/data/repl/replica/primary_modules.h"
#include "app/data/repl/replica/sync.h"
#include "app/data/repl/synchronous/promise.h"
#include "app/data/repl/transitions.h"
#include "app/db/exec/replay/batch.h"
#include "app/net/resp/link.h"
#include "proto/base/assert.h"
#include "proto/resp/primary_line.h"

#define SYNC_READ_MAX    ((size_t)256 * 1024) /* bytes taken from the connection at once */
#define SYNC_READ_PER_US 4096u /* ... and for each microsecond of the stream's share */

static_assert(PRIMARY_ID_LEN == REPL_ID_LEN, "ids and marks are copied from lines");

enum greeting {
	GREET_PING,
	GREET_BUS, /* masterauth waits until the bus has confirmed the address */
	GREET_AUTH,
	GREET_PORT,
	GREET_IP,
	GREET_CAPA,
	GREET_IDENTITY,
	GREET_MODULES,
	GREET_VERSION,
	GREET_NODE_ID,
	GREET_PROMISE,
	GREET_DONE
};

struct primary_link {
	enum sync_state state; /* written by sync_set_state() only */
	struct link link;
	bool recalls;       /* it never dials, and leads to a replica of ours (recall.h) */
	enum sync_end ends; /* why the link ends when all that has come is used */
	/* For sync_catch_up(): what had arrived when it began ends there in the stream. 0: it has
	 * not begun. */
	uint64_t catch_up_offset;
	enum greeting greeting; /* the step whose answer is awaited */
	bool is_doubted;        /* we have asked the bus who is at the end of this connection */
	uint64_t retry_at_us, ack_at_us, heard_at_us, shrink_at_us;
	uint64_t events_ticks; /* when packets were last handled, while the stream is applied */
	uint64_t log_at_us;    /* the next attempt to connect is logged from then on */
	struct link_promise promise;
	struct primary_modules modules;
	uint64_t acknowledged;  /* the offset in our last ACK */
	unsigned quick_retries; /* since the last stream, with sync-replication */
	bool retries_soon;      /* the primary has answered with RECALL_AGAIN */
	bool refused;           /* the link ends because of what the primary sent */
	bool lacked_memory;     /* a link has ended for that reason since the last full sync */
	unsigned failed_syncs;  /* full syncs in a row that were refused: the wait doubles */
	struct reader reader;   /* bytes received and not used: lines, an RDB's tail, commands */
	/* full sync */
	char id[REPL_ID_LEN + 1];
	uint64_t offset; /* of the snapshot */
	/* After a diskless sync redis-server sends the stream when it gets an ACK. It ignores one
	 * that comes before it has noticed the end of the child that sent the snapshot, which takes
	 * up to 100 ms. So ours is repeated until the stream begins, or until then. */
	uint64_t ack_again_until_us;
	char mark[REPL_ID_LEN];
	bool by_mark;
	enum payload payload;               /* written by sync_set_payload() only */
	int64_t payload_size, payload_read; /* as struct sync_payload */
	char tail[REPL_ID_LEN];             /* its last bytes so far */
	bool on_disk; /* the payload is written to a file in dir, and becomes the RDB file */
	uint64_t generation_start; /* repl_generation_start(), until we have reached it; then 0 */
	bool has_rest;             /* a direct load has paused with bytes left in the buffer */
	bool file_begun, file_complete, disk_failed;
	struct rdb_keys keys;
	/* A full sync broke off while it was loaded: the next barrier deletes what it has
	 * brought. */
	bool half_loaded;
	/* stream */
	uint64_t synced; /* FACK of the last ACK; 0: it had none */
	unsigned lacks;  /* likewise its LACKS: what our replicas lack (feed.h "Atomic units") */
	struct applier applier;
	struct replay_plan plan;
	struct batch batch;
	enum sync_end failure; /* why the link ends after a command has failed */
	/* The offset at which the stream began on this link, and how fresh our data was then. */
	uint64_t began_at, fresh_before_us;
	uint64_t streams_since_us;
};

static inline void
sync_set_state(struct primary_link *s, enum sync_state state)
{
	ASSERT(sync_may_become(s->state, state));
	s->state = state;
}

static inline void
sync_set_payload(struct primary_link *s, enum payload payload)
{
	ASSERT(payload_may_become(s->payload, payload));
	s->payload = payload;
}

/* For recall.h: gives the idle link the connection of a former client. It then awaits the answer to
 * a PSYNC. */
void sync_adopt(struct repl_lcore *l, struct conn *conn);
/* Takes the next line out of the buffer. The spans in values point there, until more bytes are
 * received. */
enum primary_line sync_take_line(struct primary_link *s, struct primary_values *values);
/* Ends the connection. A new one is made after a while. */
void sync_hang_up(struct repl_lcore *l, enum sync_end reason);
/* Shows our primary in CLIENT LIST, when its stream begins. */
void sync_introduce(struct repl_lcore *l);
/* Sends REPLCONF ACK at once, besides the one each second. */
void sync_acknowledge(struct repl_lcore *l, uint64_t offset);
/* Returns whether our keys are those of our history at the end of our stream. */
bool sync_may_continue(const struct repl *repl);

/* greeting.c. The first sends the first command of a new connection, and the second one that has
 * had to wait. They return false without an mbuf; the link must then end. */
bool greeting_begin(struct repl_lcore *l);
bool greeting_resume(struct repl_lcore *l);
/* Takes an answer, and sends the next command. Returns why the link must end, or SYNC_END_NONE. */
enum sync_end greeting_on_answer(struct repl_lcore *l, enum primary_line line, struct span answer);

/* sync_load.c. The functions that return enum sync_end say why the link must end, or SYNC_END_NONE.
 * sync_load() runs inside a barrier. */
void sync_begin_loading(struct repl_lcore *l, const struct primary_values *history);
enum sync_end sync_load(struct repl_lcore *l);
enum sync_end sync_load_reason(enum rdb_keys_refusal refusal);
/* Inside a barrier: deletes a half-loaded payload. */
void sync_drop_half(struct repl_lcore *l);
/* sync_file.c: each turn while the payload is PAYLOAD_TO_FILE. */
enum sync_end sync_file_turn(struct repl_lcore *l);
/* These copy a payload that is loaded directly to the file. The first returns whether the disk is
 * behind. The second returns how many bytes may be loaded now, and the third takes those. */
bool sync_file_is_behind(const struct repl_lcore *l);
size_t sync_file_room(struct repl_lcore *l);
void sync_file_copy(struct repl_lcore *l, struct span bytes);
/* Ends the file of a payload that has been loaded. If it is on disk, it replaces the RDB file.
 * Returns its size if it is to become the base of the append-only file instead, or else 0. */
uint64_t sync_file_end(struct repl_lcore *l);
/* sync_apply.c. The first drops all received bytes, and prepares for the next connection. The
 * second applies commands, and whole transactions, for a limited time. */
void sync_apply_begin(struct repl_lcore *l);
enum sync_end sync_apply(struct repl_lcore *l);
/* sync_apply() may leave a batch open, and does nothing else until it can end that. Any data lcore
 * runs its shares with the first function, which returns whether there was one. The second ends it
 * at once, and waits for the shares that others have begun. It is for lcore 1, or the actor. */
bool sync_apply_shares(struct repl_lcore *l);
enum sync_end sync_finish_batch(struct repl_lcore *l);
