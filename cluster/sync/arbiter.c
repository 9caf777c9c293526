/* cluster/sync/arbiter.c - creates tiebreaks, and gives each to one node. */
#include "cluster/sync/arbiter.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/formats/text.h"
#include "proto/base/fields.h"

static struct arbiter_entry *
find(struct arbiter *a, enum arbiter_verb verb, uint64_t number)
{
	for (struct arbiter_entry *e = a->entries; number != 0 && e < a->entries + a->count; e++)
		if ((verb == ARBITER_CREATE ? e->created_for : e->number) == number)
			return e;
	return NULL;
}

static enum tiebreak_state
state_for(const struct arbiter_entry *entry, const struct node_id *asker)
{
	if (entry == NULL)
		return TIEBREAK_UNKNOWN;
	if (node_id_is_nobody(&entry->winner))
		return TIEBREAK_OPEN;
	return node_id_equal(&entry->winner, asker) ? TIEBREAK_WON : TIEBREAK_LOST;
}

static void
answer(struct cluster *c, const struct arbiter_request *request, const struct arbiter_entry *entry,
       struct effects *out)
{
	uint32_t node = view_find(c, &request->sender);
	struct module_msg told = {MODULE_ARBITER_ANSWER,
				  .arbiter = {.verb = (uint8_t)request->verb,
					      .number = request->number,
					      .state = (uint8_t)state_for(entry, &request->sender),
					      .tiebreak = entry != NULL ? entry->number : 0,
					      .zone = c->config.location.zone,
					      .machine = c->config.location.machine}};
	if (node != NODE_NONE)
		emit_may_be_lost(emit_module(c, out, node, &told));
}

static void
save(struct cluster *c, struct arbiter_entry *entry, const struct arbiter_request *request)
{
	persist_want(c);
	entry->save = persist_number(c);
	entry->owed = *request;
}

/* A RELEASE may be lost, and a shard may be removed without one. */
static struct arbiter_entry *
make_room(struct cluster *c)
{
	struct arbiter *a = &c->arbiter;
	struct arbiter_entry *oldest = a->entries;
	if (a->count < ARBITER_TIEBREAKS_MAX)
		return &a->entries[a->count++];
	for (struct arbiter_entry *e = a->entries; e < a->entries + a->count; e++)
		oldest = e->used_ms < oldest->used_ms ? e : oldest;
	return c->now_ms >= oldest->used_ms + ARBITER_IDLE_MS ? oldest : NULL;
}

static struct arbiter_entry *
create(struct cluster *c, uint32_t sender, const struct arbiter_request *request,
       struct effects *out)
{
	struct arbiter_entry *entry = make_room(c);
	if (entry == NULL) {
		emit_trace(c, out, TRACE_ARBITER_REFUSED, sender, ARBITER_FULL);
		return NULL;
	}
	*entry = (struct arbiter_entry){.number = prng_next(&c->prng) >> 1 | 1,
					.created_for = request->number};
	save(c, entry, request);
	return entry;
}

static void
claim(struct cluster *c, uint32_t sender, const struct arbiter_request *request,
      struct arbiter_entry *entry, struct effects *out)
{
	if (entry == NULL) {
		emit_trace(c, out, TRACE_ARBITER_REFUSED, sender, ARBITER_UNKNOWN);
	} else if (node_id_is_nobody(&entry->winner)) {
		entry->winner = request->sender;
		save(c, entry, request);
		emit_trace(c, out, TRACE_TIEBREAK_GIVEN, sender, entry->number);
	} else if (!node_id_equal(&entry->winner, &request->sender)) {
		emit_trace(c, out, TRACE_ARBITER_REFUSED, sender, ARBITER_TAKEN);
	}
}

static void
release(struct cluster *c, struct arbiter_entry *entry)
{
	if (entry == NULL)
		return;
	*entry = c->arbiter.entries[--c->arbiter.count];
	persist_want(c);
}

void
arbiter_on_request(struct cluster *c, const struct received *m, struct effects *out)
{
	const struct module_arbiter *asked = &m->body.arbiter;
	uint32_t sender = m->sender;
	if (asked->verb >= ARBITER_VERB_COUNT) {
		emit_trace(c, out, TRACE_ARBITER_REFUSED, sender, ARBITER_MALFORMED);
		return;
	}
	struct arbiter_request request = {c->nodes[sender].id, asked->verb, asked->number};
	struct arbiter_entry *entry = find(&c->arbiter, request.verb, request.number);
	if (request.verb == ARBITER_RELEASE) {
		release(c, entry);
		return;
	}
	if (request.verb == ARBITER_CREATE && entry == NULL)
		entry = create(c, sender, &request, out);
	if (request.verb == ARBITER_CLAIM)
		claim(c, sender, &request, entry, out);
	if (entry != NULL)
		entry->used_ms = c->now_ms;
	if (entry == NULL || entry->save <= c->durable_number)
		answer(c, &request, entry, out);
}

void
arbiter_run(struct cluster *c, struct effects *out)
{
	struct arbiter *a = &c->arbiter;
	for (struct arbiter_entry *e = a->entries; e < a->entries + a->count; e++) {
		if (e->save == 0 || e->save > c->durable_number)
			continue;
		e->save = 0;
		answer(c, &e->owed, e, out);
	}
}

/* ---- nodes.conf ---- */

void
arbiter_write(const struct cluster *c, struct text_writer *t)
{
	const struct arbiter *a = &c->arbiter;
	for (const struct arbiter_entry *e = a->entries; e < a->entries + a->count; e++) {
		text_word(t, "vars " ARBITER_VAR);
		text_number(t, e->number);
		text_word(t, " ");
		if (node_id_is_nobody(&e->winner))
			text_word(t, "-");
		else
			text_id(t, &e->winner);
		text_word(t, "\n");
	}
}

bool
arbiter_read(struct cluster *c, struct span number, struct span winner)
{
	struct arbiter *a = &c->arbiter;
	struct arbiter_entry entry = {.used_ms = c->now_ms};
	if (a->count == ARBITER_TIEBREAKS_MAX || !field_number(number, INT64_MAX, &entry.number) ||
	    find(a, ARBITER_CHECK, entry.number) != NULL ||
	    !(span_equal(winner, SPAN("-")) || node_id_parse(winner, &entry.winner)))
		return false;
	a->entries[a->count++] = entry;
	return true;
}
