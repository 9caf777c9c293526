/* tests/unit/app/db/exec/test_redirect.c - who is served, and where the others are sent; the
 * order of questions is Redis 7.0's. */
#include "app/db/exec/admit/redirect.h"

#include <stdlib.h>

#include "app/db/store/slot_table.h"
#include "proto/base/crc16.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define US    7
#define OTHER 9
#define OK    SLOT_MODE_OK

static struct session_fixture session_fixture;
static struct server_group group;
static struct slot_table *table;

/* Keys h, h1 ... of hash tag {h} are here; those of {g} are not. Tag {x} is another slot. */
static void
setup(void)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	table = slot_table_format(aligned_alloc(64, size), size);
	ck_assert_ptr_nonnull(table);
	group = (struct server_group){.count = 1, .slots = NULL};
	session_fixture_open(&session_fixture, &group, 0);
	session_fixture_line(&session_fixture, "SET {h} here");
	session_fixture_line(&session_fixture, "SET {h}1 here");
	ck_assert(slot_table_set_endpoint(table, OTHER, "10.0.0.9:6379"));
	group.slots = table;
	group.sharded = true;
}

static void
teardown(void)
{
	session_fixture_close(&session_fixture);
	free(table);
}

/* All slots have that state, but {x}'s, which is ours. */
static void
arrange(enum slot_state state, uint32_t mode, uint32_t flags)
{
	uint32_t node = state == SLOT_LOCAL ? US : state == SLOT_UNOWNED ? SLOT_NODE_NONE : OTHER;
	slot_table_set(table, slot_of("{h}"), slot_word(state, node));
	slot_table_set(table, slot_of("{x}"), slot_word(SLOT_LOCAL, US));
	bool has_primary = mode & (SLOT_MODE_REPLICA | SLOT_MODE_STEPS_DOWN);
	slot_table_set_mode(table, mode, has_primary ? OTHER : SLOT_NODE_NONE);
	session_fixture.session.flags = SESSION_AUTHENTICATED | flags;
}

static enum redirect
check(const char *words)
{
	session_fixture_identify(&session_fixture, words);
	session_fixture_writer(&session_fixture);
	redirect_read_conditions(session_fixture.server, &session_fixture.call);
	return redirect_check(session_fixture.server, &session_fixture.call,
			      &session_fixture.writer);
}

struct row {
	enum slot_state state;
	uint32_t mode, flags;
	const char *words;
	enum redirect expected;
};

static const char *
text_of(enum redirect redirect)
{
	static const char *const texts[REDIRECT_COUNT] = {
		[REDIRECT_NONE] = "",
		[REDIRECT_UNOWNED] = "-CLUSTERDOWN Hash slot not served\r\n",
		[REDIRECT_CROSS_SLOT] =
			"-CROSSSLOT Keys in request don't hash to the same slot\r\n",
		[REDIRECT_DOWN] = "-CLUSTERDOWN The cluster is down\r\n",
		[REDIRECT_DOWN_READS_ONLY] =
			"-CLUSTERDOWN The cluster is down and only accepts read commands\r\n",
		[REDIRECT_ASK] = "-ASK 11694 10.0.0.9:6379\r\n",
		[REDIRECT_TRY_AGAIN] =
			"-TRYAGAIN Multiple keys request during rehashing of slot\r\n",
		[REDIRECT_MOVED] = "-MOVED 11694 10.0.0.9:6379\r\n",
	};
	return texts[redirect];
}

static void
check_rows(const struct row *rows, size_t count)
{
	setup();
	ck_assert_uint_eq(slot_of("{h}"), 11694);
	for (size_t i = 0; i < count; i++) {
		const struct row *r = &rows[i];
		arrange(r->state, r->mode, r->flags);
		const _Atomic uint64_t *counter =
			&session_fixture.server->refusals.redirected[r->expected];
		uint64_t before = *counter;
		enum redirect found = check(r->words);
		ck_assert_uint_eq(*counter - before, r->expected != REDIRECT_NONE);
		ck_assert_msg(found == r->expected, "row %zu '%s': %d", i, r->words, (int)found);
		ck_assert_str_eq(session_fixture_reply(&session_fixture), text_of(found));
	}
	teardown();
}

