/* app/node/requests/migrate.c - every job takes a step each turn; events of connections only set
 * flags. There are few jobs, and a step that finds nothing to do costs some loads.
 *
 * Errors are told apart as in Redis: a target that refuses the connection counts as one that could
 * not be written to, one that does not answer the SYN as one that could not be connected.
 */
#include "app/node/requests/migrate.h"

#include "app/db/exec/locks.h"
#include "app/node/requests/fence.h"
#include "app/node/requests/pause.h"
#include "app/node/requests/queues.h"
#include "proto/base/number.h"

#define POLL_US 10000 /* how often to look for the end of a pause, or for a free link */

struct migrate_link {
	struct link base; /* first: on_event() */
	TAILQ_ENTRY(migrate_link) next;
	struct address address;
	uint16_t port;
	int64_t db;
	bool has_login;          /* AUTH was sent on it */
	struct migrate_job *job; /* NULL: idle */
	uint64_t idle_until_us;
};

struct migrate_job {
	TAILQ_ENTRY(migrate_job) next;
	struct waiter *waiter; /* NULL inside a transaction or script */
	enum transfer_end end; /* TRANSFER_END_COUNT until a job without a waiter has ended */
	struct transfer *transfer;
	struct migrate_link *link; /* NULL: none yet */
	struct link_peer target;
	bool silent;        /* CLIENT REPLY OFF */
	bool retried;       /* a connection that breaks before any answer is tried once more */
	bool may_send;      /* the values are as safe as a reply to a read must be */
	uint64_t fence;     /* 0: it has none yet */
	uint64_t moved_us;  /* when it last made progress */
	uint32_t in_flight; /* the unacknowledged bytes at that time */
};

void
migrate_init(struct migrate *m)
{
	TAILQ_INIT(&m->jobs);
	TAILQ_INIT(&m->links);
}

/* ---- links ---- */

static void
close_link(struct serve *serve, struct migrate_link *link, uint64_t now_us)
{
	struct migrate *m = &serve->migration;
	struct allocator *a = serve->of.allocator;
	TAILQ_REMOVE(&m->links, link, next);
	m->link_count--;
	if (link->job != NULL)
		link->job->link = NULL;
	link_close(&link->base, serve->of.server, link->job != NULL, now_us);
	a->release(a, link, sizeof(*link));
}

static void
on_event(struct link *base, uint8_t, uint64_t now_us)
{
	struct migrate_link *link = (struct migrate_link *)base;
	if (link->job == NULL && (base->peer_done || conn_unread(base->conn) > 0))
		close_link(base->owner, link, now_us);
}

static bool
logs_in(const struct migrate_job *job)
{
	return transfer_order(job->transfer)->password.at != NULL;
}

/* See rule "No borrowed login". */
static struct migrate_link *
find_idle(const struct migrate *m, const struct migrate_job *job)
{
	struct migrate_link *link;
	TAILQ_FOREACH (link, &m->links, next)
		if (link->job == NULL && address_equal(link->address, job->target.address) &&
		    link->port == job->target.port && (!link->has_login || logs_in(job)))
			return link;
	return NULL;
}

/* Closes an idle link if the limit is reached (rule "Connection limit"). Returns false if all links
 * are busy. */
static bool
make_room(struct serve *serve, uint64_t now_us)
{
	struct migrate *m = &serve->migration;
	struct migrate_link *link;
	if (m->link_count < MIGRATE_LINKS_MAX)
		return true;
	TAILQ_FOREACH (link, &m->links, next)
		if (link->job == NULL)
			break;
	if (link == NULL)
		return false;
	close_link(serve, link, now_us);
	return true;
}

static struct migrate_link *
open_link(struct serve *serve, struct migrate_job *job, uint64_t now_us)
{
	struct migrate *m = &serve->migration;
	struct allocator *a = serve->of.allocator;
	struct migrate_link *link = make_room(serve, now_us) ? a->alloc(a, sizeof(*link)) : NULL;
	if (link == NULL)
		return NULL;
	*link = (struct migrate_link){.base.on_event = on_event,
				      .base.owner = serve,
				      .address = job->target.address,
				      .port = job->target.port,
				      .db = TRANSFER_DB_UNKNOWN};
	job->target.tls = server_config(serve->of.server)->tls_cluster;
	if (link_connect(&link->base, serve->of.server, serve->of.stack, &job->target, now_us) !=
	    LINK_OK) {
		a->release(a, link, sizeof(*link));
		return NULL;
	}
	TAILQ_INSERT_TAIL(&m->links, link, next);
	m->link_count++;
	return link;
}

