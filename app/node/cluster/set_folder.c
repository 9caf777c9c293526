/* app/node/cluster/set_folder.c - ties a folder to one member of one replica set.
 *
 * Members know each other by the IDs and keys in nodes.conf, and follow a known node to any
 * address. A copy of a folder would therefore act as its original, and could become a second
 * primary. So nodes.conf records the directive, and which of its addresses is ours.
 *
 * A folder that has joined a set starts only under the set's name. On another machine it also needs
 * a list that says that the member has moved: without its old address, but with one of the others.
 * A restart at the same IP address needs no DNS.
 *
 * A set grows into a cluster when its members restart in cluster mode, one at a time. The folder
 * allows that at the member's own address, if the configuration spells out what replica-set has
 * implied. That start erases the record.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/set_settings.h"
#include "app/db/exec/text.h"
#include "app/node/cluster/cluster_node_state.h"
#include "app/sys/process/bind.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/resolver.h"
#include "cluster/core/persist.h"

#define SEE_MANUAL "\"Lost and copied folders\" in one-shard.md has the other cases"
#define SEE_GROWTH "See \"Growing into a cluster\" in one-shard.md"

static_assert(SET_NOTE_MAX >= SET_NAME_MAX + SET_MEMBERS * SET_ADDRESS_MAX, "any line fits");
static_assert(SET_NOTE_SELF_MAX >= SET_ADDRESS_MAX, "any address fits");

enum owner { OWNER_UNKNOWN, OWNER_SELF, OWNER_OTHER };

/* ---- addresses ---- */

static bool
has_port(const struct config *config, uint16_t port)
{
	return port == config->port || port == config->tls_port ||
	       port == config_announced_port(config, false) ||
	       port == config_announced_port(config, true);
}

static enum owner
owner_of(const struct config *config, const char *host, uint16_t port)
{
	struct address ip;
	enum owner owner = OWNER_UNKNOWN;
	if (host[0] == '\0')
		return OWNER_UNKNOWN;
	if (!has_port(config, port))
		return OWNER_OTHER;
	if (strcasecmp(host, config_announced_ip(config)) == 0)
		return OWNER_SELF;
	for (unsigned family = 0; family < ADDRESS_FAMILIES && owner != OWNER_SELF; family++)
		if (resolver_ask(host, family, &ip) == 0)
			owner = bind_node_has(config, ip) ? OWNER_SELF : OWNER_OTHER;
	return owner;
}

static bool
shares_address(const struct replica_set *a, const struct replica_set *b)
{
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (replica_set_lists(a, &b->members[i]))
			return true;
	return false;
}

/* ---- the note ---- */

static void
replace_all(char *text, char from, char to)
{
	while ((text = strchr(text, from)) != NULL)
		*text = to;
}

struct replica_set
set_folder_recorded(const struct set_note *note)
{
	struct replica_set set = {0};
	char line[SET_NOTE_MAX];
	memcpy(line, note->line, sizeof(line));
	replace_all(line, ',', ' ');
	replica_set_parse(line, &set);
	return set;
}

static struct set_address
recorded_self(const struct set_note *note)
{
	struct set_address self;
	return set_address_parse(note->self, &self) ? self : (struct set_address){0};
}

static bool
is_name(const struct set_address *address)
{
	return address->host[0] != '\0' &&
	       !address_parse(span_of(address->host), &(struct address){});
}

static enum owner
owner_of_note(const struct config *config, const struct set_note *note)
{
	const struct set_address self = recorded_self(note);
	return owner_of(config, note->ip, note->port) == OWNER_SELF
		       ? OWNER_SELF
		       : owner_of(config, self.host, self.port);
}

/* Returns whether the note has changed. */
static bool
record_line(struct cluster_node *node)
{
	char line[SET_NOTE_MAX] = "";
	node->recorded_set = node->of.config->replica_set;
	replica_set_text(&node->recorded_set, line, sizeof(line));
	replace_all(line, ' ', ',');
	bool differs = strcmp(line, node->cluster->set_note.line) != 0;
	memcpy(node->cluster->set_note.line, line, sizeof(line));
	return differs;
}

/* Returns whether the note has changed. */
static bool
record_self(const struct config *config, struct set_note *note, bool anew)
{
	struct set_address self = recorded_self(note);
	if (!replica_set_exists(&config->replica_set) ||
	    (!anew && replica_set_lists(&config->replica_set, &self)))
		return false;
	note->self[0] = '\0';
	for (unsigned i = 0; i < SET_MEMBERS && note->self[0] == '\0'; i++) {
		const struct set_address *listed = &config->replica_set.members[i];
		if (owner_of(config, listed->host, listed->port) == OWNER_SELF)
			set_address_text(listed, note->self);
	}
	return self.port != 0 || note->self[0] != '\0';
}

/* ---- growing into a cluster ---- */

/* Appends each directive without which the node would behave differently in cluster mode than it
 * has in the set. A set writes to any of its databases, also while only some members have left. */
