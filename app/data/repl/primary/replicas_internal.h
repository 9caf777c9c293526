/* app/data/repl/primary/replicas_internal.h - what the files of replicas.h need of each other.
 *
 *     replicas.c       who follows us, and whether it still does
 *     send_snapshot.c  full sync
 *     send_file.c      full sync by way of the disk
 *     send_stream.c    the stream that comes after it
 */
#pragma once
#include <string.h>

#include "app/data/persist/snapshot.h"
#include "app/data/repl/primary/send_file.h"
#include "app/data/repl/repl.h"
#include "app/data/repl/transitions.h"
#include "app/net/resp/client.h"
#include "proto/base/assert.h"

#define REPLICA_LINE_MAX 512

struct replica {
	struct replica *next;
	struct client *client;
	struct repl_lcore *lcore;
	struct replica_entry *entry;
	struct span id; /* the replication id it asked for */
	char id_text[REPL_ID_LEN];
	int64_t wanted;       /* PSYNC's offset: the next byte */
	uint64_t began, sent; /* stream offsets */
	/* For the keeper: a byte's position in the connection, minus its offset in the stream. */
	uint32_t stream_shift;
	_Atomic bool has_shift;
	bool capa_eof, capa_psync2;
	bool plain; /* SYNC: the snapshot comes without a line that names the history */
	enum snapshot_reader reader;
	/* Kinds of commands that it, or a replica of it, lacks (feed.h "Atomic units"). */
	unsigned lacks;
	struct replica_terms terms;
	bool without_keys;    /* rdb-filter-only: its snapshot has no keys */
	bool without_stream;  /* rdb-only: it is disconnected after its snapshot */
	bool heard;           /* it has acknowledged something, so it does so each second */
	bool caught_up;       /* since its sync it has been sent all of the stream once */
	uint32_t queued_seen; /* queued bytes at the last replica_watch() */
	uint64_t bytes_seen;  /* bytes that it had sent by then */
	uint64_t asked_at_us;
	uint64_t moved_at_us;   /* when it last took bytes, or had none to take */
	uint64_t newline_at_us; /* of the next newline, while it waits for a snapshot */
	uint64_t soft_at_us;    /* beyond the soft output limit since; 0: it is not */
	uint64_t soft_lag;      /* its unsent bytes at that time */
	/* snapshot */
	char mark[REPL_ID_LEN];
	uint64_t crc, total;          /* checksum and number of its bytes so far */
	struct remote_parts buffered; /* without capa eof: parts, until the length is known */
	struct delivery *delivery;    /* send_file.c; NULL: it does not get a file */
	bool announced;               /* the line that precedes the payload has been sent */
};

static inline enum replica_state
state_of(const struct replica *r)
{
	return atomic_load_explicit(&r->entry->state, memory_order_relaxed);
}

/* Sets or clears the replica's bit of server_group.good_replicas, as if it had that state. */
void replica_judge(const struct replica *r, enum replica_state state);

/* The only writer of its state. Writes are admitted or refused by the new state before INFO can
 * show it. */
static inline void
set_state(struct replica *r, enum replica_state state)
{
	ASSERT(replica_may_become(state_of(r), state));
	replica_judge(r, state);
	if (state == REPLICA_FREE)
		atomic_store(&r->entry->in_mode, false);
	else if (state_of(r) == REPLICA_ASKED && r->terms.in_mode)
		commit_accept(r->lcore->node, r->entry, &r->terms);
	atomic_store_explicit(&r->entry->state, state, memory_order_release);
	if (r->terms.offers)
		recall_note_change(r->lcore->node);
}

/* Makes the stream keep everything from this offset on for the replica. */
static inline void
need_stream(const struct repl_lcore *l, const struct replica *r, uint64_t from)
{
	stream_need(&l->node->stream, (unsigned)(r->entry - l->node->replicas), from);
}

/* Appends to a reply line; the caller knows that it fits. */
static inline size_t
add(char *line, size_t len, const void *bytes, size_t more)
{
	memcpy(line + len, bytes, more);
	return len + more;
}

/* Its snapshot may go to other replicas, too: it knows the $EOF form and gets all keys. */
static inline bool
replica_can_share(const struct replica *r)
{
	return r->capa_eof && !r->plain && !r->without_keys && !r->terms.is_our_primary;
}

/* Queues bytes on the replica's connection. Returns false if there is no mbuf; a part of them may
 * be queued then. */
[[nodiscard]] bool replica_send(struct replica *r, const void *bytes, size_t len);
/* Ends its connection. */
void replica_end(struct repl_lcore *l, struct replica *r);
/* Ends its connection, so that it comes back with PSYNC and begins anew. */
void replica_cut_off(struct repl_lcore *l, struct replica *r, enum replica_cut why);

/* Writes its host and port, for the log. */
void replica_name(const struct replica *r, char name[REPLICA_NAME_MAX]);
/* Counts why the replica needs a full sync, and logs it in redis-server's words. */
void replica_log_full_sync(const struct repl_lcore *l, const struct replica *r);

/* send_snapshot.c. Inside a barrier: begins a snapshot for a replica that cannot go on where it
 * was, and for those behind it that can share it. */
void replica_begin_full(struct repl_lcore *l, struct replica *first);
/* Inside a barrier: ends the link with an error if the replica could not get the field TTLs.
 * Returns whether it did. */
bool replica_refuse_full(struct repl_lcore *l, struct replica *r);
/* These send what precedes the snapshot's bytes, and what follows them. len is needed only without
 * capa eof. Without memory the replica is cut off. */
void replica_announce_payload(struct repl_lcore *l, struct replica *r, uint64_t len);
void replica_end_payload(struct repl_lcore *l, struct replica *r);
/* Stops the snapshot that this lcore sends, if its replicas have all gone. */
void replica_end_unwanted_snapshot(struct repl_lcore *l);
/* Queues a part on its connection, which gives the part back when it has been sent. Without memory
 * the replica is cut off, and the part goes back at once. */
void replica_send_part(struct repl_lcore *l, struct replica *r, struct remote_part *part);

/* send_stream.c. Sends the stream up to committed, and returns true if anything was sent. */
bool replica_send_stream(struct repl_lcore *l, struct replica *r, uint64_t committed);
/* Disconnects the replica if it exceeds its output limit, or the stream's budget. */
void replica_limit_output(struct repl_lcore *l, struct replica *r, uint64_t committed);
