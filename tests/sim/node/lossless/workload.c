/* tests/sim/node/lossless/workload.c - each client is a task. Clients move on to a new group of
 * keys after GROUP_TOKENS writes, which keeps replies short. */
#include "tests/sim/node/lossless/workload.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/scheduler.h"

#define WRITERS        2 /* of each member, besides one reader */
#define GROUP_TOKENS   40
#define REPLICA_ONE    16 /* one in so many operations is sent although the member is a replica */
#define HALF_CLOSE_ONE 50
#define OLD_GROUP_ONE  5
#define RECENT_BYTES   2048 /* of the stream, in which a token is looked for */
#define FINAL_ATTEMPTS 20
#define LOOK_US        500

#define TRANSFER_SCRIPT                                                                            \
	"return{redis.call('APPEND',KEYS[1],ARGV[1]),redis.call('DECRBY',KEYS[2],ARGV[2]),"        \
	"redis.call('INCRBY',KEYS[3],ARGV[2]),ARGV[1]}"

enum kind { APPEND, TRANSFER_BY_EXEC, TRANSFER_BY_SCRIPT, PUSH, POP, READ, AUDIT, FINAL };

struct actor {
	struct workload *all;
	unsigned member;
	bool writes;
	struct caller caller;
};

struct request {
	enum kind kind;
	unsigned group, amount;
	char token[16];
	uint64_t begin_us;
};

/* ---- no reply before its fence ---- */

static void
check_token_is_replicated(struct shard *s, unsigned member, const void *token)
{
	uint8_t recent[RECENT_BYTES];
	if (!s->setup.mode || s->is_switching || !shard_is_primary(s, member))
		return;
	struct stream *stream = &s->hosts[member].node.repl->stream;
	uint64_t end = stream_committed(stream), from = stream_oldest(stream);
	if (from >= end)
		return;
	from = end - from > RECENT_BYTES ? end - RECENT_BYTES : from;
	if (!stream_read(stream, from, recent, end - from))
		return;
	const uint8_t *at = memmem(recent, end - from, token, HISTORY_TOKEN_LEN);
	if (at == NULL)
		return;
	uint64_t offset = from + (uint64_t)(at - recent);
	for (unsigned i = 0; i < s->members; i++)
		if (i != member && shard_reached(s, i) > offset)
			return;
	violate("early reply: n%u shows %.*s, but no other member has reached its offset %lu",
		member, HISTORY_TOKEN_LEN, (const char *)token, offset);
}

static void
watch_reply(void *shard, unsigned from, struct span payload)
{
	if (payload.len < HISTORY_TOKEN_LEN || from >= MEMBERS_MAX)
		return;
	const void *token = memrchr(payload.at, '~', payload.len - HISTORY_TOKEN_LEN + 1);
	if (token != NULL)
		check_token_is_replicated(shard, from, token);
}

/* ---- one operation ---- */

/* Returns the number of replies before the one that counts. */
static unsigned
send_request(struct caller *c, const struct request *r)
{
	unsigned g = r->group;
	bool in_multi = r->kind == TRANSFER_BY_EXEC || r->kind == PUSH || r->kind == FINAL;
	if (in_multi)
		caller_say(c, "MULTI");
	switch (r->kind) {
	case APPEND:
		caller_say(c, "APPEND log{%u} %s", g, r->token);
		return 0;
	case TRANSFER_BY_SCRIPT:
		caller_say(c, "EVAL %s 3 log{%u} debit{%u} credit{%u} %s %u", TRANSFER_SCRIPT, g, g,
			   g, r->token, r->amount);
		return 0;
	case POP:
		caller_say(c, "BLPOP queue{%u} 0.02", g);
		return 0;
	case READ:
		caller_say(c, "GET log{%u}", g);
		return 0;
	case AUDIT:
		caller_say(c, "MGET debit{%u} credit{%u} log{%u}", g, g, g);
		return 0;
	case TRANSFER_BY_EXEC:
		caller_say(c, "APPEND log{%u} %s", g, r->token);
		caller_say(c, "DECRBY debit{%u} %u", g, r->amount);
		caller_say(c, "INCRBY credit{%u} %u", g, r->amount);
		break;
	case PUSH:
		caller_say(c, "APPEND log{%u} %s", g, r->token);
		caller_say(c, "RPUSH queue{%u} %s", g, r->token);
		caller_say(c, "GETRANGE log{%u} -%u -1", g, HISTORY_TOKEN_LEN);
		break;
	case FINAL:
		caller_say(c, "MGET debit{%u} credit{%u} log{%u}", g, g, g);
		caller_say(c, "ECHO |");
		caller_say(c, "LRANGE queue{%u} 0 -1", g);
		break;
	}
	caller_say(c, "EXEC");
	return 4;
}

