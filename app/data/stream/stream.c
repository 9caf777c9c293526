/* app/data/stream/stream.c - segments, and whose memory they have.
 *
 * A block counts its users: its segment, the readers that copy from it, and its references. It is
 * free when the last of them has gone, so bytes never change while somebody reads them.
 *
 *     segment n:  places[n % MAX] = n + 1, block      block: which piece of memory, from 0; the
 *                                                     lowest one that is free
 */
#include "app/data/stream/stream.h"

#include <string.h>

#include "app/sys/threads/ipc/relax.h"
#include "proto/base/assert.h"

#define IDLE       UINT64_MAX
#define BLOCK_BITS 12
#define NO_LCORE   STREAM_LCORES_MAX
/* So many blocks beyond the backlog are not given back, because they are soon used again. */
#define BLOCKS_SPARE 4u
#define SPINS_MAX    200u /* polls of another lcore between two sleeps */

static_assert(STREAM_SEGMENTS_MAX <= 1u << BLOCK_BITS, "a place has room for a block's number");

static void
set_bit(_Atomic uint64_t *words, uint32_t bit)
{
	atomic_fetch_or_explicit(&words[bit / 64], 1ull << bit % 64, memory_order_acq_rel);
}

/* Returns whether the bit was set. */
static bool
clear_bit(_Atomic uint64_t *words, uint32_t bit)
{
	uint64_t mask = 1ull << bit % 64;
	return atomic_fetch_and_explicit(&words[bit / 64], ~mask, memory_order_acq_rel) & mask;
}

void
stream_init(struct stream *s, const struct stream_memory *memory, uint64_t backlog)
{
	uint32_t blocks = memory->own_count + memory->on_demand_count;
	ASSERT(memory->segment > 0 && (memory->segment & (memory->segment - 1)) == 0);
	ASSERT(blocks > STREAM_LCORES_MAX + memory->referenced_max + 1 &&
	       blocks <= STREAM_SEGMENTS_MAX);
	memset(s, 0, sizeof(*s));
	s->memory = *memory;
	s->segment_bits = (uint32_t)__builtin_ctz(memory->segment);
	/* Each lcore may hold a block for a segment that another lcore begins first. */
	s->most = blocks - STREAM_LCORES_MAX - memory->referenced_max;
	atomic_init(&s->backlog, backlog);
	for (unsigned i = 0; i < STREAM_LCORES_MAX; i++)
		atomic_init(&s->writing[i].from, IDLE);
	for (unsigned i = 0; i < STREAM_READERS_MAX; i++)
		atomic_init(&s->needs[i].from, IDLE);
	for (uint32_t i = 0; i < blocks; i++)
		set_bit(s->free, i);
	for (uint32_t i = 0; i < memory->own_count; i++)
		set_bit(s->written, i);
}

void
stream_restart(struct stream *s, uint64_t offset)
{
	uint64_t end = atomic_load_explicit(&s->end, memory_order_relaxed);
	atomic_store_explicit(&s->first, end, memory_order_release);
	atomic_store_explicit(&s->shift, offset - end, memory_order_release);
	for (unsigned i = 0; i < STREAM_MARKS; i++)
		atomic_store(&s->marks[i], 0);
}

void
stream_mark(struct stream *s, unsigned mark, uint64_t offset)
{
	uint64_t old = atomic_load(&s->marks[mark]);
	while (old < offset && !atomic_compare_exchange_weak(&s->marks[mark], &old, offset))
		;
}

/* ---- segments and blocks ---- */

static uint8_t *
block_at(const struct stream *s, uint32_t block)
{
	const struct stream_memory *m = &s->memory;
	return block < m->own_count ? (uint8_t *)m->own + ((size_t)block << s->segment_bits)
				    : (uint8_t *)m->on_demand +
					      ((size_t)(block - m->own_count) << s->segment_bits);
}

/* Returns a segment's memory, or NULL if it has none yet, or no longer. */
static uint8_t *
memory_of(const struct stream *s, uint64_t segment)
{
	uint64_t place = atomic_load_explicit(&s->places[segment % STREAM_SEGMENTS_MAX],
					      memory_order_acquire);
	if (place >> BLOCK_BITS != segment + 1)
		return NULL;
	return block_at(s, place & ((1u << BLOCK_BITS) - 1));
}