static void
list_missing(const struct config *config, const struct set_note *note, struct text *t)
{
	const struct set_address self = recorded_self(note);
	struct config as_member = *config;
	as_member.replica_set = set_folder_recorded(note);
	if (!config->sync_replication)
		text_add(t, ", sync-replication yes");
	if (config_databases(config) < config_databases(&as_member))
		text_add(t, ", cluster-databases %u", config_databases(&as_member));
	if (config->cluster_shard_timeout_ms == 0)
		text_add(t, ", cluster-shard-timeout %u", SET_SHARD_TIMEOUT_MS);
	if (config_primary_password(config).len != config_primary_password(&as_member).len)
		text_add(t, ", masterauth with the password of requirepass");
	if (strcmp(config_announced_ip(config), config_announced_ip(&as_member)) != 0)
		text_add(t, ", cluster-announce-ip %s", config_announced_ip(&as_member));
	bool tls = config->tls_replication;
	if (config_announced_port(config, tls) != config_announced_port(&as_member, tls))
		text_add(t, ", cluster-announce-%sport %u", tls ? "tls-" : "",
			 config_announced_port(&as_member, tls));
	if (is_name(&self) && config->cluster_announce_hostname[0] == '\0' &&
	    !service_address_exists(&config->service_address))
		text_add(t, ", cluster-announce-hostname %s", self.host);
	if (config_priority(config) != config_priority(&as_member))
		text_add(t, ", cluster-replica-priority in place of replica-priority");
}

static bool
may_leave_set(const struct config *config, const struct set_note *note,
	      char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct replica_set recorded = set_folder_recorded(note);
	char names[2 * SET_NOTE_MAX];
	struct text missing = {.at = names, .size = sizeof(names)};
	list_missing(config, note, &missing);
	if (missing.len > 0) {
		log_warning("To leave the replica set '%s' for cluster mode, this node needs:%.*s",
			    recorded.name, (int)missing.len - 1, names + 1);
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to the replica set '%s': correct dir or "
			 "replica-set, or add the directives that the log names. " SEE_GROWTH,
			 recorded.name);
		return false;
	}
	if (owner_of_note(config, note) != OWNER_SELF) {
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to a member of the replica set '%s' at "
			 "another "
			 "address: correct dir. " SEE_MANUAL,
			 recorded.name);
		return false;
	}
	log_notice("Leaving the replica set '%s' for cluster mode", recorded.name);
	return true;
}

/* A member serves all keys, also those that another shard has. */
static bool
is_outgrown(const struct cluster *c)
{
	return c->config.is_replica_set && c->voter_count > 1;
}

static void
describe_outgrown(const struct cluster *c, char text[CLUSTER_NODE_ERROR_MAX])
{
	snprintf(text, CLUSTER_NODE_ERROR_MAX,
		 "the cluster in cluster-config-file has %u shards, and a replica set has one: "
		 "correct dir, or remove replica-set. " SEE_GROWTH,
		 c->voter_count);
}

void
set_folder_watch_shards(struct cluster_node *node)
{
	char text[CLUSTER_NODE_ERROR_MAX];
	if (node->is_outgrown || !is_outgrown(node->cluster))
		return;
	node->is_outgrown = true;
	describe_outgrown(node->cluster, text);
	log_warning("Exiting, because %s", text);
}

/* ---- the start ---- */

static bool
is_new(const struct cluster *c)
{
	return c->node_count == 1 && c->voter_count == 0;
}

static bool
is_of_this_member(const struct config *config, const struct set_note *note,
		  char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct replica_set *set = &config->replica_set, recorded = set_folder_recorded(note);
	const struct set_address self = recorded_self(note);
	char address[SET_ADDRESS_MAX];
	if (strcmp(recorded.name, set->name) != 0) {
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to the replica set '%s': correct dir or "
			 "replica-set. " SEE_MANUAL,
			 recorded.name);
		return false;
	}
	enum owner owner = owner_of_note(config, note);
	if (owner == OWNER_OTHER && replica_set_lists(set, &self))
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to the member at %.64s, and this node lacks "
			 "that address: check the network, dir and the volume. " SEE_MANUAL,
			 note->self);
	else if (owner != OWNER_SELF && !shares_address(set, &recorded))
		snprintf(error, CLUSTER_NODE_ERROR_MAX,
			 "cluster-config-file belongs to a replica set at other addresses, such as "
			 "%.64s: correct dir or replica-set. " SEE_MANUAL,
			 set_address_text(&recorded.members[0], address));
	else
		return true;
	return false;
}

bool
set_folder_fits(const struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct cluster *c = node->cluster;
	if (is_outgrown(c)) {
		describe_outgrown(c, error);
		return false;
	}
	if (is_new(c) || c->set_note.line[0] == '\0')
		return true;
	return c->config.is_replica_set ? is_of_this_member(node->of.config, &c->set_note, error)
					: may_leave_set(node->of.config, &c->set_note, error);
}

bool
set_folder_record(struct cluster_node *node)
{
	bool has_changed = record_line(node);
	has_changed |=
		record_self(node->of.config, &node->cluster->set_note, is_new(node->cluster));
	const struct set_address self = recorded_self(&node->cluster->set_note);
	if (replica_set_exists(&node->recorded_set) && is_name(&self))
		memcpy(node->of.listed_name, self.host, sizeof(self.host));
	return has_changed;
}

void
set_folder_follow_config(struct cluster_node *node)
{
	const struct replica_set *set = &node->of.config->replica_set;
	if (replica_set_exists(set) && !replica_set_same_members(set, &node->recorded_set) &&
	    record_line(node))
		persist_want(node->cluster);
}
