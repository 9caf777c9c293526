/* tests/unit/app/sys/memory/test_memory_limits.c - the limits of cgroups, from files that the test
 * makes up. Their names and meanings are those of the kernel's admin-guide/cgroup-v2.rst. */
#include "app/sys/memory/memory_limits.h"

#include <stdio.h>
#include <string.h>

#include <rte_common.h>

#include "tests/unit/runner.h"

#define SLICE   "/sys/fs/cgroup/a.slice/"
#define SERVICE SLICE "b.service/"

struct file {
	const char *path;
	char text[48];
};

static struct file *files; /* up to one without a path */

/* The name is the linker's: --wrap.
 * NOLINTBEGIN(clang-diagnostic-reserved-identifier,readability-identifier-naming) */
FILE *__wrap_fopen64(const char *path, const char *mode);

FILE *
__wrap_fopen64(const char *path, const char *mode)
{
	(void)mode;
	for (struct file *file = files; file->path != NULL; file++)
		if (strcmp(file->path, path) == 0)
			return fmemopen(file->text, strlen(file->text), "r");
	return NULL;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier,readability-identifier-naming) */

START_TEST(the_lowest_limit_of_a_group_and_its_parents_counts)
{
	static const char *const names[][2] = {
		{SERVICE "memory.max", SERVICE "memory.swap.max"},
		{SERVICE "memory.high", SERVICE "memory.swap.high"},
		{SLICE "memory.max", SLICE "memory.swap.max"},
		{SLICE "memory.high", SLICE "memory.swap.high"},
	};
	static const char *const others[] = {"max\n", "9000\n"};
	for (size_t run = 0; run < RTE_DIM(names) * RTE_DIM(others); run++) {
		struct file machine[6 + 2 * RTE_DIM(names)] = {
			{"/proc/self/cgroup", "0::/a.slice/b.service\n"},
			{"/proc/meminfo", "MemAvailable: 100 kB\nSwapFree: 100 kB\n"},
			{"/proc/sys/vm/swappiness", "60\n"},
			{SERVICE "memory.swap.current", "1000\n"},
			{SLICE "memory.swap.current", "1000\n"},
		};
		for (size_t i = 0; i < 2 * RTE_DIM(names); i++) {
			struct file *file = &machine[5 + i];
			bool is_lowest = i / 2 == run % RTE_DIM(names);
			file->path = names[i / 2][i % 2];
			snprintf(file->text, sizeof(file->text), "%s",
				 is_lowest ? "3000\n" : others[run / RTE_DIM(names)]);
		}
		files = machine;
		ck_assert_uint_eq(limits_of_cgroups(), 3000);
		ck_assert_uint_eq(limits_available(), 3000);
		ck_assert_uint_eq(limits_free_swap(), 2000);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("memory_limits", the_lowest_limit_of_a_group_and_its_parents_counts);
}
