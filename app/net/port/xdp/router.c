/* app/net/port/xdp/router.c - after a change the cache is asked for again, not emptied, so that
 * connections whose route has stayed notice nothing. */
#include "app/net/port/xdp/router.h"

#include <rte_common.h>
#include <rte_random.h>

#include "app/sys/process/routing.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/monotonic.h"
#include "proto/inet/neighbour_feed.h"

#define CHANGE_PAUSE_MS 50   /* changes come in groups */
#define REFRESH_STEP    64   /* questions, before SYNs get their turn */
#define IPSEC_PAUSE_MS  1000 /* between questions, while there are policies */
#define LATE_PAUSE_MS   (2 * FEED_PAUSE_MAX_US / 1000)

/* ---- IPsec ---- */

/* Any policy counts, because only the kernel can tell which connections it applies to. */
static void
follow_ipsec(struct router *r)
{
	bool before = r->has_ipsec;
	r->has_ipsec = routing_may_use_ipsec(r->policies);
	if (r->has_ipsec == before)
		return;
	xdp_program_leave_syns(r->program, r->has_ipsec);
	if (r->has_ipsec)
		log_notice("This machine has IPsec policies, or does not let the node count them: "
			   "the kernel serves new clients in place of XDP");
	else
		log_notice("This machine has no IPsec policies any more: XDP serves new clients");
}

/* ---- addresses ---- */

static void
log_address(const struct router *r, enum address_family family, bool served)
{
	char text[ADDRESS_TEXT_MAX];
	address_text(r->own.of[family].own, text);
	if (served)
		log_notice("The interface has got the node's address %s: XDP serves it", text);
	else
		log_warning("The interface has lost the node's address %s: the kernel serves other "
			    "addresses, and XDP waits for this one",
			    text);
}

/* Returns the families whose state has changed. */
static unsigned
serve_addresses(struct router *r, uint64_t now_ms)
{
	unsigned before = r->served;
	r->served = r->present;
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		if (now_ms < r->usable_at_ms[family]) {
			r->served &= ~(1u << family);
			r->refresh_at_ms = RTE_MIN(r->refresh_at_ms, r->usable_at_ms[family]);
		}
		xdp_program_set_address(r->program, family,
					r->served & 1u << family ? r->own.of[family].own
								 : ADDRESS_NONE);
	}
	return before ^ r->served;
}

static unsigned
read_interface(struct router *r, uint64_t now_ms)
{
	const struct router_settings *s = &r->settings;
	const struct networks before = r->own;
	struct interface now;
	if (interface_read(s->interface, &now) == 0) {
		r->mtu[ADDRESS_IPV4] = now.mtu;
		r->mtu[ADDRESS_IPV6] = interface_ipv6_mtu(&now);
	}
	int present = interface_follow_addresses(
		s->interface, s->takes_late_addresses ? &s->bind : NULL, &r->own);
	r->refresh_at_ms = present < 0 ? now_ms + CHANGE_PAUSE_MS : UINT64_MAX;
	if (present >= 0)
		r->present = (unsigned)present;
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		if (networks_have(&before, family) || !networks_have(&r->own, family))
			continue;
		atomic_store(&r->routes.late_address[family], &r->own.of[family].own);
		r->usable_at_ms[family] = now_ms + LATE_PAUSE_MS;
	}
	return serve_addresses(r, now_ms);
}

void
router_init(struct router *r, const struct router_settings *settings,
	    const struct xdp_program *program, int requests, int policies)
{
	r->settings = *settings;
	r->program = program;
	r->requests = requests;
	r->policies = policies;
	r->own = settings->networks;
	r->refreshed = ROUTES_MAX;
	r->routes.secret = rte_rand();
	follow_ipsec(r);
	read_interface(r, monotonic_ms());
	if (r->present == 0)
		log_warning("The interface has no address for the node yet: XDP waits for one, and "
			    "the kernel serves the machine's other addresses. For a port of a bond "
			    "or bridge, set interface to the bond or bridge");
}

/* ---- routes ---- */

static struct route
route_for(struct router *r, const struct flow *key)
{
	enum address_family family = address_family(key->remote);
	struct routing_answer answer;
	struct route route = {.hop = ADDRESS_NONE, .mtu = 0};
	if ((r->present & 1u << family) == 0 ||
	    !routing_ask(r->requests, key, r->own.of[family].own, r->settings.interface, &answer))
		return route;
	route.mtu = answer.mtu != 0 ? RTE_MIN(answer.mtu, r->mtu[family]) : r->mtu[family];
	if (answer.interface == r->settings.interface)
		route.hop = answer.hop;
	return route;
}

bool
router_ask(struct router *r, const struct flow *key)
{
	struct route route = route_for(r, key);
	routes_put(&r->routes, key, &route);
	r->last_key = *key;
	r->last_routed_ms = address_is_none(route.hop) ? 0 : monotonic_ms();
	return !address_is_none(route.hop);
}

/* A client that opens many connections costs one question for its route in each millisecond. */
bool
router_admits(struct router *r, const struct flow *flow)
{
	const struct flow key = routes_key(*flow);
	follow_ipsec(r);
	bool is_known = r->last_routed_ms == monotonic_ms() && r->refresh_at_ms == UINT64_MAX &&
			r->refreshed == ROUTES_MAX && key.local_port == r->last_key.local_port &&
			address_equal(key.remote, r->last_key.remote);
	return !r->has_ipsec && (is_known || router_ask(r, &key));
}

void
router_note_change(struct router *r)
{
	r->refresh_at_ms = RTE_MIN(r->refresh_at_ms, monotonic_ms() + CHANGE_PAUSE_MS);
}

int
router_refresh(struct router *r)
{
	struct flow key;
	if (r->has_ipsec)
		follow_ipsec(r);
	if (r->refreshed == ROUTES_MAX && r->refresh_at_ms == UINT64_MAX)
		return r->has_ipsec ? IPSEC_PAUSE_MS : -1;
	uint64_t now_ms = monotonic_ms();
	if (r->refreshed == ROUTES_MAX) {
		if (now_ms < r->refresh_at_ms)
			return (int)(r->refresh_at_ms - now_ms);
		unsigned changed = read_interface(r, now_ms);
		for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
			if (changed & 1u << family)
				log_address(r, family, r->served & 1u << family);
		r->refreshed = 0;
	}
	for (unsigned asked = 0; asked < REFRESH_STEP && r->refreshed < ROUTES_MAX;) {
		if (routes_key_at(&r->routes, r->refreshed++, &key)) {
			router_ask(r, &key);
			asked++;
		}
	}
	return 0;
}
