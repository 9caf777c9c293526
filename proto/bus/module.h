/* proto/bus/module.h - the messages that Pollis nodes send to each other in MODULE frames: their
 * numbers, their values and their bytes. Redis and Valkey drop such a frame, because they have no
 * module with this id.
 *
 *     struct bus_module --module_decode()--> struct module_msg --module_encode()--> payload
 *
 * A payload is a row of fields, without padding. The table in module.c lists them for each message.
 * The codec checks the length. Whether a value makes sense is up to the handler
 * (cluster/core/dispatch.c).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/lcore_ports.h"
#include "proto/bus/msg.h"

#define MODULE_PAYLOAD_MAX 232
#define MODULE_FIELDS_MAX  6
#define MODULE_TOKEN_LEN   16

/* These numbers are on the wire. A released one never gets another meaning. The comments name the
 * members of struct module_msg that a message uses. */
enum module_type {
	MODULE_PORTS = 1,            /* ports */
	MODULE_ASK = 2,              /* ask */
	MODULE_CONSENT = 3,          /* witness */
	MODULE_TOKEN = 4,            /* token */
	MODULE_BEAT = 5,             /* beat */
	MODULE_ECHO = 6,             /* beat */
	MODULE_SUSPECT = 7,          /* beat */
	MODULE_CONFIRM = 8,          /* beat */
	MODULE_DISREGARD = 9,        /* beat, replica */
	MODULE_AGREE = 10,           /* beat, replica */
	MODULE_STATUS = 11,          /* witness */
	MODULE_FILES = 12,           /* files_offset */
	MODULE_CLAIM = 13,           /* claim */
	MODULE_ACCEPT = 14,          /* claim.epoch */
	MODULE_RENEW = 15,           /* beat, age_ms */
	MODULE_LEASE_ASK = 16,       /* asked_ms */
	MODULE_LEASE = 17,           /* asked_ms */
	MODULE_ARBITER_REQUEST = 18, /* arbiter.verb, arbiter.number */
	MODULE_ARBITER_ANSWER = 19,  /* arbiter */
	/* These begin a link, and have their own codec (admission.h). */
	MODULE_CHALLENGE = 20,
	MODULE_PROOF = 21,
	MODULE_FIRST_PROOF = 22,
	MODULE_HEARD_AT = 23,
	/* It has a light header, and its own codec (service.h). */
	MODULE_SERVICE = 24,
	MODULE_TYPE_COUNT,
};

struct beat {             /* an answer repeats it (cluster/detection/detector.h) */
	uint64_t series;  /* 0: the receiver must not suspect the sender */
	uint64_t sent_ms; /* by the clock of the node that asks */
	uint64_t timeout_ms;
};

struct module_ask { /* cluster/sync/consent.h */
	uint64_t epoch;
	uint64_t position_epoch, position_offset;
	struct node_id shard;
};

struct module_witness {  /* cluster/sync/witness.h */
	uint64_t number; /* CONSENT: the epoch of the ASK; STATUS: its flags */
	uint64_t position_epoch, position_offset;
	uint8_t whole;
	struct span roster; /* as text; empty: the sender has none */
};

struct module_claim { /* cluster/election/claim.h */
	uint64_t epoch;
	struct node_id replaced;
};

struct module_arbiter { /* an answer repeats the request (cluster/sync/arbiter.h) */
	uint8_t verb;
	uint64_t number;
	uint8_t state;
	uint64_t tiebreak;
	uint64_t zone, machine; /* of the arbiter */
};

struct module_msg {
	enum module_type type;
	union {
		struct lcore_ports ports;
		struct module_ask ask;
		struct module_witness witness;
		uint8_t token[MODULE_TOKEN_LEN];
		struct {
			struct beat beat;
			struct node_id replica;
			uint64_t age_ms; /* of the silence */
		};
		uint64_t files_offset;
		struct module_claim claim;
		uint64_t asked_ms; /* by the clock of the replica */
		struct module_arbiter arbiter;
	};
};

enum module_field_kind {
	MODULE_FIELD_NONE,   /* the message has no more fields */
	MODULE_FIELD_NUMBER, /* big-endian, of 1, 2 or 8 bytes */
	MODULE_FIELD_BYTES,
	MODULE_FIELD_TEXT, /* the rest of the payload, as a struct span */
};

struct module_field {
	enum module_field_kind kind;
	uint8_t len; /* 0 for a text */
	uint8_t at;  /* the offset of its member in struct module_msg */
};

enum module_status {
	MODULE_OK,
	MODULE_FOREIGN, /* the frame is for another module */
	MODULE_UNKNOWN_TYPE,
	MODULE_BAD_LENGTH,
};

static inline uint64_t
module_id(void)
{
	uint64_t id;
	memcpy(&id, "pollis01", sizeof(id));
	return id;
}

/* Returns the fields of a message up to one of MODULE_FIELD_NONE, or NULL if this codec has no
 * message of that number. */
const struct module_field *module_fields(unsigned type);
/* out is valid only with MODULE_OK. Its text points into the payload. */
enum module_status module_decode(const struct bus_module *module, struct module_msg *out);
/* Writes the payload to at, and returns the body of the frame. The message must have fields, and
 * its text must fit. */
struct bus_module module_encode(const struct module_msg *msg, uint8_t at[MODULE_PAYLOAD_MAX]);
