/* app/bench/load.c - the phases of a run, and a list of the requests without a reply. */
#include "app/bench/load.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"

#define WAIT_REQUEST "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n"
#define WAIT_LEN     ((uint32_t)sizeof(WAIT_REQUEST) - 1)

static const struct reply_limits reply_limits = {
	.bulk_max = 512u << 20, .line_max = 65536, .count_max = 1u << 20};

static uint32_t
power_of_two(uint32_t at_least)
{
	uint32_t n = 1;
	while (n < at_least)
		n *= 2;
	return n;
}

/* Returns the pipeline for loading. It is shorter for large values: 64 of them on each connection
 * need more mbufs than either side has. */
static uint32_t
fill_depth(const struct workload *w)
{
	uint32_t depth = w->request_max > 0 ? LOAD_FILL_BYTES / w->request_max : 1;
	if (depth == 0)
		return 1;
	return depth < LOAD_FILL_PIPELINE ? depth : LOAD_FILL_PIPELINE;
}

struct load *
load_create(const struct bench_options *options, uint64_t hz)
{
	struct load *load = calloc(1, sizeof(*load));
	uint32_t n = options->connections;
	if (load == NULL)
		return NULL;
	load->hz = hz;
	load->options = options;
	load->aside = options->aside != NULL ? n - 1 : n;
	load->set_below = (uint64_t)((1 - options->get_share) * (double)(1ull << 32));
	prng_seed(&load->prng, options->seed + options->order);
	zipf_init(&load->zipf, options->keys, options->zipf);
	load->conns = calloc(n, sizeof(*load->conns));
	load->senders = calloc(n, sizeof(*load->senders));
	bool inited = workload_init(&load->workload, options);
	load->workload.request_max += options->wait ? WAIT_LEN : 0;
	load->fill_depth = fill_depth(&load->workload);
	load->pending_max = power_of_two(options->load && options->pipeline < load->fill_depth
						 ? load->fill_depth
						 : options->pipeline);
	struct load_pending *rings = calloc((size_t)n * load->pending_max, sizeof(*rings));
	if (!inited || load->conns == NULL || load->senders == NULL || rings == NULL) {
		free(rings);
		if (load->conns != NULL)
			load->conns[0].pending = NULL;
		load_destroy(load);
		return NULL;
	}
	for (uint32_t i = 0; i < n; i++)
		load->conns[i].pending = rings + (size_t)i * load->pending_max;
	return load;
}

void
load_destroy(struct load *load)
{
	workload_free(&load->workload);
	if (load->conns != NULL)
		free(load->conns[0].pending);
	free(load->conns);
	free(load->senders);
	free(load);
}

/* ---- who may send ---- */

static void
list_sender(struct load *load, uint32_t conn)
{
	uint32_t n = load->options->connections;
	uint32_t at = load->senders_first + load->senders_count;
	struct load_conn *c = &load->conns[conn];
	if (c->listed || c->round != load->round || conn == load->aside)
		return;
	load->senders_count++;
	c->listed = true;
	load->senders[at < n ? at : at - n] = conn;
}

/* Chooses the active connections (rule "Active connections"). One that still waits for replies is
 * listed when it has them. */
static void
draw_active(struct load *load, uint64_t now)
{
	uint32_t n = load->options->connections;
	for (; load->senders_count > 0; load->senders_count--) {
		load->conns[load->senders[load->senders_first]].listed = false;
		load->senders_first = load->senders_first + 1 < n ? load->senders_first + 1 : 0;
	}
	load->round++;
	for (uint32_t drawn = 0; drawn < load->options->active;) {
		uint32_t conn = (uint32_t)prng_below(&load->prng, n);
		struct load_conn *c = &load->conns[conn];
		if (c->round == load->round)
			continue;
		c->round = load->round;
		drawn++;
		if (c->count == 0)
			list_sender(load, conn);
	}
	load->draw_at = now + load->hz;
}

