/* cluster/commands/command.h - what the files that answer CLUSTER share.
 *
 *     cluster_command() --> a row of command.c's table --> command_<subcommand>(request) -->
 *         one reply, effects
 *
 * - Rule "Replies as in Redis". Replies and errors are those of Redis 7.0.15, word for word
 *   (RULES.md "Replies of CLUSTER", tests/diff/cluster_commands.py); a comment marks each one that
 *   it does not have.
 * - Rule "A refusal changes nothing". A command that is refused changes nothing: all its arguments
 *   are looked at before the first change.
 * Decisions are made where their mechanism lives (handshake.h, slots.h, role.h, manual.h,
 * forget.h, epoch.h); these files only parse arguments and write replies.
 */
#pragma once
#include "cluster/core/view.h"

struct resp_writer;

struct request { /* one CLUSTER command under way */
	struct cluster *c;
	const struct span *argv; /* argv[0] is "CLUSTER", argv[1] the subcommand */
	uint32_t argc;
	const struct cluster_facts *facts;
	struct resp_writer *w;
	struct effects *out;
	enum request_refusal refusal;
};

/* ---- helpers ---- */

bool request_is(const struct request *r, uint32_t at,
		const char *word); /* without case; word in lower case */
/* Returns the node whose id is argv[at], or NODE_NONE. */
uint32_t request_node(const struct request *r, uint32_t at);
/* Parses argv[at] as a slot. If it is none, writes the error reply and returns false. */
bool request_slot(struct request *r, uint32_t at, uint16_t *slot);
/* As request_slot(), but writes no error. */
bool request_slot_read(const struct request *r, uint32_t at, uint16_t *slot);
/* Notes why the command is refused, and returns the writer for its error. */
struct resp_writer *request_refuse(struct request *r, enum request_refusal refusal);
void reply_ok(const struct request *r);
void reply_unknown_node(struct request *r, uint32_t at);
/* Writes Redis's error for arguments that pass the arity check but fit no form. */
void reply_no_such_form(struct request *r);

/* ---- subcommands, by file ---- */

typedef void (*command_function)(struct request *r);

/* command_slots.c */
void command_addslots(struct request *r);
void command_addslotsrange(struct request *r);
void command_delslots(struct request *r);
void command_delslotsrange(struct request *r);
void command_flushslots(struct request *r);
void command_setslot(struct request *r);
/* command_nodes.c */
void command_meet(struct request *r);
void command_forget(struct request *r);
void command_replicate(struct request *r);
void command_failover(struct request *r);
void command_reset(struct request *r);
void command_set_config_epoch(struct request *r);
void command_bumpepoch(struct request *r);
void command_count_failure_reports(struct request *r);
void command_replicas(struct request *r);
/* command_debug.c: argv[0] is "DEBUG" */
void command_debug(struct request *r);
/* command_help.c */
void command_help(struct request *r);
