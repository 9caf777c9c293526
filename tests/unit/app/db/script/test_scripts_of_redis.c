/* tests/unit/app/db/script/test_scripts_of_redis.c - scripts whose replies redis-server 7.0.15
 * gave: tests/golden/scripts. */
#include <stdio.h>

#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

/* C's escapes, in place. */
static struct span
unescape(char *text)
{
	char *to = text;
	for (const char *at = text; *at != '\0';) {
		if (*at != '\\') {
			*to++ = *at++;
		} else if (at[1] >= '0' && at[1] <= '3') {
			*to++ = (char)((at[1] - '0') << 6 | (at[2] - '0') << 3 | (at[3] - '0'));
			at += 4;
		} else {
			static const char names[] = "nrt", meant[] = "\n\r\t";
			const char *name = strchr(names, at[1]);
			*to = at[1];
			if (name != NULL)
				*to = meant[name - names];
			to++;
			at += 2;
		}
	}
	return (struct span){(const uint8_t *)text, (size_t)(to - text)};
}

static bool
answers(struct fixture *f, struct span script, unsigned protocol, struct span expected)
{
	fixture_eval(f, script, protocol, NULL, 0, 0);
	struct span reply = {f->reply, f->reply_len};
	if (span_equal(reply, expected))
		return true;
	printf("script:   %.*s\nexpected: %.*sanswered: %.*s\n", (int)script.len,
	       (const char *)script.at, (int)expected.len, (const char *)expected.at,
	       (int)reply.len, (const char *)reply.at);
	return false;
}

START_TEST(scripts_answer_as_in_redis)
{
	char line[8192];
	unsigned rows = 0, wrong = 0;
	FILE *file = fopen(GOLDEN_SCRIPTS, "r");
	struct fixture *f = fixture_create(64 << 20);
	ck_assert_ptr_nonnull(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		char *rest = line, *script = strsep(&rest, "\t"), *resp2 = strsep(&rest, "\t"),
		     *resp3 = strsep(&rest, "\n");
		struct span text = unescape(script);
		wrong += !answers(f, text, 2, unescape(resp2));
		wrong += !answers(f, text, 3, unescape(resp3));
		rows++;
	}
	fclose(file);
	fixture_free(f);
	ck_assert_uint_gt(rows, 400);
	ck_assert_uint_eq(wrong, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("scripts_of_redis", scripts_answer_as_in_redis);
}
