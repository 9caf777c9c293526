/* app/data/repl/replica/sync.c - the link to our primary: handshake, full or partial sync, stream,
 * ACKs (cluster/RULES.md "A replica and its primary").
 *
 *     IDLE --> CONNECTING --> GREETING --> ASKING --> LOADING --> STREAMING
 *      ^                  any failure: retry        \-- +CONTINUE --^
 *      '---------------------------------------------------------'
 *
 * This lcore loads a snapshot inside barriers, and applies the stream under slot locks
 * (sync_apply.c).
 */
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync_state.h"

#include <stdio.h>
#include <string.h>

#include "app/data/repl/repl.h"
#include "app/data/repl/replica/sync_end.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/turn.h"
#include "app/db/store/slot_table.h"
#include "app/sys/threads/resolver.h"
#include "proto/base/address.h"
#include "proto/base/elapsed.h"
#include "proto/inet/tcp.h"

#define LOG_INTERVAL_US  1000000  /* attempts to connect are logged so often, at most */
#define CONNECT_US       3000000  /* a connection attempt without an answer ends then */
#define SYNC_RETRY_US    1000000  /* after a full sync that broke off; as Redis */
#define RETRY_MAX_US     60000000 /* longest wait between full syncs that are refused */
#define REFUSED_RETRY_US 2000000  /* first wait after a snapshot whose content was refused */
#define QUICK_RETRY_US   2000     /* sync-replication: the first wait; it doubles */
#define DISK_RETRY_US    5000000  /* a full disk needs longer */

/* ---- life ---- */

size_t
sync_size(void)
{
	return sizeof(struct primary_link);
}

void
sync_create(struct repl_lcore *l)
{
	l->primary_link = l->node->link;
	memset(l->primary_link, 0, sizeof(*l->primary_link));
	l->primary_link->recalls = l->node->recall.state == RECALL_WAITING;
	sync_apply_begin(l);
}

/* Returns whether the link ends because the primary holds or sent something that this node cannot
 * read or does not support. This node then knows that it lacks writes. */
static bool
refuses_content(const struct primary_link *s, enum sync_end reason)
{
	if (reason == SYNC_END_NO_MEMORY)
		return s->state == SYNC_STREAMING;
	return (reason >= SYNC_END_BAD_SNAPSHOT && reason <= SYNC_END_BAD_LIBRARY) ||
	       (reason >= SYNC_END_BAD_STREAM && reason <= SYNC_END_SELECT);
}

/* Returns how long to wait before the next attempt. A full sync costs the primary a snapshot, and
 * one that has something which this node refuses will most likely fail again. So the wait doubles
 * each time, until a link ends for another reason or has worked for a while. */
static uint64_t
retry_after_us(struct repl_lcore *l, enum sync_end reason)
{
	struct primary_link *s = l->primary_link;
	bool whole = s->state == SYNC_LOADING || (s->state == SYNC_STREAMING && !l->node->backlog);
	if (s->disk_failed)
		return DISK_RETRY_US;
	if (s->retries_soon)
		return QUICK_RETRY_US;
	/* Every new epoch ends the links of a set, and replies wait until one is back. */
	s->quick_retries = s->state == SYNC_STREAMING ? 0 : s->quick_retries;
	uint64_t quick_us = (uint64_t)QUICK_RETRY_US << s->quick_retries;
	if (l->node->sync_repl.on && !whole && quick_us < REPL_RETRY_US) {
		s->quick_retries++;
		return quick_us;
	}
	if (!whole || !s->refused) {
		s->failed_syncs = 0;
		return whole ? SYNC_RETRY_US : REPL_RETRY_US;
	}
	if (s->state == SYNC_STREAMING && elapsed(s->streams_since_us, l->now_us) > RETRY_MAX_US)
		s->failed_syncs = 0;
	bool lasts = s->state == SYNC_LOADING &&
		     (refuses_content(s, reason) || reason == SYNC_END_NO_MEMORY);
	uint64_t wait_us = (uint64_t)(lasts ? REFUSED_RETRY_US : REPL_RETRY_US) << s->failed_syncs;
	if (wait_us >= RETRY_MAX_US)
		return RETRY_MAX_US;
	s->failed_syncs++;
	return wait_us;
}

