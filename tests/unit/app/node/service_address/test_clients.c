/* tests/unit/app/node/service_address/test_clients.c - a client's way from a stack's table through
 * feeds and reports to the members' copies, and from there to the rounds of tickles. */
#include "tests/unit/runner.h"

#include <stdcountof.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/stack_internal.h"
#include "app/node/service_address/rounds.h"
#include "proto/base/prng.h"

constexpr unsigned LCORES_MAX = 3;
constexpr uint32_t PLACES = 11 * SERVICE_WORD_PLACES; /* of one lcore */
constexpr unsigned MEMBERS = 3;
constexpr uint64_t MS = 1000;

static struct {
	struct service_shared shared;
	struct stack stacks[LCORES_MAX];
	struct service_table tables[LCORES_MAX];
	struct service_entry entries[LCORES_MAX][PLACES];
	_Atomic uint64_t changed[LCORES_MAX][PLACES / SERVICE_WORD_PLACES];
	struct service_client expected[LCORES_MAX * PLACES]; /* by the places of reports */
	uint32_t count;
} holder;
static struct allocator allocator;
static struct client_tables tables;
static struct client_feed feeds[MEMBERS];
static struct client_copy copies[MEMBERS];
static struct service_report report; /* the last one that has arrived */

static void
wake(void *)
{
}

static void
start(unsigned lcores)
{
	memset(&holder, 0, sizeof(holder));
	holder.shared.wake = wake;
	holder.shared.table_size = PLACES;
	holder.shared.tables = holder.tables;
	for (unsigned i = 0; i < lcores; i++) {
		holder.tables[i].entries = holder.entries[i];
		holder.tables[i].changed = holder.changed[i];
		holder.stacks[i].config.service = &holder.shared;
		holder.stacks[i].config.self = 1 + i;
	}
	allocator_init_libc(&allocator);
	tables = (struct client_tables){&holder.shared, lcores, &allocator};
}

static void
finish(void)
{
	for (unsigned i = 0; i < MEMBERS; i++) {
		client_feed_close(&feeds[i], &tables);
		client_copy_free(&copies[i], &allocator);
	}
	ck_assert_uint_eq(allocator.used, 0);
}

static void *
alloc_nothing(struct allocator *, size_t)
{
	return nullptr;
}

static void *
resize_nothing(struct allocator *, void *, size_t, size_t)
{
	return nullptr;
}

/* Each number has another client, and 0 has none. */
static struct service_client
client_of(uint32_t number)
{
	struct service_client client = {address_from_ipv4(0x0a000000 + number),
					(uint16_t)number,
					(uint16_t)(6379 + number % 2),
					{{2, [5] = (uint8_t)number}}};
	if (number % 3 == 0)
		client.address.bytes[0] = 0xfd;
	return number != 0 ? client : (struct service_client){};
}

static bool
clients_equal(struct service_client a, struct service_client b)
{
	return address_equal(a.address, b.address) && a.port == b.port &&
	       a.local_port == b.local_port && memcmp(a.mac.bytes, b.mac.bytes, MAC_SIZE) == 0;
}

/* place is that in reports. */
static void
set(uint32_t place, uint32_t number)
{
	const struct service_client client = client_of(number);
	holder.count += (number != 0) - !address_is_none(holder.expected[place].address);
	holder.expected[place] = client;
	stack_set_service_client(&holder.stacks[place % tables.lcores], place / tables.lcores,
				 number != 0 ? &client : nullptr);
}

static void
link_anew(unsigned member)
{
	client_feed_close(&feeds[member], &tables);
	ck_assert(client_feed_open(&feeds[member], &tables, 1 + member));
}

static bool
collect(void)
{
	return client_feeds_collect(feeds, MEMBERS, &tables);
}

/* Sends one report through the codec. As the node does, it asks only a feed that lags. */
static bool
send_report(unsigned member)
{
	struct service_report sent = {.lacks_clients = true}; /* as an earlier one may leave it */
	struct service_status status;
	uint8_t payload[SERVICE_PAYLOAD_MAX];
	if (!feeds[member].lags || !client_feed_next(&feeds[member], &tables, &sent))
		return false;
	ck_assert_int_eq(service_decode(service_encode_report(&sent, payload), &status, &report),
			 SERVICE_REPORT);
	ck_assert(!report.lacks_clients);
	client_copy_apply(&copies[member], &report, &allocator);
	return true;
}

/* Sends what the member lacks, and compares its copy. Returns the number of reports. */
static unsigned
catch_up(unsigned member)
{
	const struct client_copy *copy = &copies[member];
	unsigned reports = 0;
	collect();
	while (send_report(member))
		ck_assert_uint_le(++reports, countof(holder.expected) / SERVICE_CHANGES_MAX + 1);
	ck_assert(!feeds[member].lags);
	for (uint32_t place = 0; place < countof(holder.expected); place++)
		ck_assert(clients_equal(place < copy->size ? copy->at[place] : client_of(0),
					holder.expected[place]));
	ck_assert_uint_eq(copy->count, holder.count);
	ck_assert_uint_eq(client_tables_count(&tables), holder.count);
	return reports;
}

