/* app/db/exec/parts.h - what other folders may read and change of a server. struct server itself
 * is private. server.h includes this file. */
#pragma once
#include <stdint.h>

struct call;
struct gathered;
struct server;
struct server_group;

struct config *server_config(struct server *server);
struct server_counters *server_counters(struct server *server);
/* Returns the peak sizes of clients' buffers, which the connection layer keeps up to date. */
struct buffer_sizes *server_largest(struct server *server);
struct session_list *server_sessions(struct server *server);
struct keyspace *server_keys(const struct server *server);
struct server_group *server_group(const struct server *server);
unsigned server_number(const struct server *server); /* its index in the group */
/* A part of the node uses only its own table here, to find its state from a server. */
struct server_hooks *server_hooks(struct server *server);
const struct process_hooks *server_process(const struct server *server);
/* These call lcore_hooks.process_events and, in cluster mode, migration_hooks.flushed. */
void server_process_events(struct server *server, bool busy);
void server_note_flush(struct server *server);
struct feed *server_feed(struct server *server);
struct prng *server_prng(struct server *server);
struct allocator *server_buffer_allocator(const struct server *server);
struct allocator *server_data_allocator(const struct server *server); /* for keys and values */
const struct collection_rules *server_rules(const struct server *server);
const struct access *server_access(const struct server *server);
/* Any lcore may read these counters. */
const struct refusal_counters *server_refusals(const struct server *server);
uint64_t server_now_us(const struct server *server);
uint64_t server_unix_ms(const struct server *server);
/* Sets the time by which keys expire, until the next turn. With 0 no key expires. */
void server_set_expiry_clock(struct server *server, uint64_t unix_ms);
/* Returns when the first of CLIENT PAUSE and a failover's pause ends, or UINT64_MAX. */
uint64_t server_pause_ends_at(const struct server *server);
/* Returns whether one of these actions waited at the last stops_settle(). */
bool server_was_delayed(const struct server *server, uint32_t actions);
/* Returns whether the other servers have stopped for this one. */
bool server_is_actor(const struct server *server);
/* Returns whether a command is half done, here or on the actor, as during a long script. */
bool server_is_inside_command(const struct server *server);
void server_add_wants(struct server *server, uint32_t wants); /* enum server_want */
/* Counts clients that wait for something other than a key, for blocked_clients of INFO. */
void server_count_blocked(struct server *server, int change);
/* Passes the shares of all servers to the next handler (gather.h). NULL ends that. */
void server_set_gathered(struct server *server, struct gathered *gathered);
uint64_t server_new_session_id(struct server *server);
/* Count the memory that a snapshot holds (memory.h "Uncounted memory"). */
void server_add_snapshot_bytes(struct server *server, uint64_t bytes);
void server_drop_snapshot_bytes(struct server *server, uint64_t bytes);
struct keyspace_watch *server_keyspace_watch(struct server *server);
/* Makes server_tick() free deleted data that a snapshot no longer holds. */
void server_release_soon(struct server *server);
/* Returns the bits of enum slot_mode, in cluster mode and outside it. */
uint32_t group_mode(const struct server_group *group);
uint64_t server_ticks(const struct server *server); /* 0: there is no such clock */
/*
 * Counts a call that ran outside any server and whose reply came after so many ticks. error begins
 * with its code, or is NULL.
 */
void server_note_call(struct server *server, const struct call *call, const char *error,
		      uint64_t ticks);
