/* tests/fuzz/fuzz_cluster.c - one node and any frames from its peers and others: no frame and no
 * order of frames may reach an ASSERT.
 *
 * The node is one of six (3 primaries, 3 replicas) and comes from a nodes.conf. The bytes are a
 * script, one step after another:
 *
 *     byte 0       which of the six we are, and the settings
 *     TICK         ms in tens
 *     ACCEPT       -: a new inbound link, the one that is used from now on
 *     LINK         which of the links that were opened or accepted is used from now on
 *     UP, DOWN     -: of that link
 *     SAVED        -: nodes.conf has landed
 *     FRAME        type, sender, then changes: count, and as often where (2 bytes) and what (1
 *                  byte), from the end of the frame if the
 *                  highest bit of where is set
 *     COMMAND      which one, about whom
 *     NOTICE       whose token, history, offset
 *     MODULE       type, sender, term, timeout, about whom: one of our own MODULE messages
 *     MOMENT       ms: a tick for the detector
 *
 * A frame is one that the named node could send, with some bytes changed, and passes through the
 * codec like every frame. The invariants of the view are checked now and then and at the end; every
 * frame that the node wants to send is encoded.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/cluster.h"
#include "cluster/core/view.h"
#include "cluster/formats/nodes_file.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/bus/codec.h"
#include "proto/resp/writer.h"
#include "tests/fuzz/target.h"
#include "tests/unit/cluster/settings.h"

#define PEERS       6u
#define NODES_MAX   12 /* few, so that the table becomes full */
#define LINKS_MAX   32u
#define CHECK_EVERY 64u
#define SHARD_SLOTS 100u /* few, because each of them takes time at every start */
#define STEPS_MAX   400u
#define REPLY_SIZE  65536
#define FROM_END    0x8000u
#define TEXT_MAX    2048
#define STRANGER    PEERS /* a sender that the node does not know */
#define SENDERS     (PEERS + 2)
#define TIMEOUT_MS  1000

enum step {
	TICK,
	ACCEPT,
	LINK,
	UP,
	DOWN,
	SAVED,
	FRAME,
	COMMAND,
	NOTICE,
	MODULE,
	MOMENT,
	STEP_COUNT
};

struct run {
	const uint8_t *at, *end;
	struct cluster *c;
	struct cluster_facts facts;
	bus_link links[LINKS_MAX], used, accepted;
	unsigned link_count, looks;
	uint32_t keys[SLOT_COUNT];
};

static struct effects effects;
static struct bus_msg message;
static struct bus_gossip gossip[BUS_GOSSIP_MAX];
static uint8_t reply[REPLY_SIZE];

static unsigned
take(struct run *run)
{
	return run->at < run->end ? *run->at++ : 0;
}

static struct node_id
id_of(unsigned who)
{
	struct node_id id;
	memset(id.bytes, 'a' + (int)who, sizeof(id.bytes));
	return id;
}

/* ---- effects ---- */

static void
keep_link(struct run *run, bus_link link)
{
	run->links[run->link_count++ % LINKS_MAX] = link;
}

static void
write_frame(const struct bus_msg *msg)
{
	size_t len = bus_encoded_len(msg);
	ASSERT(len <= BUS_MESSAGE_MAX);
	uint8_t *bytes = malloc(len);
	ASSERT(bytes != NULL);
	bus_encode(msg, bytes);
	free(bytes);
}

static void
look_at_effects(struct run *run)
{
	const struct bus_msg *last = NULL;
	for (unsigned i = 0; i < effects.count; i++) {
		const struct effect *effect = &effects.list[i];
		if (effect->kind == EFFECT_CONNECT)
			keep_link(run, effect->link);
		if (effect->kind == EFFECT_SEND && effect->msg != last)
			write_frame(effect->msg);
		if (effect->kind == EFFECT_SEND)
			last = effect->msg;
	}
	/* Counting sixteen thousand slots takes longer than most steps. */
	if (++run->looks % CHECK_EVERY == 0)
		cluster_check(run->c);
}

