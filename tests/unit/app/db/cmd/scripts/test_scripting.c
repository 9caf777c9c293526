/* tests/unit/app/db/cmd/scripts/test_scripting.c - the rules of scripting.h and busy.h: what a
 * script's commands may do, what replicas get, and how a long one ends. Errors are redis-server
 * 7.0.15's. */
#include "app/db/cmd/scripts/busy.h"
#include "app/db/cmd/values/transfer.h"
#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

/* Keys of three different slots. */
#define KEY_0 "{a}"
#define KEY_1 "{aa}"
#define KEY_2 "{ad}"

/* Keys: texts up to NULL. */
static const char *
eval(struct server_fixture *d, const char *script, const char *const *keys)
{
	struct span argv[8] = {SPAN("EVAL"), span_of(script)};
	char count[8];
	uint32_t argc = 3;
	for (; keys != NULL && *keys != NULL; keys++)
		argv[argc++] = span_of(*keys);
	snprintf(count, sizeof(count), "%u", argc - 3);
	argv[2] = span_of(count);
	return say_words(d, argv, argc);
}

/* What member 0 feeds, with spaces for line ends. */
static const char *
fed(struct server_fixture *d)
{
	static char text[4096];
	struct span bytes = feed_take(d->group.servers[0]);
	size_t len = 0;
	for (size_t i = 0; i < bytes.len; i++)
		if (bytes.at[i] != '\r')
			text[len++] = (char)(bytes.at[i] == '\n' ? ' ' : bytes.at[i]);
	text[len] = '\0';
	return text;
}

/* scripting.h "Effects are replicated" */
START_TEST(several_effects_are_one_transaction)
{
	struct server_fixture *d = server_fixture_open(1);
	d->group.servers[0]->feed.on = true;
	eval(d, "redis.call('set', 'a', 1)", NULL);
	ck_assert_str_eq(fed(d), "*3 $3 set $1 a $1 1 ");
	eval(d, "redis.call('set', 'a', 1) redis.call('get', 'a') redis.call('incr', 'a')", NULL);
	ck_assert_str_eq(fed(d), "*1 $5 MULTI *3 $3 set $1 a $1 1 *2 $4 incr $1 a *1 $4 EXEC ");
	eval(d, "return redis.call('get', 'a')", NULL);
	ck_assert_str_eq(fed(d), "");
	eval(d, "redis.set_repl(redis.REPL_NONE) redis.call('incr', 'a')", NULL);
	ck_assert_str_eq(fed(d), "");
	say(d, "MULTI");
	eval(d, "redis.call('incr', 'a') redis.call('incr', 'a')", NULL);
	say(d, "EXEC");
	ck_assert_str_eq(fed(d), "*1 $5 MULTI *2 $4 incr $1 a *2 $4 incr $1 a *1 $4 EXEC ");
	server_fixture_close(d);
}
END_TEST

/* words: separated by single spaces. The call is valid until the next one. */
static struct call
identified(struct server_fixture *d, const char *words)
{
	static struct span argv[8];
	struct call call = {.session = &d->session, .argv = argv};
	for (const char *at = words; *at != '\0'; at += *at == ' ') {
		argv[call.argc] = (struct span){(const uint8_t *)at, strcspn(at, " ")};
		at += argv[call.argc++].len;
	}
	call_identify(d->group.servers[0], &call);
	return call;
}

/* The third run is the first one that needs another slot (scripting.h "Locks of a script"). */
START_TEST(undeclared_keys_are_reached)
{
	struct server_fixture *d = server_fixture_open(3);
	const char *words = "EVAL if(redis.call('incr',KEYS[1])<3)then\treturn(0)end;"
			    "redis.call('set','" KEY_1 "','y');"
			    "return(redis.call('exists','" KEY_1 "')) 1 " KEY_0;
	for (unsigned run = 1; run < 6; run++) {
		ck_assert_uint_eq(identified(d, words).route, ROUTE_HERE);
		ck_assert_str_eq(say(d, words), run < 3 ? ":0\r\n" : ":1\r\n");
		ck_assert(!d->group.servers[0]->acting);
	}
	server_fixture_close(d);
}
END_TEST

