/* app/data/repl/recall.h - outside a cluster, a primary that has crashed takes the writes since its
 * last save back from a replica before it serves. Otherwise it would erase them there.
 *
 *     OFF --a start finds a note--> WAITING --no replica of the note is ahead, or
 *     RECALL_PATIENCE_US without new data--> ENDING --the note has the new history--> OFF
 *
 *     replica                                      primary, WAITING
 *     PSYNC id offset RECALL keys  --------------> that is our history, and more than we have
 *                                  <-------------- +RECALL id offset, which is its own PSYNC
 *     +CONTINUE or +FULLRESYNC, and the data ----> it closes the connection at that offset
 *
 * - While replicas are connected that could do so, a note names them and our history
 *   (app/data/persist/recall_file.h). There is none without save points, or with appendonly.
 * - While it waits, the node is a replica without an address to dial, and shows itself as a
 *   primary. It answers PING, and refuses clients with -LOADING. REPLICAOF ends the wait.
 * - Rule "Whose data". The replica has changed no key itself since its last full sync, and its user
 *   may write every key. Its stream may only write keys and libraries.
 * - The node keeps its keys until a snapshot is whole. It also keeps its RDB file
 *   (replaced_files.h), and the keys in a file of their own if less than half of them would be left
 *   (kept_file.h): the replica may have obeyed a mistake.
 * - Only data lcore 1 can follow a stream, so the others make a replica connect again.
 * Data lcore 1 calls the functions, unless they say otherwise.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/rdb/recall_note.h"

/* The patience begins with the first command that is refused, because a service may forward a
 * replica only after its first probe. Without any, the wait ends after RECALL_UNASKED_US. */
constexpr uint64_t RECALL_PATIENCE_US = 10'000'000;
constexpr uint64_t RECALL_UNASKED_US = 60'000'000;
constexpr unsigned RECALL_FAILURES_MAX = 3; /* transfers that break off, for each replica */

#define RECALL_AGAIN "LOADING Connect again, to reach the first data lcore"

struct call;
struct client;
struct primary_values;
struct repl;
struct repl_lcore;

enum recall_state { RECALL_OFF, RECALL_WAITING, RECALL_ENDING };

struct recall_offer {
	char id[RECALL_ID_LEN];
	uint64_t offset, keys;
	uint64_t replica; /* as in struct recall_history */
	unsigned index;   /* there */
};

struct recall {
	_Atomic enum recall_state state;
	_Atomic bool is_due;   /* recall_turn() has work in each turn; any data lcore may set it */
	_Atomic bool is_taken; /* an offer is being taken */
	struct recall_history noted; /* at the start; after the wait, the replicas that have come */
	uint64_t heard;              /* a bit for each of those that has nothing more to give */
	uint8_t failures[RECALL_REPLICAS_MAX];
	struct recall_offer offer;   /* with is_taken */
	const struct client *client; /* that has made it, until its connection is our link */
	bool has_asked;              /* +RECALL has been sent */
	bool has_kept, has_refused;
	uint64_t refusals, progress; /* at the last turn */
	uint64_t until_us;           /* of the wait, and then of that for the replicas' return */
};

/* ---- the primary (recall.c) ---- */

/* At the start, before the file is opened: asks for the first role. */
void recall_begin(struct repl_lcore *first);
/* Call this ten times a second, and in each turn while is_due is set. */
void recall_turn(struct repl_lcore *first);
/* Any data lcore calls this when a replica has come or gone. */
void recall_note_change(struct repl *repl);
/* Returns whether this PSYNC is of a replica that could give data back. Any data lcore may ask. */
bool recall_is_offered(const struct repl_lcore *l, const struct call *call);
/* Takes a PSYNC or SYNC during the wait, on any data lcore. Returns the error, or NULL: the client
 * then gets no reply, and ends. */
const char *recall_on_psync(struct repl_lcore *l, struct call *call);
/* Any data lcore calls this before it frees a client. True: it must not release the connection. */
bool recall_takes_connection(struct repl_lcore *l, const struct client *client);
/* Returns whether the +CONTINUE or +FULLRESYNC of a replica is for what it has offered. */
bool recall_accepts(const struct repl *repl, const struct primary_values *answer, bool is_full);
/* REPLICAOF has named the role. Call it inside a barrier. */
void recall_cancel(struct repl *repl);

/* ---- the replica (replica/give_back.c) ---- */

/* Returns whether our PSYNC is to end with RECALL. */
bool give_back_is_possible(const struct repl_lcore *first);
/* Answers +RECALL, inside a barrier: the link's connection becomes that of a replica of ours. The
 * caller ends the link. */
void give_back_begin(struct repl_lcore *first, const struct primary_values *request);