static void
give_link(struct serve *serve, struct migrate_job *job, uint64_t now_us)
{
	struct migrate_link *link = find_idle(&serve->migration, job);
	if (link == NULL)
		link = open_link(serve, job, now_us);
	if (link == NULL)
		return;
	link->job = job;
	link->has_login = logs_in(job);
	job->link = link;
	job->moved_us = now_us;
	job->in_flight = 0;
	transfer_begin(job->transfer, link->db);
}

/* ---- starting and finishing a job ---- */

/* Its port is 0 if the command's is not valid. */
static struct link_peer
target_of(const struct transfer *t)
{
	const struct transfer_order *order = transfer_order(t);
	int64_t port;
	bool good = number_parse(order->port.at, order->port.len, &port) && port > 0 &&
		    port <= UINT16_MAX;
	return (struct link_peer){.host = order->host, .port = good ? (uint16_t)port : 0};
}

bool
migrate_begin(void *migration, const struct call *call, struct transfer *t)
{
	struct serve *serve = migration;
	struct migrate *m = &serve->migration;
	struct allocator *a = serve->of.allocator;
	struct migrate_job *job = m->taking != NULL ? a->alloc(a, sizeof(*job)) : NULL;
	if (job == NULL)
		return false;
	*job = (struct migrate_job){
		.waiter = m->taking,
		.transfer = t,
		.target = target_of(t),
		.silent = (call->session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) != 0,
		.moved_us = server_now_us(serve->of.server),
	};
	m->taking = NULL;
	serve_set_blocked(serve, job->waiter, true);
	TAILQ_INSERT_TAIL(&m->jobs, job, next);
	return true;
}

void
migrate_take(struct serve *serve, struct waiter *waiter)
{
	struct migrate *m = &serve->migration;
	m->taking = waiter;
	serve_run_waiter(serve, waiter);
	if (m->taking == NULL)
		return; /* a job has it */
	m->taking = NULL;
	serve_answer(serve, waiter);
}

static void
finish(struct serve *serve, struct migrate_job *job, enum transfer_end end, uint64_t now_us)
{
	struct migrate *m = &serve->migration;
	struct allocator *a = serve->of.allocator;
	struct migrate_link *link = job->link;
	struct waiter *waiter = job->waiter;
	bool whole = end == TRANSFER_MOVED || end == TRANSFER_TARGET_REFUSED;
	if (link != NULL && (!whole || link->base.peer_done)) {
		close_link(serve, link, now_us);
	} else if (link != NULL) {
		link->job = NULL;
		link->db = end == TRANSFER_MOVED ? transfer_order(job->transfer)->db
						 : TRANSFER_DB_UNKNOWN;
		link->idle_until_us = now_us + MIGRATE_LINK_IDLE_US;
		TAILQ_REMOVE(&m->links, link, next);
		TAILQ_INSERT_TAIL(&m->links, link, next);
	}
	m->ended[end]++;
	job->end = end;
	if (waiter == NULL)
		return;
	transfer_finish(job->transfer, end, job->silent ? NULL : &waiter->writer);
	transfer_free(job->transfer);
	TAILQ_REMOVE(&m->jobs, job, next);
	a->release(a, job, sizeof(*job));
	waiter_close(waiter);
	serve_answer(serve, waiter);
}

/* ---- a step ---- */

/* Sends what there is room for, at most MIGRATE_TURN_MAX. Returns true if more can go at once. */
static bool
send_some(struct migrate_job *job)
{
	struct conn *conn = job->link->base.conn;
	size_t sent = 0;
	while (!transfer_is_sent(job->transfer) && sent < MIGRATE_TURN_MAX) {
		uint8_t *at, *end;
		if (conn_waiting(conn) >= MIGRATE_SEND_AHEAD ||
		    !conn_room(conn, RESP_ROOM_MAX, &at, &end))
			return false; /* acknowledgements will make room */
		size_t n = transfer_write(job->transfer, at, (size_t)(end - at));
		conn_commit(conn, at + n);
		if (n == 0)
			break; /* a slot is busy, or the remaining keys have gone */
		sent += n;
	}
	return !transfer_is_sent(job->transfer);
}

