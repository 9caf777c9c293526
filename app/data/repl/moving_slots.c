/* app/data/repl/moving_slots.c - the table of tasks, and their forms as text and as RDB records. */
#include "app/data/repl/moving_slots.h"

#include <stdio.h>
#include <string.h>

#include "app/data/stream/slot_claim.h"
#include "app/db/exec/databases.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/server.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/assert.h"
#include "proto/base/fields.h"
#include "proto/rdb/writer.h"

#define LEFTOVERS     SPAN("0")
#define RECORD_AROUND 128u /* bytes of a task's records, besides its text and ranges */

static void
copy_padded(void *to, size_t size, struct span from)
{
	memset(to, '0', size); /* NOLINT(bugprone-suspicious-memset-usage): the digit is meant */
	if (from.len > 0)
		memcpy(to, from.at, from.len < size ? from.len : size);
}

struct moving_task *
moving_find(struct moving_slots *m, struct span name)
{
	char padded[MOVING_NAME_LEN];
	copy_padded(padded, sizeof(padded), name);
	for (struct moving_task *task = m->tasks; task < m->tasks + MOVING_TASKS_MAX; task++)
		if (task->in_use && memcmp(task->name, padded, sizeof(padded)) == 0)
			return task;
	return NULL;
}

/* The last place is kept for the leftovers. */
struct moving_task *
moving_add(struct moving_slots *m, struct span name, bool imports)
{
	struct moving_task *task = m->tasks, *last = m->tasks + MOVING_TASKS_MAX - 1;
	while (task < last && task->in_use)
		task++;
	if (task == last && (task->in_use || !span_equal(name, LEFTOVERS)))
		return NULL;
	*task = (struct moving_task){.in_use = true, .imports = imports};
	copy_padded(task->name, sizeof(task->name), name);
	task->is_recent = m->group != NULL && stops_allow(group_stops(m->group), ACTION_USE_KEYS);
	copy_padded(&task->source, sizeof(task->source), SPAN(""));
	task->target = task->source;
	return task;
}

struct moving_task *
moving_task_of(struct moving_slots *m, unsigned slot)
{
	return m->task_of[slot] != 0 ? &m->tasks[m->task_of[slot] - 1] : NULL;
}

static uint8_t
number_of(const struct moving_slots *m, const struct moving_task *task)
{
	return task != NULL ? (uint8_t)(task - m->tasks + 1) : 0;
}

static struct server *
actor_of(const struct moving_slots *m)
{
	return m->group->actor != NULL ? m->group->actor : m->group->servers[0];
}

static enum slot_claim_side
side_of(const struct moving_task *task)
{
	if (task == NULL || (!task->decided && !task->commits))
		return SLOT_CLAIM_NO_SIDE;
	return task->imports ? SLOT_CLAIM_TAKES : SLOT_CLAIM_GIVES;
}

void
moving_mark(struct moving_slots *m, unsigned slot, struct moving_task *task)
{
	m->task_of[slot] = number_of(m, task);
	/* The control lcore may see a claim first, so it must know which slots move. */
	if (m->slot_claim != NULL)
		atomic_store(&m->slot_claim->sides[slot], side_of(task));
	if (m->group != NULL)
		keyspace_hide_slot(server_keys(actor_of(m)), (uint16_t)slot,
				   task != NULL && task->imports && !task->decided);
}

void
moving_refresh(struct moving_slots *m, struct moving_task *task)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (moving_task_of(m, slot) == task)
			moving_mark(m, slot, task);
}

bool
moving_next_range(const struct moving_slots *m, const struct moving_task *task, unsigned *first,
		  unsigned *last)
{
	uint8_t number = number_of(m, task);
	while (*first < SLOT_COUNT && m->task_of[*first] != number)
		++*first;
	for (*last = *first; *last + 1 < SLOT_COUNT && m->task_of[*last + 1] == number;)
		++*last;
	return *first < SLOT_COUNT;
}

