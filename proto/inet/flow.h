/* proto/inet/flow.h - what identifies a TCP connection. A host has one address of each family, and
 * may have a service address, so the remote address and one flag imply the local one. */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"

struct flow {
	struct address remote;
	uint16_t remote_port, local_port; /* host order */
	uint32_t at_service;              /* 1: the local address is the service address; else 0 */
};

#define FLOW_SIZE 24
static_assert(sizeof(struct flow) == FLOW_SIZE, "no padding, so it may be compared and hashed");
