/* tests/unit/app/net/tls/pair.h - two stacks with TLS on one wire, in virtual time. Their workers
 * are real threads. Both use one self-signed certificate, which is made at run time. */
#pragma once
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/stack.h"
#include "app/net/tls/tls.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define MBUFS     2047u
#define CONNS_MAX 256u
#define PORT      6380
#define BURST     32
#define NAPS_MAX  100000 /* of 200 us each, before a test gives up on the workers */

struct host {
	struct stack *stack;
	struct tls *tls;
	struct allocator allocator;
	struct address address;
	struct conn *last;                           /* the last that was accepted or connected */
	unsigned opened;                             /* how many were */
	uint8_t events;                              /* all that its connections have had */
	bool (*loses)(const struct rte_mbuf *frame); /* of those that it sends; it may be NULL */
};

struct pair {
	struct tls_context context;
	struct host client, server;
	uint64_t now_us;
};

static struct rte_mempool *pool;

/* Writes a key and its certificate to one file. A long name makes the handshake long. */
static void
write_identity(FILE *file, unsigned name_parts)
{
	static const unsigned char part[] = "a part of a name that makes the certificate longer";
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *certificate = X509_new();
	X509_NAME *name = X509_get_subject_name(certificate);
	for (unsigned i = 0; i < name_parts; i++)
		X509_NAME_add_entry_by_txt(name, "OU", MBSTRING_ASC, part, -1, -1, 0);
	X509_set_issuer_name(certificate, name);
	X509_gmtime_adj(X509_getm_notBefore(certificate), -3600);
	X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
	X509_set_pubkey(certificate, key);
	ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
	ck_assert(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL));
	ck_assert(PEM_write_X509(file, certificate));
	X509_free(certificate);
	EVP_PKEY_free(key);
}

static void
load_identity(struct tls_context *context, const char *protocol, unsigned name_parts)
{
	struct tls_values tls = {.server.cert_file = "/tmp/pollis-tls-XXXXXX",
				 .auth_clients = TLS_AUTH_YES,
				 .session_caching = true};
	char error[TLS_ERROR_MAX];
	FILE *file = fdopen(mkstemp(tls.server.cert_file), "w");
	ck_assert_ptr_nonnull(file);
	write_identity(file, name_parts);
	fclose(file);
	memcpy(tls.server.key_file, tls.server.cert_file, TLS_TEXT_MAX);
	memcpy(tls.ca_cert_file, tls.server.cert_file, TLS_TEXT_MAX);
	snprintf(tls.protocols, sizeof(tls.protocols), "%s", protocol);
	bool loaded = tls_context_load(context, &(struct tls_source){&tls, ".", false}, error);
	unlink(tls.server.cert_file);
	ck_assert_msg(loaded, "%s", error);
}

static void
host_open(struct host *host, struct tls_context *context, uint8_t number)
{
	struct networks networks = {0};
	struct stack_config config = {.mtu = 1500,
				      .pool = pool,
				      .control = pool,
				      .allocator = &host->allocator,
				      .conn_max = CONNS_MAX,
				      .time_wait_max = CONNS_MAX,
				      .secret = {1, number},
				      .socket_id = SOCKET_ID_ANY};
	host->address = address_from_ipv4(0x0a4d0000u + number);
	networks.of[ADDRESS_IPV4] = (struct network){.own = host->address, .prefix = 24};
	stack_config_addresses(&config, (uint8_t[]){2, 0, 0, 0, 0, number}, &networks);
	tcp_config_defaults(&config.tcp, config.mtu);
	allocator_init_libc(&host->allocator);
	host->stack = stack_create(number == 1 ? "client" : "server", &config);
	ck_assert_ptr_nonnull(host->stack);
	host->tls = tls_create(&(struct tls_options){
		.stack = host->stack, .allocator = &host->allocator, .context = context});
	ck_assert_ptr_nonnull(host->tls);
	ck_assert_int_eq(tls_start(host->tls), 0);
}

static void
host_close(struct host *host)
{
	tls_destroy(host->tls);
	stack_destroy(host->stack);
	ck_assert_uint_eq(host->allocator.used, 0);
}

static void
host_turn(struct host *host, struct host *other, uint64_t now_us)
{
	struct rte_mbuf *frames[BURST];
	struct conn *conn;
	uint16_t count;
	stack_tick(host->stack, now_us);
	while ((conn = stack_next_ready(host->stack)) != NULL) {
		uint8_t events = conn_head(conn)->events;
		conn_head(conn)->events = 0;
		host->events |= events;
		if (events & (CONN_ACCEPTED | CONN_CONNECTED)) {
			host->last = conn;
			host->opened++;
		}
	}
	do {
		count = stack_output(host->stack, frames, BURST, now_us);
		for (uint16_t i = 0; i < count; i++) {
			if (host->loses != NULL && host->loses(frames[i]))
				continue;
			struct rte_mbuf *copy = rte_pktmbuf_copy(frames[i], pool, 0, UINT32_MAX);
			if (copy != NULL)
				stack_input(other->stack, &copy, 1, now_us);
		}
		rte_pktmbuf_free_bulk(frames, count);
	} while (count == BURST);
	stack_check(host->stack);
}

/* Lets this much virtual time pass, in so many turns. */
static void
pair_run(struct pair *p, uint64_t us, unsigned turns)
{
	for (unsigned i = 0; i < turns; i++) {
		p->now_us += us / turns;
		host_turn(&p->client, &p->server, p->now_us);
		host_turn(&p->server, &p->client, p->now_us);
	}
}

/* Waits for the workers, while virtual time hardly moves. */
#define PAIR_AWAIT(p, condition)                                                                   \
	for (unsigned naps = 0; pair_run(p, 10, 2), !(condition); naps++) {                        \
		ck_assert_msg(naps < NAPS_MAX, "never: %s", #condition);                           \
		usleep(200);                                                                       \
	}

static void
pair_open(struct pair *p, const char *protocol, unsigned name_parts)
{
	*p = (struct pair){.now_us = 1000000};
	tls_context_init(&p->context);
	load_identity(&p->context, protocol, name_parts);
	host_open(&p->client, &p->context, 1);
	host_open(&p->server, &p->context, 2);
	ck_assert(stack_listen(p->server.stack, PORT, NULL));
	stack_secure(p->server.stack, PORT, true);
	pair_run(p, 10, 1);
}

static void
pair_close(struct pair *p)
{
	host_close(&p->client);
	host_close(&p->server);
	tls_context_free(&p->context);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}

static struct conn *
connect_plain(struct pair *p)
{
	struct conn *conn =
		stack_connect(p->client.stack, p->server.address, PORT, NULL, p->now_us);
	ck_assert_ptr_nonnull(conn);
	return conn;
}

/* Opens a pair with one connection, whose ends are client.last and server.last. */
static inline void
pair_connect(struct pair *p, const char *protocol, unsigned name_parts)
{
	pair_open(p, protocol, name_parts);
	ck_assert_ptr_nonnull(conn_secure(connect_plain(p), SPAN("server.example")));
	PAIR_AWAIT(p, p->client.opened == 1 && p->server.opened == 1);
	pair_run(p, 500000, 10);
}

static struct tls_figures
figures_of(const struct host *host)
{
	struct tls_figures sum = {0};
	tls_add_figures(host->tls, &sum);
	return sum;
}