void
moving_take_leftover(struct moving_slots *m, unsigned slot)
{
	if (m->task_of[slot] != 0)
		return;
	struct moving_task *leftovers = moving_find(m, LEFTOVERS);
	moving_mark(m, slot, leftovers != NULL ? leftovers : moving_add(m, LEFTOVERS, false));
}

static bool
has_keys(const struct moving_slots *m, unsigned slot)
{
	return m->group != NULL && server_slot_count(actor_of(m), (uint16_t)slot) > 0;
}

void
moving_remove(struct moving_slots *m, struct moving_task *task, bool leaves_keys)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (moving_task_of(m, slot) != task)
			continue;
		moving_mark(m, slot, NULL);
		if (leaves_keys && has_keys(m, slot))
			moving_take_leftover(m, slot);
	}
	*task = (struct moving_task){0};
}

/* The states are among those that Redis has for a running task. */
struct span
moving_text(struct moving_slots *m, const struct moving_task *task, const char *state)
{
	static const char *const running[2][2] = {
		{"send-stream", "handoff"},
		{"connecting", "takeover"},
	};
	int len = snprintf(m->text, sizeof(m->text), "%.*s:%.*s:%.*s:%s:%s:", (int)MOVING_NAME_LEN,
			   task->name, NODE_ID_LEN, task->source.bytes, NODE_ID_LEN,
			   task->target.bytes, task->imports ? "import" : "migrate",
			   state != NULL ? state : running[task->imports][task->decided]);
	const char *blank = "";
	for (unsigned first = 0, last; moving_next_range(m, task, &first, &last);
	     first = last + 1) {
		len += snprintf(m->text + len, sizeof(m->text) - (size_t)len, "%s%u-%u", blank,
				first, last);
		blank = " ";
	}
	if (task->commits)
		len += snprintf(m->text + len, sizeof(m->text) - (size_t)len, ":handover:%.*s",
				NODE_ID_LEN, task->other_shard.bytes);
	return (struct span){(const uint8_t *)m->text, (size_t)len};
}

/* ---- streams and files ---- */

void
moving_tell(struct moving_slots *m, enum moving_event event, struct moving_task *task,
	    struct span message)
{
	if (m->observer != NULL && (task == NULL || task->imports))
		m->observer(m->owner, event, task, message);
}

/* task is NULL if the table is full. */
static void
take_slots(struct moving_slots *m, struct moving_task *task, unsigned first, unsigned last)
{
	for (unsigned slot = first; slot <= last; slot++) {
		const struct moving_task *old = moving_task_of(m, slot);
		if (task == NULL)
			moving_take_leftover(m, slot);
		else if (old == NULL || old->runner == NULL)
			moving_mark(m, slot, task);
	}
}

bool
moving_is_name(struct span text)
{
	for (size_t i = 0; i < text.len; i++)
		if (text.at[i] <= ' ' || text.at[i] == ':')
			return false;
	return text.len > 0;
}

void
moving_take_range(void *moving_slots, struct span name, uint16_t first, uint16_t last)
{
	struct moving_slots *m = moving_slots;
	struct moving_task *task = moving_find(m, name);
	if (first > last || last >= SLOT_COUNT || (task != NULL && task->runner != NULL))
		return;
	if (task == NULL && moving_is_name(name))
		task = moving_add(m, name, true);
	take_slots(m, task, first, last);
	if (task != NULL)
		moving_tell(m, MOVING_BEGUN, task, SPAN(""));
}

static void
end_task(struct moving_slots *m, struct moving_task *task, bool succeeded, struct span message)
{
	if (task == NULL || task->runner != NULL)
		return;
	moving_tell(m, succeeded ? MOVING_SUCCEEDED : MOVING_FAILED, task, message);
	moving_remove(m, task, task != moving_find(m, LEFTOVERS) && succeeded != task->imports);
}

void
moving_take_end(struct moving_slots *m, struct span name, bool succeeded, struct span message)
{
	end_task(m, moving_find(m, name), succeeded, message);
}

static void
take_ranges(struct moving_slots *m, struct moving_task *task, struct span ranges)
{
	uint64_t first, last;
	while (ranges.len > 0) {
		struct span to = field_next(&ranges, " "), from = field_next(&to, "-");
		if (field_number(to, SLOT_COUNT - 1, &last) && field_number(from, last, &first))
			take_slots(m, task, (unsigned)first, (unsigned)last);
	}
}

