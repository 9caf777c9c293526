/* tests/sim/node/lcores_batches.c - a replica applies batches (app/db/exec/replay/batch.h) while
 * its lcores are suspended at random, and its clients read. The case plays the primary. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/data/repl/replica/sync_state.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/scheduler.h"

#define ROUNDS   60u
#define COUNTERS 90u
#define READS    12u /* after each round is sent */

static char text[1u << 20];
static size_t len;
static unsigned writes;

/* The words are separated by spaces. */
static void __attribute__((format(printf, 1, 2))) write_command(const char *format, ...)
{
	char line[128], *rest = line, *word;
	unsigned count = 1;
	va_list args;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	for (const char *at = line; *at != '\0'; at++)
		count += *at == ' ';
	writes += count > 1;
	len += (size_t)snprintf(text + len, sizeof(text) - len, "*%u\r\n", count);
	while ((word = strsep(&rest, " ")) != NULL)
		len += (size_t)snprintf(text + len, sizeof(text) - len, "$%zu\r\n%s\r\n",
					strlen(word), word);
}

/* Each counter becomes the round's number, in their order. The sum of from and to stays 0, and left
 * equals right. A message on each of two channels precedes the last counter. */
static void
write_round(unsigned round)
{
	for (unsigned i = 0; i < COUNTERS; i++) {
		if (i == COUNTERS - 1) {
			write_command("PUBLISH first %u", 2 * round - 1);
			write_command("PUBLISH second %u", 2 * round);
		}
		write_command("INCR c%u", i);
		if (i % 30 == 10) {
			write_command("MULTI");
			write_command("DECR from");
			write_command("RPUSH list %u", round);
			write_command("LTRIM list -1 -1");
			write_command("INCR to");
			write_command("EXEC");
		} else if (i % 30 == 20) {
			write_command("MSET left %u right %u", round * i, round * i);
		}
	}
}

static int64_t
read_counter(struct caller *c, unsigned number)
{
	struct answer answer;
	caller_ask(c, &answer, "MGET c%u", number);
	return answer.values[0];
}

static void
read_keys(struct caller readers[LCORES])
{
	struct answer answer;
	unsigned later = 1 + (unsigned)scheduler_random(COUNTERS - 1);
	unsigned earlier = (unsigned)scheduler_random(later);
	int64_t newer = read_counter(&readers[scheduler_random(LCORES)], later);
	int64_t older = read_counter(&readers[scheduler_random(LCORES)], earlier);
	expect(older >= newer, "c%u is %ld, and then c%u is %ld", later, newer, earlier, older);
	caller_ask(&readers[scheduler_random(LCORES)], &answer, "MGET from to left right");
	expect(answer.values[0] + answer.values[1] == 0, "a transaction is seen in part");
	expect(answer.values[2] == answer.values[3], "MSET is seen in part");
}

/* Reads the last counter as a subscriber. heard is the number of its last message. */
static void
read_as_subscriber(struct caller *c, int64_t *heard)
{
	struct answer answer;
	caller_say(c, "MGET c%u", COUNTERS - 1);
	for (caller_hear(c, &answer); answer.count == 3; ++*heard, caller_hear(c, &answer))
		expect(answer.values[2] == *heard + 1, "message %ld comes after %ld",
		       answer.values[2], *heard);
	expect(2 * answer.values[0] <= *heard, "round %ld is read after message %ld",
	       answer.values[0], *heard);
}

void
batches_show_the_order_of_the_primary(struct host *host)
{
	struct caller admin, link, readers[LCORES], subscriber;
	struct answer answer;
	int64_t heard = 0;
	dial(&admin, host, HOME);
	lead(&admin, &link);
	for (unsigned i = 0; i < LCORES; i++)
		dial(&readers[i], host, i + 1);
	dial(&subscriber, host, HOME);
	caller_ask(&subscriber, &answer, "HELLO 3");
	caller_ask(&subscriber, &answer, "SUBSCRIBE first");
	caller_ask(&subscriber, &answer, "SUBSCRIBE second");
	len = writes = 0;
	host->switch_one = 8;
	for (unsigned round = 1; round <= ROUNDS; round++) {
		size_t from = len;
		write_round(round);
		caller_lend(&link, text + from, len - from);
		for (unsigned i = 0; i < READS && round % 3 == 0; i++) {
			read_as_subscriber(&subscriber, &heard);
			read_keys(readers);
		}
	}
	pass(SOON_US);
	host->switch_one = 0;
	read_as_subscriber(&subscriber, &heard);
	expect(heard == 2 * ROUNDS, "%ld messages have come", heard);
	for (unsigned i = 0; i < COUNTERS; i++)
		expect(read_counter(&admin, i) == ROUNDS, "c%u differs from the primary's", i);
	caller_ask(&admin, &answer, "MGET to right");
	expect(answer.values[0] == 3 * ROUNDS && answer.values[1] == 80 * ROUNDS,
	       "to is %ld, and right is %ld", answer.values[0], answer.values[1]);
	expect(stream_end(&host->node.repl->stream) == len, "the offset is not the primary's");
	uint64_t batched = sync_batched_commands(host->node.repl->link);
	expect(2 * batched > writes, "only %lu of %u writes were in batches", batched, writes);
	for (unsigned i = 0; i < LCORES; i++)
		caller_hang_up(&readers[i]);
	caller_hang_up(&subscriber);
	caller_hang_up(&link);
	caller_hang_up(&admin);
}
