/* tests/bench/tail/clients.c - builds requests from templates, and counts whole replies. */
#include "tests/bench/tail/clients.h"

#include <err.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include <rte_common.h>
#include <rte_random.h>

#include "app/bench/histogram.h"
#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack.h"
#include "tests/bench/tail/own_time.h"

#define PEERS      256u /* of each kind */
#define PROBES_HOT 64u  /* the others are used only while all of these wait */
#define WORDS_MAX  128u
#define VALUE_MAX  (1u << 20)
#define NODE_PORT  6379

struct peer {
	struct conn *conn;
	struct series *series;
	uint64_t due;  /* when a probe's request was to be sent */
	uint64_t skip; /* bytes that are missing of the current string */
	int64_t items; /* that are missing of the current reply */
	uint32_t open; /* requests without a reply */
	unsigned line_len;
	char line[128];
	bool is_up;
};

struct series {
	struct peer peers[PEERS];
	char text[2048], *words[WORDS_MAX];
	unsigned word_count;
	uint64_t keys, number, next_at, left, done;
	uint64_t conns, depth;
	double gap; /* the mean time between two requests or pipelines */
	bool runs;
};

static struct {
	struct stack *stack;
	struct series probe, load;
	struct histogram latency;
	uint64_t began, errors;
	uint64_t replied_at[UINT16_MAX + 1]; /* for each local port */
	unsigned next_probe, opened;
	uint8_t value[VALUE_MAX];
} c;

void
clients_init(struct stack *stack)
{
	c.stack = stack;
	for (size_t i = 0; i < VALUE_MAX; i++)
		c.value[i] = (uint8_t)('!' + rte_rand_max('~' - '!'));
}

/* ---- requests ---- */

/* Exponential gaps give Poisson arrivals. */
static uint64_t
random_gap(const struct series *s)
{
	return (uint64_t)(-s->gap * log(1 - rte_drand()));
}

static void
append(struct conn *conn, const void *bytes, size_t len)
{
	for (uint8_t *at, *end; len > 0;) {
		if (!conn_room(conn, 1, &at, &end))
			errx(1, "the clients have no mbuf left");
		size_t n = RTE_MIN((size_t)(end - at), len);
		conn_commit(conn, mempcpy(at, bytes, n));
		bytes = (const uint8_t *)bytes + n;
		len -= n;
	}
}

static void
append_word(struct conn *conn, const struct series *s, const char *word)
{
	char head[32], filled[sizeof(s->text) + 32];
	const char *mark = strchr(word, '@');
	const void *bytes = word;
	size_t len = strlen(word);
	if (mark != NULL && mark[1] == 'v') {
		len = RTE_MIN(strtoul(mark + 2, NULL, 10), VALUE_MAX - 1);
		bytes = c.value + rte_rand_max(VALUE_MAX - len);
	} else if (mark != NULL) {
		len = (size_t)sprintf(filled, "%.*s%012lu%s", (int)(mark - word), word,
				      mark[1] == 'n' ? s->number : rte_rand_max(s->keys), mark + 2);
		bytes = filled;
	}
	append(conn, head, (size_t)sprintf(head, "$%zu\r\n", len));
	append(conn, bytes, len);
	append(conn, "\r\n", 2);
}

static void
send_request(struct peer *p)
{
	struct series *s = p->series;
	char head[32];
	append(p->conn, head, (size_t)sprintf(head, "*%u\r\n", s->word_count));
	for (unsigned i = 0; i < s->word_count; i++)
		append_word(p->conn, s, s->words[i]);
	s->number++;
	p->open++;
}

/* The first connection waits for ARP, so the others follow when it is up. */
static void
connect_next(uint64_t now_us)
{
	if (c.opened == 2 * PEERS || (c.opened > 0 && !c.probe.peers[0].is_up))
		return;
	struct series *s = c.opened < PEERS ? &c.probe : &c.load;
	struct peer *p = &s->peers[c.opened++ % PEERS];
	p->series = s;
	p->conn = stack_connect(c.stack, address_from_ipv4(TAIL_NODE_IP), NODE_PORT, p, now_us);
}

static bool
is_free(const struct peer *p)
{
	return p->is_up && p->open == 0;
}

static bool
is_due(const struct series *s, uint64_t now)
{
	return s->runs && s->left > 0 && s->next_at <= now;
}

/* A closed loop sends only after a reply. */
bool
clients_are_due(uint64_t now)
{
	return is_due(&c.probe, now) || (c.load.gap > 0 && is_due(&c.load, now));
}

void
clients_send_probes(uint64_t now, uint64_t now_us)
{
	connect_next(now_us);
	for (unsigned tries = 0; is_due(&c.probe, now) && tries < PEERS;) {
		struct peer *p =
			&c.probe.peers[c.next_probe++ % (tries < PROBES_HOT ? PROBES_HOT : PEERS)];
		if (!is_free(p)) {
			tries++;
			continue;
		}
		p->due = c.probe.next_at;
		c.probe.next_at += random_gap(&c.probe);
		send_request(p);
	}
}