/* The log and INFO say of a damaged snapshot what is wrong with it. They also name a version or
 * type that is not supported, and a host that cannot be resolved or reached. */
static void
note_end(struct repl_lcore *l, enum sync_end reason, enum link_status status)
{
	static const char *const obstacles[] = {
		[LINK_NOT_UNICAST] =
			("is a loopback, multicast or reserved address. The node has its "
			 "own TCP/IP stack: use an address on the network of its port"),
		[LINK_OWN_ADDRESS] = "is this node's own address",
		[LINK_NONE_FREE] = "needs a connection, but none is free",
	};
	struct repl *repl = l->node;
	char detail[CONFIG_TEXT_MAX] = "", address[ADDRESS_TEXT_MAX];
	if (reason == SYNC_END_BAD_SNAPSHOT || reason == SYNC_END_OTHER_TYPE)
		rdb_keys_refusal_detail(&l->primary_link->keys, detail);
	else if (reason == SYNC_END_NO_ADDRESS)
		snprintf(detail, sizeof(detail), "%s", repl->applied.host);
	else if (reason == SYNC_END_UNREACHABLE)
		snprintf(detail, sizeof(detail), "%s %s",
			 address_text(repl->primary_address, address), obstacles[status]);
	const char *error = reason == SYNC_END_BAD_SNAPSHOT
				    ? rdb_event_name(l->primary_link->keys.bad)
				    : sync_end_text(reason);
	atomic_fetch_add_explicit(&repl->link_ends[reason], 1, memory_order_relaxed);
	if (detail[0] != '\0')
		stream_failure_note(&repl->link_detail, span_of(error), span_of(detail));
	repl->link_has_detail = detail[0] != '\0';
	repl->link_error = error;
}

void
sync_hang_up(struct repl_lcore *l, enum sync_end reason)
{
	struct primary_link *s = l->primary_link;
	enum sync_end failure = sync_finish_batch(l);
	s->refused |= failure != SYNC_END_NONE;
	reason = failure != SYNC_END_NONE ? failure : reason;
	link_close(&s->link, l->server, true, l->now_us);
	if (s->state == SYNC_LOADING) {
		s->half_loaded |= s->payload == PAYLOAD_DIRECT || s->payload == PAYLOAD_FROM_FILE;
		if (s->file_begun)
			file_pieces_end(&l->node->persist->pieces);
		if (!s->half_loaded) {
			rdb_keys_free(&s->keys);
			repl_change_mode(l->node, 0, SLOT_MODE_LOADING);
		}
		stops_set(l->node->group, STOP_SWAP, false);
	}
	l->node->group->primary = NULL;
	sync_apply_begin(l);
	s->promise = (struct link_promise){0};
	s->catch_up_offset = 0;
	s->retry_at_us = l->now_us + retry_after_us(l, reason);
	s->lacked_memory |= reason == SYNC_END_NO_MEMORY;
	if (refuses_content(s, reason))
		dataset_refuse(&l->node->dataset);
	sync_set_state(s, SYNC_IDLE);
	s->ends = SYNC_END_NONE;
	s->retries_soon = false;
	s->has_rest = s->file_begun = s->file_complete = s->disk_failed = s->refused = false;
	note_end(l, reason, LINK_OK);
	/* Data begins to age when the link ends, though the primary may have been silent before
	 * (Redis: repl_down_since). */
	dataset_hear(&l->node->dataset, l->now_us);
	dataset_lose_link(&l->node->dataset);
	repl_show_dataset(l->node);
	repl_change_mode(l->node, 0, SLOT_MODE_LINK_UP);
	l->wakes_control = true; /* a quick election waits for the end of the stream */
}

void
sync_destroy(struct repl_lcore *l)
{
	if (l->primary_link == NULL)
		return;
	sync_hang_up(l, SYNC_END_NONE);
	sync_drop_half(l);
	l->primary_link = NULL;
}