#define ROWS(rows) check_rows(rows, sizeof(rows) / sizeof((rows)[0]))

START_TEST(a_slot_that_is_ours_is_served)
{
	static const struct row rows[] = {
		{SLOT_LOCAL, OK, 0, "GET {h}", REDIRECT_NONE},
		{SLOT_LOCAL, OK, 0, "SET {h}gone v", REDIRECT_NONE},
		{SLOT_LOCAL, OK, 0, "MGET {h} {h}gone", REDIRECT_NONE},
		{SLOT_LOCAL, OK, SESSION_ASKING, "GET {h}", REDIRECT_NONE},
		{SLOT_LOCAL, OK, 0, "MSET {h} {x} {h}1 {x}",
		 /* Values are no keys. */
		 REDIRECT_NONE},
	};
	ROWS(rows);
}
END_TEST

START_TEST(questions_come_in_redis_order)
{
	static const struct row rows[] = {
		/* unowned before cross slot before down */
		{SLOT_UNOWNED, OK, 0, "GET {h}", REDIRECT_UNOWNED},
		{SLOT_UNOWNED, 0, 0, "GET {h}", REDIRECT_UNOWNED},
		{SLOT_UNOWNED, OK, 0, "MGET {h} {x}", REDIRECT_UNOWNED},
		{SLOT_LOCAL, 0, 0, "MGET {h} {x}", REDIRECT_CROSS_SLOT},
		{SLOT_LOCAL, OK, 0, "MSET {h} 1 {x} 2", REDIRECT_CROSS_SLOT},
		{SLOT_REMOTE, OK, 0, "DEL {h} {h}1 {x}", REDIRECT_CROSS_SLOT},
		{SLOT_REMOTE, 0, 0, "DEL {h} {x}", REDIRECT_CROSS_SLOT},
		/* down before open slots before owner */
		{SLOT_LOCAL, 0, 0, "GET {h}", REDIRECT_DOWN},
		{SLOT_MIGRATING, 0, 0, "GET {h}gone", REDIRECT_DOWN},
		{SLOT_IMPORTING, 0, SESSION_ASKING, "MGET {h} {h}gone", REDIRECT_DOWN},
		{SLOT_REMOTE, 0, 0, "GET {h}", REDIRECT_DOWN},
	};
	ROWS(rows);
}
END_TEST

START_TEST(reads_when_down_are_allowed_by_configuration)
{
	static const struct row rows[] = {
		{SLOT_LOCAL, SLOT_MODE_READS_WHEN_DOWN, 0, "GET {h}", REDIRECT_NONE},
		{SLOT_LOCAL, SLOT_MODE_READS_WHEN_DOWN, 0, "SET {h} v", REDIRECT_DOWN_READS_ONLY},
		{SLOT_REMOTE, SLOT_MODE_READS_WHEN_DOWN, 0, "GET {h}", REDIRECT_MOVED},
		{SLOT_REMOTE, SLOT_MODE_READS_WHEN_DOWN, 0, "DEL {h}", REDIRECT_DOWN_READS_ONLY},
		{SLOT_LOCAL, OK | SLOT_MODE_READS_WHEN_DOWN, 0, "SET {h} v", REDIRECT_NONE},
	};
	ROWS(rows);
}
END_TEST

/* Redis 7.0, getNodeByQuery(): cluster-allow-pubsubshard-when-down decides, which is yes, and
 * not the directive about reads. */
START_TEST(shard_channels_when_down_are_allowed_by_a_directive_of_their_own)
{
	static const struct row rows[] = {
		{SLOT_LOCAL, 0, 0, "SPUBLISH {h} m", REDIRECT_NONE},
		{SLOT_LOCAL, 0, 0, "SSUBSCRIBE {h}", REDIRECT_NONE},
		{SLOT_REMOTE, 0, 0, "SPUBLISH {h} m", REDIRECT_MOVED},
		{SLOT_UNOWNED, 0, 0, "SPUBLISH {h} m", REDIRECT_UNOWNED},
	};
	ROWS(rows);
	setup();
	session_fixture.server->config.cluster_allow_pubsubshard_when_down = false;
	arrange(SLOT_LOCAL, 0, 0);
	ck_assert_int_eq(check("SPUBLISH {h} m"), REDIRECT_DOWN);
	arrange(SLOT_LOCAL, SLOT_MODE_READS_WHEN_DOWN, 0);
	ck_assert_int_eq(check("SSUBSCRIBE {h}"), REDIRECT_DOWN);
	arrange(SLOT_LOCAL, OK, 0);
	ck_assert_int_eq(check("SPUBLISH {h} m"), REDIRECT_NONE);
	teardown();
}
END_TEST

