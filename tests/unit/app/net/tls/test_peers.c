/* tests/unit/app/net/tls/test_peers.c - the node's own records against OpenSSL and GnuTLS.
 *
 * A peer accepts a record only with the next nonce. So a stream that arrives whole has used each
 * nonce once, provided that retransmissions repeat the same bytes.
 */
#include "app/net/tls/tls_internal.h"
#include "proto/base/bytes.h"
#include "proto/inet/headers.h"
#include "tests/unit/app/net/tls/peer.h"

#define PLAIN_PORT 6379
#define STREAM_MAX (256u * 1024)
#define VARIANTS   16

struct link {
	struct pair p;
	struct peer peer;
	struct host *node;
	struct conn *conn; /* the node's */
	struct tls_session *session;
	uint32_t to_node, at_node, to_peer, at_peer; /* positions in stream[] */
};

static uint8_t stream[STREAM_MAX];

/* If the node is the server, it sends the tickets. */
static void
link_open(struct link *l, const struct peer_options *o, enum tls_records mode)
{
	struct pair *p = &l->p;
	struct conn *plain;
	*l = (struct link){.node = o->is_server ? &p->client : &p->server};
	pair_open(p, "", 1);
	own_records_configure(p->context.client, mode);
	own_records_configure(p->context.server, mode);
	SSL_CTX_set_num_tickets(p->context.server, o->tickets);
	if (o->is_server) {
		ck_assert(stack_listen(p->server.stack, PLAIN_PORT, NULL));
		conn_secure(stack_connect(p->client.stack, p->server.address, PLAIN_PORT, NULL,
					  p->now_us),
			    SPAN(""));
		PAIR_AWAIT(p, p->server.opened == 1);
		plain = p->server.last;
	} else {
		plain = connect_plain(p);
	}
	peer_open(&l->peer, o, p->context.server, plain);
	PAIR_AWAIT(p, peer_handshake(&l->peer));
	PAIR_AWAIT(p, l->node->opened == 1);
	l->conn = l->node->last;
	l->session = &((struct tls_conn *)LIST_FIRST(&l->node->tls->provider.layers))->session;
}

/* The bits of variant choose the peer's library, its role, the cipher and the node's library. */
static void
link_open_variant(struct link *l, unsigned variant)
{
	const struct peer_options o = {.is_gnutls = variant & 1,
				       .is_server = variant & 2,
				       .suite = variant & 4 ? PEER_AES_256 : PEER_AES_128,
				       .tickets = variant & 2 ? 2 : variant % 5};
	link_open(l, &o, variant & 8 ? TLS_RECORDS_EVP : TLS_RECORDS_AUTO);
	enum cipher_library library = variant & 8 ? CIPHER_EVP : cipher_best_library();
	ck_assert_uint_eq(figures_of(l->node).taken_over[library], 1);
	ck_assert_ptr_null(l->session->ssl);
	ck_assert_uint_eq(l->session->own.records.write->sequence, o.is_server ? 0 : o.tickets);
}

static void
link_close(struct link *l)
{
	peer_free(&l->peer);
	pair_close(&l->p);
}

/* Runs one turn, and checks what arrives. Returns the alert that the peer has got, or 0. */
static int
turn(struct link *l)
{
	uint8_t bytes[RECORD_CONTENT_MAX];
	struct span input;
	int len;
	peer_pump(&l->peer);
	pair_run(&l->p, 10000, 1);
	for (; (input = conn_peek(l->conn)).len > 0; l->at_node += (uint32_t)input.len) {
		ck_assert(l->at_node + input.len <= l->to_node &&
			  memcmp(input.at, stream + l->at_node, input.len) == 0);
		conn_consume(l->conn, (uint32_t)input.len);
	}
	for (; (len = peer_read(&l->peer, bytes, sizeof(bytes))) > 0; l->at_peer += (uint32_t)len)
		ck_assert(memcmp(bytes, stream + l->at_peer, (size_t)len) == 0);
	return len;
}

static void
settle(struct link *l)
{
	for (unsigned i = 0; l->at_node < l->to_node || l->at_peer < l->to_peer; i++)
		ck_assert(turn(l) == 0 && i < 10000);
}

static int
await_alert(struct link *l)
{
	int alert = 0;
	for (unsigned i = 0; alert == 0 && i < 100; i++)
		alert = turn(l);
	return alert;
}

static void
peer_sends(struct link *l, uint32_t len, size_t padded)
{
	peer_write(&l->peer, stream + l->to_node, len, padded);
	l->to_node += len;
}

static void
node_sends(struct link *l, uint32_t len)
{
	queue_bytes(l->conn, stream + l->to_peer, len);
	l->to_peer += len;
}

static void
exchange(struct link *l, uint32_t len)
{
	peer_sends(l, len, 0);
	settle(l);
	node_sends(l, len);
	settle(l);
}

