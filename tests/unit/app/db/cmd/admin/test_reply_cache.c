/* tests/unit/app/db/cmd/admin/test_reply_cache.c - replies of CLUSTER that were made
 * elsewhere: who answers, and with what. */
#include "app/db/cmd/admin/reply_cache.h"

#include <stdlib.h>

#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture session_fixture;
static struct server_group group;
static struct slot_table *table;
static struct reply_cache reply_cache;

static void
setup(void)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	table = slot_table_format(aligned_alloc(64, size), size);
	reply_cache = (struct reply_cache){.text = {NULL}};
	group = (struct server_group){.count = 1};
	session_fixture_open(&session_fixture, &group, 0);
	group.slots = table;
	group.sharded = true;
	group.reply_cache = &reply_cache;
}

static void
teardown(void)
{
	session_fixture_close(&session_fixture);
	free(table);
}

static struct cached_reply *
text_of(const char *second, const char *third)
{
	size_t len[2] = {strlen(second), strlen(third)};
	struct cached_reply *text = malloc(sizeof(*text) + len[0] + len[1]);
	ck_assert_ptr_nonnull(text);
	memcpy(text->len, len, sizeof(len));
	memcpy(text->bytes, second, len[0]);
	memcpy(text->bytes + len[0], third, len[1]);
	return text;
}

static uint8_t
route_of(const char *words)
{
	session_fixture_identify(&session_fixture, words);
	return session_fixture.call.route;
}

START_TEST(what_is_not_cached_is_asked_for_on_control)
{
	static const char *const words[] = {"CLUSTER SLOTS", "cluster shards", "CLUSTER NODES",
					    "CLUSTER INFO"};
	setup();
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		ck_assert_uint_eq(route_of(words[i]), ROUTE_CONTROL);
	teardown();
}
END_TEST

START_TEST(what_is_cached_is_copied_here_in_the_clients_protocol)
{
	setup();
	struct cached_reply *text = text_of("*2\r\n:7\r\n:8\r\n", "%1\r\n:7\r\n:8\r\n");
	ck_assert_ptr_null(reply_cache_put(&reply_cache, REPLY_CACHE_SHARDS, text));
	ck_assert_uint_eq(route_of("CLUSTER Shards"), ROUTE_HERE);
	ck_assert_uint_eq(route_of("CLUSTER SLOTS"), ROUTE_CONTROL);
	/* As redis-server 7.0.15. */
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER SHARDS x"),
			 "-ERR wrong number of arguments for 'cluster|shards' command\r\n");
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER SHARDS"),
			 "*2\r\n:7\r\n:8\r\n");
	session_fixture.session.protocol = 3;
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER SHARDS"),
			 "%1\r\n:7\r\n:8\r\n");
	free(text);
	teardown();
}
END_TEST

START_TEST(a_call_routed_here_runs_though_the_cached_reply_was_invalidated)
{
	setup();
	struct cached_reply *first = text_of(":1\r\n", ":1\r\n"),
			    *second = text_of(":2\r\n", ":2\r\n");
	reply_cache_put(&reply_cache, REPLY_CACHE_NODES, first);
	ck_assert_uint_eq(route_of("CLUSTER NODES"), ROUTE_HERE);
	reply_cache_invalidate(&reply_cache, REPLY_CACHE_NODES);
	ck_assert_uint_eq(route_of("CLUSTER NODES"), ROUTE_CONTROL);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER NODES"), ":1\r\n");
	ck_assert_ptr_eq(reply_cache_put(&reply_cache, REPLY_CACHE_NODES, second), first);
	ck_assert_uint_eq(route_of("CLUSTER NODES"), ROUTE_HERE);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER NODES"), ":2\r\n");
	free(first);
	free(second);
	teardown();
}
END_TEST

static bool
keep_reference(struct resp_writer *w, struct span bytes, void (*release)(void *, void *),
	       void *owner, void *object)
{
	ck_assert(release == cached_reply_release && owner == &reply_cache);
	ck_assert_ptr_eq(bytes.at, ((struct cached_reply *)object)->bytes);
	return !w->failed;
}

