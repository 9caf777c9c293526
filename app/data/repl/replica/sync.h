/* app/data/repl/replica/sync.h - the link to our primary: handshake, full or partial sync, stream,
 * ACKs. Only data lcore 1 has one; its state is in sync_state.h. */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct repl_lcore;
#include "proto/inet/conn_figures.h"

struct primary_link;

/* Bytes that repl->link must have. They are reserved at start, so that no node lacks the memory to
 * follow a primary. */
size_t sync_size(void);
/* Sets up l->primary_link for the primary in repl->applied. The next turn connects. There must be
 * no link yet. */
void sync_create(struct repl_lcore *l);
/* Ends the link, if there is one. Call it inside a barrier, or when all lcores have ended. */
void sync_destroy(struct repl_lcore *l);
/* At shutdown: closes the link for good. A half-loaded payload stays until sync_destroy(). */
void sync_stop(struct repl_lcore *l);
/* CLIENT KILL has hit the link: ends it at once. Call it inside a barrier, but not for a command of
 * the stream. The reset is among the frames of stack_output_urgent(). */
void sync_kill(struct repl_lcore *l);
/* At start: removes files that a node which was killed during a full sync has left in this
 * folder. */
void sync_remove_stale_files(const char *dir);
/* Returns whether sync_act() has work. That handles what has arrived, inside a barrier. */
bool sync_waits(const struct repl_lcore *l);
void sync_act(struct repl_lcore *l);
/* Before a change of role, inside a barrier: applies a part of what has arrived from the old
 * primary, which is its stream, or a snapshot that is complete. True: call again in the next
 * barrier. */
bool sync_catch_up(struct repl_lcore *l, bool other_shard);
/* Call this once a turn: it connects, sends ACKs and checks timeouts. True: there is work. */
bool sync_turn(struct repl_lcore *l);
/* Call this in the middle of a command: tells our primary if that is a part of its transaction. */
void sync_tell_applying(const struct repl_lcore *l);
/* Returns whether this lcore has work for a batch of the stream. Any data lcore may ask, and calls
 * sync_turn() for it. */
bool sync_batch_waits(const struct repl_lcore *l);
/* Returns whether bytes of our primary wait for this lcore to apply or load them. */
bool sync_is_behind(const struct repl_lcore *l);
/* Returns how many commands of this primary were applied in batches. */
uint64_t sync_batched_commands(const struct primary_link *sync);
/* Ends an open batch. The actor calls it when all lcores have stopped, before
 * server_begin_barrier(). */
void sync_settle(struct repl_lcore *l);
/* Returns when sync_turn() is due, in monotonic microseconds. */
uint64_t sync_next_at(const struct repl_lcore *l);
/* Returns the word that ROLE and master_link_state show. sync must not be NULL. */
const char *sync_state_name(const struct primary_link *sync);
/* Returns whether a full sync is under way; sync_payload() then gives its progress. sync may be
 * NULL. */
bool sync_receives_all(const struct primary_link *sync);
/* Writes the TCP state of the link, with commas. Returns NULL if it has no connection. */
const char *sync_tcp_text(const struct primary_link *sync, char text[CONN_FIGURES_TEXT_MAX]);
struct sync_payload {
	int64_t total, read; /* bytes; total 0: not announced, -1: the payload has not begun */
	uint64_t heard_at_us;
};
struct sync_payload sync_payload(const struct primary_link *sync);
