/* app/repl/replica/sync_burst.c - received bytes become calls. */
#include "app/repl/replica/sync_burst.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/repl/replica/sync_state.h"
#include "app/server/handler.h"
#include "proto/base/address.h"

#define GROWTH_SHARE 8u /* the buffer grows by at least 1/8, which reaches the next size class */

static const struct resp_limits limits = {.bulk_max = STRING_LEN_MAX};

static bool
lies_at(const struct sync *s, size_t at, struct span words)
{
	return s->len - at >= words.len &&
	       strncasecmp((const char *)s->buffer + at, (const char *)words.at, words.len) == 0;
}

/* Gives the size of the command behind the searched bytes; 0: it is not complete yet. */
static enum sync_end
measure(struct sync *s, size_t at, size_t *size)
{
	struct resp_command command;
	enum resp_status status =
		resp_parse(&s->search, &limits, s->buffer + at, s->len - at, NULL, 0, &command);
	if (status != RESP_OK && status != RESP_WIDE && status != RESP_MORE)
		return SYNC_END_BAD_STREAM;
	*size = status != RESP_MORE ? command.size : 0;
	s->announced = status == RESP_MORE ? s->searched + command.want : 0;
	return SYNC_END_NONE;
}

/* Returns whether the complete command at that place is EXEC. Redis up to 6.2 sends EXEC under the
 * name that its client has used, whereas MULTI is never renamed in a stream. */
static bool
is_exec(const struct repl_lcore *l, size_t at, size_t size)
{
	const uint8_t *start = l->sync->buffer + at, *end = start + size;
	const struct span one_word = SPAN("*1\r\n$");
	if (!lies_at(l->sync, at, one_word))
		return false;
	const uint8_t *name =
		(const uint8_t *)memchr(start + one_word.len, '\n', size - one_word.len) + 1;
	const struct span word = {name, (size_t)(end - name) - strlen("\r\n")};
	const struct command *command = command_lookup(l->server, word);
	return span_is(word, "exec") || (command != NULL && strcmp(command->name, "exec") == 0);
}

/* True: a transaction begins at that place, and its EXEC has not come yet. */
static bool
is_half(const struct repl_lcore *l, size_t at, enum sync_end *reason)
{
	struct sync *s = l->sync;
	size_t size = 0;
	if (s->whole > 0 || (s->searched == 0 && !lies_at(s, at, SPAN("*1\r\n$5\r\nMULTI\r\n"))))
		return false;
	do {
		s->searched += size;
		*reason = measure(s, at + s->searched, &size);
		if (*reason != SYNC_END_NONE || size == 0)
			return true;
	} while (!is_exec(l, at + s->searched, size));
	s->whole = s->searched + size;
	s->searched = 0;
	return false;
}

/*
 * A transaction needs no MULTI here, since nobody sees a part of it. Redis up to 6.2 also sends
 * SCRIPT LOAD; what a script writes comes as commands.
 */
static enum burst_kind
kind_of(const struct call *call)
{
	static const char *const skipped[] = {"multi", "replconf", "script"};
	if (call->key.at != NULL)
		return BURST_RUNS;
	if (call->argc >= 2 && call_is(call, "replconf") && span_is(call->argv[1], "getack"))
		return BURST_GETACK;
	if (call->argc == 2 && call_is(call, "ping"))
		return BURST_RECORD;
	if (call_is(call, "exec"))
		return BURST_EXEC;
	if (call->argc == 2 && call_is(call, "select"))
		return BURST_SELECT;
	if (call_is(call, "cluster") || call_is(call, "trimslots"))
		return BURST_CLUSTER;
	for (unsigned i = 0; i < sizeof(skipped) / sizeof(skipped[0]); i++)
		if (call_is(call, skipped[i]))
			return BURST_SKIPPED;
	return BURST_RUNS;
}

static void
add(struct repl_lcore *l, struct span *argv, const struct resp_command *command)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	struct call *call = &b->calls[b->count];
	enum burst_kind kind = BURST_SKIPPED; /* an empty line */
	*call = (struct call){.session = &b->session, .argv = argv, .argc = command->argc};
	if (command->argc > 0) {
		call_identify(l->server, call);
		kind = kind_of(call);
		/* The next call may have to be identified after this one has run. */
		b->full |= kind == BURST_RUNS && call_stands_alone(call);
	}
	s->parsed += command->size;
	s->whole -= s->whole < command->size ? s->whole : command->size;
	call->mid_transaction = s->whole > 0;
	b->places[b->count++] = (struct burst_place){
		.size = command->size, .kind = (uint8_t)kind, .open = s->whole > 0};
	b->args_used += argv != b->wide ? command->argc : 0;
}

/* Adds the command that begins behind those which are parsed. False: it is not complete, there is
 * no room left for it, or the link ends for that reason. */
static bool
add_next(struct repl_lcore *l, enum sync_end *reason)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	struct allocator *a = l->allocator;
	struct resp_command command;
	uint8_t *at = s->buffer + s->from + s->parsed;
	size_t left = s->len - s->from - s->parsed;
	struct span *argv = b->args + b->args_used;
	enum resp_status status = resp_parse(&s->parser, &limits, at, left, argv,
					     BURST_ARGS_MAX - b->args_used, &command);
	if (status == RESP_WIDE && b->count > 0) {
		b->full = true;
		return false;
	}
	if (status == RESP_WIDE) {
		argv = a->alloc(a, command.argc * sizeof(*argv));
		if (argv == NULL) {
			*reason = SYNC_END_NO_MEMORY;
			return false;
		}
		b->wide = argv;
		b->wide_argc = command.argc;
		status = resp_parse(&s->parser, &limits, at, left, argv, b->wide_argc, &command);
	}
	if (status == RESP_OK)
		add(l, argv, &command);
	else if (status == RESP_MORE)
		s->announced = command.want;
	else
		*reason = SYNC_END_BAD_STREAM;
	return status == RESP_OK && !b->full;
}

size_t
sync_buffer_size(size_t size, size_t pending, size_t need, size_t announced)
{
	if (pending > SYNC_PENDING_MAX)
		return 0;
	if (need <= size)
		return size;
	if (announced > need) /* the read that completes a command takes what follows it too */
		need = announced + 2 * SYNC_READ_MAX;
	size = size + size / GROWTH_SHARE > need ? size + size / GROWTH_SHARE : need;
	return size < SYNC_BUFFER_MIN ? SYNC_BUFFER_MIN : size;
}

void
sync_burst_init(struct burst *burst, struct address address, uint16_t port)
{
	struct session *session = &burst->session;
	session->flags = SESSION_PRIMARY | SESSION_AUTHENTICATED;
	session->protocol = 2;
	address_endpoint_text(address, port, session->address);
}

void
sync_burst_clear(struct repl_lcore *l)
{
	struct burst *b = &l->sync->burst;
	if (b->wide_argc > 0)
		l->allocator->release(l->allocator, b->wide, b->wide_argc * sizeof(*b->wide));
	b->wide = NULL;
	b->next = b->count = b->args_used = b->wide_argc = 0;
	b->full = b->needs_barrier = false;
	l->sync->parsed = l->sync->announced = 0;
}

enum sync_end
sync_burst_parse(struct repl_lcore *l)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	enum sync_end reason = SYNC_END_NONE;
	if (!burst_waits(b))
		sync_burst_clear(l);
	s->announced = 0;
	while (b->count < BURST_CALLS_MAX && s->from + s->parsed < s->len &&
	       !is_half(l, s->from + s->parsed, &reason) && add_next(l, &reason))
		;
	b->full |= b->count == BURST_CALLS_MAX;
	return reason;
}
