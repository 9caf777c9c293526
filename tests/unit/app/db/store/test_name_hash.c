/* tests/unit/app/db/store/test_name_hash.c - names that collide under XXH3's public secret do not
 * collide under ours, and the whole key enters the hash. */
#include "tests/unit/runner.h"

#include <string.h>

#include "app/db/store/name_hash.h"

static struct name_secret
secret_of(const uint8_t key[SIPHASH_KEY_SIZE])
{
	struct name_secret secret;
	name_secret_init(&secret, key);
	return secret;
}

/* XXH3 multiplies the first 8 bytes by the next 8, each XORed with its secret. A name that begins
 * with the secret makes the product 0, whatever follows. */
START_TEST(names_made_from_the_public_secret_do_not_collide)
{
	const struct name_secret secret = secret_of((const uint8_t *)"sixteen bytes ok");
	uint8_t first[32] = {0}, other[32];
	memcpy(first, XXH3_kSecret, 8);
	memcpy(other, first, sizeof(other));
	for (unsigned i = 1; i < 256; i++) {
		other[8] = (uint8_t)i;
		ck_assert(XXH3_64bits(first, 32) == XXH3_64bits(other, 32));
		ck_assert(name_hash(&secret, first, 32) != name_hash(&secret, other, 32));
	}
}
END_TEST

START_TEST(every_byte_of_the_key_changes_the_hash_at_every_length)
{
	const uint8_t key[SIPHASH_KEY_SIZE] = {0}, name[300] = {0};
	const struct name_secret secret = secret_of(key);
	for (unsigned i = 0; i < SIPHASH_KEY_SIZE; i++) {
		uint8_t changed[SIPHASH_KEY_SIZE] = {0};
		changed[i] = 1;
		const struct name_secret other = secret_of(changed);
		for (size_t len = 0; len <= sizeof(name); len++)
			ck_assert(name_hash(&secret, name, len) != name_hash(&other, name, len));
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("name_hash", names_made_from_the_public_secret_do_not_collide,
			 every_byte_of_the_key_changes_the_hash_at_every_length);
}
