/* app/net/tls/jobs.c - what runs on the worker thread: a step of a handshake, the end of a session,
 * or a check of the certificate files. */
#include <string.h>
#include <time.h>

#include "app/net/tls/tls_internal.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/monotonic.h"

#define LOG_LINES_PER_S 10 /* of one worker; INFO counts all failures */
#define REASON_MAX      256

static struct tls_conn *
conn_of(struct tls_session *session)
{
	return (struct tls_conn *)((char *)session - offsetof(struct tls_conn, session));
}

static size_t
write_to_step(struct tls_session *session, struct span bytes)
{
	struct tls_step *step = conn_of(session)->step;
	size_t room = sizeof(step->output) - step->output_len;
	size_t len = bytes.len < room ? bytes.len : room;
	memcpy(step->output + step->output_len, bytes.at, len);
	step->output_len += len;
	return len;
}

static void
run_step(struct tls *tls, struct tls_conn *c)
{
	struct tls_session *session = &c->session;
	session->write = write_to_step;
	c->step->output_len = 0;
	if (session->ssl != NULL || tls_session_open(session, tls->of.context, c->role, c->host))
		c->step->status = tls_session_handshake(session);
	else
		c->step->status = TLS_BROKEN;
}

static bool
may_log(struct tls *tls)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	if (tls->log.second != (uint64_t)now.tv_sec)
		tls->log.lines = 0;
	tls->log.second = (uint64_t)now.tv_sec;
	return ++tls->log.lines <= LOG_LINES_PER_S;
}

/* The lines about accepted connections begin as those of Redis do. */
static const char *
subject_of(const struct tls_conn *c)
{
	if (c->state == TLS_OPEN)
		return "Error on a TLS connection";
	if (c->role == TLS_CONNECTS)
		return "Error connecting with TLS";
	return c->role == TLS_ACCEPTS_NODE ? "Error accepting cluster node connection"
					   : "Error accepting a client connection";
}

static void
log_failure(struct tls *tls, const struct tls_conn *c)
{
	char reason[REASON_MAX], peer[ADDRESS_ENDPOINT_MAX];
	if (c->session.failure == TLS_NO_FAILURE || !may_log(tls))
		return;
	tls_session_explain(&c->session, reason, sizeof(reason));
	address_endpoint_text(c->peer, c->peer_port, peer);
	if (c->session.failure == TLS_FAILED_CLOSED && c->role != TLS_CONNECTS) /* health checks */
		log_verbose("%s: %s (addr=%s)", subject_of(c), reason, peer);
	else
		log_warning("%s: %s (addr=%s)", subject_of(c), reason, peer);
}

void
tls_job_run(void *owner, void *job)
{
	struct tls_conn *c = job;
	if (c->step != NULL) {
		run_step(owner, c);
		return;
	}
	log_failure(owner, c);
	tls_session_close(&c->session);
}

/* The lines have the words of Valkey, since monitoring looks for them. */
void
tls_job_tick(void *owner)
{
	const struct tls *tls = owner;
	char error[TLS_ERROR_MAX];
	uint64_t now_us = monotonic_us();
	switch (tls_context_reload(tls->of.context, now_us, error)) {
	case TLS_RELOAD_NOT_DUE:
	case TLS_RELOAD_POSTPONED:
		break;
	case TLS_RELOAD_UNCHANGED:
		log_debug("TLS reload skipped: materials unchanged");
		break;
	case TLS_RELOAD_FAILED:
		log_warning(
			"Background TLS reload failed, so the earlier certificates stay in use. %s",
			error);
		break;
	case TLS_RELOAD_DONE:
		log_notice("TLS materials reloaded successfully");
		break;
	}
}

void
tls_job_notify(void *owner)
{
	struct tls *tls = owner;
	layer_provider_ring(&tls->provider);
	if (tls->of.idle != NULL)
		idle_wake(tls->of.idle);
}
