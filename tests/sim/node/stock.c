/* tests/sim/node/stock.c - generates a stream of commands while it is sent, over connections that
 * end in many ways. */
#include "tests/sim/node/stock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/world.h"

#define ID_LEN      40
#define KEYS        8
#define KEY_NONE    KEYS
#define STREAM_MAX  (96u << 20)
#define PAYLOAD_MAX (96u << 20)
#define CHANGES_MAX 8192
#define VERSION_LEN 10
#define REQUEST_MAX 512
#define ROUNDS      8
#define BACK_US     65000000 /* by then the node has connected again */
#define LOADING_US  2000000
#define PATIENCE_US 20000000
#define ANSWER_US   5000000
#define SETTLED_US  3000000
#define ONE_REFUSED 5 /* one in so many connections is refused */
#define ONE_OTHER   4 /* one PSYNC in so many finds another history */
#define ONE_BROKEN  3 /* one RDB in so many is cut short */
#define DELAY_US    3000000
#define PIECE_US    100000

/* From offset end on the key has this version. KEY_NONE: the end of a command that changes no
 * key. */
struct change {
	uint64_t end;
	unsigned key;
	uint32_t version;
};

struct stock {
	struct world *w;
	struct caller link;
	char id[ID_LEN + 1];
	uint64_t begin; /* offset of the stream's first byte */
	uint8_t *stream, *payload;
	size_t len, sent, payload_len;
	bool has_k0; /* before that, INCR would create it */
	uint32_t version;
	struct change changes[CHANGES_MAX];
	unsigned change_count;
	bool follows;       /* the node has had a full sync of this history */
	bool delivered;     /* everything before the last FIN was acknowledged */
	uint64_t loaded_us; /* until then a new RDB may be replacing the old keys */
	bool done;
};

/* ---- the history ---- */

static void
write_text(struct stock *s, const char *text)
{
	size_t len = strlen(text);
	ASSERT(s->len + len <= STREAM_MAX);
	memcpy(s->stream + s->len, text, len);
	s->len += len;
}

static void
note_change(struct stock *s, unsigned key, uint32_t version)
{
	ASSERT(s->change_count < CHANGES_MAX);
	s->changes[s->change_count++] = (struct change){.key = key, .version = version};
}

/* Ends a command or transaction: its changes take effect at this offset. */
static void
end_unit(struct stock *s)
{
	note_change(s, KEY_NONE, 0);
	for (unsigned i = s->change_count; i > 0 && s->changes[i - 1].end == 0; i--)
		s->changes[i - 1].end = s->begin + s->len;
}

static uint32_t
value_size(void)
{
	static const uint32_t most[] = {100, 100, 100, 100, 16384, 16384, 300000, 300000, 3000000};
	uint64_t which = scheduler_random(100);
	if (which == 0)
		return VALUE_MAX;
	return VERSION_LEN +
	       (uint32_t)scheduler_random(most[which % (sizeof(most) / sizeof(most[0]))]);
}

static void
write_set(struct stock *s)
{
	char text[96];
	uint32_t size = value_size();
	unsigned key = (unsigned)scheduler_random(KEYS);
	if (s->len + size > STREAM_MAX - 65536)
		size = VERSION_LEN;
	note_change(s, key, ++s->version);
	s->has_k0 |= key == 0;
	snprintf(text, sizeof(text), "*3\r\n$3\r\nSET\r\n$2\r\nk%u\r\n$%u\r\n%010u", key, size,
		 s->version);
	write_text(s, text);
	memset(s->stream + s->len, 'x', size - VERSION_LEN);
	s->len += size - VERSION_LEN;
	write_text(s, "\r\n");
}

static void
write_unit(struct stock *s)
{
	uint64_t what = scheduler_random(10);
	if (what == 0 || (what == 1 && !s->has_k0)) {
		write_text(s, "*1\r\n$4\r\nPING\r\n");
	} else if (what == 1) { /* fails, as no value is a number */
		write_text(s, "*2\r\n$4\r\nINCR\r\n$2\r\nk0\r\n");
	} else if (what <= 4) {
		write_text(s, "*1\r\n$5\r\nMULTI\r\n");
		for (uint64_t left = 1 + scheduler_random(5); left > 0; left--)
			write_set(s);
		write_text(s, "*1\r\n$4\r\nEXEC\r\n");
	} else {
		write_set(s);
	}
	end_unit(s);
}

