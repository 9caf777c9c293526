/* app/data/repl/repl_role.h - the node's role and what it makes of our keys and their history.
 * Unless a function says otherwise, data lcore 1 calls it inside a barrier. */
#pragma once
#include "app/data/repl/repl.h"

/* Records, before our role is known, that the loaded keys are those of history id at offset. */
void repl_restore(struct repl *repl, const char id[REPL_ID_LEN], uint64_t offset);
/* Draws the id under which a node that has started as a primary takes writes. */
void repl_begin_history(struct repl_lcore *l);
/* Applies all of the change. Returns false if it applies none of it yet. */
bool repl_change_role(struct repl_lcore *l, const struct role_change *change);
/* Outside of cluster mode: follows the primary that the directive replicaof names, from the next
 * barrier on. If it names none, the node becomes a primary. Any actor may call it. */
void repl_follow(struct repl *repl);
/* Changes that directive, and calls repl_follow(). With port 0 there is no primary. */
void repl_set_primary(struct repl_lcore *l, struct span host, uint16_t port);
/* Returns whether REPLICAOF has been answered, and the barrier that carries it out is still to
 * come. Any data lcore may call this and the next function. */
bool repl_role_is_pending(const struct repl *repl);
/* Returns our primary's host and port as ROLE and INFO show them. */
struct role_change repl_primary_shown(const struct repl *repl);
/* Changes bits of enum slot_mode, which all lcores read. It needs no barrier. */
void repl_change_mode(struct repl *repl, uint32_t set, uint32_t clear);
/* Sets or clears STOP_DAMAGED. It needs no barrier. */
void repl_set_damaged(struct repl *repl, bool is_damaged);
/* Deletes the keys of all lcores and all function libraries. Call it inside a barrier. */
void repl_delete_data(struct repl *repl);
/* Copies repl->dataset to the facts and the mode, after each change of it. It needs no barrier. */
void repl_show_dataset(struct repl *repl);
/* Makes our id the second one, before the caller sets a new one. */
void repl_retire_id(struct repl *repl);
