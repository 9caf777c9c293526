/* app/cmd/redirect.h - may this lcore serve a command's keys, or where does the
 * client have to go (RULES.md D2)?
 *
 * Asked on the lcore that owns the first key's slot, right before the command runs: whether a key
 * is here decides between serving, -ASK and -TRYAGAIN. Pure but for the keyspace it looks into.
 */
#pragma once
#include <stdbool.h>

#include "app/cmd/server.h"

enum redirect {
	REDIRECT_NONE, /* serve it */
	REDIRECT_UNOWNED,
	REDIRECT_CROSS_SLOT,
	REDIRECT_DOWN,
	REDIRECT_DOWN_READS_ONLY,
	REDIRECT_ASK,
	REDIRECT_TRY_AGAIN,
	REDIRECT_MOVED,
	REDIRECT_COUNT,
};

/* Writes the error unless REDIRECT_NONE. The call has a command and key; the
 * server's group has a slot table. */
enum redirect redirect_check(struct server *server, const struct call *call, struct resp_writer *w);
/*
 * Checks a blocked call again: the cluster may be down by now, or the slot another node's. Returns
 * true if an error was written.
 */
bool redirect_waiting(const struct server *server, const struct call *call, struct resp_writer *w);

/* Returns whether the slot is ours or our primary's, so that we serve its shard channels. */
bool redirect_slot_is_here(const struct server *server, uint16_t slot);

/* cmd_cluster.c */
/* Sets call->route and call->member for a subcommand of CLUSTER. */
void cluster_choose_route(const struct server *server, struct call *call);
/* Returns true for KEYSLOT, COUNTKEYSINSLOT and GETKEYSINSLOT, which need no cluster view. */
bool cluster_is_about_keys(const struct call *call);
