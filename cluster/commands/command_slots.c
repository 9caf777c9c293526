/* cluster/commands/command_slots.c - the CLUSTER subcommands that assign slots.
 *
 * The list of slots becomes a bitmap while it is checked, so that a command of 16384 arguments is
 * one pass and the change is made only when all of them are good.
 */
#include "cluster/commands/command.h"
#include "cluster/core/emit.h"
#include "cluster/membership/namesake.h"
#include "cluster/slots/slots.h"
#include "cluster/slots/succession.h"
#include "proto/base/number.h"
#include "proto/resp/writer.h"

/* Adds the slots first to last to the map. If one of them cannot be added (or deleted), writes the
 * error reply and returns false. */
static bool
collect(struct request *r, unsigned first, unsigned last, bool adding, struct slot_bitmap *map)
{
	for (unsigned slot = first; slot <= last; slot++) {
		const char *wrong = NULL;
		enum request_refusal refusal = REQUEST_BAD_SLOT;
		if ((r->c->owner[slot] != NODE_NONE) == adding) {
			wrong = adding ? "is already busy" : "is already unassigned";
			refusal = adding ? REQUEST_SLOT_BUSY : REQUEST_SLOT_UNASSIGNED;
		} else if (slot_bitmap_has(map, slot)) {
			wrong = "specified multiple times";
		}
		if (wrong != NULL) {
			resp_errorf(request_refuse(r, refusal), "ERR Slot %u %s", slot, wrong);
			return false;
		}
		slot_bitmap_set(map, slot, true);
	}
	return true;
}

static void
apply(struct request *r, const struct slot_bitmap *map, bool adding)
{
	/* Redis lets a replica own slots until the next header takes them away; our view never
	 * gives a replica slots. */
	if (adding && !node_is_primary(view_myself(r->c))) {
		resp_error(request_refuse(r, REQUEST_ON_A_REPLICA),
			   "ERR Please use ADDSLOTS only with masters.");
		return;
	}
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(map, slot))
			slots_assign(r->c, (uint16_t)slot, adding ? 0 : NODE_NONE, r->out);
	reply_ok(r);
}

static void
change_slots(struct request *r, bool adding)
{
	struct slot_bitmap map = {{0}};
	uint16_t slot;
	for (uint32_t i = 2; i < r->argc; i++)
		if (!request_slot(r, i, &slot))
			return;
	for (uint32_t i = 2; i < r->argc; i++)
		if (!request_slot(r, i, &slot) || !collect(r, slot, slot, adding, &map))
			return;
	apply(r, &map, adding);
}

static void
change_ranges(struct request *r, bool adding)
{
	struct slot_bitmap map = {{0}};
	if (r->argc % 2 == 1) {
		resp_errorf(request_refuse(r, REQUEST_SYNTAX),
			    "ERR wrong number of arguments for 'cluster|%s' command",
			    adding ? "addslotsrange" : "delslotsrange");
		return;
	}
	for (uint32_t i = 2; i < r->argc; i += 2) {
		uint16_t first, last;
		if (!request_slot(r, i, &first) || !request_slot(r, i + 1, &last))
			return;
		if (first > last) {
			resp_errorf(request_refuse(r, REQUEST_BAD_SLOT),
				    "ERR start slot number %u is greater than end slot number %u",
				    (unsigned)first, (unsigned)last);
			return;
		}
		if (!collect(r, first, last, adding, &map))
			return;
	}
	apply(r, &map, adding);
}

void
command_addslots(struct request *r)
{
	change_slots(r, true);
}

void
command_addslotsrange(struct request *r)
{
	change_ranges(r, true);
}

void
command_delslots(struct request *r)
{
	change_slots(r, false);
}

void
command_delslotsrange(struct request *r)
{
	change_ranges(r, false);
}

void
command_flushslots(struct request *r)
{
	if (slots_have_keys(r->c)) {
		resp_error(request_refuse(r, REQUEST_NOT_EMPTY),
			   "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.");
		return;
	}
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (r->c->owner[slot] == 0)
			slots_assign(r->c, (uint16_t)slot, NODE_NONE, r->out);
	reply_ok(r);
}

/* ---- SETSLOT ---- */

#define SETSLOT_TIMEOUT_MS 2000 /* the default wait for the replicas' acknowledgements */

