/* tests/stress/stream.c - several appenders and readers of one stream (app/data/stream/stream.h).
 *
 * A record contains the number of its lcore, its own number and length, and is filled with a byte
 * derived from these, so a reader notices torn or incomplete records. Some are longer than several
 * segments. One slow reader announces what it needs and must get everything. The others announce
 * nothing: they may fall behind, and then continue at the start of a record.
 */
#include "app/data/stream/stream.h"

#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>

#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define SEGMENT    (64u << 10)
#define OWN        16u
#define ON_DEMAND  50u
#define REFERENCED 2u
#define BACKLOG    (8u * SEGMENT)
#define WRITERS    3
#define READERS    3    /* the first one needs all records */
#define RECORDS    8000 /* of each writer; together they fill the memory several times */
#define HEAD       16
#define RECORD_MAX 700
#define LARGE_MAX  (3 * SEGMENT)
#define LARGE_ONE  400 /* one record in so many is large */
#define PIECE      3000
#define ROOM       ((uint64_t)(OWN + ON_DEMAND - STREAM_LCORES_MAX - REFERENCED) * SEGMENT)

struct run {
	struct stream stream;
	_Atomic unsigned writers_done;
	/* An offset at the end of a record, where a reader that fell behind continues. */
	_Atomic uint64_t latest;
	_Atomic uint64_t needing_at; /* position of the reader that needs all records */
	_Atomic uint64_t records_read, laps, given_back, longest_lag;
};

struct record {
	uint32_t mark, lcore, number, len;
};

static void
begin_stream(struct stream *stream)
{
	static alignas(64) uint8_t own[OWN * SEGMENT];
	void *more = mmap(NULL, ON_DEMAND * SEGMENT, PROT_READ | PROT_WRITE,
			  MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	THREADS_CHECK(more != MAP_FAILED);
	stream_init(stream,
		    &(struct stream_memory){.own = own,
					    .on_demand = more,
					    .own_count = OWN,
					    .on_demand_count = ON_DEMAND,
					    .segment = SEGMENT,
					    .referenced_max = REFERENCED},
		    BACKLOG);
}

static uint8_t
filling(const struct record *r, uint32_t i)
{
	return (uint8_t)(r->lcore * 31 + r->number * 7 + i);
}

static void
raise_to(_Atomic uint64_t *word, uint64_t value)
{
	uint64_t before = atomic_load(word);
	while (before < value && !atomic_compare_exchange_weak(word, &before, value))
		continue;
}

static void
write_records(struct run *run, unsigned self)
{
	uint8_t *bytes = malloc(LARGE_MAX);
	struct prng prng;
	prng_seed(&prng, self);
	for (uint32_t n = 0; n < RECORDS; n++) {
		struct record r = {.mark = 0x5ec04d, .lcore = self, .number = n};
		uint32_t most = prng_below(&prng, LARGE_ONE) == 0 ? LARGE_MAX : RECORD_MAX;
		r.len = HEAD + (uint32_t)prng_below(&prng, most - HEAD);
		memcpy(bytes, &r, HEAD);
		for (uint32_t i = HEAD; i < r.len; i++)
			bytes[i] = filling(&r, i);
		/* stream.h "Needed bytes are kept" holds while there is memory, since others may
		 * append as much at the same
		 *    time. */
		while (stream_end(&run->stream) + WRITERS * LARGE_MAX >
		       atomic_load(&run->needing_at) + ROOM - SEGMENT)
			sched_yield();
		raise_to(&run->latest,
			 stream_append(&run->stream, self, (struct span){bytes, r.len}));
	}
	free(bytes);
	atomic_fetch_add(&run->writers_done, 1);
}

struct reader {
	uint64_t at;
	int64_t last[WRITERS + 1]; /* number of the last record seen from each writer */
	uint32_t done;             /* bytes read of the current record */
	struct record record;
	uint8_t buffer[PIECE];
};

static void
check_head(struct reader *r)
{
	const struct record *record = &r->record;
	THREADS_CHECK(record->mark == 0x5ec04d && record->lcore >= 1 && record->lcore <= WRITERS);
	THREADS_CHECK(record->len >= HEAD && record->len < LARGE_MAX);
	int64_t *last = &r->last[record->lcore];
	/* stream.h "Order of offsets". */
	THREADS_CHECK(*last == -1 || (int64_t)record->number == *last + 1);
	*last = record->number;
}

static void
check_bytes(struct run *run, struct reader *r, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if (r->done < HEAD)
			((uint8_t *)&r->record)[r->done] = r->buffer[i];
		else
			THREADS_CHECK(r->buffer[i] == filling(&r->record, r->done));
		if (++r->done == HEAD)
			check_head(r);
		if (r->done < HEAD || r->done < r->record.len)
			continue;
		r->done = 0;
		atomic_fetch_add(&run->records_read, 1);
	}
	r->at += len;
}

static void
begin_again(struct run *run, struct reader *r)
{
	if (run != NULL) {
		r->at = atomic_load(&run->latest);
		atomic_fetch_add(&run->laps, 1);
	}
	r->done = 0;
	for (unsigned i = 1; i <= WRITERS; i++)
		r->last[i] = -1; /* the next number is not known */
}

/* The reader that needs everything reads in rare bursts; the second keeps up; the third stays where
 * records are being overwritten. */
static bool
waits(const struct run *run, unsigned reader, uint64_t lag, bool *bursts)
{
	if (reader == 1)
		*bursts = *bursts ? lag > 0 : lag > ROOM / 2;
	return (reader == 1 && !*bursts) || (reader == 3 && lag < BACKLOG - 2 * PIECE) ||
	       stream_end(&run->stream) == 0;
}

