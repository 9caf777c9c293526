/* app/unix/byte_ring.h - a queue of bytes from one thread to another. It starts zeroed. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/uio.h>

#define BYTE_RING_SIZE (32u * 1024) /* a power of two */

struct byte_ring {
	_Atomic uint32_t added, removed; /* bytes so far */
	uint8_t bytes[BYTE_RING_SIZE];
};

/* A part of the ring. The second piece is empty unless the part wraps around. */
struct byte_ring_part {
	struct iovec pieces[2];
	uint32_t len;
};

static inline struct byte_ring_part
byte_ring_part(struct byte_ring *ring, uint32_t from, uint32_t len)
{
	uint32_t at = from % BYTE_RING_SIZE;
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
	return byte_ring_part(ring, atomic_load(&ring->added),
			      BYTE_RING_SIZE - byte_ring_count(ring));
}

static inline void
byte_ring_add(struct byte_ring *ring, uint32_t len)
{
	atomic_fetch_add(&ring->added, len);
}

/* The consumer uses the start of the contents, and then removes so many bytes. */
static inline struct byte_ring_part
byte_ring_contents(struct byte_ring *ring)
{
	return byte_ring_part(ring, atomic_load(&ring->removed), byte_ring_count(ring));
}

static inline void
byte_ring_remove(struct byte_ring *ring, uint32_t len)
{
	atomic_fetch_add(&ring->removed, len);
}
