/* app/net/tcp/pin.h - zero-copy sending: mbufs point at a referenced chunk's bytes, as external
 * buffers, and a pin keeps those bytes for as long as a driver has such an mbuf.
 *
 *     pin_of(chunk) --> pin_attach() for each mbuf --> the driver frees them, on any lcore --+
 *                   --> the chunk is acknowledged or dropped --------------------------------+
 *                                                 pins_tick() calls the chunk's release() <--+
 *
 * - Rule "An ACK does not unpin". An ACK does not show that the device has read a frame: a peer may
 *   acknowledge what it has not got, or reset the connection. It must not be sent what the memory
 *   holds next.
 * - Rule "Pinned while idle". Drivers free what they have sent only when they send more. On an idle
 *   node a value may stay pinned: deleting or evicting it frees nothing, and changing it makes a
 *   copy. So only a small share of the memory is pinned at a time, and other chunks are copied.
 * Private to app/net/tcp.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "proto/base/span.h"

#define PIN_BYTES_MIN    (16u * 1024) /* shorter chunks are copied */
#define PINNED_BYTES_MAX (32u << 20)  /* of a stack */
#define PINNED_SHARE     128          /* of the memory of stack_limit_pins(), at most */

struct chunk;
struct pin;
struct rte_mbuf;
struct stack;

struct pins {
	STAILQ_HEAD(, pin) released; /* their chunks are gone; the oldest first */
	size_t bytes, bytes_max;     /* of all pins */
};

void pins_init(struct pins *pins);
/* Returns the chunk's pin, which the first call makes. NULL: the chunk has to be copied. */
struct pin *pin_of(struct stack *stack, struct chunk *chunk);
/* Makes the new mbuf m one that has these bytes of the pinned chunk, fewer than 64 KB. */
void pin_attach(struct pin *pin, struct rte_mbuf *m, struct span bytes);
/* Releases chunks that are gone, and that no mbuf points at any more. */
void pins_tick(struct pins *pins);
/* Releases all that are gone, when the stack ends. The driver may free its mbufs later. */
void pins_drop(struct pins *pins);
