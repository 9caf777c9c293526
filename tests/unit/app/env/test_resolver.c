/* tests/unit/app/env/test_resolver.c - the resolver over a getaddrinfo() that the test plays. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/env/resolver.h"
#include "tests/unit/runner.h"

#define POLLS_MAX 10000

static _Atomic uint32_t db_address = 0x0a000001;
static atomic_bool slow_answers;

/* The linker prefers these two to the C library's. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
	    struct addrinfo **found)
{
	(void)service, (void)hints;
	while (strcmp(name, "slow") == 0 && !slow_answers)
		usleep(RESOLVER_POLL_US);
	if (strcmp(name, "db") != 0)
		return EAI_NONAME;
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(db_address)};
	*found = calloc(1, sizeof(**found) + sizeof(in));
	(*found)->ai_addr = memcpy(*found + 1, &in, sizeof(in));
	return 0;
}

void
freeaddrinfo(struct addrinfo *found)
{
	free(found);
}

static enum resolve_result
resolve(struct span host, uint32_t *address)
{
	enum resolve_result result = resolver_lookup(host, address);
	for (unsigned i = 0; i < POLLS_MAX && result == RESOLVE_PENDING; i++) {
		usleep(RESOLVER_POLL_US);
		result = resolver_lookup(host, address);
	}
	return result;
}

START_TEST(addresses_need_no_thread)
{
	uint32_t address = 0;
	ck_assert_int_eq(resolver_lookup(SPAN("192.0.2.1"), &address), RESOLVE_DONE);
	ck_assert_uint_eq(address, 0xc0000201);
}
END_TEST

START_TEST(names_are_resolved_anew_and_beside_a_slow_one)
{
	uint8_t too_long[RESOLVER_NAME_MAX];
	uint32_t address = 0;
	memset(too_long, 'a', sizeof(too_long));
	ck_assert_int_eq(resolver_start(), 0);
	for (unsigned i = 0; i < 10; i++, usleep(RESOLVER_POLL_US))
		ck_assert_int_eq(resolver_lookup(SPAN("slow"), &address), RESOLVE_PENDING);
	ck_assert_int_eq(resolve(SPAN("db"), &address), RESOLVE_DONE);
	ck_assert_uint_eq(address, 0x0a000001);
	ck_assert_int_eq(resolve(SPAN("d"), &address), RESOLVE_FAILED);
	ck_assert_int_eq(resolve(SPAN("db\0x"), &address), RESOLVE_FAILED);
	ck_assert_int_eq(resolve(SPAN(""), &address), RESOLVE_FAILED);
	ck_assert_int_eq(resolve((struct span){too_long, sizeof(too_long)}, &address),
			 RESOLVE_FAILED);
	slow_answers = true;
	ck_assert_int_eq(resolve(SPAN("slow"), &address), RESOLVE_FAILED);
	db_address = 0x0a000002;
	usleep((RESOLVER_FRESH_MS + 10) * 1000);
	ck_assert_int_eq(resolve(SPAN("db"), &address), RESOLVE_DONE);
	ck_assert_uint_eq(address, 0x0a000002);
}
END_TEST

int
main(void)
{
	return RUN_CASES("resolver", addresses_need_no_thread,
			 names_are_resolved_anew_and_beside_a_slow_one);
}