/* rest is what follows the ranges. */
static void
take_stage(struct moving_task *task, struct span state, struct span rest)
{
	task->decided = span_is(state, "takeover") || span_is(state, "handoff");
	task->commits = span_is(field_next(&rest, ":"), "handover");
	struct span shard = field_next(&rest, ":");
	if (task->commits && moving_is_name(shard))
		copy_padded(&task->other_shard, sizeof(task->other_shard), shard);
}

/* A source's replica may first hear of a task when it has completed. Its keys are deleted next. */
void
moving_take_text(void *moving_slots, struct span text)
{
	struct moving_slots *m = moving_slots;
	struct span name = field_next(&text, ":"), source = field_next(&text, ":");
	struct span target = field_next(&text, ":");
	bool imports = span_is(field_next(&text, ":"), "import");
	struct span state = field_next(&text, ":"), ranges = field_next(&text, ":");
	bool completed = span_is(state, "completed");
	bool over = completed || span_is(state, "failed") || span_is(state, "canceled");
	struct moving_task *task = moving_find(m, name);
	if (!moving_is_name(name) || !moving_is_name(source) || !moving_is_name(target) ||
	    (task != NULL && task->runner != NULL) || (task == NULL && over && imports))
		return;
	if (task == NULL)
		task = moving_add(m, name, imports);
	if (task != NULL)
		take_stage(task, state, text);
	take_ranges(m, task, ranges);
	if (task == NULL)
		return;
	copy_padded(&task->source, sizeof(task->source), source);
	copy_padded(&task->target, sizeof(task->target), target);
	if (over)
		end_task(m, task, completed, SPAN(""));
	else
		moving_tell(m, MOVING_BEGUN, task, SPAN(""));
}

void
moving_clear(struct moving_slots *m)
{
	for (struct moving_task *task = m->tasks; task < m->tasks + MOVING_TASKS_MAX; task++) {
		if (!task->in_use || task->runner != NULL)
			continue;
		moving_tell(m, MOVING_FAILED, task, SPAN("Full resynchronization occurred"));
		moving_remove(m, task, false);
	}
}

/* ---- RDB records ---- */

static unsigned
count_ranges(const struct moving_slots *m, const struct moving_task *task)
{
	unsigned count = 0;
	for (unsigned first = 0, last; moving_next_range(m, task, &first, &last); first = last + 1)
		count++;
	return count;
}

static bool
write_import(struct moving_slots *m, const struct moving_task *task, struct rdb_writer *w)
{
	struct span name = {(const uint8_t *)task->name, sizeof(task->name)};
	bool fits = rdb_write_type(w, RDB_OP_SLOT_IMPORT) && rdb_write_string(w, name) &&
		    rdb_write_number(w, count_ranges(m, task));
	for (unsigned first = 0, last; moving_next_range(m, task, &first, &last); first = last + 1)
		fits = fits && rdb_write_number(w, first) && rdb_write_number(w, last);
	return fits;
}

size_t
moving_write_records(struct moving_slots *m, bool for_valkey, uint8_t *at, size_t size)
{
	struct rdb_writer w;
	size_t bound = 0;
	rdb_writer_init(&w, &(struct rdb_writer_options){.unsummed = true});
	bool fits = at == NULL || rdb_writer_window(&w, at, size);
	for (struct moving_task *task = m->tasks; task < m->tasks + MOVING_TASKS_MAX; task++) {
		if (!task->in_use || count_ranges(m, task) == 0)
			continue;
		struct span text = moving_text(m, task, NULL);
		bound += RECORD_AROUND + 2 * text.len;
		if (at != NULL)
			fits = fits && rdb_write_aux(&w, SPAN(MOVING_AUX_NAME), text) &&
			       (!for_valkey || !task->imports || write_import(m, task, &w));
	}
	ASSERT(fits);
	return at != NULL ? rdb_writer_take(&w) : bound;
}