/* Returns the key's version at that offset; 0: it does not exist yet. */
static uint32_t
version_at(const struct stock *s, unsigned key, uint64_t offset)
{
	for (unsigned i = s->change_count; i > 0; i--)
		if (s->changes[i - 1].key == key && s->changes[i - 1].end <= offset)
			return s->changes[i - 1].version;
	return 0;
}

/* Returns where the last complete command or transaction before that offset ends. */
static uint64_t
whole_until(const struct stock *s, uint64_t offset)
{
	for (unsigned i = s->change_count; i > 0; i--)
		if (s->changes[i - 1].end <= offset)
			return s->changes[i - 1].end;
	return s->begin;
}

/* ---- an RDB file with strings only ---- */

static void
put_length(struct stock *s, uint32_t length)
{
	const uint8_t bytes[] = {0x80, (uint8_t)(length >> 24), (uint8_t)(length >> 16),
				 (uint8_t)(length >> 8), (uint8_t)length};
	memcpy(s->payload + s->payload_len, bytes, sizeof(bytes));
	s->payload_len += sizeof(bytes);
}

static void
put_bytes(struct stock *s, const char *bytes, size_t len)
{
	memcpy(s->payload + s->payload_len, bytes, len);
	s->payload_len += len;
}

static void
make_payload(struct stock *s)
{
	static const char end[9] = {(char)0xff}; /* a checksum of 0 means that there is none */
	s->payload_len = 0;
	put_bytes(s, "REDIS0009\xfe\0", 11);
	for (unsigned key = 0; key < KEYS; key++) {
		char text[16];
		uint32_t version = version_at(s, key, UINT64_MAX);
		uint32_t size = VERSION_LEN + (uint32_t)scheduler_random(400000);
		if (version == 0)
			continue;
		put_bytes(s, "", 1); /* a string */
		put_length(s, 2);
		put_bytes(s, text, (size_t)snprintf(text, sizeof(text), "k%u", key));
		put_length(s, size);
		put_bytes(s, text, (size_t)snprintf(text, sizeof(text), "%010u", version));
		memset(s->payload + s->payload_len, 'y', size - VERSION_LEN);
		s->payload_len += size - VERSION_LEN;
	}
	put_bytes(s, end, sizeof(end));
}

/* ---- what the node says ---- */

/* Receives a command and joins its words with spaces. Empty lines are skipped. False: the
 * connection has ended. */
static bool
hear(struct stock *s, char words[REQUEST_MAX])
{
	size_t len = 0, left = 0; /* lines: two for each word */
	for (;;) {
		char line[128];
		size_t n = 0;
		do {
			if (caller_read(&s->link, line + n, 1, ANSWER_US) == 0)
				return false;
		} while (line[n++] != '\n' && n < sizeof(line) - 1);
		line[n >= 2 ? n - 2 : 0] = '\0';
		if (left == 0 && line[0] == '*')
			left = 2 * strtoul(line + 1, NULL, 10);
		else if (left > 0 && left-- % 2 != 0)
			len += (size_t)snprintf(words + len, REQUEST_MAX - len, "%s ", line);
		if (left > 0 || len == 0)
			continue;
		env_say("---- the primary hears %s", words);
		return true;
	}
}

static void
say(struct stock *s, const char *text)
{
	caller_send(&s->link, text, strlen(text));
}

/* Ends the link with FIN or with RST. An RST may be lost; then the node gets one when it sends
 * something. */
static void
end_link(struct stock *s, bool streamed, bool politely)
{
	env_say("---- the primary ends the link %s, %lu bytes of its stream are sent, %lu are "
		"whole",
		politely ? "politely" : "by RST", s->begin + s->sent,
		whole_until(s, s->begin + s->sent));
	bool closes = politely && !s->link.ended, came = false;
	if (closes) { /* an RST in answer to the FIN also shows that it has arrived */
		caller_close(&s->link);
		came = caller_sent_all(&s->link, ANSWER_US) || s->link.ended;
	}
	if (streamed) /* else it is not known what the node has */
		s->delivered = came;
	caller_hang_up(&s->link);
}

/* ---- whole syncs ---- */

