/* app/data/stream/stream_memory.c - address space for STREAM_SEGMENTS_MAX segments, of
 * which the first ones are hugepages. */
#include "app/data/stream/stream_memory.h"

#include <sys/mman.h>

#include <rte_malloc.h>

#include "app/sys/memory/reservation.h"

/* A backlog takes this share of the segments at most, so that replicas may lag
 * several times as far. */
#define BACKLOG_SHARE 8u
#define IDLE_SEGMENTS (2u * STREAM_LCORES_MAX)
/* Send queues refer to so many segments at most, and to this share of the on-demand ones. */
#define REFERENCED_SEGMENTS 32u
#define REFERENCED_SHARE    4u
/* Few enough that returning them to the kernel does not delay a control turn. */
#define SEGMENTS_A_TURN 4u

/* Without overcommit the kernel refuses more address space than there is memory. The mapping is
 * shared, so that the spare keeper can finish the stream. */
static void *
reserve(uint32_t *segments, uint32_t segment)
{
	for (; *segments >= IDLE_SEGMENTS; *segments /= 2) {
		void *at = reservation_map((size_t)*segments * segment, RESERVATION_SHARED);
		if (at != NULL)
			return at;
	}
	return NULL;
}

bool
stream_memory_create(struct stream_memory *m, uint64_t backlog, size_t most, bool own,
		     int socket_id)
{
	*m = (struct stream_memory){.segment = STREAM_SEGMENT};
	while (m->segment < 1u << 31 &&
	       backlog > (uint64_t)m->segment * (STREAM_SEGMENTS_MAX / BACKLOG_SHARE))
		m->segment *= 2;
	backlog = RTE_MIN(backlog, (uint64_t)m->segment * (STREAM_SEGMENTS_MAX / BACKLOG_SHARE));
	uint32_t count = (uint32_t)((backlog + m->segment - 1) / m->segment);
	if (own)
		m->own = rte_malloc_socket("stream", (size_t)count * m->segment,
					   RTE_CACHE_LINE_SIZE, socket_id);
	m->own_count = m->own != NULL ? count : 0;
	m->on_demand_count = STREAM_SEGMENTS_MAX - m->own_count;
	uint64_t allowed = RTE_MAX(most, 2 * backlog) / m->segment + (uint64_t)IDLE_SEGMENTS;
	m->on_demand_count = (uint32_t)RTE_MIN(m->on_demand_count, allowed + REFERENCED_SEGMENTS);
	m->on_demand = reserve(&m->on_demand_count, m->segment);
	m->referenced_max = RTE_MIN(m->on_demand_count / REFERENCED_SHARE, REFERENCED_SEGMENTS);
	return m->on_demand != NULL;
}

void
stream_memory_free(struct stream_memory *m)
{
	rte_free(m->own);
	if (m->on_demand != NULL)
		munmap(m->on_demand, (size_t)m->on_demand_count * m->segment);
	*m = (struct stream_memory){0};
}

static void
release(void *at, size_t size)
{
	madvise(at, size, MADV_REMOVE);
}

bool
stream_memory_turn(struct stream *stream)
{
	return stream_give_back(stream, SEGMENTS_A_TURN, release) == SEGMENTS_A_TURN;
}

void
stream_memory_abandon(const struct stream_memory *m)
{
	release(m->on_demand, (size_t)m->on_demand_count * m->segment);
}