START_TEST(records_of_all_sizes_and_with_padding_arrive)
{
	for (unsigned variant = 0; variant < VARIANTS; variant++) {
		struct link l;
		link_open_variant(&l, variant);
		for (uint32_t len = 1; len < RECORD_CONTENT_MAX; len += 1 + len / 4)
			exchange(&l, len);
		for (uint32_t len = 1420; len < 1445; len++) /* around a full segment */
			exchange(&l, len);
		exchange(&l, RECORD_CONTENT_MAX);
		for (unsigned i = 0; i < 100; i++) /* many records in a segment */
			peer_sends(&l, 1, 0);
		peer_sends(&l, 1, RECORD_CONTENT_MAX);
		peer_sends(&l, 300, 512);
		node_sends(&l, 3 * RECORD_CONTENT_MAX + 1);
		settle(&l);
		if (l.peer.ssl == NULL) /* OpenSSL sends no empty record */
			peer_sends(&l, 0, 100);
		if (variant & 2)
			peer_send_ticket(&l.peer);
		exchange(&l, 10);
		link_close(&l);
	}
}
END_TEST

/* GnuTLS refuses more than 8 key updates in a second. */
START_TEST(keys_are_updated_on_request_and_at_their_limit)
{
	for (unsigned variant = 0; variant < VARIANTS; variant++) {
		struct link l;
		link_open_variant(&l, variant);
		struct record_layer *records = &l.session->own.records;
		exchange(&l, 10);
		uint64_t before = records->write->sequence;
		peer_update_key(&l.peer, false);
		exchange(&l, 10);
		ck_assert_uint_eq(records->read->sequence, 1);
		ck_assert_uint_eq(records->write->sequence, before + 1);
		for (unsigned i = 0; i < 20; i++)
			peer_update_key(&l.peer, true);
		exchange(&l, 10);
		ck_assert_uint_eq(records->write->sequence, 1);

		ck_assert_uint_eq(records->records_max, RECORD_KEY_RECORDS_MAX);
		records->records_max = 4; /* three with data, and a KeyUpdate */
		for (unsigned i = 1; i < 8; i++) {
			exchange(&l, 10);
			ck_assert_uint_eq(records->write->sequence, i % 3 + 1);
		}
		node_sends(&l, 6 * RECORD_CONTENT_MAX);
		settle(&l);
		ck_assert_uint_eq(records->write->sequence, 2);
		link_close(&l);
	}
}
END_TEST

START_TEST(a_peer_that_updates_its_key_too_often_is_reset)
{
	for (unsigned variant = 0; variant < 4; variant++) {
		const struct peer_options o = {.is_server = variant & 1,
					       .suite = variant & 2 ? PEER_CHACHA : PEER_AES_128};
		struct link l;
		link_open(&l, &o, TLS_RECORDS_AUTO);
		for (unsigned second = 0; second < 2; second++) {
			pair_run(&l.p, 1000000, 10);
			for (unsigned i = 0; i < TLS_KEY_UPDATES_PER_S; i++)
				peer_update_key(&l.peer, false);
			exchange(&l, 10);
		}
		peer_update_key(&l.peer, false);
		if (variant & 1) /* otherwise it is alone in its mbuf */
			peer_write(&l.peer, stream, 10, 0);
		peer_pump(&l.peer);
		pair_run(&l.p, 10000, 4);
		ck_assert(l.node->events & CONN_END);
		ck_assert_uint_eq(conn_unread(l.conn), 0);
		ck_assert_int_eq(l.session->failure, TLS_FAILED_KEY_UPDATES);
		link_close(&l);
	}
}
END_TEST

START_TEST(close_notify_ends_one_direction)
{
	for (unsigned variant = 0; variant < VARIANTS; variant += 3) {
		struct link l;
		link_open_variant(&l, variant);
		peer_sends(&l, 10, 0);
		peer_shut_down(&l.peer);
		settle(&l);
		queue_bytes(l.peer.conn, SPAN("\x17\x03\x03\x00\x01x").at, 6); /* it is ignored */
		node_sends(&l, 10);
		settle(&l);
		ck_assert_uint_eq(l.node->events & (CONN_PEER_DONE | CONN_END), CONN_PEER_DONE);
		conn_close(l.conn, l.p.now_us);
		ck_assert_int_eq(await_alert(&l), PEER_CLOSED);
		ck_assert_int_eq(l.session->failure, TLS_NO_FAILURE);
		link_close(&l);
	}
}
END_TEST

START_TEST(a_bad_record_gets_its_alert_and_delivers_nothing)
{
	static const struct {
		uint8_t at, flips;
		int alert;
	} damages[] = {
		{7, 0x01, SSL_AD_BAD_RECORD_MAC},
		{0, 0x01, SSL_AD_UNEXPECTED_MESSAGE},
		{3, 0x80, SSL_AD_RECORD_OVERFLOW},
	};
	for (unsigned variant = 0; variant < VARIANTS; variant++) {
		uint8_t records[2 * (10 + RECORD_OVERHEAD)];
		struct link l;
		link_open_variant(&l, variant);
		exchange(&l, 10);
		peer_write(&l.peer, stream, 10, 0);
		peer_write(&l.peer, stream, 10, 0);
		ck_assert_int_eq(read(l.peer.own_fd, records, sizeof(records)), sizeof(records));
		records[damages[variant % 3].at] ^= damages[variant % 3].flips;
		queue_bytes(l.peer.conn, records, sizeof(records) / (variant & 4 ? 1 : 2));
		ck_assert_int_eq(await_alert(&l), -damages[variant % 3].alert);
		ck_assert(l.node->events & CONN_END);
		ck_assert_int_eq(l.session->failure, TLS_FAILED_PROTOCOL);
		link_close(&l);
	}
}
END_TEST

