/* tests/pkt/host.c - plays scripts of frames against a whole stack, in virtual time. The language:
 * tests/pkt/README.md.
 *
 * Frames are written out byte by byte, and their checksums are computed here with DPDK's functions.
 * No expectation therefore depends on the stack's own encoders.
 *
 *     pkt_host MACROS SCRIPT...  exit status: 0 all passed, 1 some failed, 2 nothing was played
 */
#include <arpa/inet.h>
#include <stdarg.h>
#include <stdlib.h>

#include <rte_ip.h>

#include "app/net/tcp/stack_internal.h"
#include "tests/pkt/script.h"
#include "tests/unit/app/net/tcp/eal.h"

#define MBUFS     511
#define FRAME_MAX 8192
#define SENT_MAX  16
#define DEPTH_MAX 8
#define PORT      6379
#define START_US  1000000

struct frame {
	uint8_t bytes[FRAME_MAX];
	bool any[FRAME_MAX]; /* the script accepts any value here */
	size_t len;
	size_t upper; /* where the upper-layer header begins */
	uint8_t protocol;
	size_t len_at, ip_sum_at, sum_at, iss_at, port_at; /* of those fields; 0: absent */
};

struct player {
	const struct script *script;
	const struct line *line;
	struct rte_mempool *pool;
	struct stack *stack;
	struct conn *conn;
	uint64_t now_us;
	struct rte_mbuf *sent[SENT_MAX]; /* that no line has expected yet */
	uint16_t sent_count;
	struct frame frame, held, last; /* the current line's, that of "hold", the one before */
	uint32_t iss;
	uint16_t port;
	bool ended, failed;
};

__attribute__((format(printf, 2, 3))) static void
fail(struct player *p, const char *format, ...)
{
	if (p->failed)
		return;
	p->failed = true;
	printf("%s:%d: %s\n    ", p->line->file, p->line->number, p->line->text);
	va_list args;
	va_start(args, format);
	vprintf(format, args);
	va_end(args);
	printf("\n");
}

static void
fail_with_frame(struct player *p, const char *what, const struct rte_mbuf *m)
{
	char hex[2 * 140 + 1] = "";
	for (size_t i = 0; i < m->data_len && 2 * i + 2 < sizeof(hex); i++)
		snprintf(hex + 2 * i, 3, "%02x", rte_pktmbuf_mtod(m, const uint8_t *)[i]);
	fail(p, "%s, %u bytes: %s", what, m->pkt_len, hex);
}

/* Returns the rest of text if it begins with this word, and else NULL. */
static const char *
after(const char *text, const char *word)
{
	size_t len = strlen(word);
	if (strncmp(text, word, len) != 0 || (text[len] != ' ' && text[len] != '\0'))
		return NULL;
	return text + len + strspn(text + len, " ");
}

/* Finds the line "KIND NAME ...". Returns its index and sets *rest, or returns -1. */
static int
find(const struct script *script, const char *kind, const char *name, const char **rest)
{
	for (int i = 0; i < script->count; i++) {
		const char *text = after(script->lines[i].text, kind);
		if (text != NULL && (*rest = after(text, name)) != NULL)
			return i;
	}
	return -1;
}

/* ---- frames as text ---- */

/* bytes NULL: any value. Returns where they begin. */
static size_t
append(struct player *p, const void *bytes, size_t len)
{
	struct frame *f = &p->frame;
	size_t at = f->len;
	if (len > FRAME_MAX - at) {
		fail(p, "the frame is too long");
		return at;
	}
	if (bytes != NULL)
		memcpy(f->bytes + at, bytes, len);
	memset(f->any + at, bytes == NULL, len);
	f->len += len;
	return at;
}

static size_t
append_number(struct player *p, uint32_t number, size_t len)
{
	uint8_t bytes[4];
	store_be32(bytes, number);
	return append(p, bytes + sizeof(bytes) - len, len);
}

/* A field whose value is known only later, or the start of the upper layer. */
static bool
append_field(struct player *p, const char *word)
{
	struct frame *f = &p->frame;
	uint8_t protocol = strcmp(word, "[icmp]") == 0    ? IPPROTO_ICMP
			   : strcmp(word, "[icmp6]") == 0 ? IPPROTO_ICMPV6
			   : strcmp(word, "[tcp]") == 0   ? IPPROTO_TCP
							  : 0;
	if (protocol != 0) {
		f->protocol = protocol;
		f->upper = f->len;
	} else if (strcmp(word, "len") == 0) {
		f->len_at = append_number(p, 0, 2);
	} else if (strcmp(word, "ipsum") == 0) {
		f->ip_sum_at = append_number(p, 0, 2);
	} else if (strcmp(word, "sum") == 0) {
		f->sum_at = append_number(p, 0, 2);
	} else if (strcmp(word, "iss?") == 0) {
		f->iss_at = append(p, NULL, 4);
	} else if (strcmp(word, "port?") == 0) {
		f->port_at = append(p, NULL, 2);
	} else {
		return false;
	}
	return true;
}

