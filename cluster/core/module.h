/* cluster/core/module.h - the MODULE messages that Pollis nodes send to each other. Redis and
 * Valkey drop them, because they have no module with this id. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

enum module_type {
	MODULE_PORTS = 1, /* lcore_ports.h */
	MODULE_ASK,       /* consent.h */
	MODULE_CONSENT,
	MODULE_TOKEN, /* quick.h */
	MODULE_BEAT,  /* detector.h, as all up to MODULE_AGREE */
	MODULE_ECHO,
	MODULE_SUSPECT,
	MODULE_CONFIRM,
	MODULE_DISREGARD,
	MODULE_AGREE,
	MODULE_STATUS, /* recovery.h */
	MODULE_FILES,  /* quick.h */
	MODULE_CLAIM,  /* claim.h */
	MODULE_ACCEPT,
	MODULE_RENEW,     /* detector.h */
	MODULE_LEASE_ASK, /* restart.h */
	MODULE_LEASE,
	MODULE_ARBITER_REQUEST, /* arbiter.h */
	MODULE_ARBITER_ANSWER,
};

#define MODULE_PAYLOAD_MAX 232

static inline bool
module_is_of_detector(unsigned type)
{
	return (type >= MODULE_BEAT && type <= MODULE_AGREE) || type == MODULE_RENEW;
}

static inline uint64_t
module_id(void)
{
	uint64_t id;
	memcpy(&id, "pollis01", sizeof(id));
	return id;
}
