/* app/net/tls/tls.c - the lcore's side of TLS connections: records, and the queue for the worker.
 *
 * A connection can end while it is with the worker. So its memory is freed only after both the
 * layer and the worker are done with it.
 */
#include "app/net/tls/tls.h"

#include <errno.h>
#include <string.h>

#include <rte_malloc.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/notice_conn.h"
#include "app/net/tls/tls_internal.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"

static struct tls_conn *
conn_of(struct layer *layer)
{
	return (struct tls_conn *)layer;
}

/* Ends a connection without a word to the peer. Its session must not be with the worker. */
static void
fail(struct tls_conn *c, enum tls_failure failure)
{
	c->session.failure = failure;
	layer_abort(&c->layer);
}

/* ---- records ---- */

static size_t
write_to_lower(struct tls_session *session, struct span bytes)
{
	struct tls_conn *c = container_of(session, struct tls_conn, session);
	return layer_write(&c->layer, bytes) ? bytes.len : 0;
}

static void
report_peer_done(struct tls_conn *c)
{
	if (!c->peer_done)
		layer_raise(&c->layer, CONN_PEER_DONE);
	c->peer_done = true;
}

/* A KeyUpdate is expensive, so a peer that sends too many in a second is reset. */
static void
count_key_update(struct tls_conn *c)
{
	uint64_t now_us = layer_now(&c->layer);
	c->session.got_key_update = false;
	if (now_us >= c->key_updates_until_us) {
		c->key_updates_until_us = now_us + 1000000;
		c->key_updates = 0;
	}
	if (++c->key_updates > TLS_KEY_UPDATES_PER_S)
		fail(c, TLS_FAILED_KEY_UPDATES);
}

/* Acts on the result of reading or writing a record. */
static void
follow_status(struct tls_conn *c, enum tls_status status)
{
	switch (status) {
	case TLS_DONE:
		break;
	case TLS_NEEDS_INPUT: /* the record had a ticket, a key update or nothing */
		if (c->session.got_key_update)
			count_key_update(c);
		break;
	case TLS_NEEDS_ROOM:
		fail(c, TLS_FAILED_NO_MEMORY);
		break;
	case TLS_PEER_DONE:
		report_peer_done(c);
		break;
	case TLS_BROKEN: /* an alert may be queued */
		layer_end(&c->layer, TCP_EVENT_CLOSED);
		break;
	}
}

/* The record may be overwritten: it lies in a received mbuf or in a buffer of the connection. */
static enum tls_status
decrypt(struct tls_conn *c, struct span record, struct span *data)
{
	struct tls *tls = tls_of(c);
	struct tls_session *session = &c->session;
	enum tls_status status;
	tls_spares_use(&tls->spares);
	if (tls_session_has_own_records(session)) {
		status = tls_session_unseal(session, (uint8_t *)(uintptr_t)record.at, record.len,
					    data);
	} else {
		session->input = record;
		data->at = tls->plain;
		status = tls_session_read(session, tls->plain, LAYER_RECORD_MAX, &data->len);
		session->input.len = 0;
	}
	tls_spares_use(NULL);
	return status;
}

static void
read_record(struct tls_conn *c, struct span record)
{
	uint32_t queued = conn_queued(c->layer.lower);
	struct span data;
	enum tls_status status = decrypt(c, record, &data);
	if (status == TLS_DONE && !layer_deliver(&c->layer, data))
		status = TLS_NEEDS_ROOM;
	follow_status(c, status);
	if (status == TLS_NEEDS_INPUT && !c->layer.ended && conn_queued(c->layer.lower) > queued &&
	    !layer_wants_bytes(&c->layer))
		fail(c, TLS_FAILED_PROTOCOL); /* alerts must not pile up in a full send queue */
}

/* The input is gone if the layer ends. What follows a close_notify is ignored (RFC 8446 6.1). */
static void
read_records(struct tls_conn *c, struct span input)
{
	struct span record;
	while (!c->layer.ended && !c->peer_done) {
		switch (records_next(&c->records, tls_of(c)->of.allocator, &input, &record)) {
		case RECORDS_WHOLE:
			read_record(c, record);
			break;
		case RECORDS_MORE:
			return;
		case RECORDS_NO_MEMORY:
			fail(c, TLS_FAILED_NO_MEMORY);
			return;
		}
	}
}