START_TEST(a_migrating_slot_serves_the_keys_that_are_here)
{
	static const struct row rows[] = {
		{SLOT_MIGRATING, OK, 0, "GET {h}", REDIRECT_NONE},
		{SLOT_MIGRATING, OK, 0, "GET {h}gone", REDIRECT_ASK},
		{SLOT_MIGRATING, OK, 0, "SET {h}gone v", REDIRECT_ASK},
		{SLOT_MIGRATING, OK, 0, "MGET {h} {h}1", REDIRECT_NONE},
		{SLOT_MIGRATING, OK, 0, "MGET {h} {h}gone", REDIRECT_TRY_AGAIN},
		{SLOT_MIGRATING, OK, 0, "MSET {h}gone 1 {h} 2", REDIRECT_TRY_AGAIN},
		{SLOT_MIGRATING, OK, 0, "DEL {h}gone {h}away", REDIRECT_ASK},
	};
	ROWS(rows);
}
END_TEST

START_TEST(an_importing_slot_serves_who_was_asked_to_ask)
{
	static const struct row rows[] = {
		{SLOT_IMPORTING, OK, 0, "GET {h}", REDIRECT_MOVED},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "GET {h}", REDIRECT_NONE},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "GET {h}gone", REDIRECT_NONE},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "SET {h}gone v", REDIRECT_NONE},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "MGET {h} {h}1", REDIRECT_NONE},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "MGET {h} {h}gone", REDIRECT_TRY_AGAIN},
		{SLOT_IMPORTING, OK, SESSION_ASKING, "MGET {h} {x}", REDIRECT_CROSS_SLOT},
	};
	ROWS(rows);
}
END_TEST

START_TEST(a_readonly_client_reads_from_a_replica_of_the_owner)
{
	const uint32_t replica = OK | SLOT_MODE_REPLICA;
	const struct row rows[] = {
		{SLOT_REMOTE, OK, 0, "GET {h}", REDIRECT_MOVED},
		{SLOT_REMOTE, OK, SESSION_READONLY, "GET {h}", REDIRECT_MOVED},
		{SLOT_REMOTE, replica, 0, "GET {h}", REDIRECT_MOVED},
		{SLOT_REMOTE, replica, SESSION_READONLY, "GET {h}", REDIRECT_NONE},
		{SLOT_REMOTE, replica, SESSION_READONLY, "MGET {h} {h}gone", REDIRECT_NONE},
		{SLOT_REMOTE, replica, SESSION_READONLY, "SET {h} v", REDIRECT_MOVED},
		{SLOT_REMOTE, replica, SESSION_ASKING, "GET {h}", REDIRECT_MOVED},
	};
	ROWS(rows);
	setup();
	arrange(SLOT_REMOTE, replica, SESSION_READONLY);
	slot_table_set_mode(table, replica, OTHER + 1); /* our primary is not the slot's owner */
	ck_assert_int_eq(check("GET {h}"), REDIRECT_MOVED);
	teardown();
}
END_TEST

START_TEST(a_replica_without_a_copy_redirects_reads_but_serves_shard_channels)
{
	const uint32_t replica = OK | SLOT_MODE_REPLICA;
	setup();
	arrange(SLOT_REMOTE, replica, SESSION_READONLY);
	slot_table_change_mode(table, SLOT_MODE_FOLLOWS | SLOT_MODE_NO_COPY, 0);
	arrange(SLOT_REMOTE, replica,
		SESSION_READONLY); /* the control lcore leaves the bit alone */
	ck_assert_int_eq(check("GET {h}gone"), REDIRECT_MOVED);
	ck_assert_int_eq(check("SSUBSCRIBE {h}"), REDIRECT_NONE);
	slot_table_set(table, slot_of("{h}"), slot_word_open(OTHER, OTHER + 1));
	ck_assert_int_eq(check("GET {h}gone"), REDIRECT_MOVED); /* the key need not have moved */
	arrange(SLOT_REMOTE, replica | SLOT_MODE_STALE_REFUSED, SESSION_READONLY);
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(&session_fixture, "GET {h}"), "-MASTERDOWN"));
	arrange(SLOT_REMOTE, replica, SESSION_READONLY);
	slot_table_change_mode(table, SLOT_MODE_LOADING, 0);
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(&session_fixture, "GET {h}"), "-LOADING"));
	teardown();
}
END_TEST

