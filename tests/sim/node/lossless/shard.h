/* tests/sim/node/lossless/shard.h - the cluster of one seed: a shard under test, and its voters.
 *
 *     hosts 0 to 2   the members: at first, host 0 is the primary
 *     hosts 3, 4     spares, in some seeds
 *     hosts 5, 6     primaries with one slot each, outside the mode; some seeds have fewer
 *
 * Groups of hosts are bit masks. Two voters are a quorum without the shard, so any replica that
 * reaches both can win an election.
 *
 * With setup.address, the three members are a replica set with a service address, and there are no
 * other hosts.
 */
#pragma once
#include <stdint.h>

#include "tests/sim/node/host.h"
#include "tests/sim/node/net.h"

#define MEMBERS_MAX    5
#define SHARD_HOSTS    7
#define CLIENT_HOST    SHARD_HOSTS
#define NOBODY         SHARD_HOSTS
#define BIT(host)      (1u << (host))
#define VOTERS         (BIT(5) | BIT(6))
#define EVERYBODY      (BIT(SHARD_HOSTS) - 1)
#define SHARD_ID_LEN   40
#define DIRECTIVES_MAX 12

constexpr uint32_t SERVICE_ADDRESS = HOST_ADDRESS(199); /* 10.0.0.200 */

struct answer;

enum spares { SPARES_NONE, SPARES_ONE, SPARES_INELIGIBLE, SPARES_TWO };
/* What a member keeps of its data: an RDB file now and then, or an append-only file. */
enum files { FILES_RDB, FILES_EVERYSEC, FILES_ALWAYS, FILES_COUNT };
/* These concern the RDB file. An append-only file is kept as the member's end has left it. */
enum restart_data { DATA_NONE, DATA_LAST_FILE, DATA_OLD_FILE, DATA_KIND_COUNT };

struct setup {
	bool mode;       /* sync-replication */
	bool census;     /* sync-census */
	bool needs_both; /* min-sync-replicas 2, with three members */
	bool address;    /* replica-set and service-address */
	enum spares spares;
	enum files files;
	unsigned voters;
	uint32_t shard_timeout_ms;
};

struct shard {
	struct setup setup;
	unsigned members;
	unsigned gone;                 /* members that are never started again */
	bool is_switching;             /* the members may be outside the mode */
	uint64_t timeout_us, lease_us; /* a shard timeout makes the lease shorter than this */
	char root[64], ids[SHARD_HOSTS][SHARD_ID_LEN + 1];
	const char *directives[SHARD_HOSTS][2 * DIRECTIVES_MAX + 1];
	struct host hosts[SHARD_HOSTS];
	uint64_t reached[MEMBERS_MAX];  /* the greatest offset that was seen there, in any boot */
	uint64_t promised[MEMBERS_MAX]; /* when it ended last */
};

/* Starts all hosts and the clients' machine. */
void shard_begin(struct shard *s, const struct setup *setup);
void shard_end(struct shard *s);

const char *shard_files_name(enum files files);
/* Returns the members that are not gone. */
unsigned shard_members(const struct shard *s);
/* Returns the member that all others follow, with their links up; else NOBODY. */
unsigned shard_settled_primary(const struct shard *s);
bool shard_is_primary(const struct shard *s, unsigned member);
/* Returns whether no failover or change of epoch is pending. A settled shard need not be calm: a
 * replica whose manual failover has failed tries again for 5 s. */
bool shard_is_calm(const struct shard *s);
/* Returns the greatest offset that a member has reached so far. */
uint64_t shard_reached(struct shard *s, unsigned member);
/* Waits until the mode is in force at all members, or at none. They must run. */
void shard_await_mode(const struct shard *s, bool on);
/* A primary asks for a new term, as it does when a replica has refused it. */
void shard_bump(struct shard *s, unsigned member);
/* Returns a member's promise, or the last one that it had. */
uint64_t shard_promise(const struct shard *s, unsigned member);

/* Sends a command to a member without waiting long, since it may be unable to answer. */
void shard_ask(const struct shard *s, unsigned member, const char *command, struct answer *answer);
/* The same, as an event of the log. Returns whether the reply came and was no error. */
bool shard_tell(struct shard *s, unsigned member, const char *command);
/* Sends a command to a host that has no fault, and waits for the reply. An error is a violation. */
void shard_insist(const struct shard *s, unsigned host, const char *command);
/* Sends CONFIG SET to those of these members that run, and repeats it until they answer. */
void shard_configure(struct shard *s, unsigned members, const char *name, const char *value);
/* Keeps the member's present RDB file, if it has one, for DATA_OLD_FILE. */
void shard_keep_file(const struct shard *s, unsigned member);
/* Deletes the append-only files of a member that is down. */
void shard_delete_files(const struct shard *s, unsigned member);
/* The member's host is lost, or its process ends with a notice, which may be late or lost. Its
 * volume may lose power. */
void shard_kill(struct shard *s, unsigned member);
/* The member's process ends, and the network does nothing special to the notice. */
void shard_crash(struct shard *s, unsigned member);
/* These members stop at the same instant, and their volumes lose power. */
void shard_lose_power(struct shard *s, unsigned members);
/* SHUTDOWN SAVE, with or without FAILOVER. The member is killed if that takes long. */
void shard_shut_down(struct shard *s, unsigned member);
void shard_restart(struct shard *s, unsigned member, enum restart_data data);
/* Calls net_hold() for each direction from one group of hosts to another. */
void shard_hold(unsigned from, unsigned to, enum net_traffic traffic);
void shard_hold_both_ways(unsigned a, unsigned b, enum net_traffic traffic);
/* Calls net_reject() for both directions between two groups of hosts. */
void shard_reject(unsigned a, unsigned b, enum net_traffic traffic);
/* Cuts each direction from one group of hosts to another. These may include CLIENT_HOST. */
void shard_cut(unsigned from, unsigned to);
/* Restarts from their last files those of these members that are dead or have exited. */
void shard_revive(struct shard *s, unsigned members);
/* Ends all faults of the network and the disks, and thaws all lcores. */
void shard_heal(struct shard *s);
