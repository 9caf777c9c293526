/* app/net/tcp/path_mtu.c - the path MTUs that routers have reported, for later connections to the
 * same hosts (RFC 1191 6.2, RFC 8201 5.2). Routers limit the rate of their reports, so a connection
 * that needs one of its own may wait for several timeouts. */
#include "app/net/tcp/stack_internal.h"

#define PLACES 8u /* of the table, in which one address may be */

/* Returns the host's entry, or else the one of its places that expires first. */
static struct narrow_path *
place_of(struct stack *stack, struct address remote)
{
	uint32_t hash = flow_hash(stack, &(struct flow){.remote = remote});
	struct narrow_path *oldest = &stack->paths[hash % STACK_PATHS_MAX];
	for (uint32_t i = 0; i < PLACES; i++) {
		struct narrow_path *path = &stack->paths[(hash + i) % STACK_PATHS_MAX];
		if (address_equal(path->address, remote))
			return path;
		if (path->until_us < oldest->until_us)
			oldest = path;
	}
	return oldest;
}

void
path_mtu_remember(const struct conn *conn)
{
	struct stack *stack = conn->stack;
	struct address remote = conn->head.remote_address;
	uint16_t options = conn->tcp.marks & TCP_MARK_TIMESTAMPS ? TCP_TS_SIZE : 0;
	stack->paths_until_us = stack->now_us + STACK_PATH_US;
	*place_of(stack, remote) =
		(struct narrow_path){.address = remote,
				     .until_us = stack->paths_until_us,
				     .mss = (uint16_t)(conn->tcp.snd_mss + options)};
}

uint16_t
path_mtu_mss(struct stack *stack, struct address remote)
{
	if (stack->now_us >= stack->paths_until_us)
		return UINT16_MAX;
	const struct narrow_path *path = place_of(stack, remote);
	bool is_known = address_equal(path->address, remote) && stack->now_us < path->until_us;
	return is_known ? path->mss : UINT16_MAX;
}
