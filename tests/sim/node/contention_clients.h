/* tests/sim/node/contention_clients.h - the clients of one round of contention.h. */
#pragma once
#include <stdint.h>

#define ROUND_TAGS       4
#define ROUND_KEY_MAX    32
#define ROUND_FILLERS    400 /* keys of DEBUG POPULATE, if there is no cluster */
#define ROUND_PUSHES_MAX 1024

struct host;

/* Keys that one command uses together have the same hash tag in a cluster. */
enum round_key {
	KEY_ACCOUNT,                 /* the first of four */
	KEY_QUEUE = KEY_ACCOUNT + 4, /* the first of two */
	KEY_LOG = KEY_QUEUE + 2,
	KEY_LIST,
	KEY_EARLIER,
	KEY_LATER,
	KEY_COUNTER,
	KEY_COUNT,
};

struct round {
	struct host *primary, *replica;
	uint64_t reign; /* of the primary when the round began */
	char tags[ROUND_TAGS][8];
	char keys[KEY_COUNT][ROUND_KEY_MAX];
	bool dialing, begun; /* the clients connect one by one, and begin together */
	unsigned running;    /* clients */
	unsigned appended, increments, pushed; /* writes that were answered */
	bool popped[ROUND_PUSHES_MAX + 1];
};

/* Starts the clients. The hosts must be set, and the rest of the round zero. */
void round_start(struct round *r);
/* Checks the primary's keys when no client runs any more. */
void round_check(struct round *r);
/* Returns false if the round cannot go on: after a violation, or a failover. */
bool round_goes_on(const struct round *r);
