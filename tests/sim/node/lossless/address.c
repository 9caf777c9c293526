/* tests/sim/node/lossless/address.c - a *tenure* is the time from the first announcement of one
 * process to the first of another. */
#include "tests/sim/node/lossless/address.h"

#include <stdcountof.h>
#include <stdio.h>

#include "app/node/cluster/cluster_node_state.h"
#include "app/node/service_address/service.h"
#include "cluster/core/view.h"
#include "proto/base/bytes.h"
#include "proto/base/elapsed.h"
#include "proto/inet/arp.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/scheduler.h"

constexpr uint64_t LOOK_US = 1000;
constexpr uint64_t SETTLE_US = 30'000'000;
constexpr uint64_t AT_ONCE_US = 100'000;
/* The rounds come after 0, 0.6, 1.8 and 4.2 s. A client may send its answer to the first one to the
 * old MAC, or may have used up its challenge ACK (RFC 5961 7). */
constexpr uint64_t SOON_US = 1'000'000;
constexpr uint64_t ALL_ROUNDS_US = 5'000'000;

static const char *const commands[] = {"PING", "BLPOP nothing 0", "SUBSCRIBE nothing"};

enum fate {
	CONNECTS,
	WAITS, /* at the present holder */
	MUST_END,
	UNKNOWN,   /* to all members that run */
	FORGOTTEN, /* by the successor, which has restarted */
	SUCCESSOR_FAILED,
};

struct address_waiter {
	struct caller caller;
	const char *command;
	enum fate fate;
	unsigned known_to[MEMBERS_MAX]; /* the boot of each member that knows of it; 0: none */
	bool has_lost_frame;            /* in this tenure */
};

static struct {
	struct shard *shard;
	struct address_totals *totals;
	unsigned holder, boot; /* of this tenure */
	uint64_t since_us, term;
	struct address_waiter waiters[2 * countof(commands)];
	unsigned running;
	bool stopping;
	int task;
} watch;

/* A host stays alive for a while after a crash, until its keeper has reset the clients. */
static bool
runs(const struct host *host)
{
	return host->alive && !host_has_ended(host);
}

static bool
has_lease(const struct host *host)
{
	uint64_t until_us = runs(host) ? atomic_load(&host->node.repl->fences.lease_until_us) : 0;
	return until_us != UINT64_MAX && clock_now_us(&host->node.clock) < until_us;
}

static struct address_service_figures
figures_of(unsigned member)
{
	const struct host *host = &watch.shard->hosts[member];
	return host->alive ? address_service_figures(host->node.address_service)
			   : (struct address_service_figures){};
}

/* ---- announcements ---- */

static void
excuse_successor(void)
{
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++)
		if (w->fate == MUST_END)
			w->fate = SUCCESSOR_FAILED;
}

static enum fate
fate_under(const struct address_waiter *w, unsigned successor)
{
	unsigned knowing = 0;
	for (unsigned i = 0; i < watch.shard->members; i++) {
		const struct host *host = &watch.shard->hosts[i];
		if (i != w->caller.host && runs(host) && w->known_to[i] == host->boots)
			knowing |= BIT(i);
	}
	return (knowing & BIT(successor)) != 0 ? MUST_END : knowing != 0 ? FORGOTTEN : UNKNOWN;
}

static void
begin_tenure(const struct host *host)
{
	env_say("---- the address moves to n%u", host->id);
	watch.totals->moves += watch.holder != NOBODY;
	watch.holder = host->id;
	watch.boot = host->boots;
	watch.since_us = scheduler_now_us();
	excuse_successor();
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++) {
		w->has_lost_frame = false;
		if (w->fate == WAITS)
			w->fate = fate_under(w, host->id);
	}
}

static void
check_announcement(const struct host *host)
{
	const struct node *self = &host->node.cluster->cluster->nodes[0];
	for (unsigned i = 0; i < watch.shard->members; i++)
		if (i != host->id && has_lease(&watch.shard->hosts[i]))
			violate("two holders: n%u announces the address while n%u has a lease",
				host->id, i);
	if (!node_is_primary(self) || self->config_epoch < watch.term)
		violate("two holders: n%u announces the address in term %lu, after n%u in term %lu",
			host->id, self->config_epoch, watch.holder, watch.term);
	watch.term = self->config_epoch;
	if (host->id != watch.holder || host->boots != watch.boot)
		begin_tenure(host);
}