START_TEST(a_replaced_reply_is_unused_after_its_last_reader)
{
	static const struct resp_sink sink = {.by_reference = keep_reference};
	struct resp_writer w = {.sink = &sink, .protocol = 2};
	char bytes[RESP_RAW_REF_MIN + 1] = {0};
	setup();
	struct cached_reply *text = text_of(memset(bytes, 'x', RESP_RAW_REF_MIN), "");
	reply_cache_put(&reply_cache, REPLY_CACHE_SLOTS, text);
	cached_reply_write(text, &w);
	ck_assert_uint_eq(resp_position(&w), RESP_RAW_REF_MIN);
	w.failed = true; /* this reader keeps no reference */
	cached_reply_write(text, &w);
	cached_reply_release(&reply_cache, reply_cache_put(&reply_cache, REPLY_CACHE_SLOTS, NULL));
	ck_assert_ptr_null(reply_cache_take_unused(&reply_cache));
	cached_reply_release(&reply_cache, text);
	ck_assert_ptr_eq(reply_cache_take_unused(&reply_cache), text);
	ck_assert_ptr_null(text->next_unused);
	ck_assert_ptr_null(reply_cache_take_unused(&reply_cache));
	free(text);
	teardown();
}
END_TEST

START_TEST(without_cluster_mode_nothing_is_on_the_board)
{
	setup();
	group.slots = NULL;
	group.sharded = false;
	group.reply_cache = NULL;
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER SLOTS"),
			 "-ERR This instance has cluster support disabled\r\n");
	teardown();
}
END_TEST

START_TEST(what_is_wrong_with_a_question_about_keys_is_told_here_as_redis_words_it)
{
	static const struct {
		const char *words, *reply;
	} cases[] = {
		{"CLUSTER KEYSLOT",
		 "-ERR wrong number of arguments for 'cluster|keyslot' command\r\n"},
		{"CLUSTER CountKeysInSlot 1 2",
		 "-ERR wrong number of arguments for 'cluster|countkeysinslot' command\r\n"},
		{"CLUSTER GETKEYSINSLOT 1",
		 "-ERR wrong number of arguments for 'cluster|getkeysinslot' command\r\n"},
		{"CLUSTER COUNTKEYSINSLOT x", "-ERR value is not an integer or out of range\r\n"},
		{"CLUSTER COUNTKEYSINSLOT 16384", "-ERR Invalid slot\r\n"},
		{"CLUSTER GETKEYSINSLOT x y", "-ERR value is not an integer or out of range\r\n"},
		{"CLUSTER GETKEYSINSLOT -1 1", "-ERR Invalid slot or number of keys\r\n"},
		{"CLUSTER GETKEYSINSLOT 16384 1", "-ERR Invalid slot or number of keys\r\n"},
		{"CLUSTER KEYSLOT a", ":15495\r\n"},
	};
	setup();
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		ck_assert_uint_eq(route_of(cases[i].words), ROUTE_HERE);
		ck_assert_str_eq(session_fixture_line(&session_fixture, cases[i].words),
				 cases[i].reply);
	}
	ck_assert_uint_eq(route_of("CLUSTER GETKEYSINSLOT 1 -1"), ROUTE_HERE);
	ck_assert_str_eq(session_fixture_line(&session_fixture, "CLUSTER GETKEYSINSLOT 1 -1"),
			 "-ERR Invalid slot or number of keys\r\n");
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("reply_cache", what_is_not_cached_is_asked_for_on_control,
			 what_is_cached_is_copied_here_in_the_clients_protocol,
			 a_call_routed_here_runs_though_the_cached_reply_was_invalidated,
			 a_replaced_reply_is_unused_after_its_last_reader,
			 without_cluster_mode_nothing_is_on_the_board,
			 what_is_wrong_with_a_question_about_keys_is_told_here_as_redis_words_it);
}
