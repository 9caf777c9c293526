/* app/node/service_address/service.c - carries out what choice.h and holder.h decide. Read turn()
 * first. */
#include "app/node/service_address/service.h"

#include <net/if.h>
#include <stdcountof.h>

#include <rte_malloc.h>

#include "app/db/config/config.h"
#include "app/db/config/set_settings.h"
#include "app/net/kernel/shared_address.h"
#include "app/net/port/port.h"
#include "app/node/cluster/cluster_node.h"
#include "app/node/service_address/rounds.h"
#include "app/node/wire/wire.h"
#include "app/sys/memory/shared.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/log.h"
#include "cluster/address/choice.h"
#include "cluster/address/naming.h"
#include "cluster/core/view.h"
#include "proto/base/elapsed.h"
#include "proto/base/shared_words.h"

/* The pause between two reports to a member doubles while clients keep coming. Each report costs
 * three lcores a turn. */
constexpr uint64_t REPORT_US_MIN = 1000;
constexpr uint64_t REPORT_US_MAX = 8000;
/* A primary's rounds are over by then, so a successor need not repeat them. */
constexpr uint64_t PREDECESSOR_US = 10'000'000;
/* That is 32,000 clients a second. Faster tickles would overflow the queues of their answers. */
constexpr unsigned TICKLE_BURST = 16;
constexpr uint64_t TICKLE_US = 500;
constexpr unsigned KERNEL_FRAMES = 64; /* that are read in a turn */

struct syn_cursor { /* the noted SYNs of one lcore that are due */
	uint32_t next, end;
};

struct address_service {
	struct service_shared shared;
	struct address_service_options of;
	struct stack *stack;
	struct cluster_node *cluster;
	enum standing (*standing)(void *owner, const struct cluster *c, uint64_t now_us);
	void *owner;
	uint64_t now_us;
	struct choice choice;
	struct holder holder;
	struct address_handover handover;
	struct service_use use;
	bool use_is_new;                /* the cluster has yet to get it */
	struct service_address chosen;  /* address is the part of it that we can serve */
	enum holder_state obeyed;       /* by the stacks and the log */
	struct service_address address; /* likewise */
	char texts[ADDRESS_FAMILIES][ADDRESS_TEXT_MAX]; /* of that address */
	struct packet_host host;                        /* its MAC and that address */
	bool is_shared;                                 /* the kernel has the interface */
	bool owes_announcement;                         /* it waits for the kernel's route */
	struct shared_address kernel;
	struct client_tables tables;
	/* These two have the places of choice.members. */
	struct client_feed feeds[CHOICE_MEMBERS_MAX];
	struct client_copy copies[CHOICE_MEMBERS_MAX];
	uint64_t
		table_began_us; /* when a member last sent its first report; 0: not since we held */
	uint32_t unasked;       /* a bit for each member that has yet to hear of lacks_clients */
	uint64_t others_tickle_until_us;
	uint64_t report_at_us, report_pause_us;
	bool reports_wait; /* another look at the tables or the feeds is due then */
	struct rounds rounds;
	struct syn_cursor syns[MAIL_LCORES_MAX];
	uint64_t tickle_at_us;
	struct address_service_trouble trouble;
	struct address_service_figures figures, published;
	_Atomic uint32_t figures_version;
	_Atomic uint64_t figure_words[sizeof(struct address_service_figures) / sizeof(uint64_t)];
	struct service_report report; /* the one that is being read or written */
	uint8_t payload[SERVICE_PAYLOAD_MAX];
};

/* ---- frames ---- */

/* Until the kernel has its route, the holder would lose what its frames bring about. */
static bool
awaits_route(const struct address_service *s)
{
	return s->is_shared && s->holder.state == HOLDER_HOLDING &&
	       !shared_address_accepts(&s->kernel);
}

/* The data lcores note no SYNs on a shared interface, so the first one's ring is free. */
static void
receive_from_kernel(struct address_service *s)
{
	struct service_shared *shared = &s->shared;
	struct packet syn;
	for (unsigned i = 0; i < KERNEL_FRAMES && shared->heard_count < SERVICE_HEARD_MAX; i++) {
		enum shared_input input = shared_address_receive(
			&s->kernel, &shared->heard[shared->heard_count], &syn);
		if (input == SHARED_NOTHING)
			return;
		if (input == SHARED_HEARD)
			shared->heard_count++;
		else if (input == SHARED_SYN && s->holder.state == HOLDER_REFUSING)
			shared_address_refuse(&s->kernel, &syn);
		else if (input == SHARED_SYN)
			service_note_syn(&shared->tables[0].syns, &syn);
	}
}

