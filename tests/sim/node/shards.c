/* tests/sim/node/shards.c - reads slot tables, links and digests in the nodes' memory. */
#include "tests/sim/node/shards.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/store/slot_table.h"
#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/world.h"

#define ID_LEN   40
#define HEAL_US  30000000
#define EQUAL_US 15000000
#define LOOK_US  20000
#define EVEN_US  2000000
/* The cluster must be whole for so long, so that earlier cuts have been noticed and are over. */
#define SETTLED_US 3000000
#define MEMORY_MAX (24ull << 20) /* of a node without keys */
/* This connection, the replica's, and one that is closing. */
#define CLIENTS_LEFT 3

/* ---- files ---- */

static void
write_file(const struct world *w, const struct host *host, char ids[][ID_LEN + 1])
{
	unsigned shards = w->host_count / 2;
	char path[256];
	snprintf(path, sizeof(path), "%s/nodes.conf", host->dir);
	FILE *file = fopen(path, "w");
	ASSERT(file != NULL);
	for (unsigned i = 0; i < w->host_count; i++) {
		unsigned shard = i % shards;
		fprintf(file, "%s 10.0.0.%u:%u@%u %s%s %s 0 0 %u connected", ids[i], i + 1,
			HOST_PORT, HOST_PORT + 10000, i == host->id ? "myself," : "",
			i < shards ? "master" : "slave", i < shards ? "-" : ids[shard], shard + 1);
		if (i < shards)
			fprintf(file, " %u-%u", SLOT_COUNT * i / shards,
				SLOT_COUNT * (i + 1) / shards - 1);
		fputc('\n', file);
	}
	fprintf(file, "vars currentEpoch %u lastVoteEpoch 0\n", shards);
	fclose(file);
}

void
shards_write_files(struct world *w)
{
	char ids[WORLD_HOSTS_MAX][ID_LEN + 1] = {{0}};
	for (unsigned i = 0; i < w->host_count; i++)
		for (unsigned k = 0; k < ID_LEN; k++)
			ids[i][k] = "0123456789abcdef"[scheduler_random(16)];
	for (unsigned i = 0; i < w->host_count; i++)
		write_file(w, &w->hosts[i], ids);
}

/* ---- is anything missing? ---- */

static unsigned
served(const struct host *host)
{
	unsigned count = 0;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		count += slot_word_state(slot_table_get(host->node.group.slots, (uint16_t)slot)) ==
			 SLOT_LOCAL;
	return count;
}

const char *
shards_missing(const struct world *w)
{
	unsigned replicas[WORLD_HOSTS_MAX] = {0}, slots = 0;
	for (unsigned i = 0; i < w->host_count; i++) {
		const struct host *host = &w->hosts[i];
		if (!host->alive || host->frozen)
			return "a node is away";
		if ((slot_table_mode(host->node.group.slots) & SLOT_MODE_OK) == 0)
			return "a node's cluster_state is not ok";
		if (!host_is_replica(host))
			continue;
		if (!host_in_sync(host) || host_primary(host) >= w->host_count)
			return "a replica is not in sync";
		replicas[host_primary(host)]++;
	}
	for (unsigned i = 0; i < w->host_count; i++) {
		const struct host *host = &w->hosts[i];
		if (host_is_replica(host))
			continue;
		if (replicas[i] != 1 || host_replicas_online(host) != 1)
			return "a primary has no replica, or several";
		slots += served(host);
	}
	return slots == SLOT_COUNT ? NULL : "not every slot is served once";
}

bool
shards_heal(struct world *w, const char *after)
{
	uint64_t until_us = scheduler_now_us() + HEAL_US, whole_from_us = scheduler_now_us();
	while (scheduler_now_us() < whole_from_us + SETTLED_US && !violated()) {
		const char *missing = shards_missing(w);
		if (missing != NULL)
			whole_from_us = scheduler_now_us() + LOOK_US;
		if (missing != NULL && scheduler_now_us() > until_us)
			violate("not whole %d s after %s: %s", HEAL_US / 1000000, after, missing);
		scheduler_sleep(LOOK_US);
	}
	return !violated();
}

/* Returns a primary with so many replicas; NULL if there is none. replica: the last of them. */
static const struct host *
with_replicas(const struct world *w, unsigned count, unsigned *replica)
{
	for (unsigned i = 0; i < w->host_count; i++) {
		unsigned found = 0;
		for (unsigned k = 0; k < w->host_count; k++)
			if (host_in_sync(&w->hosts[k]) && host_primary(&w->hosts[k]) == i) {
				*replica = k;
				found++;
			}
		if (found == count && served(&w->hosts[i]) > 0)
			return &w->hosts[i];
	}
	return NULL;
}

void
shards_even(const struct world *w)
{
	uint64_t until_us = scheduler_now_us() + HEAL_US;
	struct answer answer;
	unsigned replica;
	while (scheduler_now_us() < until_us && shards_missing(w) != NULL && !violated()) {
		const struct host *orphan = with_replicas(w, 0, &replica);
		if (orphan != NULL && with_replicas(w, 2, &replica) != NULL) {
			excuse(REPLICA_REASSIGNED, "%s has no replica", orphan->name);
			operator_ask(orphan->id, &answer, "CLUSTER MYID");
			operator_ask(replica, &answer, "CLUSTER REPLICATE %s", answer.text);
		}
		scheduler_sleep(EVEN_US);
	}
}