void
clients_send_load(uint64_t now)
{
	struct series *s = &c.load;
	for (unsigned i = 0; i < s->conns && is_due(s, now); i++) {
		if (!is_free(&s->peers[i]))
			continue;
		for (unsigned n = 0; n < s->depth && s->left > 0; n++, s->left--)
			send_request(&s->peers[i]);
		s->next_at += random_gap(s);
	}
}

/* ---- replies ---- */

void
clients_note_reply(uint16_t port, uint64_t now)
{
	c.replied_at[port] = now;
}

static void
end_item(struct peer *p)
{
	if (--p->items > 0)
		return;
	p->open--;
	p->series->done++;
	uint64_t at = c.replied_at[conn_head(p->conn)->local_port];
	if (p->series == &c.probe && p->due >= c.began)
		histogram_add(&c.latency, at > p->due ? at - p->due : 0);
}

static void
end_line(struct peer *p)
{
	p->line[p->line_len] = '\0';
	p->line_len = 0;
	long number = strtol(p->line + 1, NULL, 10);
	p->items += p->items == 0;
	p->items += p->line[0] == '*' && number > 0 ? number : 0;
	if (p->line[0] == '-' && c.errors++ == 0)
		warnx("%s", p->line);
	if (p->line[0] == '$' && number >= 0)
		p->skip = (uint64_t)number + 2;
	else
		end_item(p);
}

static void
parse(struct peer *p, struct span in)
{
	for (size_t at = 0; at < in.len;) {
		if (p->skip > 0) {
			size_t n = RTE_MIN(p->skip, in.len - at);
			at += n;
			p->skip -= n;
			if (p->skip == 0)
				end_item(p);
			continue;
		}
		char byte = (char)in.at[at++];
		if (p->line_len < sizeof(p->line) - 1)
			p->line[p->line_len++] = byte;
		if (byte == '\n')
			end_line(p);
	}
}

void
clients_read_replies(void)
{
	for (struct conn *conn; (conn = stack_next_ready(c.stack)) != NULL;) {
		struct peer *p = conn_head(conn)->user;
		if (conn_head(conn)->events & (CONN_END | CONN_PEER_DONE))
			errx(1, "the node has closed a connection");
		p->is_up = true;
		conn_head(conn)->events = 0;
		for (struct span in; (in = conn_peek(conn)).len > 0;) {
			parse(p, in);
			conn_consume(conn, (uint32_t)in.len);
		}
	}
}

/* ---- orders ---- */

static uint64_t
take_number(const char **text)
{
	char *end;
	uint64_t number = strtoul(*text, &end, 10);
	if (end == *text || *end != ' ')
		errx(1, "a number is missing at '%s'", *text);
	*text = end + 1;
	return number;
}

/* text has the number of keys and the template. */
static void
begin_series(struct series *s, uint64_t rate, uint64_t count, const char *text, uint64_t now)
{
	s->keys = take_number(&text);
	snprintf(s->text, sizeof(s->text), "%s", text);
	char *rest = s->text;
	for (s->word_count = 0; rest != NULL && s->word_count < WORDS_MAX;)
		s->words[s->word_count++] = strsep(&rest, " ");
	s->gap = rate > 0 ? own_time_per_us() * 1e6 / (double)rate : 0;
	s->next_at = now;
	s->left = count;
	s->number = 0;
	s->runs = true;
}

static void
begin_probes(const char *text, uint64_t now)
{
	uint64_t rate = take_number(&text);
	begin_series(&c.probe, rate, UINT64_MAX, text, now);
	memset(&c.latency, 0, sizeof(c.latency));
	c.began = now;
	c.load.done = 0;
}

static void
begin_load(const char *text, uint64_t now)
{
	c.load.conns = RTE_MIN(take_number(&text), PEERS);
	c.load.depth = take_number(&text);
	uint64_t rate = take_number(&text), count = take_number(&text);
	begin_series(&c.load, rate, count, text, now);
}

static double
quantile_us(double share)
{
	return (double)histogram_quantile(&c.latency, share) / own_time_per_us();
}

static void
report(uint64_t now, FILE *answer)
{
	uint64_t left = c.load.runs ? c.load.left : 0;
	for (unsigned i = 0; i < PEERS; i++)
		left += !is_free(&c.load.peers[i]);
	fprintf(answer,
		"\"p50\": %f, \"p90\": %f, \"p99\": %f, \"seconds\": %f, \"done\": %lu, "
		"\"left\": %lu, \"errors\": %lu",
		quantile_us(0.5), quantile_us(0.9), quantile_us(0.99),
		(double)(now - c.began) / own_time_per_us() / 1e6, c.load.done, left, c.errors);
}

bool
clients_obey(const char *order, uint64_t now, FILE *answer)
{
	bool begins = strncmp(order, "probe ", 6) == 0;
	if (begins)
		begin_probes(order + 6, now);
	else if (strncmp(order, "load ", 5) == 0)
		begin_load(order + 5, now);
	else if (strcmp(order, "stop") == 0)
		c.probe.runs = c.load.runs = false;
	else if (strcmp(order, "state") != 0)
		errx(1, "unknown order '%s'", order);
	report(now, answer);
	return begins;
}
