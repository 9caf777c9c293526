/* tests/sim/node/lossless/shard.c - creates the hosts, and does to them what an operator or a
 * failure would. */
#include "tests/sim/node/lossless/shard.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define TIMEOUT_MS_MIN  300
#define TIMEOUT_MS_SPAN 300
#define CLOCK_ERROR_MAX 50 /* per mille, so that two rates differ by less than 1/8 */
#define SWITCH_ONE      16
#define TELL_US         20000
#define TELL_ATTEMPTS   100
#define SHUTDOWN_US     500000
#define SWITCH_US       30000000
#define LOOK_US         1000
#define PATH_LEN        256

static bool
exists(const struct shard *s, unsigned host)
{
	return host < s->members || (host >= MEMBERS_MAX && host < MEMBERS_MAX + s->setup.voters);
}

const char *
shard_files_name(enum files files)
{
	static const char *const names[FILES_COUNT] = {"rdb", "everysec", "always"};
	return names[files];
}

/* The voters have the first slots, which no key of the workload has. */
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
			fprintf(file, "master - 0 0 3 connected %u-16383\n", s->setup.voters);
		else if (i < MEMBERS_MAX)
			fprintf(file, "slave %s 0 0 3 connected\n", s->ids[0]);
		else
			fprintf(file, "master - 0 0 %u connected %u\n", i - MEMBERS_MAX + 1,
				i - MEMBERS_MAX);
	}
	fputs("vars currentEpoch 3 lastVoteEpoch 0\n", file);
	fclose(file);
}

static const char *
yes_or_no(bool yes)
{
	return yes ? "yes" : "no";
}

static void
set_directives(struct shard *s, unsigned host, bool mode)
{
	const struct setup *setup = &s->setup;
	bool is_member = host < MEMBERS_MAX;
	/* clang-format off */
	const char *const directives[2 * DIRECTIVES_MAX] = {
		"cluster-migration-barrier", "9",
		"repl-diskless-sync-delay", "0",
		"sync-replication", yes_or_no(is_member && mode),
		"sync-census", yes_or_no(setup->census),
		"sync-eligible", yes_or_no(host != 3 || setup->spares != SPARES_INELIGIBLE),
		"min-sync-replicas", is_member && setup->needs_both ? "2" : "1",
		"appendonly", yes_or_no(is_member && setup->files != FILES_RDB),
		"appendfsync", setup->files == FILES_ALWAYS ? "always" : "everysec",
		setup->address ? "replica-set" : nullptr, "set 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379",
		"service-address", "10.0.0.200"};
	/* clang-format on */
	memcpy(s->directives[host], directives, sizeof(directives));
}

static struct host_shape
shape_of(const struct shard *s, unsigned host)
{
	struct host_shape shape = {.data_lcores = 1,
				   .queues = 1,
				   .cluster = true,
				   .node_timeout_ms = (uint32_t)(s->timeout_us / 1000),
				   .directives = s->directives[host]};
	if (host >= MEMBERS_MAX)
		return shape;
	shape.data_lcores = 1 + (unsigned)scheduler_random(3);
	shape.queues = 1 + (unsigned)scheduler_random(shape.data_lcores);
	shape.shard_timeout_ms = s->setup.shard_timeout_ms;
	shape.switch_one = SWITCH_ONE;
	shape.clock_error = (int)scheduler_random(2 * CLOCK_ERROR_MAX + 1) - CLOCK_ERROR_MAX;
	return shape;
}

