/* tests/unit/app/node/cluster/test_publish.c - the view as words of the slot table, and
 * when data lcores must be quiesced. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/config/config.h"
#include "app/db/store/slot_table.h"
#include "app/node/cluster/publish.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "tests/unit/runner.h"

#define NODES 16
#define SLOT  100

static struct slot_table *table;
static struct cluster *view;
static struct config config;
static struct published published;
static uint32_t other;
static uint32_t mode_at_word, primary_at_word; /* when the word of SLOT was last set */

/* NOLINTBEGIN(*reserved-identifier,readability-identifier-naming): the linker's names */
bool __real_slot_table_set(struct slot_table *t, uint16_t slot, uint32_t word);
bool __wrap_slot_table_set(struct slot_table *t, uint16_t slot, uint32_t word);

bool
__wrap_slot_table_set(struct slot_table *t, uint16_t slot, uint32_t word)
{
	if (slot == SLOT) {
		mode_at_word = slot_table_mode(t);
		primary_at_word = t->primary;
	}
	return __real_slot_table_set(t, slot, word);
}
/* NOLINTEND(*reserved-identifier,readability-identifier-naming) */

static void
fresh(void)
{
	struct cluster_config settings = {.node_timeout_ms = 1000, .port = 6379, .ip = "10.0.0.1"};
	size_t size = (cluster_size(NODES) + 63) / 64 * 64;
	size_t table_size = (slot_table_size() + 63) / 64 * 64;
	view = cluster_format(aligned_alloc(64, size), NODES, &settings, 1, 1000);
	table = slot_table_format(aligned_alloc(64, table_size), table_size);
	ck_assert_ptr_nonnull(table);
	published = (struct published){};
	struct node_id id;
	memset(id.bytes, 'a', sizeof(id.bytes));
	other = view_add(view, &id, NODE_PRIMARY);
	snprintf(view->nodes[other].ip, BUS_IP_LEN, "10.0.0.2");
	view->nodes[other].port = 7000;
	ck_assert(config_init(&config));
}

static void
done(void)
{
	config_free(&config);
	free(view);
	free(table);
}

static bool
publish(void)
{
	publish_endpoints(table, view, &config);
	return publish_slots(&published, table, view, &config);
}

static enum slot_state
state(void)
{
	return slot_word_state(slot_table_get(table, SLOT));
}

/* Ours, decided and on disk. */
static void
own(void)
{
	view_set_owner(view, SLOT, 0);
	slot_bitmap_set(&view->durable.slots, SLOT, true);
}

START_TEST(a_slot_is_local_only_when_that_is_on_disk)
{
	fresh();
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_UNOWNED);
	view_set_owner(view, SLOT, 0);
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_UNOWNED);
	own();
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_LOCAL);
	done();
}
END_TEST

START_TEST(a_slot_that_is_taken_away_asks_for_a_quiesce)
{
	fresh();
	own();
	publish();
	view_set_owner(view, SLOT, other);
	ck_assert(publish());
	ck_assert_uint_eq(slot_table_get(table, SLOT), slot_word(SLOT_REMOTE, other));
	ck_assert(!publish());
	done();
}
END_TEST

START_TEST(a_reader_of_a_new_word_sees_that_the_node_steps_down)
{
	const uint32_t roles = SLOT_MODE_STEPS_DOWN | SLOT_MODE_REPLICA;
	fresh();
	own();
	publish();
	ck_assert_uint_eq(mode_at_word & roles, 0);
	view_set_owner(view, SLOT, other);
	view->nodes[0].flags ^= NODE_PRIMARY | NODE_REPLICA;
	view->nodes[0].primary = other;
	publish();
	ck_assert_uint_eq(mode_at_word & roles, SLOT_MODE_STEPS_DOWN);
	ck_assert_uint_eq(primary_at_word, other);
	ck_assert_uint_eq(slot_table_mode(table) & roles, SLOT_MODE_REPLICA);
	done();
}
END_TEST