/* The view is ahead of the data lcores: a write would be in no replica's stream. Serving makes it
 * wait; what slips through is refused. */
START_TEST(nothing_is_written_while_the_data_lcores_still_follow)
{
	setup();
	arrange(SLOT_LOCAL, OK, 0);
	slot_table_change_mode(table, SLOT_MODE_FOLLOWS, 0);
	ck_assert(role_in(slot_table_mode(table)) == ROLE_PROMOTING);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "SET {h} v"),
			 "-READONLY You can't write against a read only replica.\r\n");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"), "$4\r\nhere\r\n");
	arrange(SLOT_LOCAL, OK, SESSION_PRIMARY);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "SET {h} stream"), "+OK\r\n");
	arrange(SLOT_LOCAL, OK, 0);
	slot_table_change_mode(table, 0, SLOT_MODE_FOLLOWS); /* they have met */
	ck_assert(role_in(slot_table_mode(table)) == ROLE_PRIMARY);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "SET {h} v"), "+OK\r\n");
	ck_assert(role_in(SLOT_MODE_FOLLOWS | SLOT_MODE_REPLICA) == ROLE_REPLICA);
	teardown();
}
END_TEST

START_TEST(asking_holds_for_one_command)
{
	setup();
	arrange(SLOT_IMPORTING, OK, 0);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "ASKING"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"), "$4\r\nhere\r\n");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"),
			 text_of(REDIRECT_MOVED));
	/* also when that command was refused, or has no key */
	session_fixture_line(&session_fixture, "ASKING");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "MGET {h} {h}gone"),
			 text_of(REDIRECT_TRY_AGAIN));
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"),
			 text_of(REDIRECT_MOVED));
	session_fixture_line(&session_fixture, "ASKING");
	session_fixture_line(&session_fixture, "PING");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"),
			 text_of(REDIRECT_MOVED));
	teardown();
}
END_TEST

START_TEST(a_replica_takes_writes_from_its_primary_alone)
{
	setup();
	arrange(SLOT_REMOTE, OK | SLOT_MODE_REPLICA, SESSION_PRIMARY);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "SET {h} v"), "+OK\r\n");
	session_fixture.session.flags = SESSION_AUTHENTICATED | SESSION_READONLY;
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"), "$1\r\nv\r\n");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "FLUSHALL"),
			 "-READONLY You can't write against a read only replica.\r\n");
	teardown();
}
END_TEST

#define INCR    "redis.call('INCR','{h}n')"
#define TRY     "redis.pcall('INCR','{h}n')"
#define TO_THEM "-MOVED 11694 10.0.0.9:6379\r\n"

