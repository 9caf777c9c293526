/* tests/fuzz/fuzz_cluster.c - one node and any frames from its peers and others: no frame and no
 * order of frames may reach an ASSERT.
 *
 * The node is one of six (3 primaries, 3 replicas) and comes from a nodes.conf. The bytes are a
 * script, one step after another:
 *
 *     byte 0       which of the six we are, and the settings of the detection
 *     byte 1       the modes (fuzz_cluster.h)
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
 *     MODULE       type, sender, and a byte for each field that proto/bus/module.c lists
 *     MOMENT       ms: a tick for the detector
 *     GREET        which peers connect, and send a PING and a PONG
 *     FACT         which fact of the rest of the node changes
 *     MODES        the modes, as CONFIG SET would change them
 *     EVENT        which of the rarer events, about whom
 *     RESTART      -: a new process reads the nodes.conf that this one would write
 *     SHOW         the offset and the flags in the headers from now on
 *
 * A frame is one that the named node could send, with some bytes changed, and passes through the
 * codec like every frame. The invariants of the view are checked now and then and at the end; every
 * frame that the node wants to send is encoded.
 */
#include "tests/fuzz/fuzz_cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/cluster.h"
#include "cluster/core/view.h"
#include "cluster/election/position.h"
#include "cluster/formats/nodes_file.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/bus/codec.h"
#include "proto/resp/writer.h"
#include "tests/fuzz/target.h"
#include "tests/unit/cluster/settings.h"
#include "tests/unit/cluster/view_check.h"

#define PEERS       6u
#define NODES_MAX   12 /* few, so that the table becomes full */
#define LINKS_MAX   32u
#define CHECK_EVERY 64u
#define SHARD_SLOTS 100u /* few, because each of them takes time at every start */
#define STEPS_MAX   400u
#define REPLY_SIZE  65536
#define FROM_END    0x8000u
#define TEXT_MAX    32768
#define STRANGER    PEERS /* a sender that the node does not know */
#define SENDERS     (PEERS + 2)
#define TIMEOUT_MS  1000
#define OFFSET      1000
#define TIEBREAK    77
#define LITERALS    192u /* a byte below this is a number itself; the others name one */
#define MISSHAPEN   224u /* a type from here on is followed by the length of its payload */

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
	GREET,
	FACT,
	MODES,
	EVENT,
	RESTART,
	SHOW,
	STEP_COUNT
};

struct run {
	const uint8_t *at, *end;
	struct cluster *c;
	struct cluster_facts facts;
	bus_link links[LINKS_MAX], used, accepted;
	unsigned link_count, looks;
	unsigned starts;        /* each process has its own random numbers */
	unsigned choice, modes; /* the first two bytes */
	uint64_t terms;         /* of the orders that replication has obeyed */
	uint64_t shown_offset;  /* in the headers of peers */
	unsigned shown_flags;   /* these differ from the usual ones there */
	bool has_loaded;
	uint32_t keys[SLOT_COUNT];
};

static struct effects effects;
static struct bus_msg message;
static struct bus_gossip gossip[BUS_GOSSIP_MAX];
static uint8_t reply[REPLY_SIZE];
static struct reach reach;

const struct reach *
fuzz_cluster_reach(void)
{
	return &reach;
}

static bool
has_mode(const struct run *run, enum mode mode)
{
	return (run->modes >> mode & 1) != 0;
}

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
	if (msg->head.type != BUS_MODULE)
		return;
	struct module_msg body;
	enum module_status status = module_decode(&msg->module, &body);
	ASSERT(status == MODULE_OK);
	reach.sent[body.type] = true;
}