void
sync_stop(struct repl_lcore *l)
{
	if (l->primary_link == NULL)
		return;
	sync_hang_up(l, SYNC_END_NONE);
	l->primary_link->retry_at_us = UINT64_MAX;
}

void
sync_kill(struct repl_lcore *l)
{
	sync_hang_up(l, SYNC_END_KILLED);
}

void
sync_settle(struct repl_lcore *l)
{
	enum sync_end failure = sync_finish_batch(l);
	if (failure == SYNC_END_NONE)
		return;
	l->node->link->refused = true;
	sync_hang_up(repl_of(l->node, 0), failure);
}

const char *
sync_state_name(const struct primary_link *s)
{
	static const char *const names[] = {"connect",   "connecting", "handshake",
					    "handshake", "sync",       "connected"};
	return names[s->state];
}

bool
sync_receives_all(const struct primary_link *s)
{
	return s != NULL && s->state == SYNC_LOADING;
}

struct sync_payload
sync_payload(const struct primary_link *s)
{
	return (struct sync_payload){
		.total = s->payload_size, .read = s->payload_read, .heard_at_us = s->heard_at_us};
}

const char *
sync_tcp_text(const struct primary_link *s, char text[CONN_FIGURES_TEXT_MAX])
{
	struct conn_figures figures;
	if (s == NULL || s->link.conn == NULL)
		return NULL;
	conn_figures(s->link.conn, &figures);
	return conn_figures_text(&figures, ',', text);
}

/* ---- sending ---- */

/* With sync-replication there is one for each turn, so it is built without snprintf(). */
void
sync_acknowledge(struct repl_lcore *l, uint64_t offset)
{
	static const char head[] = "$8\r\nREPLCONF\r\n$3\r\nACK\r\n";
	struct primary_link *s = l->primary_link;
	uint64_t synced;
	bool has_file = aof_durable(l->node->persist, &synced);
	offset = promise_limit_ack(l, offset);
	uint8_t command[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = command, .end = command + sizeof(command), .sink = &call_nowhere};
	unsigned lacks = repl_kinds_lacked(l);
	resp_array(&w, (has_file ? 5u : 3u) + (lacks != 0 ? 2u : 0u));
	resp_raw(&w, SPAN(head));
	resp_bulk_integer(&w, (int64_t)offset);
	if (has_file) {
		resp_raw(&w, SPAN("$4\r\nFACK\r\n"));
		resp_bulk_integer(&w, (int64_t)synced);
	}
	if (lacks != 0) {
		resp_raw(&w, SPAN("$5\r\nLACKS\r\n"));
		resp_bulk_integer(&w, lacks);
	}
	bool again = l->now_us < s->ack_again_until_us && offset == s->offset;
	if (link_send(&s->link, (struct span){command, (size_t)(w.at - command)}) == 0)
		return;
	s->acknowledged = offset;
	s->lacks = lacks;
	s->synced = has_file ? synced : 0;
	s->ack_at_us = l->now_us + (again ? REPL_ACK_AGAIN_US : REPL_ACK_US);
}

/* It has the form of an ACK, which no release answers. */
void
sync_tell_applying(const struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	if (s != NULL && s->state == SYNC_STREAMING && s->promise.in_mode &&
	    s->applier.in_transaction)
		(void)link_send(&s->link, SPAN("*5\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n"
					       "$8\r\nAPPLYING\r\n$1\r\n1\r\n"));
}

/* Sends an empty line, which is no command, while the primary sends its snapshot: it shows that
 * this node is alive (RULES.md "A replica and its primary"; Redis:
 * replicationSendNewlineToMaster()). */
static void
show_life(struct repl_lcore *l)
{
	if (link_send(&l->primary_link->link, SPAN("\n")) > 0)
		l->primary_link->ack_at_us = l->now_us + REPL_ACK_US;
}

bool
sync_may_continue(const struct repl *repl)
{
	return repl->backlog && dataset_is_whole(&repl->dataset);
}

/* ---- receiving ---- */

