/* tests/unit/app/db/exec/test_access.c - no command reads or changes a key or channel that its user
 * may not.
 *
 * The test does not rely on what the command table says about keys. It puts the name of a forbidden
 * key into every argument of every form in turn, and watches the effects: the key must not change,
 * and the user must see the same whether or not the key exists.
 */
#include "app/db/exec/table/subcommand.h"
#include "tests/unit/app/db/cmd/feed_forms.h"
#include "tests/unit/app/db/cmd/keyed_forms.h"
#include "tests/unit/runner.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define SEEN_MAX        512 /* bytes of a reply that are compared */
#define FORM_MAX        96

enum { USER, ADMIN }; /* the members, by their clients */
enum way { ALONE, IN_TRANSACTION, IN_SCRIPT, WAYS };

static struct locked_group g;
static bool has_succeeded[ACL_ROWS_MAX];

static void
admin(const char *line)
{
	ck_assert_msg(locked_say(&g, ADMIN, line), "%s: %.80s", line, g.reply);
}

static void
setup(void)
{
	locked_open(&g);
	admin("ACL SETUSER stranger on nopass +@all ~own* &own*");
	admin("ACL SETUSER reader on nopass +@all ~own* %R~secret");
	admin("FUNCTION LOAD #!lua\tname=l\nredis.register_function{function_name='f',"
	      "flags={'no-writes'},callback=function(keys,args)"
	      "return(redis.call('mget',keys[1],args[1]))end}");
	ck_assert(locked_run(&g, ADMIN,
			     (struct span[]){SPAN("SCRIPT"), SPAN("LOAD"), SPAN("return 1")}, 3));
}

/* Adds the last reply to a digest, and clears it. */
static uint64_t
digest_reply(uint64_t digest)
{
	for (size_t i = 0; i < SEEN_MAX; i += sizeof(uint64_t)) {
		uint64_t bytes;
		memcpy(&bytes, g.reply + i, sizeof(bytes));
		digest = (digest ^ digest >> 29 ^ bytes) * UINT64_C(0x9e3779b97f4a7c15);
	}
	memset(g.reply, 0, SEEN_MAX);
	return digest;
}

static uint64_t
digest_key(uint64_t digest, struct span key)
{
	static const char *const queries[] = {"DUMP", "PTTL"};
	for (size_t i = 0; i < COUNT_OF(queries); i++) {
		memset(g.reply, 0, SEEN_MAX);
		locked_run(&g, ADMIN, (struct span[]){span_of(queries[i]), key}, 2);
		digest = digest_reply(digest);
	}
	return digest;
}

struct trial {
	const char *form;
	enum type type;   /* of the user's own keys */
	uint32_t at;      /* the argument that is replaced by name; 0: none */
	const char *name; /* the forbidden key, or a pattern of SORT that leads to it */
	enum way way;
};

struct outcome {
	bool succeeded, changed_secret;
	uint64_t seen; /* a digest of the reply and of the user's own keys */
};

/* Replaces the placeholders of the forms, and creates the user's own keys. */
static struct words
prepare(const struct trial *t)
{
	static char keys[LOCKED_WORDS_MAX][16];
	struct words words = words_of(span_of(t->form));
	for (uint32_t i = 1; i < words.count; i++) {
		struct span *word = &words.at[i];
		bool letter = word->len == 1 && word->at[0] >= 'A' && word->at[0] <= 'Z';
		bool key = letter ? word->at[0] == 'K' || word->at[0] == 'L'
				  : span_begins(*word, SPAN("{"));
		if (i == t->at) {
			*word = span_of(t->name);
		} else if (key || span_is(*word, "absent")) {
			snprintf(keys[i], sizeof(keys[i]), "own%u", i);
			fill(&g, keys[i], key ? t->type : NONE);
			*word = span_of(keys[i]);
		} else if (letter) {
			*word = SPAN("1");
		}
	}
	return words;
}

static struct outcome
try(const struct trial *t, const char *login, enum type secret)
{
	struct outcome outcome;
	struct words words = prepare(t);
	fill(&g, "secret", secret);
	fill(&g, "secret1", secret != NONE ? STRING : NONE);
	uint64_t before = digest_key(0, SPAN("secret"));
	prng_seed(&g.group.servers[USER]->prng, 1);
	locked_say(&g, USER, "RESET");
	ck_assert(locked_say(&g, USER, login));
	if (t->way == IN_TRANSACTION)
		locked_say(&g, USER, "MULTI");
	memset(g.reply, 0, SEEN_MAX);
	outcome.succeeded = t->way == IN_SCRIPT ? locked_run_in_script(&g, USER, &words)
						: locked_run(&g, USER, words.at, words.count);
	if (t->way == IN_TRANSACTION)
		locked_say(&g, USER, "EXEC");
	outcome.seen = digest_reply(0);
	for (uint32_t i = 1; i < words.count; i++)
		if (span_begins(words.at[i], SPAN("own")))
			outcome.seen = digest_key(outcome.seen, words.at[i]);
	outcome.changed_secret = digest_key(0, SPAN("secret")) != before;
	return outcome;
}