/* "@FROM-TO" counts in the held frame's upper layer, "^FROM-TO" in the last IP packet. */
static void
append_part(struct player *p, const char *word)
{
	const struct frame *f = word[0] == '@' ? &p->held : &p->last;
	size_t base = word[0] == '@' ? f->upper : ETHER_SIZE;
	char *end;
	size_t from = base + strtoul(word + 1, &end, 10);
	size_t to = end[0] == '-' && end[1] != '\0' ? base + strtoul(end + 1, NULL, 10) : f->len;
	if (from > to || to > f->len)
		fail(p, "there are no bytes %s", word);
	else
		append(p, f->bytes + from, to - from);
}

static void
append_hex(struct player *p, const char *word)
{
	for (; word[0] != '\0'; word += 2) {
		char digits[3] = {word[0], word[1]};
		if (strcmp(digits, "..") == 0) {
			append(p, NULL, 1);
		} else if (isxdigit((unsigned char)word[0]) && isxdigit((unsigned char)word[1])) {
			append_number(p, (uint32_t)strtoul(digits, NULL, 16), 1);
		} else {
			fail(p, "cannot read %s", word);
			return;
		}
	}
}

static void append_words(struct player *p, const char *text, int depth);

static void
append_word(struct player *p, const char *word, int depth)
{
	uint8_t address[16];
	const char *rest;
	if (depth < DEPTH_MAX && find(p->script, "let", word, &rest) >= 0)
		append_words(p, rest, depth + 1);
	else if (inet_pton(AF_INET6, word, address) == 1)
		append(p, address, 16);
	else if (inet_pton(AF_INET, word, address) == 1)
		append(p, address, 4);
	else if (word[0] == '=')
		append_number(p, (uint32_t)strtoul(word + 1, NULL, 10), 2);
	else if (strncmp(word, "iss+", 4) == 0)
		append_number(p, p->iss + (uint32_t)strtoul(word + 4, NULL, 10), 4);
	else if (strcmp(word, "port") == 0)
		append_number(p, p->port, 2);
	else if (word[0] == '@' || word[0] == '^')
		append_part(p, word);
	else if (!append_field(p, word))
		append_hex(p, word);
}

static void
append_words(struct player *p, const char *text, int depth)
{
	while (*text != '\0') {
		char word[TEXT_MAX];
		size_t len = strcspn(text, " *");
		snprintf(word, sizeof(word), "%.*s", (int)len, text);
		unsigned long times = text[len] == '*' ? strtoul(text + len + 1, NULL, 10) : 1;
		while (times-- > 0)
			append_word(p, word, depth);
		text += strcspn(text, " ");
		text += strspn(text, " ");
	}
}

static void
put_checksum(uint8_t *field, uint32_t sum)
{
	uint16_t raw = (uint16_t)~__rte_raw_cksum_reduce(sum);
	memcpy(field, &raw, sizeof(raw));
}

/* Fills in the lengths and the checksums. */
static void
complete(struct frame *f)
{
	uint8_t *ip = f->bytes + ETHER_SIZE;
	bool ipv6 = ip[0] >> 4 == 6;
	if (f->len_at != 0)
		store_be16(f->bytes + f->len_at,
			   (uint16_t)(f->len - ETHER_SIZE - (ipv6 ? IPV6_SIZE : 0)));
	if (f->ip_sum_at != 0)
		put_checksum(f->bytes + f->ip_sum_at, rte_raw_cksum(ip, (size_t)(ip[0] & 15) * 4));
	if (f->sum_at == 0)
		return;
	uint32_t sum = rte_raw_cksum(f->bytes + f->upper, f->len - f->upper);
	if (f->protocol != IPPROTO_ICMP)
		sum += (ipv6 ? rte_raw_cksum(ip + 8, 32) : rte_raw_cksum(ip + 12, 8)) +
		       htons(f->protocol) + htons((uint16_t)(f->len - f->upper));
	put_checksum(f->bytes + f->sum_at, sum);
}

static void
read_frame(struct player *p, const char *text)
{
	p->last = p->frame;
	memset(&p->frame, 0, sizeof(p->frame));
	append_words(p, text, 0);
}

/* ---- the stack and its user ---- */