/* Copies up to max received bytes into the buffer. Returns false without memory. */
static bool
collect(struct repl_lcore *l, size_t max)
{
	struct primary_link *s = l->primary_link;
	return link_read(&s->link, &s->reader, max) >= 0;
}

/* Returns how many bytes of the stream can be copied in about a third of a job's share (turn.h). */
static size_t
bytes_per_turn(const struct server *server)
{
	uint64_t per_us = server_process(server)->ticks_per_us;
	return per_us > 0
		       ? sooner(SYNC_READ_PER_US * turn_job_ticks(server) / per_us, SYNC_READ_MAX)
		       : SYNC_READ_MAX;
}

/* Parses commands that have arrived, as many as there is room for. */
static void
read_ahead(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	if (applier_wants_bytes(&s->applier) && !collect(l, bytes_per_turn(l->server)))
		s->applier.end = REPLAY_NO_MEMORY;
	applier_parse(&s->applier, &s->reader);
}

enum primary_line
sync_take_line(struct primary_link *s, struct primary_values *values)
{
	enum primary_line line = primary_line_read(reader_bytes(&s->reader), values);
	s->reader.from += values->size;
	return line;
}

void
sync_introduce(struct repl_lcore *l)
{
	struct server *server = l->server;
	struct session *session = &l->primary_link->applier.session;
	const struct conn_head *head = conn_head(l->primary_link->link.conn);
	session->id = server_new_session_id(server);
	l->primary_link->streams_since_us = l->now_us;
	session->created_ms = session->active_ms = l->now_us / 1000;
	address_endpoint_text(conn_local_address(l->primary_link->link.conn), head->local_port,
			      session->local_address);
	l->node->group->primary = session;
}

/* ---- answers ---- */

/* Handles +CONTINUE. id is the primary's replication id, or empty if it has not changed. Our own
 * replicas are cut off so that they learn a new one (Redis: slaveTryPartialResynchronization()). */
static enum sync_end
continue_history(struct repl_lcore *l, struct span id)
{
	struct repl *repl = l->node;
	struct primary_link *s = l->primary_link;
	if (id.len == REPL_ID_LEN && memcmp(id.at, repl->id, REPL_ID_LEN) != 0) {
		repl_retire_id(repl);
		memcpy(repl->id, id.at, REPL_ID_LEN);
		repl_drop_replicas(repl);
	}
	promise_accepted(l);
	sync_set_state(s, SYNC_STREAMING);
	sync_introduce(l);
	s->ack_at_us = l->now_us;
	s->began_at = stream_end(&repl->stream);
	s->generation_start = repl_generation_start(repl);
	s->fresh_before_us = repl->dataset.fresh_us;
	repl_change_mode(repl, SLOT_MODE_LINK_UP, SLOT_MODE_LOADING);
	dataset_stream(&repl->dataset, l->now_us);
	repl_show_dataset(repl);
	repl->link_error = NULL;
	return SYNC_END_NONE;
}

static enum sync_end
on_sync_answer(struct repl_lcore *l, enum primary_line line, const struct primary_values *values)
{
	bool accepts = line == PRIMARY_FULLRESYNC || line == PRIMARY_CONTINUE;
	if (line != PRIMARY_MORE && line != PRIMARY_ALIVE)
		failover_answered(l, accepts);
	if (accepts && l->primary_link->recalls &&
	    !recall_accepts(l->node, values, line == PRIMARY_FULLRESYNC))
		return SYNC_END_NO_HISTORY;
	l->primary_link->retries_soon = span_equal(values->text, SPAN("-" RECALL_AGAIN));
	switch (line) {
	case PRIMARY_MORE:
	case PRIMARY_ALIVE:
		return SYNC_END_NONE;
	case PRIMARY_FULLRESYNC:
		sync_begin_loading(l, values);
		return SYNC_END_NONE;
	case PRIMARY_CONTINUE:
		if (!sync_may_continue(l->node))
			return SYNC_END_OTHER_HISTORY;
		return continue_history(l, values->id);
	case PRIMARY_RECALL:
		give_back_begin(l, values);
		break;
	case PRIMARY_BAD_HISTORY:
		return SYNC_END_NO_HISTORY;
	case PRIMARY_OK:
	case PRIMARY_ERROR:
	case PRIMARY_LENGTH:
	case PRIMARY_MARK:
	case PRIMARY_BAD_LINE:
	case PRIMARY_BAD_LENGTH:
	case PRIMARY_BAD_SIZE:
		break;
	}
	return span_begins(values->text, SPAN("-NOAUTH")) ? SYNC_END_AUTH_NEEDED
							  : SYNC_END_PSYNC_REFUSED;
}

