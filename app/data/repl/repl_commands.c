/* app/data/repl/repl_commands.c - PSYNC, SYNC, REPLCONF, REPLICAOF, WAIT and ROLE. */
#include "app/data/repl/repl.h"
#include "app/data/repl/repl_aof.h"
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync.h"

#include <string.h>
#include <strings.h>

#include "app/db/cmd/session_text.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/handler.h"
#include "app/net/resp/client.h"
#include "proto/base/fields.h"
#include "proto/base/number.h"

#define CLIENT_TEXT_MAX 512

unsigned
repl_acked(const struct repl *repl, uint64_t offset)
{
	unsigned count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		count += atomic_load_explicit(&e->state, memory_order_acquire) == REPLICA_ONLINE &&
			 atomic_load_explicit(&e->acked, memory_order_acquire) >= offset;
	}
	return count;
}

bool
repl_all_acked(const struct repl *repl, uint64_t offset)
{
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		if (atomic_load(&e->state) != REPLICA_FREE && atomic_load(&e->acked) < offset)
			return false;
	}
	return true;
}

void
repl_ask_acks(struct repl_lcore *l)
{
	static const char ask[] = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";
	if (!l->node->backlog || !server_allows(l->server, ACTION_APPEND))
		return; /* replicas send an ACK each second anyway */
	stream_append(&l->node->stream, l->self, SPAN(ask));
	repl_wake_senders(l);
}

/* ---- commands ---- */

/* After any other error than these a stock replica would forget its offset. */
static const char *
refusal_of_sync(const struct repl *repl)
{
	if (!stops_allow(group_stops(repl->group), ACTION_SYNC))
		return "LOADING This node does not know yet whether it is still a primary";
	if (repl->failover.state != FAILOVER_NONE)
		return "NOMASTERLINK Can't SYNC while failing over";
	if (node_shows_replica(repl->group) && !repl_facts_link_up(repl->facts))
		return "NOMASTERLINK Can't SYNC while not connected with my master";
	return NULL;
}

/* PSYNC ... FAILOVER: our primary asks us to take its place. */
static const char *
refusal_of_takeover(const struct repl *repl, struct span id)
{
	if (repl->slots != NULL)
		return "ERR PSYNC FAILOVER is not allowed in cluster mode.";
	if (!node_shows_replica(repl->group))
		return "ERR PSYNC FAILOVER can't be sent to a master.";
	if (id.len != REPL_ID_LEN || memcmp(id.at, repl->id, REPL_ID_LEN) != 0)
		return "ERR PSYNC FAILOVER replid must match my replid.";
	if (!repl->backlog)
		return "ERR PSYNC FAILOVER is refused: this replica needs a full sync.";
	return repl->failover.state != FAILOVER_NONE ? refusal_of_sync(repl) : NULL;
}

/* Parses what a replica with sync-replication adds to PSYNC (synchronous/promise.h). */
static struct replica_terms
terms_of(const struct repl *repl, const struct call *call)
{
	struct replica_terms terms = {0};
	if (!repl->sync_repl.on || call->argc != 5 || call->session->replica_node_id == NULL)
		return terms;
	struct span epoch = call->argv[4], id = span_of(call->session->replica_node_id);
	terms.eligible = span_is(call->argv[3], "marks");
	terms.in_mode = field_number(field_next(&epoch, " "), INT64_MAX, &terms.epoch) &&
			node_id_parse(field_next(&id, " "), &terms.id);
	return terms;
}

/* Redis: syncCommand(). */
static void
call_psync(struct repl_lcore *l, struct call *call, struct resp_writer *w)
{
	struct client *client = client_of_session(call->session);
	int64_t offset = -1;
	bool sync = call_is(call, "sync");
	bool takes_over = !sync && call->argc > 3 && span_is(call->argv[3], "failover");
	const char *error =
		takes_over ? refusal_of_takeover(l->node, call->argv[1]) : refusal_of_sync(l->node);
	if (call->session->flags & SESSION_REPLICA)
		return; /* Redis ignores a second PSYNC too */
	if (l->node->recall.state != RECALL_OFF) {
		if ((error = recall_on_psync(l, call)) != NULL)
			resp_error(w, error);
		return;
	}
	struct replica_terms terms = terms_of(l->node, call);
	terms.takes_over = takes_over;
	terms.offers = recall_is_offered(l, call);
	if (error == NULL)
		error = sync_repl_refuse_psync(l->node, terms.in_mode);
	if (error == NULL && !terms.in_mode)
		error = sync_refuse_outsider(l->node, call);
	if (error != NULL) {
		resp_error(w, error);
		return;
	}
	if (!sync && !take_integer(call->argv[2], &offset, w)) {
		notes_add(l->notes, NOTE_WARNING,
			  "Replica %s asks for synchronization but with a wrong offset",
			  call->session->address);
		return;
	}
	struct span id = sync ? (struct span){NULL, 0} : call->argv[1];
	error = replica_ask(l, client, id, offset, &terms);
	if (error != NULL)
		resp_error(w, error);
}

