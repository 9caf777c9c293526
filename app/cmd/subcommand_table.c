/* app/cmd/subcommand_table.c - the subcommands, a row each, in alphabetical order.
 *
 *     {"container|subcommand", arity, flags, ACL categories}
 *
 * .key is where its one key is, and .does what it does to it. The source of these facts
 * is as in command_table.c. */
#include "app/cmd/command.h"
#include "app/server/subcommand.h"

#include <string.h>
#include <strings.h>

#define W  COMMAND_WRITE
#define R  COMMAND_READONLY
#define M  COMMAND_DENYOOM
#define A  COMMAND_ADMIN
#define LS (COMMAND_LOADING | COMMAND_STALE)
#define N  COMMAND_NOSCRIPT
#define L  COMMAND_NO_ASYNC_LOADING
#define ST COMMAND_STALE
#define PS COMMAND_PUBSUB
#define B  COMMAND_ALLOW_BUSY
#define AD COMMAND_ALL_DATABASES
#define RD COMMAND_READS_DATABASE

/* clang-format off */
const struct subcommand_facts subcommand_table[] = {
	{"acl|cat", -2, N | LS, "@slow"},
	{"acl|deluser", -3, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"acl|dryrun", -4, A | N | LS, "@admin @slow @dangerous"},
	{"acl|genpass", -2, N | LS, "@slow"},
	{"acl|getuser", 3, A | N | LS, "@admin @slow @dangerous"},
	{"acl|help", 2, LS, "@slow"},
	{"acl|list", 2, A | N | LS, "@admin @slow @dangerous"},
	{"acl|load", 2, A | N | LS, "@admin @slow @dangerous"},
	{"acl|log", -2, A | N | LS, "@admin @slow @dangerous"},
	{"acl|save", 2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"acl|setuser", -3, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"acl|users", 2, A | N | LS, "@admin @slow @dangerous"},
	{"acl|whoami", 2, N | LS, "@slow"},
	{"client|caching", 3, N | LS, "@slow @connection"},
	{"client|capa", -3, N | LS | B, "@slow @connection"},
	{"client|getname", 2, N | LS, "@slow @connection"},
	{"client|getredir", 2, N | LS, "@slow @connection"},
	{"client|help", 2, LS, "@slow @connection"},
	{"client|id", 2, N | LS, "@slow @connection"},
	{"client|import-source", 3, N | LS, "@slow @connection"},
	{"client|info", 2, N | LS, "@slow @connection", .tips = "nondeterministic_output"},
	{"client|kill", -3, A | N | LS, "@admin @slow @dangerous @connection"},
	{"client|list", -2, A | N | LS, "@admin @slow @dangerous @connection",
	 .tips = "nondeterministic_output"},
	{"client|no-evict", 3, A | N | LS, "@admin @slow @dangerous @connection"},
	{"client|no-touch", 3, N | LS, "@slow @connection"},
	{"client|pause", -3, A | N | LS, "@admin @slow @dangerous @connection"},
	{"client|reply", 3, N | LS, "@slow @connection"},
	{"client|setinfo", 4, N | LS, "@slow @connection",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"client|setname", 3, N | LS, "@slow @connection"},
	{"client|tracking", -3, N | LS, "@slow @connection"},
	{"client|trackinginfo", 2, N | LS, "@slow @connection"},
	{"client|unblock", -3, A | N | LS, "@admin @slow @dangerous @connection"},
	{"client|unpause", 2, A | N | LS, "@admin @slow @dangerous @connection"},
	{"cluster|addslots", -3, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|addslotsrange", -4, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|bumpepoch", 2, A | L | ST, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output"},
	{"cluster|cancelslotmigrations", 2, A | L | ST | AD, "@admin @slow @dangerous"},
	{"cluster|count-failure-reports", 3, A | ST, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output"},
	{"cluster|countkeysinslot", 3, ST | RD, "@slow"},
	{"cluster|delslots", -3, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|delslotsrange", -4, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|failover", -2, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|flushslot", -3, W | A | L | AD, "@keyspace @write @admin @slow @dangerous"},
	{"cluster|flushslots", 2, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|forget", 3, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|getkeysinslot", 4, ST | RD, "@slow", .tips = "nondeterministic_output"},
	{"cluster|getslotmigrations", 2, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|help", 2, LS, "@slow"},
	{"cluster|info", 2, LS, "@slow", .tips = "nondeterministic_output"},
	{"cluster|keyslot", 3, ST, "@slow"},
	{"cluster|links", 2, ST, "@slow", .tips = "nondeterministic_output"},
	{"cluster|meet", -4, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|migrateslots", -4, A | L | ST | AD, "@admin @slow @dangerous"},
	{"cluster|migration", -4, A | L | ST | AD, "@admin @slow @dangerous"},
	{"cluster|myid", 2, LS, "@slow"},
	{"cluster|myshardid", 2, LS, "@slow", .tips = "nondeterministic_output"},
	{"cluster|nodes", 2, LS, "@slow", .tips = "nondeterministic_output"},
	{"cluster|replicas", 3, A | ST, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output"},
	{"cluster|replicate", -3, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|reset", -2, A | N | ST, "@admin @slow @dangerous"},
	{"cluster|saveconfig", 2, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|set-config-epoch", 3, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|setslot", -4, A | L | ST, "@admin @slow @dangerous"},
	{"cluster|shards", 2, LS, "@slow", .tips = "nondeterministic_output"},
	{"cluster|slaves", 3, A | ST, "@admin @slow @dangerous", .tips = "nondeterministic_output"},
	{"cluster|slot-stats", -4, LS, "@slow",
	 .tips = "nondeterministic_output request_policy:all_shards"},
	{"cluster|slots", 2, LS, "@slow", .tips = "nondeterministic_output"},
	{"cluster|syncslots", -3, A | L | ST, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output"},
	{"commandlog|get", 4, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes nondeterministic_output"},
	{"commandlog|help", 2, LS, "@slow"},
	{"commandlog|len", 3, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output"},
	{"commandlog|reset", 3, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"command|count", 2, LS, "@slow @connection"},
	{"command|docs", -2, LS, "@slow @connection", .tips = "nondeterministic_output_order"},
	{"command|getkeys", -3, LS, "@slow @connection"},
	{"command|getkeysandflags", -3, LS, "@slow @connection"},
	{"command|help", 2, LS, "@slow @connection"},
	{"command|info", -2, LS, "@slow @connection", .tips = "nondeterministic_output_order"},
	{"command|list", -2, LS, "@slow @connection", .tips = "nondeterministic_output_order"},
	{"config|get", -3, A | N | LS, "@admin @slow @dangerous"},
	{"config|help", 2, LS, "@slow"},
	{"config|resetstat", 2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"config|rewrite", 2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"config|set", -4, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"function|delete", 3, W | N, "@write @slow @scripting",
	 .tips = "request_policy:all_shards response_policy:all_succeeded"},
	{"function|dump", 2, N, "@slow @scripting"},
	{"function|flush", -2, W | N, "@write @slow @scripting",
	 .tips = "request_policy:all_shards response_policy:all_succeeded"},
	{"function|help", 2, LS, "@slow @scripting"},
	{"function|kill", 2, N | B, "@slow @scripting",
	 .tips = "request_policy:all_shards response_policy:one_succeeded"},
	{"function|list", -2, N, "@slow @scripting", .tips = "nondeterministic_output_order"},
	{"function|load", -3, W | M | N, "@write @slow @scripting",
	 .tips = "request_policy:all_shards response_policy:all_succeeded"},
	{"function|restore", -3, W | M | N, "@write @slow @scripting",
	 .tips = "request_policy:all_shards response_policy:all_succeeded"},
	{"function|stats", 2, N | B, "@slow @scripting",
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
	{"latency|doctor", 2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
	{"latency|graph", 3, A | N | LS, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
	{"latency|help", 2, LS, "@slow"},
	{"latency|histogram", -2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
	{"latency|history", 3, A | N | LS, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
	{"latency|latest", 2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
	{"latency|reset", -2, A | N | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:agg_sum"},
	{"memory|doctor", 2, 0, "@slow",
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
	{"memory|help", 2, LS, "@slow"},
	{"memory|malloc-stats", 2, 0, "@slow",
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
	{"memory|purge", 2, 0, "@slow",
	 .tips = "request_policy:all_shards response_policy:all_succeeded"},
	{"memory|stats", 2, 0, "@slow",
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
	{"memory|usage", -3, R, "@read @slow", .key = 2, .does = KEY_RO},
	{"module|help", 2, LS, "@slow"},
	{"module|list", 2, A | N, "@admin @slow @dangerous",
	 .tips = "nondeterministic_output_order"},
	{"module|load", -3, A | N | L, "@admin @slow @dangerous"},
	{"module|loadex", -3, A | N | L, "@admin @slow @dangerous"},
	{"module|unload", 3, A | N | L, "@admin @slow @dangerous"},
	{"object|encoding", 3, R, "@keyspace @read @slow", .key = 2, .does = KEY_RO,
	 .tips = "nondeterministic_output"},
	{"object|freq", 3, R, "@keyspace @read @slow", .key = 2, .does = KEY_RO,
	 .tips = "nondeterministic_output"},
	{"object|help", 2, LS, "@keyspace @slow"},
	{"object|idletime", 3, R, "@keyspace @read @slow", .key = 2, .does = KEY_RO,
	 .tips = "nondeterministic_output"},
	{"object|refcount", 3, R, "@keyspace @read @slow", .key = 2, .does = KEY_RO,
	 .tips = "nondeterministic_output"},
	{"pubsub|channels", -2, PS | LS, "@pubsub @slow"},
	{"pubsub|help", 2, LS, "@slow"},
	{"pubsub|numpat", 2, PS | LS, "@pubsub @slow"},
	{"pubsub|numsub", -2, PS | LS, "@pubsub @slow"},
	{"pubsub|shardchannels", -2, PS | LS, "@pubsub @slow"},
	{"pubsub|shardnumsub", -2, PS | LS, "@pubsub @slow"},
	{"script|debug", 3, N, "@slow @scripting"},
	{"script|exists", -3, N, "@slow @scripting",
	 .tips = "request_policy:all_shards response_policy:agg_logical_and"},
	{"script|flush", -2, N, "@slow @scripting",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"script|help", 2, LS, "@slow @scripting"},
	{"script|kill", 2, N | B, "@slow @scripting",
	 .tips = "request_policy:all_shards response_policy:one_succeeded"},
	{"script|load", 3, N | ST, "@slow @scripting",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"script|show", 3, N | ST, "@slow @scripting"},
	{"slowlog|get", -2, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes nondeterministic_output"},
	{"slowlog|help", 2, LS, "@slow"},
	{"slowlog|len", 2, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output"},
	{"slowlog|reset", 2, A | LS, "@admin @slow @dangerous",
	 .tips = "request_policy:all_nodes response_policy:all_succeeded"},
	{"xgroup|create", -5, W | M, "@write @stream @slow", .key = 2, .does = KEY_RW | KEY_INSERT},
	{"xgroup|createconsumer", 5, W | M, "@write @stream @slow", .key = 2,
	 .does = KEY_RW | KEY_INSERT},
	{"xgroup|delconsumer", 5, W, "@write @stream @slow", .key = 2, .does = KEY_RW | KEY_DELETE},
	{"xgroup|destroy", 4, W, "@write @stream @slow", .key = 2, .does = KEY_RW | KEY_DELETE},
	{"xgroup|help", 2, LS, "@stream @slow"},
	{"xgroup|setid", -5, W, "@write @stream @slow", .key = 2, .does = KEY_RW | KEY_UPDATE},
	{"xinfo|consumers", 4, R, "@read @stream @slow", .key = 2, .does = KEY_RO | KEY_ACCESS,
	 .tips = "nondeterministic_output"},
	{"xinfo|groups", 3, R, "@read @stream @slow", .key = 2, .does = KEY_RO | KEY_ACCESS},
	{"xinfo|help", 2, LS, "@stream @slow"},
	{"xinfo|stream", -3, R, "@read @stream @slow", .key = 2, .does = KEY_RO | KEY_ACCESS},
};
/* clang-format on */

const unsigned subcommand_count = sizeof(subcommand_table) / sizeof(subcommand_table[0]);

/* The comparison ignores the case of word. */
static bool
is_named(const char *name, const char *container, struct span word)
{
	size_t len = strlen(container);
	return strncmp(name, container, len) == 0 && name[len] == '|' &&
	       span_is(word, name + len + 1);
}

const struct subcommand_facts *
subcommand_facts_of(const char *container, struct span word)
{
	for (unsigned i = 0; i < subcommand_count; i++)
		if (is_named(subcommand_table[i].name, container, word))
			return &subcommand_table[i];
	return NULL;
}

bool
subcommand_is_of(const struct subcommand_facts *sub, const struct command *container)
{
	size_t len = strlen(container->name);
	return strncmp(sub->name, container->name, len) == 0 && sub->name[len] == '|';
}
