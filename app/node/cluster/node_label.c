/* app/node/cluster/node_label.c - see node_label.h. */
#include "app/node/cluster/node_label.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/replica_set.h"
#include "app/db/exec/text.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"

#define NAME_SHOWN_MAX 80
#define NAME_BRIEF_MAX 53 /* an IPv6 address and its port; a whole command must fit behind it */

/* A peer chooses its name, which must not be able to begin a new line. */
static struct node_label
announced_name(const struct cluster *c, uint32_t node)
{
	struct node_label name = {"no address"};
	if (!view_has(c, node))
		return name;
	const struct node *n = &c->nodes[node];
	if (n->nodename[0] != '\0')
		snprintf(name.text, sizeof(name.text), "%.*s", NAME_SHOWN_MAX, n->nodename);
	else if (strchr(n->ip, ':') != NULL)
		snprintf(name.text, sizeof(name.text), "[%s]:%u", n->ip, n->port);
	else if (n->ip[0] != '\0')
		snprintf(name.text, sizeof(name.text), "%s:%u", n->ip, n->port);
	for (char *at = name.text; *at != '\0'; at++)
		if (*at < ' ' || *at > '~')
			*at = '?';
	return name;
}

static bool
has_name(const struct node *n)
{
	return n->ip[0] != '\0' || n->nodename[0] != '\0';
}

struct node_label
node_name(const struct cluster *c, uint32_t node)
{
	return view_has(c, node) && !has_name(&c->nodes[node]) ? node_label(c, node)
							       : announced_name(c, node);
}

struct node_label
node_label(const struct cluster *c, uint32_t node)
{
	struct node_label label = {"----------------------------------------"};
	if (view_has(c, node))
		snprintf(label.text, sizeof(label.text), "%.*s (%.*s)", NODE_ID_LEN,
			 (const char *)c->nodes[node].id.bytes, NAME_SHOWN_MAX,
			 announced_name(c, node).text);
	return label;
}

static bool
is_sibling(const struct cluster *c, uint32_t node)
{
	return c->nodes[node].in_use && view_same_shard(c, 0, node);
}

/* A member has lost its address if another node has answered there. */
static uint32_t
count_without_address(const struct cluster *c)
{
	uint32_t count = 0;
	for (uint32_t i = 1; i < c->high; i++)
		count += is_sibling(c, i) && node_has(&c->nodes[i], NODE_NOADDR);
	return count;
}

static bool
is_of_a_member(const struct cluster *c, const struct set_address *listed)
{
	char text[SET_ADDRESS_MAX];
	bool found = strcmp(set_address_text(listed, text), c->set_note.self) == 0;
	for (uint32_t i = 0; i < c->high && !found; i++) {
		const struct node *n = &c->nodes[i];
		found = is_sibling(c, i) && (listed->port == n->port || listed->port == n->pport) &&
			(strcmp(listed->host, n->ip) == 0 ||
			 strcasecmp(listed->host, n->hostname) == 0);
	}
	return found;
}

/* Returns whether the list of a replica set shows where its members without an address were. That
 * is so if as many listed addresses are left over. */
static bool
find_former_addresses(const struct cluster *c, struct set_address former[SET_MEMBERS])
{
	struct replica_set set = set_folder_recorded(&c->set_note);
	uint32_t count = 0;
	for (unsigned i = 0; i < SET_MEMBERS && replica_set_exists(&set); i++)
		if (!is_of_a_member(c, &set.members[i]))
			former[count++] = set.members[i];
	return count == count_without_address(c);
}

void
node_names_of_silent(const struct cluster *c, const char *intro, struct text *t)
{
	struct set_address former[SET_MEMBERS], *next = former;
	char address[SET_ADDRESS_MAX];
	bool knows_former = find_former_addresses(c, former);
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!is_sibling(c, i) ||
		    (n->out_up && n->pong_on_out && !node_has(n, NODE_PFAIL | NODE_FAIL)))
			continue;
		if (knows_former && node_has(n, NODE_NOADDR))
			text_add(t, "%sthe former %.*s", intro, NAME_BRIEF_MAX,
				 set_address_text(next++, address));
		else
			text_add(t, "%s%s", intro, node_name(c, i).text);
		intro = ", ";
	}
}

static bool
may_return(const struct cluster *c, const struct node_id *id)
{
	uint32_t node = view_find(c, id);
	return node != 0 && node != NODE_NONE && !node_has(&c->nodes[node], NODE_NOADDR);
}

bool
node_is_sole_survivor(const struct cluster *c)
{
	const struct roster *roster = &c->live.saved_roster;
	bool is_alone =
		roster->exists && roster->members.count > 0 && !may_return(c, &roster->primary);
	for (uint32_t i = 0; i < roster->members.count && is_alone; i++)
		is_alone = !may_return(c, &roster->members.ids[i]);
	return is_alone;
}

void
node_describe_wait(const struct cluster *c, enum restart_wait wait, uint32_t node, struct text *t)
{
	static const char *const states[] = {
		[RESTART_WAIT_ANSWER] = "does not answer. If it is lost",
		[RESTART_WAIT_LOAD] = "is loading. To give up its data",
		[RESTART_WAIT_ELECTION] = "has newer data, but has not won. To give that up",
	};
	if (wait == RESTART_WAIT_NONE) {
		text_add(t, "it is comparing the copies");
		return;
	}
	const struct node *n = &c->nodes[node];
	text_add(t, "%.*s ", NAME_BRIEF_MAX,
		 has_name(n) ? node_name(c, node).text : "a member whose address another node has");
	if (wait == RESTART_WAIT_STOCK)
		text_add(t, "has newer data, but has not won. Run CLUSTER FAILOVER FORCE on it");
	else
		text_add(t, "%s, run CLUSTER FORGET %.*s on this node", states[wait], NODE_ID_LEN,
			 (const char *)n->id.bytes);
}
