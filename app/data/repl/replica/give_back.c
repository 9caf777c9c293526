/* app/data/repl/replica/give_back.c - the replica's side of recall.h. Our restarted primary is
 * served like any replica of ours, while the link goes on asking it for a sync. */
#include "app/data/repl/recall.h"
#include "app/data/repl/replica/sync_state.h"

#include "app/db/exec/clients/users.h"
#include "app/net/resp/client.h"

#define MAKES_WAY "the restarted primary needs a snapshot"

/* Only Pollis answers with REPL_SPLITS, so stock servers get the usual PSYNC. */
bool
give_back_is_possible(const struct repl_lcore *first)
{
	const struct repl *repl = first->node;
	return repl->slots == nullptr && atomic_load(&repl->primary_splits) &&
	       repl->failover.state == FAILOVER_NONE && !atomic_load(&repl->group->has_own_changes);
}

/* There is one snapshot at a time, and the primary does not wait for a long save or rewrite. */
static void
make_way(struct persist *persist)
{
	struct rdb_file *file = &persist->file;
	aof_restart_rewrite(persist, MAKES_WAY);
	if (!file->out.taking)
		return;
	rdb_file_give_up(persist, MAKES_WAY);
	rdb_file_schedule(file, "Background saving started",
			  file->began_unattended ? RDB_SAVE_BACKGROUND : RDB_SAVE_AWAITED);
}

/* The session has no user, like that of our primary's stream. As a replica's, it can only send
 * REPLCONF ACK. */
void
give_back_begin(struct repl_lcore *first, const struct primary_values *request)
{
	struct repl *repl = first->node;
	struct link *link = &first->primary_link->link;
	if (!give_back_is_possible(first) || !sync_may_continue(repl) ||
	    first->primary_link->recalls || link->peer_done)
		return;
	struct client *client =
		client_open(first->server, first->allocator, link->conn, first->now_us / 1000);
	if (client == nullptr)
		return;
	users_authenticate(first->server, &client->session, nullptr);
	client->session.replica_port = repl->applied.port;
	client->session.replica_capa = CAPA_EOF | CAPA_PSYNC2 | CAPA_ANY_RDB;
	if (replica_ask(first, client, request->id, request->number,
			&(struct replica_terms){.is_our_primary = true}) != nullptr) {
		client_free(first->server, client);
		return;
	}
	atomic_fetch_add(repl->clients, 1);
	conn_head(link->conn)->is_link = false;
	conn_head(link->conn)->user = client;
	link->conn = nullptr;
	notes_add(first->notes, NOTE_NOTICE,
		  "The master has restarted without its last writes. Sending them back");
	if (psync_answer(repl, request->id, request->number, 0) != PSYNC_CONTINUES)
		make_way(repl->persist);
}
