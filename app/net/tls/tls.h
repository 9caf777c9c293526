/* app/net/tls/tls.h - TLS for the connections of one stack, as a layer (app/net/tcp/conn_layer.h).
 *
 *     TCP is established --> handshake --> CONN_ACCEPTED or CONN_CONNECTED --> records --> end
 *                            (worker)                                          (lcore)   (worker)
 *
 * - The lcore only encrypts and decrypts records. Its worker thread does the handshakes, frees
 *   OpenSSL's state, reloads changed certificates and writes the log.
 * - At most TLS_JOBS_MAX connections are with the worker. Others wait, and handshakes that have
 *   begun go before new ones. Established connections never wait for the worker.
 * - Rule "TLS handshake timeout". An accepted connection is reset once its handshake has waited
 *   TLS_HANDSHAKE_US for the peer. The time in the queue and with the worker does not count. A user
 *   who connects has a timeout of its own. A client, unlike a peer on the cluster bus, is reset
 *   only while places are short.
 * - OpenSSL refuses each attempt to renegotiate with an alert, which no output limit counts. So a
 *   peer that causes one while the send queue is full is reset.
 * - A byte is encrypted once, when it moves to the lower connection. Corked bytes wait before
 *   that, and TCP retransmits the ciphertext. A record that cannot be queued ends the connection.
 * - Rule "KeyUpdate limit". A KeyUpdate of 27 bytes costs the lcore as much as 100 short records,
 *   and uses libc's heap. So a peer that sends more than TLS_KEY_UPDATES_PER_S of them is reset.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/net/tls/context.h"
#include "app/net/tls/session.h"

#define TLS_JOBS_MAX          32u
#define TLS_KEY_UPDATES_PER_S 32u

struct allocator;
struct idle;
struct stack;
struct tls;

#define TLS_HANDSHAKE_US 10000000

struct tls_options {
	struct stack *stack;
	struct allocator *allocator; /* the lcore's */
	struct tls_context *context;
	enum tls_role accepts;
	uint16_t client_port; /* accepts clients in any case; 0: there is none */
	struct idle *idle;    /* the lcore's; NULL: it never sleeps */
};

struct tls_figures {
	uint64_t connections; /* established, now */
	uint64_t waiting;     /* for the worker, now */
	uint64_t handshakes, resumed;
	uint64_t taken_over[CIPHER_LIBRARY_COUNT]; /* handshakes that led to our own records */
	uint64_t failed[TLS_FAILURE_COUNT];
	uint64_t heap_allocations; /* for records: see memory.h */
};

/* Adds the layer to the stack. Returns NULL without memory. What options points to must outlive
 * it. */
[[nodiscard]] struct tls *tls_create(const struct tls_options *options);
/* Starts the worker, unless it runs already. This must happen before the first connection needs
 * TLS, on any thread. Returns 0 or negative errno. */
int tls_start(struct tls *tls);
/* Resets all TLS connections, as layer_provider_remove() does. tls may be NULL. */
void tls_destroy(struct tls *tls);
/* Adds this lcore's figures to sum. Any thread may call it. */
void tls_add_figures(const struct tls *tls, struct tls_figures *sum);
/* This is worker_stalled_us() for the worker. */
uint64_t tls_stalled_us(struct tls *tls, uint64_t now_us);
