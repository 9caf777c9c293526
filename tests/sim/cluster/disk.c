/* tests/sim/cluster/disk.c - see disk.h. Its parser is not the node's: what it
 * checks must not check itself. */
#include "tests/sim/cluster/disk.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/formats/node_line.h"
#include "cluster/formats/nodes_file.h"
#include "proto/base/assert.h"
#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/world.h"

#define DISK_TEXT_MAX   (4u << 20)
#define DISK_TEXT_SPARE 4096u
#define DISK_US_MIN     200u
#define DISK_US_SPREAD  (DISK_US_MAX - DISK_US_MIN)
#define DISK_US_STEADY  1000u
#define DISK_AGAIN_US   100000u
#define DISK_APPEND_US  20u
#define DISK_LATER_US   100000u

struct field {
	const char *at;
	size_t len;
};

static bool
field_is(struct field field, const char *word)
{
	return field.len == strlen(word) && memcmp(field.at, word, field.len) == 0;
}

static bool
field_has(struct field field, const char *word)
{
	size_t len = strlen(word);
	for (size_t i = 0; i + len <= field.len; i++)
		if (memcmp(field.at + i, word, len) == 0)
			return true;
	return false;
}

static uint64_t
field_number(const char *at, const char *end, const char **after)
{
	uint64_t value = 0;
	while (at < end && *at >= '0' && *at <= '9')
		value = value * 10 + (uint64_t)(*at++ - '0');
	if (after != NULL)
		*after = at;
	return value;
}

/* The next word of the line; len 0: there is none. */
static struct field
field_next(const char **at, const char *end)
{
	while (*at < end && **at == ' ')
		(*at)++;
	struct field field = {*at, 0};
	while (*at < end && **at != ' ')
		(*at)++;
	field.len = (size_t)(*at - field.at);
	return field;
}

static void
parse_slots(const char *at, const char *end, struct slot_bitmap *slots)
{
	memset(slots, 0, sizeof(*slots));
	for (;;) {
		struct field field = field_next(&at, end);
		if (field.len == 0)
			return;
		if (field.at[0] == '[')
			continue;
		const char *after;
		uint64_t first = field_number(field.at, field.at + field.len, &after), last = first;
		if (after < field.at + field.len && *after == '-')
			last = field_number(after + 1, field.at + field.len, NULL);
		for (uint64_t slot = first; slot <= last && slot < SLOT_COUNT; slot++)
			slot_bitmap_set(slots, (unsigned)slot, true);
	}
}

struct line {
	struct field id, flags, primary, epoch;
	const char *slots, *end;
};

static struct line
parse_line(const char *at, const char *end)
{
	struct line line = {.end = end};
	line.id = field_next(&at, end);
	(void)field_next(&at, end);
	line.flags = field_next(&at, end);
	line.primary = field_next(&at, end);
	(void)field_next(&at, end);
	(void)field_next(&at, end);
	line.epoch = field_next(&at, end);
	(void)field_next(&at, end);
	line.slots = at;
	return line;
}

static void
parse_vars(struct disk_facts *facts, const char *at, const char *end)
{
	for (;;) {
		struct field name = field_next(&at, end);
		struct field value = field_next(&at, end);
		if (value.len == 0)
			return;
		if (field_is(name, "currentEpoch"))
			facts->current_epoch = field_number(value.at, value.at + value.len, NULL);
		if (field_is(name, "lastVoteEpoch"))
			facts->last_vote_epoch = field_number(value.at, value.at + value.len, NULL);
	}
}

static void
parse_own(struct disk_facts *facts, const struct line *line)
{
	facts->valid = line->id.len == NODE_ID_LEN;
	if (!facts->valid)
		return;
	memcpy(facts->id.bytes, line->id.at, NODE_ID_LEN);
	facts->primary = field_has(line->flags, "master");
	if (line->primary.len == NODE_ID_LEN)
		memcpy(facts->replica_of.bytes, line->primary.at, NODE_ID_LEN);
	facts->config_epoch = field_number(line->epoch.at, line->epoch.at + line->epoch.len, NULL);
	parse_slots(line->slots, line->end, &facts->slots);
}

/* The line that has the word; at NULL: there is none. A large cluster's text is written at every
 * PFAIL: its other lines are passed over. */
static struct field
line_with(const char *text, size_t len, const char *word)
{
	const char *at = memmem(text, len, word, strlen(word));
	if (at == NULL)
		return (struct field){NULL, 0};
	const char *before = memrchr(text, '\n', (size_t)(at - text));
	const char *begin = before == NULL ? text : before + 1;
	const char *end = memchr(at, '\n', len - (size_t)(at - text));
	return (struct field){begin, (size_t)((end == NULL ? text + len : end) - begin)};
}

