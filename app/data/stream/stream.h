/* app/data/stream/stream.h - the replication stream: one sequence of bytes that all data lcores
 * append to and every sender reads.
 *
 *     offset:   oldest ........... a slow replica's next byte ........... committed .... end
 *               |<- overwritten, unless a replica needs it |<-- stream->backlog bytes -->|
 *
 * The bytes lie in segments. An append reserves its bytes with one atomic add, whatever their
 * number, and copies them into its segments, taking memory for a segment that is not begun yet.
 * Before the add the lcore says from where on it may be writing, afterwards how far it is; what
 * lies below the lowest of these is committed. Memory for a new segment is that of the oldest one,
 * if that is neither backlog nor needed by a replica; else the stream grows.
 *
 * - Rule "Order of offsets". Bytes are in the order of their offsets for every reader; a slot's
 *   writes are in their order, since it stays locked until they are appended. The bytes of one
 *   append stay together.
 * - Nothing at or above stream_committed() is read.
 * - Rule "Overwritten bytes". A reader that needs overwritten bytes gets an error, and never other
 *   bytes in their place.
 * - Rule "Slow writers". A segment is not reused while a slow writer still copies into it. Others
 *   wait for it only when all memory is in use.
 * - Rule "Needed bytes are kept". What a replica needs (stream_need()) is kept while there is
 *   memory: the first segments have memory of their own, the others have address space that costs
 *   memory from its first byte until stream_give_back().
 * Offsets count from the start of the history (replid) and never fall but by stream_restart(),
 * which runs while all data lcores stand still. Atomics on variables only; stressed under
 * ThreadSanitizer by tests/stress.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

#define STREAM_LCORES_MAX   16
#define STREAM_READERS_MAX  66 /* the replicas, the append-only file and a slot migration */
#define STREAM_MARKS        2
#define STREAM_SEGMENT      (1u << 20)
#define STREAM_SEGMENTS_MAX 4096u

struct stream_memory {   /* all of it the caller's, aligned to a cache line */
	void *own;       /* the first segments */
	void *on_demand; /* the others: zeroed pages that cost nothing until written; may be NULL */
	uint32_t own_count, on_demand_count;
	uint32_t segment; /* bytes: a power of two */
	/* The memory of so many segments is set aside for stream_reference(). */
	uint32_t referenced_max;
};

struct stream_block { /* the memory of one segment */
	_Atomic uint32_t users, references;
};

struct stream {
	struct stream_memory memory;
	uint32_t segment_bits;
	uint32_t most;            /* segments that may hold data at a time */
	_Atomic uint64_t backlog; /* bytes kept though no replica needs them */
	/* While any bit of awaited is set, so many bytes are kept if that is more. */
	_Atomic uint64_t extended;
	_Atomic uint32_t awaited;
	void (*recall)(void *borrower);
	void *borrower; /* of stream_lend(), or NULL */
	/* Positions count from the start of the process and never fall. An
	 * offset is a position and shift. */
	alignas(64) _Atomic uint64_t end;
	alignas(64) _Atomic uint64_t first; /* where the current history begins */
	_Atomic uint64_t shift;
	_Atomic uint64_t oldest;  /* the oldest segment that still has its memory */
	_Atomic uint32_t writers; /* a bit for each lcore that has ever begun to append */
	alignas(64) _Atomic uint64_t marks[STREAM_MARKS]; /* offsets: stream_mark() */
	struct {
		alignas(64) _Atomic uint64_t from; /* UINT64_MAX: not writing */
	} writing[STREAM_LCORES_MAX];
	struct {
		alignas(64) _Atomic uint64_t from; /* UINT64_MAX: needs nothing */
	} needs[STREAM_READERS_MAX];
	alignas(64) _Atomic uint64_t places[STREAM_SEGMENTS_MAX]; /* by segment: stream.c */
	_Atomic uint64_t free[STREAM_SEGMENTS_MAX / 64], written[STREAM_SEGMENTS_MAX / 64];
	_Atomic uint32_t referenced; /* blocks that have references */
	struct stream_block blocks[STREAM_SEGMENTS_MAX];
};