/* False: the transfer was cut short. */
static bool
send_payload(struct stock *s, size_t upto)
{
	for (size_t at = 0; at < upto && !s->link.ended;) {
		size_t n = 1 + scheduler_random(upto - at);
		if (at + n == s->payload_len)
			s->loaded_us = scheduler_now_us() + LOADING_US;
		caller_lend(&s->link, s->payload + at, n);
		at += n;
		scheduler_sleep(scheduler_random(PIECE_US));
	}
	return upto == s->payload_len && !s->link.ended;
}

static void
new_history(struct stock *s)
{
	for (unsigned i = 0; i < ID_LEN; i++)
		s->id[i] = "0123456789abcdef"[scheduler_random(16)];
	s->follows = false;
}

static bool
give_all(struct stock *s)
{
	char line[128], words[REQUEST_MAX];
	bool broken = scheduler_random(ONE_BROKEN) == 0, by_mark = scheduler_random(2) == 0;
	make_payload(s);
	write_text(s, "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n");
	size_t cut = s->len - 23;
	end_unit(s);
	snprintf(line, sizeof(line), "+FULLRESYNC %s %lu\r\n", s->id, s->begin + cut);
	say(s, line);
	for (uint64_t left = scheduler_random(4); left > 0; left--) { /* repl-diskless-sync-delay */
		scheduler_sleep(scheduler_random(DELAY_US / 4));
		say(s, "\n");
	}
	if (by_mark)
		snprintf(line, sizeof(line), "$EOF:%s\r\n", s->id);
	else
		snprintf(line, sizeof(line), "$%zu\r\n", s->payload_len);
	say(s, line);
	if (!send_payload(s, broken ? scheduler_random(s->payload_len) : s->payload_len))
		return false;
	if (by_mark)
		caller_send(&s->link, s->id, ID_LEN);
	/* Nothing follows a diskless RDB until the first ACK arrives, so that the replica can find
	 * its end. */
	while (by_mark && hear(s, words))
		if (strncmp(words, "REPLCONF ACK", 12) == 0)
			break;
	s->sent = cut;
	s->follows = !s->link.ended;
	return s->follows;
}

/* ---- a connection ---- */

/* Checks S1. True: the node can continue from the offset that it asks for. */
static bool
judge_psync(struct stock *s, const char *words)
{
	char id[ID_LEN + 1] = "";
	long asked = 0;
	/* NOLINTNEXTLINE(cert-err34-c): what is no number is 0 */
	if (sscanf(words, "PSYNC %40s %ld", id, &asked) != 2 || strcmp(id, s->id) != 0 ||
	    !s->follows)
		return false;
	uint64_t has = (uint64_t)asked - 1, sent = s->begin + s->sent;
	if (has > sent || has != whole_until(s, has) ||
	    (s->delivered && has != whole_until(s, sent)))
		violate("S1: the node asks for byte %ld; whole commands had come up to %lu", asked,
			whole_until(s, sent));
	s->sent = has - s->begin;
	return true;
}

/* Answers the handshake. True: the node now receives the stream. */
static bool
greet(struct stock *s)
{
	char words[REQUEST_MAX], line[64];
	bool refused = scheduler_random(ONE_REFUSED) == 0;
	while (hear(s, words)) {
		if (refused) {
			say(s, "-NOAUTH Authentication required.\r\n");
			return false;
		}
		if (strcmp(words, "CLUSTER MYID ") == 0) {
			say(s, "$40\r\n2222222222222222222222222222222222222222\r\n");
			continue;
		}
		if (strncmp(words, "PSYNC", 5) != 0) {
			say(s, words[0] == 'P' ? "+PONG\r\n" : "+OK\r\n");
			continue;
		}
		if (scheduler_random(ONE_OTHER) == 0)
			new_history(s);
		if (!judge_psync(s, words))
			return give_all(s);
		snprintf(line, sizeof(line), "+CONTINUE %s\r\n", s->id);
		say(s, line);
		return true;
	}
	return false;
}

static void
stream(struct stock *s, size_t upto)
{
	size_t most = upto - s->sent;
	while (s->sent < upto && !s->link.ended) {
		size_t n = 1 + scheduler_random(most);
		n = n < upto - s->sent ? n : upto - s->sent;
		caller_lend(&s->link, s->stream + s->sent, n);
		s->sent += n;
		if (scheduler_random(2) == 0)
			scheduler_sleep(scheduler_random(PIECE_US));
	}
}

