/* tests/sim/explore.c - two TCP machines, three bytes, and every order of events within a number of
 * steps.
 *
 *     end a --frames--> any of them: delivered, lost, or delivered and duplicated --> end b
 *           <--frames--                                                          <--
 *     or: the next timer fires, a byte is written, an end closes, a reader reads
 *
 * It tries all orders depth first, from several initial states (struct scene). A state that was
 * reached before with at least as many steps left is not continued. After each step tcp_check()
 * runs, and this must hold: each byte was accepted once and in its place; SND.UNA, RCV.NXT and the
 * right edge of the window never move back; no new data is sent beyond that edge; while anything is
 * outstanding there is a deadline; a step causes few segments. After the last step the network
 * loses nothing, and both streams must be completed and both ends close: no silent stall.
 *
 * Delivery takes no time. There is no payload: a byte is its offset in the stream.
 *
 *     sim_explore [--depth 7] [--scene NAME]      exit status 0 clean, 1 a violation, whose steps
 *                                                 are printed
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/inet/tcp_state.h"

#define BYTES      3
#define LINK_MAX   6 /* frames on their way; more are lost */
#define DEPTH_MAX  16
#define ROUND_MAX  8   /* how many segments one end may send in one step */
#define CALM_STEPS 400 /* within which all must end on a good network */
#define START_US   1000000

struct frame {
	struct tcp_segment s;
	uint8_t to, first; /* first: offset of its first byte in the sender's stream */
};

struct end {
	struct tcp tcp;
	struct tcp_recovery recovery;
	struct tcp_recovery_pool pool;
	tcp_seq edge;
	uint8_t written, acked, received, read, here; /* here: a bit per accepted byte */
	bool listens, closed, over, peer_done, edge_known;
};

struct world {
	struct end ends[2];
	struct frame link[LINK_MAX];
	uint64_t now_us;
	uint32_t frames;
	uint32_t copied; /* duplicated frames: at most one, or there would be no end */
};

struct scene {
	const char *name;
	uint32_t buffer; /* receive buffer of each end */
	bool established, simultaneous, sack, slow_reader, duplicates;
};

static const struct scene scenes[] = {
	{.name = "opening", .buffer = 1000},
	{.name = "simultaneous", .buffer = 1000, .simultaneous = true},
	{.name = "established", .buffer = 1000, .established = true, .sack = true},
	{.name = "duplicates", .buffer = 1000, .established = true, .duplicates = true},
	{.name = "narrow", .buffer = 1, .established = true, .slow_reader = true},
};

enum act { ACT_DELIVER, ACT_LOSE, ACT_COPY, ACT_TIMER, ACT_WRITE, ACT_CLOSE, ACT_READ, ACT_COUNT };

struct step {
	uint8_t act, which; /* number of a frame on the link, or of an end */
};

struct seen {
	uint64_t *at; /* hash, with the number of steps left in its low bits; 0: free */
	uint64_t mask, count;
};

/* Every state is copied here before it is used, so the copies may contain pointers into it. */
static struct world world;
static struct tcp_config configs[2];
static const struct scene *scene;
static struct step path[DEPTH_MAX];
static struct seen seen;
static uint64_t steps_taken, ends_reached;
static bool telling;

/* ---- violations ---- */

static void
tell(const struct step *step)
{
	static const char *const names[ACT_COUNT] = {
		"deliver frame", "lose frame", "deliver and keep frame", "timer of", "write at",
		"close at",      "read at"};
	printf("%s ", names[step->act]);
	printf(step->act < ACT_TIMER ? "%u\n" : "%c\n",
	       step->act < ACT_TIMER ? step->which : 'a' + step->which);
}

static void
tell_segment(const struct tcp_segment *s, unsigned to)
{
	if (telling)
		printf("%14.6f  to %c: flags %02x seq %u len %u ack %u win %u\n",
		       (double)(world.now_us - START_US) / 1e6, 'a' + (int)to, s->flags, s->seq,
		       s->payload_len, s->ack, s->window);
}