/* Reads the target's replies. Returns false if they are malformed. */
static bool
read_replies(struct migrate_job *job, uint64_t now_us)
{
	struct conn *conn = job->link->base.conn;
	struct span in;
	while ((in = conn_peek(conn)).len > 0) {
		job->moved_us = now_us;
		if (!transfer_read(job->transfer, in))
			return false;
		conn_consume(conn, (uint32_t)in.len);
	}
	return true;
}

/* Notes that the target has acknowledged bytes. */
static void
note_progress(struct migrate_job *job, uint64_t now_us)
{
	uint32_t queued = conn_queued(job->link->base.conn);
	if (queued != job->in_flight)
		job->moved_us = now_us;
	job->in_flight = queued;
}

static enum transfer_end
failure(const struct migrate_job *job)
{
	const struct migrate_link *link = job->link;
	if (link == NULL || !link->base.connected)
		return link != NULL && link->base.ended ? TRANSFER_NOT_WRITTEN
							: TRANSFER_NOT_CONNECTED;
	return transfer_is_sent(job->transfer) ? TRANSFER_NOT_ANSWERED : TRANSFER_NOT_WRITTEN;
}

static bool
is_overdue(const struct migrate_job *job, uint64_t now_us)
{
	return now_us >= job->moved_us + transfer_order(job->transfer)->timeout_ms * 1000;
}

/* Finishes a job whose keys are all answered, once they are deleted here. Returns true if there is
 * more to do at once. */
static bool
step_answered(struct serve *serve, struct migrate_job *job, bool settled, uint64_t now_us)
{
	if (!settled)
		return serve_pause_level(serve) == PAUSE_NONE;
	finish(serve, job, transfer_result(job->transfer), now_us);
	return false;
}

/* Retries (rule "One retry") or fails a job whose connection is broken or whose timeout has passed.
 * Returns true if there is more to do at once. */
static bool
give_up(struct serve *serve, struct migrate_job *job, bool settled, uint64_t now_us)
{
	struct migrate_link *link = job->link;
	if (link != NULL && link->base.connected && !job->retried &&
	    !transfer_has_answers(job->transfer) && !is_overdue(job, now_us)) {
		job->retried = true;
		close_link(serve, link, now_us);
		return true;
	}
	if (!settled)
		return serve_pause_level(serve) == PAUSE_NONE;
	finish(serve, job, failure(job), now_us);
	return false;
}

static bool
step_linked(struct serve *serve, struct migrate_job *job, uint64_t now_us)
{
	struct migrate_link *link = job->link;
	bool is_open = link->base.connected && !link->base.ended;
	bool more = is_open && !link->base.peer_done && send_some(job);
	bool was_sent = transfer_is_sent(job->transfer), sane = true;
	if (is_open) {
		sane = read_replies(job, now_us);
		note_progress(job, now_us);
	}
	/* No key is deleted while writes are paused. */
	bool paused = job->waiter != NULL && serve_pause_level(serve) != PAUSE_NONE;
	bool settled = transfer_settle(job->transfer, paused ? 0 : MIGRATE_DELETE_MAX);
	/* The answers may have released keys (transfer.h "Greeting first" and "Second format"). */
	more |= was_sent && !transfer_is_sent(job->transfer);
	if (sane && transfer_is_answered(job->transfer))
		return step_answered(serve, job, settled, now_us);
	if (link->base.peer_done || !sane || is_overdue(job, now_us))
		return give_up(serve, job, settled, now_us);
	return more || (!settled && !paused);
}

/* The keys do not change during the job, so one fence covers them. See rule "Only safe values". */
static bool
keys_are_safe(struct serve *serve, struct migrate_job *job, uint64_t now_us)
{
	if (job->may_send || !fence_is_needed(serve))
		return job->may_send = true;
	if (job->fence == 0)
		job->fence = fence_take(serve, now_us);
	return job->may_send = fence_is_safe(serve, job->fence);
}

