/* tests/unit/app/db/cmd/test_locked_keys.c - no handler uses a slot that call_lock() has not
 * locked.
 *
 * Each key of a command is in a slot of its own, so the keyspace aborts the test if the command
 * table and a handler disagree about which arguments are keys. The command is then printed.
 */
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/db/exec/table/subcommand.h"
#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/feed_forms.h"
#include "tests/unit/app/db/cmd/keyed_forms.h"
#include "tests/unit/app/db/cmd/locked_group.h"
#include "tests/unit/runner.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define TEXT_MAX        128

enum way { ALONE, IN_TRANSACTION, IN_SCRIPT, WAYS };

/* These may move the keys, or change their number, for the table or for a handler. */
static const char *const odd_words[] = {
	"K",   "",   "STORE", "STOREDIST", "STREAMS", "GROUP", "COUNT",      "BY",
	"GET", "w*", "LIMIT", "KEYS",      "AUTH",    "0",     "1",          "3",
	"2x",  "+3", "03",    "\t3",       "-1",      "1.5",   "4294967297", "-4294967295",
};

static struct locked_group g;
static const struct words *running;

static void
print_running(int number)
{
	(void)number;
	for (uint32_t i = 0; running != NULL && i < running->count; i++)
		if (write(STDERR_FILENO, running->at[i].at, running->at[i].len) < 0 ||
		    write(STDERR_FILENO, i + 1 < running->count ? " " : "\n", 1) < 0)
			return;
}

static void
setup(void)
{
	signal(SIGABRT, print_running);
	locked_open(&g);
	ck_assert(locked_run(&g, 0, (struct span[]){SPAN("SCRIPT"), SPAN("LOAD"), SPAN("return 1")},
			     3));
	ck_assert(
		locked_say(&g, 0,
			   "FUNCTION LOAD #!lua\tname=l\nredis.register_function{function_name='f',"
			   "flags={'no-writes'},callback=function(keys)"
			   "return(redis.call('mget',unpack(keys)))end}"));
}

/* Replaces K by new keys of that type, and the other placeholders of feed_forms.h by numbers. */
static void
substitute(struct words *words, enum type type)
{
	static char keys[LOCKED_WORDS_MAX][16];
	for (uint32_t i = 1; i < words->count; i++) {
		struct span *word = &words->at[i];
		bool letter = word->len == 1 && word->at[0] >= 'A' && word->at[0] <= 'Z';
		if (letter ? word->at[0] == 'K' || word->at[0] == 'L'
			   : word->len > 0 && word->at[0] == '{') {
			snprintf(keys[i], sizeof(keys[i]), "k%u", i);
			*word = span_of(keys[i]);
			fill(&g, keys[i], type);
		} else if (letter) {
			*word = SPAN("1");
		}
	}
}

/* Returns false if the reply is an error. */
static bool
run(struct words words, enum type type, enum way way)
{
	fill(&g, "absent", NONE);
	substitute(&words, type);
	running = &words;
	if (way == IN_TRANSACTION)
		locked_say(&g, 0, "MULTI");
	bool fine = way == IN_SCRIPT ? locked_run_in_script(&g, 0, &words)
				     : locked_run(&g, 0, words.at, words.count);
	if (way == IN_TRANSACTION)
		locked_say(&g, 0, "EXEC");
	running = NULL;
	session_close(g.group.servers[0], &g.sessions[0]);
	session_open(g.group.servers[0], &g.sessions[0], "127.0.0.1:1", "127.0.0.1:2", 0);
	return fine;
}

static void
run_all_ways(struct words words, enum type type)
{
	for (enum way way = ALONE; way < WAYS; way++)
		run(words, type, way);
}

START_TEST(a_handler_without_its_lock_aborts_this_program)
{
	int status;
	pid_t child = fork();
	if (child == 0) {
		struct span argv[] = {SPAN("MGET"), SPAN("a"), SPAN("b")};
		struct call call = {.session = &g.sessions[0], .argv = argv, .argc = 3};
		setrlimit(RLIMIT_CORE, &(struct rlimit){0});
		close(STDERR_FILENO);
		locked_open(&g);
		call_identify(g.group.servers[0], &call);
		call.locks = LOCKS_SLOT; /* only that of a */
		dispatch_try(g.group.servers[0], &call,
			     &(struct resp_writer){.sink = &call_nowhere});
		_exit(0);
	}
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}
END_TEST

START_TEST(every_command_with_several_keys_has_a_form_that_succeeds)
{
	setup();
	for (unsigned row = 0; row < redis_commands().row_count; row++) {
		const struct command *c = &redis_commands().rows[row];
		bool found = c->find_keys == NULL && c->first_key == c->last_key;
		for (size_t i = 0; i < COUNT_OF(keyed); i++) {
			struct words words = words_of(span_of(keyed[i].line));
			if (!span_is(words.at[0], c->name))
				continue;
			found = true;
			ck_assert_msg(run(words, keyed[i].type, ALONE), "%s: %.80s", keyed[i].line,
				      g.reply);
		}
		ck_assert_msg(found, "%s has no form", c->name);
	}
	locked_close(&g);
}
END_TEST