/* The record is all that the first mbuf has, as with most requests. The user gets that mbuf. */
static void
read_in_mbuf(struct tls_conn *c, struct span record)
{
	struct span data;
	enum tls_status status = decrypt(c, record, &data);
	if (status != TLS_DONE)
		conn_consume(c->layer.lower, (uint32_t)record.len);
	else if (!layer_pass(&c->layer, data))
		status = TLS_NEEDS_ROOM;
	follow_status(c, status);
}

static void
read_lower(struct tls_conn *c)
{
	struct layer *layer = &c->layer;
	struct span input;
	while (!layer->ended && (input = conn_peek(layer->lower)).len > 0) {
		if (tls_session_has_own_records(&c->session) && !c->peer_done &&
		    records_is_next(&c->records, input)) {
			read_in_mbuf(c, input);
			continue;
		}
		read_records(c, input);
		if (!layer->ended)
			conn_consume(layer->lower, (uint32_t)input.len);
	}
	if (layer->ended)
		return;
	if (c->ending & CONN_PEER_DONE) /* many clients close without a close_notify */
		report_peer_done(c);
	if (c->ending & CONN_END)
		layer_end(layer, conn_head(layer->lower)->end);
}

/* A record that fits the outgoing mbuf is sealed there. */
static enum tls_status
write_own_record(struct tls_conn *c, uint32_t len)
{
	struct layer *layer = &c->layer;
	enum tls_status status = tls_session_renew_key(&c->session);
	if (status != TLS_DONE)
		return status;
	uint32_t size = len + RECORD_OVERHEAD;
	uint8_t *room = layer_room(layer, size), *record = room != NULL ? room : tls_of(c)->plain;
	layer_take(layer, record + RECORD_HEADER_SIZE, len);
	status = tls_session_seal(&c->session, record, len);
	if (room != NULL)
		conn_commit(layer->lower, status == TLS_DONE ? room + size : room);
	else if (status == TLS_DONE && !layer_write(layer, (struct span){record, size}))
		status = TLS_NEEDS_ROOM;
	return status;
}

static enum tls_status
write_record(struct tls_conn *c, uint32_t len)
{
	uint8_t *plain = tls_of(c)->plain;
	if (tls_session_has_own_records(&c->session))
		return write_own_record(c, len);
	layer_take(&c->layer, plain, len);
	return tls_session_write(&c->session, (struct span){plain, len});
}

/* All replies of a turn share a record, as far as they fit. */
static void
write_records(struct tls_conn *c)
{
	struct layer *layer = &c->layer;
	struct tls *tls = tls_of(c);
	enum tls_status status = TLS_DONE;
	uint32_t len;
	tls_spares_use(&tls->spares);
	while (status == TLS_DONE && (len = layer_sendable(layer)) > 0 && layer_wants_bytes(layer))
		status = write_record(c, RTE_MIN(len, LAYER_RECORD_MAX));
	bool ends = status == TLS_DONE && layer_is_drained(layer);
	if (ends)
		tls_session_shut_down(&c->session);
	tls_spares_use(NULL);
	if (ends)
		layer_end(layer, TCP_EVENT_CLOSED);
	else if (status == TLS_NEEDS_ROOM || status == TLS_BROKEN)
		follow_status(c, status);
	else if (status != TLS_DONE) /* the peer has left a handshake message incomplete */
		fail(c, TLS_FAILED_PROTOCOL);
}

/* ---- the queue for the worker ---- */

static void
enqueue(struct tls_conn *c)
{
	struct tls *tls = tls_of(c);
	ASSERT(c->place == TLS_WITH_LCORE);
	c->place = TLS_IN_QUEUE;
	counter_add(&tls->counters.queued, 1);
	if (tls_session_is_open(&c->session)) /* handshakes that have begun go before new ones */
		TAILQ_INSERT_HEAD(&tls->queue, c, link);
	else
		TAILQ_INSERT_TAIL(&tls->queue, c, link);
	layer_provider_ring(&tls->provider);
}