/* Sets up an empty stream that keeps backlog bytes. The memory must outlive it, and have more than
 * STREAM_LCORES_MAX + referenced_max + 1 segments. */
void stream_init(struct stream *stream, const struct stream_memory *memory, uint64_t backlog);
/* Starts a new history whose next byte has this offset. Call it inside a barrier. */
void stream_restart(struct stream *stream, uint64_t offset);
/* Raises a mark to this offset, on any lcore. Marks are 0 in a new history. */
void stream_mark(struct stream *stream, unsigned mark, uint64_t offset);
/* Appends any number of bytes on lcore self, and returns the offset after them. It cannot fail:
 * when all memory is in use it overwrites the oldest bytes, even those that a reader needs. */
uint64_t stream_append(struct stream *stream, unsigned self, struct span bytes);
/* Lends the unwritten rest of the last segment, and sets *size to its length, which may be 0. Bytes
 * that are appended from its start need no copy. The next append of any bytes first ends the loan
 * with recall(borrower). This is only for a stream that a single lcore writes. */
uint8_t *stream_lend(struct stream *stream, size_t *size, void (*recall)(void *borrower),
		     void *borrower);
/* Returns the offset after the last byte that any lcore has reserved. Any thread may call this and
 * the next three functions. */
uint64_t stream_end(const struct stream *stream);
/*
 * Returns the offset below which all bytes are written. It may fall for a moment, because a writer
 * announces a lower bound before it knows its place.
 */
uint64_t stream_committed(const struct stream *stream);
/* Returns the lowest offset that may still be read. */
uint64_t stream_oldest(const struct stream *stream);
/* Copies [from, from + len), which must be committed. False: overwritten, at least in part. */
bool stream_read(struct stream *stream, uint64_t from, uint8_t *at, size_t len);
/* Sets *bytes to the part of the committed [from, from + len) that lies in its first segment. Those
 * bytes stay unchanged until stream_release(), even if the stream drops them, and no writer waits
 * for them. Returns NULL if they are gone, or too many blocks have references: use stream_read()
 * then. Call it on a data lcore. */
struct stream_block *stream_reference(struct stream *stream, uint64_t from, size_t len,
				      struct span *bytes);
/* Ends one reference. This has the form of a callback of conn_reference(). */
void stream_release(void *stream, void *stream_block);

/* A reader needs all from this offset on, which must not be below its last one; or, with
 *     STREAM_NEEDS_NOTHING, it needs nothing more. reader is below STREAM_READERS_MAX, and belongs
 *     to one lcore at a time. See rule "Needed bytes are kept". */
#define STREAM_NEEDS_NOTHING UINT64_MAX
void stream_need(struct stream *stream, unsigned reader, uint64_t from);
/* Returns the lowest offset that a reader needs, or STREAM_NEEDS_NOTHING. */
uint64_t stream_needed(const struct stream *stream);
/* These work as the functions above, but with positions, for a reader that does not stand still
 * during stream_restart(). It can also read what an earlier history has left. */
uint64_t stream_end_position(const struct stream *stream);
uint64_t stream_committed_position(const struct stream *stream);
uint64_t stream_oldest_position(const struct stream *stream);
bool stream_read_position(struct stream *stream, uint64_t position, uint8_t *at, size_t len);
void stream_need_position(struct stream *stream, unsigned reader, uint64_t position);
/* The first returns how many bytes the stream can keep. The second returns the memory that its
 * on-demand segments take now. Any thread may call them. */
uint64_t stream_capacity(const struct stream *stream);
uint64_t stream_on_demand_bytes(const struct stream *stream);
/* Drops bytes that no reader needs any more, and passes up to most unused on-demand segments to
 * release(). Returns their number. Any thread may call it. */
unsigned stream_give_back(struct stream *stream, unsigned most,
			  void (*release)(void *at, size_t size));
