/* tests/sim/cluster/check_links.c - K8: connections are bounded (view.h "One link each way").
 *
 * cluster_check() asserts the two links per node of the view. This checker counts the open
 * connections of the process, and so finds those that the view forgot without closing them.
 */
#include "tests/sim/cluster/check.h"

#define LINKS_LOOK_EVERY 512
/* Two links, twice as many while old ones are replaced after a cut, and some handshakes. */
#define LINKS_PER_PEER 6
#define LINKS_SPARE    16

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	uint64_t *steps = state;
	if (++steps[h->index] % LINKS_LOOK_EVERY != 0)
		return;
	unsigned links = net_link_count(h), limit = LINKS_PER_PEER * w->host_count + LINKS_SPARE;
	if (links > limit)
		world_violate(w, VIOLATION_SAFETY, "K8: n%u holds %u connections, allowed are %u",
			      h->index + 1, links, limit);
}

const struct checker check_links = {
	.name = "links", .host_size = sizeof(uint64_t), .stepped = on_stepped};