/* Returns how many requests are still to be sent (rule "Command on the side"). */
static uint64_t
aside_remaining(const struct load *load)
{
	uint64_t wanted = load->options->aside_requests;
	return load->phase == LOAD_MEASURE && wanted > load->aside_sent ? wanted - load->aside_sent
									: 0;
}

static bool
is_time_up(const struct load *load, uint64_t now)
{
	return now >= load->phase_until && aside_remaining(load) == 0;
}

/* ---- phases ---- */

/* Phases follow in order, but some are left out. The last one, LOAD_FAILED, may follow any that
 * is not the end of the run. */
static void
set_phase(struct load *load, enum load_phase phase)
{
	ASSERT(!load_over(load) && phase > load->phase);
	load->phase = phase;
}

void
load_fail(struct load *load, const char *why)
{
	if (load_over(load))
		return;
	snprintf(load->failure, sizeof(load->failure), "%s", why);
	set_phase(load, LOAD_FAILED);
	load->sending = false;
}

static bool
is_wanted(const struct load *load, enum load_phase phase)
{
	const struct bench_options *o = load->options;
	if (phase == LOAD_FILL)
		return o->load;
	if (phase == LOAD_WARM)
		return o->warm_up_seconds > 0 && !o->load_only;
	return phase == LOAD_DONE || !o->load_only;
}

static void
enter(struct load *load, enum load_phase phase, uint64_t now)
{
	const struct bench_options *o = load->options;
	double seconds = 0;
	set_phase(load, phase);
	load->phase_at = load->replied_at = now;
	load->counters = (struct load_counters){0};
	load->depth = o->pipeline;
	load->due_max = UINT64_MAX;
	load->sending = true;
	switch (phase) {
	case LOAD_FILL:
		load->depth = load->fill_depth;
		load->due_max = o->keys;
		break;
	case LOAD_WARM:
		seconds = o->warm_up_seconds;
		break;
	case LOAD_INFO_BEFORE:
	case LOAD_INFO_AFTER:
		load->due_max = 1;
		break;
	case LOAD_MEASURE:
		seconds = o->seconds;
		if (o->requests > 0) {
			load->due_max = o->requests;
			seconds = 0;
		}
		break;
	case LOAD_CONNECT:
	case LOAD_DONE:
	case LOAD_FAILED:
	case LOAD_PHASE_COUNT:
		load->sending = false;
	}
	if (o->active > 0 && (phase == LOAD_WARM || phase == LOAD_MEASURE))
		draw_active(load, now); /* before any connection sends */
	load->phase_until = seconds > 0 ? now + (uint64_t)(seconds * (double)load->hz) : UINT64_MAX;
}

static void
next_phase(struct load *load, uint64_t now)
{
	enum load_phase phase = load->phase;
	if (phase == LOAD_MEASURE) {
		load->measured = load->counters;
		load->measured_ticks = load->replied_at - load->phase_at;
	}
	do
		phase++;
	while (!is_wanted(load, phase));
	enter(load, phase, now);
}

void
load_tick(struct load *load, uint64_t now)
{
	atomic_store_explicit(&load->shown_replies, load->counters.replies, memory_order_relaxed);
	atomic_store_explicit(&load->shown_phase, load->phase, memory_order_relaxed);
	if (load_over(load))
		return;
	if (load->phase_at == 0)
		load->phase_at = load->replied_at = now;
	if (load->options->active > 0 && now >= load->draw_at &&
	    (load->phase == LOAD_WARM || load->phase == LOAD_MEASURE))
		draw_active(load, now);
	if (is_time_up(load, now) || load->counters.requests >= load->due_max)
		load->sending = false;
	if (load->phase != LOAD_CONNECT && !load->sending && load->pending == 0)
		next_phase(load, now);
	else if (load->pending > 0 && now > load->replied_at + LOAD_STALL_SECONDS * load->hz)
		load_fail(load, "no reply for 20 seconds");
	else if (load->phase == LOAD_CONNECT &&
		 now > load->replied_at + LOAD_CONNECT_SECONDS * load->hz)
		load_fail(load,
			  "not connected after 5 seconds: check the server's address, its network "
			  "and its connection limit");
}