static char fed_before[4096];

/* Here the lcore appends all lcores' feeds to the stream. */
static void
note_fed(void *owner)
{
	snprintf(fed_before, sizeof(fed_before), "%s", fed(owner));
}

START_TEST(what_came_before_a_script_is_fed_before_it_stops_others)
{
	struct server_fixture *d = server_fixture_open(3);
	static const char *const keys[] = {KEY_0, NULL};
	const char *script = "if redis.call('incr', KEYS[1]) == 1 then "
			     "redis.call('keys', 'x') redis.call('set', '" KEY_1 "', 'y') end";
	struct server *server = d->group.servers[0];
	server->feed.on = true;
	server->hooks.lcore.stop_others = note_fed;
	server->hooks.lcore.owner = d;
	say(d, "SET " KEY_0 "before x");
	eval(d, script, keys);
	ck_assert_str_eq(fed_before, "*3 $3 SET $9 " KEY_0 "before $1 x ");
	ck_assert_str_eq(fed(d), "*1 $5 MULTI *2 $4 incr $3 " KEY_0 " *3 $3 set $4 " KEY_1
				 " $1 y *1 $4 EXEC ");
	say(d, "SET " KEY_0 "behind x");
	ck_assert_str_eq(fed(d), "*3 $3 SET $9 " KEY_0 "behind $1 x ");
	server_fixture_close(d);
}
END_TEST

/* Where the keys of these commands are is what redis-server's COMMAND INFO says. See scripting.h
 * "Undeclared keys". */
START_TEST(scripts_of_declared_keys_lock_only_their_slots)
{
	static const struct {
		const char *words;
		bool proven;
	} rows[] = {
		{"'set',KEYS[1],ARGV[1]", true},
		{"'set',ARGV[1],KEYS[1]", false},
		{"'hset',KEYS[1],unpack(ARGV)", true},
		{"'hset',unpack(ARGV)", false},
		{"'rename',KEYS[1],KEYS[2]", true},
		{"'rename',KEYS[1],unpack(ARGV)", false},
		{"'del',KEYS[1],KEYS[2]", true},
		{"'del',KEYS[1],'b'", false},
		{"'del',unpack(KEYS)", true},
		{"'del',KEYS[1],unpack(ARGV)", false},
		{"'mset',KEYS[1],1,KEYS[2],2", true},
		{"'mset',KEYS[1],1,'b',2", false},
		{"'mset',KEYS[1],unpack(ARGV)", false},
		{"'blpop',KEYS[1],0", true},
		{"'object','encoding',KEYS[1]", true},
		{"'object',KEYS[1],'b'", false},
		{"'time'", true},
		{"'publish',KEYS[1],ARGV[2]", true},
		{"'publish',ARGV[1],ARGV[2]", false},
		{"'keys','*'", false},
		{"'flushall'", false},
		{"'sort',KEYS[1],'by','*'", false},
		{"'zunion',1,'b'", false},
		{"ARGV[1],KEYS[1]", false},
	};
	struct server_fixture *d = server_fixture_open(3);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char words[128];
		snprintf(words, sizeof(words), "SCRIPT LOAD redis.call(%s)", rows[i].words);
		snprintf(words, sizeof(words), "EVALSHA %.40s 1 " KEY_1, say(d, words) + 5);
		struct call call = identified(d, words);
		ck_assert_msg(call.locks ==
				      (rows[i].proven ? LOCKS_SLOT : LOCKS_SLOT | LOCKS_ANY_KEY),
			      "%s", rows[i].words);
	}
	server_fixture_close(d);
}
END_TEST

#define BY_ARGUMENT "EVAL return(redis.call('incr',ARGV[1])) 1 "