/* Every answer is read line by line, except the array of HELLO. */
static enum primary_line
take_answer(struct repl_lcore *l, struct primary_values *values)
{
	struct primary_link *s = l->primary_link;
	struct span in = reader_bytes(&s->reader);
	if (s->greeting != GREET_MODULES || !span_begins(in, SPAN("*")))
		return sync_take_line(s, values);
	*values = (struct primary_values){.size = primary_modules_read(&s->modules, in, l->notes)};
	if (values->size == SIZE_MAX)
		return PRIMARY_BAD_SIZE;
	s->reader.from += values->size;
	return values->size > 0 ? PRIMARY_OK : PRIMARY_MORE;
}

/* Handles the answers that have arrived. */
static enum sync_end
read_answers(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct primary_values values;
	enum sync_end reason = SYNC_END_NONE;
	while (reason == SYNC_END_NONE && (s->state == SYNC_GREETING || s->state == SYNC_ASKING)) {
		enum primary_line line = take_answer(l, &values);
		if (line == PRIMARY_MORE)
			return SYNC_END_NONE;
		if (line == PRIMARY_BAD_SIZE)
			return SYNC_END_LONG_LINE;
		reason = s->state == SYNC_GREETING ? greeting_on_answer(l, line, values.text)
						   : on_sync_answer(l, line, &values);
	}
	return reason;
}

/* True: the payload goes through a file, and needs no barrier for bytes that arrive. */
static bool
uses_file(const struct primary_link *s)
{
	return s->state == SYNC_LOADING && s->payload >= PAYLOAD_TO_FILE;
}

/* True: commands wait to be applied, or more of them may have arrived. */
static bool
has_commands(const struct primary_link *s)
{
	return applier_waits(&s->applier) || s->applier.end != REPLAY_STARVED ||
	       conn_unread(s->link.conn) > 0 || batch_is_open(&s->batch);
}

static enum sync_end
apply_stream(struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	read_ahead(l);
	enum sync_end reason = sync_apply(l);
	/* If each new stream is refused at its first command, the data gets old all the same. */
	if (reason != SYNC_END_NONE && repl_facts_link_up(l->node->facts) &&
	    stream_end(&l->node->stream) == s->began_at)
		dataset_refuse_stream(&l->node->dataset, s->fresh_before_us);
	return reason;
}

/* Returns whether all that has arrived is handled, except an incomplete command or payload. */
static bool
is_used_up(const struct primary_link *s)
{
	if (s->state == SYNC_STREAMING)
		return !has_commands(s);
	if (conn_unread(s->link.conn) > 0 || s->has_rest)
		return false;
	return !uses_file(s) || (!s->file_complete && reader_bytes(&s->reader).len == 0);
}

static void
end_if_used_up(struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	if (s->link.conn != NULL && s->ends != SYNC_END_NONE && is_used_up(s))
		sync_hang_up(l, s->ends);
}

static bool
is_past_last_write(const struct repl_lcore *l)
{
	return l->node->persist->shutdown.state >= SHUTDOWN_SAVING;
}

/* The final snapshot would lack what we acknowledged from now on. */
static void
end_for_shutdown(struct repl_lcore *l)
{
	if (is_past_last_write(l) && l->primary_link->state != SYNC_IDLE &&
	    l->primary_link->state != SYNC_LOADING)
		sync_hang_up(l, SYNC_END_NONE);
}