static void
step(struct run *run, const struct cluster_event *event)
{
	cluster_step(run->c, event, &run->facts, &effects);
	look_at_effects(run);
	for (unsigned i = 0; effects.more && i < 100; i++) {
		cluster_step(run->c, &(struct cluster_event){.kind = CLUSTER_TICK}, &run->facts,
			     &effects);
		look_at_effects(run);
	}
	ASSERT(!effects.more);
}

/* ---- frames ---- */

static void
fill_gossip(const struct run *run, unsigned sender)
{
	unsigned count = 0;
	for (unsigned who = 0; who < PEERS + 1; who++)
		if (who != sender)
			gossip[count++] = (struct bus_gossip){
				.id = id_of(who),
				.pong_received_s = (uint32_t)(run->facts.unix_ms / 1000),
				.ip = "10.0.0.1",
				.port = (uint16_t)(7000 + who),
				.cport = (uint16_t)(17000 + who),
				.flags = who < PEERS / 2 ? NODE_PRIMARY : NODE_REPLICA};
	message.ping.gossip = gossip;
	message.ping.gossip_count = (uint16_t)count;
}

/* Makes a message that the sender could send. */
static void
make_message(const struct run *run, unsigned type, unsigned sender)
{
	memset(&message, 0, sizeof(message));
	struct bus_head *head = &message.head;
	*head = (struct bus_head){.type = (uint16_t)type,
				  .port = (uint16_t)(7000 + sender),
				  .cport = (uint16_t)(17000 + sender),
				  .flags = sender % PEERS < PEERS / 2 ? NODE_PRIMARY : NODE_REPLICA,
				  .current_epoch = run->c->live.current_epoch,
				  .config_epoch = sender % (PEERS / 2) + 1,
				  .offset = 1000,
				  .message_flags =
					  run->c->config.quick_election ? BUS_QUICK_ELECTION : 0,
				  .sender = id_of(sender),
				  .state_ok = true};
	if (sender == SENDERS - 1)
		head->sender = run->c->nodes[0].id;
	uint32_t node = view_find(run->c, &head->sender);
	uint32_t shown = node != NODE_NONE && run->c->nodes[node].primary != NODE_NONE
				 ? run->c->nodes[node].primary
				 : node;
	if (shown != NODE_NONE) {
		head->config_epoch = run->c->nodes[shown].config_epoch;
		head->slots = run->c->nodes[shown].slots;
		if (shown != node)
			head->replica_of = run->c->nodes[shown].id;
	}
	if (type <= BUS_MEET)
		fill_gossip(run, sender);
	else if (type == BUS_FAIL)
		message.failed = id_of((sender + 1) % PEERS);
	else if (type == BUS_UPDATE)
		message.update = (struct bus_update){.id = id_of((sender + 1) % PEERS),
						     .config_epoch = head->current_epoch,
						     .slots = head->slots};
}

static void
receive(struct run *run)
{
	step(run, &(struct cluster_event){.kind = CLUSTER_MESSAGE,
					  .link = run->used,
					  .msg = &message,
					  .ip = "10.0.0.7",
					  .own_ip = "10.0.0.8"});
}

static void
step_frame(struct run *run)
{
	unsigned type = take(run) % BUS_TYPE_COUNT, sender = take(run) % SENDERS;
	make_message(run, type, sender);
	size_t len = bus_encoded_len(&message);
	uint8_t *bytes = malloc(len);
	ASSERT(bytes != NULL);
	bus_encode(&message, bytes);
	for (unsigned changes = take(run) % 16; changes > 0; changes--) {
		unsigned where = take(run) << 8;
		where |= take(run);
		size_t at = (where & ~FROM_END) % len;
		bytes[(where & FROM_END) != 0 ? len - 1 - at : at] = (uint8_t)take(run);
	}
	if (bus_decode((struct span){bytes, len}, gossip, &message) == BUS_OK)
		receive(run);
	free(bytes);
}

