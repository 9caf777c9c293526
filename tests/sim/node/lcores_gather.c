/* tests/sim/node/lcores_gather.c - cases of commands that go from lcore to lcore, as
 * app/cmd/gather.h has them. */
#include <string.h>

#include "tests/sim/node/lcores.h"

static uint64_t
memory_of(const struct host *host)
{
	uint64_t used = 0;
	for (unsigned i = 0; i < LCORES; i++)
		used += host->node.data[i]->allocator->used +
			host->node.data[i]->data_allocator->used;
	return used;
}

void
leave(struct caller *c, struct caller *admin, enum leaving how, int64_t id)
{
	if (how == HANGS_UP)
		caller_hang_up(c);
	else if (how == CLOSES)
		caller_close(c);
	else
		caller_say(admin, "CLIENT KILL ID %ld", id);
}

/* It asks all lcores, one of which is busy, and leaves before it has an answer. */
static void
ask_and_leave(struct host *host, struct caller *admin, const char *words, unsigned home,
	      unsigned busy, enum leaving how)
{
	struct caller c;
	struct answer id, answer;
	dial(&c, host, home);
	caller_ask(&c, &id, "CLIENT ID");
	freeze(host, busy, true);
	caller_say(&c, "%s", words);
	pass(1000);
	leave(&c, admin, how, id.number);
	pass(1000);
	freeze(host, busy, false);
	if (how == IS_KILLED)
		caller_hear(admin, &answer);
	pass(SOON_US);
	caller_hang_up(&c);
	pass(SOON_US);
}

void
who_asks_all_lcores_may_leave(struct host *host)
{
	static const char *const asks[] = {"INFO everything", "KEYS *", "CLIENT LIST", "RANDOMKEY"};
	struct caller admin;
	struct answer answer;
	uint64_t before = 0;
	dial(&admin, host, 2);
	for (unsigned i = 1; i <= LCORES; i++)
		caller_ask(&admin, &answer, "SET %s 1", key_of(i));
	uint32_t clients = atomic_load(&host->node.clients);
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = 0; i < 4 * LCORES * LCORES * LEAVINGS; i++)
			ask_and_leave(host, &admin, asks[i % 4], i / 4 % LCORES + 1,
				      i / 4 / LCORES % LCORES + 1, i / 4 / LCORES / LCORES);
		if (round == 0)
			before = memory_of(host);
	}
	expect(atomic_load(&host->node.clients) == clients, "%u clients, not %u",
	       atomic_load(&host->node.clients), clients);
	expect(memory_of(host) == before, "%lu bytes are used, %lu were before", memory_of(host),
	       before);
	caller_hang_up(&admin);
}

/* While KEYS waits for a busy lcore, a write to several lcores and a pause come before it: it
 * begins anew when the pause is over, and finds both keys. */
void
keys_begins_anew_after_a_pause(struct host *host)
{
	struct caller asks, writes, pauses;
	struct answer answer;
	for (unsigned home = 1; home <= LCORES; home++) {
		dial(&asks, host, home);
		dial(&writes, host, 2);
		dial(&pauses, host, 3);
		uint64_t before = memory_of(host);
		caller_ask(&writes, &answer, "DEL %s %s", key_of(1), key_of(3));
		freeze(host, 1, true);
		caller_say(&asks, "KEYS *");
		pass(1000);
		caller_say(&writes, "MSET %s 1 %s 1", key_of(1), key_of(3));
		pass(1000);
		caller_say(&pauses, "CLIENT PAUSE 300");
		pass(1000);
		freeze(host, 1, false);
		pass(SOON_US / 2);
		caller_hear(&writes, &answer);
		expect(strcmp(answer.text, "OK") == 0, "MSET: %s", answer.text);
		caller_hear(&asks, &answer);
		expect(answer.number == 2, "KEYS finds %ld", answer.number);
		caller_hang_up(&asks);
		caller_hang_up(&writes);
		caller_hang_up(&pauses);
		pass(CLOSE_US);
		expect(memory_of(host) <= before + 1000, "%lu bytes are used, %lu were before",
		       memory_of(host), before);
	}
}