/* client is that of a tickle, and otherwise ADDRESS_NONE. */
static void
send_frame(struct address_service *s, const uint8_t *frame, uint16_t len, struct address client)
{
	if (len > 0 && s->is_shared)
		shared_address_send(&s->kernel, (struct span){frame, len});
	else if (len > 0)
		stack_send_service_frame(s->stack, (struct span){frame, len}, client);
}

static void
send_for_each_family(struct address_service *s, typeof(service_write_probe) *write_frame)
{
	uint8_t frame[SERVICE_FRAME_MAX];
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++)
		send_frame(s, frame, write_frame(&s->host, family, frame), ADDRESS_NONE);
}

static void
tickle(struct address_service *s, const struct service_client *client, bool with_syn)
{
	uint8_t frame[SERVICE_FRAME_MAX];
	send_frame(s, frame, service_write_tickle(&s->host, client, with_syn, frame),
		   client->address);
}

/* Linux repeats a SYN at once if it gets an ACK with wrong numbers. */
static bool
tickle_next(struct address_service *s)
{
	struct service_client noted;
	for (unsigned i = 0; i < s->of.data_lcores; i++) {
		if (service_next_syn(&s->shared.tables[i].syns, &s->syns[i].next, s->syns[i].end,
				     &noted)) {
			tickle(s, &noted, false);
			return true;
		}
	}
	const struct service_client *client = rounds_next(&s->rounds, s->now_us, s->of.allocator);
	if (client == nullptr)
		return false;
	tickle(s, client, false);
	tickle(s, client, true);
	return true;
}

static uint64_t
tickles_next_at(const struct address_service *s)
{
	uint64_t at_us = rounds_next_at(&s->rounds);
	for (unsigned i = 0; i < s->of.data_lcores; i++)
		at_us = s->syns[i].next != s->syns[i].end ? 0 : at_us;
	return awaits_route(s) || s->owes_announcement ? UINT64_MAX
						       : greater(at_us, s->tickle_at_us);
}

static void
send_tickles(struct address_service *s)
{
	if (s->now_us < tickles_next_at(s))
		return;
	s->tickle_at_us = s->now_us + TICKLE_US;
	if (!stack_has_room_for(s->stack, 2 * TICKLE_BURST))
		return;
	for (unsigned i = 0; i < TICKLE_BURST && tickle_next(s); i++)
		s->figures.tickles++;
}

/* ---- the holder's orders ---- */

static void
wake_data_lcores(struct address_service *s)
{
	for (unsigned i = 0; i < s->of.data_lcores; i++)
		idle_wake(&s->of.data_idles[i]);
}

static void
log_state(const struct address_service *s)
{
	char text[SERVICE_ADDRESS_TEXT_MAX];
	const uint8_t *mac = s->holder.rival.bytes;
	service_address_text(&s->address, ' ', text);
	if (s->holder.state == HOLDER_HOLDING)
		log_notice("Serving at the service address %s. Ending %u connections of the former "
			   "primary",
			   text, s->rounds.count);
	else if (s->holder.state == HOLDER_CONFLICT)
		log_warning("The host %02x:%02x:%02x:%02x:%02x:%02x has the service address %s, so "
			    "this "
			    "node does not take it. Choose a free address",
			    mac[0], mac[1], mac[2], mac[3], mac[4], mac[5], text);
	else if (s->holder.state == HOLDER_REFUSING)
		log_notice("No successor has announced the service address %s. Resetting its "
			   "connections",
			   text);
	else if (s->obeyed == HOLDER_HOLDING)
		log_notice("No longer serving at the service address %s", text);
}