/* Reads half of the pieces by reference, which may lower *len. */
static bool
read_piece(struct stream *stream, struct reader *r, size_t *len)
{
	struct span bytes;
	struct stream_block *block =
		r->at / PIECE % 2 == 0 ? stream_reference(stream, r->at, *len, &bytes) : NULL;
	if (block == NULL)
		return stream_read(stream, r->at, r->buffer, *len);
	if (r->at / PIECE % 64 == 0)
		sched_yield();
	memcpy(r->buffer, bytes.at, bytes.len);
	*len = bytes.len;
	stream_release(stream, block);
	return true;
}

static void /* NOLINTNEXTLINE(readability-function-size): each check is a level of its macro */
read_records(struct run *run, unsigned reader)
{
	struct reader r = {.at = 0};
	bool bursts = false;
	begin_again(NULL, &r);
	for (;;) {
		bool over = atomic_load(&run->writers_done) == WRITERS;
		uint64_t committed = stream_committed(&run->stream);
		size_t len = committed > r.at ? (size_t)(committed - r.at) : 0;
		if (!over && waits(run, reader, len, &bursts)) {
			sched_yield();
			continue;
		}
		if (reader == 1)
			raise_to(&run->longest_lag, len);
		len = len < PIECE ? len : PIECE;
		if (len > 0 && !read_piece(&run->stream, &r, &len)) {
			THREADS_CHECK(reader != 1); /* stream.h "Needed bytes are kept" */
			THREADS_CHECK(r.at <
				      /* It was overwritten (stream.h "Overwritten bytes"). */
				      stream_oldest(&run->stream));
			begin_again(run, &r);
			continue;
		}
		check_bytes(run, &r, len);
		if (reader == 1) {
			stream_need(&run->stream, 1, r.at);
			atomic_store(&run->needing_at, r.at);
		}
		if (over && len == 0)
			break;
	}
	THREADS_CHECK(r.at == stream_end(&run->stream)); /* everything was committed, */
	THREADS_CHECK(r.done == 0);                      /* in whole records */
}

static void
to_the_kernel(void *at, size_t size)
{
	THREADS_CHECK(madvise(at, size, MADV_DONTNEED) == 0);
}

static void
give_back(struct run *run)
{
	while (atomic_load(&run->writers_done) < WRITERS) {
		atomic_fetch_add(&run->given_back,
				 stream_give_back(&run->stream, 2, to_the_kernel));
		sched_yield();
	}
}

static void
body(void *owner, unsigned self)
{
	if (self <= WRITERS)
		write_records(owner, self);
	else if (self <= WRITERS + READERS)
		read_records(owner, self - WRITERS);
	else
		give_back(owner);
}

/* ---- stream.h "Slow writers": a writer that lost its core in the middle ---- */

struct lap {
	struct stream stream;
	_Atomic bool filled;
};

#define SLOW_LEN 1000u

/* Lcore 1 stops in stream_append() after it has reserved its bytes and before it writes them. Lcore
 * 2 uses all memory. */
static void
lap_body(void *owner, unsigned self)
{
	static uint8_t bytes[ROOM / 2];
	struct lap *lap = owner;
	if (self == 2) {
		for (unsigned i = 0; i < 2; i++)
			stream_append(&lap->stream, 2, (struct span){bytes, sizeof(bytes)});
		atomic_store(&lap->filled, true);
		return;
	}
	while (stream_end(&lap->stream) < SLOW_LEN + ROOM)
		sched_yield();
	for (unsigned i = 0; i < 50; i++) { /* it would need less if it did not wait */
		usleep(10000);
		THREADS_CHECK(!atomic_load(&lap->filled));
	}
	THREADS_CHECK(stream_committed(&lap->stream) == 0);
	atomic_store(&lap->stream.writing[1].from, UINT64_MAX);
}

/* ---- a reader in the middle of an append, whatever the scheduler does ---- */

#define PAGE 4096u

static struct stream stopped;
static uint8_t *unreadable;
static _Atomic uint64_t committed_meanwhile = UINT64_MAX;

static void
on_fault(int number)
{
	(void)number;
	committed_meanwhile = stream_committed(&stopped);
	mprotect(unreadable, PAGE, PROT_READ);
}

/* The append stops at its first byte, because that cannot be read yet. */
static void
look_into_an_append(void)
{
	begin_stream(&stopped);
	unreadable = mmap(NULL, PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	THREADS_CHECK(unreadable != MAP_FAILED);
	sigaction(SIGSEGV,
		  &(struct sigaction){.sa_handler = on_fault, .sa_flags = (int)SA_RESETHAND}, NULL);
	stream_append(&stopped, 1, (struct span){unreadable, PAGE});
	THREADS_CHECK(committed_meanwhile == 0 && stream_committed(&stopped) == PAGE);
}

int
main(void)
{
	static struct run run;
	static struct lap lap;
	look_into_an_append();
	begin_stream(&run.stream);
	stream_need(&run.stream, 1, 0);
	threads_run(&run, WRITERS + READERS + 1, body);
	THREADS_CHECK(atomic_load(&run.records_read) > 0 && run.stream.referenced == 0);
	printf("%lu records read, %lu times fallen behind, %lu segments given back, %lu KB needed "
	       "at most\n",
	       atomic_load(&run.records_read), atomic_load(&run.laps), atomic_load(&run.given_back),
	       atomic_load(&run.longest_lag) >> 10);
	begin_stream(&lap.stream);
	atomic_store(&lap.stream.writers, 1u << 1);
	atomic_store(&lap.stream.writing[1].from, 0);
	atomic_store(&lap.stream.end, SLOW_LEN);
	threads_run(&lap, 2, lap_body);
	THREADS_CHECK(stream_committed(&lap.stream) == stream_end(&lap.stream));
	return 0;
}
