/* cluster/restart.h - a primary that restarts with less data than its replica holds lets that
 * replica take over, instead of replacing the replica's data by its own (RULES.md E2 15).
 *
 *     LISTENING --no replica is ahead, or the wait is over-----------------> DECIDED
 *         '--a replica is ahead--> YIELDING --replaced, or the wait is over--^
 *
 * Y1  Until it is decided, the node is not ok (health.h), and its caller refuses PSYNC.
 * Y2  A replica is ahead if it takes part in elections, and its header has a greater offset than
 *     the one that we loaded. One that says that it is loading is waited for.
 * Y3  To yield, the node sends a FAIL message about itself, which every version of Redis and Valkey
 *     believes, and answers no PING, since a PONG would clear the FAIL. The election that follows
 *     is an ordinary one. The node votes in it, so a cluster of one or two shards has a quorum too.
 * Y4  Waits are bounded, and begin when a quorum of voters has been heard. Before that the node
 *     could not serve, and no replica could be elected.
 * Y5  Until its first sync, a Redis replica announces the offset that it had in its former shard.
 *     We note such an offset in nodes.conf, and a replica that still has it is not ahead.
 * Y6  With sync-replication a restarted primary does not listen. If it is not whole (RULES.md S8),
 *     it yields again and again, whenever one of its replicas could stand.
 * Y7  A replica that is ahead of a yielding primary stands whatever the age of its data, so also
 *     after its own restart. Old data may be of a history that the shard has given up. So a primary
 *     that has data yields to it only if the two offsets are known to be of one history.
 * Y8  A primary without slots has keys while it imports its first slot. It then yields too, and
 *     with sync-replication it always does. It has no vote, and no slots whose loss would make it
 *     a replica, so it follows the winner by itself. With sync-replication it goes on with an empty
 *     set if all of its replicas have answered, and none can stand or is ahead.
 * Y9  A replica's offset can be the greatest although it lacks our writes. A replaced primary is
 *     the usual example. So a replica is doubtful if its offset is foreign, or if its data is old
 *     and may be from before its first sync with us. It can restart from such a file even after
 *     that sync, so nodes.conf keeps the greatest offset that it had before. If we yield to a
 *     replica that is not doubtful, the doubtful ones get no FAIL message, and Y7 is not for them.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct effects;

/* A replica has 2T to ask for votes, which is as long as peers keep the FAIL anyway, but at least
 * this long: Redis waits up to 1 s, and 1 s more for each rank. */
#define RESTART_YIELD_MS_MIN 5000
#define RESTART_LINK_MS      3000   /* the wait for a replica to connect, if other voters suffice */
#define RESTART_LOAD_MS      600000 /* the wait for a replica that loads */
#define RESTART_FAIL_MS      1000   /* Y8: between two FAIL messages */
/* As a replica's foreign_offset: its files may be of another history (Y7). It has come from another
 * shard or with old data, or we have gone on without it, and it has shown no fresh data since. */
#define RESTART_OFFSET_UNKNOWN ((uint64_t)INT64_MAX) /* the most that nodes.conf can hold */

enum restart_state { RESTART_DECIDED, RESTART_LISTENING, RESTART_YIELDING };
/* What a node was before its latest header. */
enum restart_origin { RESTART_WAS_OURS, RESTART_FROM_OUR_SHARD, RESTART_FROM_OTHER_SHARD };

struct restart {
	enum restart_state state;
	uint64_t loaded_ms, offset; /* when our file was loaded, 0 before that; its offset */
	uint64_t quorum_ms;         /* when the waits of Y4 began; 0: not yet */
	uint64_t until_ms;          /* YIELDING: when we give up */
	uint64_t failed_ms;         /* YIELDING: when we sent our last FAIL message */
	bool asked;                 /* YIELDING: one of our replicas has asked for votes */
	bool has_trusted;           /* YIELDING: to a replica that is not doubtful (Y9) */
};

/* Returns whether our view has a replica of ours. */
bool restart_has_replica(const struct cluster *c);
/* Begins to listen if nodes.conf, which has just been read, gives us a replica, and slots or an
 * import. */
void restart_begin(struct cluster *c);
/* Takes the next step if it is due. */
void restart_run(struct cluster *c, struct effects *out);
/* Notes the offset of node if it is our replica and that offset is foreign (Y5, Y9). */
void restart_note_offset(struct cluster *c, uint32_t node, enum restart_origin origin);
/* Returns whether node must not get our FAIL message about ourselves (Y9). */
bool restart_excludes(const struct cluster *c, uint32_t node);
/* Notes that one of our replicas asks for votes. It gets time for a second attempt. */
void restart_on_request(struct cluster *c);