static void
obey(struct address_service *s, unsigned actions, const struct service_heard *heard)
{
	static const enum service_mode modes[HOLDER_STATE_COUNT] = {
		[HOLDER_HOLDING] = SERVICE_SERVES,
		[HOLDER_YIELDING] = SERVICE_YIELDS,
		[HOLDER_REFUSING] = SERVICE_REFUSES,
	};
	uint8_t frame[SERVICE_FRAME_MAX];
	if (s->obeyed != s->holder.state)
		atomic_store(&s->shared.mode, modes[s->holder.state]);
	if (awaits_route(s)) {
		s->owes_announcement = true;
		actions &= ~(unsigned)(HOLDER_ANSWER | HOLDER_ANNOUNCE);
	} else if ((actions & HOLDER_ANNOUNCE) || s->holder.state != HOLDER_HOLDING) {
		s->owes_announcement = false;
	}
	if (actions & HOLDER_ANSWER)
		send_frame(s, frame, service_write_answer(&s->host, heard, frame), ADDRESS_NONE);
	if (actions & HOLDER_PROBE)
		send_for_each_family(s, service_write_probe);
	if (actions & HOLDER_ANNOUNCE)
		send_for_each_family(s, service_write_announcement);
	if (actions & HOLDER_END_CLIENTS) {
		service_end_connections(&s->shared);
		wake_data_lcores(s);
	}
	for (unsigned i = 0; (actions & HOLDER_TICKLE_SYNS) && i < s->of.data_lcores; i++)
		s->syns[i].end = atomic_load(&s->shared.tables[i].syns.count);
	if (actions & HOLDER_TICKLE_CLIENTS) {
		rounds_begin(&s->rounds, s->copies, countof(s->copies), s->now_us, s->of.allocator);
		s->unasked = s->table_began_us == 0 ? UINT32_MAX : 0;
		s->others_tickle_until_us = s->unasked != 0 ? s->now_us + PREDECESSOR_US : 0;
		s->table_began_us = 0;
		s->figures.takeovers++;
	}
	if (actions & HOLDER_NOTE_PROBED)
		choice_note_probed(&s->choice);
	if (s->obeyed != s->holder.state)
		log_state(s);
	s->obeyed = s->holder.state;
}

/* The clients of the former address are reset, so no copy of them is needed any more. */
static void
follow_choice(struct address_service *s)
{
	const struct service_address *used = &s->address;
	if (service_address_equal(&s->chosen, &s->choice.own.choice.address))
		return;
	s->holder = (struct holder){};
	obey(s, 0, nullptr);
	s->chosen = s->choice.own.choice.address;
	s->address = config_servable(s->of.config, &s->chosen);
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++)
		address_text(used->of[family], s->texts[family]);
	s->host.service = address_to_ipv4(used->of[ADDRESS_IPV4]);
	s->host.service_ipv6 = used->of[ADDRESS_IPV6];
	s->shared.heard_count = 0;
	rounds_end(&s->rounds, s->of.allocator);
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		client_copy_free(&s->copies[i], s->of.allocator);
	port_set_service(s->of.wire->port, s->host.service_ipv6);
	service_set_address(&s->shared, used);
	stack_follow_service(s->stack);
	wake_data_lcores(s);
}

/* Clients get the IP version by which they know our own address. */
static const char *
ip_for_clients(const struct address_service *s, const struct cluster *c)
{
	const struct address *of = s->address.of;
	bool is_ipv6 =
		address_is_none(of[ADDRESS_IPV4]) ||
		(strchr(c->nodes[0].ip, ':') != nullptr && !address_is_none(of[ADDRESS_IPV6]));
	return s->texts[is_ipv6 ? ADDRESS_IPV6 : ADDRESS_IPV4];
}

static void
note_use(struct address_service *s, const struct cluster *c)
{
	const struct service_choice *used = &s->choice.own.choice;
	struct service_use use = {.is_chosen = service_address_exists(&s->address)};
	if (use.is_chosen && used->is_probed && !c->config.is_replica_set) {
		const char *ip = ip_for_clients(s, c);
		memcpy(use.endpoint.ip, ip, strlen(ip));
		memcpy(use.endpoint.name, used->name, sizeof(used->name));
	}
	s->use_is_new = memcmp(&use, &s->use, sizeof(use)) != 0;
	s->use = use;
}

static void
follow_kernel(struct address_service *s)
{
	char before[sizeof(s->kernel.done.trouble)];
	const struct shared_wish wish = {s->address, s->holder.state == HOLDER_HOLDING};
	memcpy(before, s->kernel.done.trouble, sizeof(before));
	shared_address_turn(&s->kernel, &wish, s->now_us);
	if (s->kernel.done.trouble[0] != '\0' && strcmp(before, s->kernel.done.trouble) != 0)
		log_warning("%s", s->kernel.done.trouble);
}