static void begin(void);
static bool take_step(struct step step);
static void must_end(void);

/* Repeats the steps that led here and prints them. */
[[noreturn]] static void
violate(const char *what)
{
	printf("%s: %s%s\n", scene->name, what, telling ? "" : ", after");
	if (!telling) {
		telling = true;
		struct step steps[DEPTH_MAX];
		memcpy(steps, path, sizeof(steps));
		begin();
		for (unsigned i = 0; i < DEPTH_MAX && steps[i].act != ACT_COUNT; i++) {
			tell(&steps[i]);
			take_step(steps[i]);
		}
		printf("nothing is lost any more\n");
		must_end();
	}
	exit(1);
}

/* ---- one end ---- */

static void
check_sent(struct end *e, const struct end *peer, const struct tcp_emit *emit)
{
	const struct tcp_segment *s = &emit->head;
	if (emit->from + s->payload_len > (uint32_t)(e->written - e->acked))
		violate("a byte that was never written");
	if (s->payload_len > 1 && peer->edge_known && seq_lt(peer->edge, s->seq + s->payload_len))
		violate("bytes beyond the peer's window");
	if ((s->flags & (TCP_ACK | TCP_RST)) != TCP_ACK)
		return;
	tcp_seq edge = s->ack + s->window;
	if (e->edge_known && seq_lt(edge, e->edge))
		violate("the right edge moved left");
	e->edge = edge;
	e->edge_known = true;
}

/* Keeps frames sorted by content, since any of them may arrive next: so equal sets look equal. */
static void
put(const struct frame *f)
{
	if (world.frames == LINK_MAX)
		return;
	unsigned i = world.frames++;
	/* Frames are cleared before they are filled, so their padding is zero. */
	/* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison) */
	for (; i > 0 && memcmp(&world.link[i - 1], f, sizeof(*f)) > 0; i--)
		memcpy(&world.link[i], &world.link[i - 1], sizeof(*f));
	memcpy(&world.link[i], f, sizeof(*f));
}

static void
output(unsigned index)
{
	struct end *e = &world.ends[index];
	struct tcp_emit emit;
	uint8_t events = 0;
	unsigned round = 0;
	if (e->over || e->listens)
		return;
	tcp_set_unread(&e->tcp, e->received - e->read);
	while (tcp_output(&e->tcp, e->written - e->acked, world.now_us, &emit, &events)) {
		struct frame f;
		memset(&f, 0, sizeof(f)); /* the padding is hashed, too */
		check_sent(e, &world.ends[!index], &emit);
		memcpy(&f.s, &emit.head, sizeof(f.s));
		memset(&f.s.options.sack[f.s.options.sack_count], 0,
		       sizeof(f.s.options.sack[0]) *
			       (TCP_SACK_BLOCKS_MAX - f.s.options.sack_count));
		f.to = !index;
		f.first = (uint8_t)(e->acked + emit.from);
		tell_segment(&f.s, f.to);
		put(&f);
		if (++round > ROUND_MAX)
			violate("a storm of segments");
	}
	tcp_check(&e->tcp);
	if (events & TCP_EVENT_TIMEOUT)
		violate("an end gave up");
	bool outstanding = e->tcp.snd_una != e->tcp.snd_nxt || e->written != e->acked;
	if (e->tcp.state == TCP_CLOSED)
		e->over = true;
	else if (outstanding && tcp_next_at(&e->tcp) == TCP_NEVER)
		violate("something is outstanding, and no timer runs");
	else if (tcp_next_at(&e->tcp) <= world.now_us)
		violate("a deadline that has passed stays");
}

