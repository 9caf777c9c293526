/* tests/unit/app/db/cmd/test_growth.c - inputs that take a second, but many minutes if the work is
 * quadratic. */
#include <stdarg.h>

#include "app/db/acl/setup.h"
#include "app/db/config/config_lines.h"
#include "app/db/exec/clients/users.h"
#include "app/db/script/library.h"
#include "app/db/store/keyspace_database.h"
#include "proto/base/assert.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

/* The loops use ASSERT, because Check makes a system call for each of its assertions. */
#define SAYS(reply, ...) ASSERT(strncmp(sayf(__VA_ARGS__), reply, strlen(reply)) == 0)
#define WORDS_MAX        16

static struct server_fixture *d;

static const char *__attribute__((format(printf, 1, 2))) sayf(const char *format, ...)
{
	static char line[128], reply[64 * 1024];
	struct span argv[WORDS_MAX];
	struct call call = {.session = &d->session, .argv = argv};
	struct resp_writer w = {.at = (uint8_t *)reply,
				.end = (uint8_t *)reply + sizeof(reply) - 1,
				.sink = &call_nowhere,
				.protocol = 2};
	va_list args;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	for (char *end, *word = strtok_r(line, " ", &end); word; word = strtok_r(NULL, " ", &end))
		argv[call.argc++] = span_of(word);
	call_identify(d->group.servers[0], &call);
	dispatch(d->group.servers[0], &call, &w);
	*w.at = '\0';
	return reply;
}

START_TEST(sort_checks_its_rights_once)
{
	const uint32_t argc = 2 + 2 * 200000;
	struct span *argv = calloc(argc, sizeof(*argv));
	d = server_fixture_open(1);
	for (uint32_t i = 0; i < argc; i += 2) {
		argv[i] = i == 0 ? SPAN("SORT") : SPAN("GET");
		argv[i + 1] = SPAN("#");
	}
	ck_assert_str_eq(say_words(d, argv, argc), "*0\r\n");
	SAYS("+OK", "ACL SETUSER default resetkeys ~#");
	ck_assert_ptr_nonnull(strstr(say_words(d, argv, argc), "insufficient ACL"));
	ck_assert_ptr_nonnull(strstr(say(d, "SORT # BY nosort GET #"), "insufficient ACL"));
	free(argv);
	server_fixture_close(d);
}
END_TEST

static struct library *
library_with(struct allocator *a, unsigned number, unsigned functions)
{
	struct resp_writer w = {.sink = &call_nowhere};
	char text[64];
	snprintf(text, sizeof(text), "#!lua name=l%u\n", number);
	struct library *library = library_create(a, span_of(text), number, &w);
	for (unsigned i = 0; i < functions; i++) {
		snprintf(text, sizeof(text), "f%u_%u", number, i);
		ASSERT(library_add_function(library, span_of(text), NULL, 0) == NULL);
	}
	return library;
}