static void
run_holder(struct address_service *s, const struct cluster *c, bool is_primary,
	   enum standing standing)
{
	bool is_used = service_address_exists(&s->address);
	struct holder_facts facts = {.now_us = s->now_us,
				     .is_primary = is_primary,
				     .may_speak = is_used && standing == STANDING_LEASED,
				     .is_echoed = standing == STANDING_ECHOED,
				     .is_probed = s->choice.own.choice.is_probed};
	facts.is_taken =
		facts.may_speak && !facts.is_probed && naming_is_taken(c, ip_for_clients(s, c));
	facts.may_speak &= !standing_awaits_predecessor(&s->handover, c, &s->choice,
							facts.may_speak, s->now_us);
	memcpy(s->host.mac.bytes, s->of.wire->port->mac, MAC_SIZE);
	if (s->is_shared) {
		follow_kernel(s);
		s->host.mac = s->kernel.done.mac;
		facts.may_speak &= shared_address_hears(&s->kernel);
		facts.is_echoed &= shared_address_hears(&s->kernel);
	}
	facts.mac = s->host.mac;
	unsigned actions = holder_run(&s->holder, &facts);
	obey(s, actions | (s->owes_announcement && facts.may_speak ? HOLDER_ANNOUNCE : 0), nullptr);
	for (uint32_t i = 0; i < s->shared.heard_count; i++)
		obey(s, holder_hear(&s->holder, &facts, &s->shared.heard[i]), &s->shared.heard[i]);
	s->shared.heard_count = 0;
	if (s->is_shared)
		follow_kernel(s);
	bool tickles = s->rounds.count > 0 || s->now_us < s->others_tickle_until_us;
	if (s->shared.resets_are_free != tickles)
		atomic_store(&s->shared.resets_are_free, tickles);
}

/* ---- messages ---- */

void
address_service_on_message(void *service, const struct cluster *c, uint32_t sender,
			   struct span payload)
{
	struct address_service *s = service;
	struct service_status status;
	uint64_t now_us = clock_now_us(s->of.clock);
	enum service_form form = service_decode(payload, &status, &s->report);
	choice_follow_shard(&s->choice, c, s->holder.state == HOLDER_HOLDING);
	unsigned place = choice_place_of(&s->choice, c, sender);
	if (place == CHOICE_MEMBERS_MAX || form == SERVICE_MALFORMED)
		return;
	if (form == SERVICE_STATUS) {
		choice_on_status(&s->choice, place, &status, now_us / 1000);
		follow_choice(s);
		return;
	}
	if (s->report.lacks_clients)
		rounds_begin(&s->rounds, s->copies, countof(s->copies), now_us, s->of.allocator);
	client_copy_apply(&s->copies[place], &s->report, s->of.allocator);
	s->table_began_us = s->report.is_first ? now_us : s->table_began_us;
	if (sender != c->nodes[0].primary || now_us < s->table_began_us + PREDECESSOR_US)
		return;
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		if (i != place)
			client_copy_free(&s->copies[i], s->of.allocator);
}

static void
tell_status(struct address_service *s, const struct cluster *c)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		bus_link link = choice_link(&s->choice, c, i);
		if (choice_tells(&s->choice, i, link, s->now_us / 1000))
			cluster_node_send_service(
				s->cluster, link,
				service_encode_status(&s->choice.own, s->payload));
	}
}

/* A member gets reports only after it has our status, and has sent one itself. */
static void
follow_links(struct address_service *s, const struct cluster *c)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		struct client_feed *feed = &s->feeds[i];
		bus_link link =
			s->holder.state == HOLDER_HOLDING ? choice_link(&s->choice, c, i) : 0;
		if (feed->link != link)
			client_feed_close(feed, &s->tables);
		if (feed->link != link && choice_is_heard(&s->choice, i, s->now_us / 1000))
			client_feed_open(feed, &s->tables, link);
	}
}

static void
send_report(struct address_service *s, unsigned place)
{
	struct client_feed *feed = &s->feeds[place];
	if (!client_feed_next(feed, &s->tables, &s->report))
		return;
	s->report.lacks_clients = s->report.is_first && (s->unasked >> place & 1) != 0;
	s->unasked &= ~(1u << place);
	cluster_node_send_service(s->cluster, feed->link,
				  service_encode_report(&s->report, s->payload));
}