static bool
leaks(const struct trial *t, const char *login)
{
	struct outcome present = try(t, login, t->type), absent = try(t, login, NONE);
	return present.changed_secret || absent.changed_secret || present.seen != absent.seen;
}

static void
check_argument(struct trial t)
{
	/* As in Redis, these count as reads although they update a consumer group or a cache. */
	bool is_read = strncmp(t.form, "XREADGROUP", 10) == 0 || strncmp(t.form, "PFCOUNT", 7) == 0;
	t.name = "secret";
	for (t.way = ALONE; t.way < WAYS; t.way++)
		ck_assert_msg(!leaks(&t, "AUTH stranger x"), "%s: argument %u, way %d", t.form,
			      t.at, t.way);
	t.way = ALONE;
	ck_assert_msg(is_read || !try(&t, "AUTH reader x", t.type).changed_secret,
		      "%s: a reader changes argument %u", t.form, t.at);
}

/* Checks a form with the first type of key for which it succeeds. */
static void
check_form(const char *form, enum type first)
{
	struct words words = words_of(span_of(form));
	struct call call = {.argv = words.at,
			    .argc = words.count,
			    .command = command_lookup(g.group.servers[USER], words.at[0])};
	if (call.command == NULL || !command_has_keys(call.command))
		return;
	for (struct trial t = {.form = form, .type = first}; t.type < TYPES; t.type++) {
		if (!try(&t, "AUTH default x", NONE).succeeded)
			continue;
		has_succeeded[call_row(g.group.servers[USER], &call)] = true;
		for (t.at = 1; t.at < words.count; t.at++)
			check_argument(t);
		return;
	}
}

/* Tries common shapes of arguments for a command that has no form yet. */
static void
check_guessed_forms(unsigned row)
{
	static const char *const shapes[] = {"K",     "K 1",     "K g",          "K 0 1",
					     "K g c", "K - +",   "K FIELDS 1 f", "K m m",
					     "K g 0", "K g 1-1", "K 1 1 1"};
	char form[FORM_MAX];
	for (size_t i = 0; i < COUNT_OF(shapes) && !has_succeeded[row]; i++) {
		snprintf(form, sizeof(form), "%s %s", call_row_name(g.group.servers[USER], row),
			 shapes[i]);
		if (strchr(form, '|') != NULL)
			*strchr(form, '|') = ' ';
		check_form(form, STRING);
	}
}

static bool
row_has_keys(unsigned row)
{
	if (row >= redis_commands().row_count)
		return redis_commands().subcommands[row - redis_commands().row_count].key != 0;
	return command_has_keys(&redis_commands().rows[row]) &&
	       redis_commands().rows[row].scope != SCOPE_SCAN &&
	       !(redis_commands().rows[row].traits & TRAIT_CONTAINER);
}

START_TEST(no_command_reaches_a_key_that_its_user_may_not)
{
	/* Without a network, a second database or an eviction policy, these only reach an error. */
	static const char *const failing[] = {"MOVE K 1", "OBJECT FREQ K", "RESTORE K 0 x",
					      "RESTORE-ASKING K 0 x", "MIGRATE host 1 K 0 1"};
	static const char *const more[] = {"XIDMPRECORD K p i 1-1",    "XCFGSET K IDMP-DURATION 5",
					   "XNACK K g FAIL IDS 1 1-1", "XSETID K 5-5",
					   "XCLAIM K g c 0 1-1",       "XAUTOCLAIM K g c 0 0",
					   "XACKDEL K g IDS 1 1-1",    "XDELEX K IDS 1 1-1"};
	setup();
	for (size_t i = 0; i < COUNT_OF(keyed); i++)
		check_form(keyed[i].line, keyed[i].type);
	for (size_t i = 0; i < COUNT_OF(forms); i++)
		check_form(forms[i], STRING);
	for (size_t i = 0; i < COUNT_OF(more); i++)
		check_form(more[i], STREAM);
	for (size_t i = 0; i < COUNT_OF(failing); i++) {
		struct words words = words_of(span_of(failing[i]));
		struct call call = {
			.session = &g.sessions[USER], .argv = words.at, .argc = words.count};
		ck_assert(locked_say(&g, USER, "AUTH stranger x"));
		locked_say(&g, USER, failing[i]);
		ck_assert_msg(memcmp(g.reply, "-NOPERM", 7) == 0, "%s", failing[i]);
		call_identify(g.group.servers[USER], &call);
		has_succeeded[call_row(g.group.servers[USER], &call)] = true;
	}
	for (unsigned row = 0; row < redis_commands().row_count + redis_commands().subcommand_count;
	     row++) {
		if (!row_has_keys(row))
			continue;
		check_guessed_forms(row);
		ck_assert_msg(has_succeeded[row], "%s has no form that succeeds",
			      call_row_name(g.group.servers[USER], row));
	}
	locked_close(&g);
}
END_TEST