/* Term 255 stands for an answer to what the node has asked. */
static void
step_module(struct run *run)
{
	const struct detector *d = &run->c->detector;
	unsigned type = take(run) % (MODULE_ARBITER_ANSWER + 1), sender = take(run) % SENDERS;
	uint64_t term = take(run), sent_ms = run->facts.now_ms;
	if (term == UINT8_MAX && type == MODULE_CONFIRM) {
		term = d->suspicion.term;
		sent_ms = d->suspicion.first.asked_ms;
	} else if (term == UINT8_MAX) {
		term = d->watches[0].echoed.term;
	}
	uint8_t payload[DETECTOR_BEAT_LEN + NODE_ID_LEN];
	store_be64(payload, term);
	store_be64(payload + 8, sent_ms);
	store_be64(payload + 16, take(run));
	memcpy(payload + DETECTOR_BEAT_LEN, id_of(take(run) % SENDERS).bytes, NODE_ID_LEN);
	size_t len = type >= MODULE_DISREGARD ? sizeof(payload) : DETECTOR_BEAT_LEN;
	if (type == MODULE_RENEW) {
		store_be64(payload + DETECTOR_BEAT_LEN, take(run) * UINT64_C(16));
		len = DETECTOR_BEAT_LEN + sizeof(uint64_t);
	}
	if (type == MODULE_FILES || type == MODULE_ACCEPT)
		len = sizeof(uint64_t);
	if (type == MODULE_CLAIM) {
		memmove(payload + sizeof(uint64_t), payload + DETECTOR_BEAT_LEN, NODE_ID_LEN);
		len = sizeof(uint64_t) + NODE_ID_LEN;
	}
	if (type == MODULE_ARBITER_REQUEST || type == MODULE_ARBITER_ANSWER) {
		payload[0] = (uint8_t)(term % (ARBITER_VERB_COUNT + 1));
		if (term > UINT8_MAX / 2)
			store_be64(payload + 1, run->c->arbiter.entries[0].number);
		len = type == MODULE_ARBITER_REQUEST ? ARBITER_REQUEST_LEN : ARBITER_ANSWER_LEN;
	}
	if (type == MODULE_TOKEN)
		memset(payload, (int)sender, len = NOTICE_TOKEN_LEN);
	make_message(run, BUS_MODULE, sender);
	message.module = (struct bus_module){module_id(), (uint8_t)type, {payload, len}};
	receive(run);
}

static void
step_notice(struct run *run)
{
	struct notice_token token;
	memset(token.bytes, (int)(take(run) % SENDERS), NOTICE_TOKEN_LEN);
	uint64_t history = take(run) % 4;
	struct notice notice = notice_sign(&token, history, take(run) * 5ull);
	step(run, &(struct cluster_event){.kind = CLUSTER_NOTICE, .notice = &notice});
}

/* ---- other steps ---- */

static bool
reply_room(struct resp_writer *writer, size_t need)
{
	return (size_t)(writer->end - writer->at) >= need;
}

static void
step_command(struct run *run)
{
	static const struct resp_sink sink = {.room = reply_room};
	static const char *const words[][2] = {
		{"FAILOVER", NULL}, {"FAILOVER", "FORCE"}, {"FAILOVER", "TAKEOVER"},
		{"RESET", "SOFT"},  {"RESET", "HARD"},     {"BUMPEPOCH", NULL},
		{"FORGET", ""},     {"REPLICATE", ""},     {"NODES", NULL},
		{"SLOTS", NULL},    {"SHARDS", NULL}};
	const char *const *chosen = words[take(run) % (sizeof(words) / sizeof(words[0]))];
	struct node_id about = id_of(take(run) % PEERS);
	struct span argv[3] = {{(const uint8_t *)"CLUSTER", 7},
			       {(const uint8_t *)chosen[0], strlen(chosen[0])},
			       {about.bytes, NODE_ID_LEN}};
	uint32_t argc = chosen[1] == NULL ? 2 : 3;
	if (argc == 3 && chosen[1][0] != 0)
		argv[2] = (struct span){(const uint8_t *)chosen[1], strlen(chosen[1])};
	struct resp_writer writer = {
		.at = reply, .end = reply + sizeof(reply), .sink = &sink, .protocol = 2};
	cluster_command(run->c, argv, argc, &run->facts, &writer, &effects);
	look_at_effects(run);
}