/* Inside a barrier: handles what has arrived, or a part of it. */
void
sync_act(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	enum sync_end reason = SYNC_END_NONE;
	if (s == NULL)
		return;
	sync_drop_half(l);
	end_for_shutdown(l);
	if (s->link.conn == NULL)
		return;
	if (!uses_file(s) && s->state != SYNC_STREAMING && !s->has_rest &&
	    !collect(l, SYNC_READ_MAX))
		reason = SYNC_END_NO_MEMORY;
	if (reason == SYNC_END_NONE)
		reason = read_answers(l);
	if (reason == SYNC_END_NONE && s->state == SYNC_LOADING)
		reason = sync_load(l);
	if (reason == SYNC_END_NONE && s->state == SYNC_STREAMING)
		reason = apply_stream(l);
	s->refused = reason != SYNC_END_NONE;
	if (reason != SYNC_END_NONE)
		sync_hang_up(l, reason);
	else
		end_if_used_up(l);
}

bool
sync_waits(const struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	if (s == NULL)
		return false;
	if (s->half_loaded)
		return true;
	if (s->link.conn == NULL)
		return false;
	if (s->state == SYNC_LOADING && rdb_load_pauses(l->persist))
		return false;
	if (s->has_rest && sync_file_is_behind(l))
		return false;
	if (uses_file(s))
		return s->payload == PAYLOAD_IN_FILE ||
		       (s->payload == PAYLOAD_FROM_FILE &&
			file_pieces_next(&l->node->persist->pieces) != NULL);
	if (s->state == SYNC_STREAMING)
		return s->applier.needs_barrier;
	return conn_unread(s->link.conn) > 0 || s->has_rest;
}

bool
sync_catch_up(struct repl_lcore *l, bool other_shard)
{
	struct primary_link *s = l->primary_link;
	/* Our old keys are gone, and all new ones are in the file. A node that stopped now would
	 * have none, and could become a primary with that. */
	if (s != NULL && s->state == SYNC_LOADING && s->payload == PAYLOAD_FROM_FILE &&
	    !other_shard) {
		sync_act(l);
		return s->link.conn != NULL;
	}
	if (s == NULL || s->link.conn == NULL || s->state != SYNC_STREAMING)
		return false;
	const struct stream *stream = &l->node->stream;
	if (s->catch_up_offset == 0)
		s->catch_up_offset = stream_end(stream) + reader_bytes(&s->reader).len +
				     conn_unread(s->link.conn);
	sync_act(l);
	if (s->link.conn != NULL && stream_end(stream) < s->catch_up_offset && has_commands(s))
		return true;
	s->catch_up_offset = 0;
	return false;
}

/* ---- time and connection ---- */

static void
on_event(struct link *link, uint8_t events, uint64_t)
{
	struct repl_lcore *l = link->owner;
	struct primary_link *s = l->primary_link;
	if (link->peer_done)
		s->ends = SYNC_END_CLOSED;
	bool closed = (events & CONN_PEER_DONE) ||
		      ((events & CONN_END) && (conn_head(s->link.conn)->end & TCP_EVENT_RESET));
	if ((events & CONN_READABLE) || closed) {
		s->heard_at_us = l->now_us;
		dataset_hear(&l->node->dataset, l->now_us);
		repl_show_dataset(l->node);
	}
	if ((events & CONN_CONNECTED) && s->state == SYNC_CONNECTING) {
		sync_set_state(s, SYNC_GREETING);
		if (!greeting_begin(l))
			sync_hang_up(l, SYNC_END_NO_MBUF);
	}
	if (s->link.conn != NULL && s->state == SYNC_STREAMING)
		read_ahead(l);
	end_if_used_up(l);
}

void
sync_adopt(struct repl_lcore *l, struct conn *conn)
{
	struct primary_link *s = l->primary_link;
	s->link = (struct link){.conn = conn, .on_event = on_event, .owner = l, .connected = true};
	conn_head(conn)->user = &s->link;
	conn_head(conn)->is_link = true;
	conn_set_replicates(conn);
	l->node->primary_address = conn_head(conn)->remote_address;
	sync_apply_begin(l);
	sync_set_state(s, SYNC_ASKING);
	s->heard_at_us = l->now_us;
	s->streams_since_us = 0;
}