/* Serves one connection. True: the node received a part of the stream. last: the link ends with
 * FIN, after a complete command or within one. */
static bool
serve(struct stock *s, bool last)
{
	if (!caller_accept(&s->link, BACK_US)) {
		violate("the node does not come back to its primary");
		return false;
	}
	bool follows = greet(s);
	if (follows) {
		for (uint64_t left = 1 + scheduler_random(20); left > 0; left--)
			write_unit(s);
		size_t upto = s->sent + 1 + scheduler_random(s->len - s->sent);
		stream(s, scheduler_random(2) == 0 ? s->len : upto);
	}
	end_link(s, follows, last || scheduler_random(3) != 0);
	return follows;
}

static void
run_primary(void *of)
{
	struct stock *s = of;
	for (unsigned round = 0; round < ROUNDS && !violated();)
		round += serve(s, round == ROUNDS - 1);
	s->done = true;
}

/* ---- the story ---- */

static void
write_files(const struct host *host)
{
	static const char text[] =
		"1111111111111111111111111111111111111111 10.0.0.1:6379@16379 myself,slave "
		"2222222222222222222222222222222222222222 0 0 1 connected\n"
		"2222222222222222222222222222222222222222 10.0.0.2:6379@16379 master - 0 0 1 "
		"connected 0-16383\n"
		"vars currentEpoch 1 lastVoteEpoch 0\n";
	char path[256];
	snprintf(path, sizeof(path), "%s/nodes.conf", host->dir);
	FILE *file = fopen(path, "w");
	ASSERT(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static uint32_t
read_version(struct caller *c, unsigned key, struct answer *out)
{
	if (c->conn == NULL && caller_call(c, 0))
		caller_ask(c, out, "READONLY");
	caller_ask(c, out, "GETRANGE k%u 0 %d", key, VERSION_LEN - 1);
	return (uint32_t)strtoul(out->text, NULL, 10);
}

/* S2, H3, H4 */
static void
read_all_the_time(struct stock *s, struct caller *c)
{
	uint32_t seen[KEYS] = {0};
	while (!s->done && !violated()) {
		struct answer answer;
		unsigned key = (unsigned)scheduler_random(KEYS);
		uint32_t version = read_version(c, key, &answer);
		bool served = answer.kind == ANSWER_TEXT && version >= seen[key];
		if (!served && seen[key] != 0 && scheduler_now_us() > s->loaded_us)
			violate("S2: k%u was %u and is '%s'", key, seen[key], answer.text);
		if (version > s->version)
			violate("H3: k%u is %u, which was not sent", key, version);
		seen[key] = answer.kind == ANSWER_TEXT ? version : seen[key];
		scheduler_sleep(scheduler_random(PIECE_US));
	}
}

/* The primary is gone: the node must have all complete commands. */
static void
compare(const struct stock *s, struct caller *c)
{
	uint64_t whole = whole_until(s, s->begin + s->sent);
	for (unsigned key = 0; key < KEYS && !violated(); key++) {
		struct answer answer;
		uint32_t version = read_version(c, key, &answer);
		if (version != version_at(s, key, whole))
			violate("S1: k%u is '%s' in the end, and not %u", key, answer.text,
				version_at(s, key, whole));
	}
}

void
stock_tell(struct world *w)
{
	struct stock *s = calloc(1, sizeof(*s));
	struct caller c = {.conn = NULL};
	struct answer answer;
	ASSERT(s != NULL);
	s->w = w;
	s->begin = scheduler_random(1u << 30);
	s->stream = malloc(STREAM_MAX);
	s->payload = malloc(PAYLOAD_MAX);
	ASSERT(s->stream != NULL && s->payload != NULL);
	new_history(s);
	write_files(&w->hosts[0]);
	host_boot(&w->hosts[0]);
	callers_begin(1);
	operator_ask(0, &answer, "CONFIG SET cluster-allow-reads-when-down yes");
	scheduler_start(run_primary, s);
	read_all_the_time(s, &c);
	scheduler_sleep(SETTLED_US);
	if (!violated())
		compare(s, &c);
	caller_hang_up(&c);
	while (!s->done)
		scheduler_sleep(PIECE_US);
	callers_end(); /* frees the bytes that caller_lend() uses */
	free(s->stream);
	free(s->payload);
	free(s);
}