static bool
take_primary(struct request *r, const char *unknown, uint32_t *node)
{
	const struct span word = r->argv[4];
	*node = request_node(r, 4);
	if (*node == NODE_NONE) {
		resp_errorf(request_refuse(r, REQUEST_UNKNOWN_NODE), "ERR %s %.*s", unknown,
			    (int)word.len, (const char *)word.at);
		return false;
	}
	if (!node_is_primary(&r->c->nodes[*node])) { /* a node in handshake is no primary either */
		resp_error(request_refuse(r, REQUEST_NOT_A_PRIMARY),
			   "ERR Target node is not a master");
		return false;
	}
	return true;
}

/* With sync-replication, the claim that ends such a move would look like a failover. A failed node
 * may be our predecessor, whose slots an operator must be able to reassign. */
static bool
refuses_namesake(struct request *r, uint32_t node)
{
	if (!namesake_is(r->c, node) || node_has(&r->c->nodes[node], NODE_FAIL) ||
	    !(r->c->consent.on || r->c->nodes[node].sync_replication))
		return false;
	resp_errorf(
		request_refuse(r, REQUEST_SAME_SHARD),
		"ERR Node %.40s has the same shard id as this node. Try again in a few seconds.",
		(const char *)r->c->nodes[node].id.bytes);
	return true;
}

static bool
take_other_primary(struct request *r, uint32_t *node)
{
	if (!take_primary(r, "I don't know about node", node))
		return false;
	if (*node == 0)
		resp_error(request_refuse(r, REQUEST_MYSELF), "ERR Target node is myself");
	return *node != 0 && !refuses_namesake(r, *node);
}

static void
refuse_while_replaced(struct request *r)
{
	resp_error(request_refuse(r, REQUEST_NO_REPLICAS),
		   "NOREPLICAS A replica may be replacing this node. Try again later.");
}

/* A client that has just finished a move of the slot to us cannot know of the source's stale claim.
 * Its next move confirms that end. */
static void
setslot_migrating(struct request *r, uint16_t slot)
{
	uint32_t node;
	bool returns = slots_is_returning(r->c, slot);
	if (r->c->owner[slot] != 0 && !returns && node_is_primary(view_myself(r->c))) {
		resp_errorf(request_refuse(r, REQUEST_NOT_THE_OWNER),
			    "ERR I'm not the owner of hash slot %u", (unsigned)slot);
		return;
	}
	if (!take_other_primary(r, &node))
		return;
	/* The client would find no keys to move, and give away a slot whose keys a replica has. */
	if (restart_may_lack_writes(r->c) || (returns && succession_is_suspected(r->c))) {
		refuse_while_replaced(r);
		return;
	}
	if (r->facts->setslot == SETSLOT_CHECK)
		return;
	if (returns)
		slots_settle(r->c, slot, 0, r->out);
	slots_open(r->c, slot, NODE_NONE, node);
	reply_ok(r);
}

static void
setslot_importing(struct request *r, uint16_t slot)
{
	uint32_t node;
	if (r->c->owner[slot] == 0) {
		resp_errorf(request_refuse(r, REQUEST_ALREADY_THE_OWNER),
			    "ERR I'm already the owner of hash slot %u", (unsigned)slot);
		return;
	}
	if (!take_other_primary(r, &node) || r->facts->setslot == SETSLOT_CHECK)
		return;
	slots_open(r->c, slot, node, NODE_NONE);
	reply_ok(r);
}

static void
setslot_node(struct request *r, uint16_t slot)
{
	uint32_t node;
	if (!take_primary(r, "Unknown node", &node))
		return;
	uint32_t owner = r->c->owner[slot];
	if ((owner == 0 && refuses_namesake(r, node)) || (node == 0 && refuses_namesake(r, owner)))
		return;
	if (r->c->owner[slot] == 0 && node != 0 && slots_key_count(r->c, slot) != 0) {
		resp_errorf(request_refuse(r, REQUEST_NOT_EMPTY),
			    "ERR Can't assign hashslot %u to a different node while I still hold "
			    "keys for this hash slot.",
			    (unsigned)slot);
		return;
	}
	if (node == 0 && r->c->importing_from[slot] != NODE_NONE && succession_is_suspected(r->c)) {
		refuse_while_replaced(r);
		return;
	}
	if (r->facts->setslot == SETSLOT_CHECK)
		return;
	bool ends_move = r->c->owner[slot] == 0 && r->c->migrating_to[slot] == node;
	slots_settle(r->c, slot, node, r->out);
	if (ends_move) /* the target takes the slot only if its source says so */
		emit_update(r->c, r->out, node, node);
	reply_ok(r);
}

static void
setslot_stable(struct request *r, uint16_t slot)
{
	if (r->facts->setslot == SETSLOT_CHECK)
		return;
	slots_open(r->c, slot, NODE_NONE, NODE_NONE);
	reply_ok(r);
}