/* Our primary's name is resolved anew for each attempt. */
static void
connect_again(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct repl *repl = l->node;
	/* A node that is shutting down starts no sync, which could delete the keys that it
	 * saves. */
	if (group_has(repl->group, STOP_HANDED_OVER) || is_past_last_write(l) || s->recalls) {
		s->retry_at_us = l->now_us + REPL_RETRY_US;
		return;
	}
	struct link_peer primary = {.host = span_of(repl->applied.host),
				    .port = repl->applied.port,
				    .tls = server_config(l->server)->tls_replication};
	s->link = (struct link){.on_event = on_event, .owner = l};
	enum link_status status = link_connect(&s->link, l->server, l->stack, &primary, l->now_us);
	if (status == LINK_RESOLVING) {
		s->retry_at_us = l->now_us + RESOLVER_POLL_US;
		return;
	}
	if (status == LINK_NO_ADDRESS) {
		s->retry_at_us = l->now_us + SYNC_RETRY_US;
		note_end(l, SYNC_END_NO_ADDRESS, status);
		return;
	}
	repl->primary_address = primary.address;
	s->retry_at_us = l->now_us + REPL_RETRY_US;
	if (status != LINK_OK) {
		note_end(l, SYNC_END_UNREACHABLE, status);
		return;
	}
	sync_apply_begin(l);
	conn_set_replicates(s->link.conn);
	conn_set_urgent(s->link.conn);
	if (l->now_us >= s->log_at_us) {
		s->log_at_us = l->now_us + LOG_INTERVAL_US;
		notes_add(l->notes, NOTE_NOTICE, "Connecting to MASTER %s:%u", repl->applied.host,
			  repl->applied.port);
		notes_add(l->notes, NOTE_NOTICE, "MASTER <-> REPLICA sync started");
	}
	sync_set_state(s, SYNC_CONNECTING);
	s->heard_at_us = l->now_us;
}

/* The log lines are redis-server's. */
static void
time_out(struct repl_lcore *l, enum sync_end reason)
{
	enum sync_state state = l->primary_link->state;
	notes_add(l->notes, NOTE_WARNING, "%s",
		  state == SYNC_STREAMING ? "MASTER timeout: no data nor PING received..."
		  : state == SYNC_LOADING ? "Timeout receiving bulk data from MASTER..."
					  : "Timeout connecting to the MASTER...");
	sync_hang_up(l, reason);
}

/* Returns whether the append-only file has been synced further since the last ACK. */
static bool
has_synced_more(const struct repl_lcore *l)
{
	uint64_t synced;
	return aof_durable(l->node->persist, &synced) && synced != l->primary_link->synced;
}

/* We send nothing while we wait for an answer in the handshake, so no reset comes if the primary's
 * host restarts then. With sync-replication its shard may be waiting for us. A primary
 * that prepares a snapshot sends a newline each second. */
static uint64_t
silence_limit_us(const struct repl_lcore *l)
{
	const struct config *config = server_config(l->server);
	uint64_t limit_us = config->repl_timeout_s * UINT64_C(1000000);
	uint64_t short_us = (config->cluster_node_timeout_ms + UINT64_C(2000)) * 1000;
	bool awaits_answer =
		l->primary_link->state == SYNC_GREETING || l->primary_link->state == SYNC_ASKING;
	return l->node->sync_repl.on && awaits_answer && short_us < limit_us ? short_us : limit_us;
}

