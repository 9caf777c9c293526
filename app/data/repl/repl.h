/* app/data/repl/repl.h - replication on the data lcores: the history of our keys, the replicas of
 * this node, and the link to its primary.
 *
 *     primary   PSYNC --> barrier: partial, or the cut of a snapshot --> snapshot parts of all
 *               lcores --> stream --> ACKs
 *     replica   data lcore 1: link to the primary --> RDB, then stream, applied under slot locks
 *               by all data lcores --> ACK each second
 *
 * - Rule "Same bytes in every stream". A replica appends to its own stream exactly the bytes that
 *   it has applied, so that any node of the shard can go on with another one's replicas (PSYNC2).
 * - Rule "Consistent cut". The cut fixes keys and offset together: all lcores stand still. What
 *   changes later is in the stream, what is in the snapshot was there at the cut (keyspace.h
 *   "Copy-on-write snapshot").
 * - Rule "Apply before ACK". Nothing is acknowledged to the primary before it is applied.
 * - Rule "Unsupported input ends the link". If the primary sends what this node does not support,
 *   the link ends with a reason that INFO shows; a command is skipped only if it fails on the
 *   primary, too.
 */
#pragma once
#include "app/data/repl/repl_state.h"

/* Returns the state of the server with that number, which is data lcore number + 1. */
struct repl_lcore *repl_of(const struct repl *repl, unsigned number);

/* Call this before the lcores run. backlog is in bytes; the caller keeps the memory. */
void repl_init(struct repl *repl, const struct stream_memory *memory, uint64_t backlog,
	       struct prng *prng);
/* Returns how many bytes of the stream are kept for partial syncs: repl-backlog-size, raised to
 * REPL_BACKLOG_MIN unless it is below its default. */
uint64_t repl_backlog(const struct config *config);
/* Call this after CONFIG SET, inside a barrier. */
void repl_config_changed(struct repl_lcore *l);
/* Returns whether this lcore has work for repl_act(), which runs inside a barrier. That
 * includes the steps of persistence, whose order among those of replication matters. */
bool repl_wants_barrier(const struct repl_lcore *l);
void repl_act(struct repl_lcore *l);
/* Appends the effects that this lcore collected to the stream: at the end of a turn, before replies
 * leave, before a barrier. */
void repl_flush(struct repl_lcore *l);
/* The same for all lcores, inside a barrier. A restarted primary that has written under the id of
 * its files gets a new one here, before a file or a PSYNC can name the old one. */
void repl_flush_all(const struct repl *repl);
/* Our answer to a Pollis replica's REPLCONF capa, if the kinds that it names as LACKS will do its
 * own replicas no harm. This release wraps such commands, and earlier ones split transactions. */
#define REPL_SPLITS "OK SPLITS"
bool repl_splits(const struct repl_lcore *l);
/* Returns the kinds of commands that our ACK is to name as LACKS. */
unsigned repl_kinds_lacked(const struct repl_lcore *l);
/* Notes a command that begins at this offset, inside a transaction of our primary. */
void repl_mark_received(struct repl *repl, const struct command *command, uint64_t offset);
/* Returns the stream offset up to which the most advanced replica of the node has been sent.
 * REPL_NOBODY_FOLLOWS: there is none. */
#define REPL_NOBODY_FOLLOWS UINT64_MAX
uint64_t repl_sent(const struct repl *repl);
/* This bit of repl_lcore.sent prefers a replica whose connection is not blocked. */
#define REPL_SENT_FREELY (UINT64_C(1) << 63)
/* Called when the stream has been sent: wakes lcores whose replies wait for that. */
void repl_publish_sent(struct repl_lcore *l);
/* Call this once a turn, before persist_turn(). It sets the time, and handles timeouts and
 * keepalives. */
void repl_begin_turn(struct repl_lcore *l, uint64_t now_us);
/* Call this once a turn, after persist_turn(). It sends to replicas, and runs the link to our
 * primary. Returns true if there was work. */
bool repl_turn(struct repl_lcore *l);
/* Returns when repl_turn() is due at the latest, in monotonic microseconds. */
uint64_t repl_next_at(const struct repl_lcore *l);
/* Returns whether a job has work now. The lcore checks this before it sleeps. */
bool repl_has_work(const struct repl_lcore *l);
/* Takes the control lcore's request to end a pause. */
void repl_mail(struct repl_lcore *l, const struct mail *mail);
/* At shutdown: closes the link to our primary. */
void repl_stop(struct repl_lcore *l);
/* Call this when a client's connection has ended: if it was a replica, that is freed. */
void repl_client_gone(struct repl_lcore *l, const struct client *client);

