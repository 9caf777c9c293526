/* app/node/cluster/signing.h - the cryptography of the start of a link: Ed25519 and HMAC-SHA-256,
 * by OpenSSL. A function that returns false may also have lacked memory. */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/bus/admission.h"

struct signer { /* all zero: it has no key */
	struct evp_pkey_st *secret;
	struct bus_key public;
};

/* Replaces the signer's key. After a failure it has none. */
bool signer_set(struct signer *signer, const struct bus_key *secret);
void signer_free(struct signer *signer);

struct bus_place { /* where a node accepts links */
	struct address address;
	uint16_t port;
};

/* What the two ends of a link have told each other. */
struct exchange {
	struct node_id knock;     /* the sender of KNOCK */
	struct bus_place dialled; /* as KNOCK says */
	struct bus_challenge challenge;
};

/* The frame that carries a signature. One for either frame is never valid for the other. */
enum signed_frame { SIGNED_CHALLENGE, SIGNED_PROOF };

/* Fills in the two MACs of a challenge whose other fields are set. */
bool signing_seal(struct exchange *e, const struct node_id *id, struct bus_place place);
/* Returns whether the node with this id has sealed the challenge; at this place, unless that is
 * NULL. */
bool signing_is_sealed_by(const struct exchange *e, const struct node_id *id,
			  const struct bus_place *place);

bool signing_sign(const struct signer *signer, enum signed_frame frame, const struct exchange *e,
		  uint8_t signature[BUS_SIGNATURE_SIZE]);
bool signing_verify(const struct bus_key *key, enum signed_frame frame, const struct exchange *e,
		    const uint8_t signature[BUS_SIGNATURE_SIZE]);
