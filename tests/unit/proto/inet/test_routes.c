/* tests/unit/proto/inet/test_routes.c - the cache of the kernel's routes, and the feed that brings
 * neighbours to a stack. */
#include "proto/inet/routes.h"

#include "proto/inet/neighbour_feed.h"
#include "tests/unit/runner.h"

#define SECRET 0x9e3779b97f4a7c15u

static struct flow
client(uint32_t number, uint16_t port)
{
	return routes_key((struct flow){address_from_ipv4(0x0b000000 + number), port, 6379});
}

START_TEST(the_connections_of_a_client_share_an_entry)
{
	static struct routes routes = {.secret = SECRET};
	const struct flow first = client(1, 40000), second = client(1, 40001);
	const struct flow other_port = routes_key((struct flow){first.remote, 40000, 6380});
	struct route route = {address_from_ipv4(0x0a000001), 1500}, found;
	ck_assert(!routes_find(&routes, &first, &found));
	routes_put(&routes, &first, &route);
	ck_assert(routes_find(&routes, &second, &found));
	ck_assert(address_equal(found.hop, route.hop) && found.mtu == 1500);
	ck_assert(!routes_find(&routes, &other_port, &found));
}
END_TEST

START_TEST(only_a_changed_route_raises_the_generation)
{
	static struct routes routes = {.secret = SECRET};
	const struct flow key = client(1, 0);
	struct route route = {address_from_ipv4(0x0a000001), 1500}, found;
	routes_put(&routes, &key, &route);
	routes_put(&routes, &key, &route);
	ck_assert_uint_eq(routes.generation, 0);
	route.mtu = 1400;
	routes_put(&routes, &key, &route);
	ck_assert_uint_eq(routes.generation, 1);
	ck_assert(routes_find(&routes, &key, &found) && found.mtu == 1400);
}
END_TEST

START_TEST(a_flood_pushes_out_entries_but_never_mixes_them)
{
	static struct routes routes = {.secret = SECRET};
	struct route found;
	struct flow key;
	for (uint32_t i = 0; i < 20 * ROUTES_MAX; i++) {
		key = client(i, 0);
		routes_put(&routes, &key, &(struct route){key.remote, 1500});
		ck_assert(routes_find(&routes, &key, &found));
	}
	for (uint32_t i = 0; i < ROUTES_MAX; i++) {
		ck_assert(routes_key_at(&routes, i, &key) && routes_find(&routes, &key, &found));
		ck_assert(address_equal(found.hop, key.remote));
	}
}
END_TEST

START_TEST(a_reader_does_not_wait_for_the_writer)
{
	static struct routes routes = {.secret = SECRET};
	const struct flow key = client(1, 0);
	struct route route = {key.remote, 1500};
	routes_put(&routes, &key, &route);
	for (uint32_t i = 0; i < ROUTES_MAX; i++)
		routes.at[i].version++;
	ck_assert(!routes_find(&routes, &key, &route));
}
END_TEST

START_TEST(a_feed_overwrites_nothing_that_was_not_taken)
{
	static struct neighbour_feed feed;
	struct feed_item item;
	feed.answers.written = feed.answers.read = UINT32_MAX - 3;
	for (uint32_t i = 0; i <= FEED_QUEUE_MAX; i++) {
		item = (struct feed_item){.address = address_from_ipv4(i)};
		ck_assert_int_eq(feed_put(&feed.answers, &item), i < FEED_QUEUE_MAX);
	}
	for (uint32_t i = 0; i < FEED_QUEUE_MAX; i++)
		ck_assert(feed_take(&feed.answers, &item) && address_to_ipv4(item.address) == i);
	ck_assert(!feed_take(&feed.answers, &item));
}
END_TEST

int
main(void)
{
	return RUN_CASES("routes", the_connections_of_a_client_share_an_entry,
			 only_a_changed_route_raises_the_generation,
			 a_flood_pushes_out_entries_but_never_mixes_them,
			 a_reader_does_not_wait_for_the_writer,
			 a_feed_overwrites_nothing_that_was_not_taken);
}
