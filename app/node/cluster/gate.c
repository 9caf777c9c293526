/* app/node/cluster/gate.c - a signature is checked last, and only if it would admit its link. So a
 * stranger's link usually costs two MACs, and one signature if it asks for that.
 *
 * Rejected: proving the password on every link. A cluster would split whenever its passwords
 * differ, as they do during a change.
 */
#include "app/node/cluster/gate.h"

#include <stdcountof.h>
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
#define NO_PROOF_OF_KEY  "it has the ID of a member, but has not proved that member's key"
#define NOT_ITS_ADDRESS                                                                            \
	"it forwards to a member that does not have this address; behind a NAT, that member "      \
	"needs cluster-announce-ip"
#define ADVICE_MAX (REFUSALS_CURE_MAX + 64)

struct gate {
	struct gate_options of;
	struct signer signer;
	struct original original;
	uint64_t now_ms;
	unsigned signatures; /* in this round */
	struct refusals by_us, of_us;
	struct refusals forwarders; /* those of by_us that show a peer's signature */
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

struct original *
gate_original(struct gate *gate)
{
	return &gate->original;
}

void
gate_begin_round(struct gate *gate, uint64_t now_ms)
{
	gate->now_ms = now_ms;
	gate->signatures = 0;
}

static bool
belongs_to_peer(const struct gate *gate, const struct gate_link *accepted)
{
	return view_by_link(gate->of.cluster, accepted->id) != NODE_NONE;
}

bool
gate_must_wait(const struct gate *gate, const struct gate_link *link)
{
	bool may_sign_or_check =
		link->stage == GATE_PROVED
			? link->proof == PROOF_UNCHECKED && !belongs_to_peer(gate, link)
			: link->stage == GATE_ACCEPTED || link->stage == GATE_CHALLENGED ||
				  link->stage == GATE_KNOCKED;
	return gate->signatures >= GATE_SIGNATURES_MAX && may_sign_or_check;
}

/* ---- frames and events ---- */

static struct gate_answer
only(enum gate_verdict verdict)
{
	return (struct gate_answer){.verdict = verdict};
}

/* The header has only the type, the sender of the KNOCK, and an address that may be empty. */
static struct span
encode(struct gate *gate, const struct gate_link *link, enum bus_type type, const char *host,
       uint16_t cport)
{
	gate->msg.head = (struct bus_head){
		.type = (uint16_t)type, .sender = link->exchange.knock, .cport = cport};
	snprintf(gate->msg.head.my_ip, BUS_IP_LEN, "%s", host);
	size_t len = bus_encoded_len(&gate->msg);
	ASSERT(len <= sizeof(gate->frame));
	bus_encode(&gate->msg, gate->frame);
	return (struct span){gate->frame, len};
}

static struct span
encode_payload(struct gate *gate, const struct gate_link *link, enum module_type type, size_t len)
{
	gate->msg.module = (struct bus_module){module_id(), (uint8_t)type, {gate->payload, len}};
	return encode(gate, link, BUS_MODULE, "", 0);
}

static bool
is_module(const struct bus_msg *msg, enum module_type type)
{
	return msg->head.type == BUS_MODULE && msg->module.module_id == module_id() &&
	       msg->module.type == type;
}

static void
tell_key(struct gate *gate, uint32_t node, struct credential shown)
{
	const struct cluster_event event = {
		.kind = CLUSTER_KEY, .number = node, .credential = &shown};
	if (!credential_equal(&gate->of.cluster->nodes[node].credential, &shown))
		gate->of.on_event(gate->of.owner, &event);
}

static bool
sign(struct gate *gate, enum signed_frame frame, const struct exchange *e,
     uint8_t signature[BUS_SIGNATURE_SIZE])
{
	gate->signatures++;
	return signing_sign(&gate->signer, frame, e, signature);
}

static bool
verify(struct gate *gate, const struct bus_key *key, enum signed_frame frame,
       const struct exchange *e, const uint8_t signature[BUS_SIGNATURE_SIZE])
{
	gate->signatures++;
	return signing_verify(key, frame, e, signature);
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
	for (size_t i = 0; i < countof(own); i++)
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

/* ---- refusals ---- */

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

static void
note_refusal(struct gate *gate, const struct refused_node *node, uint64_t patience_ms,
	     const char *cause)
{
	struct refused_address *a =
		refusals_note(&gate->by_us, node->source, node->cport, patience_ms, gate->now_ms);
	if (a == NULL)
		return;
	char text[ADVICE_MAX];
	refusals_write_cure(a, node);
	if (refusals_take_report(a, gate->now_ms))
		log_warning("Refused %s on the cluster bus: %s. If it is your node, %s", a->refused,
			    cause, advice(gate, a, "run", "here", text));
}

/* ---- the end that dials ---- */

struct gate_answer
gate_on_connect(struct gate *gate, struct gate_link *link)
{
	struct original *original = &gate->original;
	uint8_t random[BUS_KNOCK_RANDOM];
	char dialled[ADDRESS_TEXT_MAX];
	if (gate->of.fill_secret(random, sizeof(random)) != 0)
		return only(GATE_FAILED);
	link->stage = GATE_KNOCKED;
	link->exchange = (struct exchange){bus_knock_sender(random), link->peer};
	if (original_has_link(original, link->id)) {
		if (node_id_is_nobody(&original->knock))
			original->knock = link->exchange.knock;
		link->exchange.knock = original->knock;
		original->silent_since_ms = gate->now_ms;
	}
	gate->msg.ping = (struct bus_ping){0};
	address_text(link->peer.address, dialled);
	return (struct gate_answer){GATE_TAKEN,
				    encode(gate, link, BUS_PING, dialled, link->peer.port)};
}

/* Returns the peer that has made the challenge at the very address that we have dialled. A
 * stranger that relays the challenge of a peer elsewhere must not become its address. */
static uint32_t
find_challenger(const struct cluster *c, const struct gate_link *link,
		const struct credential *shown)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && !node_has(n, NODE_HANDSHAKE) &&
		    credential_is_met(&n->credential, shown) &&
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

/* A host name that keeps leading to its peer through another address is no stale one: the peer
 * has got behind a NAT or a proxy. */
static bool
name_is_forwarded(struct gate *gate, const struct gate_link *link, const struct node *n)
{
	return !address_parse(span_of(n->ip), &(struct address){}) &&
	       refusals_note(&gate->forwarders, link->peer.address, n->cport, GATE_STALE_NAME_MS,
			     gate->now_ms) != nullptr;
}

/* Judges an answer that has the node's id, which anybody can know. The node keeps its address after
 * a refusal, because it may return there. A bus that admits every node has nothing to protect. */
static bool
recognises(struct gate *gate, const struct gate_link *link, uint32_t node, struct credential shown)
{
	const struct cluster *c = gate->of.cluster;
	const struct node *n = &c->nodes[node];
	const struct credential anywhere = credential_anywhere(n->credential);
	bool has_key = credential_is_met(&anywhere, &shown);
	if (node_has(n, NODE_HANDSHAKE) || credential_is_met(&n->credential, &shown) ||
	    needs_no_login(gate, address_is_loopback(link->peer.address)) ||
	    (has_key && name_is_forwarded(gate, link, n))) {
		tell_key(gate, node, shown);
		original_on_peer(&gate->original, gate->now_ms);
		return true;
	}
	const struct refused_node refused = {link->peer.address, n->ip, n->port, n->cport};
	note_refusal(gate, &refused, c->config.node_timeout_ms,
		     has_key ? NOT_ITS_ADDRESS : NO_PROOF_OF_KEY);
	return false;
}

static struct gate_answer
on_pong(struct gate *gate, struct gate_link *link, uint32_t node, const struct node_id *sender)
{
	const struct cluster *c = gate->of.cluster;
	const struct node *n = &c->nodes[node];
	if (!node_has(n, NODE_HANDSHAKE) && !node_id_equal(sender, &n->id)) {
		uint32_t found = credential_find_peer(c, sender);
		bool is_plain =
			found != NODE_NONE && c->nodes[found].credential.state == CREDENTIAL_PLAIN;
		return on_wrong_id(gate, link, is_plain ? found : NODE_NONE);
	}
	if (!recognises(gate, link, node, (struct credential){CREDENTIAL_PLAIN}))
		return only(GATE_REFUSED);
	link->stage = GATE_OPEN;
	return only(GATE_CONNECTED);
}

/* A wrong signature counts as none. */
static struct credential
shown_by_challenge(struct gate *gate, const struct exchange *e)
{
	const struct bus_challenge *challenge = &e->challenge;
	struct credential shown = {CREDENTIAL_KEYED, challenge->key};
	if (challenge->is_signed &&
	    verify(gate, &challenge->key, SIGNED_CHALLENGE, e, challenge->signature))
		shown.state = challenge->is_direct ? CREDENTIAL_DIRECT : CREDENTIAL_SIGNS;
	return shown;
}

static struct gate_answer
on_challenge(struct gate *gate, struct gate_link *link, uint32_t node)
{
	const struct cluster *c = gate->of.cluster;
	const struct node *n = &c->nodes[node];
	const struct credential shown = shown_by_challenge(gate, &link->exchange);
	struct bus_proof proof = {.key = gate->signer.public};
	if (!node_has(n, NODE_HANDSHAKE) && !signing_is_sealed_by(&link->exchange, &n->id, NULL))
		return on_wrong_id(gate, link, find_challenger(c, link, &shown));
	if (!recognises(gate, link, node, shown))
		return only(GATE_REFUSED);
	if (!sign(gate, SIGNED_PROOF, &link->exchange, proof.signature))
		return only(GATE_FAILED);
	link->is_for_meet = node_has(n, NODE_HANDSHAKE) && n->invited;
	bool asks = credential_signs(&shown) && !node_has(n, NODE_HANDSHAKE) &&
		    original_is_asked_for(&gate->original, gate->now_ms);
	link->stage = asks ? GATE_ASKED : GATE_INTRODUCED;

	node_logins_lock(gate->of.logins);
	if (link->is_for_meet && !add_own_passwords(gate, &proof))
		node_logins_add_hashes(gate->of.logins, &proof);
	size_t len = bus_proof_encode(&proof, gate->payload);
	node_logins_unlock(gate->of.logins);
	struct span frame =
		encode_payload(gate, link, asks ? MODULE_FIRST_PROOF : MODULE_PROOF, len);
	return (struct gate_answer){asks ? GATE_TAKEN : GATE_CONNECTED, frame};
}

/* Anybody can know our id and our public key, so only a signature counts. */
static struct gate_answer
on_answer_to_search(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	struct credential shown = {CREDENTIAL_PLAIN};
	if (is_module(msg, MODULE_CHALLENGE) &&
	    bus_challenge_decode(msg->module.payload, &link->exchange.challenge))
		shown = shown_by_challenge(gate, &link->exchange);
	bool is_own_key =
		credential_signs(&shown) && bus_key_equal(&shown.key, &gate->signer.public);
	original_on_link(&gate->original, is_own_key ? SEARCH_OWN_KEY : SEARCH_NO_ORIGINAL);
	return only(GATE_TAKEN);
}

static struct gate_answer
on_answer_to_knock(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	if (original_has_link(&gate->original, link->id))
		return on_answer_to_search(gate, link, msg);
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

/* The link is up in any case, since a node is silent while it seeks. */
static struct gate_answer
on_heard_at(struct gate *gate, struct gate_link *link, const struct bus_msg *msg)
{
	if (!is_module(msg, MODULE_HEARD_AT))
		return only(GATE_FAILED);
	original_seek(&gate->original, msg->head.my_ip, msg->head.cport, gate->now_ms);
	link->stage = GATE_INTRODUCED;
	return only(GATE_CONNECTED);
}

void
gate_on_end(struct gate *gate, const struct gate_link *link)
{
	const struct cluster_config *own = &gate->of.cluster->config;
	if (link->stage != GATE_INTRODUCED)
		return;
	const struct refused_node us = {link->own.address, own->ip, own->port, own->cport};
	/* A node that ends also closes its links, but once. So a MEET needs a second refusal. */
	struct refused_address *a =
		refusals_note(&gate->of_us, link->peer.address, link->peer.port,
			      link->is_for_meet ? 1 : own->node_timeout_ms, gate->now_ms);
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

static struct address
parse_or_none(const char text[BUS_IP_LEN])
{
	struct address address;
	return address_parse(span_of(text), &address) ? address : ADDRESS_NONE;
}

/* Our own places are the one that has accepted the link, and the one that we announce. */
static bool
is_own_place(const struct gate *gate, const struct gate_link *link, struct bus_place place)
{
	const struct cluster_config *own = &gate->of.cluster->config;
	return (address_equal(place.address, link->own.address) ||
		address_equal(place.address, parse_or_none(own->ip))) &&
	       (place.port == link->own.port || place.port == own->cport);
}

static struct gate_answer
on_knock(struct gate *gate, struct gate_link *link, const struct bus_head *knock)
{
	struct exchange *e = &link->exchange;
	struct bus_challenge *challenge = &e->challenge;
	if (node_id_equal(&knock->sender, &gate->original.knock)) { /* the address leads to us */
		original_on_link(&gate->original, SEARCH_NO_ORIGINAL);
		return only(GATE_TAKEN);
	}
	*e = (struct exchange){knock->sender, {parse_or_none(knock->my_ip), knock->cport}};
	challenge->key = gate->signer.public;
	challenge->is_signed = bus_knocker_signs(&e->knock);
	challenge->is_direct = challenge->is_signed && is_own_place(gate, link, e->dialled);
	if (gate->signer.secret == NULL ||
	    gate->of.fill_secret(challenge->random, BUS_RANDOM_SIZE) != 0 ||
	    !signing_seal(e, &gate->of.cluster->nodes[0].id, link->own) ||
	    (challenge->is_signed && !sign(gate, SIGNED_CHALLENGE, e, challenge->signature)))
		return only(GATE_FAILED);
	link->stage = GATE_CHALLENGED;
	size_t len = bus_challenge_encode(challenge, gate->payload);
	return (struct gate_answer){GATE_TAKEN, encode_payload(gate, link, MODULE_CHALLENGE, len)};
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

static bool
has_proved_key(struct gate *gate, struct gate_link *link)
{
	if (link->proof == PROOF_UNCHECKED)
		link->proof =
			verify(gate, &link->key, SIGNED_PROOF, &link->exchange, link->signature)
				? PROOF_VALID
				: PROOF_NONE;
	return link->proof == PROOF_VALID;
}

/* A proof covers the sender of KNOCK, so only the key's owner can say whether it signs. That lets a
 * peer go back to 0.5.0. */
static void
take_proved_key(struct gate *gate, struct gate_link *link, uint32_t node)
{
	if (node == NODE_NONE)
		return;
	struct credential known = credential_anywhere(gate->of.cluster->nodes[node].credential);
	const struct credential shown = {
		bus_knocker_signs(&link->exchange.knock) ? CREDENTIAL_SIGNS : CREDENTIAL_KEYED,
		link->key};
	if (!credential_equal(&known, &shown) && has_proved_key(gate, link))
		tell_key(gate, node, shown);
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
		link->sent_login = proof.login_count > 0;
		memcpy(link->signature, proof.signature, BUS_SIGNATURE_SIZE);
		check_logins(gate, link, &proof);
		take_proved_key(gate, link, credential_find_key(gate->of.cluster, &proof.key));
	}
	return only(GATE_TAKEN);
}

/* The sender has sent no ordinary frame yet, so a link from its peer is another process's. */
static struct gate_answer
on_first_proof(struct gate *gate, struct gate_link *link, struct span payload)
{
	const struct cluster *c = gate->of.cluster;
	on_proof(gate, link, payload);
	uint32_t node = credential_find_key(c, &link->key);
	const struct node *n = node != NODE_NONE ? &c->nodes[node] : nullptr;
	bool is_heard = n != nullptr && n->out_up && n->in != 0 && has_proved_key(gate, link);
	gate->msg.module = (struct bus_module){module_id(), MODULE_HEARD_AT};
	return (struct gate_answer){
		GATE_TAKEN,
		encode(gate, link, BUS_MODULE, is_heard ? n->ip : "", is_heard ? n->cport : 0)};
}

static bool
admits(struct gate *gate, struct gate_link *link, const struct bus_head *head)
{
	const struct cluster *c = gate->of.cluster;
	if (link->has_login && has_proved_key(gate, link)) {
		take_proved_key(gate, link, credential_find_peer(c, &head->sender));
		return true;
	}
	if (link->proof == PROOF_VALID) /* gossip may have raised the state since the proof */
		take_proved_key(gate, link, credential_find_key(c, &link->key));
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
	if (credential_find_peer(gate->of.cluster, &head->sender) != NODE_NONE)
		return NO_PROOF_OF_KEY;
	if (needs_no_login(gate, true))
		return "it is no member, and protected mode admits only this machine";
	if (!bus_is_knock_sender(&link->exchange.knock))
		return "it is no member, and sent no password, as Redis and Valkey never do";
	/* Only a handshake sends passwords. A MEET that is repeated after a slow one has none. */
	return link->sent_login ? "it is no member, and gave no valid password"
				: "it is no member, and sent no password";
}

/* A link that belongs to a peer ends with that peer. Any other one would outlast a new password
 * or CLUSTER FORGET, so each of its frames is judged. */
static struct gate_answer
on_ordinary_frame(struct gate *gate, struct gate_link *link, const struct bus_head *head)
{
	link->stage = belongs_to_peer(gate, link) ? GATE_OPEN : GATE_PROVED;
	if (link->stage != GATE_OPEN && !admits(gate, link, head)) {
		const struct refused_node node = {link->peer.address, head->my_ip, head->port,
						  head->cport};
		uint64_t patience_ms =
			head->type == BUS_MEET ? 0 : gate->of.cluster->config.node_timeout_ms;
		note_refusal(gate, &node, patience_ms, cause_of_refusal(gate, link, head));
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
			return on_knock(gate, link, &msg->head);
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_CHALLENGED:
		if (is_module(msg, MODULE_PROOF))
			return on_proof(gate, link, msg->module.payload);
		if (is_module(msg, MODULE_FIRST_PROOF))
			return on_first_proof(gate, link, msg->module.payload);
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_PROVED:
		return on_ordinary_frame(gate, link, &msg->head);
	case GATE_KNOCKED:
		return on_answer_to_knock(gate, link, msg);
	case GATE_ASKED:
		return on_heard_at(gate, link, msg);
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