static void
accept(struct end *e, const struct end *peer, const struct frame *f, const struct tcp_accept *a)
{
	if (a->skip + a->take > f->s.payload_len)
		violate("more bytes accepted than came");
	for (unsigned i = 0; i < a->take; i++) {
		unsigned at = e->received + a->at + i;
		if (at != (unsigned)f->first + a->skip + i || at >= peer->written)
			violate("a byte in the wrong place");
		if (e->here >> at & 1)
			violate("a byte accepted twice");
		e->here |= (uint8_t)(1u << at);
	}
	e->received = (uint8_t)(e->received + a->ready);
	if ((e->here & ((1u << e->received) - 1)) != (1u << e->received) - 1)
		violate("a byte is ready that never came");
	e->acked = (uint8_t)(e->acked + a->acked);
	if (e->acked > e->written)
		violate("more acknowledged than written");
	if (a->events & TCP_EVENT_FIN) {
		e->peer_done = true;
		if (!peer->closed || e->received != peer->written)
			violate("the end of the stream before all of it");
	}
	if (!scene->slow_reader)
		e->read = e->received;
}

static void
input(const struct frame *f)
{
	struct end *e = &world.ends[f->to], *peer = &world.ends[!f->to];
	struct tcp_accept a;
	struct frame answer;
	memset(&answer, 0, sizeof(answer));
	answer.to = !f->to;
	if (e->over || (e->listens && (f->s.flags & (TCP_SYN | TCP_ACK | TCP_RST)) != TCP_SYN)) {
		if (tcp_reset_for(&f->s, &answer.s))
			put(&answer);
		return;
	}
	if (e->listens) {
		tcp_open_passive(&e->tcp, &configs[f->to], &f->s, 0x7ffffffeu, world.now_us);
		e->listens = false;
		return;
	}
	tcp_seq una = e->tcp.snd_una, nxt = e->tcp.rcv_nxt;
	bool known = e->tcp.state != TCP_SYN_SENT;
	tcp_input(&e->tcp, &f->s, world.now_us, &a);
	if (seq_lt(e->tcp.snd_una, una) || (known && seq_lt(e->tcp.rcv_nxt, nxt)))
		violate("SND.UNA or RCV.NXT moved back");
	accept(e, peer, f, &a);
	/* If its last ACK is lost, an end may get an RST after the other has gone. It had received
	 * everything. */
	bool had_all = peer->over && peer->received == e->written;
	if ((a.events & (TCP_EVENT_RESET | TCP_EVENT_REFUSED)) && !had_all)
		violate("a connection was reset");
}

/* ---- steps ---- */

static uint64_t
next_timer(unsigned *which)
{
	uint64_t at = TCP_NEVER;
	for (unsigned i = 0; i < 2; i++) {
		const struct end *e = &world.ends[i];
		uint64_t mine = e->over || e->listens ? TCP_NEVER : tcp_next_at(&e->tcp);
		if (mine < at) {
			at = mine;
			*which = i;
		}
	}
	return at;
}

static bool
may_write(const struct end *e)
{
	bool open = e->tcp.state == TCP_ESTABLISHED || e->tcp.state == TCP_CLOSE_WAIT;
	return open && !e->closed && world.ends[0].written + world.ends[1].written < BYTES;
}

static bool
may_close(const struct end *e)
{
	return !e->closed && !e->over && !e->listens && e->tcp.state >= TCP_SYN_RECEIVED;
}

static void
take_frame(unsigned index, struct frame *f)
{
	memcpy(f, &world.link[index], sizeof(*f));
	world.frames--;
	memmove(&world.link[index], &world.link[index + 1],
		(world.frames - index) * sizeof(world.link[0]));
	memset(&world.link[world.frames], 0, sizeof(world.link[0]));
}

