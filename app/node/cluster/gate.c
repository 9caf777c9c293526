/* app/node/cluster/gate.c - a signature is checked last, and only if it would admit its link. So a
 * stranger's link usually costs two MACs.
 *
 * Rejected: proving the password on every link. A cluster would split whenever its passwords
 * differ, as they do during a change.
 */
#include "app/node/cluster/gate.h"

#include <stdio.h>
#include <stdlib.h>

#include "app/db/config/config.h"
#include "app/db/exec/clients/node_logins.h"
#include "app/db/exec/text.h"
#include "app/net/tcp/conn_layer.h"
#include "app/node/cluster/refusals.h"
#include "app/sys/threads/log.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"
#include "proto/bus/codec.h"
#include "proto/bus/module.h"

#define MODULE_HEAD_SIZE 13u
#define DEFAULT_USER     SPAN("default")
#define ADVICE_MAX       (REFUSALS_CURE_MAX + 64)

struct gate {
	struct gate_options of;
	struct signer signer;
	uint64_t now_ms;
	unsigned signatures; /* in this round */
	struct refusals by_us, of_us;
	struct bus_msg msg;
	uint8_t payload[BUS_PROOF_MAX];
	uint8_t frame[BUS_HEAD_SIZE + MODULE_HEAD_SIZE + BUS_PROOF_MAX];
};

struct gate *
gate_create(const struct gate_options *options)
{
	struct gate *gate = calloc(1, sizeof(*gate));
	if (gate != NULL)
		gate->of = *options;
	return gate;
}

void
gate_destroy(struct gate *gate)
{
	if (gate != NULL)
		signer_free(&gate->signer);
	free(gate);
}

bool
gate_follow_identity(struct gate *gate)
{
	struct own_key *key = &gate->of.cluster->own_key;
	if (!key->exists) {
		signer_free(&gate->signer);
		key->exists = gate->of.fill_secret(&key->secret, sizeof(key->secret)) == 0;
	}
	return gate->signer.secret != NULL ||
	       (key->exists && signer_set(&gate->signer, &key->secret));
}

void
gate_begin_round(struct gate *gate, uint64_t now_ms)
{
	gate->now_ms = now_ms;
	gate->signatures = 0;
}

static bool
belongs_to_member(const struct gate *gate, const struct gate_link *accepted)
{
	return view_by_link(gate->of.cluster, accepted->id) != NODE_NONE;
}

bool
gate_must_wait(const struct gate *gate, const struct gate_link *link)
{
	return gate->signatures >= GATE_SIGNATURES_MAX &&
	       (link->stage == GATE_KNOCKED ||
		(link->stage == GATE_PROVED && link->proof == PROOF_UNCHECKED &&
		 !belongs_to_member(gate, link)));
}

/* ---- frames and events ---- */

static struct gate_answer
only(enum gate_verdict verdict)
{
	return (struct gate_answer){.verdict = verdict};
}

/* The header has nothing but the type, and the sender of the KNOCK. */
static struct span
encode(struct gate *gate, const struct gate_link *link, enum bus_type type)
{
	gate->msg.head = (struct bus_head){.type = (uint16_t)type, .sender = link->exchange.knock};
	size_t len = bus_encoded_len(&gate->msg);
	ASSERT(len <= sizeof(gate->frame));
	bus_encode(&gate->msg, gate->frame);
	return (struct span){gate->frame, len};
}

static struct span
encode_payload(struct gate *gate, const struct gate_link *link, enum module_type type, size_t len)
{
	gate->msg.module = (struct bus_module){module_id(), (uint8_t)type, {gate->payload, len}};
	return encode(gate, link, BUS_MODULE);
}

static bool
is_module(const struct bus_msg *msg, enum module_type type)
{
	return msg->head.type == BUS_MODULE && msg->module.module_id == module_id() &&
	       msg->module.type == type;
}

static void
tell_key(struct gate *gate, uint32_t node, const struct bus_key *key)
{
	const struct cluster_event event = {.kind = CLUSTER_KEY, .number = node, .key = key};
	if (!credential_is_current(gate->of.cluster, node, key))
		gate->of.on_event(gate->of.owner, &event);
}

/* ---- logins; all of these need their lock ---- */

/* Adds the logins that our directives name. Returns whether our own users accept one of them. */
static bool
add_own_passwords(const struct gate *gate, struct bus_proof *proof)
{
	const struct config *config = gate->of.config;
	struct span user =
		config->masteruser[0] != '\0' ? span_of(config->masteruser) : DEFAULT_USER;
	const struct bus_login own[] = {
		{false, user, config_secret_bytes(&config->masterauth)},
		{false, DEFAULT_USER, config_secret_bytes(&config->requirepass)},
	};
	bool is_accepted = false;
	for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
		if (own[i].secret.len > 0 && bus_proof_add(proof, own[i]))
			is_accepted |= node_logins_accept(gate->of.logins, &own[i]);
	return is_accepted;
}