/* Plays the node's replication, which obeys each order before the next step. */
static void
obey(struct run *run)
{
	const struct sync_orders *orders = &run->c->consent.orders;
	struct sync_report *report = &run->facts.sync;
	report->obeyed = orders->number;
	report->leads = orders->leads;
	if (orders->terms != run->terms)
		report->roster = orders->first;
	run->terms = orders->terms;
	if (orders->leads)
		report->position = (struct sync_position){orders->epoch, SYNC_OFFSET_ALL};
	else
		report->position.offset = run->facts.offset;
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
	obey(run);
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

static uint16_t
flags_of_peers(const struct run *run)
{
	unsigned flags = run->c->config.quick_election ? BUS_QUICK_ELECTION | BUS_TWO_PHASES : 0;
	if (has_mode(run, MODE_SYNC))
		flags |= BUS_SYNC_REPLICATION;
	return (uint16_t)(flags ^ run->shown_flags);
}

/* Makes a message that the sender could send. */
static void
make_message(const struct run *run, unsigned type, unsigned sender)
{
	memset(&message, 0, sizeof(message));
	struct bus_head *head = &message.head;
	*head = (struct bus_head){
		.type = (uint16_t)type,
		.port = (uint16_t)(7000 + sender),
		.cport = (uint16_t)(17000 + sender),
		.flags = sender % PEERS < PEERS / 2 ? NODE_PRIMARY : NODE_REPLICA,
		.current_epoch = run->c->live.current_epoch,
		.config_epoch = sender % (PEERS / 2) + 1,
		.offset = run->shown_offset,
		.priority = has_mode(run, MODE_PLACED) ? (int32_t)(PEERS - sender % PEERS) : 0,
		.message_flags = flags_of_peers(run),
		.sender = id_of(sender),
		.state_ok = (run->shown_flags & BUS_LOADING) == 0};
	if (sender == SENDERS - 1)
		head->sender = run->c->nodes[0].id;
	uint32_t node = view_find(run->c, &head->sender);
	uint32_t shown = node != NODE_NONE && run->c->nodes[node].primary != NODE_NONE
				 ? run->c->nodes[node].primary
				 : node;
	if (shown != NODE_NONE) {
		head->config_epoch = run->c->nodes[shown].config_epoch;
		head->term = run->c->nodes[shown].term;
		head->generation = has_mode(run, MODE_SYNC)
					   ? 0
					   : (head->config_epoch << POSITION_RESTART_BITS) + 1;
		head->slots = run->c->nodes[shown].slots;
		if (shown != node)
			head->replica_of = run->c->nodes[shown].id;
	}
	if (type <= BUS_MEET && has_mode(run, MODE_PLACED)) {
		head->message_flags |= BUS_EXT_DATA;
		message.ping.extensions = BUS_EXT_ZONE;
		message.ping.zone[0] = (char)('x' + sender % 2);
	}
	if (type <= BUS_MEET)
		fill_gossip(run, sender);
	else if (type == BUS_UPDATE)
		message.update = (struct bus_update){.id = id_of((sender + 1) % PEERS),
						     .config_epoch = head->current_epoch,
						     .slots = head->slots};
}

static void
receive_on(struct run *run, bus_link link)
{
	step(run, &(struct cluster_event){.kind = CLUSTER_MESSAGE,
					  .link = link,
					  .msg = &message,
					  .ip = "10.0.0.7",
					  .own_ip = "10.0.0.8"});
}

/* While no link is chosen, a message comes on its sender's own. */
static void
receive(struct run *run)
{
	uint32_t node = view_find(run->c, &message.head.sender);
	receive_on(run, run->used == 0 && node != NODE_NONE ? run->c->nodes[node].in : run->used);
}

static void
step_frame(struct run *run)
{
	unsigned type = take(run) % BUS_TYPE_COUNT, choice = take(run);
	make_message(run, type, choice % SENDERS);
	if (type == BUS_FAIL) /* it may be about any node, as that of a primary that yields */
		message.failed = id_of((choice % SENDERS + 1 + choice / SENDERS) % PEERS);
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

/* ---- our own messages ---- */

/* An answer counts only if it repeats a number of the node's, which chance would not hit. */
static uint64_t
take_number(struct run *run)
{
	const struct cluster *c = run->c;
	const struct suspicion *s = &c->detector.suspicion;
	const uint64_t named[] = {run->facts.now_ms,
				  s->series,
				  s->first.asked_ms,
				  s->renewal.asked_ms,
				  c->detector.watches[0].echoed.series,
				  c->detector.watches[0].beat_ms,
				  c->live.current_epoch,
				  c->live.current_epoch + 1,
				  c->claim.epoch,
				  c->consent.attempt.epoch,
				  c->restart.lease_asked_ms,
				  c->arbiter.entries[0].number,
				  c->tiebreaks.request,
				  c->tiebreaks.current.tiebreak.number,
				  c->tiebreaks.next.tiebreak.number,
				  run->facts.offset,
				  run->facts.offset + 1,
				  INT64_MAX,
				  UINT64_MAX};
	unsigned choice = take(run);
	if (choice < LITERALS)
		return choice;
	if (choice - LITERALS < sizeof(named) / sizeof(named[0]))
		return named[choice - LITERALS];
	uint64_t number = 0;
	for (unsigned i = choice % sizeof(number); i < sizeof(number); i++)
		number = number << 8 | take(run);
	return number;
}

/* The text is none, the node's own roster, or any that the bytes describe. It need not be valid. */
static size_t
take_roster(struct run *run, uint8_t text[ROSTER_TEXT_MAX])
{
	struct roster roster = run->c->live.saved_roster;
	unsigned choice = take(run);
	if (choice > 1) {
		roster = (struct roster){.exists = true, .pending = (choice & 1) != 0};
		roster.since.epoch = take(run);
		roster.since.offset = take(run) * UINT64_C(10);
		roster.primary = id_of(take(run) % SENDERS);
		for (unsigned i = 0; i < (choice >> 4) % (SYNC_SET_MAX + 1); i++) {
			struct node_id id = id_of(take(run) % SENDERS);
			sync_set_add(&roster.members, &id);
			if ((choice >> (1 + i) & 1) != 0)
				sync_set_add(&roster.set, &id);
		}
		if ((choice & 8) != 0)
			roster.tiebreak = (struct tiebreak){id_of(take(run) % SENDERS), TIEBREAK};
	}
	return choice > 0 && roster.exists ? roster_format(&roster, text) : 0;
}

/* Bytes are a node's id or its token, or else the id of our shard. Returns the field's length. */
static size_t
take_field(struct run *run, const struct module_field *field, uint8_t *at)
{
	uint8_t number[sizeof(uint64_t)];
	if (field->kind == MODULE_FIELD_TEXT)
		return take_roster(run, at);
	if (field->kind == MODULE_FIELD_NUMBER) {
		store_be64(number, take_number(run));
		memcpy(at, number + sizeof(number) - field->len, field->len);
		return field->len;
	}
	unsigned who = take(run);
	struct node_id id = who < LITERALS ? id_of(who % SENDERS) : run->c->data_shard;
	ASSERT(field->len <= sizeof(id.bytes));
	memcpy(at, id.bytes, field->len);
	return field->len;
}

static void
step_module(struct run *run)
{
	/* The last type, MODULE_SERVICE, is unknown to cluster/. The seeds depend on this range. */
	unsigned choice = take(run), type = choice % MISSHAPEN % (MODULE_SERVICE + 1);
	unsigned sender = take(run) % SENDERS;
	uint8_t bytes[UINT8_MAX + 1] = {0};
	size_t len = 0;
	for (const struct module_field *field = module_fields(type);
	     field != NULL && field->kind != MODULE_FIELD_NONE; field++)
		len += take_field(run, field, bytes + len);
	if (choice >= MISSHAPEN)
		len = take(run);
	uint8_t *payload = malloc(len + 1); /* the sanitizer guards its end */
	ASSERT(payload != NULL);
	memcpy(payload + 1, bytes, len);
	make_message(run, BUS_MODULE, sender);
	message.module = (struct bus_module){module_id(), (uint8_t)type, {payload + 1, len}};
	uint64_t before = type < MODULE_TYPE_COUNT ? run->c->counters.handled[type] : 0;
	receive(run);
	free(payload);
	if (type >= MODULE_TYPE_COUNT || run->c->counters.handled[type] == before)
		return;
	for (unsigned mode = 0; mode < MODE_COUNT; mode++)
		reach.handled[mode][has_mode(run, mode)][type] = true;
}

static void
step_notice(struct run *run)
{
	struct notice_token token;
	memcpy(token.bytes, id_of(take(run) % SENDERS).bytes, NOTICE_TOKEN_LEN);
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
step_greet(struct run *run)
{
	unsigned peers = take(run);
	run->used = 0;
	for (unsigned who = 0; who < PEERS; who++) {
		struct node_id id = id_of(who);
		uint32_t node = view_find(run->c, &id);
		if ((peers >> who & 1) == 0 || node == NODE_NONE || node == 0)
			continue;
		const struct node *n = &run->c->nodes[node];
		if (n->out != 0 && !n->out_up)
			step(run, &(struct cluster_event){.kind = CLUSTER_LINK_UP,
							  .link = n->out,
							  .ip = "10.0.0.8"});
		if (n->in == 0)
			keep_link(run, run->accepted += 2);
		make_message(run, BUS_PING, who);
		receive_on(run, n->in != 0 ? n->in : run->accepted);
		make_message(run, BUS_PONG, who);
		if (n->in_use && n->out != 0)
			receive_on(run, n->out);
	}
}

static void
step_fact(struct run *run)
{
	struct cluster_facts *f = &run->facts;
	bool *const switches[] = {&f->has_data,
				  &f->loading,
				  &f->damaged,
				  &f->lacks_offset,
				  &f->primary_link_up,
				  &f->refuses_writes,
				  &f->is_busy,
				  &f->is_cache,
				  &f->writes_paused,
				  &f->data_alive,
				  &f->sync.is_current,
				  &f->sync.whole,
				  &f->sync.file_vouches,
				  &f->sync.roster_is_due,
				  &f->sync.committed,
				  &f->sync.refuses,
				  &f->sync.starves,
				  &f->sync.disk_error,
				  &f->sync.replica_is_late,
				  &f->sync.unguarded,
				  &f->sync.holds_lease};
	uint64_t *const numbers[] = {&f->data_fresh_ms,
				     &f->sync.record_ms,
				     &f->sync.lease_until_ms,
				     &f->sync.offered_epoch,
				     &f->sync.outbid_by,
				     &f->files_offset,
				     &f->changes};
	size_t switch_count = sizeof(switches) / sizeof(switches[0]);
	size_t choice = take(run) % (switch_count + sizeof(numbers) / sizeof(numbers[0]));
	if (choice < switch_count)
		*switches[choice] = !*switches[choice];
	else
		*numbers[choice - switch_count] = take_number(run);
}

static void
step_event(struct run *run)
{
	static const enum cluster_event_kind kinds[] = {CLUSTER_LOADED, CLUSTER_RESYNCED,
							CLUSTER_PROBE,  CLUSTER_BURST,
							CLUSTER_KEY,    CLUSTER_ACQUIRE};
	static const struct credential shown[] = {{CREDENTIAL_PLAIN}, {CREDENTIAL_DIRECT, {{1}}}};
	static struct acquire_request request;
	enum cluster_event_kind kind = kinds[take(run) % (sizeof(kinds) / sizeof(kinds[0]))];
	unsigned choice = take(run);
	struct node_id id = id_of(choice % PEERS);
	uint32_t node = view_find(run->c, &id);
	enum acquire_state state = run->c->acquire.state;
	bool may_acquire = node_is_primary(&run->c->nodes[0]) &&
			   (state == ACQUIRE_NONE || acquire_is_over(state));
	if (node == NODE_NONE || node == 0 || (kind == CLUSTER_LOADED && run->has_loaded) ||
	    (kind == CLUSTER_ACQUIRE && !may_acquire))
		return;
	run->has_loaded |= kind == CLUSTER_LOADED;
	request = (struct acquire_request){
		.source = id,
		.until_ms = (choice & 128) != 0 ? UINT64_MAX : run->facts.now_ms + TIMEOUT_MS,
		.kind = (choice >> 4 & 3) % (ACQUIRE_BACK + 1)};
	slot_bitmap_set(&request.slots, choice % PEERS * SHARD_SLOTS, true);
	step(run, &(struct cluster_event){.kind = kind,
					  .link = run->c->nodes[node].out,
					  .number = node,
					  .acquire = &request,
					  .credential = &shown[(choice & 128) != 0]});
}

/* ---- starts ---- */

static struct cluster_config
config_of(const struct run *run)
{
	struct cluster_config config = settings_of_tests(TIMEOUT_MS);
	config.require_full_coverage = false;
	config.fast_election = config.fast_suspicion = config.self_fencing =
		(run->choice & 64) != 0;
	config.quick_election = (run->choice & 32) != 0;
	config.shard_timeout_ms = (run->choice & 16) != 0 ? 30 : 0;
	config.sync_replication = has_mode(run, MODE_SYNC);
	config.sync_census = has_mode(run, MODE_CENSUS);
	config.sync_alone = has_mode(run, MODE_ALONE);
	config.sync_needs_both = has_mode(run, MODE_NEEDS_BOTH) && !config.sync_alone;
	config.restart_handover = has_mode(run, MODE_HANDOVER);
	if (has_mode(run, MODE_PORTS))
		config.lcore_ports = (struct lcore_ports){7100, 2};
	if (has_mode(run, MODE_PLACED)) {
		config.zone[0] = 'x';
		config.location = (struct location){1, 1};
		config.priority = 2;
		config.failback_ms = TIMEOUT_MS;
	}
	return config;
}

/* run->c is the memory of the node. */
static void
start(struct run *run, const char *text, size_t len)
{
	struct cluster_config config = config_of(run);
	uint32_t line;
	run->c = cluster_format(run->c, NODES_MAX, &config, ++run->starts, run->facts.now_ms);
	enum nodes_file_status status =
		nodes_file_read(run->c, (struct span){(const uint8_t *)text, len}, &line);
	ASSERT(status == NODES_FILE_OK);
	const struct roster *saved = &run->c->live.saved_roster;
	run->facts.sync.roster = *saved;
	run->facts.sync.position.epoch = saved->since.epoch;
	run->terms = run->used = run->link_count = 0;
	run->has_loaded = false;
	memset(run->links, 0, sizeof(run->links));
	obey(run);
}

static void
step_restart(struct run *run)
{
	static char text[TEXT_MAX];
	size_t len = nodes_file_write(run->c, &run->facts, text, sizeof(text));
	ASSERT(len <= sizeof(text));
	start(run, text, len);
	position_note_restart(run->c);
}

static unsigned
primary_of(const struct run *run, unsigned who)
{
	return who == 4 && has_mode(run, MODE_SIBLINGS) ? 0 : who % (PEERS / 2);
}

static size_t
write_roster(const struct run *run, unsigned primary, char *text)
{
	struct roster roster = {
		.exists = true, .since = {primary + 1, 0}, .primary = id_of(primary)};
	uint8_t word[ROSTER_TEXT_MAX];
	for (unsigned who = PEERS / 2; who < PEERS; who++)
		if (primary_of(run, who) == primary)
			roster.members.ids[roster.members.count++] = id_of(who);
	roster.set = roster.members;
	if (has_mode(run, MODE_ALONE) && roster.members.count == 1)
		roster.tiebreak = (struct tiebreak){id_of((primary + 1) % (PEERS / 2)), TIEBREAK};
	return (size_t)sprintf(text, "vars syncPromise %u\nvars syncMark %.*s\n", primary + 1,
			       (int)roster_format(&roster, word), (const char *)word);
}

static void
start_first(struct run *run)
{
	static char text[TEXT_MAX];
	unsigned myself = run->choice % PEERS;
	size_t len = 0;
	for (unsigned who = 0; who < PEERS; who++) {
		unsigned shard = primary_of(run, who);
		bool primary = who == shard;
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
	if (has_mode(run, MODE_SYNC))
		len += write_roster(run, primary_of(run, myself), text + len);
	len += (size_t)snprintf(text + len, sizeof(text) - len,
				"vars currentEpoch 3 lastVoteEpoch 0\n");
	start(run, text, len);
}

/* ---- the script ---- */

static void
step_link(struct run *run, enum step kind)
{
	struct cluster_event event = {.link = run->used, .ip = "10.0.0.7", .own_ip = "10.0.0.8"};
	if (kind == UP && (run->used == 0 || (run->used & 1) != 0))
		return;
	if (kind == ACCEPT)
		keep_link(run, event.link = run->used = run->accepted += 2);
	event.kind = kind == ACCEPT ? CLUSTER_LINK_ACCEPTED
		     : kind == UP   ? CLUSTER_LINK_UP
				    : CLUSTER_LINK_DOWN;
	step(run, &event);
}

static void
step_tick(struct run *run, uint64_t ms)
{
	run->facts.now_ms += ms;
	run->facts.unix_ms = 1700000000000 + run->facts.now_ms;
	step(run, &(struct cluster_event){.kind = CLUSTER_TICK});
}

static void
step_any(struct run *run)
{
	static void (*const with_own_bytes[STEP_COUNT])(struct run *) = {
		[FRAME] = step_frame,   [COMMAND] = step_command, [NOTICE] = step_notice,
		[MODULE] = step_module, [GREET] = step_greet,     [FACT] = step_fact,
		[EVENT] = step_event,   [RESTART] = step_restart};
	enum step kind = (enum step)(take(run) % STEP_COUNT);
	if (with_own_bytes[kind] != NULL) {
		with_own_bytes[kind](run);
	} else if (kind == TICK || kind == MOMENT) {
		step_tick(run, take(run) * (kind == TICK ? 10ull : 1));
	} else if (kind == LINK) {
		run->used = run->links[take(run) % LINKS_MAX];
	} else if (kind == SAVED) {
		step(run, &(struct cluster_event){.kind = CLUSTER_PERSISTED,
						  .number = run->c->in_flight_number});
	} else if (kind == MODES) {
		run->modes = take(run);
		*cluster_config(run->c) = config_of(run);
	} else if (kind == SHOW) {
		run->shown_offset = take_number(run);
		run->shown_flags = take(run) << 8;
		run->shown_flags |= take(run) & ~(unsigned)BUS_EXT_DATA;
	} else {
		step_link(run, kind);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct run run;
	run = (struct run){.at = data, .end = data + size, .accepted = 1, .shown_offset = OFFSET};
	run.choice = take(&run);
	run.modes = take(&run);
	run.facts = (struct cluster_facts){
		.now_ms = 100000,
		.offset = OFFSET,
		.history = 1,
		.primary_link_up = true,
		.has_data = true,
		.data_fresh_ms = 110000,
		.data_alive = true,
		.sync = {.is_current = true, .whole = true, .committed = true},
		.slot_keys = run.keys};
	for (unsigned slot = 0; slot < SLOT_COUNT; slot += 64)
		run.keys[slot] = (run.choice & 128) != 0;
	run.c = malloc(cluster_size(NODES_MAX));
	ASSERT(run.c != NULL);
	start_first(&run);
	run.facts.stamp = position_stamp(run.c);
	step_tick(&run, 10000);
	for (unsigned i = 0; run.at < run.end && i < STEPS_MAX; i++)
		step_any(&run);
	cluster_check(run.c);
	free(run.c);
	return 0;
}