/* Clears fields without a meaning in this state; otherwise equal states would look different. */
static void
clean(struct end *e)
{
	struct tcp_recovery *recovery = &e->recovery;
	struct tcp *t = &e->tcp;
	t->heard_at_us = t->tune_at_us = 0; /* no keepalive, and a buffer that does not grow */
	if ((t->marks & TCP_MARK_TIMING) == 0)
		t->timed_at_us = t->timed_seq = 0;
	if (t->challenge_at_us <= world.now_us)
		t->challenge_at_us = 0;
	if (t->recovery == NULL) {
		memset(recovery, 0, sizeof(*recovery));
		return;
	}
	memset(&recovery->scoreboard.runs[recovery->scoreboard.count], 0,
	       (SCOREBOARD_RUNS_MAX - recovery->scoreboard.count) *
		       sizeof(recovery->scoreboard.runs[0]));
	memset(&recovery->ooo.at[recovery->ooo.count], 0,
	       (RANGES_MAX - recovery->ooo.count) * sizeof(recovery->ooo.at[0]));
}

/* False: this step is not possible now. */
static bool
take_step(struct step step)
{
	struct frame f;
	struct end *e = &world.ends[step.which & 1];
	unsigned who = step.which;
	switch ((enum act)step.act) {
	case ACT_COPY:
	case ACT_DELIVER:
	case ACT_LOSE:
		if (step.which >= world.frames ||
		    (step.act == ACT_COPY && (!scene->duplicates || world.copied > 0)))
			return false;
		world.copied += step.act == ACT_COPY;
		f = world.link[step.which];
		if (step.act != ACT_COPY)
			take_frame(step.which, &f);
		who = f.to;
		if (step.act == ACT_LOSE)
			return true;
		input(&f);
		break;
	case ACT_TIMER:
		if (next_timer(&who) == TCP_NEVER || who != step.which)
			return false;
		world.now_us = next_timer(&who);
		break;
	case ACT_WRITE:
		if (step.which > 1 || !may_write(e))
			return false;
		e->written++;
		break;
	case ACT_CLOSE:
		if (step.which > 1 || !may_close(e))
			return false;
		tcp_close(&e->tcp, world.now_us);
		e->closed = true;
		break;
	case ACT_READ:
		if (step.which > 1 || e->read == e->received || e->over)
			return false;
		e->read = e->received;
		break;
	case ACT_COUNT:
		return false;
	}
	output(who);
	clean(&world.ends[0]);
	clean(&world.ends[1]);
	return true;
}

/* From here on nothing is lost: both ends write, read and close, and must finish. */
static void
must_end(void)
{
	for (unsigned i = 0; i < CALM_STEPS; i++) {
		if (world.ends[0].over && world.ends[1].over)
			return;
		bool moved = take_step((struct step){ACT_DELIVER, 0});
		for (uint8_t end = 0; !moved && end < 2; end++)
			moved = take_step((struct step){ACT_READ, end}) ||
				take_step((struct step){ACT_WRITE, end}) ||
				take_step((struct step){ACT_CLOSE, end});
		if (!moved && !take_step((struct step){ACT_TIMER, 0}) &&
		    !take_step((struct step){ACT_TIMER, 1}))
			break;
	}
	violate(world.ends[0].over || world.ends[1].over ? "one end never closes"
							 : "neither end closes");
}

/* ---- known states ---- */

static uint64_t
hash_world(void)
{
	const uint8_t *at = (const uint8_t *)&world;
	uint64_t a = 0x9e3779b97f4a7c15ull;
	for (size_t i = 0; i + 8 <= sizeof(world); i += 8) {
		uint64_t word;
		memcpy(&word, at + i, 8);
		unsigned __int128 product =
			(unsigned __int128)(a ^ word) * (0xd6e8feb86659fd93ull + 2 * i);
		a = (uint64_t)product ^ (uint64_t)(product >> 64) ^ word;
	}
	return a;
}

static void seen_grow(void);

/* True: the state was reached before with at least as many steps left. */
static bool
was_seen(uint64_t hash, unsigned left)
{
	if (2 * seen.count >= seen.mask)
		seen_grow();
	uint64_t key = hash | 15, i = (hash >> 4) & seen.mask;
	while (seen.at[i] != 0 && (seen.at[i] | 15) != key)
		i = (i + 1) & seen.mask;
	if (seen.at[i] != 0 && (seen.at[i] & 15) >= left)
		return true;
	seen.count += seen.at[i] == 0;
	seen.at[i] = (key & ~15ull) | left;
	return false;
}