/* ---- feeds and copies ---- */

START_TEST(a_new_link_voids_the_copy_even_if_there_are_no_clients)
{
	start(2);
	link_anew(0);
	ck_assert(catch_up(0) == 1 && report.is_first && report.count == 0);
	set(5, 1);
	ck_assert(catch_up(0) == 1 && !report.is_first && report.count == 1);
	client_feed_close(&feeds[0], &tables);
	set(5, 0);
	ck_assert(collect());
	link_anew(0);
	ck_assert(catch_up(0) == 1 && report.is_first && report.count == 0);
	finish();
}
END_TEST

START_TEST(only_changes_that_a_member_would_notice_are_sent)
{
	start(2);
	set(1, 1);
	link_anew(0);
	catch_up(0);
	ck_assert(!collect());
	set(2, 2);
	collect();
	set(2, 0);
	ck_assert_uint_eq(catch_up(0), 0);
	set(1, 0);
	set(1, 3);
	ck_assert(catch_up(0) == 1 && report.count == 1);
	set(1, 0);
	ck_assert(catch_up(0) == 1 && report.count == 1);
	set(1, 4);
	set(1, 0);
	ck_assert_uint_eq(catch_up(0), 0);
	finish();
}
END_TEST

START_TEST(a_table_takes_as_few_reports_as_possible)
{
	static const uint32_t counts[] = {1, 255, 256, 257, 512, LCORES_MAX * PLACES};
	for (size_t i = 0; i < countof(counts); i++) {
		start(LCORES_MAX);
		for (uint32_t place = 0; place < counts[i]; place++)
			set(place, 1 + place);
		link_anew(0);
		ck_assert_uint_eq(catch_up(0), (counts[i] + 255) / 256);
		finish();
	}
}
END_TEST

START_TEST(busy_places_do_not_starve_later_ones)
{
	start(1);
	link_anew(0);
	set(PLACES - 1, 1);
	for (uint32_t round = 0; round < 2; round++) {
		for (uint32_t place = 0; place < SERVICE_CHANGES_MAX; place++)
			set(place, 2 + round);
		collect();
		ck_assert(send_report(0) && report.count == SERVICE_CHANGES_MAX);
	}
	ck_assert(clients_equal(copies[0].at[PLACES - 1], client_of(1)));
	finish();
}
END_TEST

START_TEST(a_torn_client_does_not_spoil_its_report)
{
	struct service_client torn[] = {client_of(1), client_of(2)};
	torn[0].address.bytes[10] = 0;
	torn[1].mac.bytes[0] = 1;
	start(1);
	link_anew(0);
	set(2, 3);
	for (uint32_t place = 0; place < countof(torn); place++)
		stack_set_service_client(&holder.stacks[0], place, &torn[place]);
	collect();
	ck_assert(send_report(0) && copies[0].count == 1);
	set(0, 1);
	set(1, 2);
	catch_up(0);
	finish();
}
END_TEST

/* Bursts of changes fill several reports, and the members get theirs at different rates. */
static unsigned
run_seed(uint64_t seed)
{
	struct prng prng;
	uint32_t number = 0;
	unsigned full_reports = 0;
	prng_seed(&prng, seed);
	start(1 + (unsigned)(seed % LCORES_MAX));
	for (uint32_t step = 1; step <= 200; step++) {
		const unsigned member = (unsigned)prng_below(&prng, MEMBERS);
		const uint64_t what = prng_below(&prng, 16);
		const uint32_t reach = tables.lcores * PLACES * step / 200; /* the tables grow */
		for (uint64_t n = what == 0 ? 600 : what < 5 ? what : 0; n > 0; n--) {
			uint32_t place = (uint32_t)prng_below(&prng, reach);
			set(place, prng_below(&prng, 3) != 0 ? ++number : 0);
		}
		if (what == 5)
			link_anew(member);
		else if (what == 6 && member == 0)
			client_feed_close(&feeds[member], &tables);
		else if (what == 7 && feeds[member].link != 0)
			catch_up(member);
		else if (what == 8 || what == 9)
			collect();
		else if (what > 9 && send_report(member))
			full_reports += report.count == SERVICE_CHANGES_MAX;
	}
	for (unsigned member = 0; member < MEMBERS; member++) {
		if (feeds[member].link == 0)
			link_anew(member);
		catch_up(member);
	}
	finish();
	return full_reports;
}

START_TEST(after_any_changes_and_reports_each_copy_equals_the_tables)
{
	unsigned full_reports = 0;
	for (uint64_t seed = 0; seed < 60; seed++)
		full_reports += run_seed(seed);
	ck_assert_uint_gt(full_reports, 100);
}
END_TEST