/* Runs PSYNC, SYNC, REPLCONF, REPLICAOF, WAIT, ROLE, or a command of stream_cluster.h, for struct
 * server_hooks. */
void repl_call(struct repl_lcore *l, struct call *call, struct resp_writer *w);
/* Parses the last two arguments of WAIT or WAITAOF. Returns the error reply, or NULL. */
const char *repl_wait_parse(const struct span words[2], int64_t *replicas, int64_t *timeout_ms);
/* Returns how many replicas have acknowledged offset, for WAIT. */
unsigned repl_acked(const struct repl *repl, uint64_t offset);
/* Returns whether all have, also those in a full sync (Redis: isReadyToShutdown()). */
bool repl_all_acked(const struct repl *repl, uint64_t offset);
/* Appends REPLCONF GETACK to the stream, unless the offset must not move. */
void repl_ask_acks(struct repl_lcore *l);
/* Returns why the link to our primary has ended, or NULL. Any lcore may call this. */
static inline const char *
repl_link_error(const struct repl *repl, char text[STREAM_FAILURE_TEXT])
{
	uint32_t count;
	const char *error = atomic_load(&repl->link_error);
	if (error != NULL && atomic_load(&repl->link_has_detail) &&
	    stream_failure_read(&repl->link_detail, &count, text))
		return text;
	return error;
}
/* Appends the lines of INFO replication. */
void repl_info(const struct repl_lcore *l, struct text *out);
/* Like repl_info() for INFO replication, this appends sync_full and sync_partial_* for Stats. */
void repl_syncs_info(const struct repl *repl, struct text *out);
/* Resets these, for CONFIG RESETSTAT. Call it inside a barrier. */
void repl_forget_syncs(struct repl *repl);
/* As in Redis, backlog and replicas share one buffer: bytes beyond the backlog's size count as the
 * replicas'. */
void repl_memory(const struct repl *repl, struct node_memory *out);

/* ---- persistence ---- */

/* The hooks for struct persist. persist_lcore.replication must be that lcore's repl_lcore. */
extern const struct persist_hooks repl_persist_hooks;
/* Sets the options of the load. Call it after rdb_load_open() has found a file. */
void repl_prepare_load(struct repl_lcore *first);

/* ---- between the files of replication ---- */

/* Returns the current history at this offset, for the header of a snapshot. */
struct snapshot_history repl_history(const struct repl *repl, uint64_t offset);

/* repl_feed.c. Begins a new history, with which no replica of the old one can go on. Call it inside
 * a barrier. */
void repl_break_history(struct repl_lcore *l);
/* Makes a SELECT come before the next write. Call it inside a barrier, with all feeds flushed. */
void repl_owe_select(struct repl *repl);
/* Appends SELECT 0 if it is due. */
void repl_feed_select(struct repl_lcore *l);
void repl_wake_senders(const struct repl_lcore *l);
/* Returns the seconds since a replica's last ACK. */
uint64_t repl_lag_s(const struct repl_lcore *l, const struct replica_entry *replica);

/* Draws a new replication id. Call it inside a barrier, or before the lcores run. */
void repl_new_id(struct repl *repl, struct prng *prng);
/* Returns a digest of the replication id. */
uint64_t repl_id_digest(const struct repl *repl);
struct history_stamp repl_id_stamp(const char id[REPL_ID_LEN]);
/* Returns the offset below which our data is still of the generation of id2, or 0 if that is
 * unknown. A replica takes its primary's id at +CONTINUE, before it has all that the primary began
 * with. */
uint64_t repl_generation_start(const struct repl *repl);
/* Switches the collecting of effects on or off for all lcores. Call it inside a barrier. */
void repl_feed_everywhere(const struct repl_lcore *l, bool on);
/* Disconnects the replicas to which any lcore has begun to send, for a new history. */
void repl_drop_replicas(struct repl *repl);
/* Returns the monotonic time now, not that of the turn. For cluster mode only. */
uint64_t repl_read_clock(const struct repl *repl);