static void
seen_grow(void)
{
	struct seen old = seen;
	seen.mask = 4 * old.mask + 3;
	seen.count = 0;
	seen.at = calloc(seen.mask + 1, sizeof(*seen.at));
	if (seen.at == NULL) {
		fprintf(stderr, "sim_explore: no memory for %llu states\n",
			(unsigned long long)seen.mask);
		exit(2);
	}
	for (uint64_t i = 0; old.at != NULL && i <= old.mask; i++)
		if (old.at[i] != 0)
			was_seen(old.at[i], old.at[i] & 15);
	free(old.at);
}

static void
explore(unsigned depth, unsigned left)
{
	struct world before;
	memcpy(&before, &world, sizeof(world));
	if (left == 0) {
		ends_reached++;
		must_end();
		memcpy(&world, &before, sizeof(world));
		return;
	}
	for (unsigned act = 0; act < ACT_COUNT; act++) {
		for (unsigned which = 0; which < LINK_MAX; which++) {
			path[depth] = (struct step){(uint8_t)act, (uint8_t)which};
			if (!take_step(path[depth]))
				continue;
			steps_taken++;
			if (!was_seen(hash_world(), left - 1))
				explore(depth + 1, left - 1);
			memcpy(&world, &before, sizeof(world));
		}
	}
	path[depth].act = ACT_COUNT;
}

static void
begin(void)
{
	memset(&world, 0, sizeof(world));
	world.now_us = START_US;
	for (unsigned i = 0; i < 2; i++) {
		struct end *e = &world.ends[i];
		tcp_config_defaults(&configs[i], 1500);
		configs[i].rcv_buffer = configs[i].rcv_buffer_initial = scene->buffer;
		configs[i].wscale = 0;
		configs[i].delayed_ack_us = 0;
		configs[i].syn_retries = UINT8_MAX; /* never give up */
		configs[i].give_up_us = UINT64_MAX;
		configs[i].timestamps = false;
		configs[i].sack = scene->sack;
		configs[i].recovery_pool = &e->pool;
		tcp_recovery_pool_init(&e->pool, &e->recovery, 1);
		if (i == 0 || scene->simultaneous)
			tcp_open_active(&e->tcp, &configs[i], 0xfffffffeu - i * 1000, START_US);
		else
			e->listens = true;
	}
	for (unsigned i = 0; i < DEPTH_MAX; i++)
		path[i].act = ACT_COUNT;
	output(0);
	output(1);
	while (scene->established && world.frames > 0)
		take_step((struct step){ACT_DELIVER, 0});
}

int
main(int argc, char **argv)
{
	static const struct option options[] = {
		{"depth", 1, NULL, 'd'}, {"scene", 1, NULL, 's'}, {NULL, 0, NULL, 0}};
	long depth = 7;
	const char *only = NULL;
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
		if (c == 'd')
			depth = strtol(optarg, NULL, 10);
		else if (c == 's')
			only = optarg;
		else
			return 2;
	}
	if (depth < 1 || depth >= DEPTH_MAX) {
		fprintf(stderr, "sim_explore: --depth 1 to %d\n", DEPTH_MAX - 1);
		return 2;
	}
	for (size_t i = 0; i < sizeof(scenes) / sizeof(scenes[0]); i++) {
		scene = &scenes[i];
		if (only != NULL && strcmp(only, scene->name) != 0)
			continue;
		seen = (struct seen){0};
		steps_taken = ends_reached = 0;
		begin();
		explore(0, (unsigned)depth);
		printf("%s: depth %ld, %llu states, %llu steps, %llu of them the last\n",
		       scene->name, depth, (unsigned long long)seen.count,
		       (unsigned long long)steps_taken, (unsigned long long)ends_reached);
		free(seen.at);
	}
	return 0;
}
