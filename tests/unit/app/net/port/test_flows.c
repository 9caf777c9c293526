/* tests/unit/app/net/port/test_flows.c - the table of connections that the XDP program reads. */
#include "app/net/port/xdp/flows.h"

#include "tests/unit/runner.h"

static struct flows_bucket bucket;
static const struct flows flows = {{3, 5, 7, 11, 13}, 1, &bucket};

static bool
add(uint16_t port)
{
	return flows_add(&flows, &(struct flow){.remote_port = port, .local_port = 6379});
}

static void
drop(uint16_t port)
{
	flows_remove(&flows, &(struct flow){.remote_port = port, .local_port = 6379});
}

START_TEST(a_full_bucket_refuses_a_connection_until_one_of_its_own_ends)
{
	for (uint16_t port = 1; port <= FLOWS_BUCKET_SIZE; port++)
		ck_assert(add(port));
	ck_assert(!add(100));
	drop(100);
	ck_assert(!add(100));
	drop(7);
	ck_assert(add(100));
	ck_assert(!add(101));
}
END_TEST

int
main(void)
{
	return RUN_CASES("flows", a_full_bucket_refuses_a_connection_until_one_of_its_own_ends);
}
