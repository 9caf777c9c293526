/* app/data/repl/repl_state.h - the state behind repl.h.
 *
 * All lcores share struct repl: its fields are atomic, or written inside a barrier by its actor.
 * Each lcore has a struct repl_lcore of its own.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/data/persist/persist.h"
#include "app/data/repl/failover.h"
#include "app/data/repl/primary/psync.h"
#include "app/data/repl/primary/replicas.h"
#include "app/data/repl/primary/retention.h"
#include "app/data/repl/primary/shutdown_wait.h"
#include "app/data/repl/recall.h"
#include "app/data/repl/replica/stream_refusal.h"
#include "app/data/repl/set/member.h"
#include "app/data/repl/stream_cluster.h"
#include "app/data/repl/synchronous/sync_repl.h"
#include "app/data/stream/repl_facts.h"
#include "app/data/stream/reply_fences.h"
#include "app/data/stream/stream.h"
#include "app/db/exec/server.h"
#include "app/net/tcp/stack.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/mail.h"
#include "app/sys/threads/ipc/notes.h"
#include "proto/aof/claim.h"
#include "proto/base/address.h"

#define REPL_ID_LEN       40
#define REPL_REPLICAS_MAX (STREAM_READERS_MAX - 2) /* of the node */
#define REPL_BACKLOG_MIN  (16u << 20)              /* bytes: see repl_backlog() */
#define REPL_ACK_US       1000000
#define REPL_ACK_AGAIN_US 100000 /* right after a full sync */
#define REPL_RETRY_US     200000 /* between two attempts to reach our primary */
struct client;
struct clock;
struct peers;
struct primary_link;

struct repl {
	struct stream stream;
	struct reply_fences fences;
	struct repl_facts *facts;
	struct dataset dataset; /* data lcore 1's; others read the copy in facts */
	char id[REPL_ID_LEN + 1], id2[REPL_ID_LEN + 1];
	uint64_t second_offset;     /* PSYNC offsets of id2 are valid up to here; 0: none */
	struct aof_lineage lineage; /* id2 and the ids before it, for sync-replication */
	_Atomic bool backlog;       /* the stream has a backlog for partial syncs */
	uint64_t owed_offset;       /* where the stream ended when STOP_OWES_HISTORY began */
	/* Keepers are configured, but this one has not started, or has ended. */
	_Atomic bool lacks_keeper, lacks_spare;
	struct history_stamp stamp; /* for new ids, while we lead */
	/* The database that the stream has selected at its end. */
	int64_t stream_db;
	_Atomic bool select_due;        /* SELECT 0 is to come before the next write */
	struct role_change applied;     /* the last one */
	struct address primary_address; /* what its host was resolved to last, or ADDRESS_NONE */
	struct primary_link *link;      /* memory for the link to our primary: sync_size() */
	struct stream_failure stream_failure; /* the last command of our primary that failed here */
	struct stream_failure link_detail;    /* link_error with more details, if link_has_detail */
	_Atomic bool link_has_detail;
	struct moving_slots moving;
	struct failover failover;
	struct recall recall;
	struct sync_repl sync_repl;
	struct set_member set;
	const struct clock *clock; /* in cluster mode */
	const struct peers *peers; /* likewise */
	struct shutdown_wait shutdown_wait;
	struct retention retention;
	struct replica_entry replicas[REPL_REPLICAS_MAX];
	_Atomic uint32_t replicas_taken;   /* replicas so far */
	_Atomic uint32_t replicas_refused; /* because there were REPL_REPLICAS_MAX */
	_Atomic uint32_t senders;          /* lcores that send to replicas: a bit for each */
	_Atomic bool sync_file_failed;     /* so the next full sync is diskless (send_file.h) */
	_Atomic bool primary_splits;       /* it has answered with REPL_SPLITS */
	/* Until then our ACKs name each kind, for a replica that was cut off and will return. */
	_Atomic uint64_t lacked_until_us[NEWER_KINDS];
	_Atomic uint32_t full_syncs, partial_syncs, partial_refused;
	_Atomic uint32_t loads;            /* full syncs from a primary that were loaded */
	_Atomic uint32_t broken_histories; /* no memory to collect an effect: replicas began anew */
	_Atomic uint32_t cuts[CUT_COUNT], link_ends[SYNC_END_COUNT], psyncs[PSYNC_ANSWER_COUNT];
	const char *_Atomic link_error; /* text of the last enum sync_end; NULL: none */
	struct persist *persist;
	struct server_group *group;
	struct barrier *barrier; /* of its data lcores */
	struct slot_table *slots;
	_Atomic uint32_t *clients; /* of all lcores, for maxclients */
	struct idle *idles;
	struct idle *control_idle; /* wakes the control lcore for log lines */
	_Atomic bool panics; /* propagation-error-behavior: the control lcore ends the process */
	unsigned lcores;
};

struct repl_lcore {
	struct repl *node;
	unsigned self;
	struct server *server;
	struct allocator *allocator;
	struct stack *stack;
	struct mailboxes *mailboxes;
	struct notes *notes;
	struct persist_lcore *persist;
	struct replica *replicas;          /* those that this lcore sends to */
	struct primary_link *primary_link; /* link to our primary; data lcore 1 only */
	uint64_t pinged_us; /* when the last keepalive was due; the period may change at any time */
	uint64_t followed_us; /* when the node last had a replica, for repl-backlog-ttl */
	bool backlog_expired;
	bool batch_is_open;   /* many writers fill a batch of the append-only file (aof_defer()) */
	bool hangs;           /* the node waits for a hung thread, and may be replaced */
	bool wakes_control;   /* the control lcore has something to log or to act on */
	uint64_t mute_us;     /* stack_mute_us(): STOP_AWAITS_SUCCESSOR ends so much later */
	uint64_t watch_at_us; /* next replica_watch() */
	uint64_t resume_us;   /* end time of a pause to lift; 0: none */
	/* One more than the stream offset up to which the most advanced of its replicas has been
	 * sent. 0: none has caught up yet. */
	_Atomic uint64_t sent;
	_Atomic uint64_t memory_used; /* memory_used() at its last retention_watch() */
	uint64_t now_us;      /* of the last repl_begin_turn(): the lcore may have slept since */
	uint64_t wait_offset; /* the stream offset of the WAIT that is being answered */
	struct file_sender *file_sender; /* send_file.c; NULL: not needed so far */
};