/* Returns the number of arguments without Valkey's "TIMEOUT ms" at the end. */
static uint32_t
argc_before_timeout(const struct request *r)
{
	int64_t ms;
	if (r->argc < 6 || !request_is(r, r->argc - 2, "timeout"))
		return r->argc;
	struct span word = r->argv[r->argc - 1];
	return number_parse(word.at, word.len, &ms) && ms >= 0 ? r->argc - 2 : r->argc;
}

/* Returns what is wrong with a TIMEOUT that follows the action, or NULL. */
static const char *
timeout_error(const struct request *r)
{
	int64_t ms;
	uint32_t at = request_is(r, 3, "stable") ? 4 : 5;
	if (r->argc <= at || !request_is(r, at, "timeout"))
		return NULL;
	if (r->argc == at + 1)
		return "ERR Missing timeout value";
	if (!number_parse(r->argv[at + 1].at, r->argv[at + 1].len, &ms))
		return "ERR timeout is not an integer or out of range";
	return ms < 0 ? "ERR timeout is negative" : NULL;
}

void
command_setslot(struct request *r)
{
	uint16_t slot;
	uint32_t argc = argc_before_timeout(r);
	if (node_is_replica(view_myself(r->c)) && (!r->facts->from_primary || r->c->data_left)) {
		resp_error(request_refuse(r, REQUEST_ON_A_REPLICA),
			   "ERR Please use SETSLOT only with masters.");
		return;
	}
	if (!request_slot(r, 2, &slot))
		return;
	stale_marks_on_setslot(r->c);
	const char *error = timeout_error(r);
	if (error != NULL) {
		resp_error(request_refuse(r, REQUEST_SYNTAX), error);
	} else if (r->facts->setslot == SETSLOT_TIMED_OUT) {
		resp_error(request_refuse(r, REQUEST_NO_REPLICAS),
			   "NOREPLICAS Not enough good replicas to write.");
	} else if (request_is(r, 3, "migrating") && argc == 5) {
		setslot_migrating(r, slot);
	} else if (request_is(r, 3, "importing") && argc == 5) {
		setslot_importing(r, slot);
	} else if (request_is(r, 3, "stable") && argc == 4) {
		setslot_stable(r, slot);
	} else if (request_is(r, 3, "node") && argc == 5) {
		setslot_node(r, slot);
	} else {
		resp_error(request_refuse(r, REQUEST_SYNTAX),
			   "ERR Invalid CLUSTER SETSLOT action or number of arguments. "
			   "Try CLUSTER HELP");
	}
}

bool
cluster_setslot_parse(const struct span *argv, uint32_t argc, uint16_t *slot, uint64_t *timeout_ms)
{
	const struct request r = {.argv = argv, .argc = argc};
	int64_t ms = SETSLOT_TIMEOUT_MS;
	if (argc < 4 || !request_is(&r, 0, "cluster") || !request_is(&r, 1, "setslot") ||
	    !request_slot_read(&r, 2, slot))
		return false;
	if (argc_before_timeout(&r) != argc &&
	    !number_parse(argv[argc - 1].at, argv[argc - 1].len, &ms))
		return false;
	*timeout_ms = (uint64_t)ms;
	return true;
}

/* ---- what SETSLOT slot NODE node has to know first ---- */

bool
cluster_setslot_counts(const struct cluster *c, const struct span *argv, uint32_t argc,
		       uint16_t *slot)
{
	const struct request r = {.argv = argv, .argc = argc};
	if (argc_before_timeout(&r) != 5 || !request_is(&r, 1, "setslot") ||
	    !request_is(&r, 3, "node") || !request_slot_read(&r, 2, slot))
		return false;
	return c->owner[*slot] == 0 || c->migrating_to[*slot] != NODE_NONE ||
	       slots_is_reopened(c, *slot);
}

bool
cluster_setslot_closes(struct cluster *c, const struct span *argv, uint32_t argc, uint32_t keys)
{
	const struct request r = {.c = c, .argv = argv, .argc = argc};
	uint16_t slot;
	if (keys != 0 || !cluster_setslot_counts(c, argv, argc, &slot))
		return false;
	uint32_t node = request_node(&r, 4);
	if (node == NODE_NONE || node == 0 || c->owner[slot] != 0 ||
	    c->migrating_to[slot] != NODE_NONE || c->closing_to != NODE_NONE)
		return false;
	slots_refuse_new_keys(c, slot, node);
	return true;
}