/* scripting.h "Undeclared keys" */
START_TEST(one_script_at_a_time_may_use_undeclared_keys)
{
	struct server_fixture *d = server_fixture_open(3);
	struct server **members = d->group.servers;
	struct call call = identified(d, BY_ARGUMENT KEY_1 " " KEY_2);
	ck_assert(call_lock(members[1], &call, false));
	call = identified(d, BY_ARGUMENT KEY_2 " " KEY_1);
	ck_assert(!call_lock(members[2], &call, false));
	ck_assert_uint_eq(members[2]->locks.busy_slot, LOCK_ANY_KEY);
	server_unlock(members[1]);
	ck_assert(call_lock(members[2], &call, false));
	server_unlock(members[2]);

	say(d, "MULTI");
	say(d, BY_ARGUMENT KEY_1 " " KEY_2);
	ck_assert_str_eq(say(d, "EXEC"), "*1\r\n:1\r\n");
	server_fixture_close(d);
}
END_TEST

/* Marks the key as moving, as MIGRATE does. */
static struct transfer *
begin_moving(struct server *server, const struct span *key)
{
	hold_slot(server, (const char *)key->at);
	struct transfer *t =
		transfer_create(server, &(struct transfer_order){.keys = key, .count = 1});
	server_unlock(server);
	ck_assert_uint_eq(transfer_found(t), 1);
	return t;
}

/* MIGRATE has sent the old value, and will delete the key: the write would be lost. */
START_TEST(key_that_is_being_moved_is_not_changed_from_another_member)
{
	struct server_fixture *d = server_fixture_open(3);
	const struct span key = SPAN(KEY_2);
	say(d, "SET " KEY_2 " 5");
	struct transfer *t = begin_moving(d->group.servers[2], &key);
	ck_assert_ptr_nonnull(strstr(say(d, BY_ARGUMENT KEY_1 " " KEY_2), "-TRYAGAIN "));
	transfer_free(t);
	ck_assert_str_eq(say(d, BY_ARGUMENT KEY_1 " " KEY_2), ":6\r\n");
	server_fixture_close(d);
}
END_TEST

#define LIBRARY(key)                                                                               \
	"#!lua\tname=l\nredis.register_function('f',function(keys,args)"                           \
	"return(redis.call('incr'," key "))end)"