START_TEST(only_the_end_of_a_migration_asks_for_a_quiesce)
{
	fresh();
	own();
	publish();
	view_set_migrating(view, SLOT, other);
	ck_assert(!publish());
	ck_assert_uint_eq(slot_table_get(table, SLOT), slot_word(SLOT_MIGRATING, other));
	view_set_migrating(view, SLOT, NODE_NONE);
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_LOCAL);
	view_set_migrating(view, SLOT, other);
	publish();
	view_set_owner(view, SLOT, other);
	ck_assert(publish());
	done();
}
END_TEST

START_TEST(no_key_comes_into_a_slot_that_is_closed)
{
	fresh();
	own();
	publish();
	view->closing_slot = SLOT;
	view->closing_to = other;
	publish();
	ck_assert_uint_eq(slot_table_get(table, SLOT), slot_word(SLOT_MIGRATING, other));
	view->closing_to = NODE_NONE;
	publish();
	ck_assert_int_eq(state(), SLOT_LOCAL);
	done();
}
END_TEST

START_TEST(an_importing_slot_names_its_owner)
{
	fresh();
	view_set_owner(view, SLOT, other);
	view_set_importing(view, SLOT, other);
	ck_assert(!publish());
	ck_assert_uint_eq(slot_table_get(table, SLOT), slot_word(SLOT_IMPORTING, other));
	done();
}
END_TEST

START_TEST(a_slot_that_is_won_keeps_its_word_until_that_is_on_disk)
{
	for (int importing = 0; importing < 2; importing++) {
		fresh();
		view_set_owner(view, SLOT, other);
		view_set_importing(view, SLOT, importing ? other : NODE_NONE);
		publish();
		uint32_t before = slot_table_get(table, SLOT);
		ck_assert_int_eq(slot_word_state(before), importing ? SLOT_IMPORTING : SLOT_REMOTE);
		view_set_owner(view, SLOT, 0);
		view_set_importing(view, SLOT, NODE_NONE);
		for (int again = 0; again < 2; again++) {
			ck_assert(!publish());
			ck_assert_uint_eq(slot_table_get(table, SLOT), before);
		}
		own();
		ck_assert(!publish());
		ck_assert_int_eq(state(), SLOT_LOCAL);
		done();
	}
}
END_TEST

START_TEST(nobody_is_sent_to_the_dead_primary_whose_slot_is_won)
{
	fresh();
	view_set_owner(view, SLOT, other);
	publish();
	view->nodes[other].flags |= NODE_FAIL;
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_REMOTE);
	view_set_owner(view, SLOT, 0);
	ck_assert(!publish());
	ck_assert_int_eq(state(), SLOT_UNOWNED);
	done();
}
END_TEST

START_TEST(endpoints_follow_the_preferred_type)
{
	static const struct {
		enum endpoint_type type;
		const char *hostname, *expected;
	} cases[] = {
		{ENDPOINT_IP, "", "10.0.0.2:7000"},
		{ENDPOINT_HOSTNAME, "n.x", "n.x:7000"},
		{ENDPOINT_HOSTNAME, "", "?:7000"},
		{ENDPOINT_UNKNOWN, "n.x", ":7000"},
	};
	char text[SLOT_ENDPOINT_MAX];
	fresh();
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		view->config.preferred_endpoint = cases[i].type;
		snprintf(view->nodes[other].hostname, BUS_NAME_MAX, "%s", cases[i].hostname);
		publish();
		ck_assert(slot_table_endpoint(table, other, text));
		ck_assert_str_eq(text, cases[i].expected);
	}
	done();
}
END_TEST

START_TEST(a_directive_of_readers_is_seen_to_have_changed)
{
	static const char *const names[] = {"cluster-allow-reads-when-down",
					    "replica-serve-stale-data"};
	char error[160];
	fresh();
	publish();
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		ck_assert(publish_follows_config(table, &config));
		ck_assert_int_eq(config_set(&config, names[i], i == 0 ? "yes" : "no", true, error),
				 CONFIG_OK);
		ck_assert(!publish_follows_config(table, &config));
		publish();
	}
	ck_assert(slot_table_mode(table) & SLOT_MODE_READS_WHEN_DOWN);
	ck_assert(slot_table_mode(table) & SLOT_MODE_STALE_REFUSED);
	done();
}
END_TEST

