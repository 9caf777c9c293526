/* tests/unit/app/db/script/test_script_cache.c - texts by their digest, and their first lines. */
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

static struct script *
add(struct fixture *f, const char *text)
{
	struct resp_writer w = {.at = f->reply, .end = f->reply + sizeof(f->reply)};
	uint8_t digest[SHA1_SIZE];
	sha1(span_of(text), digest);
	struct script *s = script_create(&f->cache, &f->allocator, span_of(text), digest, &w);
	return s != NULL ? script_cache_add(&f->cache, s) : NULL;
}

START_TEST(text_is_found_by_its_digest_in_any_case)
{
	struct fixture *f = fixture_create(1 << 20);
	uint8_t digest[SHA1_SIZE];
	struct script *s = add(f, "return 1");
	ck_assert_str_eq(s->name, "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
	ck_assert(script_digest_parse(SPAN("E0E1F9FABFC9D4800C877A703B823AC0578FF8DB"), digest));
	ck_assert_ptr_eq(script_cache_find(&f->cache, digest), s);
	ck_assert(!script_digest_parse(SPAN("E0E1"), digest));
	ck_assert(!script_digest_parse(SPAN("g0E1F9FABFC9D4800C877A703B823AC0578FF8DB"), digest));
	fixture_free(f);
}
END_TEST

START_TEST(text_is_kept_once)
{
	struct fixture *f = fixture_create(1 << 20);
	size_t used = f->allocator.used;
	struct script *first = add(f, "return 1"), *second = add(f, "return 1");
	ck_assert_ptr_eq(first, second);
	ck_assert_uint_eq(f->cache.count, 1);
	for (int i = 0; i < 10000; i++) {
		char text[32];
		snprintf(text, sizeof(text), "return %d", i);
		ck_assert_ptr_nonnull(add(f, text));
	}
	ck_assert_uint_eq(f->cache.count, 10000);
	script_cache_clear(&f->cache);
	ck_assert_uint_eq(f->cache.count, 0);
	ck_assert_uint_eq(f->allocator.used, used);
	fixture_free(f);
}
END_TEST

START_TEST(first_line_sets_flags)
{
	struct fixture *f = fixture_create(1 << 20);
	ck_assert_uint_eq(add(f, "return 1")->flags, SCRIPT_UNFLAGGED);
	ck_assert_uint_eq(add(f, "#!lua\nreturn 1")->flags, 0);
	ck_assert_uint_eq(add(f, "#!lua flags=no-writes,allow-stale\nreturn 1")->flags,
			  SCRIPT_NO_WRITES | SCRIPT_ALLOW_STALE);
	ck_assert_uint_eq(add(f, "#!lua \"flags=allow-oom\"\nreturn 1")->flags, SCRIPT_ALLOW_OOM);
	ck_assert_uint_eq(add(f, "#!lua\n\nreturn 1")->source.code.at[0], '\n');
	ck_assert_uint_eq(script_flags_of(SPAN("#!lua flags=nope\n")), SCRIPT_UNFLAGGED);
	fixture_free(f);
}
END_TEST

int
main(void)
{
	return RUN_CASES("script_cache", text_is_found_by_its_digest_in_any_case, text_is_kept_once,
			 first_line_sets_flags);
}