/* scripting.h "Undeclared keys" */
START_TEST(queued_function_may_be_replaced_by_one_with_undeclared_keys)
{
	struct server_fixture *d = server_fixture_open(3);
	ck_assert_str_eq(say(d, "FUNCTION LOAD " LIBRARY("keys[1]")), "$1\r\nl\r\n");
	ck_assert_uint_eq(identified(d, "FCALL f 1 " KEY_0).locks, LOCKS_SLOT);
	say(d, "MULTI");
	say(d, "FCALL f 1 " KEY_0 " " KEY_1);
	d->session.flags ^= SESSION_MULTI; /* as another client would */
	ck_assert_str_eq(say(d, "FUNCTION LOAD REPLACE " LIBRARY("args[1]")), "$1\r\nl\r\n");
	d->session.flags ^= SESSION_MULTI;
	ck_assert_str_eq(say(d, "EXEC"), "*1\r\n:1\r\n");
	ck_assert_str_eq(say(d, "GET " KEY_1), "$1\r\n1\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(numbers_reach_commands_as_printf_writes_them)
{
	struct server_fixture *d = server_fixture_open(1);
	const char *reply = eval(d,
				 "local nan = math.abs(0/0) "
				 "return {redis.call('echo', -nan), redis.call('echo', nan), "
				 "redis.call('echo', -1/0), redis.call('echo', 0.1 + 0.2)}",
				 NULL);
	ck_assert_str_eq(reply, "*4\r\n$4\r\n-nan\r\n$3\r\nnan\r\n$4\r\n-inf\r\n"
				"$19\r\n0.30000000000000004\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(commands_are_refused_as_in_redis)
{
	static const struct {
		const char *script, *error;
	} rows[] = {
		{"return redis.call('nope')", "ERR Unknown Redis command called from script"},
		{"return redis.call('config', 'nope')",
		 "ERR Unknown Redis command called from script"},
		{"return redis.call('latency')",
		 "ERR Wrong number of args calling Redis command from script"},
		{"return redis.call('get')",
		 "ERR Wrong number of args calling Redis command from script"},
		{"return redis.call('watch', 'a')",
		 "ERR This Redis command is not allowed from script"},
		{"return redis.call('script', 'flush')",
		 "ERR This Redis command is not allowed from script"},
		{"#!lua flags=no-writes\nreturn redis.call('publish', 'a', 'b')",
		 "ERR Write commands are not allowed from read-only scripts."},
	};
	struct server_fixture *d = server_fixture_open(1);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const char *reply = eval(d, rows[i].script, NULL);
		ck_assert_msg(strncmp(reply + 1, rows[i].error, strlen(rows[i].error)) == 0,
			      "%s: %s", rows[i].script, reply);
	}
	server_fixture_close(d);
}
END_TEST

static void
expect_refusal(struct server_fixture *d, const char *script, enum refusal refusal)
{
	const _Atomic uint64_t *counter = &d->group.servers[0]->refusals.refused[refusal];
	uint64_t before = *counter;
	const char *reply = eval(d, script, NULL);
	ck_assert_msg(reply[0] == '-' && *counter == before + 1, "%s: %s", script, reply);
}

START_TEST(each_refusal_of_a_call_has_its_counter)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	expect_refusal(d, "redis.call('nope')", REFUSAL_UNKNOWN_COMMAND);
	expect_refusal(d, "redis.call('get')", REFUSAL_ARITY);
	expect_refusal(d, "redis.call('watch', 'a')", REFUSAL_SCRIPT_NOT_ALLOWED);
	expect_refusal(d, "#!lua flags=no-writes\nredis.call('set', 'a', 1)",
		       REFUSAL_SCRIPT_READ_ONLY);

	const struct span key = SPAN("a");
	say(d, "SET a 0");
	struct transfer *t = begin_moving(server, &key);
	expect_refusal(d, "redis.call('set', 'a', 1)", REFUSAL_SCRIPT_KEY_MOVING);
	transfer_free(t);

	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	d->group.slots = table;
	d->group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, 0);
	expect_refusal(d, "redis.call('get', 'a')", REFUSAL_REDIRECTED);
	expect_refusal(d, "redis.call('cluster', 'addslots', 1)", REFUSAL_SCRIPT_UNSUPPORTED);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		slot_table_set(table, (uint16_t)slot, slot_word(SLOT_LOCAL, 0));
	slot_table_publish(table);
	expect_refusal(d, "#!lua\nredis.call('get', 'a') redis.call('get', 'b')",
		       REFUSAL_SCRIPT_CROSS_SLOT);
	server_fixture_close(d);
	free(table);
}
END_TEST

/* redis-cli --ldb: whatever SCRIPT DEBUG answers, EVAL is what it sends next. Then "<endsession>"
 * is what it takes for the end of a session (redis-cli.c, cliFormatReplyRaw()); a reply follows. */
START_TEST(who_wants_to_debug_changes_no_data)
{
	static const char refused[] = "-ERR The script debugger is not supported: the script was "
				      "not run\r\n";
	static const char *const keys[] = {KEY_1, NULL};
	struct server_fixture *d = server_fixture_open(3);
	const char *script = "return redis.call('set', KEYS[1], 'x')";
	char ended[256];
	snprintf(ended, sizeof(ended), "*1\r\n+<endsession>\r\n%s", refused);
	static const char *const asks[] = {"SCRIPT DEBUG yes", "SCRIPT DEBUG sync"};
	for (size_t i = 0; i < sizeof(asks) / sizeof(asks[0]); i++) {
		ck_assert_ptr_nonnull(
			strstr(say(d, asks[i]), "-ERR The script debugger is not supported"));
		ck_assert_str_eq(eval(d, script, keys), ended);
		ck_assert(d->session.flags & SESSION_CLOSE_AFTER_REPLY);
		ck_assert_str_eq(say(d, "EVALSHA ffffffffffffffffffffffffffffffffffffffff 0"),
				 "-ERR Please use EVAL instead of EVALSHA for debugging\r\n");
		say(d, "MULTI");
		ck_assert_str_eq(eval(d, script, keys), "+QUEUED\r\n");
		ck_assert_ptr_nonnull(strstr(say(d, "EXEC"), refused));
		ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
		ck_assert_str_eq(say(d, "SCRIPT DEBUG no"), "+OK\r\n");
	}
	ck_assert_str_eq(eval(d, script, keys), "+OK\r\n");
	server_fixture_close(d);
}
END_TEST

/* ---- long scripts ---- */

static struct server_fixture *talking;
static struct session other;
static const char *said; /* by the other client while the script runs */
static char heard[256];

/* A microsecond each time somebody looks. */
static uint64_t
fake_ticks(void)
{
	static uint64_t ticks;
	return ticks += 1000;
}

/* Seven milliseconds after the turn began. */
static uint64_t
fake_wall_us(void *owner)
{
	(void)owner;
	return (talking->unix_ms + 7) * 1000;
}

static void
talk_meanwhile(void *owner, bool busy)
{
	struct span argv[2];
	struct resp_writer w = {.at = (uint8_t *)heard,
				.end = (uint8_t *)heard + sizeof(heard),
				.sink = &call_nowhere};
	struct call call = {.session = &other, .argv = argv, .argc = 1};
	const char *space = strchr(said, ' ');
	(void)owner;
	if (!busy)
		return;
	argv[0] = (struct span){(const uint8_t *)said, strcspn(said, " ")};
	if (space != NULL)
		argv[call.argc++] = span_of(space + 1);
	call_identify(talking->group.servers[0], &call);
	call_execute(talking->group.servers[0], &call, &w);
	*w.at = '\0';
	if (strstr(said, "kill") == NULL || heard[0] == '-') /* it would run for ever */
		talking->group.servers[0]->scripting->state |= SCRIPT_HAS_TO_END;
}

/* From now on scripts run for long, and the other client says these words meanwhile. */
static void
make_scripts_long(struct server_fixture *d, const char *words)
{
	struct server_hooks *hooks = &d->group.servers[0]->hooks;
	hooks->process.ticks = fake_ticks;
	hooks->process.ticks_per_us = 1;
	hooks->lcore.process_events = talk_meanwhile;
	d->group.servers[0]->config.busy_reply_threshold_ms = 5;
	talking = d;
	said = words;
}

static const char *
run_long(struct server_fixture *d, const char *script, const char *words)
{
	make_scripts_long(d, words);
	return eval(d, script, NULL);
}

START_TEST(long_script_is_told_to_others_and_can_be_killed)
{
	static const char killed[] = "-ERR Script killed by user with SCRIPT KILL... script: ";
	struct server_fixture *d = server_fixture_open(1);
	session_open(d->group.servers[0], &other, "127.0.0.1:3", "127.0.0.1:2", 1000);
	const char *endless = "while true do pcall(function() while true do end end) end";
	run_long(d, endless, "PING");
	ck_assert_str_eq(heard, "-BUSY Redis is busy running a script. You can only call SCRIPT "
				"KILL or SHUTDOWN NOSAVE.\r\n");
	const char *reply = run_long(d, endless, "SCRIPT kill");
	ck_assert_str_eq(heard, "+OK\r\n");
	ck_assert_msg(strncmp(reply, killed, strlen(killed)) == 0, "%s", reply);
	static const char *const waits[] = {"FUNCTION kill", "FUNCTION stats", "SHUTDOWN",
					    "SHUTDOWN save"};
	for (size_t i = 0; i < sizeof(waits) / sizeof(waits[0]); i++) {
		run_long(d, endless, waits[i]);
		ck_assert_msg(strstr(heard, "-BUSY ") == heard, "%s: %s", waits[i], heard);
	}
	ck_assert_str_eq(say(d, "PING"), "+PONG\r\n");
	ck_assert_ptr_nonnull(strstr(say(d, "SCRIPT KILL"), "-NOTBUSY "));
	session_close(d->group.servers[0], &other);
	server_fixture_close(d);
}
END_TEST

/* As in Redis 7.2 and later. */
START_TEST(times_that_a_long_script_sets_count_from_its_start)
{
	struct server_fixture *d = server_fixture_open(1);
	make_scripts_long(d, "PING");
	d->group.servers[0]->hooks.lcore.wall_us = fake_wall_us;
	ck_assert_str_eq(eval(d,
			      "redis.call('set', 'a', 1, 'px', 5000)"
			      "redis.call('set', 'b', 1, 'px', 5000)"
			      "return redis.call('pexpiretime', 'b') - "
			      "redis.call('pexpiretime', 'a')",
			      NULL),
			 ":0\r\n");
	ck_assert_str_eq(eval(d,
			      "redis.call('persist', 'a')"
			      "redis.call('pexpire', 'a', 3000)"
			      "local left = redis.call('pttl', 'a')"
			      "redis.call('pexpire', 'a', 0)"
			      "return {left, redis.call('exists', 'a')}",
			      NULL),
			 "*2\r\n:3000\r\n:0\r\n");
	server_fixture_close(d);
}
END_TEST

static uint64_t still_ticks;

static uint64_t
read_still_ticks(void)
{
	return still_ticks;
}

static void
wait_seven_ms(void *owner)
{
	(void)owner;
	still_ticks += 7000;
}

/* In redis-server the script would not have begun before the other one had ended. */
START_TEST(wait_for_other_members_is_not_the_scripts_own_time)
{
	static const char *const keys[] = {KEY_0, NULL};
	struct server_fixture *d = server_fixture_open(3);
	struct server_hooks *hooks = &d->group.servers[0]->hooks;
	session_open(d->group.servers[0], &other, "127.0.0.1:3", "127.0.0.1:2", 1000);
	make_scripts_long(d, "PING");
	hooks->process.ticks = read_still_ticks;
	hooks->lcore.wall_us = fake_wall_us;
	hooks->lcore.stop_others = wait_seven_ms;
	heard[0] = '\0';
	char wanted[32];
	snprintf(wanted, sizeof(wanted), ":%lu\r\n", d->unix_ms + 7 + 5000);
	ck_assert_str_eq(eval(d,
			      "redis.call('keys', 'x')"
			      "redis.call('set', '" KEY_1 "', 1, 'px', 5000)"
			      "for _ = 1, 1000000 do end "
			      "return redis.call('pexpiretime', '" KEY_1 "')",
			      keys),
			 wanted);
	ck_assert_str_eq(heard, "");
	session_close(d->group.servers[0], &other);
	server_fixture_close(d);
}
END_TEST

START_TEST(long_function_is_shown_whatever_its_name)
{
	static char name[3 * SCRIPT_NOTE_MAX], text[sizeof(name) + 128];
	struct server_fixture *d = server_fixture_open(1);
	session_open(d->group.servers[0], &other, "127.0.0.1:3", "127.0.0.1:2", 1000);
	memset(name, 'f', sizeof(name) - 1);
	snprintf(text, sizeof(text),
		 "#!lua name=l\nredis.register_function('%s', function() while 1 do end end)",
		 name);
	struct span load[] = {SPAN("FUNCTION"), SPAN("LOAD"), span_of(text)};
	struct span call[] = {SPAN("FCALL"), span_of(name), SPAN("0")};
	const char *shown = "*4\r\n$14\r\nrunning_script\r\n*6\r\n$4\r\nname\r\n$1024\r\nff";
	ck_assert_str_eq(say_words(d, load, 3), "$1\r\nl\r\n");
	make_scripts_long(d, "FUNCTION stats");
	say_words(d, call, 3);
	ck_assert_msg(strncmp(heard, shown, strlen(shown)) == 0, "%.*s", (int)sizeof(heard), heard);
	session_close(d->group.servers[0], &other);
	server_fixture_close(d);
}
END_TEST

/* The script runs on another lcore. */
START_TEST(call_that_would_wait_for_a_script_is_refused_as_any_other)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	struct span argv[] = {SPAN("GET"), SPAN("a")};
	struct call call = {.session = &d->session, .argv = argv, .argc = 2};
	static const char *const before[] = {"PING", "CLIENT REPLY SKIP", "PING"};
	for (size_t i = 0; i < sizeof(before) / sizeof(before[0]); i++) {
		struct resp_writer w = {.at = (uint8_t *)heard,
					.end = (uint8_t *)heard + sizeof(heard),
					.sink = &call_nowhere};
		say(d, before[i]);
		call_identify(server, &call);
		server_reply_busy(server, &call, &w);
		*w.at = '\0';
		ck_assert_msg(i == 1 ? heard[0] == '\0' : strstr(heard, "-BUSY ") == heard,
			      "%s: %s", before[i], heard);
	}
	say(d, "MULTI");
	call_identify(server, &call);
	server_reply_busy(server, &call, &(struct resp_writer){.sink = &call_nowhere});
	ck_assert_ptr_nonnull(strstr(say(d, "EXEC"), "-EXECABORT "));
	server_fixture_close(d);
}
END_TEST

