/* tests/sim/node/lcores_gather.c - cases of commands that go from lcore to lcore, as
 * app/db/exec/gather.h has them. */
#include <string.h>

#include "tests/sim/node/env.h"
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
		caller_ask(&admin, &answer, "SET %s 1", key_name(i));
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

/* While KEYS waits for a busy lcore, a write to several slots and a pause arrive. */
void
keys_sees_all_of_a_write_or_nothing(struct host *host)
{
	struct caller asks, writes, pauses;
	struct answer answer;
	for (unsigned home = 1; home <= LCORES; home++) {
		dial(&asks, host, home);
		dial(&writes, host, 2);
		dial(&pauses, host, 3);
		caller_ask(&writes, &answer, "MSET %s 1 %s 1 %s 1", key_name(1), key_name(2),
			   key_name(3));
		uint64_t before = memory_of(host);
		caller_ask(&writes, &answer, "DEL %s %s", key_name(1), key_name(3));
		freeze(host, 1, true);
		caller_say(&asks, "KEYS *");
		pass(1000);
		caller_say(&writes, "MSET %s 1 %s 1", key_name(1), key_name(3));
		pass(1000);
		caller_say(&pauses, "CLIENT PAUSE 300");
		pass(1000);
		freeze(host, 1, false);
		pass(SOON_US / 2);
		caller_hear(&writes, &answer);
		expect(strcmp(answer.text, "OK") == 0, "MSET: %s", answer.text);
		caller_hear(&asks, &answer);
		expect(answer.count == 1 || answer.count == 3, "KEYS finds %s", answer.text);
		caller_hang_up(&asks);
		caller_hang_up(&writes);
		caller_hang_up(&pauses);
		pass(CLOSE_US);
		expect(memory_of(host) <= before + 1000, "%lu bytes are used, %lu were before",
		       memory_of(host), before);
	}
}

static void
release_nothing(struct allocator *allocator, void *at, size_t size)
{
	(void)allocator, (void)at, (void)size;
}

/* Stops the receiver, and fills its ring with mail that has no effect. */
static void
fill_ring(struct host *host, unsigned from, unsigned to)
{
	static struct allocator allocator = {.release = release_nothing};
	static struct remote_part part = {.allocator = &allocator};
	freeze(host, to, true);
	while (mail_send(host->node.mailboxes, from, to, MAIL_PART_DONE, (uintptr_t)&part, 0))
		;
}

/* Each ring on the way of two INFOs is full in turn. The receiver then acts on the first while the
 * sender still has the second to send. */
void
waiters_pass_full_rings(struct host *host)
{
	static const unsigned way[] = {1, 3, 2, 1};
	struct caller c[2];
	struct answer answer;
	dial(&c[0], host, 1);
	dial(&c[1], host, 1);
	for (unsigned step = 0; step < 3; step++) {
		const struct serve_counters *counters = &serve_of(host, way[step])->counters;
		freeze(host, way[step], true);
		for (unsigned i = 0; i < 2; i++)
			caller_say(&c[i], "INFO clients");
		pass(QUICK_US);
		fill_ring(host, way[step], way[step + 1]);
		freeze(host, way[step], false);
		pass(QUICK_US);
		expect(counters->mail_full == 2, "%lu calls wait", counters->mail_full);
		env_preempt_after_mail(host->tasks[way[step]]);
		freeze(host, way[step + 1], false);
		for (unsigned i = 0; i < 2; i++) {
			caller_hear(&c[i], &answer);
			expect(strstr(answer.text, "connected_clients:2") != NULL, "INFO says %s",
			       answer.text);
		}
	}
}