START_TEST(libraries_and_functions_are_found_by_their_names)
{
	const unsigned count = 60000;
	struct resp_writer w = {.sink = &call_nowhere};
	struct allocator a;
	struct registry r;
	allocator_init_libc(&a);
	registry_init(&r, &a);
	for (unsigned round = 0; round < 2; round++) {
		struct library *added = library_with(&a, 0, count), *last = added;
		for (unsigned i = count - 1; i > 0; i--)
			last = last->next = library_with(&a, round == 0 ? i : count - i, 1);
		ck_assert(registry_add(&r, added, REGISTRY_REPLACE, &w));
	}
	ck_assert_uint_eq(r.libraries, count);
	ck_assert_uint_eq(r.functions, 2 * count - 1);
	ck_assert_str_eq(r.first->next->name, "l1");
	ck_assert_ptr_eq(registry_find_function(&r, SPAN("F77_0"))->library,
			 registry_find(&r, SPAN("l77")));
	registry_clear(&r);
	for (struct library *next, *l = r.removed; l != NULL; l = next) {
		next = l->next;
		library_free(l);
	}
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

/* The lines are added in parts, because a sanitizer's realloc() always copies. */
static void
add_users(struct config *config, uint16_t file, unsigned count)
{
	struct config_secret part = {0};
	char name[16];
	for (unsigned i = 1; i <= count; i++) {
		snprintf(name, sizeof(name), "u%07u", i);
		ASSERT(config_lines_add(&part, (struct config_place){file, i}, span_of(name)));
		if (i % 1000 != 0 && i != count)
			continue;
		memcpy(config_secret_extend(&config->user_lines, part.len), part.at, part.len);
		config_secret_set(&part, SPAN(""));
	}
}

START_TEST(included_users_are_rewritten_and_read_again)
{
	const unsigned count = 150000;
	struct config config;
	d = server_fixture_open(1);
	const struct acl_catalog *catalog = &d->group.servers[0]->commands.catalog;
	struct acl_users users = {.allocator = &d->allocator};
	ck_assert(config_init(&config));
	config.main_file = 1;
	add_users(&config, 2, count);
	add_users(&config, 1, count);
	add_users(&config, 3, 10);
	ck_assert(acl_setup_users(&users, &config, catalog, (struct acl_reporter){0}));
	ck_assert_uint_eq(users.count, count + 1);
	acl_user_free(&d->allocator, acl_users_take(&users, SPAN("u0000007")));
	acl_user_free(&d->allocator, acl_users_take(&users, SPAN("u0150000")));
	ck_assert(acl_store_users(&users, &config, &d->allocator));
	size_t len = config_rewrite(&config, "", 0, NULL, 0);
	char *text = calloc(1, len + 1);
	ck_assert_uint_eq(config_rewrite(&config, "", 0, text, len), len);
	ck_assert_str_eq(strstr(text, " off\n"), " off\nuser u0150000 off\n");
	ck_assert_ptr_nonnull(strstr(text, "\nuser u0000007 off\n"));
	acl_users_free(&users);
	add_users(&config, 2, 1); /* twice in one file */
	ck_assert(!acl_setup_users(&users, &config, catalog, (struct acl_reporter){0}));
	free(text);
	config_free(&config);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_change_of_one_user_or_client_visits_no_other_client)
{
	const unsigned count = 100000;
	struct session *others = calloc(count, sizeof(*others));
	d = server_fixture_open(2);
	struct server *home = d->group.servers[1];
	for (unsigned i = 0; i < count; i++)
		session_open(home, &others[i], "o", "l", 1000);
	SAYS("+OK", "ACL SETUSER app on");
	users_authenticate(home, &others[count / 2], users_find(home, SPAN("app")));
	for (unsigned i = 0; i < count; i++) {
		SAYS("+OK", "ACL SETUSER app +get");
		SAYS(":0", "CLIENT UNBLOCK %lu", others[count - 1].id);
	}
	SAYS(":1", "ACL DELUSER app");
	for (unsigned i = 0; i < count; i++) {
		ASSERT(((others[i].flags & SESSION_CLOSE_NOW) != 0) == (i == count / 2));
		session_close(home, &others[i]);
	}
	free(others);
	server_fixture_close(d);
}
END_TEST

START_TEST(databases_without_tables_are_not_visited)
{
	struct allocator a;
	allocator_init_libc(&a);
	struct keyspace *ks = keyspace_create(&a, (const uint8_t *)"sixteen bytes ok", 65536);
	keyspace_set_exclusive(ks, true);
	ck_assert(keyspace_swap(ks, 0, 65535) && keyspace_swap(ks, 0, 3) &&
		  keyspace_swap(ks, 0, 70));
	for (unsigned i = 0; i < 5000000; i++)
		ASSERT(keyspace_next_database(ks, 70) == 65535);
	static const uint32_t first[] = {3, 70, 65535, DATABASE_NONE};
	for (unsigned i = 0; i < 4; i++) {
		ck_assert_uint_eq(keyspace_next_database(ks, 0), first[i]);
		ck_assert_uint_eq(keyspace_next_database(ks, 2), first[i]);
		keyspace_close_unused(ks);
	}
	keyspace_destroy(ks);
	ck_assert_uint_eq(a.used, 0);
}
END_TEST

#define PENDING 50000u
#define CLAIM   "XREADGROUP GROUP g c CLAIM 0 COUNT 1 STREAMS s >"
#define ENTRY   "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*4\r\n$3\r\n"

static void
open_with_pending_entries(void)
{
	d = server_fixture_open(1);
	SAYS("+OK", "XGROUP CREATE s g 0 MKSTREAM");
	for (unsigned i = 1; i <= PENDING; i++) {
		SAYS("$", "XADD s %u-0 f v", i);
		SAYS("*1", "XREADGROUP GROUP g c STREAMS s >");
	}
}

START_TEST(claim_passes_deleted_entries_once)
{
	open_with_pending_entries();
	SAYS(ENTRY "1-0", CLAIM);
	SAYS(":50000", "XTRIM s MAXLEN 0");
	for (unsigned i = 0; i < PENDING; i++)
		SAYS("*-1", CLAIM);
	SAYS("*4\r\n:50000", "XPENDING s g");
	SAYS(":1", "XACK s g 3-0");
	SAYS("+OK", "XSETID s 4-0"); /* so a pending ID can be in the stream again */
	SAYS("*-1", CLAIM);
	SAYS("$3", "XADD s 5-0 f v");
	SAYS(ENTRY "5-0", CLAIM);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_destroyed_group_leaves_the_index_of_the_others)
{
	open_with_pending_entries();
	SAYS(":1", "XDEL s 1-0");
	for (unsigned i = 0; i < 10000; i++) {
		SAYS("+OK", "XGROUP CREATE s other 0");
		SAYS("*1", "XREADGROUP GROUP other c COUNT 2 STREAMS s >");
		SAYS(":1", "XGROUP DESTROY s other");
		SAYS("*1", CLAIM);
	}
	SAYS("+OK", "XGROUP CREATE s other 0");
	SAYS("*1", "XREADGROUP GROUP other c COUNT 2 STREAMS s >");
	SAYS(":1", "XGROUP DESTROY s g");
	SAYS(ENTRY "2-0", "XREADGROUP GROUP other c CLAIM 0 COUNT 1 STREAMS s >");
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("growth", sort_checks_its_rights_once,
			 libraries_and_functions_are_found_by_their_names,
			 included_users_are_rewritten_and_read_again,
			 a_change_of_one_user_or_client_visits_no_other_client,
			 databases_without_tables_are_not_visited,
			 claim_passes_deleted_entries_once,
			 a_destroyed_group_leaves_the_index_of_the_others);
}
