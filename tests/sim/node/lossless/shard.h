/* tests/sim/node/lossless/shard.h - the cluster of one seed: a shard under test, and two voters.
 *
 *     hosts 0 to 2   the members: at first, host 0 is the primary
 *     host 3         a fourth member, in some seeds
 *     hosts 4, 5     primaries with one slot each, outside the mode
 *
 * Groups of hosts are bit masks. The voters are a quorum without the shard, so any replica that
 * reaches both can win an election.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/host.h"
#include "tests/sim/node/net.h"

#define MEMBERS_MAX  4
#define SHARD_HOSTS  6
#define CLIENT_HOST  SHARD_HOSTS
#define NOBODY       SHARD_HOSTS
#define BIT(host)    (1u << (host))
#define VOTERS       (BIT(4) | BIT(5))
#define EVERYBODY    (BIT(SHARD_HOSTS) - 1)
#define SHARD_ID_LEN 40

struct answer;

enum fourth_member { FOURTH_NONE, FOURTH_ELIGIBLE, FOURTH_INELIGIBLE };
enum restart_data { DATA_NONE, DATA_LAST_FILE, DATA_OLD_FILE, DATA_KIND_COUNT };

struct shard {
	bool mode;       /* sync-replication */
	bool needs_both; /* min-sync-replicas 2, with three members */
	enum fourth_member fourth;
	unsigned members;
	uint32_t shard_timeout_ms;
	uint64_t timeout_us, lease_us; /* a shard timeout makes the lease shorter than this */
	char root[64], ids[SHARD_HOSTS][SHARD_ID_LEN + 1];
	struct host hosts[SHARD_HOSTS];
	uint64_t reached[MEMBERS_MAX]; /* the greatest offset that was seen there, in any boot */
};

/* Starts all hosts and the clients' machine. Set mode, needs_both, fourth and shard_timeout_ms. */
void shard_begin(struct shard *s);
void shard_end(struct shard *s);

/* Returns the member that all others follow, with their links up; else NOBODY. */
unsigned shard_settled_primary(const struct shard *s);
bool shard_is_primary(const struct shard *s, unsigned member);
/* Returns whether no failover or change of epoch is pending. A settled shard need not be calm: a
 * replica whose manual failover has failed tries again for 5 s. */
bool shard_is_calm(const struct shard *s);
/* Returns the greatest offset that a member has reached so far. */
uint64_t shard_reached(struct shard *s, unsigned member);

/* Sends a command to a member without waiting long, since it may be unable to answer. */
void shard_ask(const struct shard *s, unsigned member, const char *command, struct answer *answer);
/* The same, as an event of the log. Returns whether the reply came and was no error. */
bool shard_tell(struct shard *s, unsigned member, const char *command);
/* Returns when the member has saved its keys. */
void shard_save(const struct shard *s, unsigned member);
/* Keeps the member's present RDB file, if it has one, for DATA_OLD_FILE. */
void shard_keep_file(const struct shard *s, unsigned member);
/* The member's host is lost, or its process ends with a notice, which may be late or lost. */
void shard_kill(struct shard *s, unsigned member);
/* The member's process ends, and the network does nothing special to the notice. */
void shard_crash(struct shard *s, unsigned member);
/* SHUTDOWN SAVE, with or without FAILOVER. The member is killed if that takes long. */
void shard_shut_down(struct shard *s, unsigned member);
void shard_restart(struct shard *s, unsigned member, enum restart_data data);
/* Calls net_hold() for each direction from one group of hosts to another. */
void shard_hold(unsigned from, unsigned to, enum net_traffic traffic);
void shard_hold_both_ways(unsigned a, unsigned b, enum net_traffic traffic);
/* Calls net_reject() for both directions between two groups of hosts. */
void shard_reject(unsigned a, unsigned b, enum net_traffic traffic);
/* Ends all faults of the network, thaws all lcores, and restarts the dead from their last files. */
void shard_heal(struct shard *s);