static void
step_any(struct run *run)
{
	struct cluster_event event = {.link = run->used, .ip = "10.0.0.7", .own_ip = "10.0.0.8"};
	enum step kind = (enum step)(take(run) % STEP_COUNT);
	switch (kind) {
	case TICK:
	case MOMENT:
		run->facts.now_ms += take(run) * (kind == TICK ? 10ull : 1);
		run->facts.unix_ms = 1700000000000 + run->facts.now_ms;
		event = (struct cluster_event){.kind = CLUSTER_TICK};
		break;
	case ACCEPT:
		keep_link(run, run->used = run->accepted += 2);
		event.kind = CLUSTER_LINK_ACCEPTED;
		event.link = run->used;
		break;
	case LINK:
		run->used = run->links[take(run) % LINKS_MAX];
		return;
	case UP:
		if (run->used == 0 || (run->used & 1) != 0)
			return;
		event.kind = CLUSTER_LINK_UP;
		break;
	case DOWN:
		event.kind = CLUSTER_LINK_DOWN;
		break;
	case SAVED:
		event.kind = CLUSTER_PERSISTED;
		event.number = run->c->in_flight_number;
		break;
	case FRAME:
		step_frame(run);
		return;
	case COMMAND:
		step_command(run);
		return;
	case NOTICE:
		step_notice(run);
		return;
	case MODULE:
		step_module(run);
		return;
	case STEP_COUNT:
		return;
	}
	step(run, &event);
}

static void
load(struct run *run, unsigned myself)
{
	char text[TEXT_MAX];
	size_t len = 0;
	for (unsigned who = 0; who < PEERS; who++) {
		unsigned shard = who % (PEERS / 2);
		bool primary = who < PEERS / 2;
		struct node_id id = id_of(who), of = id_of(shard);
		len += (size_t)snprintf(text + len, sizeof(text) - len,
					"%.40s 10.0.0.1:%u@%u %s%s %.*s 0 0 %u connected",
					(const char *)id.bytes, 7000 + who, 17000 + who,
					who == myself ? "myself," : "",
					primary ? "master" : "slave", primary ? 1 : NODE_ID_LEN,
					primary ? "-" : (const char *)of.bytes, shard + 1);
		if (primary)
			len += (size_t)snprintf(text + len, sizeof(text) - len, " %u-%u",
						shard * SHARD_SLOTS,
						shard * SHARD_SLOTS + SHARD_SLOTS - 1);
		text[len++] = '\n';
	}
	len += (size_t)snprintf(text + len, sizeof(text) - len,
				"vars currentEpoch 3 lastVoteEpoch 0\n");
	uint32_t line;
	enum nodes_file_status status =
		nodes_file_read(run->c, (struct span){(const uint8_t *)text, len}, &line);
	ASSERT(status == NODES_FILE_OK);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct run run;
	struct cluster_config config = settings_of_tests(TIMEOUT_MS);
	config.require_full_coverage = false;
	run = (struct run){.at = data, .end = data + size, .accepted = 1};
	void *memory = malloc(cluster_size(NODES_MAX));
	ASSERT(memory != NULL);
	run.c = cluster_format(memory, NODES_MAX, &config, 1, 100000);
	unsigned choice = take(&run);
	load(&run, choice % PEERS);
	config.fast_election = config.fast_suspicion = config.self_fencing = (choice & 64) != 0;
	config.quick_election = (choice & 32) != 0;
	config.shard_timeout_ms = (choice & 16) != 0 ? 30 : 0;
	*cluster_config(run.c) = config;
	run.facts = (struct cluster_facts){.now_ms = 110000,
					   .unix_ms = 1700000110000,
					   .offset = 1000,
					   .history = 1,
					   .primary_link_up = true,
					   .has_data = true,
					   .data_fresh_ms = 110000,
					   .data_alive = true,
					   .slot_keys = run.keys};
	for (unsigned slot = 0; slot < SLOT_COUNT; slot += 64)
		run.keys[slot] = (choice & 128) != 0;
	step(&run, &(struct cluster_event){.kind = CLUSTER_TICK});
	for (unsigned i = 0; run.at < run.end && i < STEPS_MAX; i++)
		step_any(&run);
	cluster_check(run.c);
	free(memory);
	return 0;
}
