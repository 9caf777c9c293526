/* tests/sim/node/chaos/damage.c - compares digests, while the clients pause. */
#include "tests/sim/node/chaos/damage.h"

#include <string.h>

#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/recovery.h"

#define FLIPS    10
#define RESTORES 4
#define WRITES   8
#define ASK_US   (10 * SECOND)
#define SCRIPT                                                                                     \
	"EVAL redis.call('INCR',KEYS[1])"                                                          \
	"redis.call('SET',KEYS[1]..ARGV[1],('x'):rep(ARGV[1])) 1 {b}n"

static struct answer digest;

/* The tag {b} is in the first shard. Each script becomes a transaction. */
static void
write_keys(unsigned primary)
{
	static const char *const commands[] = {"APPEND {b}string", "RPUSH {b}list",
					       "HINCRBY {b}hash field", "SADD {b}set", (SCRIPT)};
	struct answer answer;
	for (unsigned i = 0; i < WRITES; i++) {
		const char *command = commands[scheduler_random(5)];
		if (!run_ask(primary, ASK_US, &answer, "%s %lu", command,
			     10 + scheduler_random(90)))
			violate("not served: n%u refuses a write", primary);
	}
	run_sleep(one_in(2) ? 50 * MS : 300 * MS);
	run_ask(primary, ASK_US, &digest, "DEBUG DIGEST");
}

static void
end_primary(unsigned primary)
{
	static const enum fault_kind kinds[] = {KILL, KILL, CRASH, PLANNED_STOP, PLANNED_STOP};
	enum fault_kind kind = kinds[scheduler_random(5)];
	if (kind == KILL && one_in(2)) {
		run_sleep(100 * MS); /* the replicas sync their files */
		FOR_EACH (node, copies_shard(primary) & ~BIT(primary))
			faults_begin(KILL, node, 300 * MS);
	}
	faults_begin(kind, primary, 300 * MS);
	for (unsigned i = 0; i < 1000 && run.hosts[primary].alive; i++)
		run_sleep(20 * MS);
}

static void
check_shard(void)
{
	struct answer answer;
	faults_await_end();
	recovery_await_rest();
	FOR_EACH (node, violated() ? 0 : BIT(plan.members) - 1)
		if (!run_ask(node, ASK_US, &answer, "DEBUG DIGEST") ||
		    strcmp(answer.text, digest.text) != 0)
			violate("wrong keys: n%u does not have those from before the restart",
				node);
}

void
damage_flip_bits(void)
{
	clients_pause();
	for (unsigned i = 0; i < FLIPS && run_goes_on(); i++) {
		unsigned primary = copies_owner(0);
		write_keys(primary);
		end_primary(primary);
		files_flip_bit(primary);
		check_shard();
	}
	clients_resume();
}

void
damage_restore_folders(void)
{
	clients_pause();
	for (unsigned i = 0; i < RESTORES && run_goes_on(); i++) {
		unsigned primary = copies_owner(0);
		end_primary(primary);
		files_copy(primary, i % 2 == 0);
		faults_await_end();
		recovery_await_rest();
		write_keys(copies_owner(0));
		end_primary(primary);
		files_restore(primary);
		check_shard();
	}
	clients_resume();
}

static void
promote(unsigned node)
{
	struct answer answer;
	run_ask(node, ASK_US, &answer, "CLUSTER FAILOVER");
	recovery_await_rest();
}

void
damage_restore_epoch(void)
{
	clients_pause();
	run_sleep(plan.timeout_us); /* a failover waits for the links of all voters */
	files_copy(0, true);
	promote(1);
	promote(0);
	write_keys(0);
	end_primary(0);
	files_restore(0);
	check_shard();
	clients_resume();
}

void
damage_without_replica(void)
{
	clients_pause();
	write_keys(0);
	run_sleep(SECOND);
	faults_begin(KILL, 1, 10 * plan.timeout_us);
	faults_begin(KILL, 0, 300 * MS);
	files_flip_bit(0);
	check_shard();
	if (run.hosts[0].boots > run.hosts[1].boots)
		violate("n0 has ended by itself");
	clients_resume();
}
