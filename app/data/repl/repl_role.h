/* app/data/repl/repl_role.h - the node's role and what it makes of our keys and their history.
 * Unless a function says otherwise, data lcore 1 calls it inside a barrier. */
#pragma once
#include "app/data/repl/repl.h"

/* Records, before our role is known, that the loaded keys are those of history id at offset. */
void repl_restore(struct repl *repl, const char id[REPL_ID_LEN], uint64_t offset);
/* After a promotion: begins a new history, with which the old one's replicas can go on. */
void repl_shift_history(struct repl_lcore *l);
/* Takes the role that control asked for last. */
void repl_change_role(struct repl_lcore *l);
/* Deletes all keys, for CLUSTER RESET of a replica. */
void repl_drop_all(struct repl_lcore *l);
/* Outside of cluster mode: follows the primary that the directive replicaof names, from the next
 * barrier on. If it names none, the node becomes a primary. Any actor may call it. */
void repl_follow(struct repl *repl);
/* Changes that directive, and calls repl_follow(). With port 0 there is no primary. */
void repl_set_primary(struct repl_lcore *l, struct span host, uint16_t port);
/* Returns whether REPLICAOF has been answered, and the barrier that carries it out is still to
 * come. Any data lcore may call this and the next function. */
bool repl_role_is_pending(const struct repl *repl);
/* Returns the role that ROLE and INFO show: as in Redis, that of the last REPLICAOF. */
enum repl_role repl_role_shown(const struct repl *repl);
/* Returns our primary's host as ROLE and INFO show it. */
static inline const char *
repl_primary_host(const struct repl *repl)
{
	return repl->primary_host[0] != '\0' ? repl->primary_host : "0.0.0.0";
}
/* Changes bits of enum slot_mode, which all lcores read. It needs no barrier. */
void repl_change_mode(struct repl *repl, uint32_t set, uint32_t clear);
/* Deletes the keys of all lcores and all function libraries. Call it inside a barrier. */
void repl_delete_data(struct repl *repl);
/* Copies repl->dataset to the facts, after each change of it. It needs no barrier. */
void repl_show_dataset(struct repl *repl);
/* Makes our id the second one, before the caller sets a new one. */
void repl_retire_id(struct repl *repl);