/* Advances a job. Returns true if there is more to do at once. */
static bool
step(struct serve *serve, struct migrate_job *job, uint64_t now_us)
{
	if (node_role(server_group(serve->of.server)) != ROLE_PRIMARY) {
		finish(serve, job, TRANSFER_ROLE_CHANGED, now_us);
		return false;
	}
	enum link_status found = job->target.port != 0
					 ? link_resolve(serve->of.server, &job->target)
					 : LINK_NO_ADDRESS;
	if (found == LINK_RESOLVING && !is_overdue(job, now_us))
		return false;
	if (found != LINK_OK) {
		finish(serve, job,
		       job->target.port == 0 ? TRANSFER_NOT_WRITTEN : TRANSFER_NOT_CONNECTED,
		       now_us);
		return false;
	}
	if (job->link == NULL && keys_are_safe(serve, job, now_us))
		give_link(serve, job, now_us);
	if (job->link != NULL)
		return step_linked(serve, job, now_us);
	if (is_overdue(job, now_us))
		finish(serve, job, TRANSFER_NOT_CONNECTED, now_us);
	return false;
}

/* The link's events stay in the stack's list, and link_event() gets them again later. */
enum transfer_end
migrate_inside(struct serve *serve, struct transfer *t, uint64_t (*wait)(void *owner), void *owner)
{
	uint64_t now_us = wait(owner);
	struct migrate_job job = {.end = TRANSFER_END_COUNT,
				  .transfer = t,
				  .target = target_of(t),
				  .moved_us = now_us};
	if (fence_is_needed(serve))
		finish(serve, &job, TRANSFER_CANNOT_WAIT, now_us);
	for (; job.end == TRANSFER_END_COUNT; now_us = wait(owner)) {
		if (job.link != NULL)
			link_event(job.link->base.conn, conn_head(job.link->base.conn)->events,
				   now_us);
		step(serve, &job, now_us);
	}
	return job.end;
}

static void
close_idle(struct serve *serve, uint64_t now_us)
{
	struct migrate_link *link, *next;
	for (link = TAILQ_FIRST(&serve->migration.links); link != NULL; link = next) {
		next = TAILQ_NEXT(link, next);
		if (link->job == NULL && now_us >= link->idle_until_us)
			close_link(serve, link, now_us);
	}
}

bool
migrate_turn(struct serve *serve, uint64_t now_us)
{
	struct migrate_job *job, *next;
	bool more = false;
	for (job = TAILQ_FIRST(&serve->migration.jobs); job != NULL; job = next) {
		next = TAILQ_NEXT(job, next);
		more |= step(serve, job, now_us);
		server_unlock(serve->of.server);
	}
	close_idle(serve, now_us);
	return more;
}

uint64_t
migrate_next_at(const struct serve *serve)
{
	const struct migrate_job *job;
	const struct migrate_link *link;
	uint64_t at = UINT64_MAX;
	bool paused = serve_pause_level(serve) != PAUSE_NONE;
	TAILQ_FOREACH (job, &serve->migration.jobs, next) {
		uint64_t until_us =
			job->moved_us + transfer_order(job->transfer)->timeout_ms * 1000;
		uint64_t poll_at_us = server_now_us(serve->of.server) +
				      (job->may_send ? POLL_US : SERVE_FENCE_POLL_US);
		bool polls = paused || job->link == NULL;
		until_us = polls && poll_at_us < until_us ? poll_at_us : until_us;
		at = until_us < at ? until_us : at;
	}
	TAILQ_FOREACH (link, &serve->migration.links, next)
		if (link->job == NULL && link->idle_until_us < at)
			at = link->idle_until_us;
	return at;
}

void
migrate_stop(struct serve *serve, uint64_t now_us)
{
	struct migrate *m = &serve->migration;
	while (!TAILQ_EMPTY(&m->jobs)) {
		struct migrate_job *job = TAILQ_FIRST(&m->jobs);
		finish(serve, job, failure(job), now_us);
	}
	while (!TAILQ_EMPTY(&m->links))
		close_link(serve, TAILQ_FIRST(&m->links), now_us);
}
