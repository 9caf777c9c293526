/* tests/sim/node/lossless/shard.c - creates the hosts, and does to them what an operator or a
 * failure would. */
#include "tests/sim/node/lossless/shard.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "app/control/cluster_node_state.h"
#include "cluster/view.h"
#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/scheduler.h"

#define TIMEOUT_MS_MIN  300
#define TIMEOUT_MS_SPAN 300
#define CLOCK_ERROR_MAX 50 /* per mille, so that two rates differ by less than 1/8 */
#define SWITCH_ONE      16
#define TELL_US         20000
#define TELL_ATTEMPTS   10
#define SHUTDOWN_US     500000
#define LOOK_US         1000
#define PATH_LEN        256

#define COMMON_DIRECTIVES "cluster-migration-barrier", "9", "repl-diskless-sync-delay", "0"

static bool
exists(const struct shard *s, unsigned host)
{
	return host < s->members || host >= MEMBERS_MAX;
}

/* The voters have slots 0 and 1, which no key of the workload has. */
static void
write_nodes_file(const struct shard *s, unsigned self)
{
	char path[PATH_LEN];
	snprintf(path, sizeof(path), "%s/nodes.conf", s->hosts[self].dir);
	FILE *file = fopen(path, "w");
	ASSERT(file != NULL);
	for (unsigned i = 0; i < SHARD_HOSTS; i++) {
		if (!exists(s, i))
			continue;
		fprintf(file, "%s 10.0.0.%u:%u@%u %s", s->ids[i], i + 1, HOST_PORT,
			HOST_PORT + 10000, i == self ? "myself," : "");
		if (i == 0)
			fputs("master - 0 0 3 connected 2-16383\n", file);
		else if (i < MEMBERS_MAX)
			fprintf(file, "slave %s 0 0 3 connected\n", s->ids[0]);
		else
			fprintf(file, "master - 0 0 %u connected %u\n", i - MEMBERS_MAX + 1,
				i - MEMBERS_MAX);
	}
	fputs("vars currentEpoch 3 lastVoteEpoch 0\n", file);
	fclose(file);
}

static struct host_shape
shape_of(const struct shard *s, unsigned host)
{
	static const char *const plain[] = {COMMON_DIRECTIVES, NULL};
	static const char *const member[] = {COMMON_DIRECTIVES, "sync-replication", "yes", NULL};
	static const char *const spare[] = {
		COMMON_DIRECTIVES, "sync-replication", "yes", "sync-eligible", "no", NULL};
	static const char *const both[] = {
		COMMON_DIRECTIVES, "sync-replication", "yes", "min-sync-replicas", "2", NULL};
	struct host_shape shape = {.data_lcores = 1,
				   .queues = 1,
				   .cluster = true,
				   .node_timeout_ms = (uint32_t)(s->timeout_us / 1000),
				   .directives = plain};
	if (host >= MEMBERS_MAX)
		return shape;
	shape.data_lcores = 1 + (unsigned)scheduler_random(3);
	shape.queues = 1 + (unsigned)scheduler_random(shape.data_lcores);
	shape.shard_timeout_ms = s->shard_timeout_ms;
	shape.switch_one = SWITCH_ONE;
	shape.clock_error = (int)scheduler_random(2 * CLOCK_ERROR_MAX + 1) - CLOCK_ERROR_MAX;
	if (s->needs_both)
		shape.directives = both;
	else if (s->mode)
		shape.directives = host == 3 && s->fourth == FOURTH_INELIGIBLE ? spare : member;
	return shape;
}

