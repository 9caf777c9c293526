/* app/node/cluster/node_label.c - see node_label.h. */
#include "app/node/cluster/node_label.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/text.h"
#include "cluster/core/view.h"

#define NAME_SHOWN_MAX 80
#define NAME_BRIEF_MAX 53 /* an IPv6 address and its port; a whole command must fit behind it */

/* A peer chooses its name, which must not be able to begin a new line. */
struct node_label
node_name(const struct cluster *c, uint32_t node)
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

struct node_label
node_label(const struct cluster *c, uint32_t node)
{
	struct node_label label = {"----------------------------------------"};
	if (view_has(c, node))
		snprintf(label.text, sizeof(label.text), "%.*s (%.*s)", NODE_ID_LEN,
			 (const char *)c->nodes[node].id.bytes, NAME_SHOWN_MAX,
			 node_name(c, node).text);
	return label;
}

void
node_names_of_silent(const struct cluster *c, const char *intro, struct text *t)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !view_same_shard(c, 0, i) ||
		    (n->out_up && n->pong_on_out && !node_has(n, NODE_PFAIL | NODE_FAIL)))
			continue;
		text_add(t, "%s%s", intro, node_name(c, i).text);
		intro = ", ";
	}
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
	bool has_name = n->ip[0] != '\0' || n->nodename[0] != '\0';
	text_add(t, "%.*s ", NAME_BRIEF_MAX,
		 has_name ? node_name(c, node).text : "a member whose address another node has");
	if (wait == RESTART_WAIT_STOCK)
		text_add(t, "has newer data, but has not won. Run CLUSTER FAILOVER FORCE on it");
	else
		text_add(t, "%s, run CLUSTER FORGET %.*s on this node", states[wait], NODE_ID_LEN,
			 (const char *)n->id.bytes);
}