/* Keeps the host that a replica announces, as text. One that would break INFO's line is ignored.
 * Returns false if an error has been written. */
static bool
take_host(struct repl_lcore *l, struct session *session, struct span host, struct resp_writer *w)
{
	if (host.len >= REPLICA_HOST_MAX) {
		resp_errorf(w,
			    "ERR REPLCONF ip-address provided by replica instance is too long: %zu "
			    "bytes",
			    host.len);
		return false;
	}
	for (size_t i = 0; i < host.len; i++)
		if (host.at[i] <= ' ' || host.at[i] > '~' || host.at[i] == ',')
			host.len = 0;
	if (session_rename(l->server, &session->replica_host, host))
		return true;
	reply_out_of_memory(w);
	return false;
}

/* Redis: replconfCommand(). */
static void
call_replconf(struct repl_lcore *l, struct call *call, struct resp_writer *w)
{
	struct client *client = client_of_session(call->session);
	int64_t offset;
	if (call->argc % 2 == 0) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (call->argc == 5 && (call->session->flags & SESSION_REPLICA) &&
	    span_is(call->argv[3], "applying")) {
		sync_wait_note_replica(l->server);
		return;
	}
	if (call->argc >= 3 && span_is(call->argv[1], "ack")) {
		int64_t synced = 0, lacks = 0;
		const struct span *last = &call->argv[call->argc - 1];
		if (span_is(last[-1], "lacks"))
			(void)!number_parse(last->at, last->len, &lacks);
		replica_set_lacks(l, client, (unsigned)lacks & NEWER_ALL);
		if (call->argc >= 5 && span_is(call->argv[3], "fack"))
			(void)!number_parse(call->argv[4].at, call->argv[4].len, &synced);
		if (number_parse(call->argv[2].at, call->argv[2].len, &offset) && offset >= 0)
			replica_ack(l, client, (uint64_t)offset, synced > 0 ? (uint64_t)synced : 0);
		return; /* never answered */
	}
	if (l->node->sync_repl.on && call->argc == 3 && span_is(call->argv[1], "sync-promise")) {
		if (take_integer(call->argv[2], &offset, w))
			commit_greet(l, offset > 0 ? (uint64_t)offset : 0, w);
		return;
	}
	for (uint32_t i = 1; i + 1 < call->argc; i += 2) {
		if (span_is(call->argv[i], "ip-address") &&
		    !take_host(l, call->session, call->argv[i + 1], w))
			return;
		if (span_is(call->argv[i], "set-cluster-node-id") &&
		    call->argv[i + 1].len == REPL_FACTS_ID_LEN &&
		    !session_rename(l->server, &call->session->replica_node_id,
				    call->argv[i + 1])) {
			reply_out_of_memory(w);
			return;
		}
		if (!replica_option(l, client, call->argv[i], call->argv[i + 1])) {
			resp_error(w, "ERR Unsupported rdb-filter-only option");
			return;
		}
	}
	bool is_pollis = span_is(call->argv[call->argc - 1], "any-rdb");
	resp_simple(w, is_pollis && repl_splits(l) ? REPL_SPLITS : "OK");
}

const char *
repl_wait_parse(const struct span words[2], int64_t *replicas, int64_t *timeout_ms)
{
	if (!number_parse(words[0].at, words[0].len, replicas))
		return ERROR_NOT_INTEGER;
	if (!number_parse(words[1].at, words[1].len, timeout_ms))
		return "ERR timeout is not an integer or out of range";
	if (*timeout_ms < 0)
		return "ERR timeout is negative";
	return NULL;
}

static void
call_wait(struct repl_lcore *l, struct call *call, struct resp_writer *w)
{
	/* In a transaction or script it does not wait, but counts who has all earlier writes. */
	uint64_t offset = call->session->flags & (SESSION_MULTI | SESSION_SCRIPT)
				  ? stream_end(&l->node->stream)
				  : l->wait_offset;
	int64_t replicas, timeout_ms;
	const char *error = repl_wait_parse(&call->argv[1], &replicas, &timeout_ms);
	if (node_shows_replica(l->node->group))
		resp_error(w, "ERR WAIT cannot be used with replica instances. Please also note "
			      "that since Redis 4.0 if a replica is configured to be writable "
			      "(which is not the default) writes to replicas are just local and "
			      "are not propagated.");
	else if (error != NULL)
		resp_error(w, error);
	else
		resp_integer(w, repl_acked(l->node, offset));
}

