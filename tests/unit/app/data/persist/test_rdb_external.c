/* tests/unit/app/data/persist/test_rdb_external.c - loads the test files of other RDB parsers. They
 * are not part of the project, so the program is built only with the option rdb_files. */
#include "tests/unit/app/data/persist/rdb_files.h"

#define FILES_MIN 40u

/* All other files must load, including those that are too new for Redis 7.0. */
static enum rdb_keys_refusal
refusal_of(const char *name)
{
	if (strstr(name, "with_module") != NULL)
		return RDB_KEYS_OTHER_TYPE;
	/* redis-server does not load this one either. */
	return strstr(name, "zipmap_big_len") != NULL ? RDB_KEYS_BAD_VALUE : RDB_KEYS_TAKEN;
}

START_TEST(external_files_load_or_are_refused_by_name)
{
	ck_assert_uint_ge(check_folder(EXTERNAL_FILES, refusal_of), FILES_MIN);
}
END_TEST

int
main(void)
{
	return RUN_CASES("rdb_external", external_files_load_or_are_refused_by_name);
}
