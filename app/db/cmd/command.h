/* app/db/cmd/command.h - the header that command handlers include: struct server, the helpers of
 * app/db/exec/handler.h, and the functions that the folders of handlers share. */
#pragma once
#include "app/db/exec/server_internal.h"

/* GEOADD and DEBUG RELOAD call these handlers. */
void cmd_zadd(struct server *server, struct call *call, struct resp_writer *w);
void cmd_restore(struct server *server, struct call *call, struct resp_writer *w);
/* command_set.fields_due; it is in values/hash_fields.c */
uint64_t hash_fields_due(void *server, const struct key *key, struct entry *entry, uint64_t now_ms);
/* command_set.route_cluster and cluster_need */
void cluster_choose_route(const struct server *server, struct call *call);
enum cluster_need cluster_need_of(const struct server *server, const struct call *call);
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
/* Returns the reply of OBJECT ENCODING. */
const char *entry_encoding_name(const struct server *server, const struct entry *e);
