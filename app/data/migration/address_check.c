/* app/data/migration/address_check.c - asks the control lcore for PINGs, until one is answered that
 * has left after the connection was made. */
#include "app/data/migration/address_check.h"

#include "app/data/migration/migration.h"
#include "app/net/resp/link.h"
#include "app/sys/threads/idle.h"

#define PROBE_US 5000 /* a request does nothing while an earlier PING is unanswered */

void
address_check_begin(struct address_check *check, const struct migration_lcore *l,
		    const struct peer *peer)
{
	uint8_t secret[PEER_SECRET_LEN];
	*check = (struct address_check){.node = peer->id, .port = peer->port};
	memcpy(check->ip, peer->ip, BUS_IP_LEN);
	check->is_due = server_config(l->repl->server)->masterauth.len > 0 ||
			peers_secret(&l->node->peers, secret);
}

bool
address_check_passes(struct address_check *check, const struct migration_lcore *l,
		     const struct link *link, uint64_t now_us)
{
	struct peer peer;
	if (!link->connected || !check->is_due)
		return link->connected;
	if (check->connected_us == 0)
		check->connected_us = now_us;
	uint32_t index =
		peers_find(&l->node->peers, (struct span){check->node.bytes, NODE_ID_LEN}, &peer);
	if (index == PEER_NONE || strcmp(peer.ip, check->ip) != 0 || peer.port != check->port)
		return false;
	check->is_due = peer.acked_ms < check->connected_us / 1000;
	if (check->is_due && now_us >= check->probe_at_us) {
		const struct repl *repl = l->repl->node;
		check->probe_at_us = now_us + PROBE_US;
		atomic_store(&repl->facts->slot_claim.probes[index], true);
		atomic_store(&repl->facts->slot_claim.has_probes, true);
		idle_wake(repl->control_idle);
	}
	return !check->is_due;
}