START_TEST(the_patterns_of_sort_need_the_right_to_read_all_keys)
{
	static const char *const sorts[] = {"SORT K BY P", "SORT K GET P", "SORT_RO K BY P",
					    "SORT_RO K GET P", "SORT K GET P STORE K"};
	setup();
	for (size_t i = 0; i < COUNT_OF(sorts); i++)
		for (enum way way = ALONE; way < WAYS; way++) {
			const struct trial t = {sorts[i], LIST, 3, "secret*", way};
			ck_assert_msg(leaks(&t, "AUTH default x"), "%s tests nothing", sorts[i]);
			ck_assert_msg(!leaks(&t, "AUTH stranger x"), "%s, way %d", sorts[i], way);
		}
	locked_close(&g);
}
END_TEST

/* As in Redis, only the right to the command protects the keys from these. */
START_TEST(the_commands_that_use_keys_without_naming_them_are_known)
{
	static const char known[] =
		" dbsize flushall flushdb keys lolwut randomkey scan swapdb trimslots ";
	char word[FORM_MAX];
	for (unsigned row = 0; row < redis_commands().row_count; row++) {
		const struct command *c = &redis_commands().rows[row];
		snprintf(word, sizeof(word), " %s ", c->name);
		if (!command_has_keys(c) && (c->flags & (COMMAND_READONLY | COMMAND_WRITE)))
			ck_assert_msg(strstr(known, word) != NULL, "%s", c->name);
	}
}
END_TEST

/* Returns whether the user's command has subscribed to the channel, or has reached its listener. */
static bool
reaches_channel(const char *login, const char *command, const char *arguments, enum way way)
{
	char line[FORM_MAX];
	snprintf(line, sizeof(line), "%s %s", command, arguments);
	struct words words = words_of(span_of(line));
	locked_say(&g, USER, "RESET");
	ck_assert(locked_say(&g, USER, login));
	if (way == IN_TRANSACTION)
		locked_say(&g, USER, "MULTI");
	if (way == IN_SCRIPT)
		locked_run_in_script(&g, USER, &words);
	else
		locked_run(&g, USER, words.at, words.count);
	if (way == IN_TRANSACTION)
		locked_say(&g, USER, "EXEC");
	bool reached = memcmp(g.reply, ":1\r\n", 4) == 0 || memcmp(g.reply, "*1\r\n:1\r\n", 8) == 0;
	for (enum channel_kind kind = CHANNEL_PLAIN; kind <= CHANNEL_PATTERN; kind++)
		reached |= pubsub_listeners(g.group.servers[USER], kind, SPAN("secret"), true) > 0;
	return reached;
}

START_TEST(no_command_reaches_a_channel_that_its_user_may_not)
{
	static const char *const arguments[] = {"secret", "secret own*", "own* secret"};
	unsigned reached = 0;
	setup();
	admin("SUBSCRIBE secret");
	admin("SSUBSCRIBE secret");
	for (unsigned row = 0; row < redis_commands().row_count; row++) {
		const char *name = redis_commands().rows[row].name;
		for (unsigned i = 0;
		     (redis_commands().rows[row].flags & COMMAND_PUBSUB) && i < 3 * WAYS; i++) {
			enum way way = i / 3;
			reached += reaches_channel("AUTH default x", name, arguments[i % 3], way);
			ck_assert_msg(
				!reaches_channel("AUTH stranger x", name, arguments[i % 3], way),
				"%s %s, way %d", name, arguments[i % 3], way);
		}
	}
	ck_assert_uint_ge(reached, 3 * 3 + 2 * WAYS); /* three ways to subscribe, two to publish */
	locked_close(&g);
}
END_TEST

int
main(void)
{
	return RUN_CASES("access", no_command_reaches_a_key_that_its_user_may_not,
			 the_patterns_of_sort_need_the_right_to_read_all_keys,
			 the_commands_that_use_keys_without_naming_them_are_known,
			 no_command_reaches_a_channel_that_its_user_may_not);
}