void
shards_list(const struct world *w, struct pair *out)
{
	for (unsigned i = 0; i < w->host_count; i++)
		if (host_is_replica(&w->hosts[i]))
			*out++ = (struct pair){host_primary(&w->hosts[i]), i};
}

/* ---- are members equal? ---- */

static void
ask_host(struct caller *c, unsigned host, struct answer *out, const char *command)
{
	*out = (struct answer){.kind = ANSWER_NONE};
	for (unsigned i = 0; i < OPERATOR_ATTEMPTS && out->kind == ANSWER_NONE; i++) {
		if (i > 0)
			caller_hang_up(c);
		if ((c->conn == NULL || c->host != host) && caller_call(c, host))
			caller_ask(c, out, "READONLY");
		caller_ask(c, out, "%s", command);
	}
	if (out->kind == ANSWER_NONE || out->kind == ANSWER_ERROR)
		violate("n%u answers %s to %s", host, out->text, command);
}

static bool
equal(struct world *w, const struct pair *pair, struct caller *c)
{
	struct answer digests[2];
	ask_host(c, pair->primary, &digests[0], "DEBUG DIGEST");
	ask_host(c, pair->replica, &digests[1], "DEBUG DIGEST");
	return host_offset(&w->hosts[pair->primary]) == host_offset(&w->hosts[pair->replica]) &&
	       strcmp(digests[0].text, digests[1].text) == 0;
}

void
shards_compare_pair(struct world *w, const struct pair *pair)
{
	struct caller c = {.conn = NULL};
	uint64_t until_us = scheduler_now_us() + EQUAL_US;
	while (!equal(w, pair, &c) && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("H2: n%u and its replica n%u do not hold the same: offsets %lu and "
				"%lu",
				pair->primary, pair->replica, host_offset(&w->hosts[pair->primary]),
				host_offset(&w->hosts[pair->replica]));
		scheduler_sleep(LOOK_US);
	}
	caller_hang_up(&c);
}

/* Reads the key of a book from one host, if that has its slot. */
static void
compare_book(struct world *w, struct caller *c, struct book *book)
{
	struct answer answer;
	char command[64];
	snprintf(command, sizeof(command), "GET %s", book->key);
	caller_ask(c, &answer, "%s", command);
	if (answer.kind == ANSWER_ERROR && strncmp(answer.text, "MOVED", 5) == 0)
		return;
	struct glance before = book_look(book, &w->hosts[c->host]);
	if (answer.kind != ANSWER_TEXT && answer.kind != ANSWER_NULL)
		violate("n%u answers %s to %s", c->host, answer.text, command);
	book_read(book, &before, &w->hosts[c->host], (uint32_t)strtoul(answer.text, NULL, 10));
}

static void
compare_host(struct world *w, unsigned host)
{
	struct caller c = {.conn = NULL};
	struct answer answer;
	if (!caller_call(&c, host)) {
		violate("n%u takes no connection", host);
		return;
	}
	caller_ask(&c, &answer, "READONLY");
	for (unsigned f = 0; f < w->clients.family_count; f++)
		for (unsigned b = 0; b < w->clients.families[f].book_count; b++)
			compare_book(w, &c, &w->clients.families[f].books[b]);
	uint32_t clients = atomic_load(&w->hosts[host].node.clients);
	if (clients > CLIENTS_LEFT) {
		/* A client's RST is sent once and may be lost; keepalive would notice after
		 * minutes. CLIENT KILL ends such connections, but not a client that hangs. */
		caller_ask(&c, &answer, "CLIENT KILL TYPE normal SKIPME yes");
		scheduler_sleep(SETTLED_US);
		clients = atomic_load(&w->hosts[host].node.clients);
	}
	if (clients > CLIENTS_LEFT)
		violate("n%u still has %u clients", host, clients);
	caller_hang_up(&c);
}

/* Without keys the members of a shard must use as little memory as at the start. */
static void
empty_pair(struct world *w, const struct pair *pair)
{
	const unsigned members[] = {pair->primary, pair->replica};
	uint64_t until_us = scheduler_now_us() + EQUAL_US;
	struct answer answer;
	operator_ask(pair->primary, &answer,
		     "FLUSHALL nonsense"); /* an error, which must not reach the replica */
	operator_ask(pair->primary, &answer, "FLUSHALL");
	shards_compare_pair(w, pair);
	for (unsigned i = 0; i < 2 && !violated(); i++) {
		const struct host *host = &w->hosts[members[i]];
		while (host_memory(host) > MEMORY_MAX && scheduler_now_us() < until_us)
			scheduler_sleep(LOOK_US);
		if (host_memory(host) > MEMORY_MAX)
			violate("%s holds %lu bytes, and no key", host->name, host_memory(host));
	}
}

void
shards_compare(struct world *w)
{
	struct pair pairs[WORLD_HOSTS_MAX];
	shards_list(w, pairs);
	for (unsigned i = 0; i < w->host_count / 2 && !violated(); i++)
		shards_compare_pair(w, &pairs[i]);
	for (unsigned i = 0; i < w->host_count && !violated(); i++)
		compare_host(w, i);
	for (unsigned i = 0; i < w->host_count / 2 && !violated(); i++)
		empty_pair(w, &pairs[i]);
}