static void
turn(struct player *p)
{
	struct conn *conn;
	stack_tick(p->stack, p->now_us);
	p->sent_count += stack_output(p->stack, p->sent + p->sent_count,
				      (uint16_t)(SENT_MAX - p->sent_count), p->now_us);
	while ((conn = stack_next_ready(p->stack)) != NULL) {
		p->conn = conn;
		p->ended = (conn_head(conn)->events & CONN_END) != 0;
	}
	stack_check(p->stack);
}

/* Lets time pass until until_us, or until something is sent. */
static void
run_until(struct player *p, uint64_t until_us)
{
	while (p->sent_count == 0 && p->now_us < until_us) {
		p->now_us = RTE_MIN(RTE_MAX(stack_next_at(p->stack), p->now_us + 1), until_us);
		turn(p);
	}
}

static void
play_in(struct player *p, const char *text)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(p->pool);
	read_frame(p, text);
	complete(&p->frame);
	char *at = m != NULL ? rte_pktmbuf_append(m, (uint16_t)p->frame.len) : NULL;
	if (at == NULL) {
		fail(p, "there is no mbuf for this frame");
		rte_pktmbuf_free(m);
		return;
	}
	memcpy(at, p->frame.bytes, p->frame.len);
	stack_input(p->stack, &m, 1, p->now_us);
}

static void
play_out(struct player *p, const char *text)
{
	struct frame *f = &p->frame;
	struct rte_mbuf *m = p->sent[0];
	const uint8_t *sent = rte_pktmbuf_mtod(m, const uint8_t *);
	memmove(p->sent, p->sent + 1, --p->sent_count * sizeof(void *));
	read_frame(p, text);
	for (size_t i = 0; i < f->len && i < m->data_len; i++)
		if (f->any[i])
			f->bytes[i] = sent[i];
	complete(f);
	if (m->data_len != f->len || memcmp(sent, f->bytes, f->len) != 0)
		fail_with_frame(p, "sent instead", m);
	if (f->iss_at != 0)
		p->iss = load_be32(f->bytes + f->iss_at);
	if (f->port_at != 0)
		p->port = load_be16(f->bytes + f->port_at);
	rte_pktmbuf_free(m);
}

/* Returns a counter by its name in INFO, or UINT64_MAX. */
static uint64_t
counter_named(const struct stack_counters *c, const char *text, const char **rest)
{
	if (strncmp(text, "drop_", 5) == 0)
		for (unsigned k = PACKET_DROP_SHORT; k < PACKET_KIND_COUNT; k++)
			if ((*rest = after(text + 5, packet_kind_name(k))) != NULL)
				return c->packet[k];
	if (strncmp(text, "icmp_", 5) == 0)
		for (unsigned k = 0; k < ICMP_KIND_COUNT; k++)
			if ((*rest = after(text + 5, icmp_kind_name(k))) != NULL)
				return c->icmp[k];
	if ((*rest = after(text, "ipv6_conflicts")) != NULL)
		return c->ipv6_conflicts;
	if ((*rest = after(text, "cookies_good")) != NULL)
		return c->cookies_good;
	return (*rest = after(text, "arp_failed")) != NULL ? c->arp_failed : UINT64_MAX;
}

static void
play_expect(struct player *p, const char *text)
{
	const char *rest;
	uint64_t value;
	if ((rest = after(text, "received")) != NULL)
		value = p->conn != NULL ? conn_unread(p->conn) : 0;
	else if ((rest = after(text, "ended")) != NULL)
		value = p->ended;
	else
		value = counter_named(stack_counters(p->stack), text, &rest);
	if (value == UINT64_MAX)
		fail(p, "unknown word");
	else if (value != strtoul(rest, NULL, 10))
		fail(p, "it is %lu", value);
}

static void
play_write(struct player *p, size_t len)
{
	for (uint8_t *at, *end; len > 0; len--) {
		if (p->conn == NULL || !conn_room(p->conn, 1, &at, &end)) {
			fail(p, "cannot write");
			return;
		}
		*at = 'x';
		conn_commit(p->conn, at + 1);
	}
}

static void play_block(struct player *p, int at, int depth);

static void
play_command(struct player *p, const char *text, int depth)
{
	const char *rest;
	struct address peer;
	int macro;
	if ((rest = after(text, "<")) != NULL) {
		play_in(p, rest);
	} else if ((rest = after(text, "hold")) != NULL) {
		read_frame(p, rest);
		complete(&p->frame);
		p->held = p->frame;
	} else if (after(text, "start") != NULL) {
		stack_announce(p->stack);
	} else if (after(text, "flood") != NULL) {
		p->stack->config.half_open_max = 0;
	} else if ((rest = after(text, "connect")) != NULL && address_parse(span_of(rest), &peer)) {
		p->conn = stack_connect(p->stack, peer, PORT, NULL, p->now_us);
		p->ended = p->conn == NULL;
	} else if ((rest = after(text, "write")) != NULL) {
		play_write(p, strtoul(rest, NULL, 10));
	} else if ((rest = after(text, "use")) != NULL && depth < DEPTH_MAX &&
		   (macro = find(p->script, "macro", rest, &rest)) >= 0) {
		play_block(p, macro, depth + 1);
	} else if (after(text, "nothing") == NULL) {
		play_expect(p, text);
	}
	turn(p);
}