/* Replaces so many words at one place by others. */
static struct words
spliced(struct words words, uint32_t at, uint32_t removed, const struct span *added, uint32_t count)
{
	memmove(words.at + at + count, words.at + at + removed,
		(words.count - at - removed) * sizeof(*added));
	memcpy(words.at + at, added, count * sizeof(*added));
	words.count += count - removed;
	return words;
}

static void
run_changes_at(struct words words, uint32_t at, enum type type)
{
	for (size_t i = 0; i < COUNT_OF(odd_words); i++) {
		const struct span added[] = {span_of(odd_words[i]), SPAN("K")};
		run(spliced(words, at, 0, added, 1), type, ALONE);
		run(spliced(words, at, 0, added, 2), type, ALONE);
		if (at < words.count)
			run(spliced(words, at, 1, added, 1), type, ALONE);
	}
	for (uint32_t count = 1; count <= 3 && at + count <= words.count; count++) {
		run_all_ways(spliced(words, at, count, words.at, 0), type);
		run_all_ways(spliced(words, at, 0, words.at + at, count), type);
	}
}

START_TEST(forms_with_added_removed_and_repeated_words_use_only_locked_slots)
{
	setup();
	for (size_t i = 0; i < COUNT_OF(keyed); i++) {
		struct words words = words_of(span_of(keyed[i].line));
		for (uint32_t at = 1; at <= words.count; at++)
			run_changes_at(words, at, keyed[i].type);
	}
	locked_close(&g);
}
END_TEST

/* Runs a command, or a "container|subcommand", with each beginning of some lists of arguments. */
static void
run_command(const char *name, bool has_keys)
{
	static const char *const tails[] = {"K K K K K K",  "K 1 2 3 4 5", "2 K K K K",
					    "K FIELDS 1 f", "K g c 0 1-1", "K 1 2 900 km"};
	char line[TEXT_MAX];
	for (size_t i = 0; i < COUNT_OF(tails); i++) {
		snprintf(line, sizeof(line), "%s %s", name, tails[i]);
		line[strcspn(line, "| ")] = ' ';
		for (struct words words = words_of(span_of(line)); words.count > (i > 0);
		     words.count--)
			for (enum type type = NONE; type < (has_keys ? TYPES : STRING); type++)
				run_all_ways(words, type);
	}
}

static void
run_all_forms(void)
{
	for (size_t i = 0; i < COUNT_OF(keyed); i++)
		run_all_ways(words_of(span_of(keyed[i].line)), keyed[i].type);
	for (size_t i = 0; i < COUNT_OF(forms); i++)
		for (enum type type = NONE; type < TYPES; type++)
			run_all_ways(words_of(span_of(forms[i])), type);
}

START_TEST(every_command_uses_only_locked_slots)
{
	setup();
	run_all_forms();
	for (unsigned i = 0; i < redis_commands().row_count; i++)
		if (strcmp(redis_commands().rows[i].name, "pfselftest") != 0) /* it takes long */
			run_command(redis_commands().rows[i].name,
				    command_has_keys(&redis_commands().rows[i]));
	for (unsigned i = 0; i < redis_commands().subcommand_count; i++)
		run_command(redis_commands().subcommands[i].name,
			    redis_commands().subcommands[i].key != 0);
	locked_close(&g);
}
END_TEST

/* It notes the keys that get a TTL. */
START_TEST(a_writable_replica_uses_only_locked_slots)
{
	setup();
	ck_assert(locked_say(&g, 0, "CONFIG SET replica-read-only no"));
	g.group.mode = SLOT_MODE_REPLICA | SLOT_MODE_LINK_UP;
	ck_assert(locked_say(&g, 0, "SET a 1"));
	run_all_forms();
	locked_close(&g);
}
END_TEST

/* Only the first key's slot is locked, and -ASK depends on which keys are present (locks.h
 * "Lock before checking"). */
START_TEST(a_cluster_node_uses_only_locked_slots)
{
	static const enum slot_state states[] = {SLOT_LOCAL, SLOT_MIGRATING, SLOT_IMPORTING};
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup();
	g.group.slots = table;
	g.group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, SLOT_NODE_NONE);
	ck_assert(slot_table_set_endpoint(table, 2, "127.0.0.2:6379"));
	for (size_t i = 0; i < COUNT_OF(states); i++) {
		for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
			slot_table_set(table, (uint16_t)slot, slot_word(states[i], 2));
		ck_assert_int_eq(locked_say(&g, 0, "GET absent"), states[i] == SLOT_LOCAL);
		run_all_forms();
	}
	locked_close(&g);
	free(table);
}
END_TEST

int
main(void)
{
	return RUN_CASES("locked_keys", a_handler_without_its_lock_aborts_this_program,
			 every_command_with_several_keys_has_a_form_that_succeeds,
			 forms_with_added_removed_and_repeated_words_use_only_locked_slots,
			 every_command_uses_only_locked_slots,
			 a_writable_replica_uses_only_locked_slots,
			 a_cluster_node_uses_only_locked_slots);
}