/* This checks the decision, because the frame may wait for a frozen lcore before it leaves. */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming): the linker's names */
typeof(service_write_announcement) __real_service_write_announcement,
	__wrap_service_write_announcement;

uint16_t
__wrap_service_write_announcement(const struct packet_host *host, enum address_family family,
				  uint8_t frame[SERVICE_FRAME_MAX])
{
	uint16_t len = __real_service_write_announcement(host, family, frame);
	if (len > 0 && watch.shard != nullptr)
		check_announcement(&watch.shard->hosts[host->mac.bytes[MAC_SIZE - 1]]);
	return len;
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

/* ---- waiters ---- */

/* A member that has heard of no successor answers ARP too, and may draw the clients to itself. */
static void
watch_frame(void *, unsigned from, unsigned to, struct span frame, bool is_lost)
{
	struct arp_packet arp;
	if (from != CLIENT_HOST && to != CLIENT_HOST)
		return;
	bool is_arp = load_be16(frame.at + 2 * MAC_SIZE) == ETHERTYPE_ARP &&
		      arp_decode(frame.at + ETHER_SIZE, ARP_FRAME_SIZE - ETHER_SIZE, &arp);
	if (is_arp && arp.sender == SERVICE_ADDRESS && from != watch.holder)
		excuse_successor();
	if (!is_lost)
		return;
	const uint8_t *port = frame.at + ETHER_SIZE + IP_SIZE + (to == CLIENT_HOST ? 2 : 0);
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++)
		w->has_lost_frame |= is_arp || load_be16(port) == w->caller.port;
}

static bool
holder_has_fault(void)
{
	const struct host *host = &watch.shard->hosts[watch.holder];
	if (!has_lease(host) || figures_of(host->id).state != HOLDER_HOLDING)
		return true;
	for (unsigned i = 0; i <= host->shape.data_lcores; i++)
		if (scheduler_is_frozen(host->tasks[i]))
			return true;
	return net_is_cut(host->id, CLIENT_HOST) || net_is_cut(CLIENT_HOST, host->id);
}

static void
watch_waiters(void *)
{
	for (;; scheduler_sleep(LOOK_US))
		for (struct address_waiter *w = watch.waiters;
		     w < watch.waiters + countof(watch.waiters); w++) {
			uint64_t us = scheduler_now_us() - watch.since_us;
			if (w->fate == MUST_END && holder_has_fault())
				excuse_successor();
			if (w->fate == MUST_END &&
			    us > (w->has_lost_frame ? ALL_ROUNDS_US : SOON_US))
				violate("left waiting: '%s' on port %u has not ended %lu ms after "
					"n%u "
					"announced the address",
					w->command, w->caller.port, us / 1000, watch.holder);
		}
}

static bool
begin_waiting(struct address_waiter *w)
{
	struct caller *c = &w->caller;
	struct answer answer;
	if (!caller_call_address(c, SERVICE_ADDRESS, watch.shard->lease_us))
		return false;
	caller_say(c, "%s", w->command);
	if (!caller_sent_all(c, watch.shard->lease_us))
		return false;
	if (w->command != commands[1])
		caller_hear_within(c, &answer, watch.shard->lease_us);
	return c->conn != nullptr;
}

static void
count_end(const struct address_waiter *w)
{
	struct address_totals *t = watch.totals;
	uint64_t us = scheduler_now_us() - watch.since_us;
	if (w->fate == MUST_END && !watch.stopping) {
		t->ended++;
		t->at_once += us <= AT_ONCE_US;
		t->longest_us = greater(t->longest_us, us);
	} else if (w->caller.gives_up) {
		t->left_unknown += w->fate == UNKNOWN;
		t->left_restart += w->fate == FORGOTTEN;
		t->left_fault += w->fate == SUCCESSOR_FAILED;
	}
}

static void
run_waiter(void *owner)
{
	struct address_waiter *w = owner;
	struct caller *c = &w->caller;
	for (; !watch.stopping; scheduler_sleep(1 + scheduler_random(THINK_US))) {
		if (begin_waiting(w)) {
			w->fate = c->host == watch.holder ? WAITS : UNKNOWN;
			while (!c->ended && !c->closing && !c->gives_up && !watch.stopping)
				scheduler_wait(NEVER);
			count_end(w);
		}
		caller_hang_up(c);
		*w = (struct address_waiter){.command = w->command,
					     .caller.task = scheduler_self()};
	}
	watch.running--;
}