/* scripting.h "Scripts at a replica" */
START_TEST(a_script_that_writes_at_a_replica_is_redirected_if_it_can_be_repeated)
{
	static const struct {
		const char *words, *reply;
	} rows[] = {
		{"EVAL return(redis.call('GET',KEYS[1])) 1 {h}", "$4\r\nhere"},
		{"EVAL " INCR " 1 {h}", TO_THEM},
		{"EVAL " INCR " 1 {h}", TO_THEM}, /* as a short script */
		{"EVAL redis.call('PFCOUNT','{h}p');" INCR " 1 {h}", TO_THEM},
		{"EVAL return(" TRY ") 1 {h}", TO_THEM},
		{"EVAL return(" TRY "+1) 1 {h}", TO_THEM},
		{"EVAL redis.call('FLUSHALL') 1 {h}", TO_THEM},
		{"EVAL " INCR " 0", TO_THEM},
		{"EVAL redis.call('FLUSHALL') 0", "-READONLY"},
		{"EVAL " TRY ";return(7) 1 {h}", ":7"},
		{"EVAL return{" TRY "} 1 {h}", "*1\r\n-READONLY"},
		{"EVAL error('mine') 1 {h}", "-ERR user_script:1: mine"},
		{"EVAL_RO " INCR " 1 {h}", "-ERR Write commands are not allowed"},
		{"EVAL redis.call('PUBLISH','c','m');" INCR " 1 {h}", "-READONLY"},
		{"EVAL redis.call('SPUBLISH','{h}','m');" INCR " 1 {h}", "-READONLY"},
		{"EVAL " TRY ";redis.call('PUBLISH','c','m');error() 1 {h}", "-ERR"},
		{"MULTI", "+OK"},
		{"EVAL " INCR " 1 {h}", "+QUEUED"},
		{"EXEC", "*1\r\n-READONLY"},
		{"CONFIG SET replica-read-only no", "+OK"},
		{"EVAL " INCR " 1 {h}", TO_THEM},
		{"EVAL redis.call('FLUSHALL');" INCR " 1 {h}",
		 "-ERR Script attempted to access a non"},
	};
	setup();
	arrange(SLOT_REMOTE, OK | SLOT_MODE_REPLICA | SLOT_MODE_READS_WHEN_DOWN, SESSION_READONLY);
	slot_table_change_mode(table, 0, SLOT_MODE_OK);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "EVAL " INCR " 1 {h}"),
			 text_of(REDIRECT_DOWN_READS_ONLY));
	slot_table_change_mode(table, SLOT_MODE_OK, 0);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const char *reply = session_fixture_line(&session_fixture, rows[i].words);
		ck_assert_msg(strncmp(reply, rows[i].reply, strlen(rows[i].reply)) == 0, "%s: %s",
			      rows[i].words, reply);
	}
	teardown();
}
END_TEST

/* As by redis-server 7.0: a redirection before all, then READONLY, MASTERDOWN, LOADING. */
START_TEST(a_replica_gives_the_first_reason_of_several)
{
#define MOVED    "-MOVED 11694 10.0.0.9:6379\r\n"
#define READONLY "-READONLY You can't write against a read only replica.\r\n"
#define MASTERDOWN                                                                                 \
	"-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.\r\n"
#define LOADING "-LOADING Redis is loading the dataset in memory\r\n"
	const uint32_t replica = OK | SLOT_MODE_REPLICA, stale = replica | SLOT_MODE_STALE_REFUSED;
	const uint32_t loading = SLOT_MODE_LOADING, up = SLOT_MODE_LINK_UP;
	const struct {
		uint32_t mode, flags;
		const char *words, *reply;
	} rows[] = {
		{replica | loading, 0, "SET {h} v", MOVED},
		{replica | loading, 0, "GET {h}", MOVED},
		{replica | loading, SESSION_READONLY, "SET {h} v", MOVED},
		{replica | loading, SESSION_READONLY, "GET {h}", LOADING},
		{replica | loading, 0, "FLUSHALL", READONLY},
		{replica | loading, 0, "DBSIZE", LOADING},
		{replica | loading, 0, "ECHO up", "$2\r\nup\r\n"},
		{stale | loading, 0, "SET {h} v", MOVED},
		{stale | loading, SESSION_READONLY, "GET {h}", MASTERDOWN},
		{stale | loading, 0, "FLUSHALL", READONLY},
		{stale | loading, 0, "DBSIZE", MASTERDOWN},
		{stale, SESSION_READONLY, "GET {h}", MASTERDOWN},
		{stale | up, SESSION_READONLY, "GET {h}", "$4\r\nhere\r\n"},
		{stale & ~OK, SESSION_READONLY, "GET {h}", "-CLUSTERDOWN The cluster is down\r\n"},
		{stale & ~OK, 0, "DBSIZE", MASTERDOWN},
		{replica | loading, 0, "CONFIG GET nosuch", "*0\r\n"},
		{stale, 0, "SLOWLOG LEN", ":0\r\n"},
		{stale | loading, 0, "CLIENT GETNAME", "$-1\r\n"},
		{replica | loading, 0, "MEMORY STATS", LOADING},
		{stale | loading, 0, "CLIENT MAINT_NOTIFICATIONS on",
		 "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.\r\n"},
		{stale | loading, 0, "GET", "-ERR wrong number of arguments for 'get' command\r\n"},
	};
	setup();
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		slot_table_change_mode(table, 0, UINT32_MAX);
		arrange(SLOT_REMOTE, rows[i].mode, rows[i].flags);
		slot_table_change_mode(table, rows[i].mode & (loading | up), 0);
		ck_assert_msg(strcmp(session_fixture_line(&session_fixture, rows[i].words),
				     rows[i].reply) == 0,
			      "row %zu '%s': %s", i, rows[i].words,
			      session_fixture_reply(&session_fixture));
	}
	session_fixture.session.flags = 0; /* but who is nobody hears that */
	ck_assert_str_eq(session_fixture_line(&session_fixture, "GET {h}"),
			 "-NOAUTH Authentication required.\r\n");
	teardown();
}
END_TEST