void
shard_begin(struct shard *s)
{
	snprintf(s->root, sizeof(s->root), "%s/pollis-sim-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ASSERT(mkdtemp(s->root) != NULL);
	s->members = s->fourth == FOURTH_NONE ? 3 : 4;
	s->timeout_us = (TIMEOUT_MS_MIN + scheduler_random(TIMEOUT_MS_SPAN)) * 1000;
	s->lease_us = s->timeout_us / 2;
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		for (unsigned k = 0; k < SHARD_ID_LEN; k++)
			s->ids[i][k] = "0123456789abcdef"[k == 0 ? scheduler_random(16) : i];
	for (unsigned i = 0; i < SHARD_HOSTS; i++) {
		if (!exists(s, i))
			continue;
		struct host_shape shape = shape_of(s, i);
		host_create(&s->hosts[i], i, &shape, s->root);
		write_nodes_file(s, i);
		host_boot(&s->hosts[i]);
	}
	callers_begin(CLIENT_HOST);
	env_say("---- %u members, node timeout %lu ms, shard timeout %u ms", s->members,
		s->timeout_us / 1000, s->shard_timeout_ms);
	/* A primary that starts with slots cannot know that it has lost nothing. */
	for (unsigned i = 0; s->mode && !shard_tell(s, 0, "CLUSTER FAILOVER TAKEOVER"); i++)
		ASSERT(i < TELL_ATTEMPTS);
}

static int
remove_entry(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
	(void)stat, (void)type, (void)ftw;
	return remove(path);
}

void
shard_end(struct shard *s)
{
	callers_end();
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		host_switch_off(&s->hosts[i]);
	nftw(s->root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

/* ---- state ---- */

bool
shard_is_primary(const struct shard *s, unsigned member)
{
	return s->hosts[member].alive && !host_is_replica(&s->hosts[member]);
}

unsigned
shard_settled_primary(const struct shard *s)
{
	unsigned primary = 0;
	while (primary < s->members && !shard_is_primary(s, primary))
		primary++;
	for (unsigned i = 0; i < s->members; i++) {
		const struct host *host = &s->hosts[i];
		if (i != primary &&
		    (!host_in_sync(host) ||
		     address_to_ipv4(host->node.repl->primary_address) != HOST_ADDRESS(primary)))
			return NOBODY;
	}
	return primary < s->members ? primary : NOBODY;
}

static bool
is_calm(const struct host *host)
{
	if (!host->alive)
		return false;
	const struct cluster *c = host->node.cluster->cluster;
	for (uint32_t i = 0; i < c->high; i++)
		if (c->nodes[i].in_use && node_has(&c->nodes[i], NODE_FAIL))
			return false;
	return c->manual.state == MANUAL_IDLE && c->election.state == ELECTION_IDLE &&
	       c->consent.wanted_ms == 0 && c->consent.outbid_ms == 0;
}

bool
shard_is_calm(const struct shard *s)
{
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		if (exists(s, i) && !is_calm(&s->hosts[i]))
			return false;
	return true;
}

void
shard_ask(const struct shard *s, unsigned member, const char *command, struct answer *answer)
{
	struct caller c = {.conn = NULL};
	*answer = (struct answer){.kind = ANSWER_NONE};
	if (s->hosts[member].alive && caller_call_within(&c, member, TELL_US)) {
		caller_say(&c, "%s", command);
		caller_hear_within(&c, answer, TELL_US);
	}
	caller_hang_up(&c);
}

uint64_t
shard_reached(struct shard *s, unsigned member)
{
	const struct host *host = &s->hosts[member];
	if (host->alive && host_offset(host) > s->reached[member])
		s->reached[member] = host_offset(host);
	return s->reached[member];
}

/* ---- faults ---- */

bool
shard_tell(struct shard *s, unsigned member, const char *command)
{
	struct answer answer;
	env_say("---- n%u: %s", member, command);
	shard_ask(s, member, command, &answer);
	if (answer.kind == ANSWER_ERROR)
		env_say("---- n%u answers %s", member, answer.text);
	return answer.kind != ANSWER_NONE && answer.kind != ANSWER_ERROR;
}

static const char *
path_of(const struct shard *s, unsigned member, const char *name, char path[PATH_LEN])
{
	snprintf(path, PATH_LEN, "%s/%s", s->hosts[member].dir, name);
	return path;
}

void
shard_save(const struct shard *s, unsigned member)
{
	struct caller c = {.conn = NULL};
	struct answer answer = {.kind = ANSWER_NONE};
	env_say("---- %s: SAVE", s->hosts[member].name);
	if (caller_call(&c, member))
		caller_ask(&c, &answer, "SAVE");
	caller_hang_up(&c);
	if (answer.kind != ANSWER_TEXT)
		violate("n%u answers SAVE with '%s'", member, answer.text);
}

void
shard_keep_file(const struct shard *s, unsigned member)
{
	char last[PATH_LEN], old[PATH_LEN];
	(void)!link(path_of(s, member, "dump.rdb", last), path_of(s, member, "old.rdb", old));
}

static void
end_member(struct shard *s, unsigned member, void (*kill)(struct host *host))
{
	if (!s->hosts[member].alive)
		return;
	env_say("---- n%u is killed", member);
	interleave_end(&s->hosts[member]);
	shard_reached(s, member);
	kill(&s->hosts[member]);
}

void
shard_kill(struct shard *s, unsigned member)
{
	end_member(s, member, host_kill_somehow);
}

void
shard_crash(struct shard *s, unsigned member)
{
	end_member(s, member, host_kill_process);
}

void
shard_shut_down(struct shard *s, unsigned member)
{
	const struct host *host = &s->hosts[member];
	uint64_t until_us = scheduler_now_us() + SHUTDOWN_US;
	shard_tell(s, member,
		   scheduler_random(2) == 0 ? "SHUTDOWN SAVE" : "SHUTDOWN SAVE FAILOVER");
	while (host->alive && !host_has_ended(host) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	shard_kill(s, member);
}

void
shard_restart(struct shard *s, unsigned member, enum restart_data data)
{
	static const char *const names[] = {"empty", "from its last file", "from an old file"};
	char last[PATH_LEN], old[PATH_LEN];
	if (s->hosts[member].alive)
		return;
	env_say("---- n%u restarts %s", member, names[data]);
	if (data != DATA_LAST_FILE)
		unlink(path_of(s, member, "dump.rdb", last));
	if (data == DATA_OLD_FILE)
		rename(path_of(s, member, "old.rdb", old), last);
	host_boot(&s->hosts[member]);
}

static const char *const traffic_names[] = {"nothing", "data", "the bus", "everything"};

void
shard_hold(unsigned from, unsigned to, enum net_traffic traffic)
{
	env_say("---- held from hosts %#x to hosts %#x: %s", from, to, traffic_names[traffic]);
	for (unsigned a = 0; a < SHARD_HOSTS; a++)
		for (unsigned b = 0; b < SHARD_HOSTS; b++)
			if (a != b && (from & BIT(a)) != 0 && (to & BIT(b)) != 0)
				net_hold(a, b, traffic);
}

void
shard_hold_both_ways(unsigned a, unsigned b, enum net_traffic traffic)
{
	shard_hold(a, b, traffic);
	shard_hold(b, a, traffic);
}

void
shard_reject(unsigned a, unsigned b, enum net_traffic traffic)
{
	env_say("---- rejected between hosts %#x and hosts %#x: %s", a, b, traffic_names[traffic]);
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		for (unsigned k = 0; k < SHARD_HOSTS; k++)
			if ((a & BIT(i)) != 0 && (b & BIT(k)) != 0) {
				net_reject(i, k, traffic);
				net_reject(k, i, traffic);
			}
}

void
shard_heal(struct shard *s)
{
	env_say("---- all faults end");
	net_heal();
	for (unsigned i = 0; i < s->members; i++)
		if (s->hosts[i].alive)
			host_freeze(&s->hosts[i], false);
		else
			shard_restart(s, i, DATA_LAST_FILE);
}
