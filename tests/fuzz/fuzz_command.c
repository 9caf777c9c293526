/* tests/fuzz/fuzz_command.c - any commands on a group of two members: no handler uses a slot that
 * was not locked, the keyspace keeps its invariants, and all memory is freed at the end.
 *
 *     the input   a command on each line, its words separated by spaces
 *                 "+" in front: on the other member; then "!" in front: from a script
 */
#include "tests/fuzz/target.h"
#include "tests/unit/app/db/cmd/locked_group.h"

#define LINES_MAX 64u

static bool
take_prefix(struct span *line, uint8_t prefix)
{
	if (line->len == 0 || line->at[0] != prefix)
		return false;
	*line = (struct span){line->at + 1, line->len - 1};
	return true;
}

/* The input's own Lua code might never end, and PFSELFTEST takes long. */
static bool
may_take_long(const struct command *c)
{
	return c != NULL && ((c->traits & (TRAIT_RUNS_SCRIPT | TRAIT_HAS_LIBRARIES)) != 0 ||
			     strcmp(c->name, "pfselftest") == 0);
}

static void
run_line(struct locked_group *g, struct span line)
{
	unsigned member = take_prefix(&line, '+');
	bool in_script = take_prefix(&line, '!');
	struct words words = words_of(line);
	if (may_take_long(command_lookup(g->group.servers[member], words.at[0])))
		return;
	if (in_script)
		locked_run_in_script(g, member, &words);
	else
		locked_run(g, member, words.at, words.count);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct locked_group g;
	locked_open(&g);
	for (size_t at = 0, lines = 0; at < size && lines < LINES_MAX; lines++) {
		const uint8_t *end = memchr(data + at, '\n', size - at);
		size_t len = end != NULL ? (size_t)(end - data) - at : size - at;
		run_line(&g, (struct span){data + at, len});
		at += len + 1;
	}
	locked_close(&g);
	return 0;
}
