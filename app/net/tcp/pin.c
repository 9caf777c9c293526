/* app/net/tcp/pin.c - a pin takes the place of its chunk's release(), and calls that later. It lies
 * in an mbuf, since pools outlive both the stack and the port. */
#include "app/net/tcp/pin.h"

#include <rte_mbuf.h>
#include <rte_memory.h>

#include "app/net/tcp/stack_internal.h"

struct pin {
	/* It counts attached mbufs, and one for the stack. */
	struct rte_mbuf_ext_shared_info shared;
	STAILQ_ENTRY(pin) link;
	uint32_t len;
	void (*release)(void *owner, void *object); /* the chunk's own */
	void *owner, *object;
};

void
pins_init(struct pins *pins)
{
	*pins = (struct pins){.bytes_max = PINNED_BYTES_MAX};
	STAILQ_INIT(&pins->released);
}

void
stack_limit_pins(struct stack *stack, size_t memory)
{
	stack->pins.bytes_max = RTE_MIN(memory / PINNED_SHARE, PINNED_BYTES_MAX);
}

size_t
stack_pinned_bytes(const struct stack *stack)
{
	return stack->pins.bytes;
}

static void
free_memory(void *, void *mbuf)
{
	rte_pktmbuf_free(mbuf);
}

static void
unpin(struct pins *pins, struct pin *pin)
{
	pins->bytes -= pin->len;
	pin->release(pin->owner, pin->object);
	if (rte_mbuf_ext_refcnt_update(&pin->shared, -1) == 0)
		rte_pktmbuf_free(pin->shared.fcb_opaque);
}

static bool
is_attached(const struct pin *pin)
{
	/* Acquire, because another lcore's driver may have read the bytes. */
	return __atomic_load_n(&pin->shared.refcnt, __ATOMIC_ACQUIRE) > 1;
}

static void
chunk_gone(void *owner, void *object)
{
	struct pins *pins = owner;
	struct pin *pin = object;
	if (is_attached(pin))
		STAILQ_INSERT_TAIL(&pins->released, pin, link);
	else
		unpin(pins, pin);
}

struct pin *
pin_of(struct stack *stack, struct chunk *chunk)
{
	if (chunk->kind == CHUNK_BYTES || chunk->len < PIN_BYTES_MIN)
		return NULL;
	if (chunk->release == chunk_gone)
		return chunk->object;
	/* A device can read only EAL's memory. The kernel, on a shared interface, reads any. */
	if (stack->pins.bytes + chunk->len > stack->pins.bytes_max ||
	    (stack->config.feed == NULL && rte_mem_virt2memseg_list(chunk->at) == NULL))
		return NULL;
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.pool);
	if (m == NULL)
		return NULL;
	struct pin *pin = m->buf_addr;
	*pin = (struct pin){.shared = {.free_cb = free_memory, .fcb_opaque = m, .refcnt = 1},
			    .len = chunk->len,
			    .release = chunk->release,
			    .owner = chunk->owner,
			    .object = chunk->object};
	stack->pins.bytes += chunk->len;
	chunk->release = chunk_gone;
	chunk->owner = &stack->pins;
	chunk->object = pin;
	return pin;
}

void
pin_attach(struct pin *pin, struct rte_mbuf *m, struct span bytes)
{
	uintptr_t at = (uintptr_t)bytes.at; /* is the IO address, too (segmentation.h) */
	rte_mbuf_ext_refcnt_update(&pin->shared, 1);
	rte_pktmbuf_attach_extbuf(m, (void *)at, at, (uint16_t)bytes.len, &pin->shared);
	m->data_len = (uint16_t)bytes.len;
}

static void
unpin_oldest(struct pins *pins)
{
	struct pin *pin = STAILQ_FIRST(&pins->released);
	STAILQ_REMOVE_HEAD(&pins->released, link);
	unpin(pins, pin);
}

/* Frames are freed in about the order of their ACKs, so it stops at the first pin still in use. */
void
pins_tick(struct pins *pins)
{
	while (!STAILQ_EMPTY(&pins->released) && !is_attached(STAILQ_FIRST(&pins->released)))
		unpin_oldest(pins);
}

void
pins_drop(struct pins *pins)
{
	while (!STAILQ_EMPTY(&pins->released))
		unpin_oldest(pins);
}
