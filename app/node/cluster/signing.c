/* app/node/cluster/signing.c - the texts that the MACs and signatures cover:
 *
 *     the MAC of the identity   knock[40] random[16] key[32]
 *     the MAC of the place      the same, and address[16] port[2] of the accepted link
 *     the signature of PROOF    knock[40] random[16] key[32] identity[32] place[32]
 *     that of CHALLENGE         the same, and is_direct[1] address[16] port[2] that were dialled
 *
 * A proof covers the MACs, so it is good only at the node that has made the challenge. The two
 * signed texts differ in length, so a stranger's KNOCK cannot make a node sign a proof.
 */
#include "app/node/cluster/signing.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "proto/base/bytes.h"

#define IDENTITY_END (NODE_ID_LEN + BUS_RANDOM_SIZE + BUS_KEY_SIZE)
#define PROOF_END    (NODE_ID_LEN + BUS_CHALLENGE_MIN)
#define TEXT_MAX     (NODE_ID_LEN + BUS_CHALLENGE_MAX) /* a place is shorter than a signature */

/* TLS on this thread would take a queued error for its own. */
static bool
outcome(bool is_done)
{
	if (!is_done)
		ERR_clear_error();
	return is_done;
}

void
signer_free(struct signer *signer)
{
	EVP_PKEY_free(signer->secret);
	*signer = (struct signer){0};
}

bool
signer_set(struct signer *signer, const struct bus_key *secret)
{
	size_t len = BUS_KEY_SIZE;
	signer_free(signer);
	signer->secret = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret->bytes, len);
	if (signer->secret != NULL &&
	    EVP_PKEY_get_raw_public_key(signer->secret, signer->public.bytes, &len) != 1)
		signer_free(signer);
	return outcome(signer->secret != NULL);
}

static void
write_text(const struct exchange *e, uint8_t text[TEXT_MAX])
{
	memcpy(text, e->knock.bytes, NODE_ID_LEN);
	bus_challenge_encode(&e->challenge, text + NODE_ID_LEN);
}

/* Returns the new length. */
static size_t
add_place(uint8_t text[TEXT_MAX], size_t len, const struct bus_place *place)
{
	memcpy(text + len, place->address.bytes, sizeof(place->address.bytes));
	len += sizeof(place->address.bytes);
	store_be16(text + len, place->port);
	return len + sizeof(place->port);
}

/* Returns the length. */
static size_t
write_signed_text(enum signed_frame frame, const struct exchange *e, uint8_t text[TEXT_MAX])
{
	write_text(e, text);
	if (frame == SIGNED_PROOF)
		return PROOF_END;
	text[PROOF_END] = e->challenge.is_direct;
	return add_place(text, PROOF_END + 1, &e->dialled);
}

static bool
make_mac(const struct exchange *e, const struct node_id *id, const struct bus_place *place,
	 uint8_t mac[BUS_MAC_SIZE])
{
	uint8_t text[TEXT_MAX];
	write_text(e, text);
	size_t len = place != NULL ? add_place(text, IDENTITY_END, place) : IDENTITY_END;
	return outcome(HMAC(EVP_sha256(), id->bytes, NODE_ID_LEN, text, len, mac, NULL) != NULL);
}

bool
signing_seal(struct exchange *e, const struct node_id *id, struct bus_place place)
{
	return make_mac(e, id, NULL, e->challenge.identity) &&
	       make_mac(e, id, &place, e->challenge.place);
}

bool
signing_is_sealed_by(const struct exchange *e, const struct node_id *id,
		     const struct bus_place *place)
{
	uint8_t mac[BUS_MAC_SIZE];
	const uint8_t *told = place != NULL ? e->challenge.place : e->challenge.identity;
	return make_mac(e, id, place, mac) && CRYPTO_memcmp(mac, told, BUS_MAC_SIZE) == 0;
}

bool
signing_sign(const struct signer *signer, enum signed_frame frame, const struct exchange *e,
	     uint8_t signature[BUS_SIGNATURE_SIZE])
{
	uint8_t text[TEXT_MAX];
	size_t len = write_signed_text(frame, e, text), size = BUS_SIGNATURE_SIZE;
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	bool is_signed = context != NULL && signer->secret != NULL &&
			 EVP_DigestSignInit(context, NULL, NULL, NULL, signer->secret) == 1 &&
			 EVP_DigestSign(context, signature, &size, text, len) == 1;
	EVP_MD_CTX_free(context);
	return outcome(is_signed);
}

bool
signing_verify(const struct bus_key *key, enum signed_frame frame, const struct exchange *e,
	       const uint8_t signature[BUS_SIGNATURE_SIZE])
{
	uint8_t text[TEXT_MAX];
	size_t len = write_signed_text(frame, e, text);
	EVP_PKEY *public =
		EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key->bytes, BUS_KEY_SIZE);
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	bool is_valid = context != NULL && public != NULL &&
			EVP_DigestVerifyInit(context, NULL, NULL, NULL, public) == 1 &&
			EVP_DigestVerify(context, signature, BUS_SIGNATURE_SIZE, text, len) == 1;
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(public);
	return outcome(is_valid);
}
