/* proto/bus/admission.h - the three frames with which two Pollis nodes begin a link of the bus
 * (cluster/RULES.md "Start of a link").
 *
 *     KNOCK       a PING without gossip, whose sender is "pollis1knock" and 28 random digits
 *     CHALLENGE   random[16] key[32] identity[32] place[32]
 *     PROOF       key[32] signature[64], then any number of logins:
 *                 kind[1] user_len[2] secret_len[2] user secret
 *
 * The last two are the payloads of MODULE frames, which have the sender of their KNOCK. Lengths are
 * big-endian. Nothing here computes or checks a signature.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/bus/msg.h"

#define BUS_KEY_SIZE       32u /* Ed25519, public or secret */
#define BUS_SIGNATURE_SIZE 64u
#define BUS_MAC_SIZE       32u /* HMAC-SHA-256 */
#define BUS_KNOCK_RANDOM   14u
#define BUS_RANDOM_SIZE    16u
#define BUS_CHALLENGE_SIZE (BUS_RANDOM_SIZE + BUS_KEY_SIZE + 2 * BUS_MAC_SIZE)
#define BUS_LOGINS_MAX     16u
#define BUS_PROOF_MAX      32768u /* bytes, with all logins */

struct bus_key {
	uint8_t bytes[BUS_KEY_SIZE];
};

static inline bool
bus_key_equal(const struct bus_key *a, const struct bus_key *b)
{
	return memcmp(a->bytes, b->bytes, BUS_KEY_SIZE) == 0;
}

struct bus_challenge {
	uint8_t random[BUS_RANDOM_SIZE];
	struct bus_key key;
	/* The key of both MACs is the sender's id. The second also covers the address and port at
	 * which it has accepted the link. */
	uint8_t identity[BUS_MAC_SIZE], place[BUS_MAC_SIZE];
};

struct bus_login {
	bool is_hash; /* secret is the hash of a password, as ACL LIST shows it */
	struct span user, secret;
};

struct bus_proof {
	struct bus_key key;
	uint8_t signature[BUS_SIGNATURE_SIZE];
	unsigned login_count;
	struct bus_login logins[BUS_LOGINS_MAX];
};

struct node_id bus_knock_sender(const uint8_t random[BUS_KNOCK_RANDOM]);
bool bus_is_knock_sender(const struct node_id *id);

void bus_challenge_encode(const struct bus_challenge *challenge, uint8_t at[BUS_CHALLENGE_SIZE]);
/* Returns false if the payload has another length. */
bool bus_challenge_decode(struct span payload, struct bus_challenge *out);

/* Adds a login, whose bytes are not copied. Returns false if that would exceed a limit. */
bool bus_proof_add(struct bus_proof *proof, struct bus_login login);
/* Writes a proof whose logins bus_proof_add() has added, and returns its length. */
size_t bus_proof_encode(const struct bus_proof *proof, uint8_t at[BUS_PROOF_MAX]);
/* Returns false if the payload is malformed or exceeds a limit. The logins point into it. */
bool bus_proof_decode(struct span payload, struct bus_proof *out);
