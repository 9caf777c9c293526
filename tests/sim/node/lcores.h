/* tests/sim/node/lcores.h - cases of one node and its lcores: most are in lcores.c, those with a
 * replica in lcores_replica.c, those with a primary in lcores_primary.c, those of commands that ask
 * all lcores in lcores_gather.c, those of pipelines that run on all at once in lcores_scatter.c,
 * those of batches in lcores_batch.c, and those at limits in lcores_limits.c. */
#pragma once
#include <stdbool.h>

#include "tests/sim/node/caller.h"
#include "tests/sim/node/host.h"

#define LCORES   3
#define SOON_US  200000 /* enough for anything that does not have to wait */
#define CLOSE_US 2000000
#define QUICK_US 20000 /* although a stopped lcore has the NIC queue */

void expect(bool holds, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Sleeps for the full time, even if callers wake this task. */
void pass(uint64_t us);
/* Connects until this data lcore serves the connection. */
void dial(struct caller *c, struct host *host, unsigned lcore);
/* Returns a key that this data lcore owns. */
const char *key_of(unsigned lcore);
void freeze(const struct host *host, unsigned lcore, bool frozen);
/* Lets a stopped lcore run a single turn, and gives the others time for all that they have to
 * do. */
void one_turn(const struct host *host, unsigned lcore);
/* Fills a ring, whose receiver is frozen, with mail that has no effect. */
void fill_ring(struct mailboxes *mailboxes, unsigned from, unsigned to);
/* Connects a replica that this lcore serves, and lets it receive the snapshot. */
void follow(struct caller *c, struct host *host, unsigned lcore);

enum leaving { HANGS_UP, CLOSES, IS_KILLED, LEAVINGS };
/* Ends a client by RST, by FIN, or by admin's CLIENT KILL of its id, whose reply is not read. */
void leave(struct caller *c, struct caller *admin, enum leaving how, int64_t id);

void ok_follows_the_stream(struct host *host);
void ok_of_a_pipeline_follows_the_stream(struct host *host);
void replicas_share_a_snapshot(struct host *host);

void link_ends_without_an_mbuf(struct host *host);
void link_ends_without_memory_for_a_command(struct host *host);
void link_ends_if_its_file_is_unreadable(struct host *host);
void longest_auth_reaches_the_primary(struct host *host);
void link_ends_at_a_command_beyond_1_gb(struct host *host);
void link_reads_a_part_at_a_time(struct host *host);
void refused_syncs_wait_a_minute_at_most(struct host *host);

void longest_timeouts_do_not_wrap(struct host *host);
void migrate_writes_a_part_in_each_turn(struct host *host);
void migrate_deletes_a_part_in_each_turn(struct host *host);
void an_event_takes_so_many_steps_at_most(struct host *host);
void a_key_that_expires_is_no_change_to_save(struct host *host);

void who_asks_all_lcores_may_leave(struct host *host);
void keys_begins_anew_after_a_pause(struct host *host);

void scatter_runs_on_all_lcores_at_once(struct host *host);
void node_alone_keeps_the_order_across_slots(struct host *host);
void scatters_end_at_their_limit(struct host *host);
void scatter_waits_for_a_paused_part(struct host *host);
void client_of_a_scatter_may_leave(struct host *host);
void client_of_a_slow_scatter_is_not_idle(struct host *host);
void calls_behind_a_full_ring_all_arrive(struct host *host);
void effects_keep_the_strict_order(struct host *host);

void clients_share_a_batch_and_keep_their_sessions(struct host *host);
void paused_write_does_not_stop_its_batch(struct host *host);
void batches_end_at_their_limit(struct host *host);
void batches_pass_full_rings(struct host *host);
void scatter_ends_at_its_limit_of_commands(struct host *host);
void scatter_ends_at_its_limit_of_remote_calls(struct host *host);
void reads_stay_behind_a_paused_write(struct host *host);
void client_of_a_long_scatter_may_leave(struct host *host);
void quiet_lcore_frees_its_spare_remote_calls(struct host *host);
void late_batch_leaves_no_gap_in_a_slot(struct host *host);
