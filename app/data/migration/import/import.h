/* app/data/migration/import/import.h - the target's side of a slot migration. Only migration.c
 * calls these functions, and migration.h describes those that have a counterpart there. */
#pragma once
#include "app/data/migration/migration.h"

bool import_open(struct slot_migration *node);
void import_close(struct slot_migration *node);

/* The next five run inside a barrier.
 *
 * The first takes each CLUSTER SYNCSLOTS that is not for the source's side. */
void import_syncslots(struct migration_lcore *l, struct call *call, struct resp_writer *w);
/* Runs CLUSTER MIGRATION IMPORT, whose ranges have been parsed. */
void import_begin(struct migration_lcore *l, struct slot_ranges ranges, struct resp_writer *w);
/* Cancels a running job for CLUSTER MIGRATION CANCEL. Returns false if it is too late for that. */
bool import_cancel(struct migration_lcore *l, struct job *job);
/* Runs TRIMSLOTS of a client. */
void import_trim_slots(struct migration_lcore *l, const struct call *call, struct resp_writer *w);
void import_flushed(struct migration_lcore *l);

/* These are called while l->sides has SIDE_IMPORT. */
bool import_turn(struct migration_lcore *l, uint64_t now_us);
uint64_t import_next_at(const struct migration_lcore *l);
bool import_wants_barrier(const struct migration_lcore *l);
void import_act(struct migration_lcore *l);
void import_client_gone(struct migration_lcore *l, struct client *client);
void import_stop(struct migration_lcore *l);