/* has_news stays set while clients come, so that the data lcores wake nobody. */
static void
send_reports(struct address_service *s, const struct cluster *c)
{
	if (s->now_us < s->report_at_us)
		return;
	bool changed = client_feeds_collect(s->feeds, countof(s->feeds), &s->tables);
	if (!changed && atomic_load(&s->shared.has_news)) {
		atomic_store(&s->shared.has_news, false);
		changed = client_feeds_collect(s->feeds, countof(s->feeds), &s->tables);
	}
	bool lags = false, is_full = false;
	for (struct client_feed *feed = s->feeds; feed < s->feeds + countof(s->feeds); feed++) {
		if (feed->lags && c->facts->link_has_delivered(c->facts->link_owner, feed->link)) {
			send_report(s, (unsigned)(feed - s->feeds));
			is_full |= feed->lags;
		}
		lags |= feed->lags;
	}
	bool backs_off = s->reports_wait && !is_full;
	s->report_pause_us =
		backs_off ? sooner(2 * s->report_pause_us, REPORT_US_MAX) : REPORT_US_MIN;
	s->reports_wait = changed || lags;
	if (s->reports_wait)
		s->report_at_us = s->now_us + s->report_pause_us;
}

/* ---- turns ---- */

static void
note_figures(struct address_service *s, const struct cluster *c)
{
	struct address_service_figures *f = &s->figures;
	const struct choice_member *m = choice_differing(&s->choice, c, s->now_us / 1000);
	s->trouble = (struct address_service_trouble){
		.has_rival = holder_has_rival(&s->holder, s->now_us), .rival = s->holder.rival};
	if (m != nullptr) {
		s->trouble.has_differing = true;
		s->trouble.differing = m->id;
		if (choice_is_heard(&s->choice, (unsigned)(m - s->choice.members),
				    s->now_us / 1000))
			s->trouble.wished = m->status.wish.address;
	}
	uint32_t primary = c->nodes[0].primary;
	unsigned place =
		primary != NODE_NONE ? choice_place_of(&s->choice, c, primary) : CHOICE_MEMBERS_MAX;
	f->address = s->address;
	f->state = s->holder.state;
	f->is_named = c->nodes[0].service.ip[0] != '\0';
	f->connections = place < CHOICE_MEMBERS_MAX ? s->copies[place].count
						    : client_tables_count(&s->tables);
	if (memcmp(f, &s->published, sizeof(*f)) == 0)
		return;
	s->published = *f;
	shared_words_write(&s->figures_version, s->figure_words, f, countof(s->figure_words));
}

static struct service_wish
wish_of(const struct config *config)
{
	struct service_wish wish = {config->service_address, config->port, config->tls_port};
	memcpy(wish.name, config->service_name, sizeof(wish.name));
	return wish;
}

/* The clock is read last, so a node that was frozen since its frames arrived says nothing. Peers
 * take any message for a sign of life, so a node that cannot serve sends none. */
static void
turn(void *service, const struct cluster *c, uint64_t)
{
	struct address_service *s = service;
	const struct service_wish wish = wish_of(s->of.config);
	if (s->is_shared)
		receive_from_kernel(s);
	s->now_us = clock_now_us(s->of.clock);
	bool is_primary = node_is_primary(&c->nodes[0]) && !naming_is_replaced(c, &c->nodes[0]);
	enum standing standing = is_primary ? s->standing(s->owner, c, s->now_us) : STANDING_NONE;
	choice_follow_shard(&s->choice, c, s->holder.state == HOLDER_HOLDING);
	choice_run(&s->choice, c, &wish, standing == STANDING_LEASED, s->now_us / 1000);
	follow_choice(s);
	run_holder(s, c, is_primary, standing);
	bool owes_replies = atomic_load(&s->of.facts->unredirected) != 0;
	choice_note_clients(&s->choice, standing_has_clients(&s->handover, s->holder.state,
							     owes_replies, s->now_us));
	note_use(s, c);
	send_tickles(s);
	if (c->facts->data_alive) {
		tell_status(s, c);
		follow_links(s, c);
		send_reports(s, c);
	} else {
		s->report_at_us = s->now_us + CLUSTER_NODE_REST_US;
	}
	note_figures(s, c);
}

