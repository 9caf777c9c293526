/* app/node/cluster/knock.c - dials the address at which this node's original may run (original.h).
 * Meanwhile the node loads its files and begins its links, but is silent on them, and does not
 * replicate. */
#include <stdio.h>

#include "app/node/cluster/cluster_node_state.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/resolver.h"

/* TCP would repeat a lost SYN too late, so a second link is dialled after this time. */
constexpr uint64_t REPEAT_MS = 300;

/* Nothing tells which of the two folders has the newer data. */
#define REFUSAL                                                                                    \
	"The node at %s has used this node's ID and key, so one of the folders is a copy. If "     \
	"this is the right one, stop that node, and delete the line 'vars copyOf' in "             \
	"nodes.conf. See failover.md"

bool
knock_begin(struct cluster_node *node, char error[CLUSTER_NODE_ERROR_MAX])
{
	const struct set_note *note = &node->cluster->set_note;
	if (note->copy_of[0] != '\0') {
		snprintf(error, CLUSTER_NODE_ERROR_MAX, REFUSAL, note->copy_of);
		return false;
	}
	if (node->cluster->node_count > 1)
		original_begin(gate_original(node->gate), note->ip, note->cport, node->now_ms);
	return true;
}

/* Our own stack cannot dial itself. On any other way back to us, the gate knows our KNOCK. */
static bool
is_own_bus(const struct cluster_node *node, struct address address, uint16_t cport)
{
	return !node->of.learns_address && cport == node->of.bus_port &&
	       address_equal(address, networks_own(&node->of.config->networks, address));
}

static void
dial(struct cluster_node *node, struct original *o, bus_link *link)
{
	struct address address;
	enum resolve_result result = resolver_lookup(span_of(o->host), &address);
	if (result == RESOLVE_PENDING)
		return;
	if (result == RESOLVE_FAILED || is_own_bus(node, address, o->cport)) {
		original_end_search(o, result == RESOLVE_FAILED ? SEARCH_UNREACHED
								: SEARCH_NO_ORIGINAL);
		return;
	}
	o->is_dialled = true;
	*link = view_new_link(node->cluster, 0);
	bus_connect(node->bus, *link, o->host, o->cport, node->now_us);
}

static void
hang_up(struct cluster_node *node, struct original *o)
{
	for (bus_link *link = o->links; link < o->links + ORIGINAL_LINKS && *link != 0; link++) {
		bus_close(node->bus, *link);
		*link = 0;
	}
}

/* A service starts the copy again and again, and would find the original down one day. */
static void
mark_as_copy(struct cluster_node *node, const struct original *o)
{
	struct set_note *note = &node->cluster->set_note;
	snprintf(note->copy_of, sizeof(note->copy_of), "%s@%u", o->host, o->cport);
	node->save.dirty = true;
	log_warning(REFUSAL, note->copy_of);
}

void
knock_turn(struct cluster_node *node)
{
	struct original *o = gate_original(node->gate);
	if (!node->begun)
		o->silent_since_ms = node->now_ms;
	original_expire(o, node->now_ms);
	if (!o->is_dialled)
		hang_up(node, o);
	if (o->state == ORIGINAL_SOUGHT && o->links[0] == 0)
		dial(node, o, &o->links[0]);
	else if (o->state == ORIGINAL_SOUGHT && o->links[1] == 0 &&
		 node->now_ms - o->silent_since_ms >= REPEAT_MS)
		dial(node, o, &o->links[1]);
	if (o->state == ORIGINAL_FOUND && !knock_has_found(node))
		mark_as_copy(node, o);
}

bool
knock_has_found(const struct cluster_node *node)
{
	return node->cluster->set_note.copy_of[0] != '\0';
}

bool
knock_holds(const struct cluster_node *node)
{
	return original_is_possible(gate_original(node->gate));
}
