/* tests/unit/app/net/tls/test_libraries.c - what the node does not leave to the TLS libraries. */
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <openssl/crypto.h>

#include "app/net/tls/cipher.h"
#include "app/net/tls/key_pool.h"
#include "app/net/tls/memory.h"
#include "tests/unit/runner.h"

unsigned imb_get_version(void);

/* This replaces the function of intel-ipsec-mb. No build has the header of 0.1.0. */
unsigned
imb_get_version(void)
{
	return 0x100;
}

START_TEST(another_version_of_ipsec_mb_is_not_used)
{
	ck_assert_int_eq(cipher_best_library(), CIPHER_EVP);
}
END_TEST

/* The kernel reads the freed block, which a sanitizer would not allow us. */
START_TEST(what_openssl_frees_is_wiped)
{
	static const char secret[] = "a traffic secret";
	char left[512];
	int fd = open("/proc/self/mem", O_RDONLY | O_CLOEXEC);
	char *block = OPENSSL_zalloc(sizeof(left));
	const off_t at = (off_t)(uintptr_t)block;
	ck_assert(fd >= 0 && block != NULL);
	memcpy(block + sizeof(left) / 2, secret, sizeof(secret));
	ck_assert_int_eq(pread(fd, left, sizeof(left), at), sizeof(left));
	ck_assert_ptr_nonnull(memmem(left, sizeof(left), secret, sizeof(secret)));
	OPENSSL_free(block);
	ck_assert_int_eq(pread(fd, left, sizeof(left), at), sizeof(left));
	ck_assert_ptr_null(memmem(left, sizeof(left), secret, sizeof(secret)));
	close(fd);
}
END_TEST

START_TEST(keys_do_not_overlap_and_are_wiped_and_their_pages_are_returned)
{
	enum { KEYS = 100, SIZE = 65536, KEYS_PER_PAGE = 31 };
	struct key_pool pool = {PTHREAD_MUTEX_INITIALIZER, SIZE};
	uint8_t *keys[KEYS];
	for (unsigned round = 0; round < 2; round++) {
		unsigned mapped = 0;
		for (int i = 0; i < KEYS; i++) {
			keys[i] = key_pool_take(&pool);
			ck_assert(keys[i] != NULL && (uintptr_t)keys[i] % CACHE_LINE == 0);
			ck_assert(keys[i][sizeof(void *)] == 0 && keys[i][SIZE - 1] == 0);
			memset(keys[i], i + 1, SIZE);
		}
		for (int i = 0; i < KEYS; i++) {
			ck_assert(keys[i][0] == i + 1 && keys[i][SIZE - 1] == i + 1);
			key_pool_give(&pool, keys[i]);
		}
		for (int i = 0; i < KEYS; i++)
			mapped += msync(keys[i] - (uintptr_t)keys[i] % SIZE, 1, MS_ASYNC) == 0;
		ck_assert(mapped > 0 && mapped <= KEYS_PER_PAGE);
	}
}
END_TEST

int
main(void)
{
	tls_memory_install();
	return RUN_CASES("tls_libraries", another_version_of_ipsec_mb_is_not_used,
			 what_openssl_frees_is_wiped,
			 keys_do_not_overlap_and_are_wiped_and_their_pages_are_returned);
}
