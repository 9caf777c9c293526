/* app/data/repl/failover.c - the command's arguments, and its steps. Errors and log lines are those
 * of Redis's failoverCommand() and updateFailoverStatus(). */
#include "app/data/repl/failover.h"

#include <string.h>
#include <strings.h>

#include "app/data/repl/repl_role.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/handler.h"

struct request {
	int64_t timeout_ms; /* 0: none */
	bool force;
	struct span host; /* at NULL: any replica */
	int64_t port;
};

const char *
failover_state_name(enum failover_state state)
{
	static const char *const names[] = {"no-failover", "waiting-for-sync",
					    "failover-in-progress"};
	return names[state];
}

/* The pause has no end of its own. Each failover has another value, so that ending the last one's
 * pause cannot end the next. */
static uint64_t
pause_until_us(const struct failover *f)
{
	return UINT64_MAX / 2 + f->number;
}

/* Writes go on in the next barrier, after a change of role that was asked for. */
static void
end(struct repl *repl)
{
	repl->failover.state = FAILOVER_NONE;
	repl_of(repl, 0)->resume_us = pause_until_us(&repl->failover);
}

static void
give_up(struct repl_lcore *l, const char *why)
{
	const struct failover *f = &l->node->failover;
	if (f->host[0] != '\0')
		notes_add(l->notes, NOTE_NOTICE, "FAILOVER to %s:%u aborted: %s", f->host, f->port,
			  why);
	else
		notes_add(l->notes, NOTE_NOTICE, "FAILOVER to any replica aborted: %s", why);
	if (f->state == FAILOVER_IN_PROGRESS)
		repl_set_primary(l, SPAN(""), 0);
	end(l->node);
}

/* ---- the target ---- */

static bool
is_named(const struct replica_entry *e, struct span host, int64_t port)
{
	char text[REPLICA_HOST_MAX];
	return atomic_load(&e->state) != REPLICA_FREE && atomic_load(&e->port) == port &&
	       strlen(replica_entry_host(e, text)) == host.len &&
	       strncasecmp(text, (const char *)host.at, host.len) == 0;
}

static void
set_target(struct failover *f, const struct replica_entry *e)
{
	replica_entry_host(e, f->host);
	f->port = atomic_load(&e->port);
}

/* Returns a replica that may be the target and has all of the stream, or NULL. */
static const struct replica_entry *
find_synced(const struct repl *repl)
{
	const struct failover *f = &repl->failover;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		if (atomic_load(&e->state) == REPLICA_ONLINE && atomic_load(&e->port) != 0 &&
		    atomic_load(&e->acked) == stream_end(&repl->stream) &&
		    (f->host[0] == '\0' || is_named(e, span_of(f->host), f->port)))
			return e;
	}
	return NULL;
}

/* ---- the command ---- */