/* A primary that starts with slots and without a mark could not know that it has lost nothing. */
static void
begin_mode(struct shard *s)
{
	uint64_t until_us = scheduler_now_us() + SWITCH_US;
	while (shard_settled_primary(s) == NOBODY && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	shard_configure(s, EVERYBODY, "sync-replication", "yes");
	shard_await_mode(s, true);
	for (unsigned i = 0; i < s->members; i++)
		set_directives(s, i, true);
}

/* The other two members join by themselves. */
static void
found_set(struct shard *s)
{
	uint64_t until_us = scheduler_now_us() + SWITCH_US;
	struct answer info;
	if (scheduler_random(2) == 0) {
		env_say("---- the clients obey ARP announcements");
		callers_obey_announcements();
	}
	do {
		scheduler_sleep(TELL_US);
		shard_ask(s, 0, "INFO replication", &info);
	} while (strstr(info.text, "sync_waits_for:init") == nullptr &&
		 scheduler_now_us() < until_us);
	shard_insist(s, 0, "CLUSTER INIT");
	for (unsigned i = 0; i < s->members; i++)
		memcpy(s->ids[i], s->hosts[i].node.cluster->cluster->nodes[0].id.bytes,
		       SHARD_ID_LEN);
}

void
shard_begin(struct shard *s, const struct setup *setup)
{
	*s = (struct shard){.setup = *setup};
	snprintf(s->root, sizeof(s->root), "%s/pollis-sim-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ASSERT(mkdtemp(s->root) != NULL);
	s->members = 3 + (setup->spares != SPARES_NONE) + (setup->spares == SPARES_TWO);
	s->timeout_us = (TIMEOUT_MS_MIN + scheduler_random(TIMEOUT_MS_SPAN)) * 1000;
	s->lease_us = s->timeout_us / 2;
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		for (unsigned k = 0; k < SHARD_ID_LEN; k++)
			s->ids[i][k] = "0123456789abcdef"[k == 0 ? scheduler_random(16) : i];
	for (unsigned i = 0; i < SHARD_HOSTS; i++) {
		if (!exists(s, i))
			continue;
		set_directives(s, i, setup->address);
		struct host_shape shape = shape_of(s, i);
		host_create(&s->hosts[i], i, &shape, s->root);
		if (!setup->address)
			write_nodes_file(s, i);
		if (i < s->members)
			volume_mount(&s->hosts[i]);
		host_boot(&s->hosts[i]);
	}
	callers_begin(CLIENT_HOST);
	env_say("---- %u members, %u voters, files: %s, census: %s, node timeout %lu ms, shard "
		"timeout %u ms",
		s->members, setup->voters, shard_files_name(setup->files), yes_or_no(setup->census),
		s->timeout_us / 1000, setup->shard_timeout_ms);
	if (setup->address)
		found_set(s);
	else if (setup->mode)
		begin_mode(s);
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
	for (unsigned i = 0; i < SHARD_HOSTS; i++) {
		if (i < s->members)
			volume_unmount(&s->hosts[i]);
		host_switch_off(&s->hosts[i]);
	}
	nftw(s->root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

/* ---- state ---- */

unsigned
shard_members(const struct shard *s)
{
	return (BIT(s->members) - 1) & ~s->gone;
}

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
		if (i != primary && (s->gone & BIT(i)) == 0 &&
		    (!host_in_sync(host) ||
		     address_to_ipv4(host->node.repl->primary_address) != HOST_ADDRESS(primary)))
			return NOBODY;
	}
	return primary < s->members ? primary : NOBODY;
}

static bool
is_gone(const struct shard *s, const struct node_id *id)
{
	for (unsigned i = 0; i < s->members; i++)
		if (memcmp(id->bytes, s->ids[i], SHARD_ID_LEN) == 0)
			return (s->gone & BIT(i)) != 0;
	return false;
}

static bool
is_calm(const struct shard *s, const struct host *host)
{
	if (!host->alive)
		return false;
	const struct cluster *c = host->node.cluster->cluster;
	for (uint32_t i = 0; i < c->high; i++)
		if (c->nodes[i].in_use && node_has(&c->nodes[i], NODE_FAIL) &&
		    !is_gone(s, &c->nodes[i].id))
			return false;
	return c->manual.state == MANUAL_IDLE && c->election.state == ELECTION_IDLE &&
	       c->consent.wanted_ms == 0 && c->consent.outbid_ms == 0;
}

bool
shard_is_calm(const struct shard *s)
{
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		if (exists(s, i) && (s->gone & BIT(i)) == 0 && !is_calm(s, &s->hosts[i]))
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

void
shard_await_mode(const struct shard *s, bool on)
{
	uint64_t until_us = scheduler_now_us() + SWITCH_US;
	for (unsigned i = 0; i < s->members; i++)
		while (s->hosts[i].node.repl->sync_repl.on != on && !violated()) {
			if (scheduler_now_us() > until_us)
				violate("no progress: n%u does not switch the mode", i);
			scheduler_sleep(LOOK_US);
		}
}

uint64_t
shard_promise(const struct shard *s, unsigned member)
{
	const struct host *host = &s->hosts[member];
	return host->alive ? host->node.cluster->cluster->live.promised_epoch : s->promised[member];
}

/* ---- faults ---- */

void
shard_bump(struct shard *s, unsigned member)
{
	struct cluster *c = s->hosts[member].alive ? s->hosts[member].node.cluster->cluster : NULL;
	if (c != NULL && c->consent.on && c->consent.leads)
		c->consent.wanted_ms = c->now_ms;
	shard_tell(s, member, "CLUSTER SAVECONFIG"); /* its next step comes at once */
}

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

void
shard_insist(const struct shard *s, unsigned host, const char *command)
{
	struct caller c = {.conn = NULL};
	struct answer answer = {.kind = ANSWER_NONE};
	env_say("---- %s: %s", s->hosts[host].name, command);
	if (caller_call(&c, host))
		caller_ask(&c, &answer, "%s", command);
	caller_hang_up(&c);
	if (answer.kind != ANSWER_TEXT && answer.kind != ANSWER_NUMBER)
		violate("n%u answers %s with '%s'", host, command, answer.text);
}

void
shard_configure(struct shard *s, unsigned members, const char *name, const char *value)
{
	char command[PATH_LEN];
	snprintf(command, sizeof(command), "CONFIG SET %s %s", name, value);
	for (unsigned i = 0; i < s->members; i++)
		for (unsigned n = 0;
		     (members & BIT(i)) != 0 && s->hosts[i].alive && n < TELL_ATTEMPTS; n++)
			if (shard_tell(s, i, command))
				break;
}

static const char *
path_of(const struct shard *s, unsigned member, const char *name, char path[PATH_LEN])
{
	snprintf(path, PATH_LEN, "%s/%s", s->hosts[member].dir, name);
	return path;
}

void
shard_keep_file(const struct shard *s, unsigned member)
{
	char last[PATH_LEN], old[PATH_LEN];
	(void)!link(path_of(s, member, "dump.rdb", last), path_of(s, member, "old.rdb", old));
}

void
shard_delete_files(const struct shard *s, unsigned member)
{
	char path[PATH_LEN];
	env_say("---- n%u loses its append-only files", member);
	nftw(path_of(s, member, "appendonlydir", path), remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static void
end_member(struct shard *s, unsigned member, void (*kill)(struct host *host))
{
	if (!s->hosts[member].alive)
		return;
	env_say("---- n%u is killed", member);
	interleave_end(&s->hosts[member]);
	shard_reached(s, member);
	s->promised[member] = shard_promise(s, member);
	volume_kill(&s->hosts[member], kill);
}

void
shard_kill(struct shard *s, unsigned member)
{
	end_member(s, member, host_kill_somehow);
	if (scheduler_random(3) != 0)
		volume_lose_power(&s->hosts[member]);
}

/* The lcores are frozen, so that no node learns of another's end. */
void
shard_lose_power(struct shard *s, unsigned members)
{
	env_say("---- the power of hosts %#x fails", members);
	for (unsigned i = 0; i < s->members; i++)
		if ((members & BIT(i)) != 0 && s->hosts[i].alive)
			host_freeze(&s->hosts[i], true);
	for (unsigned i = 0; i < s->members; i++) {
		if ((members & BIT(i)) == 0)
			continue;
		end_member(s, i, host_kill);
		host_switch_off(&s->hosts[i]);
		volume_lose_power(&s->hosts[i]);
	}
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
	if (s->hosts[member].alive || (s->gone & BIT(member)) != 0)
		return;
	data = s->setup.files == FILES_RDB ? data : DATA_LAST_FILE;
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
shard_cut(unsigned from, unsigned to)
{
	env_say("---- cut from hosts %#x to hosts %#x", from, to);
	for (unsigned a = 0; a <= CLIENT_HOST; a++)
		for (unsigned b = 0; b <= CLIENT_HOST; b++)
			if ((from & BIT(a)) != 0 && (to & BIT(b)) != 0)
				net_cut(a, b, true);
}

void
shard_revive(struct shard *s, unsigned members)
{
	for (unsigned i = 0; i < s->members; i++) {
		if ((members & BIT(i)) == 0)
			continue;
		if (volume_has_exited(&s->hosts[i]))
			shard_kill(s, i);
		shard_restart(s, i, DATA_LAST_FILE);
	}
}

void
shard_heal(struct shard *s)
{
	env_say("---- all faults end");
	net_heal();
	for (unsigned i = 0; i < s->members; i++) {
		*volume_faults(&s->hosts[i]) = (struct volume_faults){0};
		if (s->hosts[i].alive && !volume_has_exited(&s->hosts[i]))
			host_freeze(&s->hosts[i], false);
	}
}
