/* tests/sim/node/lcores.h - cases of one node and its lcores: most are in lcores.c, those with a
 * replica in lcores_replica.c, those with a primary in lcores_primary.c, those of commands that ask
 * all lcores in lcores_gather.c, those of pipelines in lcores_pipeline.c, those of busy slots in
 * lcores_park.c and lcores_locks.c, those inside transactions and scripts in lcores_atomic.c,
 * those of background jobs in lcores_shares.c, those of a replica's batches in lcores_batches.c,
 * and those at limits in lcores_limits.c. */
#pragma once
#include "tests/sim/node/caller.h"
#include "tests/sim/node/host.h"

#define LCORES    3
#define HOME      2 /* the lcore of the client that a case is about */
#define HOLDER    3 /* the lcore that stalls with a lock */
#define CALLERS   1
#define KEY_NAMES 3
#define SOON_US   200000 /* enough for anything that does not have to wait */
#define CLOSE_US  2000000
#define QUICK_US  20000 /* although a stopped lcore has the NIC queue */

void expect(bool holds, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Sleeps for the full time, even if callers wake this task. */
void pass(uint64_t us);
/* Connects until this data lcore serves the connection. No lcore may be stopped meanwhile. */
void dial(struct caller *c, struct host *host, unsigned lcore);
/* Returns one of KEY_NAMES keys in different slots, counted from 1. */
const char *key_name(unsigned number);
uint16_t slot_of(const char *key);
struct serve *serve_of(const struct host *host, unsigned lcore);
uint32_t clients_of(const struct host *host);
/* Returns the number of barriers and waiters so far. */
uint64_t round_trips_of(const struct host *host);
/* Sends raw bytes, such as inline commands. */
void send_text(struct caller *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Reads the next reply and compares its text or number. NULL stands for a null reply, and an error
 * must begin with the text. */
void expect_reply(struct caller *c, const char *text);
void expect_value(struct caller *c, const char *key, const char *value);
/* Expects that the client receives nothing for QUICK_US. */
void expect_silence(struct caller *c, const char *what);
/* Reads all that arrives, and expects the word "first" before the word "second". */
void expect_first_before_second(struct caller *c, const char *who);
/* Sends INCR for each key_name() in turn, so many rounds. before is the keys' value until then. */
void send_increments(struct caller *c, unsigned rounds);
void hear_increments(struct caller *c, unsigned before, unsigned rounds);
/* Stalls lcore HOLDER while its client c holds the key's slot. release_key() lets it go on. */
void hold_key(struct caller *c, struct host *host, const char *key);
void release_key(struct caller *c, struct host *host);
/* Lets time pass while the stack of this data lcore gets no mbuf to send from. */
void pass_without_mbufs(const struct host *host, unsigned lcore, uint64_t us);
void freeze(const struct host *host, unsigned lcore, bool frozen);
/* Lets a stopped lcore run a single turn, and gives the others time for all that they have to
 * do. */
void one_turn(const struct host *host, unsigned lcore);
/* Connects a replica that this lcore serves, and lets it receive the snapshot. */
void follow(struct caller *c, struct host *host, unsigned lcore);
/* Makes the node a replica with one key. The case plays its primary on link. */
void lead(struct caller *admin, struct caller *link);

enum leaving { HANGS_UP, CLOSES, IS_KILLED, LEAVINGS };
/* Ends a client by RST, by FIN, or by admin's CLIENT KILL of its id, whose reply is not read. */
void leave(struct caller *c, struct caller *admin, enum leaving how, int64_t id);

void ok_follows_the_stream(struct host *host);
void a_read_waits_only_for_the_writes_of_its_turn(struct host *host);
void ok_of_a_pipeline_follows_the_stream(struct host *host);
void schedules_5_and_7_no_reply_waits_for_a_replica(struct host *host);
void replicas_share_a_snapshot(struct host *host);
void replica_is_cut_without_an_mbuf(struct host *host);
void replica_is_cut_when_the_stream_is_full(struct host *host);
void replica_is_cut_when_the_history_changes(struct host *host);
void replica_is_cut_when_it_connects_again(struct host *host);

void link_ends_without_an_mbuf(struct host *host);
void link_ends_without_memory_for_a_command(struct host *host);
void link_ends_if_its_file_is_unreadable(struct host *host);
void link_ends_rather_than_lose_open_slots(struct host *host);
void longest_auth_reaches_the_primary(struct host *host);
void link_ends_at_an_argument_of_4_gb(struct host *host);
void link_reads_a_part_at_a_time(struct host *host);
void refused_syncs_wait_a_minute_at_most(struct host *host);
void batches_show_the_order_of_the_primary(struct host *host);

void longest_timeouts_do_not_wrap(struct host *host);
void migrate_writes_a_part_in_each_turn(struct host *host);
void migrate_deletes_a_part_in_each_turn(struct host *host);
void an_event_takes_so_many_steps_at_most(struct host *host);
void a_key_that_expires_is_no_change_to_save(struct host *host);

void stream_gets_its_share(struct host *host);
void snapshot_gets_its_share(struct host *host);
void lcores_take_turns_at_the_barrier_beside_a_job(struct host *host);
void expiry_gets_its_share(struct host *host);
void freeing_gets_its_share(struct host *host);
void messages_get_their_share(struct host *host);
void expiry_follows_a_pipeline_of_writes(struct host *host);

void a_unit_is_admitted_once(struct host *host);
void clusterscan_skips_no_slot_of_another_node(struct host *host);
void scan_finds_a_key_that_is_being_replaced(struct host *host);
void dbsize_is_the_size_of_one_moment(struct host *host);

void who_asks_all_lcores_may_leave(struct host *host);
void keys_sees_all_of_a_write_or_nothing(struct host *host);
void waiters_pass_full_rings(struct host *host);

void clients_share_a_group_and_keep_their_sessions(struct host *host);
void paused_write_does_not_stop_its_group(struct host *host);
void a_pipeline_needs_no_other_lcore(struct host *host);
void reads_stay_behind_a_paused_write(struct host *host);
void client_of_a_paused_pipeline_may_leave(struct host *host);
void effects_keep_the_order_of_a_pipeline(struct host *host);

void pipeline_stops_at_a_busy_slot(struct host *host);
void other_slots_are_served_meanwhile(struct host *host);
void parked_inline_commands_keep_their_escapes(struct host *host);
void protocol_error_waits_behind_a_parked_command(struct host *host);
void incomplete_command_waits_behind_a_parked_one(struct host *host);
void wide_command_is_parked(struct host *host);
void parked_client_is_answered_after_its_fin(struct host *host);
void parked_commands_run_after_a_reset(struct host *host);
void parked_client_may_be_killed(struct host *host);
void parked_client_is_not_idle(struct host *host);
void pause_stops_a_parked_write(struct host *host);
void parked_write_follows_its_slot(struct host *host);
void busy_slot_is_counted(struct host *host);
void busy_slot_is_dropped(struct host *host);
void parked_clients_are_refused_as_busy(struct host *host);

void command_waits_for_each_of_its_keys(struct host *host);
void slot_stays_locked_until_the_append(struct host *host);
void blocking_command_waits_for_a_busy_slot(struct host *host);
void blocked_client_times_out_on_a_busy_slot(struct host *host);
void blmove_is_served_when_its_destination_is_free(struct host *host);
void blocked_client_is_answered_once(struct host *host);
void migrate_waits_for_a_busy_slot(struct host *host);
void prefetcher_skips_a_freed_bucket(struct host *host);