static bool
has_valid_login(const struct gate *gate, const struct bus_proof *proof)
{
	bool takes_hashes = !add_own_passwords(gate, &(struct bus_proof){0});
	for (unsigned i = 0; i < proof->login_count; i++)
		if ((takes_hashes || !proof->logins[i].is_hash) &&
		    node_logins_accept(gate->of.logins, &proof->logins[i]))
			return true;
	return false;
}

static bool
certificate_is_login(const struct gate *gate, const struct gate_link *link)
{
	enum tls_user field = gate->of.config->tls.auth_clients_user;
	enum peer_name kind = field == TLS_USER_URI ? PEER_URI : PEER_COMMON_NAME;
	struct span name;
	for (unsigned cursor = 0;
	     field != TLS_USER_OFF && conn_next_peer_name(link->conn, kind, &cursor, &name);)
		if (node_logins_user_counts(gate->of.logins, name))
			return true;
	return false;
}

/* ---- the end that dials ---- */

struct gate_answer
gate_on_connect(struct gate *gate, struct gate_link *link)
{
	uint8_t random[BUS_KNOCK_RANDOM];
	if (gate->of.fill_secret(random, sizeof(random)) != 0)
		return only(GATE_FAILED);
	link->stage = GATE_KNOCKED;
	link->exchange.knock = bus_knock_sender(random);
	gate->msg.ping = (struct bus_ping){0};
	return (struct gate_answer){GATE_TAKEN, encode(gate, link, BUS_PING)};
}

/* Returns the member that has made the challenge at the very address that we have dialled. A
 * stranger that relays the challenge of a member elsewhere must not become its address. */
static uint32_t
find_challenger(const struct cluster *c, const struct gate_link *link)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && !node_has(n, NODE_HANDSHAKE) &&
		    (n->credential.state != CREDENTIAL_KEYED ||
		     credential_is_current(c, i, &link->exchange.challenge.key)) &&
		    signing_is_sealed_by(&link->exchange, &n->id, &link->peer))
			return i;
	}
	return NODE_NONE;
}

/* The cluster closes the link. */
static struct gate_answer
on_wrong_id(struct gate *gate, const struct gate_link *link, uint32_t found)
{
	const struct cluster_event event = {
		.kind = CLUSTER_WRONG_ID, .link = link->id, .number = found};
	gate->of.on_event(gate->of.owner, &event);
	return only(GATE_FAILED);
}

static struct gate_answer
on_pong(struct gate *gate, struct gate_link *link, uint32_t node, const struct node_id *sender)
{
	const struct cluster *c = gate->of.cluster;
	const struct node *n = &c->nodes[node];
	if (!node_has(n, NODE_HANDSHAKE) && !node_id_equal(sender, &n->id)) {
		uint32_t found = credential_find_member(c, sender);
		bool is_plain = found != NODE_NONE && credential_is_current(c, found, NULL);
		return on_wrong_id(gate, link, is_plain ? found : NODE_NONE);
	}
	tell_key(gate, node, NULL);
	link->stage = GATE_OPEN;
	return only(GATE_CONNECTED);
}

static struct gate_answer
on_challenge(struct gate *gate, struct gate_link *link, uint32_t node)
{
	const struct cluster *c = gate->of.cluster;
	const struct node *n = &c->nodes[node];
	struct bus_proof proof = {.key = gate->signer.public};
	gate->signatures++;
	if (!node_has(n, NODE_HANDSHAKE) && !signing_is_sealed_by(&link->exchange, &n->id, NULL))
		return on_wrong_id(gate, link, find_challenger(c, link));
	if (!signing_sign(&gate->signer, &link->exchange, proof.signature))
		return only(GATE_FAILED);
	link->is_for_meet = node_has(n, NODE_HANDSHAKE) && n->invited;
	link->stage = GATE_INTRODUCED;
	tell_key(gate, node, &link->exchange.challenge.key);

	node_logins_lock(gate->of.logins);
	if (link->is_for_meet && !add_own_passwords(gate, &proof))
		node_logins_add_hashes(gate->of.logins, &proof);
	size_t len = bus_proof_encode(&proof, gate->payload);
	node_logins_unlock(gate->of.logins);
	return (struct gate_answer){GATE_CONNECTED, encode_payload(gate, link, MODULE_PROOF, len)};
}