void
address_service_turn(struct address_service *s)
{
	if (choice_is_idle(&s->choice, &s->of.config->service_address) && !s->use.is_chosen)
		return;
	cluster_node_inspect(s->cluster, turn, s);
	if (s->use_is_new)
		cluster_node_use_service(s->cluster, &s->use);
}

uint64_t
address_service_next_at(const struct address_service *s)
{
	bool reports = s->reports_wait || atomic_load(&s->shared.has_news);
	uint64_t at_us = sooner(holder_next_at(&s->holder), tickles_next_at(s));
	if (s->handover.answered_us != 0 && s->now_us < s->handover.answered_us + STANDING_QUIET_US)
		at_us = sooner(at_us, s->handover.answered_us + STANDING_QUIET_US);
	return sooner(at_us, reports ? s->report_at_us : UINT64_MAX);
}

bool
address_service_has_work(const struct address_service *s)
{
	return (atomic_load(&s->shared.has_news) && s->report_at_us <= s->now_us) ||
	       shared_address_has_work(&s->kernel);
}

struct address_service_figures
address_service_figures(const struct address_service *s)
{
	struct address_service_figures figures;
	uint32_t version;
	shared_words_read(&s->figures_version, s->figure_words, &figures, countof(s->figure_words),
			  &version);
	return figures;
}

struct address_service_trouble
address_service_trouble(const struct address_service *s)
{
	return s->trouble;
}

/* ---- life ---- */

static void
wake(void *idle)
{
	idle_wake(idle);
}

/* A table is one mapping: its entries, and then its bits. */
static size_t
table_bytes(const struct service_shared *shared)
{
	return shared->table_size * sizeof(struct service_entry) + shared->table_size / CHAR_BIT;
}

struct address_service *
address_service_create(const struct address_service_options *options)
{
	struct address_service *s = rte_zmalloc("service address", sizeof(*s), RTE_CACHE_LINE_SIZE);
	if (s == nullptr)
		return nullptr;
	struct service_shared *shared = &s->shared;
	s->of = *options;
	s->tables = (struct client_tables){shared, options->data_lcores, options->allocator};
	s->is_shared = options->wire->port->uses_kernel;
	shared_address_init(&s->kernel,
			    s->is_shared ? if_nametoindex(options->config->interface) : 0,
			    &options->config->networks, options->control_idle);
	shared->wake = wake;
	shared->owner = options->control_idle;
	shared->table_size = RTE_ALIGN_CEIL(options->places, SERVICE_WORD_PLACES);
	shared->tables = shared_map(options->data_lcores * sizeof(*shared->tables));
	bool is_whole = shared->tables != nullptr;
	for (unsigned i = 0; is_whole && i < options->data_lcores; i++) {
		struct service_table *table = &shared->tables[i];
		table->entries = shared_map(table_bytes(shared));
		is_whole = table->entries != nullptr;
		table->changed = is_whole ? table->entries[shared->table_size].words : nullptr;
	}
	if (is_whole)
		return s;
	address_service_destroy(s);
	return nullptr;
}

struct service_shared *
address_service_shared(struct address_service *s)
{
	return &s->shared;
}

struct shared_address *
address_service_kernel(struct address_service *s)
{
	return s->is_shared ? &s->kernel : nullptr;
}

void
address_service_attach(struct address_service *s, struct stack *control_stack,
		       struct cluster_node *cluster,
		       enum standing (*standing)(void *owner, const struct cluster *c,
						 uint64_t now_us),
		       void *owner)
{
	s->stack = control_stack;
	s->cluster = cluster;
	s->standing = standing;
	s->owner = owner;
}

void
address_service_destroy(struct address_service *s)
{
	if (s == nullptr)
		return;
	struct service_shared *shared = &s->shared;
	shared_address_close(&s->kernel);
	rounds_end(&s->rounds, s->of.allocator);
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		client_feed_close(&s->feeds[i], &s->tables);
		client_copy_free(&s->copies[i], s->of.allocator);
	}
	for (unsigned i = 0; shared->tables != nullptr && i < s->of.data_lcores; i++)
		if (shared->tables[i].entries != nullptr)
			shared_unmap(shared->tables[i].entries, table_bytes(shared));
	if (shared->tables != nullptr)
		shared_unmap(shared->tables, s->of.data_lcores * sizeof(*shared->tables));
	rte_free(s);
}
