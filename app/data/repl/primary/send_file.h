/* app/data/repl/primary/send_file.h - a full sync by way of the disk: for repl-diskless-sync no,
 * and for a replica without capa eof, which must be told the length first.
 *
 *     snapshot --> snapshot_file.h --> a file without a name --> each replica, at its own speed
 *
 * The snapshot ends as soon as the disk has taken it, so a slow replica delays neither a save nor
 * another replica. The file is not dump.rdb, because it has the format that its replicas can read.
 * If it cannot be written or read, they are cut off, and the next full sync is diskless.
 * All functions run on the lcore that has the replicas. It starts two helper threads at its first
 * such sync.
 */
#pragma once

struct repl_lcore;
struct replica;
struct snapshot_history;

/* Decides whether the full sync that begins with this replica uses a file. If so, send_file_add()
 * and send_file_begin() must follow in the same barrier. */
bool send_file_prepare(struct repl_lcore *l, const struct replica *first);
/* Adds a replica that has been sent +FULLRESYNC. Without memory it is cut off. */
void send_file_add(struct repl_lcore *l, struct replica *r);
/* Cuts the snapshot. */
void send_file_begin(struct repl_lcore *l, const struct snapshot_history *history);
/* Returns whether a file is being written. No other full sync of this lcore may begin then. */
bool send_file_is_writing(const struct repl_lcore *l);

/* Call this once a turn. Returns true if there was work. */
bool send_file_turn(struct repl_lcore *l);
/* Returns whether a helper has finished a job. The lcore asks before it sleeps. */
bool send_file_has_work(const struct repl_lcore *l);
/* Call this before a replica is freed. */
void send_file_forget(struct replica *r);
/* Ends the helpers and closes the files. Call it when the lcores have ended. */
void send_file_close(struct repl_lcore *l);
