/* app/data/repl/moving_slots.h - the atomic slot migrations whose keys this node may hold although
 * its shard does not own them. Each is a *task*.
 *
 * The tasks belong to the data set: a primary tells its replicas and its append-only file about
 * them (stream_cluster.h), and snapshots list them. So a node that becomes a primary, by a failover
 * or a restart, knows which keys it has to delete. They would come back when their slot does.
 *
 * - Rule "Imports are hidden". The slots of an import are hidden from clients (keyspace_hide.h)
 *   until they are taken.
 * - Rule "One task per slot". A slot belongs to at most one task. Slots with keys that outlive
 *   their task go to the task "leftovers", which hides nothing.
 * - Rule "A running task is protected". While app/data/migration runs a task, commands of a stream
 *   or a file do not change it.
 * - Rule "Control knows moving slots". The control lcore knows which slots a task gives or takes,
 *   also on a replica. After a failover it may see a claim before the data lcores have taken the
 *   task over.
 *
 * The records of a handover between Pollis nodes are tasks with *commits*: PREPARED is an import
 * that is not decided, TAKEN one that is, and GIVEN an export.
 * Functions that change something run inside a barrier.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/base/span.h"
#include "proto/bus/msg.h"

#define MOVING_TASKS_MAX 255u /* with that of the leftovers */
#define MOVING_NAME_LEN  40u
#define MOVING_AUX_NAME  "cluster-asm-task"
/* Of moving_text(): the fields, and every other slot as a range of its own. */
#define MOVING_TEXT_MAX (256u + SLOT_COUNT / 2 * 12)

struct slot_claim;
struct server;
struct server_group;

struct moving_task {
	char name[MOVING_NAME_LEN]; /* a shorter one is padded with '0' */
	struct node_id source, target;
	bool in_use;
	bool imports; /* false: our shard is the source */
	bool decided; /* the target has taken the slots, or the source has offered them */
	bool commits;
	bool is_recent;             /* a primary's stream has brought it, and not a file */
	struct node_id other_shard; /* with commits; all zero: not known */
	void *runner; /* streams leave a running task alone; NULL: nobody runs it here */
};

enum moving_event {
	MOVING_BEGUN,     /* a stream or a file has brought an import */
	MOVING_SUCCEEDED, /* these two end such an import */
	MOVING_FAILED,
	MOVING_ROLE, /* this node's role has been set; there is no task */
};

/* Reports an event. message says why an import has failed. */
typedef void (*moving_observer)(void *owner, enum moving_event event, struct moving_task *task,
				struct span message);

struct moving_slots {                /* all zero: no slot is moving */
	uint8_t task_of[SLOT_COUNT]; /* the index of a slot's task plus 1, or 0 */
	struct moving_task tasks[MOVING_TASKS_MAX];
	/* These are set before the lcores run, in cluster mode only. Without a group no slot is
	 * hidden. */
	struct server_group *group;
	struct slot_claim *slot_claim;
	moving_observer observer;
	void *owner;
	char text[MOVING_TEXT_MAX];
};

/* Returns whether a name or an ID can be a field of moving_text(). */
bool moving_is_name(struct span text);
/* Returns the task with this name, or NULL. */
struct moving_task *moving_find(struct moving_slots *m, struct span name);
/* Adds a task without slots. Returns NULL if there are too many. */
struct moving_task *moving_add(struct moving_slots *m, struct span name, bool imports);
/* Returns the slot's task, or NULL. */
struct moving_task *moving_task_of(struct moving_slots *m, unsigned slot);
/* Gives a slot to a task, or to none. */
void moving_mark(struct moving_slots *m, unsigned slot, struct moving_task *task);
/* Hides or shows the slots, and tells the control lcore, after a change of the task's flags. */
void moving_refresh(struct moving_slots *m, struct moving_task *task);
/* Finds the first range of a task's slots that begins at *first or later. Returns false if there is
 * none. */
bool moving_next_range(const struct moving_slots *m, const struct moving_task *task,
		       unsigned *first, unsigned *last);
/* Removes a task. With leaves_keys, its slots that have keys become leftovers (rule
 * "One task per slot"). */
void moving_remove(struct moving_slots *m, struct moving_task *task, bool leaves_keys);
/* Describes a task as Redis does: "name:source:target:import|migrate:state:0-5 9-9". A NULL state
 * is that of a running task. With commits, ":handover:shard" follows, which Redis ignores.
 * The text is valid until the next call. */
struct span moving_text(struct moving_slots *m, const struct moving_task *task, const char *state);

/* The following functions are for streams and files, and tell the observer. */

/* Takes a text of moving_text(), or ignores it if it is malformed. This is rdb_keys.slot_task. */
void moving_take_text(void *moving_slots, struct span text);
/* Adds slots to an import of Valkey. This is rdb_keys.slot_import. */
void moving_take_range(void *moving_slots, struct span name, uint16_t first, uint16_t last);
/* Makes a slot a leftover, unless it has a task. */
void moving_take_leftover(struct moving_slots *m, unsigned slot);
/* Ends the import with this name, if there is one. */
void moving_take_end(struct moving_slots *m, struct span name, bool succeeded, struct span message);
/* Ends all tasks, when the keys are replaced. */
void moving_clear(struct moving_slots *m);
/* Calls the observer, if there is one. */
void moving_tell(struct moving_slots *m, enum moving_event event, struct moving_task *task,
		 struct span message);

/* Writes the RDB records of all tasks, and returns their size. If at is NULL it only returns an
 * upper bound. for_valkey adds the opcode of Valkey 9, which needs its RDB version. */
size_t moving_write_records(struct moving_slots *m, bool for_valkey, uint8_t *at, size_t size);