void
load_connected(struct load *load, uint64_t now)
{
	uint32_t n = load->options->connections;
	if (load->phase != LOAD_CONNECT)
		return;
	load->replied_at = now;
	if (++load->connected < n)
		return;
	for (uint32_t i = 0; i < n; i++)
		list_sender(load, i);
	next_phase(load, now);
}

/* ---- requests ---- */

static bool
is_open_loop(const struct load *load)
{
	return load->options->rate > 0 && (load->phase == LOAD_WARM || load->phase == LOAD_MEASURE);
}

/* Returns how many requests are due and not sent yet. */
static uint64_t
due(const struct load *load, uint64_t now)
{
	uint64_t max = load->due_max;
	if (is_open_loop(load)) {
		double seconds = (double)(now - load->phase_at) / (double)load->hz;
		uint64_t by_now = (uint64_t)(seconds * load->options->rate);
		max = by_now < max ? by_now : max;
	}
	return max > load->counters.requests ? max - load->counters.requests : 0;
}

/* Returns a whole pipeline if the last one is answered, else 0. */
static uint32_t
due_aside(const struct load *load)
{
	uint64_t wanted = load->options->aside_requests > 0 ? aside_remaining(load) : UINT64_MAX;
	if (load->aside == load->options->connections || load->phase != LOAD_MEASURE ||
	    !load->sending || load->conns[load->aside].count > 0)
		return 0;
	return wanted < load->depth ? (uint32_t)wanted : load->depth;
}

uint32_t
load_next(struct load *load, uint64_t now, uint32_t *conn)
{
	uint32_t n = load->options->connections, aside = due_aside(load);
	if (aside > 0) {
		*conn = load->aside;
		return aside;
	}
	if (!load->sending || load->senders_count == 0 || is_time_up(load, now))
		return 0;
	uint64_t wanted = due(load, now);
	if (wanted == 0)
		return 0;
	*conn = load->senders[load->senders_first];
	struct load_conn *c = &load->conns[*conn];
	load->senders_first = load->senders_first + 1 < n ? load->senders_first + 1 : 0;
	load->senders_count--;
	c->listed = false;
	DASSERT(c->count < load->depth);
	uint32_t room = load->depth - c->count;
	/* Open loop: one request at a time, to spread them over the connections. */
	if (is_open_loop(load)) {
		if (room > 1)
			list_sender(load, *conn);
		return 1;
	}
	return wanted < room ? (uint32_t)wanted : room;
}

/* Chooses the command and key of a request. */
static struct load_pending
draw_request(struct load *load, uint64_t number)
{
	const struct bench_options *o = load->options;
	struct load_pending p = {.op = WORKLOAD_INFO};
	if (load->phase == LOAD_FILL) {
		p.op = o->fill != NULL ? WORKLOAD_FILL : WORKLOAD_SET;
		p.key = (uint32_t)number;
	} else if (load->phase == LOAD_WARM || load->phase == LOAD_MEASURE) {
		uint64_t random = prng_next(&load->prng);
		p.key = o->zipf > 0 ? zipf_rank(&load->zipf, (uint32_t)(random >> 32))
				    : (uint32_t)(((random >> 32) * load->workload.keys) >> 32);
		p.op = o->command != NULL                         ? WORKLOAD_COMMAND
		       : (random & UINT32_MAX) >= load->set_below ? WORKLOAD_GET
								  : WORKLOAD_SET;
	}
	return p;
}

