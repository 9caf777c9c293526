/* app/node/keeper/last_streams.c - a kernel's socket is kept open to the end, too. A closed
 * one would answer the replica's next REPLCONF ACK with a reset, and discard what it has not
 * sent. */
#include "app/node/keeper/last_streams.h"

#include <errno.h>
#include <unistd.h>

#include "app/data/repl/primary/replicas_internal.h"
#include "app/net/kernel/socket_table.h"
#include "app/net/kernel/tcp_socket.h"

#define FRAMES_A_TURN 32
#define BYTES_A_TURN  32768u /* for a socket */

/* ---- taking over ---- */

static bool
read_stream(void *stream, uint64_t offset, uint8_t *to, size_t len)
{
	return stream_read(stream, offset, to, len);
}

/* The queue may have a piece that r->sent does not count yet. */
static void
add_backlog(struct tail_bytes *bytes, struct repl *repl, const struct replica *r)
{
	uint64_t end = mark_limit(&repl->sync_repl.hold, stream_committed(&repl->stream));
	int32_t ahead = (int32_t)(bytes->queue_end - r->stream_shift - (uint32_t)r->sent);
	bytes->read_more = read_stream;
	bytes->owner = &repl->stream;
	bytes->offset = r->sent + (uint64_t)(int64_t)ahead;
	if (bytes->offset < end && bytes->offset >= stream_oldest(&repl->stream))
		bytes->end += (uint32_t)RTE_MIN(end - bytes->offset, TAIL_MORE_MAX);
}

/* Only the kernel knows how much it has taken: the lcore may have ended inside sendmsg(). */
static bool
open_socket(struct last_stream *s, struct socket_table *sockets)
{
	const struct conn_head *head = &s->carrier->head;
	struct socket_place *place = socket_table_find(sockets, head->remote_address,
						       head->remote_port, head->local_port);
	if (place == NULL || !tcp_socket_written(place->fd, &s->written))
		return false;
	backoff_release(&place->backoff, place->fd);
	s->fd = place->fd;
	place->fd = 0;
	return true;
}

static bool
open_stream(struct last_stream *s, const struct replica *r, struct socket_table *sockets,
	    uint64_t now_us)
{
	struct repl *repl = r->lcore->node;
	s->carrier = tail_carrier(r->client->conn);
	if (s->carrier == NULL)
		return false;
	s->bytes = tail_bytes_of(s->carrier);
	s->moved_at_us = now_us;
	if (s->carrier == r->client->conn && r->has_shift && !node_follows(repl->group))
		add_backlog(&s->bytes, repl, r);
	if (conn_is_kernel(s->carrier))
		return sockets != NULL && open_socket(s, sockets);
	return tail_open(&s->tail, s->carrier, now_us);
}

void
last_streams_add(struct last_streams *all, const struct repl_lcore *lcore,
		 struct socket_table *sockets, uint64_t now_us)
{
	const struct replica *r = lcore->replicas;
	for (unsigned i = all->count; r != NULL && i < REPL_REPLICAS_MAX; i++, r = r->next) {
		struct last_stream *s = &all->of[all->count];
		s->is_open = state_of(r) == REPLICA_ONLINE && open_stream(s, r, sockets, now_us);
		all->count += s->is_open;
		all->open_count += s->is_open;
	}
}

/* ---- sending ---- */

/* These two return whether the connection still works, and set *has_sent if they have. */
static bool
send_frames(const struct last_streams *all, struct last_stream *s, uint64_t now_us, bool *has_sent)
{
	struct final_frame frame;
	for (unsigned i = 0;
	     i < FRAMES_A_TURN && tail_output(&s->tail, &s->bytes, all->final, now_us, &frame);
	     i++) {
		all->send(all->owner, &frame);
		*has_sent = true;
	}
	s->acknowledged = tail_acknowledged(&s->tail);
	return tail_is_open(&s->tail);
}

/* The election waits for the end of the link, so the FIN must not wait for a delayed ACK. */
static bool
send_to_socket(struct last_stream *s, bool *has_sent)
{
	uint8_t piece[BYTES_A_TURN];
	uint32_t len = RTE_MIN(s->bytes.end - s->written, BYTES_A_TURN);
	if (!tail_bytes_read(&s->bytes, s->written, piece, len))
		return false;
	ssize_t n = len > 0 ? send(s->fd, piece, len, MSG_NOSIGNAL) : shutdown(s->fd, SHUT_WR);
	if (n < 0 && errno != EAGAIN)
		return false;
	*has_sent |= n > 0;
	s->written += n > 0 ? (uint32_t)n : 0;
	s->acknowledged = s->written - tcp_socket_unacknowledged(s->fd);
	return true;
}

static void
end_stream(struct last_streams *all, struct last_stream *s)
{
	struct final_frame resets[FINAL_RESETS_MAX];
	s->is_open = false;
	all->open_count--;
	if (s->fd != 0) {
		tcp_socket_prepare_close(s->fd, false);
		close(s->fd);
		return;
	}
	const struct final_resets_table one = {.conns = &s->tail.conn, .count = 1};
	unsigned count = final_resets_of(all->final, &one, 0, resets);
	for (unsigned i = 0; i < count; i++)
		all->send(all->owner, &resets[i]);
}

bool
last_streams_input(struct last_streams *all, const struct packet *packet, uint64_t now_us)
{
	for (struct last_stream *s = all->of; s < all->of + all->count; s++)
		if (s->is_open && s->fd == 0 && tail_input(&s->tail, packet, now_us))
			return true;
	return false;
}

bool
last_streams_turn(struct last_streams *all, uint64_t now_us, uint64_t stall_us)
{
	bool has_sent = false;
	for (struct last_stream *s = all->of; s < all->of + all->count; s++) {
		if (!s->is_open)
			continue;
		uint32_t before = s->acknowledged;
		bool works = s->fd != 0 ? send_to_socket(s, &has_sent)
					: send_frames(all, s, now_us, &has_sent);
		if (s->acknowledged != before)
			s->moved_at_us = now_us;
		if (!works || seq_le(s->bytes.end, s->acknowledged) ||
		    now_us >= s->moved_at_us + stall_us)
			end_stream(all, s);
	}
	return has_sent;
}

void
last_streams_hurry(struct last_streams *all, uint64_t now_us)
{
	for (struct last_stream *s = all->of; s < all->of + all->count; s++) {
		s->moved_at_us = now_us;
		if (s->is_open && s->fd == 0)
			tail_hurry(&s->tail, now_us);
	}
}

void
last_streams_end(struct last_streams *all)
{
	for (struct last_stream *s = all->of; s < all->of + all->count; s++)
		if (s->is_open)
			end_stream(all, s);
}

const struct conn *
last_streams_current(const struct last_streams *all, const struct conn *dead)
{
	for (const struct last_stream *s = all->of; s < all->of + all->count; s++)
		if (s->carrier == dead)
			return s->is_open ? NULL : &s->tail.conn;
	return dead;
}
