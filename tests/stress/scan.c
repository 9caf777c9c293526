/* tests/stress/scan.c - SCAN and DBSIZE beside transactions and scripts that replace keys.
 *
 * Each key is alone in its slot, and exists before and after every transaction. So each complete
 * scan must return all of them. One more key is added and deleted by any writer, so that DBSIZE has
 * two right answers.
 */
#include <sched.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "tests/stress/threads.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define LCORES    4 /* the last one reads */
#define KEYS      8
#define SCANS     1500
#define WORDS_MAX 5
#define YIELD_ONE 3 /* with fewer cores than threads, nothing would overlap without this */

struct lcore {
	struct server *server;
	struct allocator allocator;
	struct session session;
	char reply[4096];
};

struct run {
	struct server_group group;
	struct lcore lcores[LCORES];
	_Atomic bool done;
	uint64_t stopped; /* calls of SCAN that met a locked slot */
};

static void
interleave(void *owner, enum lock_moment moment)
{
	struct server *server = owner;
	if ((moment == BEFORE_INNER_CALL || moment == BETWEEN_COUNTS) &&
	    prng_below(&server->prng, YIELD_ONE) == 0)
		sched_yield();
}

/* Runs a command whose words end with NULL, and returns its reply. */
static const char *
say(struct lcore *lcore, const char *const *words)
{
	struct span argv[WORDS_MAX];
	struct call call = {.session = &lcore->session, .argv = argv};
	struct resp_writer w = {.at = (uint8_t *)lcore->reply,
				.end = (uint8_t *)lcore->reply + sizeof(lcore->reply) - 1,
				.sink = &call_nowhere};
	for (; words[call.argc] != NULL; call.argc++)
		argv[call.argc] = span_of(words[call.argc]);
	call_identify(lcore->server, &call);
	while (!call_lock(lcore->server, &call, true))
		sched_yield();
	call_execute(lcore->server, &call, &w);
	server_unlock(lcore->server);
	*w.at = '\0';
	THREADS_CHECK(w.errors == 0);
	return lcore->reply;
}

#define SAY(lcore, ...) say(lcore, (const char *const[]){__VA_ARGS__, NULL})

static const char *const keys[KEYS] = {"key0", "key1", "key2", "key3",
				       "key4", "key5", "key6", "key7"};

static void
write_once(struct lcore *lcore)
{
	const char *key = keys[prng_below(&lcore->server->prng, KEYS)];
	SAY(lcore, "MULTI");
	SAY(lcore, "DEL", key);
	SAY(lcore, "HSET", key, "price", "1");
	SAY(lcore, "EXEC");
	SAY(lcore, "EVAL", "redis.call('del', KEYS[1]) redis.call('set', KEYS[1], 1)", "1", key);
	if (prng_below(&lcore->server->prng, 2) == 0)
		SAY(lcore, "SET", "passing", "1");
	else
		SAY(lcore, "DEL", "passing");
}

static void
read_once(struct run *run, struct lcore *lcore)
{
	char cursor[32] = "0";
	unsigned found = 0;
	for (;;) {
		const char *reply = SAY(lcore, "SCAN", cursor, "COUNT", "1000");
		for (unsigned i = 0; i < KEYS; i++)
			found |= (unsigned)(strstr(reply, keys[i]) != NULL) << i;
		THREADS_CHECK(sscanf(reply, "*2 $%*[0-9] %31[0-9]", cursor) == 1);
		if (strcmp(cursor, "0") == 0)
			break;
		run->stopped++;
		sched_yield();
	}
	THREADS_CHECK(found == (1u << KEYS) - 1);
	long size = strtol(SAY(lcore, "DBSIZE") + 1, NULL, 10);
	THREADS_CHECK(size == KEYS || size == KEYS + 1);
}

static void
lcore_main(void *owner, unsigned self)
{
	struct run *run = owner;
	struct lcore *lcore = &run->lcores[self - 1];
	while (self < LCORES && !atomic_load_explicit(&run->done, memory_order_relaxed))
		write_once(lcore);
	for (unsigned i = 0; self == LCORES && (i < SCANS || run->stopped < SCANS); i++)
		read_once(run, lcore);
	atomic_store_explicit(&run->done, true, memory_order_relaxed);
}

int
main(void)
{
	static struct run run = {.group.count = LCORES};
	struct config config;
	THREADS_CHECK(config_init(&config));
	for (unsigned i = 0; i < LCORES; i++) {
		struct lcore *lcore = &run.lcores[i];
		allocator_init_libc(&lcore->allocator);
		lcore->server =
			server_create(&(struct server_options){.commands = redis_commands(),
							       .hooks = default_hooks(),
							       .config = &config,
							       .allocator = &lcore->allocator,
							       .group = &run.group,
							       .number = i,
							       .seed = i + 1,
							       .version = "0"});
		THREADS_CHECK(lcore->server != NULL);
		lcore->server->watch.interleave = interleave;
		session_open(lcore->server, &lcore->session, "127.0.0.1:1", "127.0.0.1:2", 0);
	}
	for (unsigned i = 0; i < KEYS; i++)
		SAY(&run.lcores[0], "SET", keys[i], "1");
	for (unsigned i = 0; i < LCORES; i++)
		write_once(&run.lcores[i]);
	threads_run(&run, LCORES, lcore_main);
	printf("stress/scan: %lu calls met a locked slot\n", run.stopped);
	for (unsigned i = 0; i < LCORES; i++)
		session_close(run.lcores[i].server, &run.lcores[i].session);
	for (unsigned i = 0; i < LCORES; i++)
		server_destroy(run.lcores[i].server);
	config_free(&config);
	return 0;
}