static bool
is_refusal(const struct answer *answer)
{
	static const char *const errors[] = {"MOVED ",     "CLUSTERDOWN ", "NOSYNCREPLICAS ",
					     "EXECABORT ", "LOADING ",     "UNBLOCKED ",
					     "MISCONF "};
	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++)
		if (strncmp(answer->text, errors[i], strlen(errors[i])) == 0)
			return answer->count == 1;
	return false;
}

/* The text of an answer is that of all its strings, of which only the tokens begin with a tilde. */
static void
record_reply(FILE *out, enum kind kind, const struct answer *answer)
{
	const char *tokens = answer->text + strcspn(answer->text, "~|");
	const int64_t *values = answer->values;
	int log_len = (int)strcspn(tokens, "|");
	if (kind <= PUSH)
		fprintf(out, " length=%ld", *values++);
	if (kind == TRANSFER_BY_EXEC || kind == TRANSFER_BY_SCRIPT || kind >= AUDIT)
		fprintf(out, " debit=%ld credit=%ld", values[0], values[1]);
	if (kind >= POP)
		fprintf(out, " %s=%.*s", kind == POP ? "token" : "log", log_len, tokens);
	if (kind == FINAL)
		fprintf(out, " queue=%s", tokens + log_len + 1);
}

unsigned
workload_token_number(const void *token)
{
	unsigned number = 0;
	for (unsigned i = 1; i < HISTORY_TOKEN_LEN; i++)
		number = 10 * number + (unsigned)(((const char *)token)[i] - '0');
	ASSERT(number < TOKENS_MAX);
	return number;
}

static void
note_reply(struct workload *w, const struct request *r, const struct answer *answer)
{
	w->groups[r->group].tokens_at_reply = w->tokens;
	if (r->kind <= PUSH)
		w->shown_in[workload_token_number(r->token)] = (uint16_t)r->group;
	for (const char *at = answer->text; (at = strchr(at, '~')) != NULL; at++)
		w->shown_in[workload_token_number(at)] = (uint16_t)r->group;
}

static void
record(struct workload *w, unsigned member, const struct request *r, const struct answer *answer)
{
	static const char *const names[] = {"append", "transfer", "transfer", "push",
					    "pop",    "read",     "audit",    "final"};
	bool is_ok = answer->kind != ANSWER_NONE && answer->kind != ANSWER_ERROR;
	const char *failure = answer->kind == ANSWER_NONE ? "unanswered" : "refused";
	if (answer->kind == ANSWER_ERROR && !is_refusal(answer))
		violate("n%u answers %s with %s", member, names[r->kind], answer->text);
	if (is_ok)
		note_reply(w, r, answer);
	else
		w->failures += shard_is_primary(w->shard, member);
	if (!is_ok && r->kind >= READ)
		return;
	fprintf(w->history, "%u %lu %lu %s %s node=n%u", r->group, r->begin_us, scheduler_now_us(),
		names[r->kind], is_ok ? "ok" : failure, member);
	if (r->kind <= PUSH)
		fprintf(w->history, " token=%s", r->token);
	if (r->amount != 0)
		fprintf(w->history, " amount=%u", r->amount);
	if (is_ok)
		record_reply(w->history, r->kind, answer);
	fputc('\n', w->history);
	if (is_ok && r->kind <= PUSH) {
		check_token_is_replicated(w->shard, member, r->token);
		if (r->begin_us > w->acked_us[member])
			w->acked_us[member] = r->begin_us;
	}
}

static enum answer_kind
perform(struct actor *c, struct request *r)
{
	struct answer answer;
	bool half_closes = r->kind <= PUSH && scheduler_random(HALF_CLOSE_ONE) == 0;
	r->begin_us = scheduler_now_us();
	unsigned replies = 1 + send_request(&c->caller, r);
	if (half_closes)
		caller_close(&c->caller);
	do
		caller_hear_within(&c->caller, &answer, 3 * c->all->shard->timeout_us);
	while (--replies > 0);
	record(c->all, c->member, r, &answer);
	if (half_closes)
		caller_hang_up(&c->caller);
	return answer.kind;
}

/* ---- clients ---- */

void
workload_next_group(struct workload *w)
{
	w->group++;
	w->group_tokens = 0;
	ASSERT(w->group < GROUPS_MAX);
}

static void
write_once(struct actor *c)
{
	static const enum kind kinds[] = {
		APPEND, APPEND, APPEND, TRANSFER_BY_EXEC, TRANSFER_BY_SCRIPT, PUSH, PUSH, POP};
	struct workload *w = c->all;
	if (w->group_tokens == GROUP_TOKENS)
		workload_next_group(w);
	struct request r = {.kind = kinds[scheduler_random(sizeof(kinds) / sizeof(kinds[0]))],
			    .group = w->group};
	if (r.kind == TRANSFER_BY_EXEC || r.kind == TRANSFER_BY_SCRIPT)
		r.amount = 1 + (unsigned)scheduler_random(99);
	ASSERT(w->tokens < TOKENS_MAX);
	snprintf(r.token, sizeof(r.token), TOKEN_FORMAT, w->tokens++);
	w->group_tokens++;
	if (perform(c, &r) == ANSWER_ERROR && w->group == r.group)
		w->group_tokens--;
}

