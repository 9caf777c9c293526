/* tests/fuzz/fuzz_sentinel.c - a client of the sentinel port. Its output is the same whether its
 * bytes arrive at once, or in pieces while the primary comes and goes. It leaks nothing. */
#include "app/node/sentinel/session.h"
#include "proto/base/assert.h"
#include "proto/resp/writer.h"
#include "tests/fuzz/target.h"

#define PIECE_MAX 4096u

struct run {
	struct resp_writer writer; /* first: extend() */
	struct allocator allocator;
	struct buffer output;
};

static bool
extend(struct resp_writer *w, size_t need)
{
	struct run *run = (struct run *)w;
	return buffer_extend_writer(&run->output, &run->allocator, w, need);
}

static bool
may_fail_over(void *owner, struct sentinel_session *session)
{
	(void)owner;
	return span_equal((struct span){session->password.at, session->password.len}, SPAN("pw"));
}

static void
fail_over(void *owner, struct resp_writer *w)
{
	(void)owner;
	resp_ok(w);
}

/* Returns the output. */
static struct span
converse(struct run *run, struct span input, size_t piece)
{
	static const struct resp_sink sink = {.room = extend};
	static const struct sentinel_view none = {.primary = SENTINEL_NO_MEMBER};
	static const struct sentinel_view view = {
		.name = "shop",
		.primary = 1,
		.count = 3,
		.members = {{.id = "a", .host = "192.0.2.1", .is_reachable = true, .is_fit = true},
			    {.id = "b", .host = "db2.example", .is_reachable = true},
			    {.id = "c", .host = "2001:db8::3", .is_down = true}}};
	struct sentinel_context context = {.allocator = &run->allocator,
					   .view = &view,
					   .version = "0",
					   .may_fail_over = may_fail_over,
					   .fail_over = fail_over};
	struct sentinel_session session;
	struct resp_writer *w = &run->writer;
	*run = (struct run){.writer.sink = &sink};
	allocator_init_libc(&run->allocator);
	sentinel_session_init(&session, 1);
	for (;;) {
		enum sentinel_step step = sentinel_session_step(&session, &context, w);
		ASSERT(step != SENTINEL_WAITS || context.view == &none);
		context.view = step == SENTINEL_WAITS || piece == PIECE_MAX ? &view : &none;
		if (step == SENTINEL_CLOSES || (step == SENTINEL_NEEDS_INPUT && input.len == 0))
			break;
		if (step != SENTINEL_NEEDS_INPUT)
			continue;
		size_t len = input.len < piece ? input.len : piece;
		bool fed = sentinel_session_feed(&session, &run->allocator,
						 (struct span){input.at, len});
		ASSERT(fed);
		input = (struct span){input.at + len, input.len - len};
	}
	for (unsigned i = 0; i < SENTINEL_CHANNEL_COUNT; i++)
		sentinel_session_deliver(
			&session, &view,
			&(struct sentinel_event){(enum sentinel_channel)i, SPAN("text")}, w);
	ASSERT(!w->failed && session.subscriptions.count <= SENTINEL_SUBSCRIPTIONS_MAX);
	sentinel_session_free(&session, &run->allocator);
	ASSERT(sentinel_session_memory(&session) == 0);
	return (struct span){run->output.at, w->at != NULL ? (size_t)(w->at - run->output.at) : 0};
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct run runs[2];
	/* Whether a line is too long depends on how much of it has arrived. */
	const struct span input = {data, size < RESP_INLINE_MAX ? size : RESP_INLINE_MAX};
	struct span whole = converse(&runs[0], input, PIECE_MAX);
	struct span pieces = converse(&runs[1], input, 1 + size % 7);
	ASSERT(span_equal(whole, pieces));
	for (unsigned i = 0; i < 2; i++) {
		buffer_free(&runs[i].output, &runs[i].allocator);
		ASSERT(runs[i].allocator.used == 0);
	}
	return 0;
}
