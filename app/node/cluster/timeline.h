/* app/node/cluster/timeline.h - why this node was promoted, and how long each step took.
 *
 *     primary last heard --detect--> evidence or request --wait--> asks for votes --vote-->
 *     has them --consent--> has won --save--> that is on disk --switch--> the data lcores serve
 *
 * The timeline only watches effects, and decides nothing. Times are monotonic microseconds. Only
 * the control lcore may call, except the two functions for INFO. A zeroed struct is ready for use.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "cluster/election/election.h"

struct text;

#define TIMELINE_LINE_MAX 320
#define TIMELINE_KEPT     8u /* promotions */

enum failover_step {
	FAILOVER_DETECT,
	FAILOVER_WAIT,
	FAILOVER_VOTE,
	FAILOVER_CONSENT,
	FAILOVER_SAVE,
	FAILOVER_SWITCH,
	FAILOVER_STEP_COUNT,
};

struct failover_ground { /* when a cause arose, and how long it took to detect */
	uint64_t at_us;  /* 0: there is none */
	uint64_t detect_us;
};

struct timeline {
	struct failover_ground grounds[FAILOVER_CAUSE_COUNT]; /* the latest of each */
	/* The promotion that is under way: its present step, and the length of those before. */
	enum failover_cause cause; /* FAILOVER_NO_CAUSE: there is none */
	enum failover_step step;
	uint64_t step_at_us, step_us[FAILOVER_STEP_COUNT];
	uint64_t epoch;
	uint64_t published_us; /* when the slot table first changed after the save; 0: not yet */
	struct {
		_Atomic uint64_t cause, epoch, step_us[FAILOVER_STEP_COUNT];
	} last; /* the last complete promotion; epoch is written last, and read first */
	struct promotion {
		_Atomic uint64_t cause, epoch, total_us, unix_s;
	} kept[TIMELINE_KEPT + 1]; /* a ring; no reader looks at the entry that is written next */
	_Atomic uint64_t kept_count;
};

/* Call this after each effect that is carried out. c is the state after its step. */
void timeline_on_effect(struct timeline *t, const struct cluster *c, const struct effect *e,
			uint64_t now_us);
/* Reports that the data lcores have had their latest role since taken_us. Returns true if that
 * completes a promotion. */
bool timeline_on_role_taken(struct timeline *t, uint64_t taken_us);
/* These append the last complete promotion as a log line, and as the fields of INFO. */
void timeline_describe(const struct timeline *t, struct text *out);
void timeline_info(const struct timeline *t, struct text *out);
/* Adds the last complete promotion to the recent ones. */
void timeline_keep(struct timeline *t, uint64_t unix_s);
/* Appends the recent promotions as fields of INFO, the latest first. */
void timeline_kept_info(const struct timeline *t, struct text *out);