/* Redis: roleCommand(). */
static void
call_role(struct repl_lcore *l, struct resp_writer *w)
{
	const struct repl *repl = l->node;
	uint64_t end = stream_end(&repl->stream);
	if (node_shows_replica(repl->group)) {
		/* While the role is pending, a link is one to the former primary. */
		const struct primary_link *sync =
			repl_role_is_pending(repl) ? NULL : repl_of(repl, 0)->primary_link;
		bool up = sync != NULL && repl->dataset.state == DATASET_STREAMING;
		const struct role_change primary = repl_primary_shown(repl);
		resp_array(w, 5);
		resp_bulk_text(w, "slave");
		resp_bulk_text(w, primary.host);
		resp_integer(w, primary.port);
		resp_bulk_text(w, sync != NULL ? sync_state_name(sync) : "connect");
		resp_integer(w, up ? (int64_t)end : -1);
		return;
	}
	unsigned online[REPL_REPLICAS_MAX], count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		if (atomic_load(&repl->replicas[i].state) == REPLICA_ONLINE)
			online[count++] = i;
	resp_array(w, 3);
	resp_bulk_text(w, "master");
	resp_integer(w, (int64_t)end);
	resp_array(w, count);
	for (unsigned i = 0; i < count; i++) {
		const struct replica_entry *e = &repl->replicas[online[i]];
		char host[REPLICA_HOST_MAX];
		resp_array(w, 3);
		resp_bulk_text(w, replica_entry_host(e, host));
		resp_bulk_integer(w, atomic_load(&e->port));
		resp_bulk_integer(w, (int64_t)atomic_load(&e->acked));
	}
}

/* Logs the client that sent REPLICAOF, in redis-server's words. port is 0 for NO ONE. */
static void
log_request(const struct repl_lcore *l, const struct session *by, uint16_t port)
{
	char client[CLIENT_TEXT_MAX];
	session_text(l->server, by, client, sizeof(client));
	if (port == 0)
		notes_add(l->notes, NOTE_NOTICE, "MASTER MODE enabled (user request from '%s')",
			  client);
	else
		notes_add(l->notes, NOTE_NOTICE, "REPLICAOF %s:%u enabled (user request from '%s')",
			  server_config(l->server)->replicaof_host, port, client);
}

/* Redis: replicaofCommand(). */
static void
call_replicaof(struct repl_lcore *l, struct call *call, struct resp_writer *w)
{
	const struct config *config = server_config(l->server);
	struct span host = SPAN("");
	int64_t port = 0;
	if (group_has(l->node->group, STOP_SWAP)) {
		resp_error(w, "LOADING Redis is loading the dataset in memory");
		return;
	}
	if (l->node->failover.state != FAILOVER_NONE) {
		resp_error(w, "ERR REPLICAOF not allowed while failing over.");
		return;
	}
	if (!span_is(call->argv[1], "no") || !span_is(call->argv[2], "one")) {
		if (call->session->flags & SESSION_REPLICA) {
			resp_error(w, "ERR Command is not valid when client is a replica.");
			return;
		}
		if (!number_parse(call->argv[2].at, call->argv[2].len, &port) || port < 1 ||
		    port > UINT16_MAX) {
			resp_error(w, "ERR Invalid master port");
			return;
		}
		host = call->argv[1];
		if (!config_is_host(host)) {
			resp_error(w, "ERR Invalid master host");
			return;
		}
	}
	if (l->node->recall.state == RECALL_OFF && port == config->replicaof_port &&
	    host.len == strlen(config->replicaof_host) &&
	    strncasecmp((const char *)host.at, config->replicaof_host, host.len) == 0) {
		if (port != 0)
			notes_add(l->notes, NOTE_NOTICE,
				  "REPLICAOF would result into synchronization with the master we "
				  "are already connected with. No operation performed.");
		resp_simple(w, port != 0 ? "OK Already connected to specified master" : "OK");
		return;
	}
	repl_set_primary(l, host, (uint16_t)port);
	log_request(l, call->session, (uint16_t)port);
	resp_simple(w, "OK");
}

void
repl_call(struct repl_lcore *l, struct call *call, struct resp_writer *w)
{
	if (call_is(call, "cluster") || call_is(call, "trimslots"))
		stream_cluster_call(l, call, w);
	else if (call_is(call, "replconf"))
		call_replconf(l, call, w);
	else if (call_is(call, "wait"))
		call_wait(l, call, w);
	else if (call_is(call, "waitaof"))
		repl_waitaof_call(l, call, w);
	else if (call_is(call, "replicaof") || call_is(call, "slaveof"))
		call_replicaof(l, call, w);
	else if (call_is(call, "failover"))
		failover_call(l, call, w);
	else if (call_is(call, "role"))
		call_role(l, w);
	else
		call_psync(l, call, w);
}