START_TEST(without_memory_there_is_no_feed_and_a_copy_keeps_what_it_has)
{
	start(1);
	report = (struct service_report){.count = 1, .changes = {{0, client_of(1)}}};
	client_copy_apply(&copies[0], &report, &allocator);
	allocator.alloc = alloc_nothing;
	allocator.resize = resize_nothing;
	ck_assert(!client_feed_open(&feeds[0], &tables, 1) && feeds[0].link == 0);
	report = (struct service_report){
		.count = 2, .changes = {{1, client_of(2)}, {copies[0].size, client_of(3)}}};
	client_copy_apply(&copies[0], &report, &allocator);
	ck_assert_uint_eq(copies[0].count, 2);
	ck_assert(clients_equal(copies[0].at[0], client_of(1)));
	finish();
}
END_TEST

/* ---- rounds ---- */

static void
add_to_copy(unsigned member, uint32_t place, uint32_t number)
{
	report = (struct service_report){.count = 1, .changes = {{place, client_of(number)}}};
	client_copy_apply(&copies[member], &report, &allocator);
}

static void
expect_tickle(struct rounds *rounds, uint64_t now_us, uint32_t number)
{
	const struct service_client *client = rounds_next(rounds, now_us, &allocator);
	ck_assert(number != 0 ? client != nullptr && clients_equal(*client, client_of(number))
			      : client == nullptr);
}

START_TEST(each_client_of_each_copy_gets_four_tickles)
{
	static const uint64_t times_ms[] = {0, 600, 1800, 4200};
	constexpr uint64_t WIN_US = 5000 * MS;
	struct rounds rounds = {};
	start(1);
	add_to_copy(0, 7, 1);
	add_to_copy(0, 8, 9);
	add_to_copy(0, 8, 0);
	add_to_copy(0, 5000, 2);
	add_to_copy(2, 7, 3);
	rounds_begin(&rounds, copies, MEMBERS, WIN_US, &allocator);
	ck_assert(copies[0].at == nullptr && copies[2].count == 0);
	for (size_t i = 0; i < countof(times_ms); i++) {
		const uint64_t due_us = WIN_US + times_ms[i] * MS;
		ck_assert_uint_eq(rounds_next_at(&rounds), due_us);
		expect_tickle(&rounds, due_us - 1, 0);
		for (uint32_t number = 1; number <= 3; number++)
			expect_tickle(&rounds, due_us, number);
		expect_tickle(&rounds, due_us, 0);
	}
	/* The answers to the last round get their time. */
	const uint64_t end_us = rounds_next_at(&rounds);
	ck_assert(end_us >= WIN_US + 4800 * MS && end_us <= WIN_US + 10'000 * MS);
	expect_tickle(&rounds, end_us, 0);
	ck_assert_uint_eq(rounds_next_at(&rounds), UINT64_MAX);
	finish();
}
END_TEST

START_TEST(a_pause_counts_from_the_end_of_a_slow_round)
{
	struct rounds rounds = {};
	start(1);
	add_to_copy(0, 0, 1);
	add_to_copy(0, 1, 2);
	rounds_begin(&rounds, copies, MEMBERS, 0, &allocator);
	expect_tickle(&rounds, 0, 1);
	expect_tickle(&rounds, 2000 * MS, 2);
	ck_assert_uint_eq(rounds_next_at(&rounds), 2600 * MS);
	rounds_end(&rounds, &allocator);
	finish();
}
END_TEST

START_TEST(new_rounds_replace_earlier_ones)
{
	struct rounds rounds = {};
	start(1);
	for (uint32_t number = 1; number <= 2 * ROUNDS; number++) {
		add_to_copy(1, number, number);
		rounds_begin(&rounds, copies, MEMBERS, number * MS, &allocator);
		expect_tickle(&rounds, number * MS, number);
		ck_assert_uint_eq(rounds_next_at(&rounds), (number + 600) * MS);
	}
	rounds_begin(&rounds, copies, MEMBERS, 10 * MS, &allocator);
	ck_assert_uint_eq(rounds_next_at(&rounds), UINT64_MAX);
	finish();
}
END_TEST

START_TEST(without_memory_there_are_no_rounds)
{
	struct rounds rounds = {};
	start(1);
	add_to_copy(0, 0, 1);
	allocator.alloc = alloc_nothing;
	rounds_begin(&rounds, copies, MEMBERS, 0, &allocator);
	ck_assert_uint_eq(rounds_next_at(&rounds), UINT64_MAX);
	expect_tickle(&rounds, 0, 0);
	ck_assert_uint_eq(allocator.used, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("service_clients", a_new_link_voids_the_copy_even_if_there_are_no_clients,
			 only_changes_that_a_member_would_notice_are_sent,
			 a_table_takes_as_few_reports_as_possible,
			 busy_places_do_not_starve_later_ones,
			 a_torn_client_does_not_spoil_its_report,
			 after_any_changes_and_reports_each_copy_equals_the_tables,
			 without_memory_there_is_no_feed_and_a_copy_keeps_what_it_has,
			 each_client_of_each_copy_gets_four_tickles,
			 a_pause_counts_from_the_end_of_a_slow_round,
			 new_rounds_replace_earlier_ones, without_memory_there_are_no_rounds);
}