/* busy.h "Ending a script that wrote" */
START_TEST(script_that_has_written_is_not_killed)
{
	struct server_fixture *d = server_fixture_open(1);
	session_open(d->group.servers[0], &other, "127.0.0.1:3", "127.0.0.1:2", 1000);
	d->group.servers[0]->feed.on = true;
	static const char *const kills[] = {"SCRIPT kill", "FUNCTION kill"};
	for (size_t i = 0; i < 2; i++) {
		run_long(d, "redis.call('set', 'a', 1) while true do end", kills[i]);
		ck_assert_msg(strstr(heard, "-UNKILLABLE ") == heard, "%s: %s", kills[i], heard);
	}
	ck_assert_str_eq(fed(d), ""); /* it was ended as SHUTDOWN NOSAVE does it */
	session_close(d->group.servers[0], &other);
	server_fixture_close(d);
}
END_TEST

static const char *
save_begins(void *replication, enum save_how how, bool *later)
{
	(void)replication, (void)how;
	*later = false;
	return NULL;
}

START_TEST(flush_in_a_script_does_not_wait_for_the_file)
{
	struct server_fixture *d = server_fixture_open(1);
	d->group.servers[0]->hooks.persist.save = save_begins;
	ck_assert_str_eq(eval(d, "return redis.call('flushall')", NULL), "+OK\r\n");
	ck_assert_uint_eq(d->session.wait, WAIT_NONE);
	server_fixture_close(d);
}
END_TEST

