/* proto/bus/admission.c - the layouts of admission.h. */
#include "proto/bus/admission.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/hex.h"

#define KNOCK_PREFIX      "pollis1knock"
#define KNOCK_PREFIX_LEN  (sizeof(KNOCK_PREFIX) - 1)
#define SIGNER_PREFIX     KNOCK_PREFIX "v2"
#define SIGNER_PREFIX_LEN (sizeof(SIGNER_PREFIX) - 1)
#define PROOF_HEAD_SIZE   (BUS_KEY_SIZE + BUS_SIGNATURE_SIZE)
#define LOGIN_HEAD_SIZE   5u

enum login_kind { LOGIN_PASSWORD = 0, LOGIN_HASH = 1 };

static_assert(SIGNER_PREFIX_LEN + (size_t)2 * BUS_KNOCK_RANDOM == NODE_ID_LEN, "a valid id");
static_assert(BUS_PROOF_MAX <= UINT16_MAX, "each length of a login fits its field");

static uint8_t *
put(uint8_t *at, const uint8_t *bytes, size_t len)
{
	if (len > 0)
		memcpy(at, bytes, len);
	return at + len;
}

static struct span
take(struct span *rest, size_t len)
{
	ASSERT(len <= rest->len);
	struct span taken = {rest->at, len};
	*rest = (struct span){rest->at + len, rest->len - len};
	return taken;
}

static void
take_into(struct span *rest, uint8_t *to, size_t len)
{
	memcpy(to, take(rest, len).at, len);
}

struct node_id
bus_knock_sender(const uint8_t random[BUS_KNOCK_RANDOM])
{
	struct node_id id = {SIGNER_PREFIX};
	hex_encode((struct span){random, BUS_KNOCK_RANDOM}, id.bytes + SIGNER_PREFIX_LEN);
	return id;
}

bool
bus_is_knock_sender(const struct node_id *id)
{
	return memcmp(id->bytes, KNOCK_PREFIX, KNOCK_PREFIX_LEN) == 0;
}

bool
bus_knocker_signs(const struct node_id *id)
{
	return memcmp(id->bytes, SIGNER_PREFIX, SIGNER_PREFIX_LEN) == 0;
}

size_t
bus_challenge_encode(const struct bus_challenge *challenge, uint8_t at[BUS_CHALLENGE_MAX])
{
	at = put(at, challenge->random, BUS_RANDOM_SIZE);
	at = put(at, challenge->key.bytes, BUS_KEY_SIZE);
	at = put(at, challenge->identity, BUS_MAC_SIZE);
	at = put(at, challenge->place, BUS_MAC_SIZE);
	if (!challenge->is_signed)
		return BUS_CHALLENGE_MIN;
	*at = challenge->is_direct;
	put(at + 1, challenge->signature, BUS_SIGNATURE_SIZE);
	return BUS_CHALLENGE_MAX;
}

bool
bus_challenge_decode(struct span payload, struct bus_challenge *out)
{
	bool is_signed = payload.len == BUS_CHALLENGE_MAX && payload.at[BUS_CHALLENGE_MIN] <= 1;
	if (!is_signed && payload.len != BUS_CHALLENGE_MIN)
		return false;
	*out = (struct bus_challenge){.is_signed = is_signed};
	take_into(&payload, out->random, BUS_RANDOM_SIZE);
	take_into(&payload, out->key.bytes, BUS_KEY_SIZE);
	take_into(&payload, out->identity, BUS_MAC_SIZE);
	take_into(&payload, out->place, BUS_MAC_SIZE);
	if (is_signed) {
		out->is_direct = take(&payload, 1).at[0] != 0;
		take_into(&payload, out->signature, BUS_SIGNATURE_SIZE);
	}
	return true;
}

static size_t
login_size(const struct bus_login *login)
{
	return LOGIN_HEAD_SIZE + login->user.len + login->secret.len;
}

bool
bus_proof_add(struct bus_proof *proof, struct bus_login login)
{
	size_t size = PROOF_HEAD_SIZE + login_size(&login);
	for (unsigned i = 0; i < proof->login_count; i++)
		size += login_size(&proof->logins[i]);
	if (proof->login_count == BUS_LOGINS_MAX || size > BUS_PROOF_MAX)
		return false;
	proof->logins[proof->login_count++] = login;
	return true;
}

size_t
bus_proof_encode(const struct bus_proof *proof, uint8_t at[BUS_PROOF_MAX])
{
	uint8_t *end = put(at, proof->key.bytes, BUS_KEY_SIZE);
	end = put(end, proof->signature, BUS_SIGNATURE_SIZE);
	for (unsigned i = 0; i < proof->login_count; i++) {
		const struct bus_login *login = &proof->logins[i];
		ASSERT((size_t)(end - at) + login_size(login) <= BUS_PROOF_MAX);
		end[0] = login->is_hash ? LOGIN_HASH : LOGIN_PASSWORD;
		store_be16(end + 1, (uint16_t)login->user.len);
		store_be16(end + 3, (uint16_t)login->secret.len);
		end = put(end + LOGIN_HEAD_SIZE, login->user.at, login->user.len);
		end = put(end, login->secret.at, login->secret.len);
	}
	return (size_t)(end - at);
}

static bool
take_login(struct span *rest, struct bus_login *out)
{
	if (rest->len < LOGIN_HEAD_SIZE)
		return false;
	const uint8_t *head = take(rest, LOGIN_HEAD_SIZE).at;
	size_t user_len = load_be16(head + 1), secret_len = load_be16(head + 3);
	if (head[0] > LOGIN_HASH || user_len + secret_len > rest->len)
		return false;
	out->is_hash = head[0] == LOGIN_HASH;
	out->user = take(rest, user_len);
	out->secret = take(rest, secret_len);
	return true;
}

bool
bus_proof_decode(struct span payload, struct bus_proof *out)
{
	struct bus_login login;
	if (payload.len < PROOF_HEAD_SIZE)
		return false;
	take_into(&payload, out->key.bytes, BUS_KEY_SIZE);
	take_into(&payload, out->signature, BUS_SIGNATURE_SIZE);
	out->login_count = 0;
	while (payload.len > 0)
		if (!take_login(&payload, &login) || !bus_proof_add(out, login))
			return false;
	return true;
}