static bool
run_link(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	enum sync_end reason = SYNC_END_NONE;
	end_for_shutdown(l);
	if (s->state == SYNC_GREETING && !greeting_resume(l))
		reason = SYNC_END_NO_MBUF;
	if (s->state == SYNC_LOADING && s->payload == PAYLOAD_TO_FILE)
		reason = sync_file_turn(l);
	if (s->state == SYNC_LOADING && s->payload == PAYLOAD_FROM_FILE)
		file_pieces_read_ahead(&l->node->persist->pieces);
	bool killed = (s->applier.session.flags & SESSION_CLOSE_NOW) != 0;
	uint64_t before = s->reader.offset;
	bool applies = s->state == SYNC_STREAMING && server_allows(l->server, ACTION_APPLY);
	bool may_begin = applies && !killed && !s->applier.needs_barrier && has_commands(s);
	if (may_begin || batch_is_open(&s->batch))
		reason = apply_stream(l);
	s->refused = reason != SYNC_END_NONE;
	if (reason == SYNC_END_NONE && killed)
		reason = SYNC_END_KILLED;
	if (reason != SYNC_END_NONE)
		sync_hang_up(l, reason);
	else
		end_if_used_up(l);
	if (s->has_rest ||
	    (uses_file(s) && (s->payload > PAYLOAD_TO_FILE || conn_unread(s->link.conn) > 0)))
		s->heard_at_us = l->now_us; /* the primary waits for us */
	uint64_t silence_us = l->now_us - s->heard_at_us;
	if (s->state == SYNC_IDLE && l->now_us >= s->retry_at_us) {
		connect_again(l);
		return true;
	}
	if (s->state == SYNC_CONNECTING && silence_us > CONNECT_US)
		time_out(l, SYNC_END_NO_ANSWER);
	if (s->state == SYNC_GREETING && s->greeting == GREET_BUS &&
	    silence_us / 1000 > server_config(l->server)->cluster_node_timeout_ms)
		time_out(l, SYNC_END_UNCONFIRMED);
	if (s->state != SYNC_IDLE && silence_us > silence_limit_us(l))
		time_out(l, SYNC_END_SILENT);
	if (s->state == SYNC_LOADING && l->now_us >= s->ack_at_us)
		show_life(l);
	/* With sync-replication, we acknowledge what we have applied without being asked. */
	bool awaited = s->promise.in_mode &&
		       s->acknowledged != promise_limit_ack(l, stream_end(&l->node->stream));
	if (s->state == SYNC_STREAMING &&
	    (awaited || l->now_us >= s->ack_at_us || has_synced_more(l) ||
	     s->lacks != repl_kinds_lacked(l))) {
		if (l->now_us >= s->shrink_at_us) {
			s->shrink_at_us = l->now_us + REPL_ACK_US;
			reader_shrink(&s->reader);
		}
		sync_acknowledge(l, stream_end(&l->node->stream));
	}
	if (batch_is_open(&s->batch))
		return sync_batch_waits(l);
	return s->reader.offset != before ||
	       (applies && s->state == SYNC_STREAMING && has_commands(s));
}

static void
show_generation_if_reached(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	if (s == NULL || s->generation_start == 0 ||
	    stream_end(&l->node->stream) < s->generation_start)
		return;
	s->generation_start = 0;
	repl_show_dataset(l->node);
}

/* Lcore 1 parses the next commands first, while the others are busy with the batch. */
bool
sync_turn(struct repl_lcore *l)
{
	if (l->primary_link != NULL && batch_is_open(&l->primary_link->batch))
		read_ahead(l);
	bool has_applied = sync_apply_shares(l);
	bool has_run = l->primary_link != NULL && run_link(l);
	show_generation_if_reached(l);
	return has_run || has_applied;
}

uint64_t
sync_next_at(const struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	if (s == NULL)
		return UINT64_MAX;
	switch (s->state) {
	case SYNC_IDLE:
		return s->retry_at_us;
	case SYNC_STREAMING:
		return s->ack_at_us;
	case SYNC_LOADING:
		return sync_waits(l) ? l->now_us : s->ack_at_us;
	case SYNC_CONNECTING:
	case SYNC_GREETING:
	case SYNC_ASKING:
		break;
	}
	return s->heard_at_us + 1000000;
}

bool
sync_is_behind(const struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	if (s == NULL)
		return false;
	return s->state == SYNC_STREAMING
		       ? server_allows(l->server, ACTION_APPLY) && has_commands(s)
		       : sync_waits(l);
}