static void
read_once(struct actor *c)
{
	struct request r = {.kind = scheduler_random(2) == 0 ? READ : AUDIT,
			    .group = c->all->group};
	if (scheduler_random(OLD_GROUP_ONE) == 0)
		r.group = 1 + (unsigned)scheduler_random(r.group);
	perform(c, &r);
}

static bool
connect_actor(struct actor *c, uint64_t patience_us)
{
	if (!c->all->shard->setup.address)
		return caller_call_within(&c->caller, c->member, patience_us);
	if (!caller_call_address(&c->caller, SERVICE_ADDRESS, patience_us))
		return false;
	c->member = c->caller.host;
	return true;
}

/* A client of the address learns of a member's end only from the network. */
static void
run_client(void *owner)
{
	struct actor *c = owner;
	struct workload *w = c->all;
	const struct shard *s = w->shard;
	for (; !w->stopping; scheduler_sleep(1 + scheduler_random(w->think_us))) {
		bool is_down = !s->setup.address && !s->hosts[c->member].alive;
		if (is_down || c->caller.ended || c->caller.closing)
			caller_hang_up(&c->caller);
		if (is_down || (c->caller.conn == NULL && !connect_actor(c, s->lease_us / 4)))
			continue;
		if (((c->writes ? w->writing : w->reading) & BIT(c->member)) == 0 ||
		    (host_is_replica(&s->hosts[c->member]) && scheduler_random(REPLICA_ONE) != 0))
			continue;
		if (c->writes)
			write_once(c);
		else
			read_once(c);
	}
	caller_hang_up(&c->caller);
	w->running--;
	free(c);
}

void
workload_start(struct workload *w, struct shard *shard)
{
	*w = (struct workload){
		.shard = shard, .writing = EVERYBODY, .reading = EVERYBODY, .think_us = THINK_US};
	w->history = open_memstream(&w->text, &w->text_size);
	ASSERT(w->history != NULL);
	w->group = 1;
	net_watch(CLIENT_HOST, watch_reply, shard);
	for (; w->running < shard->members * (WRITERS + 1); w->running++) {
		struct actor *c = calloc(1, sizeof(*c));
		ASSERT(c != NULL);
		c->all = w;
		c->member = w->running % shard->members;
		c->writes = w->running >= shard->members;
		scheduler_start(run_client, c);
	}
}

bool
workload_has_acked(const struct workload *w, unsigned members, uint64_t since_us)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++)
		if ((members & BIT(i)) != 0 && w->acked_us[i] >= since_us)
			return true;
	return false;
}

bool
workload_await_ack(const struct workload *w, unsigned members, uint64_t patience_us)
{
	uint64_t since_us = scheduler_now_us();
	while (!workload_has_acked(w, members, since_us)) {
		if (scheduler_now_us() > since_us + patience_us)
			return false;
		scheduler_sleep(LOOK_US);
	}
	return true;
}

static void
read_final(struct actor *c, unsigned group)
{
	for (unsigned i = 0; i < FINAL_ATTEMPTS; i++) {
		struct request r = {.kind = FINAL, .group = group};
		if (c->caller.conn == NULL) {
			c->member = shard_settled_primary(c->all->shard);
			if (c->member != NOBODY)
				connect_actor(c, CALLER_PATIENCE_US);
		}
		enum answer_kind kind = c->caller.conn != NULL ? perform(c, &r) : ANSWER_NONE;
		if (kind != ANSWER_NONE && kind != ANSWER_ERROR)
			return;
		caller_hang_up(&c->caller);
		scheduler_sleep(c->all->shard->timeout_us);
	}
	violate("no progress: the final values of group %u cannot be read", group);
}

/* Each line begins with its group. */
static void
drop_void_groups(struct workload *w)
{
	char *to = w->text;
	for (const char *line = w->text, *next; *line != '\0'; line = next) {
		next = strchr(line, '\n') + 1;
		if (!w->groups[strtoul(line, NULL, 10)].is_void)
			to = (char *)memmove(to, line, (size_t)(next - line)) + (next - line);
	}
	*to = '\0';
}

struct history_result
workload_finish(struct workload *w, FILE *report)
{
	struct history_result result = {.verdict = HISTORY_MALFORMED};
	struct actor c = {.all = w};
	w->stopping = true;
	while (w->running > 0)
		scheduler_sleep(THINK_US);
	for (unsigned group = 1; group <= w->group && !violated(); group++)
		read_final(&c, group);
	caller_hang_up(&c.caller);
	net_watch(CLIENT_HOST, NULL, NULL);
	fclose(w->history);
	drop_void_groups(w);
	if (!violated())
		result = history_check(w->text, report);
	free(w->text);
	return result;
}