static struct gate_answer
on_answer_to_knock(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	uint32_t node = view_by_link(gate->of.cluster, link->id);
	if (node == NODE_NONE)
		return only(GATE_FAILED);
	if (msg->head.type == BUS_PONG)
		return on_pong(gate, link, node, &msg->head.sender);
	if (is_module(msg, MODULE_CHALLENGE) &&
	    bus_challenge_decode(msg->module.payload, &link->exchange.challenge))
		return on_challenge(gate, link, node);
	return only(GATE_FAILED);
}

/* Says how to admit a refused node, at the place that refuses it. A set has no CLUSTER MEET. */
static const char *
advice(const struct gate *gate, const struct refused_address *a, const char *verb,
       const char *place, char text[ADVICE_MAX])
{
	if (gate->of.cluster->config.is_replica_set)
		return "both need the same password and replica-set line";
	snprintf(text, ADVICE_MAX, "%s %s %s", verb, a->cure, place);
	return text;
}

void
gate_on_end(struct gate *gate, const struct gate_link *link)
{
	const struct cluster_config *own = &gate->of.cluster->config;
	if (link->stage != GATE_INTRODUCED)
		return;
	const struct refused_node us = {link->own.address, own->ip, own->port, own->cport};
	struct refused_address *a =
		refusals_note(&gate->of_us, link->peer.address, link->peer.port,
			      link->is_for_meet ? 0 : own->node_timeout_ms, gate->now_ms);
	if (a == NULL)
		return;
	char peer[ADDRESS_ENDPOINT_MAX], text[ADVICE_MAX];
	const char *place =
		link->is_for_meet ? "there, and repeat CLUSTER MEET here at once" : "there";
	refusals_write_cure(a, &us);
	if (refusals_take_report(a, gate->now_ms))
		log_warning("The node with the cluster bus %s refuses this one: it does not know "
			    "it as a member%s. If they belong together, %s",
			    address_endpoint_text(link->peer.address, link->peer.port, peer),
			    link->is_for_meet ? ", and accepts none of its passwords" : "",
			    advice(gate, a, "run", place, text));
}

/* ---- the end that accepts ---- */

static struct gate_answer
on_knock(struct gate *gate, struct gate_link *link, const struct node_id *sender)
{
	struct exchange *e = &link->exchange;
	*e = (struct exchange){.knock = *sender, .challenge.key = gate->signer.public};
	if (gate->signer.secret == NULL ||
	    gate->of.fill_secret(e->challenge.random, BUS_RANDOM_SIZE) != 0 ||
	    !signing_seal(e, &gate->of.cluster->nodes[0].id, link->own))
		return only(GATE_FAILED);
	link->stage = GATE_CHALLENGED;
	bus_challenge_encode(&e->challenge, gate->payload);
	return (struct gate_answer){
		GATE_TAKEN, encode_payload(gate, link, MODULE_CHALLENGE, BUS_CHALLENGE_SIZE)};
}

static bool
needs_no_login(const struct gate *gate, bool is_loopback)
{
	node_logins_lock(gate->of.logins);
	bool needs_none = node_logins_need_none(gate->of.logins);
	node_logins_unlock(gate->of.logins);
	const struct config *config = gate->of.config;
	bool is_protected =
		config->protected_mode || (config->cluster_bus_protected && !config->tls_cluster);
	return needs_none && (is_loopback || !is_protected);
}

bool
gate_is_open(const struct gate *gate)
{
	return needs_no_login(gate, false);
}

static void
check_logins(struct gate *gate, struct gate_link *link, const struct bus_proof *proof)
{
	if (proof->login_count == 0 ||
	    needs_no_login(gate, address_is_loopback(link->peer.address)) ||
	    !refusals_allow_login(&gate->by_us, link->peer.address, gate->now_ms))
		return;
	node_logins_lock(gate->of.logins);
	link->has_login = has_valid_login(gate, proof);
	node_logins_unlock(gate->of.logins);
	if (link->has_login)
		return;
	refusals_note_failed_logins(&gate->by_us, link->peer.address, proof->login_count,
				    gate->now_ms);
	counter_add(gate->of.logins_failed, 1);
	gate->of.on_failed_login(gate->of.owner, proof->logins[0].user, link);
}

/* A malformed one proves nothing. */
static struct gate_answer
on_proof(struct gate *gate, struct gate_link *link, struct span payload)
{
	struct bus_proof proof;
	link->stage = GATE_PROVED;
	if (bus_proof_decode(payload, &proof)) {
		link->proof = PROOF_UNCHECKED;
		link->key = proof.key;
		memcpy(link->signature, proof.signature, BUS_SIGNATURE_SIZE);
		check_logins(gate, link, &proof);
	}
	return only(GATE_TAKEN);
}

