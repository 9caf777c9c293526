/* cluster/core/dispatch.h - takes each of our own messages (proto/bus/module.h) to its handler.
 *
 * A new message needs a number and a row of fields there, and a row in dispatch.c. The fuzzer
 * follows the fields, and its test fails until it reaches the handler.
 */
#pragma once
#include <stdint.h>

#include "cluster/core/step.h"
#include "proto/bus/module.h"

struct received {        /* what a handler gets */
	uint32_t sender; /* a known node that is past its handshake */
	const struct bus_head *head;
	struct module_msg body;
};

/* Returns whether a message belongs to the detector. Such a one is sent even while we cannot serve,
 * so it is no sign of life, and its header is not applied. */
bool dispatch_is_of_detector(unsigned type);
/* Likewise for any frame. */
bool dispatch_is_detector_frame(const struct bus_msg *msg);
/* Decodes a MODULE frame and calls its handler, or returns why not. A frame for another module is
 * ignored, as in Redis. */
enum message_refusal dispatch_module(struct cluster *c, uint32_t sender, const struct bus_msg *msg,
				     struct effects *out);