static void
leave_block(struct stream *s, struct stream_block *block)
{
	if (atomic_fetch_sub(&block->users, 1) == 1)
		set_bit(s->free, (uint32_t)(block - s->blocks));
}

/* Becomes a user of the block that has this position, and sets *bytes to at most len bytes from
 * there on. Returns NULL if the segment has ended. s->oldest is raised before a block is reused, so
 * it shows whether the block has gone to another segment meanwhile. */
static struct stream_block *
use_block(struct stream *s, uint64_t position, size_t len, struct span *bytes)
{
	uint64_t segment = position >> s->segment_bits;
	uint64_t place = atomic_load(&s->places[segment % STREAM_SEGMENTS_MAX]);
	uint32_t number = place & ((1u << BLOCK_BITS) - 1);
	struct stream_block *block = &s->blocks[number];
	uint32_t users = atomic_load(&block->users);
	do {
		if (users == 0 || place >> BLOCK_BITS != segment + 1)
			return NULL;
	} while (!atomic_compare_exchange_weak(&block->users, &users, users + 1));
	if (segment < atomic_load(&s->oldest)) {
		leave_block(s, block);
		return NULL;
	}
	size_t into = position & (s->memory.segment - 1), left = s->memory.segment - into;
	*bytes = (struct span){block_at(s, number) + into, left < len ? left : len};
	return block;
}

/* Returns the position below which all lcores other than self have finished writing. */
static uint64_t
written(const struct stream *s, unsigned self)
{
	uint64_t lowest = atomic_load_explicit(&s->end, memory_order_seq_cst);
	for (uint32_t left = atomic_load(&s->writers); left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		uint64_t from = atomic_load_explicit(&s->writing[i].from, memory_order_seq_cst);
		if (i != self && from < lowest)
			lowest = from;
	}
	return lowest;
}

static uint64_t
needed_position(const struct stream *s)
{
	uint64_t lowest = IDLE;
	for (unsigned i = 0; i < STREAM_READERS_MAX; i++) {
		uint64_t from = atomic_load_explicit(&s->needs[i].from, memory_order_acquire);
		lowest = from < lowest ? from : lowest;
	}
	return lowest;
}

/* Returns whether the oldest segment is still backlog, or needed, when next is written. */
static bool
is_kept(const struct stream *s, uint64_t oldest, uint64_t next)
{
	uint64_t end = (oldest + 1) << s->segment_bits;
	if (needed_position(s) < end)
		return true;
	/* A need ends only after its reader is awaited, so the two are read in this order. */
	uint64_t backlog = atomic_load_explicit(&s->backlog, memory_order_relaxed);
	uint64_t extended = atomic_load(&s->awaited) != 0 ? atomic_load(&s->extended) : 0;
	return end > atomic_load_explicit(&s->first, memory_order_relaxed) &&
	       end + (extended > backlog ? extended : backlog) > next << s->segment_bits;
}

/* Ends the oldest segments that are of no use, so that next can be written. Returns false if memory
 * is short because somebody still writes to the oldest one (rule "Slow writers"). */
static bool
end_oldest(struct stream *s, unsigned self, uint64_t next)
{
	for (;;) {
		uint64_t oldest = atomic_load_explicit(&s->oldest, memory_order_acquire);
		bool full = next >= oldest + s->most;
		if (oldest >= next || (!full && is_kept(s, oldest, next)))
			return true;
		if (written(s, self) < (oldest + 1) << s->segment_bits)
			return !full;
		uint64_t place = atomic_load_explicit(&s->places[oldest % STREAM_SEGMENTS_MAX],
						      memory_order_acquire);
		if (atomic_compare_exchange_strong_explicit(&s->oldest, &oldest, oldest + 1,
							    memory_order_seq_cst,
							    memory_order_acquire))
			leave_block(s, &s->blocks[place & ((1u << BLOCK_BITS) - 1)]);
	}
}

/* Waits for another lcore's append, which takes microseconds unless it has lost its core. */
static void
wait_for_writer(unsigned spins)
{
	if (spins % SPINS_MAX == 0)
		relax_sleep_briefly();
	else
		relax(spins % SPINS_MAX);
}

static uint32_t
take_block(struct stream *s)
{
	for (unsigned spins = 1;; spins++) {
		for (uint32_t i = 0; i < STREAM_SEGMENTS_MAX / 64; i++) {
			uint64_t free = atomic_load_explicit(&s->free[i], memory_order_relaxed);
			uint32_t block = i * 64 + (free != 0 ? (uint32_t)__builtin_ctzll(free) : 0);
			if (free != 0 && clear_bit(s->free, block))
				return block;
		}
		wait_for_writer(spins);
	}
}