static bool
has_proved_key(struct gate *gate, struct gate_link *link)
{
	if (link->proof == PROOF_UNCHECKED) {
		gate->signatures++;
		link->proof = signing_verify(&link->key, &link->exchange, link->signature)
				      ? PROOF_VALID
				      : PROOF_NONE;
	}
	return link->proof == PROOF_VALID;
}

static bool
admits(struct gate *gate, struct gate_link *link, const struct bus_head *head)
{
	const struct cluster *c = gate->of.cluster;
	if (link->has_login && has_proved_key(gate, link)) {
		uint32_t member = credential_find_member(c, &head->sender);
		if (member != NODE_NONE)
			tell_key(gate, member, &link->key);
		return true;
	}
	node_logins_lock(gate->of.logins);
	bool is_certified = certificate_is_login(gate, link);
	node_logins_unlock(gate->of.logins);
	return is_certified || needs_no_login(gate, address_is_loopback(link->peer.address)) ||
	       credential_admits(c, head, NULL) ||
	       (link->proof != PROOF_NONE && credential_admits(c, head, &link->key) &&
		has_proved_key(gate, link));
}

static const char *
cause_of_refusal(const struct gate *gate, const struct gate_link *link, const struct bus_head *head)
{
	if (credential_find_member(gate->of.cluster, &head->sender) != NODE_NONE)
		return "it has the ID of a member, but has not proved that member's key";
	if (needs_no_login(gate, true))
		return "it is no member, and protected mode admits only this machine";
	if (!bus_is_knock_sender(&link->exchange.knock))
		return "it is no member, and sent no password, as Redis, Valkey and Pollis 0.4.0 "
		       "never do";
	return "it is no member, and gave no valid password";
}

static void
note_refusal(struct gate *gate, const struct gate_link *link, const struct bus_head *head)
{
	const struct refused_node node = {link->peer.address, head->my_ip, head->port, head->cport};
	uint64_t patience_ms =
		head->type == BUS_MEET ? 0 : gate->of.cluster->config.node_timeout_ms;
	struct refused_address *a = refusals_note(&gate->by_us, link->peer.address, head->cport,
						  patience_ms, gate->now_ms);
	if (a == NULL)
		return;
	char text[ADVICE_MAX];
	refusals_write_cure(a, &node);
	if (refusals_take_report(a, gate->now_ms))
		log_warning("Refused %s on the cluster bus: %s. If it is your node, %s", a->refused,
			    cause_of_refusal(gate, link, head),
			    advice(gate, a, "run", "here", text));
}

/* A link that belongs to a member ends with that member. Any other one would outlast a new password
 * or CLUSTER FORGET, so each of its frames is judged. */
static struct gate_answer
on_ordinary_frame(struct gate *gate, struct gate_link *link, const struct bus_head *head)
{
	link->stage = belongs_to_member(gate, link) ? GATE_OPEN : GATE_PROVED;
	if (link->stage != GATE_OPEN && !admits(gate, link, head)) {
		note_refusal(gate, link, head);
		return only(GATE_REFUSED);
	}
	refusals_end(&gate->by_us, link->peer.address, head->cport);
	return only(GATE_PASS);
}

struct gate_answer
gate_on_frame(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	switch (link->stage) {
	case GATE_ACCEPTED:
		if (msg->head.type == BUS_PING && bus_is_knock_sender(&msg->head.sender))
			return on_knock(gate, link, &msg->head.sender);
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_CHALLENGED:
		if (is_module(msg, MODULE_PROOF))
			return on_proof(gate, link, msg->module.payload);
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_PROVED:
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_KNOCKED:
		return on_answer_to_knock(gate, link, msg);
	case GATE_INTRODUCED:
		refusals_end(&gate->of_us, link->peer.address, link->peer.port);
		link->stage = GATE_OPEN;
		break;
	case GATE_OPEN:
		break;
	}
	return only(GATE_PASS);
}

bool
gate_describe_refusals(const struct gate *gate, struct text *t)
{
	char address[ADDRESS_TEXT_MAX], text[ADVICE_MAX];
	unsigned count = 0;
	const struct refused_address *by_us = refusals_lasting(&gate->by_us, gate->now_ms, &count);
	const struct refused_address *of_us = refusals_lasting(&gate->of_us, gate->now_ms, &count);
	if (by_us != NULL)
		text_add(t, "it refuses %s; %s", by_us->refused,
			 advice(gate, by_us, "the cure is", "on this node", text));
	else if (of_us != NULL)
		text_add(t, "%s refuses it; %s", address_text(of_us->address, address),
			 advice(gate, of_us, "the cure is", "on that node", text));
	if (count > 1)
		text_add(t, "; its log has %u more", count - 1);
	return count > 0;
}
