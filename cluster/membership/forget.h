/* cluster/membership/forget.h - removing nodes: FORGET with its blacklist, RESET (RULES.md
 * "Forgetting a node" and "Resetting a node").
 *
 * - Rule "Ban after FORGET". A forgotten node is not learned again by gossip for blacklist_ttl_s;
 *   MEET brings it back at once, also while other nodes still report the ban.
 * - Rule "Only a hard reset lowers epochs". RESET HARD is the only thing that lowers an epoch, and
 *   it ends the identity that the epochs belonged to.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct node_id;
struct bus_forgotten;

enum forget_refusal {
	FORGET_DONE,
	FORGET_UNKNOWN,    /* "Unknown node" */
	FORGET_MYSELF,     /* "I tried hard but I can't forget myself..." */
	FORGET_MY_PRIMARY, /* "Can't forget my master!" */
	FORGET_ALREADY,    /* unknown and on the blacklist: OK as in 7.2 */
	FORGET_REFUSAL_COUNT,
};

enum reset_refusal { RESET_DONE, RESET_HAS_KEYS, RESET_LAST_IN_SET, RESET_REFUSAL_COUNT };

/* Removes the node from the view and blacklists it for ttl_ms, or returns why not. */
enum forget_refusal forget_node(struct cluster *c, const struct node_id *id, uint64_t ttl_ms,
				struct effects *out);
bool forget_is_banned(const struct cluster *c, const struct node_id *id);
/* Ends the ban of a node that has been met again (rule "Ban after FORGET"). */
void forget_pardon(struct cluster *c, const struct node_id *id);
/* Applies a ban that a peer reports, unless we have met the node since it began (rule
 * "Ban after FORGET"). */
void forget_on_report(struct cluster *c, uint32_t node, uint64_t left_s, struct effects *out);
/* Lists up to room blacklisted nodes for the FORGOTTEN_NODE extension; returns their number. */
uint32_t forget_list(const struct cluster *c, struct bus_forgotten *at, uint32_t room);
/* Carries out CLUSTER RESET. A primary that holds keys refuses, and nothing changes, unless it
 * still waits for its shard after a restart. */
enum reset_refusal reset_node(struct cluster *c, bool hard, struct effects *out);