/* Lines behind the text: of each slot that is named there the last counts. */
static void
parse_changes(struct disk_facts *facts, const char *at, const char *end)
{
	static const char begin[] = "vars slot:";
	const char *next;
	for (; at < end && (next = memchr(at, '\n', (size_t)(end - at))) != NULL; at = next + 1) {
		if ((size_t)(next - at) < sizeof(begin) ||
		    memcmp(at, begin, sizeof(begin) - 1) != 0)
			continue;
		const char *word = at + sizeof(begin) - 1;
		uint64_t slot = field_number(word, next, &word);
		slot_bitmap_set(&facts->slots, (unsigned)slot,
				next - word > NODE_ID_LEN &&
					memcmp(word + 1, facts->id.bytes, NODE_ID_LEN) == 0);
	}
}

struct disk_facts
disk_parse(const char *text, size_t len)
{
	struct disk_facts facts;
	memset(&facts, 0, sizeof(facts));
	struct field vars = line_with(text, len, "currentEpoch"),
		     own = line_with(text, len, "myself");
	if (vars.at != NULL)
		parse_vars(&facts, vars.at + strlen("vars"), vars.at + vars.len);
	struct line line = parse_line(own.at, own.at + own.len);
	if (own.at != NULL)
		parse_own(&facts, &line);
	if (vars.at != NULL)
		parse_changes(&facts, vars.at, text + len);
	return facts;
}

/* Writes what disk_parse() reads of a primary. Each of 1,000 nodes saves some hundred times during
 * an outage, and whole files would take most of the run. */
static char *
disk_render_short(const struct cluster *c, const struct cluster_facts *facts, size_t *len)
{
	char *text = malloc(DISK_TEXT_SPARE);
	struct text_writer t = text_buffer(text, DISK_TEXT_SPARE);
	ASSERT(text != NULL);
	node_line(&t, c, &c->nodes[0], facts);
	text_word(&t, "\nvars currentEpoch ");
	text_number(&t, c->live.current_epoch);
	text_word(&t, " lastVoteEpoch ");
	text_number(&t, c->live.last_vote_epoch);
	text_word(&t, "\n");
	ASSERT(t.len <= DISK_TEXT_SPARE);
	*len = t.len;
	return text;
}

static char *
disk_render(const struct world *w, const struct host *h, size_t *len)
{
	struct cluster_facts facts = {.now_ms = host_now_ms(w, h),
				      .unix_ms = host_now_ms(w, h) + h->unix_skew_ms,
				      .data_alive = true};
	if (w->options.short_files)
		return disk_render_short(h->cluster, &facts, len);
	/* Most texts are about as long as the last one. */
	size_t room = h->disk.len + DISK_TEXT_SPARE;
	char *text = malloc(room);
	ASSERT(text != NULL);
	*len = nodes_file_write(h->cluster, &facts, text, room);
	ASSERT(*len < DISK_TEXT_MAX);
	if (*len > room) {
		free(text);
		text = malloc(*len);
		ASSERT(text != NULL);
		size_t again = nodes_file_write(h->cluster, &facts, text, *len);
		ASSERT(again == *len);
	}
	return text;
}

static uint64_t
disk_time_us(struct world *w, const struct disk *disk)
{
	bool slow = w->now_us < disk->slow_until_us;
	if (w->options.steady)
		return slow ? disk->slow_us : DISK_US_STEADY;
	uint64_t time_us = DISK_US_MIN + prng_below(&w->disk_prng, DISK_US_SPREAD);
	return slow ? time_us + prng_below(&w->disk_prng, disk->slow_us + 1) : time_us;
}

static bool
promises_more(const struct disk_facts *old, const struct disk_facts *new)
{
	return new->current_epoch > old->current_epoch ||
	       new->last_vote_epoch > old->last_vote_epoch ||
	       new->config_epoch > old->config_epoch || new->primary != old->primary ||
	       !node_id_equal(&new->replica_of, &old->replica_of);
}

static void
disk_append(struct world *w, struct host *h)
{
	struct disk *disk = &h->disk;
	size_t len = nodes_file_write_slots(h->cluster, NULL, 0);
	disk->text = realloc(disk->text, disk->len + len);
	ASSERT(disk->text != NULL);
	nodes_file_write_slots(h->cluster, disk->text + disk->len, len);
	disk->len += len;
	disk->unsynced += len;
	const struct disk_facts after = disk_parse(disk->text, disk->len);
	w->counts.appended++;
	if (promises_more(&disk->facts, &after))
		world_violate(w, VIOLATION_SAFETY,
			      "P3: n%u has a new epoch, vote or role in a line that is not synced",
			      h->index + 1);
}

static void
disk_replace(struct disk *disk, char *text, size_t len)
{
	free(disk->text);
	disk->text = text;
	disk->len = len;
	disk->unsynced = 0;
	disk->facts = disk_parse(disk->text, disk->len);
}

