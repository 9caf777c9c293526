/* app/data/repl/replica/greeting.c - the commands with which a replica greets its primary, one at a
 * time, from PING to PSYNC. */
#include "app/data/repl/replica/sync_state.h"

#include "app/data/repl/replica/sync_end.h"
#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/sys/threads/idle.h"
#include "proto/base/address.h"
#include "proto/base/fields.h"
#include "proto/base/number.h"

/* Sends a command of the handshake. Returns false without an mbuf; the link must then end. After a
 * reset nothing is sent, and the link ends for that reason. */
static bool
say(struct repl_lcore *l, const struct span *words, uint32_t count)
{
	return l->primary_link->link.ended ||
	       link_send_command(&l->primary_link->link, words, count, count);
}

/* The steps follow in their order, from the first for each connection. */
static void
set_greeting(struct primary_link *s, enum greeting greeting)
{
	ASSERT(greeting == GREET_PING || greeting == s->greeting + 1);
	s->greeting = greeting;
}

/* An id under which nothing has been written, such as that of a restarted primary, may be unknown
 * to the node that has taken over. The id before it names the same data. */
static struct span
id_to_continue(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct aof_ancestor *same =
		aof_lineage_oldest(&repl->lineage, stream_end(&repl->stream));
	const char *id = l->primary_link->promise.in_mode && same != NULL ? same->id : repl->id;
	return (struct span){(const uint8_t *)id, REPL_ID_LEN};
}

static bool
ask_sync(struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	char text[NUMBER_SIZE_MAX + 1];
	size_t n = number_format_unsigned(stream_end(&repl->stream) + 1, text);
	text[n] = '\0';
	const struct link_promise *promise = &l->primary_link->promise;
	char last[NUMBER_SIZE_MAX];
	struct span words[] = {SPAN("PSYNC"),
			       id_to_continue(l),
			       span_of(text),
			       SPAN("FAILOVER"),
			       {(uint8_t *)last, number_format_unsigned(promise->epoch, last)}};
	sync_set_state(l->primary_link, SYNC_ASKING);
	if (!sync_may_continue(repl)) {
		notes_add(l->notes, NOTE_NOTICE,
			  "Partial resynchronization not possible (no cached master)");
		words[1] = SPAN("?");
		words[2] = SPAN("-1");
	} else {
		notes_add(l->notes, NOTE_NOTICE,
			  "Trying a partial resynchronization (request %.*s:%s).", REPL_ID_LEN,
			  (const char *)words[1].at, text);
	}
	if (give_back_is_possible(l)) {
		words[3] = SPAN("RECALL");
		words[4].len = number_format_unsigned(keyspace_count(server_keys(l->server)), last);
		return say(l, words, 5);
	}
	if (!promise->in_mode)
		return say(l, words, repl->failover.state == FAILOVER_IN_PROGRESS ? 4 : 3);
	words[3] = promise->eligible ? SPAN("MARKS") : SPAN("SPARE");
	return say(l, words, 5);
}

/* Valkey names a replica by this id when it asks one to take over at its shutdown. */
static bool
say_node_id(struct repl_lcore *l)
{
	uint8_t id[REPL_FACTS_ID_LEN];
	for (unsigned i = 0; i < sizeof(id); i++)
		id[i] = atomic_load(&l->node->facts->node_id[i]);
	struct span words[] = {SPAN("REPLCONF"), SPAN("SET-CLUSTER-NODE-ID"), {id, sizeof(id)}};
	return say(l, words, 3);
}

static bool
say_promise(struct repl_lcore *l)
{
	char text[NUMBER_SIZE_MAX];
	size_t len = number_format_unsigned(l->node->sync_repl.orders.promised_epoch, text);
	return say(l,
		   (struct span[]){SPAN("REPLCONF"), SPAN("sync-promise"), {(uint8_t *)text, len}},
		   3);
}

/* Asks the control lcore to prove who is at our primary's address, once for each connection
 * (cluster/RULES.md "The node at the primary's address"). A PING of this millisecond counts. */
static void
identity_doubt(struct repl_lcore *l)
{
	if (l->primary_link->is_doubted)
		return;
	l->primary_link->is_doubted = true;
	atomic_store(&l->node->facts->primary_doubted_ms, l->now_us / 1000 - 1);
	idle_wake(l->node->control_idle);
}

/* When this becomes false, the control lcore wakes us. While a change of role is on its way, the
 * PONG may be that of our next primary. */
static bool
identity_is_in_doubt(const struct repl_lcore *l)
{
	const struct repl_facts *facts = l->node->facts;
	return l->primary_link->is_doubted && (atomic_load(&facts->primary_confirmed_ms) !=
						       atomic_load(&facts->primary_doubted_ms) ||
					       !repl_facts_role_is_settled(facts));
}

/* Judges the answer to CLUSTER MYID, because another node at our primary's address would replace
 * our keys. After an error, PSYNC waits for the bus. */
static enum sync_end
identity_on_answer(struct repl_lcore *l, struct span answer)
{
	struct node_id id;
	if (span_begins(answer, SPAN("-NOAUTH")))
		return SYNC_END_AUTH_NEEDED;
	if (node_id_parse(field_next(&answer, " "), &id))
		return node_id_equal(&id, &l->node->applied.id) ? SYNC_END_NONE
								: SYNC_END_OTHER_NODE;
	identity_doubt(l);
	return SYNC_END_NONE;
}

/* Outside a cluster, the operator has named the address. */
static bool
password_must_wait(struct repl_lcore *l)
{
	if (l->node->slots != NULL && config_primary_password(server_config(l->server)).len > 0)
		identity_doubt(l);
	return identity_is_in_doubt(l);
}