/* The script's redis.log() is the moment at which another lcore runs SCRIPT KILL. */
static void
kill_when_told(void *owner, unsigned level, struct span line)
{
	(void)owner, (void)level;
	if (span_equal(line, SPAN("now")))
		talk_meanwhile(NULL, true);
}

/* The kill comes after the script's last look, and before its first write (busy.h
 * "Kill or first write"). */
START_TEST(script_that_was_killed_unawares_does_not_write)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	session_open(server, &other, "127.0.0.1:3", "127.0.0.1:2", 1000);
	make_scripts_long(d, "SCRIPT kill");
	server->hooks.lcore.process_events = default_events;
	server->hooks.lcore.log = kill_when_told;
	expect_refusal(d,
		       "for i = 1, 1e6 do end redis.log(redis.LOG_WARNING, 'now') "
		       "redis.call('set', 'a', 1)",
		       REFUSAL_SCRIPT_KILLED);
	ck_assert_str_eq(heard, "+OK\r\n");
	ck_assert_str_eq(say(d, "EXISTS a"), ":0\r\n");
	session_close(server, &other);
	server_fixture_close(d);
}
END_TEST

/* The call is given the locks that a wrong proof would give it (scripting.h "Undeclared keys"). */
START_TEST(script_without_the_lock_does_not_reach_another_slot)
{
	struct server_fixture *d = server_fixture_open(3);
	struct server *server = d->group.servers[0];
	uint8_t reply[2 * RESP_ROOM_MAX];
	struct resp_writer w = {.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere};
	struct call call = identified(d, BY_ARGUMENT KEY_0 " " KEY_1);
	call.locks = LOCKS_SLOT;
	dispatch(server, &call, &w);
	ck_assert_uint_eq(reply[0], '-');
	ck_assert_uint_eq(server->refusals.refused[REFUSAL_SCRIPT_NO_LOCK], 1);
	ck_assert_str_eq(say(d, "EXISTS " KEY_1), ":0\r\n");
	server_fixture_close(d);
}
END_TEST

