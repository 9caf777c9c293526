/* proto/inet/flow.h - what identifies a TCP connection. A host has one address of each family, so
 * the remote address implies the local one. */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"

struct flow {
	struct address remote;
	uint16_t remote_port, local_port; /* host order */
};

#define FLOW_SIZE 20
static_assert(sizeof(struct flow) == FLOW_SIZE, "no padding, so it may be compared and hashed");
