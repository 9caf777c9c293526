/* app/data/repl/set/handover.c - the connection has the login, address and transport of a link for
 * replication. Each step returns the next stage. */
#include "app/data/repl/set/handover.h"

#include <string.h>

#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/handler.h"
#include "app/sys/threads/resolver.h"

bool
set_handover_begin(struct repl *repl, const struct node_id *successor, uint64_t until_us)
{
	struct set_handover *h = &repl->set.handover;
	if (atomic_load(&h->stage) != SET_HANDOVER_IDLE)
		return false;
	h->successor = *successor;
	h->until_us = until_us;
	atomic_store(&h->stage, SET_HANDOVER_RESOLVES);
	idle_wake(&repl->idles[0]);
	return true;
}

static enum set_handover_stage
fail(struct repl_lcore *l, const char *reason)
{
	char label[PEER_LABEL_MAX];
	notes_add(l->notes, NOTE_WARNING, "SENTINEL FAILOVER to replica %s has failed: %s",
		  peers_label(l->node->peers, &l->node->set.handover.successor, label), reason);
	return SET_HANDOVER_IDLE;
}

static enum set_handover_stage
dial(struct repl_lcore *l, struct set_handover *h)
{
	struct peer peer;
	const struct span id = {h->successor.bytes, NODE_ID_LEN};
	if (peers_find(l->node->peers, id, &peer) == PEER_NONE)
		return fail(l, "it was forgotten");
	struct link_peer at = {.host = span_of(peer.ip),
			       .port = peer.port,
			       .tls = server_config(l->server)->tls_replication};
	enum link_status status = link_connect(&h->link, l->server, l->stack, &at, l->now_us);
	if (status == LINK_RESOLVING)
		return SET_HANDOVER_RESOLVES;
	return status == LINK_OK ? SET_HANDOVER_CONNECTS : fail(l, "cannot connect to it");
}

static enum set_handover_stage
ping(struct repl_lcore *l, struct link *link)
{
	if (!link->connected)
		return link->peer_done ? fail(l, "cannot connect to it") : SET_HANDOVER_CONNECTS;
	return link_log_in(link, server_config(l->server)) &&
			       link_send_command(link, &SPAN("PING"), 1, 1)
		       ? SET_HANDOVER_PINGED
		       : fail(l, "out of packet buffers");
}

/* The OK before the PONG is that of AUTH. */
static enum set_handover_stage
read_replies(struct repl_lcore *l, struct link *link, enum set_handover_stage stage)
{
	const struct span failover[] = {SPAN("CLUSTER"), SPAN("FAILOVER")};
	const char *line;
	while ((line = link_read_line(link)) != NULL) {
		if (*line == '-')
			return fail(l, line + 1);
		if (stage == SET_HANDOVER_SENT)
			return SET_HANDOVER_IDLE;
		if (strcmp(line, "+PONG") != 0)
			continue;
		if (!link_send_command(link, failover, 2, 2))
			return fail(l, "out of packet buffers");
		stage = SET_HANDOVER_SENT;
	}
	return link->peer_done ? fail(l, "it has closed the connection") : stage;
}

void
set_handover_stop(struct repl_lcore *l)
{
	struct set_handover *h = &l->node->set.handover;
	link_close(&h->link, l->server, true, l->now_us);
	atomic_store(&h->stage, SET_HANDOVER_IDLE);
}

void
set_handover_turn(struct repl_lcore *l)
{
	struct set_handover *h = &l->node->set.handover;
	enum set_handover_stage stage = atomic_load(&h->stage);
	if (stage == SET_HANDOVER_IDLE)
		return;
	if (l->now_us >= h->until_us)
		stage = fail(l, "no answer within cluster-manual-failover-timeout");
	if (stage == SET_HANDOVER_RESOLVES)
		stage = dial(l, h);
	if (stage == SET_HANDOVER_CONNECTS)
		stage = ping(l, &h->link);
	if (stage >= SET_HANDOVER_PINGED)
		stage = read_replies(l, &h->link, stage);
	if (stage == SET_HANDOVER_IDLE)
		set_handover_stop(l);
	else
		atomic_store(&h->stage, stage);
}

uint64_t
set_handover_next_at(const struct repl_lcore *l)
{
	const struct set_handover *h = &l->node->set.handover;
	enum set_handover_stage stage = atomic_load(&h->stage);
	if (stage == SET_HANDOVER_IDLE)
		return UINT64_MAX;
	return stage == SET_HANDOVER_RESOLVES ? l->now_us + RESOLVER_POLL_US : h->until_us;
}