static void
play_line(struct player *p, const char *text, int depth)
{
	const uint64_t tolerance_us = 2000; /* of the timer wheel */
	char timing = text[0], *end;
	uint64_t due_us = p->now_us;
	if (timing == '+' || timing == '~') {
		due_us += (uint64_t)(strtod(text + 1, &end) * 1e6 + 0.5);
		text = end + strspn(end, " ");
	}
	const char *frame = after(text, ">");
	run_until(p, due_us + (frame != NULL ? tolerance_us : 0));
	if (frame == NULL && p->sent_count == 0)
		play_command(p, text, depth);
	else if (p->sent_count == 0)
		fail(p, "nothing was sent");
	else if (frame == NULL || (timing == '+' && p->now_us + tolerance_us < due_us))
		fail_with_frame(p, "sent before this line was due", p->sent[0]);
	else
		play_out(p, frame);
}

/* Plays the lines after `at` up to the next heading. */
static void
play_block(struct player *p, int at, int depth)
{
	for (int i = at + 1; i < p->script->count && !p->failed; i++) {
		p->line = &p->script->lines[i];
		const char *text = p->line->text;
		if (after(text, "case") != NULL || after(text, "macro") != NULL)
			return;
		if (after(text, "let") == NULL)
			play_line(p, text, depth);
	}
}

/* The addresses are those of hosts.inc. */
static struct stack *
open_stack(struct rte_mempool *pool)
{
	static const uint8_t mac[MAC_SIZE] = {2, 0, 0, 0, 0, 2};
	struct networks networks = {.of = {{.prefix = 24}, {.prefix = 64}}};
	struct stack_config config = {.mtu = 1500,
				      .pool = pool,
				      .control = pool,
				      .conn_max = 16,
				      .time_wait_max = 4,
				      .socket_id = SOCKET_ID_ANY};
	address_parse(SPAN("192.0.2.2"), &networks.of[ADDRESS_IPV4].own);
	address_parse(SPAN("192.0.2.1"), &networks.of[ADDRESS_IPV4].gateway);
	address_parse(SPAN("2001:db8::1:2"), &networks.of[ADDRESS_IPV6].own);
	address_parse(SPAN("fe80::99"), &networks.of[ADDRESS_IPV6].gateway);
	stack_config_addresses(&config, mac, &networks);
	config.secret[0] = config.secret[1] = 0x0123456789abcdef;
	tcp_config_defaults(&config.tcp, config.mtu);
	config.tcp.delayed_ack_us = 0;
	struct stack *stack = stack_create("pkt", &config);
	return stack != NULL && stack_listen(stack, PORT, NULL) ? stack : NULL;
}

static bool
play_case(const struct script *script, int at, struct rte_mempool *pool)
{
	static struct player player;
	struct player *p = &player;
	*p = (struct player){.script = script,
			     .line = &script->lines[at],
			     .pool = pool,
			     .stack = open_stack(pool),
			     .now_us = START_US};
	if (p->stack == NULL)
		abort();
	turn(p);
	play_block(p, at, 0);
	if (p->sent_count > 0)
		fail_with_frame(p, "sent at the end", p->sent[0]);
	rte_pktmbuf_free_bulk(p->sent, p->sent_count);
	stack_destroy(p->stack);
	if (rte_mempool_in_use_count(pool) != 0)
		fail(p, "%u mbufs were not freed", rte_mempool_in_use_count(pool));
	if (p->failed)
		printf("FAIL %s\n", script->lines[at].text);
	return !p->failed;
}

int
main(int argc, char **argv)
{
	static struct script script;
	unsigned cases = 0, failed = 0;
	struct rte_mempool *pool = eal_pool(MBUFS);
	for (int i = 1; i < argc; i++)
		if (pool == NULL || !script_load(&script, argv[i]))
			return 2;
	for (int i = 0; i < script.count; i++)
		if (after(script.lines[i].text, "case") != NULL) {
			cases++;
			failed += !play_case(&script, i, pool);
		}
	printf("%u cases, %u failed\n", cases, failed);
	return cases == 0 ? 2 : failed != 0;
}