/* Returns the address under which the primary shall list us, or "" for the link's source. On a
 * shared interface, the kernel may choose a source at which the node does not listen.
 * One outside our subnet stays if bind is set, since it may be the only way back, as in a VPN. */
static const char *
announced_ip(const struct config *config, const struct conn *conn, char text[ADDRESS_TEXT_MAX])
{
	if (config->replica_announce_ip[0] != '\0' || config->interface[0] == '\0' ||
	    !config_is_given(config, "ip") || config->bind_source_addr[0] != '\0')
		return config->replica_announce_ip;
	struct address source = conn_local_address(conn);
	const struct network *network = &config->networks.of[address_family(source)];
	bool has_family = !address_is_none(network->own);
	bool is_near = has_family && address_same_prefix(source, network->own, network->prefix);
	if (address_is_loopback(source) || address_equal(source, network->own) ||
	    (!is_near && config_is_given(config, "bind")))
		return "";
	return address_text(has_family ? network->own : networks_main(&config->networks), text);
}

/* Sends the next command of the handshake. The primary may refuse those that it does not know. */
static bool
greet(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	const struct config *config = server_config(l->server);
	char port[NUMBER_SIZE_MAX], text[ADDRESS_TEXT_MAX];
	struct span auth[3], ip;
	uint32_t n;
	switch (s->greeting) {
	case GREET_PING:
		return say(l, (struct span[]){SPAN("PING")}, 1);
	case GREET_BUS: /* greeting_resume() tries again */
		if (password_must_wait(l))
			return true;
		break;
	case GREET_AUTH:
		if (config_primary_password(config).len == 0)
			break;
		return say(l, auth, link_auth_words(config, auth));
	case GREET_PORT:
		n = (uint32_t)number_format_unsigned(config->replica_announce_port != 0
							     ? config->replica_announce_port
							     : config_replica_port(config),
						     port);
		return say(l,
			   (struct span[]){
				   SPAN("REPLCONF"), SPAN("listening-port"), {(uint8_t *)port, n}},
			   3);
	case GREET_IP:
		ip = span_of(announced_ip(config, s->link.conn, text));
		if (ip.len == 0)
			break;
		return say(l, (struct span[]){SPAN("REPLCONF"), SPAN("ip-address"), ip}, 3);
	case GREET_CAPA:
		return say(l,
			   (struct span[]){SPAN("REPLCONF"), SPAN("capa"), SPAN("eof"),
					   SPAN("capa"), SPAN("psync2"), SPAN("capa"),
					   SPAN("any-rdb")},
			   7);
	case GREET_IDENTITY:
		if (l->node->slots == NULL)
			break;
		return say(l, (struct span[]){SPAN("CLUSTER"), SPAN("MYID")}, 2);
	case GREET_MODULES:
		if (l->node->sync_repl.on) /* the shard's writes may be waiting for this link */
			break;
		return say(l, (struct span[]){SPAN("HELLO")}, 1);
	case GREET_VERSION:
		/* Valkey 9.1 puts fields with a time only into files for 9.0.0 and later. */
		return say(l, (struct span[]){SPAN("REPLCONF"), SPAN("version"), SPAN("9.0.0")}, 3);
	case GREET_NODE_ID:
		if (l->node->slots == NULL)
			break;
		return say_node_id(l);
	case GREET_PROMISE:
		if (!l->node->sync_repl.on)
			break;
		return say_promise(l);
	case GREET_DONE: /* as GREET_BUS */
		return identity_is_in_doubt(l) || !promise_allows_psync(l) || ask_sync(l);
	}
	set_greeting(s, s->greeting + 1);
	return greet(l);
}

static bool
only_waits(enum greeting greeting)
{
	return greeting == GREET_BUS || greeting == GREET_DONE;
}

bool
greeting_begin(struct repl_lcore *l)
{
	set_greeting(l->primary_link, GREET_PING);
	l->primary_link->is_doubted = false;
	(void)password_must_wait(l); /* the bus asks while we wait for our own PING */
	return greet(l);
}

bool
greeting_resume(struct repl_lcore *l)
{
	return !only_waits(l->primary_link->greeting) || greet(l);
}

/* As in Redis's syncWithMaster(), a primary that wants a password or rights first may refuse
 * PING. */
static bool
refuses_ping(struct span answer)
{
	return answer.len == 0 || (answer.at[0] != '+' && !span_begins(answer, SPAN("-NOAUTH")) &&
				   !span_begins(answer, SPAN("-NOPERM")));
}

enum sync_end
greeting_on_answer(struct repl_lcore *l, enum primary_line line, struct span answer)
{
	struct primary_link *s = l->primary_link;
	if (s->greeting == GREET_PING && refuses_ping(answer))
		return SYNC_END_PING_REFUSED;
	if (s->greeting == GREET_AUTH && line == PRIMARY_ERROR)
		return SYNC_END_AUTH_REFUSED;
	if (only_waits(s->greeting)) /* nothing has been asked */
		return SYNC_END_PSYNC_REFUSED;
	if (s->greeting == GREET_IDENTITY && line == PRIMARY_LENGTH) /* the id follows */
		return SYNC_END_NONE;
	if (s->greeting == GREET_CAPA)
		atomic_store(&l->node->primary_splits, span_equal(answer, SPAN("+" REPL_SPLITS)));
	enum sync_end reason = s->greeting == GREET_IDENTITY  ? identity_on_answer(l, answer)
			       : s->greeting == GREET_PROMISE ? promise_on_answer(l, answer)
							      : SYNC_END_NONE;
	if (reason != SYNC_END_NONE)
		return reason;
	set_greeting(s, s->greeting + 1);
	return greet(l) ? SYNC_END_NONE : SYNC_END_NO_MBUF;
}
