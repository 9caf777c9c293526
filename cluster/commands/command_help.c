/* cluster/commands/command_help.c - CLUSTER HELP, in our own words. */
#include <stdcountof.h>

#include "cluster/commands/command.h"
#include "proto/resp/writer.h"

static const char *const lines[] = {
	"CLUSTER <subcommand> [<arg> ...]. Subcommands are:",
	"ADDSLOTS <slot> [<slot> ...]",
	"    Assign these slots to this node.",
	"ADDSLOTSRANGE <first> <last> [<first> <last> ...]",
	"    Assign these slot ranges to this node.",
	"BUMPEPOCH",
	"    Raise this node's config epoch above all others.",
	"CANCELSLOTMIGRATIONS",
	"    Cancel all atomic slot migrations from this node.",
	"COUNT-FAILURE-REPORTS <node-id>",
	"    Count the primaries that report the node as failing.",
	"COUNTKEYSINSLOT <slot>",
	"    Count this node's keys in the slot.",
	"DELSLOTS <slot> [<slot> ...]",
	"    Mark these slots as unassigned.",
	"DELSLOTSRANGE <first> <last> [<first> <last> ...]",
	"    Mark these slot ranges as unassigned.",
	"FAILOVER [FORCE|TAKEOVER]",
	"    Make this replica the primary of its shard.",
	"FLUSHSLOT <slot> [SYNC|ASYNC]",
	"    Delete this node's keys in the slot.",
	"FLUSHSLOTS",
	"    Mark all slots of this node as unassigned.",
	"FORGET <node-id>",
	"    Remove a node, and temporarily ignore gossip about it.",
	"GETKEYSINSLOT <slot> <count>",
	"    List up to <count> of this node's keys in the slot.",
	"GETSLOTMIGRATIONS",
	"    List the running and the latest migrations that MIGRATESLOTS has begun.",
	"HELP",
	"    This text.",
	"INFO",
	"    Show the state and counters of the cluster.",
	"INIT",
	"    Found the replica set, with this node as its primary.",
	"KEYSLOT <key>",
	"    Show the hash slot of the key.",
	"LINKS",
	"    List the connections to and from the other nodes.",
	"MEET <ip> <port> [<bus-port>]",
	"    Join the cluster of the node at that address.",
	"MIGRATESLOTS SLOTSRANGE <first> <last> [<first> <last> ...] NODE <node-id> [...]",
	"    Move slots of this node atomically, with Valkey's protocol.",
	"MIGRATION (IMPORT <first> <last> [<first> <last> ...]|(STATUS|CANCEL) (ID <task-id>|ALL))",
	"    Move slots to this node atomically with Redis's protocol, or list or cancel tasks.",
	"MYID",
	"    The id of this node.",
	"MYSHARDID",
	"    Show the ID of this node's shard.",
	"NODES",
	"    List all known nodes, one per line:",
	"    <id> <ip:port@bus-port[,host]> <flags> <primary> <ping> <pong> <epoch> <link> <slot>",
	"REPLICAS <node-id>",
	"    List the replicas of a primary, in the format of NODES.",
	"REPLICATE (<node-id>|NO ONE)",
	"    Become a replica of that primary, or an empty primary of a new shard.",
	"RESET [HARD|SOFT]",
	"    Forget all nodes and slots. HARD also generates a new node ID.",
	"SAVECONFIG",
	"    Write the cluster's state to disk now.",
	"SET-CONFIG-EPOCH <epoch>",
	"    Give a new node its first config epoch.",
	"SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|STABLE|NODE <node-id>)",
	"    Set the migration state of a slot, or assign the slot to a node.",
	"SHARDS",
	"    List the slots and nodes of every shard.",
	"SLOT-STATS (SLOTSRANGE <first> <last>|ORDERBY <metric> [LIMIT <count>] [ASC|DESC])",
	"    List this shard's slots with their keys and, if enabled, their CPU time and traffic.",
	"SLOTS",
	"    List the slot ranges, each with its primary and replicas.",
	"TCP-STATS",
	"    Show the TCP state of the connections to and from the other nodes.",
};

void
command_help(struct request *r)
{
	const size_t count = countof(lines);
	resp_array(r->w, count);
	for (size_t i = 0; i < count; i++) {
		resp_raw(r->w, SPAN("+"));
		resp_raw(r->w, (struct span){(const uint8_t *)lines[i], strlen(lines[i])});
		resp_raw(r->w, SPAN("\r\n"));
	}
}
