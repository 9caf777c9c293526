/* tests/unit/app/sys/threads/test_resolver.c - the resolver over a getaddrinfo() that the test
 * plays. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/threads/resolver.h"
#include "tests/unit/runner.h"

#define POLLS_MAX 10000

static _Atomic uint32_t db_address = 0x0a000001;
static atomic_bool slow_answers;

/* The linker prefers these two to the C library's. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
	    struct addrinfo **found)
{
	(void)service;
	while (strcmp(name, "slow") == 0 && !slow_answers)
		usleep(RESOLVER_POLL_US);
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(db_address)};
	struct sockaddr_in6 in6 = {.sin6_family = AF_INET6};
	bool ipv4 = hints->ai_family == AF_INET;
	if (strcmp(name, "both") != 0 && strcmp(name, ipv4 ? "db" : "db6") != 0)
		return EAI_NONAME;
	inet_pton(AF_INET6, "2001:db8::6", &in6.sin6_addr);
	*found = calloc(1, sizeof(**found) + sizeof(in6));
	(*found)->ai_addr =
		ipv4 ? memcpy(*found + 1, &in, sizeof(in)) : memcpy(*found + 1, &in6, sizeof(in6));
	(*found)->ai_addrlen = ipv4 ? sizeof(in) : sizeof(in6);
	return 0;
}

void
freeaddrinfo(struct addrinfo *found)
{
	free(found);
}

static enum resolve_result
resolve(struct span host, struct address *address)
{
	enum resolve_result result = resolver_lookup(host, address);
	for (unsigned i = 0; i < POLLS_MAX && result == RESOLVE_PENDING; i++) {
		usleep(RESOLVER_POLL_US);
		result = resolver_lookup(host, address);
	}
	return result;
}

static void
start(bool ipv4, bool ipv6)
{
	struct networks networks = {0};
	if (ipv4)
		address_parse(SPAN("192.0.2.9"), &networks.of[ADDRESS_IPV4].own);
	if (ipv6)
		address_parse(SPAN("2001:db8::9"), &networks.of[ADDRESS_IPV6].own);
	ck_assert_int_eq(resolver_start(&networks), 0);
	usleep((RESOLVER_FRESH_MS + 100) *
	       1000); /* without fork, earlier cases have left answers */
}

/* expected NULL: the host has no address for this node. */
static void
expect(const char *host, const char *expected)
{
	struct address address;
	char text[ADDRESS_TEXT_MAX];
	ck_assert_int_eq(resolve(span_of(host), &address),
			 expected != NULL ? RESOLVE_DONE : RESOLVE_FAILED);
	if (expected != NULL)
		ck_assert_str_eq(address_text(address, text), expected);
}

START_TEST(an_ipv4_node_finds_no_ipv6_address)
{
	start(true, false);
	expect("both", "10.0.0.1");
	expect("db6", NULL);
	expect("2001:db8::1", NULL);
}
END_TEST

START_TEST(an_ipv6_node_finds_no_ipv4_address)
{
	start(false, true);
	expect("both", "2001:db8::6");
	expect("2001:DB8:0::1", "2001:db8::1");
	expect("db", NULL);
	expect("192.0.2.1", NULL);
}
END_TEST

START_TEST(a_node_with_both_families_prefers_ipv4)
{
	start(true, true);
	expect("both", "10.0.0.1");
	expect("db6", "2001:db8::6");
}
END_TEST

START_TEST(addresses_need_no_thread)
{
	struct address address;
	ck_assert_int_eq(resolver_lookup(SPAN("192.0.2.1"), &address), RESOLVE_DONE);
	ck_assert_uint_eq(address_to_ipv4(address), 0xc0000201);
}
END_TEST

START_TEST(names_are_resolved_anew_and_beside_a_slow_one)
{
	uint8_t too_long[RESOLVER_NAME_MAX];
	struct address address;
	memset(too_long, 'a', sizeof(too_long));
	start(true, false);
	for (unsigned i = 0; i < 10; i++, usleep(RESOLVER_POLL_US))
		ck_assert_int_eq(resolver_lookup(SPAN("slow"), &address), RESOLVE_PENDING);
	ck_assert_int_eq(resolve(SPAN("db"), &address), RESOLVE_DONE);
	ck_assert_uint_eq(address_to_ipv4(address), 0x0a000001);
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
	ck_assert_uint_eq(address_to_ipv4(address), 0x0a000002);
}
END_TEST

int
main(void)
{
	return RUN_CASES("resolver", addresses_need_no_thread, an_ipv4_node_finds_no_ipv6_address,
			 an_ipv6_node_finds_no_ipv4_address, a_node_with_both_families_prefers_ipv4,
			 names_are_resolved_anew_and_beside_a_slow_one);
}
