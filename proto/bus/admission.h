/* proto/bus/admission.h - the frames with which two Pollis nodes begin a link of the bus
 * (cluster/RULES.md "Start of a link").
 *
 *     KNOCK       a PING without gossip, whose sender is "pollis1knockv2" and 26 random digits. Its
 *                 address and bus port are those that were dialled
 *     CHALLENGE   random[16] key[32] identity[32] place[32] | is_direct[1] signature[64]
 *     PROOF       key[32] signature[64], then any number of logins:
 *                 kind[1] user_len[2] secret_len[2] user secret
 *     FIRST_PROOF the same, from a node that has just started. It asks for the next frame
 *     HEARD_AT    is empty. Its header has the address and bus port at which the sender has links
 *                 with the owner of that key, or none
 *
 * All but KNOCK are the payloads of MODULE frames, which have the sender of their KNOCK. Lengths
 * are big-endian. Nothing here computes or checks a signature.
 *
 * 0.5.0 has two more digits in place of "v2". The CHALLENGE that it sends or gets ends at the bar.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/bus/msg.h"

#define BUS_SIGNATURE_SIZE 64u
#define BUS_MAC_SIZE       32u /* HMAC-SHA-256 */
#define BUS_KNOCK_RANDOM   13u
#define BUS_RANDOM_SIZE    16u
#define BUS_CHALLENGE_MIN  (BUS_RANDOM_SIZE + BUS_KEY_SIZE + 2 * BUS_MAC_SIZE)
#define BUS_CHALLENGE_MAX  (BUS_CHALLENGE_MIN + 1 + BUS_SIGNATURE_SIZE)
#define BUS_LOGINS_MAX     16u
#define BUS_PROOF_MAX      32768u /* bytes, with all logins */

struct bus_challenge {
	uint8_t random[BUS_RANDOM_SIZE];
	struct bus_key key;
	/* The key of both MACs is the sender's id. The second also covers the address and port at
	 * which it has accepted the link. */
	uint8_t identity[BUS_MAC_SIZE], place[BUS_MAC_SIZE];
	bool is_signed; /* it has the next two fields */
	bool is_direct; /* the address in KNOCK is the sender's own */
	uint8_t signature[BUS_SIGNATURE_SIZE];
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
/* Returns whether the node that has sent this KNOCK makes and reads signed challenges. */
bool bus_knocker_signs(const struct node_id *id);

/* Returns the length. */
size_t bus_challenge_encode(const struct bus_challenge *challenge, uint8_t at[BUS_CHALLENGE_MAX]);
/* Returns false if the payload is malformed. */
bool bus_challenge_decode(struct span payload, struct bus_challenge *out);

/* Adds a login, whose bytes are not copied. Returns false if that would exceed a limit. */
bool bus_proof_add(struct bus_proof *proof, struct bus_login login);
/* Writes a proof whose logins bus_proof_add() has added, and returns its length. */
size_t bus_proof_encode(const struct bus_proof *proof, uint8_t at[BUS_PROOF_MAX]);
/* Returns false if the payload is malformed or exceeds a limit. The logins point into it. */
bool bus_proof_decode(struct span payload, struct bus_proof *out);
