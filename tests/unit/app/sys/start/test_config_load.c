/* tests/unit/app/sys/start/test_config_load.c - configuration files at their limits, and one
 * past. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/start/config_load.h"
#include "tests/unit/runner.h"

#define LAST_LINE "maxclients 77\n"

static char folder[] = "/tmp/pollis-test-config-XXXXXX";
static char error[CONFIG_LOAD_ERROR_MAX];
static unsigned file_count;

/* Files are named 0, 1 and so on. The first one is loaded. */
static FILE *
next_file(void)
{
	char name[16];
	if (file_count == 0)
		ck_assert(mkdtemp(folder) != NULL && chdir(folder) == 0);
	snprintf(name, sizeof(name), "%u", file_count++);
	FILE *file = fopen(name, "w");
	ck_assert_ptr_nonnull(file);
	return file;
}

/* Loads the files and removes them. True: they were read up to LAST_LINE. */
static bool
load(void)
{
	static struct config config;
	struct config_files files = {.count = 0};
	char name[16] = "0";
	char *argv[] = {name};
	ck_assert(config_init(&config));
	bool loaded = config_load(&config, &files, 1, argv, error);
	ck_assert(!loaded || config.maxclients == 77);
	config_files_free(&files);
	config_free(&config);
	while (file_count > 0) {
		snprintf(name, sizeof(name), "%u", --file_count);
		ck_assert_int_eq(unlink(name), 0);
	}
	ck_assert(chdir("/") == 0 && rmdir(folder) == 0);
	memset(folder + strlen(folder) - 6, 'X', 6);
	return loaded;
}

static bool
load_bytes(size_t size)
{
	FILE *file = next_file();
	fprintf(file, "%-*s\n" LAST_LINE, (int)(size - 1 - strlen(LAST_LINE)), "#");
	fclose(file);
	return load();
}

/* nested: each file includes the next one; else the first includes all others. */
static bool
load_files(unsigned count, bool nested)
{
	for (unsigned i = 0; i < count; i++) {
		FILE *file = next_file();
		unsigned end = nested ? i + 2 : i == 0 ? count : 0;
		for (unsigned other = i + 1; other < end && other < count; other++)
			fprintf(file, "include %u\n", other);
		if (i == count - 1)
			fputs(LAST_LINE, file);
		fclose(file);
	}
	return load();
}

/* DISK_FILE_MAX */
START_TEST(file_of_more_than_64_megabytes_is_refused_and_not_cut)
{
	ck_assert_msg(load_bytes(64 << 20), "%s", error);
	ck_assert(!load_bytes((64 << 20) + 1));
	ck_assert_ptr_nonnull(strstr(error, "limit of 64 MB"));
}
END_TEST

START_TEST(includes_are_bounded_in_number_and_depth)
{
	ck_assert_msg(load_files(CONFIG_FILES_MAX, false), "%s", error);
	ck_assert(!load_files(CONFIG_FILES_MAX + 1, false));
	ck_assert_ptr_nonnull(strstr(error, "more than 64 files"));
	ck_assert_msg(load_files(16, true), "%s", error); /* DEPTH_MAX */
	ck_assert(!load_files(17, true));
	ck_assert_ptr_nonnull(strstr(error, "more than 16 files"));
}
END_TEST

START_TEST(a_service_address_is_refused_at_its_line)
{
	FILE *file = next_file();
	fputs("ip 192.0.2.11/24\nservice-address 198.51.100.10\nreplica-set s a:1 b:1 c:1\n", file);
	fclose(file);
	ck_assert(!load());
	ck_assert_ptr_nonnull(strstr(error, "0:2: service-address is outside the node's subnet"));
}
END_TEST

int
main(void)
{
	return RUN_CASES("config_load", file_of_more_than_64_megabytes_is_refused_and_not_cut,
			 includes_are_bounded_in_number_and_depth,
			 a_service_address_is_refused_at_its_line);
}