static void
dequeue(struct tls_conn *c)
{
	struct tls *tls = tls_of(c);
	c->place = TLS_WITH_LCORE;
	counter_add(&tls->counters.dequeued, 1);
	TAILQ_REMOVE(&tls->queue, c, link);
}

static void
submit(struct tls_conn *c)
{
	c->place = TLS_WITH_WORKER;
	worker_submit(&tls_of(c)->worker, c);
}

static void
submit_step(struct tls_conn *c)
{
	struct allocator *a = tls_of(c)->of.allocator;
	c->step = a->alloc(a, sizeof(*c->step));
	if (c->step == NULL) {
		fail(c, TLS_FAILED_NO_MEMORY);
		return;
	}
	uint32_t len = conn_read(c->layer.lower, c->step->input, sizeof(c->step->input), false);
	c->session.input = (struct span){c->step->input, len};
	submit(c);
}

/* ---- the end ---- */

static void
conn_free(struct tls_conn *c)
{
	struct allocator *a = tls_of(c)->of.allocator;
	a->release(a, c, sizeof(*c) + strlen(c->host) + 1);
}

/* The layer has finished, and the session is not with the worker. */
static void
retire(struct tls_conn *c)
{
	struct tls *tls = tls_of(c);
	if (c->state == TLS_HANDSHAKE && c->session.failure == TLS_NO_FAILURE)
		c->session.failure = c->layer.timed_out ? TLS_FAILED_TIMEOUT : TLS_FAILED_CLOSED;
	counter_add(&tls->counters.failed[c->session.failure], 1);
	counter_add(&tls->counters.closed, c->state == TLS_OPEN);
	records_free(&c->records, tls->of.allocator);
	if (tls_session_is_open(&c->session))
		enqueue(c);
	else
		conn_free(c);
}

static void
on_finish(struct layer *layer)
{
	struct tls_conn *c = conn_of(layer);
	c->finished = true;
	if (c->place == TLS_IN_QUEUE)
		dequeue(c);
	if (c->place == TLS_WITH_LCORE)
		retire(c);
}

/* ---- the handshake ---- */

static void
suspend_deadline(struct tls_conn *c)
{
	c->left_us = layer_time_left(&c->layer);
	layer_set_deadline(&c->layer, UINT64_MAX);
}

/* No deadline shortens the queue, so a peer that has given up must not keep its place in it. */
static bool
is_abandoned(const struct tls_conn *c)
{
	return c->place == TLS_IN_QUEUE && c->session.ssl == NULL && c->ending != 0 &&
	       !worker_has_room(&tls_of(c)->worker);
}

/* Decides what follows a step, or new events of the lower connection. */
static void
continue_handshake(struct tls_conn *c)
{
	struct layer *layer = &c->layer;
	if (is_abandoned(c))
		layer_end(layer, TCP_EVENT_RESET);
	if (c->place != TLS_WITH_LCORE)
		return;
	if (c->role == TLS_ACCEPTS_NODE && c->session.ssl == NULL &&
	    stack_read_notice(tls_of(c)->of.stack, layer->lower)) {
		layer_end(layer, TCP_EVENT_CLOSED);
		return;
	}
	/* A client's last message, its commands and its FIN may arrive together. */
	if (conn_unread(layer->lower) > 0 && (c->session.ssl != NULL || !(c->ending & CONN_END))) {
		suspend_deadline(c);
		enqueue(c);
	} else if (c->ending != 0) {
		layer_end(layer, TCP_EVENT_RESET);
	}
}

static void
open_records(struct tls_conn *c)
{
	struct tls *tls = tls_of(c);
	c->state = TLS_OPEN;
	c->session.write = write_to_lower;
	counter_add(&tls->counters.opened, 1);
	counter_add(&tls->counters.resumed, c->session.resumed);
	if (tls_session_has_own_records(&c->session))
		counter_add(&tls->counters.taken_over[c->session.own.library], 1);
	layer_set_deadline(&c->layer, UINT64_MAX);
	layer_raise(&c->layer, c->role == TLS_CONNECTS ? CONN_CONNECTED : CONN_ACCEPTED);
	layer_remind(&c->layer);
	read_records(c, c->session.input);
	read_lower(c);
}

