/* app/db/exec/tracking/messages.c - routes a message to its recipient's server, and queues it there
 * until it may be written (tracking.h "Never inside a reply"). */
#include <string.h>

#include "app/db/exec/tracking/tracking_internal.h"
#include "proto/base/number.h"

/* Bytes for one session; beyond that, all keys are invalidated. */
#define QUEUED_MAX ((size_t)16 << 20)
#define QUEUE_KEPT 1024u /* bytes of an empty queue's buffer */

/* ---- records ---- */

struct record_header {
	uint64_t number;
	size_t len;
};

bool
text_records_add(struct buffer *r, struct allocator *a, uint64_t number, struct span text)
{
	const struct record_header header = {number, text.len};
	return buffer_reserve(r, a, sizeof(header) + text.len) &&
	       buffer_append(r, a, (struct span){(const uint8_t *)&header, sizeof(header)}) &&
	       buffer_append(r, a, text);
}

bool
text_records_next(const struct buffer *r, size_t *at, uint64_t *number, struct span *text)
{
	struct record_header header;
	if (*at >= r->len)
		return false;
	memcpy(&header, r->at + *at, sizeof(header));
	*number = header.number;
	*text = (struct span){r->at + *at + sizeof(header), header.len};
	*at += sizeof(header) + header.len;
	return true;
}

void
text_records_set_number(struct buffer *r, size_t at, uint64_t number)
{
	memcpy(r->at + at + offsetof(struct record_header, number), &number, sizeof(number));
}

void
text_records_clear(struct buffer *r, struct allocator *a, size_t keep)
{
	r->len = 0;
	if (r->size > keep)
		buffer_free(r, a);
}

/* ---- routing ---- */

/* The writer is requested now, because that makes the session's output wait until the change is
 * safe. Later it may be requested for a command whose reply need not wait. */
static void
enqueue(struct server *server, struct tracker *t, enum tracking_message kind, struct span text)
{
	server->hooks.serve.writer(t->session);
	if (t->lost || t->messages.len > QUEUED_MAX ||
	    !text_records_add(&t->messages, server->allocator, kind, text))
		t->lost = true;
	if (!t->queued)
		LIST_INSERT_HEAD(&server->tracking.queued, t, link);
	t->queued = true;
}

/* The mail names t, not the recipient: the redirection may have changed when it arrives. */
void
tracker_tell(struct server *server, struct tracker *t, enum tracking_message kind, struct span text)
{
	const uint64_t id = tracker_id(t);
	const int64_t redirect = t->settings.redirect;
	struct tracker *to = t;
	if (redirect != 0)
		to = tracker_find(server->group->tracking, (uint64_t)redirect);
	unsigned number = to != NULL ? to->server_number : t->server_number;
	if (number != server->number) {
		server->hooks.serve.publish(server->hooks.serve.owner, UINT32_C(1) << number, kind,
					    (struct span){(const uint8_t *)&id, sizeof(id)}, text);
		server->locks.published++;
	} else if (to != NULL) {
		enqueue(server, to, kind, text);
	} else {
		char digits[NUMBER_SIZE_MAX];
		t->broken = true;
		enqueue(server, t, REDIRECT_BROKEN,
			(struct span){(const uint8_t *)digits, number_format(redirect, digits)});
	}
}

void
tracking_receive(struct server *server, enum tracking_message kind, struct span channel,
		 struct span text)
{
	uint64_t id;
	memcpy(&id, channel.at, sizeof(id));
	struct tracker *t = tracker_find(server->group->tracking, id);
	if (t != NULL && t->settings.options != 0)
		tracker_tell(server, t, kind, text);
}

void
tracking_tell_all(struct server *server)
{
	for (unsigned i = 0; i < TRACKER_CHAINS; i++)
		for (struct tracker *t = server->group->tracking->chains[i]; t != NULL; t = t->next)
			if (t->settings.options != 0 && !tracker_has_ended(t))
				tracker_tell(server, t, INVALIDATE_ALL, SPAN(""));
}

/* Only our own sessions are told, since mail to other servers could be dropped again. */
void
tracking_note_lost_mail(struct server *server)
{
	const struct session *session;
	TAILQ_FOREACH (session, &server->sessions.list, link) {
		struct tracker *t = session->tracker;
		if (t != NULL && (t->settings.options != 0 || t->is_target))
			enqueue(server, t, INVALIDATE_ALL, SPAN(""));
	}
}

/* ---- writing ---- */

/* RESP2 has no pushes. There, only a subscribed target of a redirection gets messages. */
static bool
write_header(const struct tracker *t, enum tracking_message kind, struct resp_writer *w)
{
	if (t->session->protocol >= 3) {
		resp_push(w, 2);
		resp_bulk_text(w, kind == REDIRECT_BROKEN ? "tracking-redir-broken" : "invalidate");
		return true;
	}
	if (kind == REDIRECT_BROKEN || !t->is_target || !(t->session->flags & SESSION_SUBSCRIBED))
		return false;
	resp_array(w, 3);
	resp_bulk_text(w, "message");
	resp_bulk_text(w, "__redis__:invalidate");
	return true;
}

static void
write_message(const struct tracker *t, enum tracking_message kind, struct span text,
	      struct resp_writer *w)
{
	if ((t->session->flags & SESSION_REPLICA) || !write_header(t, kind, w))
		return;
	switch (kind) {
	case INVALIDATE_KEY:
		resp_array(w, 1);
		resp_bulk(w, text);
		break;
	case INVALIDATE_KEYS:
		resp_raw(w, text);
		break;
	case INVALIDATE_ALL:
		resp_null(w);
		break;
	case REDIRECT_BROKEN:
		resp_raw(w, SPAN(":"));
		resp_raw(w, text);
		resp_raw(w, SPAN("\r\n"));
		break;
	}
}

/* The tracker stays in the server's list, so that its output is sent at the end of the turn. */
void
tracker_write(struct server *server, struct tracker *t)
{
	uint64_t kind;
	struct span text;
	if (t->messages.len == 0 && !t->lost)
		return;
	struct resp_writer *w = server->hooks.serve.writer(t->session);
	w->protocol = t->session->protocol;
	for (size_t at = 0; text_records_next(&t->messages, &at, &kind, &text);)
		write_message(t, (enum tracking_message)kind, text, w);
	if (t->lost)
		write_message(t, INVALIDATE_ALL, SPAN(""), w);
	t->lost = false;
	text_records_clear(&t->messages, server->allocator, QUEUE_KEPT);
}

bool
tracker_try_write(struct server *server, struct tracker *t)
{
	if (t->queued && server->hooks.serve.owes_reply(t->session))
		return false;
	tracker_write(server, t);
	return true;
}

void
tracking_end_turn(struct server *server, void (*flush)(void *owner, struct session *session),
		  void *owner)
{
	if (server->tracking.changes != NULL)
		broadcast_send(server);
	for (struct tracker *t = LIST_FIRST(&server->tracking.queued), *next; t != NULL; t = next) {
		next = LIST_NEXT(t, link);
		if (!tracker_try_write(server, t))
			continue;
		LIST_REMOVE(t, link);
		t->queued = false;
		flush(owner, t->session);
	}
}
