/* app/node/cluster/set_folder.c - ties a folder to one member of one replica set.
 *
 * Members know each other by the IDs and keys in nodes.conf, and follow a known node to any
 * address. A copy of a folder would therefore act as its original, and could become a second
 * primary. So nodes.conf records the directive, and a folder that has joined a set starts only
 * under the same name, with one of the same addresses, and not beside its listed original.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/net/kernel/tcp_socket.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/persist.h"

#define CORRECT_OR_FOUND                                                                           \
	"correct dir or replica-set. To found another set with this folder's keys, delete that "   \
	"file"

static_assert(SET_NOTE_MAX >= SET_NAME_MAX + SET_MEMBERS * SET_ADDRESS_MAX, "any line fits");

static void
replace_all(char *text, char from, char to)
{
	while ((text = strchr(text, from)) != NULL)
		*text = to;
}

/* A damaged line gives a set without a name. */
static struct replica_set
recorded_set(struct set_note note)
{
	struct replica_set set = {0};
	replace_all(note.line, ',', ' ');
	replica_set_parse(note.line, &set);
	return set;
}

static bool
shares_address(const struct replica_set *a, const struct replica_set *b)
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (replica_set_lists(a, &b->members[i]))
			return true;
	return false;
}

static bool
is_own_address(const struct cluster_node *node, const struct set_address *address)
{
	const struct cluster_config *own = &node->cluster->config;
	struct address ip;
	if (address->port != own->port)
		return false;
	if (strcasecmp(address->host, own->ip) == 0)
		return true;
	if (!address_parse(span_of(address->host), &ip))
		return false;
	union socket_address at = socket_address_of(ip, 0, 0);
	return node->of.learns_address
		       ? tcp_socket_can_bind(&at)
		       : address_equal(ip, networks_own(&node->of.config->networks, ip));
}

/* Returns the listed address at which nodes.conf was written, unless it is ours. A member that has
 * moved is no longer listed at its old address. */
static const struct set_address *
listed_original(const struct cluster_node *node)
{
	const struct set_note *note = &node->cluster->set_note;
	for (unsigned i = 0; i < SET_MEMBERS; i++) {
		const struct set_address *a = &node->of.config->replica_set.members[i];
		if (a->port == note->port && strcasecmp(a->host, note->ip) == 0)
			return is_own_address(node, a) ? NULL : a;
	}
	return NULL;
}

static bool
is_of_this_member(const struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct replica_set *set = &node->of.config->replica_set;
	const struct replica_set recorded = recorded_set(node->cluster->set_note);
	const struct set_address *original = listed_original(node);
	char address[SET_ADDRESS_MAX];
	if (strcmp(recorded.name, set->name) != 0)
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to the replica set '%s': " CORRECT_OR_FOUND,
			 recorded.name);
	else if (!shares_address(set, &recorded))
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to a replica set at other addresses, such as "
			 "%.80s: " CORRECT_OR_FOUND,
			 set_address_text(&recorded.members[0], address));
	else if (original != NULL)
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to the member at %.60s, and this node has "
			 "another address: correct dir or the volume. If that member has the same "
			 "files, start this node with an empty folder",
			 set_address_text(original, address));
	else
		return true;
	return false;
}

bool
set_folder_fits(const struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct cluster *c = node->cluster;
	if (!c->config.is_replica_set)
		return true;
	if (c->voter_count > 1) { /* a member serves all keys, also those that another shard has */
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "the cluster in cluster-config-file has %u shards, and a replica set has "
			 "one: correct dir, or remove replica-set",
			 c->voter_count);
		return false;
	}
	bool is_new = c->node_count == 1 && c->voter_count == 0;
	return is_new || c->set_note.line[0] == '\0' || is_of_this_member(node, error);
}

bool
set_folder_record(struct cluster_node *node)
{
	char line[SET_NOTE_MAX] = "";
	node->recorded_set = node->of.config->replica_set;
	replica_set_text(&node->recorded_set, line, sizeof(line));
	replace_all(line, ' ', ',');
	bool differs = strcmp(line, node->cluster->set_note.line) != 0;
	memcpy(node->cluster->set_note.line, line, sizeof(line));
	return differs;
}

void
set_folder_follow_config(struct cluster_node *node)
{
	const struct replica_set *set = &node->of.config->replica_set;
	if (replica_set_exists(set) && !replica_set_same_members(set, &node->recorded_set) &&
	    set_folder_record(node))
		persist_want(node->cluster);
}
