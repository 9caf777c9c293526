/* app/node/loop/risks.h - watches the risks of risk_table.h, and names them in INFO and the log.
 *
 *     data lcores --risks_report()--> control lcore: risks_turn() --> the log
 *                                                         '--> risks_info(), on any lcore
 *
 * The control lcore runs the tests. What only a data lcore may read, that lcore reports when it
 * looks for hangs, so no request pays for any of this.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/exec/hooks.h"
#include "proto/bus/msg.h"

#define RISKS_MAX         64
#define RISK_DETAIL_MAX   192
#define RISK_PROMOTIONS   32
#define RISK_FILE_MAX     256
#define RISK_DETAIL_WORDS (RISK_DETAIL_MAX / sizeof(uint64_t))

struct data_lcore;
struct local_node;
struct text;

enum risk_flag {
	RISK_FLAG_PAUSED = 1,         /* by CLIENT PAUSE, FAILOVER or a shutdown */
	RISK_FLAG_REWRITE_FAILED = 2, /* of the append-only file */
	RISK_FLAG_LACKS_MEMBER = 4,   /* see sync_repl_is_complete() */
	RISK_FLAG_SLOTS_CHECKED = 8,  /* departed_slots.h has decided about the loaded file */
	RISK_FLAG_CLIENT_PAUSE = 16,
};

struct risk_report { /* of a data lcore. Only the sums of the figures have a meaning. */
	alignas(64) _Atomic uint64_t used; /* bytes, as in used_memory */
	_Atomic uint64_t counted;          /* those that maxmemory limits */
	_Atomic unsigned flags;            /* enum risk_flag; only data lcore 1 sets them */
};

struct risk_counter { /* when a counter last rose */
	uint64_t count, rose_us;
};

struct risk_history { /* what the tests remember between two rounds */
	struct risk_counter memory_refusals, failed_saves;
	struct {
		struct node_id shard;
		uint64_t at_ms;
	} promotions[RISK_PROMOTIONS]; /* a ring */
	uint64_t promotion_count, promoted_ms;
	unsigned files_occasion; /* see files_kept() */
	uint64_t file_check_at_us;
	char kept_file[RISK_FILE_MAX]; /* empty: there is none */
};

struct risk_state {
	uint64_t since_us; /* when its test began to find it; 0: it does not */
	bool is_logged;
	_Atomic uint32_t detail_version; /* see shared_words.h */
	_Atomic uint64_t detail[RISK_DETAIL_WORDS];
};

struct risks { /* the node's; all zero at first */
	struct risk_report reports[SERVER_GROUP_MAX];
	_Atomic uint64_t raised; /* a bit for each row of the table */
	/* For the keeper: after a crash, a replica would serve at once, and without this node. */
	_Atomic bool has_successor;
	struct risk_state states[RISKS_MAX];
	struct risk_history history;
	uint64_t at_us;         /* of the next round */
	uint64_t state_changes; /* of the cluster, as of the last round */
};

/* A data lcore calls this together with hangs_watch(). */
void risks_report(struct data_lcore *d);
/* The control lcore calls this between its turns. */
void risks_turn(struct local_node *node);
/* Appends the lines of INFO risks. Any lcore may call it. */
void risks_info(const struct risks *risks, struct text *t);
