/* app/net/tls/tls_internal.h - the state that tls.c (connections and records, on the lcore) shares
 * with jobs.c (what runs on the worker). */
#pragma once
#include <sys/queue.h>

#include "app/net/tcp/conn_layer.h"
#include "app/net/tls/memory.h"
#include "app/net/tls/records.h"
#include "app/net/tls/tls.h"
#include "app/sys/threads/worker.h"

#define TLS_STEP_SIZE 8192u

/* The bytes of one step of a handshake. They exist only while it is with the worker. */
struct tls_step {
	enum tls_status status;
	size_t output_len;
	uint8_t input[TLS_STEP_SIZE], output[TLS_STEP_SIZE];
};

enum tls_state : uint8_t {
	TLS_CONNECTING, /* TCP is not established yet */
	TLS_HANDSHAKE,
	TLS_OPEN,
};

enum tls_place : uint8_t { TLS_WITH_LCORE, TLS_IN_QUEUE, TLS_WITH_WORKER };

/* What each record needs comes first, since stack_input() prefetches the start. */
struct tls_conn {
	struct layer layer; /* first: conn_of() */
	enum tls_state state;
	enum tls_place place;
	enum tls_role role;
	uint8_t ending; /* CONN_PEER_DONE and CONN_END, once the lower connection has had them */
	bool peer_done; /* the user has been told */
	bool finished;  /* the layer is gone: the session remains to be closed */
	struct records records;
	/* While place is TLS_WITH_WORKER, only the worker may use session and step. */
	struct tls_session session;
	struct tls_step *step; /* NULL: the worker's job is to close the session */
	/* Of the handshake's time, while its deadline is suspended (tls.h
	 * "TLS handshake timeout"). */
	uint64_t left_us;
	TAILQ_ENTRY(tls_conn) link;
	/* The end of the second that key_updates counts (tls.h "KeyUpdate limit"). */
	uint64_t key_updates_until_us;
	uint32_t key_updates;
	/* The rest never changes. */
	struct address peer;
	uint16_t peer_port;
	char host[]; /* that we connect to; empty for an accepted connection */
};

struct tls {
	struct layer_provider provider; /* first: tls_of() */
	struct tls_options of;
	TAILQ_HEAD(, tls_conn) queue; /* for the worker */
	struct tls_spares spares;
	struct {
		_Atomic uint64_t opened, closed, queued, dequeued, resumed;
		_Atomic uint64_t taken_over[CIPHER_LIBRARY_COUNT];
		_Atomic uint64_t failed[TLS_FAILURE_COUNT];
	} counters;
	struct worker worker;
	struct { /* the worker's */
		uint64_t second;
		unsigned lines;
	} log;
	uint8_t plain[LAYER_RECORD_MAX + RECORD_OVERHEAD];
};

static inline struct tls *
tls_of(const struct tls_conn *c)
{
	return (struct tls *)c->layer.provider;
}

/* These are the functions of tls->worker; owner is the struct tls, and job a struct tls_conn. */
void tls_job_run(void *owner, void *job);
void tls_job_notify(void *owner);
void tls_job_tick(void *owner);
