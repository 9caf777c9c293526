/* app/net/tcp/link.c - our own addresses on the link: ARP, neighbour discovery and MLD.
 *
 * Every lcore receives these frames and runs the same machines, so each has its own neighbour cache
 * and knows whether the IPv6 address may be used. Only the lcore that is not config.quiet sends the
 * answers and announcements.
 */
#include <string.h>

#include "app/net/tcp/stack_internal.h"

static void
say(struct stack *stack, const uint8_t *frame, uint16_t len)
{
	if (!stack->config.quiet && len > 0)
		stack_control_send(stack, frame, len);
}

static void
say_arp(struct stack *stack, const struct arp_packet *arp)
{
	if (!stack->config.quiet)
		neighbour_send_arp(stack, arp);
}

/* Every lcore sees the same events, and INFO adds up the counters of the data lcores. */
static void
count_once(struct stack *stack, _Atomic uint64_t *counter, bool happened)
{
	counter_add(counter, happened && stack->config.self <= 1);
}

void
link_rearm(struct stack *stack)
{
	uint64_t at = RTE_MIN(stack->nd.next_at_us, stack->mld.next_at_us);
	if (stack->config.feed != NULL)
		at = RTE_MIN(at, stack->feed_at_us);
	at = RTE_MIN(at, arp_next_at(&stack->arp));
	at = RTE_MIN(at, neighbour_cache_next_at(&stack->neighbours));
	stack->upkeep_at_us = RTE_MIN(at, stack->reassembly.expire_at_us);
}

void
link_init(struct stack *stack)
{
	nd_init(&stack->nd);
	mld_init(&stack->mld);
	if (stack->config.feed != NULL && !address_is_none(stack->config.host.ipv6)) {
		stack->nd.state = ND_ASSIGNED; /* by the kernel */
		stack->ipv6_state = ND_ASSIGNED;
		stack->config.host.ipv6_assigned = true;
	}
	neighbour_read_feed(stack);
	link_rearm(stack);
}

/* The groups are reported before the probes, so that a switch forwards other hosts' probes (RFC
 * 4862 5.4.2), and again when there is a source address that routers accept (RFC 3810 5.2.13). */
static void
follow_nd(struct stack *stack)
{
	enum nd_state state = stack->nd.state;
	if (state == stack_ipv6_state(stack))
		return;
	atomic_store_explicit(&stack->ipv6_state, state, memory_order_relaxed);
	stack->config.host.ipv6_assigned = state == ND_ASSIGNED;
	stack->neighbours.generation++; /* connections ask whether they may send */
	if (state != ND_DUPLICATE)
		mld_join(&stack->mld, stack->now_us);
}

enum nd_state
stack_ipv6_state(const struct stack *stack)
{
	return atomic_load_explicit(&stack->ipv6_state, memory_order_relaxed);
}

void
stack_announce(struct stack *stack)
{
	if (stack->config.feed != NULL)
		return;
	stack->link_is_new = true; /* before the first turn, the stack does not know the time */
	if (stack->config.host.address != 0)
		arp_announce(&stack->arp, stack->now_us);
	if (!address_is_none(stack->config.host.ipv6))
		nd_start(&stack->nd, stack->now_us);
	follow_nd(stack);
	link_rearm(stack);
}

void
stack_link_came_up(struct stack *stack, const uint8_t mac[6])
{
	memcpy(stack->config.host.mac.bytes, mac, MAC_SIZE);
	stack->config.segmentation.mbufs_max = stack->long_mbufs_max;
	stack_announce(stack); /* the switch may have forgotten us */
}

uint64_t
stack_mute_us(const struct stack *stack)
{
	return stack->mute_us;
}

/* Other frames prove less: a switch sends its own while it still blocks the port. If requests were
 * lost, so may the announcements have been, and a router would keep our former MAC. */
static void
hear_neighbour(struct stack *stack)
{
	uint64_t now_us = stack->now_us;
	if (!neighbour_cache_link_works(&stack->neighbours, now_us))
		return;
	if (stack->mute_us == 0 && now_us < stack->started_us + NEIGHBOUR_MUTE_US)
		stack->mute_us = now_us - stack->started_us;
	if (!stack->neighbours.has_repeated)
		return;
	if (stack->config.host.address != 0)
		arp_announce(&stack->arp, now_us);
	nd_announce(&stack->nd, now_us);
}

void
link_input_arp(struct stack *stack, const struct arp_packet *arp)
{
	struct arp_outcome outcome;
	struct service_heard heard;
	if (service_heard_in_arp(&stack->config.host, arp, &heard))
		service_hear(stack, &heard);
	arp_input(&stack->config.host, &stack->neighbours, arp, stack->now_us, &outcome);
	count_once(stack, &stack->counters.arp_conflicts, outcome.conflict);
	if (outcome.reply)
		say_arp(stack, &outcome.packet);
	if (outcome.resolved)
		neighbour_release(stack, outcome.index);
	if (arp->target == stack->config.host.address && arp->sender != arp->target)
		hear_neighbour(stack);
	link_rearm(stack);
}

bool
link_input_nd(struct stack *stack, const uint8_t *frame, const struct packet *packet)
{
	struct nd_message message;
	struct nd_outcome outcome;
	struct service_heard heard;
	if (!nd_decode(frame, packet, &message))
		return false;
	if (service_heard_in_nd(&stack->config.host, &message, &heard))
		service_hear(stack, &heard);
	nd_input(&stack->nd, &stack->config.host, &stack->neighbours, &message, stack->now_us,
		 &outcome);
	count_once(stack, &stack->counters.ipv6_conflicts, outcome.conflict);
	say(stack, outcome.reply, outcome.reply_len);
	if (outcome.resolved)
		neighbour_release(stack, outcome.index);
	if (outcome.reply_len > 0 || (message.is_advertisement && message.solicited))
		hear_neighbour(stack);
	follow_nd(stack);
	link_rearm(stack);
	return true;
}

bool
link_input_mld(struct stack *stack, const uint8_t *frame, const struct packet *packet)
{
	bool valid = mld_input(&stack->mld, &stack->config.host, frame, packet, &stack->prng,
			       stack->now_us);
	link_rearm(stack);
	return valid;
}

static void
tick_ipv6(struct stack *stack)
{
	const struct packet_host *host = &stack->config.host;
	uint8_t frame[ND_FRAME_MAX], report[MLD_FRAME_MAX];
	uint16_t len, report_len;
	do {
		len = nd_tick(&stack->nd, host, stack->now_us, frame);
		follow_nd(stack);
		while ((report_len = mld_tick(&stack->mld, host, stack->now_us, report)) > 0)
			say(stack, report, report_len);
		say(stack, frame, len);
	} while (len > 0);
}

void
link_tick(struct stack *stack)
{
	struct arp_packet announcement;
	if (stack->link_is_new) {
		stack->link_is_new = false;
		stack->started_us = stack->started_us != 0 ? stack->started_us : stack->now_us;
		neighbour_cache_link_is_new(&stack->neighbours, stack->now_us);
	}
	if (arp_tick(&stack->arp, &stack->config.host, stack->now_us, &announcement))
		say_arp(stack, &announcement);
	tick_ipv6(stack);
}