size_t
load_render(struct load *load, uint32_t conn, uint64_t now, uint8_t *at, struct workload_gap *gap)
{
	struct load_conn *c = &load->conns[conn];
	struct load_pending p = {.op = WORKLOAD_ASIDE};
	if (conn == load->aside) {
		p.key = (uint32_t)(load->aside_sent++ % load->workload.keys);
	} else {
		uint64_t number = load->counters.requests++;
		p = draw_request(load, number);
		p.at = now;
		p.waits = load->options->wait && p.op != WORKLOAD_INFO &&
			  (c->count + 1 == load->depth || number + 1 == load->due_max);
		if (is_open_loop(load))
			p.at = load->phase_at + (uint64_t)((double)(number + 1) * (double)load->hz /
							   load->options->rate);
	}
	DASSERT(c->count < load->pending_max);
	c->pending[(c->first + c->count++) & (load->pending_max - 1)] = p;
	load->pending++;
	size_t len = workload_request(&load->workload, p.op, p.key, at, gap);
	if (!p.waits)
		return len;
	memcpy(at + len, WAIT_REQUEST, WAIT_LEN);
	return len + WAIT_LEN;
}

/* ---- replies ---- */

/* Counts an error reply once, in however many pieces it comes. */
static void
on_error_piece(struct load *load, struct load_conn *c, const struct reply_token *t)
{
	static const char moved[] = "MOVED ";
	if (t->first) {
		load->counters.errors++;
		c->offset = 0;
		if (load->first_error_len == 0)
			load->first_error_of = c;
	}
	for (size_t i = 0; i < t->text.len && c->offset < sizeof(moved) - 1; i++) {
		if (t->text.at[i] != (uint8_t)moved[c->offset]) {
			c->offset = UINT32_MAX;
			break;
		}
		load->counters.moved += ++c->offset == sizeof(moved) - 1;
	}
	if (load->first_error_of != c)
		return;
	uint32_t room = LOAD_TEXT_MAX - 1 - load->first_error_len;
	uint32_t len = t->text.len < room ? (uint32_t)t->text.len : room;
	memcpy(load->first_error + load->first_error_len, t->text.at, len);
	load->first_error_len += len;
	if (t->last)
		load->first_error_of = NULL;
}

static void
on_value_piece(struct load *load, struct load_conn *c, const struct load_pending *p,
	       const struct reply_token *t)
{
	if (t->first) {
		c->offset = 0;
		c->wrong |= t->value != workload_value_size(&load->workload, p->key);
	}
	c->wrong = c->wrong || !workload_value_is(&load->workload, p->key, c->offset, t->text);
	c->offset += (uint32_t)t->text.len;
}

/* Checks "+OK", which may come in up to three pieces. */
static void
on_ok_piece(struct load_conn *c, const struct reply_token *t)
{
	static const char ok[] = "OK";
	if (t->first)
		c->offset = 0;
	if (t->kind != REPLY_SIMPLE || c->offset + t->text.len > 2 ||
	    memcmp(t->text.at, ok + c->offset, t->text.len) != 0) {
		c->wrong = true;
		return;
	}
	c->offset += (uint32_t)t->text.len;
	c->wrong |= t->last && c->offset != 2;
}

static void
on_info_piece(struct load *load, const struct reply_token *t)
{
	unsigned which = load->phase == LOAD_INFO_AFTER;
	uint32_t room = LOAD_INFO_MAX - 1 - load->info_len[which];
	uint32_t len = t->text.len < room ? (uint32_t)t->text.len : room;
	memcpy(load->info[which] + load->info_len[which], t->text.at, len);
	load->info_len[which] += len;
}

/* Returns whether the next reply is that to MULTI or to a queued command, and not yet EXEC's. */
static bool
is_before_exec(const struct load *load, const struct load_conn *c, const struct load_pending *p)
{
	uint32_t commands = load->options->transaction;
	return commands > 0 && p->op == WORKLOAD_COMMAND && c->queued <= commands;
}

/* Checks the kind and size of the reply; the elements of an array are not checked. */
static void
on_command_token(struct load *load, struct load_conn *c, const struct reply_token *t)
{
	const struct bench_reply *wanted = &load->options->reply;
	if (t->depth > 0 || !t->first)
		return;
	if (t->kind == REPLY_NULL)
		load->counters.misses++;
	else if (wanted->checked)
		c->wrong |=
			t->kind != wanted->kind || (wanted->size >= 0 && t->value != wanted->size);
}

