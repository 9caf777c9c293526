/* tests/unit/app/db/cmd/admin/test_command_docs.c - every command has its documentation, and the
 * compatibility page lists it. With --print this program writes that page's table. */
#include <ctype.h>
#include <stdio.h>

#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define PAGE     GOLDEN_RDB "/../../../app/doc/reference/compatibility.md"
#define PAGE_MAX 65536
#define UNLISTED 602 /* the page does not list the commands of Redis 6.2 and earlier */
#define OUR_OWN  901 /* nor those that only Pollis has: its text describes them */

struct listed {
	const char *name;
	unsigned version; /* 100 * major + minor, and 10000 more for Valkey */
};

static unsigned
version_of(const char *since, bool of_valkey)
{
	char *end;
	unsigned major = (unsigned)strtoul(since, &end, 10);
	unsigned version = 100 * major + (unsigned)strtoul(end + 1, NULL, 10);
	if (of_valkey)
		return 10000 + version;
	return version < UNLISTED ? UNLISTED : version;
}

static int
compare_listed(const void *a, const void *b)
{
	const struct listed *x = a, *y = b;
	return x->version != y->version ? (int)x->version - (int)y->version
					: strcmp(x->name, y->name);
}

/* A subcommand is listed if it is newer than its command. Returns the number of names. */
static size_t
list_commands(struct listed *all)
{
	size_t count = 0;
	for (const struct command *c = redis_commands().rows;
	     c < redis_commands().rows + redis_commands().row_count; c++) {
		unsigned own = version_of(c->since, c->of_valkey);
		if (strcmp(c->name, "module") == 0)
			continue;
		if (own != UNLISTED && own != OUR_OWN)
			all[count++] = (struct listed){c->name, own};
		for (unsigned i = 0; i < c->subcommand_count; i++) {
			const struct subcommand *s = &c->subcommands[i];
			unsigned version =
				s->since != NULL ? version_of(s->since, s->of_valkey) : own;
			if (version != own && version != OUR_OWN)
				all[count++] = (struct listed){s->name, version};
		}
	}
	qsort(all, count, sizeof(*all), compare_listed);
	return count;
}

static void
write_table(FILE *out)
{
	struct listed *all = calloc(redis_commands().row_count + redis_commands().subcommand_count,
				    sizeof(*all));
	size_t count = list_commands(all);
	fputs("| Since | Commands |\n|---|---", out);
	for (size_t i = 0; i < count; i++) {
		unsigned v = all[i].version;
		if (i == 0 || v != all[i - 1].version)
			fprintf(out, "%s|\n| %s %u.%u | `", i > 0 ? " " : "",
				v > 10000 ? "Valkey" : "Redis", v / 100 % 100, v % 100);
		else
			fputs(", `", out);
		for (const char *at = all[i].name; *at != '\0'; at++)
			fputc(*at == '|' ? ' ' : toupper((unsigned char)*at), out);
		fputc('`', out);
	}
	fputs(" |\n\n", out);
	free(all);
}

START_TEST(the_compatibility_page_has_the_current_table)
{
	static char page[PAGE_MAX], table[PAGE_MAX];
	FILE *in = fopen(PAGE, "r"), *out = fmemopen(table, sizeof(table), "w");
	ck_assert(in != NULL && out != NULL);
	ck_assert_uint_gt(fread(page, 1, sizeof(page) - 1, in), 0);
	write_table(out);
	fclose(in);
	fclose(out);
	ck_assert_msg(strstr(page, table) != NULL,
		      "replace the table in compatibility.md with: test_command_docs --print");
}
END_TEST

static void
check_syntax(const char *name, int arity, const char *given)
{
	const char *syntax = given != NULL ? given : "";
	int depth = 0, words = strchr(name, '|') != NULL ? 2 : 1;
	for (const char *at = syntax; *at != '\0' && depth >= 0; at++)
		depth += (*at == '(' || *at == '[') - (*at == ')' || *at == ']');
	ck_assert_msg(depth == 0, "%s: its brackets do not match", name);
	ck_assert_msg(syntax[0] != '\0' || abs(arity) == words, "%s: its syntax is missing", name);
}

START_TEST(every_command_has_its_row)
{
	for (const struct command *c = redis_commands().rows;
	     c < redis_commands().rows + redis_commands().row_count; c++)
		if (!(c->traits & TRAIT_CONTAINER) && strcmp(c->name, "debug") != 0)
			check_syntax(c->name, c->arity, c->syntax);
	for (unsigned i = 0; i < redis_commands().subcommand_count; i++) {
		const struct subcommand *s = &redis_commands().subcommands[i];
		ck_assert_msg(s->summary != NULL &&
				      (s->since != NULL || strstr(s->name, "|help") != NULL),
			      "%s: SUB_ABOUT() is missing", s->name);
		check_syntax(s->name, s->arity, s->syntax);
	}
}
END_TEST

int
main(int argc, char **argv)
{
	if (argc == 2 && strcmp(argv[1], "--print") == 0) {
		write_table(stdout);
		return 0;
	}
	return RUN_CASES("command_docs", the_compatibility_page_has_the_current_table,
			 every_command_has_its_row);
}
