/* cluster/module.h - the MODULE messages that Pollis nodes send to each other. Redis and Valkey
 * drop them, because they have no module with this id. */
#pragma once
#include <stdint.h>
#include <string.h>

enum module_type {
	MODULE_PORTS = 1, /* lcore_ports.h */
	MODULE_ASK,       /* consent.h */
	MODULE_CONSENT,
};

static inline uint64_t
module_id(void)
{
	uint64_t id;
	memcpy(&id, "pollis01", sizeof(id));
	return id;
}