static void
follow_step(struct tls_conn *c)
{
	const struct tls_step *step = c->step;
	if (!layer_write(&c->layer, (struct span){step->output, step->output_len})) {
		fail(c, TLS_FAILED_NO_MEMORY);
		return;
	}
	switch (step->status) {
	case TLS_DONE:
		open_records(c);
		break;
	case TLS_NEEDS_INPUT:
		layer_set_deadline(&c->layer, c->left_us);
		continue_handshake(c);
		break;
	case TLS_NEEDS_ROOM: /* a long chain of certificates */
		submit(c);
		break;
	case TLS_PEER_DONE:
	case TLS_BROKEN:
		layer_end(&c->layer, TCP_EVENT_RESET);
		break;
	}
}

static void
take_back(struct tls_conn *c)
{
	struct allocator *a = tls_of(c)->of.allocator;
	c->place = TLS_WITH_LCORE;
	if (c->step == NULL) {
		conn_free(c);
		return;
	}
	if (!c->layer.ended)
		follow_step(c);
	if (c->place == TLS_WITH_WORKER)
		return;
	c->session.input.len = 0;
	a->release(a, c->step, sizeof(*c->step));
	c->step = NULL;
	if (c->finished)
		retire(c);
}

/* ---- the layer ---- */

static void
on_poll(struct layer_provider *provider)
{
	struct tls *tls = (struct tls *)provider;
	struct tls_conn *c;
	while ((c = worker_collect(&tls->worker)) != NULL)
		take_back(c);
	while ((c = TAILQ_FIRST(&tls->queue)) != NULL && worker_has_room(&tls->worker)) {
		dequeue(c);
		if (c->finished)
			submit(c);
		else if (!c->layer.ended)
			submit_step(c);
	}
}

static void
on_prefetch(const struct layer *layer, bool sends)
{
	const struct tls_conn *c = (const struct tls_conn *)layer;
	if (c->state != TLS_OPEN || !tls_session_has_own_records(&c->session))
		return;
	cipher_key_prefetch(sends ? c->session.own.records.write : c->session.own.records.read);
}

static void
on_receive(struct layer *layer, uint8_t events)
{
	struct tls_conn *c = conn_of(layer);
	c->ending |= events & (CONN_PEER_DONE | CONN_END);
	if (c->state == TLS_OPEN) {
		read_lower(c);
	} else if (c->state == TLS_HANDSHAKE) {
		continue_handshake(c);
	} else if (events & CONN_END) {
		layer_end(layer, conn_head(layer->lower)->end);
	} else if (events & CONN_CONNECTED) {
		c->state = TLS_HANDSHAKE;
		enqueue(c);
	}
}

static void
on_send(struct layer *layer)
{
	struct tls_conn *c = conn_of(layer);
	if (c->state == TLS_OPEN)
		write_records(c);
	else if (layer->closing)
		layer_abort(layer);
}

static bool
on_peer_name(struct layer *layer, enum peer_name kind, unsigned *cursor, struct span *name)
{
	const struct tls_conn *c = conn_of(layer);
	if (c->state != TLS_OPEN)
		return false;
	if (kind == PEER_URI)
		return tls_session_next_uri(&c->session, cursor, name);
	return (*cursor)++ == 0 && tls_session_common_name(&c->session, name);
}

