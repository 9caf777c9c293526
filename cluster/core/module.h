/* cluster/core/module.h - the MODULE messages that Pollis nodes send to each other. Redis and
 * Valkey drop them, because they have no module with this id. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

/* These numbers are on the wire. A released one never gets another meaning. */
enum module_type {
	MODULE_PORTS = 1, /* lcore_ports.h */
	MODULE_ASK = 2,   /* consent.h */
	MODULE_CONSENT = 3,
	MODULE_TOKEN = 4, /* quick.h */
	MODULE_BEAT = 5,  /* detector.h, as all up to MODULE_AGREE */
	MODULE_ECHO = 6,
	MODULE_SUSPECT = 7,
	MODULE_CONFIRM = 8,
	MODULE_DISREGARD = 9,
	MODULE_AGREE = 10,
	MODULE_STATUS = 11, /* recovery.h */
	MODULE_FILES = 12,  /* quick.h */
	MODULE_CLAIM = 13,  /* claim.h */
	MODULE_ACCEPT = 14,
	MODULE_RENEW = 15,     /* detector.h */
	MODULE_LEASE_ASK = 16, /* restart.h */
	MODULE_LEASE = 17,
	MODULE_ARBITER_REQUEST = 18, /* arbiter.h */
	MODULE_ARBITER_ANSWER = 19,
	MODULE_CHALLENGE = 20, /* proto/bus/admission.h; these two never reach cluster_step() */
	MODULE_PROOF = 21,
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