/* Returns whether all wait at the holder. Those that nobody has to tell give up, as they would
 * after their keepalive. */
static bool
gather_waiters(void)
{
	bool all = true;
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++) {
		all &= w->fate == WAITS;
		if (w->fate > MUST_END && scheduler_now_us() > watch.since_us + SOON_US) {
			env_say("---- the waiter on port %u gives up", w->caller.port);
			w->caller.gives_up = true;
			scheduler_wake(w->caller.task, scheduler_now_us());
		}
	}
	return all;
}

/* ---- after the faults ---- */

static bool
has_one_holder(unsigned primary)
{
	for (unsigned i = 0; i < watch.shard->members; i++) {
		struct address_service_figures f = figures_of(i);
		if (address_to_ipv4(f.address.of[ADDRESS_IPV4]) != SERVICE_ADDRESS ||
		    f.state != (i == primary ? HOLDER_HOLDING : HOLDER_STANDBY))
			return false;
	}
	return watch.holder == primary;
}

/* An old count can be right by chance. So each member's must also have changed since the waiters
 * came, which the workload causes by connecting anew. */
struct counts {
	bool are_taken;
	uint64_t first[MEMBERS_MAX];
	unsigned changed; /* members */
};

static bool
all_know_clients(struct counts *counts)
{
	bool are_equal = true;
	for (unsigned i = 0; i < watch.shard->members; i++) {
		uint64_t count = figures_of(i).connections;
		if (!counts->are_taken)
			counts->first[i] = count;
		counts->changed |= count != counts->first[i] ? BIT(i) : 0;
		are_equal &= count == figures_of(watch.holder).connections &&
			     count >= countof(watch.waiters);
	}
	counts->are_taken = true;
	return are_equal && counts->changed == shard_members(watch.shard);
}

static void
fail(const char *after)
{
	for (unsigned i = 0; i < watch.shard->members; i++)
		printf("n%u: %s, %lu connections\n", i, holder_state_name(figures_of(i).state),
		       figures_of(i).connections);
	violate("no progress: the address has not settled %lu s after %s", SETTLE_US / 1'000'000,
		after);
}

bool
address_await(struct episode *e, const char *after)
{
	uint64_t until_us = scheduler_now_us() + SETTLE_US;
	struct counts counts = {};
	for (; !violated(); scheduler_sleep(LOOK_US)) {
		if (scheduler_now_us() > until_us) {
			fail(after);
		} else if (shard_settled_primary(e->shard) != e->p) {
			counts = (struct counts){};
			recovery_await(e, "a pending failover");
		} else if (!gather_waiters() || !has_one_holder(e->p)) {
			counts = (struct counts){};
		} else if (all_know_clients(&counts)) {
			for (struct address_waiter *w = watch.waiters;
			     w < watch.waiters + countof(watch.waiters); w++)
				for (unsigned i = 0; i < e->shard->members; i++)
					w->known_to[i] = e->shard->hosts[i].boots;
			return true;
		}
	}
	return false;
}

/* ---- life ---- */

void
address_start(struct shard *s, struct address_totals *totals)
{
	watch = (typeof(watch)){.shard = s, .totals = totals, .holder = NOBODY};
	net_tap(watch_frame, nullptr);
	watch.task = scheduler_start(watch_waiters, nullptr);
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++) {
		w->command = commands[watch.running++ % countof(commands)];
		w->caller.task = scheduler_start(run_waiter, w);
	}
}

void
address_stop(void)
{
	watch.stopping = true;
	scheduler_stop(watch.task);
	for (struct address_waiter *w = watch.waiters; w < watch.waiters + countof(watch.waiters);
	     w++)
		scheduler_wake(w->caller.task, scheduler_now_us());
	while (watch.running > 0)
		scheduler_sleep(LOOK_US);
	net_tap(nullptr, nullptr);
	watch.shard = nullptr;
}

void
address_print(const struct address_totals *t)
{
	printf("the address moved %lu times; successors ended %lu waiting connections, %lu of them "
	       "within %lu ms, the last after %lu ms\n"
	       "left waiting: %lu that no member knew of, %lu after a restart of the successor, "
	       "%lu after another fault of it\n",
	       t->moves, t->ended, t->at_once, AT_ONCE_US / 1000, t->longest_us / 1000,
	       t->left_unknown, t->left_restart, t->left_fault);
}