/* The first lcore that writes to a segment gives it its memory. */
static uint8_t *
begin_segment(struct stream *s, unsigned self, uint64_t segment)
{
	_Atomic uint64_t *place = &s->places[segment % STREAM_SEGMENTS_MAX];
	for (unsigned spins = 1; !end_oldest(s, self, segment); spins++)
		wait_for_writer(spins);
	uint64_t before = atomic_load_explicit(place, memory_order_acquire);
	if (before >> BLOCK_BITS == segment + 1)
		return memory_of(s, segment);
	uint32_t block = take_block(s);
	set_bit(s->written, block);
	atomic_store(&s->blocks[block].users, 1);
	if (!atomic_compare_exchange_strong_explicit(place, &before,
						     (segment + 1) << BLOCK_BITS | block,
						     memory_order_acq_rel, memory_order_acquire))
		leave_block(s, &s->blocks[block]); /* another lcore was faster */
	return memory_of(s, segment);
}

/* ---- writing ---- */

uint64_t
stream_append(struct stream *s, unsigned self, struct span bytes)
{
	_Atomic uint64_t *from = &s->writing[self].from;
	if (s->borrower != NULL) {
		s->recall(s->borrower);
		s->borrower = NULL;
	}
	if ((atomic_load(&s->writers) & 1u << self) == 0)
		atomic_fetch_or(&s->writers, 1u << self);
	/*
	 * This store is sequentially consistent, like the add: a reader that sees our bytes counted
	 * also sees that we may still be writing them.
	 */
	atomic_store_explicit(from, atomic_load_explicit(&s->end, memory_order_seq_cst),
			      memory_order_seq_cst);
	uint64_t at = atomic_fetch_add_explicit(&s->end, bytes.len, memory_order_seq_cst);
	while (bytes.len > 0) {
		uint64_t segment = at >> s->segment_bits;
		size_t into = at & (s->memory.segment - 1), n = s->memory.segment - into;
		n = n < bytes.len ? n : bytes.len;
		/* Raise the bound as early as possible, so that what is written can be read and
		 * reused. */
		atomic_store_explicit(from, at, memory_order_release);
		uint8_t *memory = memory_of(s, segment);
		if (__builtin_expect(memory == NULL, false))
			memory = begin_segment(s, self, segment);
		if (bytes.at != memory + into) /* NOLINTNEXTLINE(*NonNullParamChecker) */
			memcpy(memory + into, bytes.at, n);
		bytes.at += n;
		bytes.len -= n;
		at += n;
	}
	atomic_store_explicit(from, IDLE, memory_order_release);
	return at + atomic_load_explicit(&s->shift, memory_order_relaxed);
}

uint8_t *
stream_lend(struct stream *s, size_t *size, void (*recall)(void *borrower), void *borrower)
{
	uint64_t end = atomic_load_explicit(&s->end, memory_order_relaxed);
	uint8_t *memory = memory_of(s, end >> s->segment_bits);
	size_t into = end & (s->memory.segment - 1);
	s->recall = recall;
	s->borrower = borrower;
	*size = memory != NULL ? s->memory.segment - into : 0;
	return memory != NULL ? memory + into : NULL;
}

/* ---- reading ---- */

/* A restart leaves the end where it is: a reader that loads the end first gets an offset
 * that was, or is, true. */
static uint64_t
offset_of(const struct stream *s, uint64_t position)
{
	return position + atomic_load_explicit(&s->shift, memory_order_acquire);
}

uint64_t
stream_end_position(const struct stream *s)
{
	return atomic_load_explicit(&s->end, memory_order_acquire);
}

uint64_t
stream_committed_position(const struct stream *s)
{
	return written(s, NO_LCORE);
}

uint64_t
stream_end(const struct stream *s)
{
	return offset_of(s, atomic_load_explicit(&s->end, memory_order_acquire));
}

uint64_t
stream_committed(const struct stream *s)
{
	return offset_of(s, written(s, NO_LCORE));
}

uint64_t
stream_oldest_position(const struct stream *s)
{
	uint64_t kept = atomic_load_explicit(&s->oldest, memory_order_acquire) << s->segment_bits;
	uint64_t first = atomic_load_explicit(&s->first, memory_order_acquire);
	return first > kept ? first : kept;
}

