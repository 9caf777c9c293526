/* app/node/cluster/signing.c - each MAC and signature covers a prefix of one text:
 *
 *     knock[40] random[16] key[32] | identity[32] place[32]      the signature: all of it
 *                                  | address[16] port[2]         the MAC of the place
 *                                  ^ the MAC of the identity ends here
 *
 * The signature covers the MACs, so a proof is good only at the node that has made the challenge.
 */
#include "app/node/cluster/signing.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "proto/base/bytes.h"

#define TEXT_SIZE    (NODE_ID_LEN + BUS_CHALLENGE_SIZE)
#define IDENTITY_END (NODE_ID_LEN + BUS_RANDOM_SIZE + BUS_KEY_SIZE)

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
write_text(const struct exchange *e, uint8_t text[TEXT_SIZE])
{
	memcpy(text, e->knock.bytes, NODE_ID_LEN);
	bus_challenge_encode(&e->challenge, text + NODE_ID_LEN);
}

static bool
make_mac(const struct exchange *e, const struct node_id *id, const struct bus_place *place,
	 uint8_t mac[BUS_MAC_SIZE])
{
	uint8_t text[TEXT_SIZE];
	size_t len = IDENTITY_END;
	write_text(e, text);
	if (place != NULL) {
		memcpy(text + len, place->address.bytes, sizeof(place->address.bytes));
		len += sizeof(place->address.bytes);
		store_be16(text + len, place->port);
		len += sizeof(place->port);
	}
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
signing_sign(const struct signer *signer, const struct exchange *e,
	     uint8_t signature[BUS_SIGNATURE_SIZE])
{
	uint8_t text[TEXT_SIZE];
	size_t len = BUS_SIGNATURE_SIZE;
	write_text(e, text);
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	bool is_signed = context != NULL && signer->secret != NULL &&
			 EVP_DigestSignInit(context, NULL, NULL, NULL, signer->secret) == 1 &&
			 EVP_DigestSign(context, signature, &len, text, sizeof(text)) == 1;
	EVP_MD_CTX_free(context);
	return outcome(is_signed);
}

bool
signing_verify(const struct bus_key *key, const struct exchange *e,
	       const uint8_t signature[BUS_SIGNATURE_SIZE])
{
	uint8_t text[TEXT_SIZE];
	write_text(e, text);
	EVP_PKEY *public =
		EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key->bytes, BUS_KEY_SIZE);
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	bool is_valid =
		context != NULL && public != NULL &&
		EVP_DigestVerifyInit(context, NULL, NULL, NULL, public) == 1 &&
		EVP_DigestVerify(context, signature, BUS_SIGNATURE_SIZE, text, sizeof(text)) == 1;
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(public);
	return outcome(is_valid);
}
