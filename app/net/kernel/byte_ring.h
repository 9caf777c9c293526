/* app/net/kernel/byte_ring.h - a queue of bytes from one thread to another.
 *
 * An empty ring begins again at its first byte. So short requests and replies only ever touch one
 * page of it, and the rest takes no memory.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/uio.h>

/* A power of two. Each time that a ring fills, one side has to wake the other. */
#define BYTE_RING_SIZE (128u * 1024)

struct byte_ring {
	_Atomic uint32_t added, removed; /* bytes so far */
	_Atomic uint32_t origin;         /* added, when the ring last began again */
	uint8_t bytes[BYTE_RING_SIZE];
};

/* A part of the ring. The second piece is empty unless the part wraps around. */
struct byte_ring_part {
	struct iovec pieces[2];
	uint32_t len;
};

static inline void
byte_ring_init(struct byte_ring *ring)
{
	atomic_init(&ring->added, 0);
	atomic_init(&ring->removed, 0);
	atomic_init(&ring->origin, 0);
}

static inline struct byte_ring_part
byte_ring_part(struct byte_ring *ring, uint32_t from, uint32_t len)
{
	uint32_t at = (from - atomic_load(&ring->origin)) % BYTE_RING_SIZE;
	uint32_t first = len < BYTE_RING_SIZE - at ? len : BYTE_RING_SIZE - at;
	return (struct byte_ring_part){
		.pieces = {{ring->bytes + at, first}, {ring->bytes, len - first}},
		.len = len,
	};
}

/* Either thread may call this. */
static inline uint32_t
byte_ring_count(const struct byte_ring *ring)
{
	return atomic_load(&ring->added) - atomic_load(&ring->removed);
}

/* The producer fills the start of the room, and then adds so many bytes. */
static inline struct byte_ring_part
byte_ring_room(struct byte_ring *ring)
{
	uint32_t added = atomic_load(&ring->added), count = byte_ring_count(ring);
	if (count == 0)
		atomic_store_explicit(&ring->origin, added, memory_order_relaxed);
	return byte_ring_part(ring, added, BYTE_RING_SIZE - count);
}

static inline void
byte_ring_add(struct byte_ring *ring, uint32_t len)
{
	atomic_fetch_add(&ring->added, len);
}

/* The consumer uses the start of the contents, and then removes so many bytes. The first skip
 * bytes are left out of the result. */
static inline struct byte_ring_part
byte_ring_contents(struct byte_ring *ring, uint32_t skip)
{
	return byte_ring_part(ring, atomic_load(&ring->removed) + skip,
			      byte_ring_count(ring) - skip);
}

static inline void
byte_ring_remove(struct byte_ring *ring, uint32_t len)
{
	atomic_fetch_add(&ring->removed, len);
}