/* number: the host and its life. */
static void
disk_write_owed(struct world *w, uint64_t number)
{
	struct host *h = &w->hosts[(uint32_t)number];
	struct disk *disk = &h->disk;
	if (!h->alive || h->life != number >> 32 || !disk->owed)
		return;
	if (disk->in_flight_number != 0 || w->now_us < disk->broken_until_us) {
		world_later(w, DISK_LATER_US, disk_write_owed, number);
		return;
	}
	size_t len;
	char *text = disk_render(w, h, &len);
	disk_replace(disk, text, len);
	disk->owed = false;
}

/* As save.c: lines only behind a text of this process that lacks nothing. False: write a text. */
static bool
disk_is_quick(struct world *w, struct host *h, enum save_kind kind)
{
	struct disk *disk = &h->disk;
	if (disk->done_number == 0 || kind == SAVE_SYNCED)
		return false;
	if (kind == SAVE_LATER) {
		disk->owed = true;
		world_later(w, DISK_LATER_US, disk_write_owed, (uint64_t)h->life << 32 | h->index);
		return true;
	}
	if (disk->owed || w->now_us < disk->broken_until_us)
		return false;
	disk_append(w, h);
	return true;
}

void
disk_persist(struct world *w, struct host *h, const struct effect *persist)
{
	struct disk *disk = &h->disk;
	uint64_t number = persist->number;
	if (disk->in_flight_number != 0) {
		world_violate(w, VIOLATION_SAFETY,
			      "C4: n%u began persist %llu while %llu was under way", h->index + 1,
			      (unsigned long long)number,
			      (unsigned long long)disk->in_flight_number);
		return;
	}
	w->counts.persists++;
	disk->in_flight_number = number;
	uint64_t due_us = w->now_us + DISK_APPEND_US;
	if (!disk_is_quick(w, h, persist->save)) {
		disk->in_flight_text = disk_render(w, h, &disk->in_flight_len);
		disk->owed = false;
		due_us = w->now_us + disk_time_us(w, disk);
	}
	world_push(w, (struct event){.due_us = due_us,
				     .kind = EVENT_PERSISTED,
				     .host = h->index,
				     .life = h->life,
				     .number = number});
}

/* The rename: from here on a crash leaves the new text. */
static void
disk_rename(struct disk *disk)
{
	disk_replace(disk, disk->in_flight_text, disk->in_flight_len);
	disk->in_flight_text = NULL;
	disk->in_flight_number = 0;
}

void
disk_done(struct world *w, struct host *h, uint64_t number)
{
	struct disk *disk = &h->disk;
	ASSERT(disk->in_flight_number == number);
	if (disk->in_flight_text != NULL && w->now_us < disk->broken_until_us) {
		world_push(w, (struct event){.due_us = w->now_us + DISK_AGAIN_US,
					     .kind = EVENT_PERSISTED,
					     .host = h->index,
					     .life = h->life,
					     .number = number});
		return;
	}
	if (disk->in_flight_text != NULL)
		disk_rename(disk);
	else if (disk->unsynced > 0) /* appended lines count from now on, as a new text does */
		disk->facts = disk_parse(disk->text, disk->len);
	disk->in_flight_number = 0;
	disk->done_number = number;
	check_persisted(w, h);
	host_persisted(w, h, number);
}

static void
disk_lose_power(struct world *w, struct disk *disk)
{
	if (disk->unsynced == 0)
		return;
	disk->len -= prng_below(&w->disk_prng, (uint32_t)disk->unsynced + 1);
	disk->unsynced = 0;
	disk->facts = disk_parse(disk->text, disk->len);
}

void
disk_crash(struct world *w, struct host *h, bool power)
{
	if (h->disk.unsynced > 0)
		h->disk.facts = disk_parse(h->disk.text, h->disk.len);
	struct disk *disk = &h->disk;
	disk->done_number = 0;
	disk->owed = false;
	if (power)
		disk_lose_power(w, disk);
	if (disk->in_flight_text == NULL) {
		disk->in_flight_number = 0;
		return;
	}
	if (w->now_us >= disk->broken_until_us && prng_below(&w->disk_prng, 2) == 0) {
		disk_rename(disk);
		return;
	}
	free(disk->in_flight_text);
	disk->in_flight_text = NULL;
	disk->in_flight_number = 0;
}

bool
disk_lose_primary(struct disk *disk)
{
	static const char own[] = "myself,slave";
	char *at = disk->text == NULL ? NULL : memmem(disk->text, disk->len, own, sizeof(own) - 1);
	char *end = disk->text + disk->len;
	at = at == NULL ? NULL : memchr(at, ' ', (size_t)(end - at));
	if (at == NULL || end - at <= 1 + NODE_ID_LEN || at[1 + NODE_ID_LEN] != ' ')
		return false;
	at[1] = '-';
	memmove(at + 2, at + 1 + NODE_ID_LEN, (size_t)(end - at) - 1 - NODE_ID_LEN);
	disk->len -= NODE_ID_LEN - 1;
	disk->facts = disk_parse(disk->text, disk->len);
	return true;
}

void
disk_free(struct disk *disk)
{
	free(disk->text);
	free(disk->in_flight_text);
}