static void
assert_short_counts(struct server_fixture *d, unsigned runs, unsigned fallbacks)
{
	char lines[80];
	snprintf(lines, sizeof(lines), "short_script_runs:%u\r\nshort_script_fallbacks:%u\r\n",
		 runs, fallbacks);
	ck_assert_ptr_nonnull(strstr(say(d, "INFO stats"), lines));
}

START_TEST(short_scripts_are_counted_and_can_be_turned_off)
{
	static const char counter[] = "return redis.call('incr', 'n')";
	/* The short-script interpreter stops at an array reply. */
	static const char falls_back[] = "redis.call('incr', 'n') return redis.call('mget', 'n')";
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(eval(d, counter, NULL), ":1\r\n");
	assert_short_counts(d, 1, 0);
	ck_assert_str_eq(eval(d, falls_back, NULL), "*1\r\n$1\r\n2\r\n");
	assert_short_counts(d, 2, 1);
	ck_assert_str_eq(eval(d, "for i = 1, 2 do end return 0", NULL), ":0\r\n");
	assert_short_counts(d, 2, 1);

	ck_assert_str_eq(say(d, "CONFIG SET short-script-interpreter no"), "+OK\r\n");
	ck_assert_str_eq(eval(d, counter, NULL), ":3\r\n");
	ck_assert_str_eq(eval(d, "return 7", NULL), ":7\r\n");
	assert_short_counts(d, 2, 1);
	ck_assert_str_eq(say(d, "CONFIG SET short-script-interpreter yes"), "+OK\r\n");
	ck_assert_str_eq(eval(d, "return 7", NULL), ":7\r\n");
	assert_short_counts(d, 3, 1);

	say(d, "CONFIG RESETSTAT");
	assert_short_counts(d, 0, 0);
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"scripting", short_scripts_are_counted_and_can_be_turned_off,
		several_effects_are_one_transaction, undeclared_keys_are_reached,
		what_came_before_a_script_is_fed_before_it_stops_others,
		scripts_of_declared_keys_lock_only_their_slots,
		one_script_at_a_time_may_use_undeclared_keys,
		queued_function_may_be_replaced_by_one_with_undeclared_keys,
		numbers_reach_commands_as_printf_writes_them, commands_are_refused_as_in_redis,
		each_refusal_of_a_call_has_its_counter, who_wants_to_debug_changes_no_data,
		long_script_is_told_to_others_and_can_be_killed,
		times_that_a_long_script_sets_count_from_its_start,
		wait_for_other_members_is_not_the_scripts_own_time,
		key_that_is_being_moved_is_not_changed_from_another_member,
		long_function_is_shown_whatever_its_name,
		call_that_would_wait_for_a_script_is_refused_as_any_other,
		script_that_has_written_is_not_killed, flush_in_a_script_does_not_wait_for_the_file,
		script_that_was_killed_unawares_does_not_write,
		script_without_the_lock_does_not_reach_another_slot);
}