static struct layer *
on_secure(struct layer_provider *provider, struct conn *lower, const struct span *host)
{
	struct tls *tls = (struct tls *)provider;
	struct allocator *a = tls->of.allocator;
	size_t host_len = host != NULL ? strnlen((const char *)host->at, host->len) : 0;
	struct tls_conn *c = a->alloc(a, sizeof(*c) + host_len + 1);
	if (c == NULL) {
		counter_add(&tls->counters.failed[TLS_FAILED_NO_MEMORY], 1);
		return NULL;
	}
	enum tls_role accepts = conn_head(lower)->local_port == tls->of.client_port
					? TLS_ACCEPTS_CLIENT
					: tls->of.accepts;
	*c = (struct tls_conn){.layer.provider = provider,
			       .state = host != NULL ? TLS_CONNECTING : TLS_HANDSHAKE,
			       .role = host != NULL ? TLS_CONNECTS : accepts,
			       .left_us = UINT64_MAX,
			       .peer = conn_head(lower)->remote_address,
			       .peer_port = conn_head(lower)->remote_port};
	if (host_len > 0)
		memcpy(c->host, host->at, host_len);
	c->host[host_len] = '\0';
	if (!layer_open(&c->layer, provider, lower)) {
		c->session.failure = TLS_FAILED_NO_MEMORY;
		retire(c);
		return NULL;
	}
	c->layer.is_patient = c->role != TLS_ACCEPTS_NODE;
	if (host == NULL)
		layer_set_deadline(&c->layer, TLS_HANDSHAKE_US);
	return &c->layer;
}

/* ---- life ---- */

struct tls *
tls_create(const struct tls_options *options)
{
	struct tls *tls = rte_zmalloc("tls", sizeof(*tls), RTE_CACHE_LINE_SIZE);
	if (tls == NULL)
		return NULL;
	tls->of = *options;
	tls->provider = (struct layer_provider){.secure = on_secure,
						.prefetch = on_prefetch,
						.receive = on_receive,
						.send = on_send,
						.finish = on_finish,
						.poll = on_poll,
						.peer_name = on_peer_name,
						.allocator = options->allocator};
	tls->worker = (struct worker){.run = tls_job_run,
				      .notify = tls_job_notify,
				      .tick = tls_job_tick,
				      .owner = tls,
				      .jobs_max = TLS_JOBS_MAX};
	TAILQ_INIT(&tls->queue);
	layer_provider_add(&tls->provider, options->stack, LAYER_TLS);
	return tls;
}

int
tls_start(struct tls *tls)
{
	if (tls->worker.started)
		return 0;
	return tls_spares_fill(&tls->spares) ? worker_start(&tls->worker, "pollis-tls") : -ENOMEM;
}

void
tls_destroy(struct tls *tls)
{
	struct tls_conn *c;
	if (tls == NULL)
		return;
	worker_stop(&tls->worker);
	layer_provider_remove(&tls->provider);
	while ((c = worker_collect(&tls->worker)) != NULL)
		take_back(c);
	while ((c = TAILQ_FIRST(&tls->queue)) != NULL) {
		dequeue(c);
		tls_session_close(&c->session);
		conn_free(c);
	}
	tls_spares_free(&tls->spares);
	rte_free(tls);
}

/* Returns the difference of two counters of which the second follows the first. */
static uint64_t
still_open(const _Atomic uint64_t *begun, const _Atomic uint64_t *ended)
{
	uint64_t earlier = counter_read(ended), later = counter_read(begun);
	return later > earlier ? later - earlier : 0;
}

void
tls_add_figures(const struct tls *tls, struct tls_figures *sum)
{
	sum->connections += still_open(&tls->counters.opened, &tls->counters.closed);
	sum->waiting += still_open(&tls->counters.queued, &tls->counters.dequeued);
	sum->handshakes += counter_read(&tls->counters.opened);
	sum->resumed += counter_read(&tls->counters.resumed);
	sum->heap_allocations += counter_read(&tls->spares.misses);
	for (unsigned i = 0; i < CIPHER_LIBRARY_COUNT; i++)
		sum->taken_over[i] += counter_read(&tls->counters.taken_over[i]);
	for (unsigned i = 0; i < TLS_FAILURE_COUNT; i++)
		sum->failed[i] += counter_read(&tls->counters.failed[i]);
}

uint64_t
tls_stalled_us(struct tls *tls, uint64_t now_us)
{
	return worker_stalled_us(&tls->worker, now_us);
}
