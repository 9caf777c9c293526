/* app/cmd/command.h - the header that command handlers include: struct server, the helpers of
 * app/server/handler.h, the tables, and the functions that the folders of handlers share. */
#pragma once
#include "app/cmd/handlers.h"
#include "app/server/server_internal.h"

extern const struct command command_table[];
extern const unsigned command_count;
extern const struct subcommand_facts subcommand_table[];
extern const unsigned subcommand_count;
extern const struct gather gather_info, gather_clients;

/* Looks up a call's second word, ignoring case. Returns NULL if there is no such subcommand. */
const struct subcommand_facts *subcommand_facts_of(const char *container, struct span word);
bool subcommand_is_of(const struct subcommand_facts *sub, const struct command *container);
/* command_set.route_cluster and cluster_need */
void cluster_choose_route(const struct server *server, struct call *call);
enum cluster_need cluster_need_of(const struct call *call);
/* Returns whether the patterns of a SORT can name keys outside the slot of its key. */
bool sort_reads_other_slots(const struct call *call);
/*
 * Parses a cursor as Redis does: a plain integer must not be negative, and any other text follows
 * the rules of strtoull(). It returns false without a reply.
 */
bool take_cursor(struct span word, uint64_t *cursor);
/* The options of SCAN, CLUSTERSCAN, HSCAN, SSCAN and ZSCAN. */
struct scan_options {
	struct span pattern, type; /* at NULL: any name, or type, will do */
	int64_t count;
	uint32_t slot;   /* SLOT of CLUSTERSCAN; SLOT_COUNT: not given */
	bool names_only; /* NOVALUES of HSCAN, NOSCORES of ZSCAN */
};
/* Parses them from argv[first] on. Only scans of keys may give a type. On error it replies and
 * returns false. */
bool take_scan_options(const struct call *call, uint32_t first, struct scan_options *out,
		       struct resp_writer *w);
/* Sets a key of the selected database to the value and expiry of e, which must be another key's
 * entry. moves says that the caller deletes that key next, so the value need not be copied. Without
 * memory it replies and returns false. */
bool put_copy(struct server *server, struct span name, const struct entry *e, bool moves,
	      struct resp_writer *w);
const char *entry_encoding_name(const struct entry *e); /* as OBJECT ENCODING tells it */