/* Returns false if an error has been written. */
static bool
parse_request(const struct call *call, struct request *r, struct resp_writer *w)
{
	for (uint32_t i = 1; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (span_is(word, "timeout") && i + 1 < call->argc && r->timeout_ms == 0) {
			if (!take_integer(call->argv[++i], &r->timeout_ms, w))
				return false;
			if (r->timeout_ms > 0)
				continue;
			resp_error(w, "ERR FAILOVER timeout must be greater than 0");
			return false;
		}
		if (span_is(word, "to") && i + 2 < call->argc && r->host.at == NULL) {
			r->host = call->argv[++i];
			if (!take_integer(call->argv[++i], &r->port, w))
				return false;
		} else if (span_is(word, "force") && !r->force) {
			r->force = true;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* Returns the error, or NULL and the replica that the request names, if it names one. */
static const char *
refusal_of(const struct repl *repl, const struct request *r, const struct replica_entry **target)
{
	unsigned count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		count += atomic_load(&repl->replicas[i].state) != REPLICA_FREE;
		if (r->host.at != NULL && is_named(&repl->replicas[i], r->host, r->port))
			*target = &repl->replicas[i];
	}
	if (repl->failover.state != FAILOVER_NONE)
		return "ERR FAILOVER already in progress.";
	if (node_shows_replica(repl->group))
		return "ERR FAILOVER is not valid when server is a replica.";
	if (count == 0)
		return "ERR FAILOVER requires connected replicas.";
	if (r->force && (r->timeout_ms == 0 || r->host.at == NULL))
		return "ERR FAILOVER with force option requires both a timeout and target HOST and "
		       "IP.";
	if (r->host.at != NULL && (*target == NULL || r->port == 0))
		return "ERR FAILOVER target HOST and PORT is not a replica.";
	if (*target != NULL && atomic_load(&(*target)->state) != REPLICA_ONLINE)
		return "ERR FAILOVER target replica is not online.";
	return NULL;
}

static void
begin(struct repl_lcore *l, const struct request *r, const struct replica_entry *target)
{
	struct failover *f = &l->node->failover;
	bool ends = r->timeout_ms > 0 && (uint64_t)r->timeout_ms < TIMEOUT_MS_MAX;
	*f = (struct failover){
		.state = FAILOVER_WAITING,
		.number = f->number + 1,
		.until_us = ends ? server_now_us(l->server) + (uint64_t)r->timeout_ms * 1000
				 : UINT64_MAX,
		.force = r->force,
	};
	if (target != NULL) {
		set_target(f, target);
		notes_add(l->notes, NOTE_NOTICE, "FAILOVER requested to %s:%u.", f->host, f->port);
	} else {
		notes_add(l->notes, NOTE_NOTICE, "FAILOVER requested to any replica.");
	}
	atomic_store(&l->node->group->failover_until_us, pause_until_us(f));
	stops_settle_all(l->server);
}

void
failover_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct request request = {0};
	const struct replica_entry *target = NULL;
	bool aborts = call->argc == 2 && span_is(call->argv[1], "abort");
	const char *error = NULL;
	if (!aborts && !parse_request(call, &request, w))
		return;
	if (!aborts)
		error = refusal_of(l->node, &request, &target);
	else if (l->node->failover.state == FAILOVER_NONE)
		error = "ERR No failover in progress.";
	if (error != NULL) {
		resp_error(w, error);
		return;
	}
	if (aborts)
		give_up(l, "Failover manually aborted");
	else
		begin(l, &request, target);
	resp_simple(w, "OK");
}

/* ---- its steps ---- */

uint64_t
failover_next_at(const struct repl_lcore *l)
{
	const struct failover *f = &l->node->failover;
	return f->state == FAILOVER_WAITING ? f->until_us : UINT64_MAX;
}

bool
failover_wants_barrier(const struct repl_lcore *l)
{
	const struct failover *f = &l->node->failover;
	return f->state == FAILOVER_WAITING &&
	       (server_now_us(l->server) >= f->until_us || find_synced(l->node) != NULL);
}

void
failover_act(struct repl_lcore *l)
{
	struct failover *f = &l->node->failover;
	const struct replica_entry *synced = find_synced(l->node);
	if (synced == NULL && !f->force) {
		give_up(l, "Replica never caught up before timeout");
		return;
	}
	if (synced != NULL) {
		set_target(f, synced);
		notes_add(l->notes, NOTE_NOTICE, "Failover target %s:%u is synced, failing over.",
			  f->host, f->port);
	} else {
		notes_add(l->notes, NOTE_NOTICE,
			  "FAILOVER to %s:%u time out exceeded, failing over.", f->host, f->port);
	}
	f->state = FAILOVER_IN_PROGRESS;
	repl_set_primary(l, span_of(f->host), f->port);
}

void
failover_answered(struct repl_lcore *l, bool accepted)
{
	if (l->node->failover.state != FAILOVER_IN_PROGRESS)
		return;
	if (accepted)
		end(l->node);
	else
		give_up(l, "Failover target rejected psync request");
}
