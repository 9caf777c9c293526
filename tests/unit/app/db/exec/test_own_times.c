/* tests/unit/app/db/exec/test_own_times.c - clients may write at a replica: keys to which they give
 * a time go when it is over. Those of its primary stay until that says so. */
#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS 3
#define TICK_US 100000

static struct server_fixture *
open_replica(void)
{
	struct server_fixture *d = server_fixture_open(MEMBERS);
	atomic_store(&d->group.mode, SLOT_MODE_REPLICA | SLOT_MODE_FOLLOWS | SLOT_MODE_LINK_UP);
	for (unsigned i = 0; i < MEMBERS; i++) {
		d->group.servers[i]->config.replica_read_only = false;
		keyspace_keep_expired(d->group.servers[i]->keys, true);
	}
	return d;
}

/* Returns how many keys there are so many milliseconds later. */
static uint64_t
pass(struct server_fixture *d, uint64_t ms)
{
	for (uint64_t end_ms = d->unix_ms + ms; d->unix_ms < end_ms;) {
		d->unix_ms += TICK_US / 1000;
		d->now_us += TICK_US;
		for (unsigned i = 0; i < MEMBERS; i++) {
			server_set_time(d->group.servers[i], d->unix_ms, d->now_us);
			server_tick(d->group.servers[i], 1000);
		}
	}
	return keyspace_count(d->group.servers[0]->keys);
}

START_TEST(a_replica_deletes_what_its_own_clients_gave_a_time)
{
	struct server_fixture *d = open_replica();
	char words[64];
	for (unsigned i = 0; i < 200; i++) {
		snprintf(words, sizeof(words), "SET own:%u v PX %u", i, 1000 + i);
		ck_assert_str_eq(say(d, words), "+OK\r\n");
	}
	d->session.flags |= SESSION_PRIMARY;
	ck_assert_str_eq(say(d, "SET primary v PX 1000"), "+OK\r\n");
	d->session.flags &= ~(uint32_t)SESSION_PRIMARY;
	ck_assert_uint_eq(pass(d, 900), 201);
	ck_assert_uint_eq(pass(d, 1000), 1);
	ck_assert_str_eq(say(d, "GET primary"), "$-1\r\n");
	for (unsigned i = 0; i < MEMBERS; i++)
		ck_assert_ptr_null(d->group.servers[i]->own_times);
	server_fixture_close(d);
}
END_TEST

START_TEST(the_last_time_that_a_key_got_counts)
{
	struct server_fixture *d = open_replica();
	say(d, "SET longer v PX 1000");
	say(d, "PEXPIRE longer 3000");
	say(d, "SET lasts v PX 1000");
	say(d, "PERSIST lasts");
	say(d, "RPUSH shorter v");
	say(d, "PEXPIRE shorter 3000");
	say(d, "PEXPIRE shorter 1000");
	ck_assert_uint_eq(pass(d, 2000), 2);
	ck_assert_str_eq(say(d, "EXISTS longer"), ":1\r\n");
	ck_assert_uint_eq(pass(d, 2000), 1);
	ck_assert_str_eq(say(d, "EXISTS lasts"), ":1\r\n");
	server_fixture_close(d);
}
END_TEST

/* Names of keys that are gone must be forgotten as quickly. */
START_TEST(a_replica_is_behind_until_all_expired_keys_are_deleted)
{
	struct server_fixture *d = open_replica();
	char words[64];
	for (unsigned i = 0; i < 40000; i++) {
		snprintf(words, sizeof(words), "SET own:%u v PX %u", i, i < 20000 ? 10 : 20);
		say(d, words);
		snprintf(words, sizeof(words), "DEL own:%u", i);
		if (i < 20000)
			say(d, words);
	}
	for (unsigned i = 0; i < MEMBERS; i++) {
		struct server *server = d->group.servers[i];
		server_set_time(server, d->unix_ms + TICK_US / 1000, d->now_us + TICK_US);
		do {
			turn_begin(server, 0);
			server_tick(server, 0);
			turn_end(server);
			server_set_time(server, server->unix_ms + 1, server->now_us + 1000);
		} while (server_is_behind(server));
		ck_assert_ptr_null(server->own_times);
		ck_assert_uint_le(server->turn.most_units, TURN_UNITS);
	}
	ck_assert_uint_eq(keyspace_count(d->group.servers[0]->keys), 0);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_key_keeps_its_time_when_the_primary_changes_or_swaps_it)
{
	struct server_fixture *d = open_replica();
	say(d, "SET changed v PX 1000");
	say(d, "SET replaced v PX 1000");
	say(d, "SET swapped v PX 30000");
	d->session.flags |= SESSION_PRIMARY;
	say(d, "APPEND changed v");
	say(d, "SET replaced v");
	ck_assert_uint_eq(pass(d, 500), 3);
	ck_assert_uint_eq(pass(d, 1000), 2);
	ck_assert_str_eq(say(d, "SWAPDB 0 1"), "+OK\r\n");
	ck_assert_uint_eq(pass(d, 28000), 2);
	ck_assert_uint_eq(pass(d, 1000), 1);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_promotion_forgets_all_records)
{
	struct server_fixture *d = open_replica();
	struct key key;
	say(d, "SET k v EX 1000");
	keyspace_key(d->group.servers[0]->keys, SPAN("k"), &key);
	ck_assert(keyspace_has_listeners(d->group.servers[0]->keys, key.slot));
	atomic_store(&d->group.mode, 0);
	ck_assert_uint_eq(pass(d, 200), 1);
	ck_assert(!keyspace_has_listeners(d->group.servers[0]->keys, key.slot));
	for (unsigned i = 0; i < MEMBERS; i++)
		ck_assert_ptr_null(d->group.servers[i]->own_times);
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("own_times", a_replica_deletes_what_its_own_clients_gave_a_time,
			 the_last_time_that_a_key_got_counts,
			 a_key_keeps_its_time_when_the_primary_changes_or_swaps_it,
			 a_promotion_forgets_all_records,
			 a_replica_is_behind_until_all_expired_keys_are_deleted);
}