/* Checks one token of the reply to p. */
static void
check_token(struct load *load, struct load_conn *c, const struct load_pending *p,
	    const struct reply_token *t)
{
	if (p->waits && c->queued > 0) {
		c->wrong |= t->kind != REPLY_INTEGER || t->value < 1;
		return;
	}
	if (p->op < WORKLOAD_FILL && (t->depth > 0 || t->kind >= REPLY_ARRAY)) {
		c->wrong = true;
		return;
	}
	if (t->kind == REPLY_ERROR || t->kind == REPLY_BULK_ERROR) {
		on_error_piece(load, c, t);
		return;
	}
	switch (p->op) {
	case WORKLOAD_GET:
		if (t->kind == REPLY_BULK)
			on_value_piece(load, c, p, t);
		else
			c->wrong |= t->kind != REPLY_NULL;
		load->counters.hits += t->kind == REPLY_BULK && t->first;
		load->counters.misses += t->kind == REPLY_NULL;
		return;
	case WORKLOAD_SET:
		on_ok_piece(c, t);
		return;
	case WORKLOAD_INFO:
		if (t->kind == REPLY_BULK || t->kind == REPLY_VERBATIM)
			on_info_piece(load, t);
		return;
	case WORKLOAD_COMMAND:
		if (is_before_exec(load, c, p))
			c->wrong |= t->kind != REPLY_SIMPLE;
		else
			on_command_token(load, c, t);
		return;
	case WORKLOAD_FILL:
	case WORKLOAD_ASIDE:
	case WORKLOAD_OP_COUNT:
		return;
	}
}

static void
reply_done(struct load *load, uint32_t conn, const struct load_pending *p, uint64_t now)
{
	struct load_conn *c = &load->conns[conn];
	if ((is_before_exec(load, c, p) || (p->waits && c->queued == 0)) && !c->wrong) {
		c->queued++;
		return;
	}
	c->queued = 0;
	if (conn == load->aside)
		load->aside_replies++;
	else
		load->counters.replies++;
	load->pending--;
	load->replied_at = now;
	if (load->phase == LOAD_MEASURE && conn != load->aside)
		histogram_add(&load->latency, now > p->at ? now - p->at : 0);
	if (c->wrong) {
		load->counters.wrong++;
		load_fail(load, "a reply does not match its request");
	}
	c->wrong = false;
	c->first++;
	c->count--;
	if (c->count == 0 || is_open_loop(load))
		list_sender(load, conn);
}

void
load_take(struct load *load, uint32_t conn, struct span bytes, uint64_t now)
{
	struct load_conn *c = &load->conns[conn];
	struct reply_token token;
	enum reply_status status;
	while ((status = reply_next(&c->reader, &reply_limits, &bytes, &token)) == REPLY_TOKEN) {
		if (c->count == 0) {
			load_fail(load, "received a reply without a request");
			return;
		}
		const struct load_pending *p = &c->pending[c->first & (load->pending_max - 1)];
		check_token(load, c, p, &token);
		if (p->op == WORKLOAD_COMMAND)
			reply_pass_texts(&c->reader, &reply_limits, &bytes);
		if (token.done)
			reply_done(load, conn, p, now);
	}
	if (status != REPLY_MORE) {
		char text[LOAD_TEXT_MAX];
		snprintf(text, sizeof(text), "the reply is not valid RESP: %s",
			 reply_status_name(status));
		load_fail(load, text);
	}
}

const char *
load_phase_name(enum load_phase phase)
{
	static const char *const names[LOAD_PHASE_COUNT] = {
		[LOAD_CONNECT] = "connecting", [LOAD_FILL] = "loading",
		[LOAD_WARM] = "warming up",    [LOAD_INFO_BEFORE] = "reading counters",
		[LOAD_MEASURE] = "measuring",  [LOAD_INFO_AFTER] = "reading counters",
		[LOAD_DONE] = "done",          [LOAD_FAILED] = "failed",
	};
	return phase < LOAD_PHASE_COUNT ? names[phase] : "unknown";
}