START_TEST(a_cluster_that_stops_being_ok_asks_for_a_quiesce)
{
	fresh();
	view->health.ok = true;
	ck_assert(!publish());
	ck_assert(slot_table_mode(table) & SLOT_MODE_OK);
	view->health.ok = false;
	ck_assert(publish());
	ck_assert(!(slot_table_mode(table) & SLOT_MODE_OK));
	done();
}
END_TEST

START_TEST(a_word_never_names_a_node_without_an_endpoint)
{
	char text[SLOT_ENDPOINT_MAX];
	fresh();
	own();
	view_set_migrating(view, SLOT, other);
	publish_slots(&published, table, view, &config);
	ck_assert(slot_table_endpoint(table, other, text));
	ck_assert_str_eq(text, "10.0.0.2:7000");
	done();
}
END_TEST

/* Changes one thing that words depend on, for the first and the last slots. */
static void
change_something(struct prng *prng, uint32_t third)
{
	const uint32_t nodes[] = {other, third, NODE_NONE, 0};
	uint16_t slot = (uint16_t)((SLOT_COUNT - 3 + prng_below(prng, 6)) % SLOT_COUNT);
	uint32_t peer = nodes[prng_below(prng, 3)];
	bool is_primary = node_is_primary(&view->nodes[0]), coin = prng_below(prng, 2) != 0;
	switch (prng_below(prng, 10)) {
	case 0:
		view_set_owner(view, slot, nodes[prng_below(prng, is_primary ? 4 : 3)]);
		break;
	case 1:
		view_set_importing(view, slot, peer);
		break;
	case 2:
		view_set_migrating(view, slot, peer);
		break;
	case 3:
		slot_bitmap_set(&view->durable.slots, slot, coin);
		break;
	case 4:
		slot_bitmap_set(&view->in_flight.slots, slot, coin);
		break;
	case 5:
		view->in_flight_number = coin;
		break;
	case 6:
		view->durable.replica_of = coin ? view->nodes[other].id : (struct node_id){};
		break;
	case 7:
		view->closing_slot = slot;
		view->closing_to = peer;
		break;
	case 8:
		view->nodes[nodes[coin]].flags ^= NODE_FAIL;
		break;
	default:
		if (view->nodes[0].slot_count == 0)
			view_set_role(view, 0, coin, coin ? peer : NODE_NONE);
	}
}

/* The second table gets these words anew each time. */
START_TEST(the_due_words_are_all_that_change)
{
	struct prng prng;
	struct node_id id;
	prng_seed(&prng, 1);
	fresh();
	memset(id.bytes, 'b', sizeof(id.bytes));
	uint32_t third = view_add(view, &id, NODE_PRIMARY);
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *whole = slot_table_format(aligned_alloc(64, size), size);
	for (unsigned round = 0; round < 20000; round++) {
		change_something(&prng, third);
		if (prng_below(&prng, 2) == 0)
			continue;
		bool takes = publish();
		view->touched.bytes[0] = view->touched.bytes[SLOT_BITMAP_SIZE - 1] = UINT8_MAX;
		if (publish_slots(&(struct published){}, whole, view, &config) != takes ||
		    memcmp((void *)table->words, (void *)whole->words, sizeof(table->words)) != 0)
			ck_abort_msg("the tables differ in round %u", round);
	}
	free(whole);
	done();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"publish", a_slot_is_local_only_when_that_is_on_disk,
		a_slot_that_is_taken_away_asks_for_a_quiesce,
		a_reader_of_a_new_word_sees_that_the_node_steps_down,
		only_the_end_of_a_migration_asks_for_a_quiesce,
		no_key_comes_into_a_slot_that_is_closed, an_importing_slot_names_its_owner,
		a_slot_that_is_won_keeps_its_word_until_that_is_on_disk,
		nobody_is_sent_to_the_dead_primary_whose_slot_is_won,
		endpoints_follow_the_preferred_type, a_directive_of_readers_is_seen_to_have_changed,
		a_cluster_that_stops_being_ok_asks_for_a_quiesce,
		a_word_never_names_a_node_without_an_endpoint, the_due_words_are_all_that_change);
}