START_TEST(a_node_without_an_address_is_named_by_slot_only)
{
	setup();
	arrange(SLOT_REMOTE, OK, 0);
	slot_table_set(table, slot_of("{h}"), slot_word(SLOT_REMOTE, OTHER + 1));
	ck_assert_int_eq(check("GET {h}"), REDIRECT_MOVED);
	ck_assert_str_eq(session_fixture_reply(&session_fixture), "-MOVED 11694 \r\n");
	teardown();
}
END_TEST

static bool
all_are_told(void)
{
	redirect_begin_sweep(session_fixture.server);
	return redirect_has_told_all(session_fixture.server);
}

START_TEST(a_client_of_our_slots_is_awaited_until_it_gets_moved)
{
	setup();
	arrange(SLOT_MIGRATING, OK, 0);
	ck_assert(all_are_told());
	ck_assert_int_eq(check("GET {h}gone"), REDIRECT_ASK);
	ck_assert(!all_are_told());
	slot_table_set(table, slot_of("{h}"), slot_word(SLOT_REMOTE, OTHER));
	ck_assert_int_eq(check("GET {h}"), REDIRECT_MOVED);
	ck_assert(all_are_told());
	ck_assert_int_eq(check("GET {x}"), REDIRECT_NONE);
	ck_assert(!all_are_told());
	teardown();
}
END_TEST

START_TEST(a_node_that_has_handed_over_serves_no_old_value)
{
	setup();
	arrange(SLOT_REMOTE, OK | SLOT_MODE_REPLICA, SESSION_READONLY);
	ck_assert_int_eq(check("GET {h}"), REDIRECT_NONE);
	slot_table_change_mode(table, SLOT_MODE_FOLLOWS, 0);
	stops_set(&group, STOP_HANDOVER, true);
	ck_assert_int_eq(check("GET {h}"), REDIRECT_MOVED);
	teardown();
}
END_TEST

START_TEST(a_winner_serves_readers_of_a_migrating_slot_before_its_save)
{
	setup();
	arrange(SLOT_REMOTE, OK, SESSION_READONLY);
	slot_table_set(table, slot_of("{h}"), slot_word_open(OTHER, OTHER + 1));
	slot_table_set_mode(table, OK, OTHER);
	ck_assert_int_eq(check("GET {h}"), REDIRECT_NONE);
	ck_assert_int_eq(check("GET {h}moved"), REDIRECT_ASK);
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("redirect", a_slot_that_is_ours_is_served, questions_come_in_redis_order,
			 reads_when_down_are_allowed_by_configuration,
			 shard_channels_when_down_are_allowed_by_a_directive_of_their_own,
			 a_migrating_slot_serves_the_keys_that_are_here,
			 an_importing_slot_serves_who_was_asked_to_ask,
			 a_readonly_client_reads_from_a_replica_of_the_owner,
			 a_replica_without_a_copy_redirects_reads_but_serves_shard_channels,
			 a_winner_serves_readers_of_a_migrating_slot_before_its_save,
			 nothing_is_written_while_the_data_lcores_still_follow,
			 asking_holds_for_one_command,
			 a_client_of_our_slots_is_awaited_until_it_gets_moved,
			 a_node_that_has_handed_over_serves_no_old_value,
			 a_replica_takes_writes_from_its_primary_alone,
			 a_script_that_writes_at_a_replica_is_redirected_if_it_can_be_repeated,
			 a_replica_gives_the_first_reason_of_several,
			 a_node_without_an_address_is_named_by_slot_only);
}
