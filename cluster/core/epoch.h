/* cluster/core/epoch.h - the current epoch and config epochs (RULES.md "Epochs heard",
 * "Collision of epochs" and "Epoch without votes").
 *
 * - Rule "Greatest epoch heard". current_epoch is the greatest epoch heard anywhere, and saved when
 *   it grows (Redis saves it with the next other change).
 * - Rule "Unique config epochs". Two primaries never keep one config epoch: the one with the
 *   smaller id takes a new one.
 * Once nodes.conf has been read, only this module changes a config epoch.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct bus_head;

/* Redis's epochs have 63 bits. We accept any epoch up to EPOCH_JUMP_MAX from a peer, and a greater
 * one only within EPOCH_STEP_MAX of ours. So a faulty peer cannot use up the epochs: it would need
 * 2^42 frames to reach EPOCH_MAX. */
#define EPOCH_MAX      (UINT64_MAX / 2)
#define EPOCH_JUMP_MAX (UINT64_C(1) << 62)
#define EPOCH_STEP_MAX (UINT64_C(1) << 20)

enum set_epoch_refusal {
	SET_EPOCH_DONE,
	SET_EPOCH_KNOWS_NODES,
	SET_EPOCH_NOT_ZERO,
	SET_EPOCH_TOO_GREAT,
	SET_EPOCH_REFUSAL_COUNT
};

/* Returns whether we accept this epoch from a peer (see EPOCH_JUMP_MAX). */
bool epoch_is_credible(const struct cluster *c, uint64_t epoch);
/* Returns whether a header with this config epoch left node before one that we have already seen.
 * No frame is under way for longer than T. After that the node's epoch has really fallen: a replica
 * that restarts loads 0 (RULES.md "Format of nodes.conf"), and keeps it when it is reset. */
bool epoch_is_delayed(const struct cluster *c, uint32_t node, uint64_t config_epoch);
void epoch_raise_current(struct cluster *c, uint64_t epoch);
/* Returns whether our config epoch is the current epoch, and not 0. */
bool epoch_is_greatest(const struct cluster *c);
/* Returns whether a node that we know has this config epoch. */
bool epoch_is_taken(const struct cluster *c, uint64_t epoch);
/* Takes a new config epoch without a vote. It leaves out so many after the current one. */
void epoch_take(struct cluster *c, uint32_t skipped, struct effects *out);
/* Raises our config epoch to one that we have won, or that our shard had before. */
void epoch_adopt(struct cluster *c, uint64_t epoch);
/* Gives up a config epoch that is not on disk. */
void epoch_return_to_saved(struct cluster *c);
/* Raises the current epoch, and a primary's config epoch, to those in its header (rule
 * "Greatest epoch heard"). */
void epoch_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head);
/* Takes a new config epoch if we share ours with a primary of greater id (rule
 * "Unique config epochs"). */
void epoch_on_collision(struct cluster *c, uint32_t sender, const struct bus_head *head,
			struct effects *out);
/*
 * Raises a primary's config epoch after a header, an UPDATE or a handover. It never lowers it, and
 * may end our election (RULES.md "Winning"). node must not be ourselves.
 */
void epoch_raise_node(struct cluster *c, uint32_t node, uint64_t config_epoch);
/*
 * Takes a new config epoch without a vote. Returns false ("STILL") if ours is already the current
 * epoch and not 0.
 */
bool epoch_bump(struct cluster *c, struct effects *out);
/* Carries out CLUSTER SET-CONFIG-EPOCH, or returns why not. */
enum set_epoch_refusal epoch_set(struct cluster *c, uint64_t epoch);
/* Ends a collision with the source of an import, if that has failed before it could do so. Nodes
 * that heard it first would otherwise leave the slot with it. */
void epoch_outbid_failed(struct cluster *c, uint32_t node, struct effects *out);
