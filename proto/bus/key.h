/* proto/bus/key.h - the key of a node, and what another node knows of it (cluster/RULES.md
 * "Keys of peers"). */
#pragma once
#include <stdint.h>
#include <string.h>

#define BUS_KEY_SIZE 32u /* Ed25519, public or secret */

struct bus_key {
	uint8_t bytes[BUS_KEY_SIZE];
};

static inline bool
bus_key_equal(const struct bus_key *a, const struct bus_key *b)
{
	return memcmp(a->bytes, b->bytes, BUS_KEY_SIZE) == 0;
}

/* From CREDENTIAL_KEYED on, each state proves more than the one before. The numbers are on the
 * wire. */
enum credential_state : uint8_t {
	CREDENTIAL_PLAIN = 0,   /* it has no key, so its id admits it */
	CREDENTIAL_UNKNOWN = 1, /* it has not answered yet, so nothing admits it */
	CREDENTIAL_KEYED = 2,   /* it proves its key only on links that it dials, as 0.5.0 does */
	CREDENTIAL_SIGNS = 3,   /* it also signs its CHALLENGE */
	CREDENTIAL_DIRECT = 4,  /* and confirms there that the address which we dial is its own */
};

struct credential {
	enum credential_state state;
	struct bus_key key; /* the public one; all zero before CREDENTIAL_KEYED */
};