uint64_t
stream_oldest(const struct stream *s)
{
	return offset_of(s, stream_oldest_position(s));
}

bool
stream_read_position(struct stream *s, uint64_t position, uint8_t *to, size_t len)
{
	struct span bytes;
	for (size_t done = 0; done < len; done += bytes.len) {
		struct stream_block *block = use_block(s, position + done, len - done, &bytes);
		if (block == NULL)
			return false;
		memcpy(to + done, bytes.at, bytes.len);
		leave_block(s, block);
	}
	return true;
}

bool
stream_read(struct stream *s, uint64_t from, uint8_t *to, size_t len)
{
	uint64_t position = from - atomic_load_explicit(&s->shift, memory_order_relaxed);
	return from >= stream_oldest(s) && stream_read_position(s, position, to, len) &&
	       position >= stream_oldest_position(s);
}

/* s->referenced counts a block before its first reference and until after its last, so that lcores
 * which race cannot exceed the limit. */
struct stream_block *
stream_reference(struct stream *s, uint64_t from, size_t len, struct span *bytes)
{
	uint64_t position = from - atomic_load_explicit(&s->shift, memory_order_relaxed);
	struct stream_block *block = NULL;
	if (atomic_fetch_add(&s->referenced, 1) < s->memory.referenced_max &&
	    from >= stream_oldest(s))
		block = use_block(s, position, len, bytes);
	if (block == NULL || atomic_fetch_add(&block->references, 1) > 0)
		atomic_fetch_sub(&s->referenced, 1);
	return block;
}

void
stream_release(void *stream, void *stream_block)
{
	struct stream *s = stream;
	struct stream_block *block = stream_block;
	leave_block(s, block);
	if (atomic_fetch_sub(&block->references, 1) == 1)
		atomic_fetch_sub(&s->referenced, 1);
}

/* ---- memory ---- */

void
stream_need_position(struct stream *s, unsigned reader, uint64_t position)
{
	atomic_store_explicit(&s->needs[reader].from, position, memory_order_release);
}

void
stream_need(struct stream *s, unsigned reader, uint64_t from)
{
	if (from != STREAM_NEEDS_NOTHING)
		from -= atomic_load_explicit(&s->shift, memory_order_relaxed);
	stream_need_position(s, reader, from);
}

uint64_t
stream_needed(const struct stream *s)
{
	uint64_t position = needed_position(s);
	uint64_t first = atomic_load_explicit(&s->first, memory_order_relaxed);
	return position == IDLE ? STREAM_NEEDS_NOTHING
				: offset_of(s, position > first ? position : first);
}

/* The oldest and the newest segment are used only in part. */
uint64_t
stream_capacity(const struct stream *s)
{
	return (uint64_t)(s->most - 2) << s->segment_bits;
}

uint64_t
stream_on_demand_bytes(const struct stream *s)
{
	uint64_t blocks = 0;
	for (uint32_t i = 0; i < STREAM_SEGMENTS_MAX / 64; i++)
		blocks += (uint64_t)__builtin_popcountll(atomic_load(&s->written[i]));
	return (blocks - s->memory.own_count) << s->segment_bits;
}

unsigned
stream_give_back(struct stream *s, unsigned most, void (*release)(void *at, size_t size))
{
	uint64_t backlog = atomic_load_explicit(&s->backlog, memory_order_relaxed);
	uint64_t own = s->memory.own_count, kept = (backlog >> s->segment_bits) + BLOCKS_SPARE;
	unsigned given = 0;
	kept = kept > own ? kept : own;
	end_oldest(s, NO_LCORE, written(s, NO_LCORE) >> s->segment_bits);
	for (uint32_t i = STREAM_SEGMENTS_MAX / 64; i-- > 0 && given < most;) {
		uint64_t unused = atomic_load_explicit(&s->written[i], memory_order_relaxed) &
				  atomic_load_explicit(&s->free[i], memory_order_relaxed);
		for (; unused != 0 && given < most; unused &= unused - 1) {
			uint32_t block = i * 64 + (uint32_t)__builtin_ctzll(unused);
			if (block < kept || !clear_bit(s->free, block))
				continue;
			release(block_at(s, block), s->memory.segment);
			clear_bit(s->written, block);
			set_bit(s->free, block);
			given++;
		}
	}
	return given;
}