START_TEST(a_fatal_alert_ends_the_connection_without_an_answer)
{
	for (unsigned variant = 0; variant < 4; variant++) {
		char reason[200];
		struct link l;
		link_open_variant(&l, variant);
		exchange(&l, 10);
		peer_send_bad_record_mac(&l.peer);
		peer_pump(&l.peer);
		PAIR_AWAIT(&l.p, l.node->events & CONN_END);
		pair_run(&l.p, 10000, 4);
		ck_assert_uint_eq(conn_unread(l.peer.conn), 0);
		ck_assert_int_eq(l.session->failure, TLS_FAILED_ALERT);
		tls_session_explain(l.session, reason, sizeof(reason));
		ck_assert_ptr_nonnull(strstr(reason, "alert bad record mac"));
		link_close(&l);
	}
}
END_TEST

static struct wire {
	uint32_t first, frames, repeated;
	uint8_t bytes[2 * STREAM_MAX];
	bool seen[2 * STREAM_MAX];
} wire;

/* Compares each byte with its earlier transmissions, and loses every fifth segment. */
static bool
watch_and_lose(const struct rte_mbuf *frame)
{
	const uint8_t *ip = rte_pktmbuf_mtod(frame, const uint8_t *) + ETHER_SIZE;
	const uint8_t *tcp = ip + IP_SIZE, *payload = tcp + (tcp[12] >> 4) * 4;
	const uint8_t *end = ip + load_be16(ip + 2);
	if (load_be16(ip - 2) != 0x0800 || payload == end)
		return false;
	if (wire.frames++ == 0)
		wire.first = load_be32(tcp + 4);
	for (uint32_t at = load_be32(tcp + 4) - wire.first; payload < end; payload++, at++) {
		if (at >= sizeof(wire.bytes) || (wire.seen[at] && wire.bytes[at] != *payload))
			ck_abort_msg("byte %u has changed", at);
		wire.repeated += wire.seen[at];
		wire.seen[at] = true;
		wire.bytes[at] = *payload;
	}
	return wire.frames % 5 == 0;
}

START_TEST(retransmitted_and_held_bytes_are_encrypted_once)
{
	for (unsigned variant = 0; variant < VARIANTS; variant += 5) {
		struct link l;
		link_open_variant(&l, variant);
		const struct record_key *key = l.session->own.records.write;
		exchange(&l, 10);
		memset(&wire, 0, sizeof(wire));
		l.node->loses = watch_and_lose;
		for (uint32_t len = 1; len < RECORD_CONTENT_MAX; len += 1 + len / 2) {
			uint64_t before = key->sequence;
			exchange(&l, len);
			ck_assert_uint_eq(key->sequence, before + 1);
		}
		ck_assert_uint_gt(wire.repeated, 0);

		uint64_t before = key->sequence; /* the key changes while a reply is held */
		conn_cork(l.conn);
		node_sends(&l, 100);
		peer_update_key(&l.peer, true);
		for (unsigned i = 0; i < 10; i++)
			ck_assert_int_eq(turn(&l), 0);
		ck_assert_uint_eq(key->sequence, before);
		conn_uncork_to(l.conn, conn_position(l.conn));
		settle(&l);
		ck_assert_uint_eq(key->sequence, 1);
		link_close(&l);
	}
}
END_TEST

START_TEST(other_ciphers_and_short_fragments_stay_with_openssl)
{
	for (unsigned variant = 0; variant < 4; variant++) {
		const struct peer_options o = {.is_gnutls = variant & 1,
					       .suite = variant & 2 ? PEER_CHACHA : PEER_AES_128,
					       .short_fragments = !(variant & 2)};
		struct link l;
		link_open(&l, &o, TLS_RECORDS_AUTO);
		ck_assert_ptr_nonnull(l.session->ssl);
		ck_assert_ptr_null(l.session->own.records.write);
		exchange(&l, 100);
		node_sends(&l, 5000);
		settle(&l);
		link_close(&l);
	}
}
END_TEST

int
main(void)
{
	tls_memory_install();
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	for (uint32_t i = 0; i < STREAM_MAX; i++)
		stream[i] = (uint8_t)(i % 251); /* zeros occur, also at the end of a record */
	return RUN_CASES("tls_peers", records_of_all_sizes_and_with_padding_arrive,
			 keys_are_updated_on_request_and_at_their_limit,
			 a_peer_that_updates_its_key_too_often_is_reset,
			 close_notify_ends_one_direction,
			 a_bad_record_gets_its_alert_and_delivers_nothing,
			 a_fatal_alert_ends_the_connection_without_an_answer,
			 retransmitted_and_held_bytes_are_encrypted_once,
			 other_ciphers_and_short_fragments_stay_with_openssl);
}
