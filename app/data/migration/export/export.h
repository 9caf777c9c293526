/* app/data/migration/export/export.h - the source's side of a slot migration. migration.h describes
 * the functions that have a counterpart there. */
#pragma once
#include "app/data/migration/migration.h"

bool export_open(struct slot_migration *node);
void export_close(struct slot_migration *node);

/* The next seven run inside a barrier.
 *
 * The first runs CLUSTER MIGRATESLOTS. */
void export_migrate_slots(struct migration_lcore *l, const struct call *call,
			  struct resp_writer *w);
/* Runs a CLUSTER SYNCSLOTS of a target, and returns true. Returns false if the command is for the
 * target's side. */
bool export_syncslots(struct migration_lcore *l, struct call *call, struct resp_writer *w);
/* Cancels a running job. Returns false if it is too late for that. */
bool export_cancel(struct migration_lcore *l, struct job *job);
void export_flushed(struct migration_lcore *l);
/* Call this before slots are imported. If they have just left this node, the rest of their old keys
 * is deleted at once. */
void export_settle(struct migration_lcore *l, struct slot_ranges ranges);
/* Returns for how long an import from source may have to put off its claim (states.h
 * "No new epoch during a grant"), or 0. */
uint64_t export_claim_delay_us(const struct migration_lcore *l, const struct node_id *source);

/* Offers a task of our old primary, or of our own last run, when this node has become a primary.
 * The target may still claim the slots, so they stay paused (states.h "Paused after the grant").
 * Returns false if the task has to be offered again later. */
bool export_adopt(struct migration_lcore *l, struct moving_task *task);

/* These are called while l->sides has SIDE_EXPORT. */
bool export_turn(struct migration_lcore *l, uint64_t now_us);
uint64_t export_next_at(const struct migration_lcore *l);
bool export_wants_barrier(const struct migration_lcore *l);
void export_act(struct migration_lcore *l);
void export_client_gone(struct migration_lcore *l, struct client *client);
void export_stop(struct migration_lcore *l);
