/* cluster/formats/nodes_file_write.c - writes the text that nodes_file.h describes. */
#include "cluster/formats/node_line.h"
#include "cluster/formats/nodes_file.h"
#include "cluster/formats/nodes_file_vars.h"

static void
put_vars_of(struct text_writer *t, const char *name, const struct node *n)
{
	text_word(t, "vars ");
	text_word(t, name);
	text_id(t, &n->id);
	text_word(t, " ");
}

static void
put_offset(struct text_writer *t, const char *name, const struct node *n, uint64_t offset)
{
	if (offset == 0)
		return;
	put_vars_of(t, name, n);
	text_number(t, offset);
	text_word(t, "\n");
}

static void
put_epochs(struct text_writer *t, const struct cluster *c)
{
	text_word(t, VAR_CURRENT_EPOCH " ");
	text_number(t, c->live.current_epoch);
	text_word(t, " " VAR_LAST_VOTE_EPOCH " ");
	text_number(t, c->live.last_vote_epoch);
	text_word(t, "\n");
}

static void
put_node(struct text_writer *t, const struct cluster *c, uint32_t node, const char *end)
{
	if (node == NODE_NONE)
		text_word(t, "-");
	else
		text_id(t, &c->nodes[node].id);
	text_word(t, end);
}

size_t
nodes_file_write_slots(const struct cluster *c, void *at, size_t size)
{
	struct text_writer t = size == 0 ? text_count() : text_buffer(at, size);
	for (uint32_t i = 0; i < c->saved.count; i++) {
		uint16_t slot = c->saved.slots[i];
		text_word(&t, "vars " VAR_SLOT);
		text_number(&t, slot);
		text_word(&t, " ");
		put_node(&t, c, c->owner[slot], ",");
		put_node(&t, c, c->migrating_to[slot], ",");
		put_node(&t, c, c->importing_from[slot], " ");
		put_epochs(&t, c);
	}
	return t.len;
}

static void
put_number(struct text_writer *t, const char *name, uint64_t number)
{
	if (number == 0)
		return;
	text_word(t, "vars ");
	text_word(t, name);
	text_word(t, " ");
	text_number(t, number);
	text_word(t, "\n");
}

static void
put_set_note(struct text_writer *t, const struct set_note *note)
{
	if (note->copy_of[0] != '\0') {
		text_word(t, "vars " VAR_COPY_OF " ");
		text_word(t, note->copy_of);
		text_word(t, "\n");
	}
	if (note->line[0] == '\0')
		return;
	text_word(t, "vars " VAR_REPLICA_SET " ");
	text_word(t, note->line);
	text_word(t, note->self[0] != '\0' ? " " VAR_SET_SELF " " : "");
	text_word(t, note->self);
	text_word(t, "\n");
}

static void
put_sync_vars(struct text_writer *t, const struct cluster *c)
{
	const struct sync_note *note = &c->consent.note;
	put_number(t, VAR_PROMISE, c->live.promised_epoch);
	put_number(t, VAR_OWES_EPOCH, c->term.owes_epoch);
	if (c->live.saved_roster.exists) {
		uint8_t text[ROSTER_TEXT_MAX];
		text_word(t, "vars " VAR_MARK " ");
		text_put(t, text, roster_format(&c->live.saved_roster, text));
		text_word(t, "\n");
	}
	if (!note->exists)
		return;
	text_word(t, "vars " VAR_NOTE " ");
	text_id(t, &note->history);
	text_word(t, ",");
	text_number(t, note->offset);
	text_word(t, ",");
	text_number(t, note->epoch);
	for (uint32_t i = 0; i < note->roster.members.count; i++) {
		text_word(t, ",");
		text_id(t, &note->roster.members.ids[i]);
	}
	text_word(t, "\n");
}

size_t
nodes_file_write(const struct cluster *c, const struct cluster_facts *facts, void *at, size_t size)
{
	struct text_writer t = size == 0 ? text_count() : text_buffer(at, size);
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || (n->flags & NODE_HANDSHAKE) != 0)
			continue;
		node_line(&t, c, n, facts);
		text_word(&t, "\n");
		if (!node_id_is_nobody(&n->shard_id)) {
			put_vars_of(&t, VAR_SHARD_ID, n);
			text_id(&t, &n->shard_id);
			text_word(&t, "\n");
		}
		put_offset(&t, VAR_FOREIGN_OFFSET, n, n->foreign_offset);
		put_offset(&t, VAR_SYNC_TERM, n, n->term);
		credential_write(c, i, &t);
		if (n->is_absent) {
			put_vars_of(&t, VAR_ABSENT, n);
			text_number(&t, n->absent_at.generation);
			text_word(&t, ",");
			text_number(&t, n->absent_at.offset);
			text_word(&t, "\n");
		}
		if (n->unaware_end != 0) {
			put_vars_of(&t, VAR_UNAWARE, n);
			text_number(&t, n->unaware_first);
			text_word(&t, "-");
			text_number(&t, n->unaware_end - 1u);
			text_word(&t, "\n");
		}
		if (n->nodename[0] != '\0') {
			put_vars_of(&t, VAR_NODENAME, n);
			text_word(&t, n->nodename);
			text_word(&t, "\n");
		}
	}
	for (const struct number_var *v = number_vars; v->name != NULL; v++)
		put_number(&t, v->name,
			   *(const uint64_t *)(const void *)((const char *)c + v->offset));
	if (c->grant_note.exists) {
		text_word(&t, "vars " VAR_GRANTEE " ");
		text_id(&t, &c->grant_note.target);
		text_word(&t, "\n");
	}
	put_set_note(&t, &c->set_note);
	put_sync_vars(&t, c);
	arbiter_write(c, &t);
	credential_write_secret(c, &t);
	text_word(&t, "vars ");
	put_epochs(&t, c);
	return t.len;
}
