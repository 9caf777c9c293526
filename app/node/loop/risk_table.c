/* app/node/loop/risk_table.c - the tests, and at the end the table. */
#include "app/node/loop/risk_table.h"

#include <dirent.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/db/config/set_settings.h"
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/text.h"
#include "app/net/kernel/shared_address.h"
#include "app/node/cluster/node_label.h"
#include "app/node/loop/node.h"
#include "app/node/service_address/service.h"
#include "app/sys/threads/folder.h"
#include "cluster/core/view.h"
#include "cluster/sync/sync_switch.h"
#include "proto/base/elapsed.h"

#define SECOND_US          UINT64_C(1000000)
#define DAY_S              INT64_C(86400)
#define CERTIFICATE_DAYS   14
#define MEMORY_REFUSAL_US  (10 * SECOND_US)
#define RECENT_US          (3 * SECOND_US) /* for what is repeated at least once a second */
#define FAILOVERS_MAX      2u              /* of a shard in the window: an upgrade needs two */
#define FAILOVER_TIMEOUTS  40u             /* the window, in node timeouts */
#define FAILOVER_WINDOW_MS 60000u          /* its least length */
#define FOLDER_ENTRIES_MAX 10000u
#define SILENT             "; no answer from "

/* ---- common conditions ---- */

static bool
rose_within(struct risk_counter *seen, uint64_t count, uint64_t now_us, uint64_t window_us)
{
	if (count > seen->count)
		seen->rose_us = now_us;
	seen->count = count;
	return seen->rose_us != 0 && now_us - seen->rose_us < window_us;
}

static bool
is_nearly(uint64_t used, uint64_t limit)
{
	return limit > 0 && used > limit - limit / 10;
}

static bool
is_replica(const struct risk_input *in)
{
	uint32_t mode = group_mode(&in->node->group);
	return node_acts_as_replica(mode) && !(mode & SLOT_MODE_RECALLS);
}

/* A cluster primary without slots gets no writes. */
static bool
takes_writes(const struct risk_input *in)
{
	return in->cluster != NULL ? node_votes(&in->cluster->nodes[0]) : !is_replica(in);
}

static enum sync_wait
shard_wait(const struct cluster *c)
{
	return c->consent.on ? c->recovery.wait : SYNC_WAIT_NONE;
}

static bool
leads_sync_shard(const struct cluster *c)
{
	return c->consent.on && node_votes(&c->nodes[0]) && c->health.ok &&
	       shard_wait(c) == SYNC_WAIT_NONE;
}

/* ---- the machine ---- */

static bool
port_down(const struct risk_input *in, struct text *detail)
{
	const struct port_watch *watch = &in->node->port->watch;
	bool restarts = in->node->recovery.health != PORT_WORKS;
	text_add(detail, restarts ? "it is being restarted" : "it has lost its link");
	return restarts || (watch->started && !atomic_load(&watch->up));
}

static bool
service_address_unusable(const struct risk_input *in, struct text *)
{
	struct address_service *service = in->node->address_service;
	const struct shared_address *shared =
		service != nullptr ? address_service_kernel(service) : nullptr;
	return shared != nullptr && (shared->done.trouble[0] != '\0' ||
				     atomic_load(&in->node->listeners.kernel.service_fails));
}

static bool
thread_hangs(const struct risk_input *in, struct text *detail)
{
	const char *subject = in->node->hangs.logged;
	text_add(detail, "%s", subject != NULL ? subject : "");
	return subject != NULL;
}

static bool
disk_failing(const struct risk_input *in, struct text *detail)
{
	const char *field =
		rose_within(&in->history->failed_saves, in->failed_saves, in->now_us, RECENT_US)
			? "cluster_saves_failed"
			: NULL;
	if ((in->flags & RISK_FLAG_REWRITE_FAILED) != 0)
		field = "aof_last_bgrewrite_status";
	if (atomic_load(&in->node->group.save_failed))
		field = "rdb_last_bgsave_status";
	if (group_has(in->node->persist->group, STOP_AOF_FAILED))
		field = "aof_last_write_status";
	text_add(detail, "%s", field != NULL ? field : "");
	return field != NULL;
}

static bool
memory_is_low(const struct risk_input *in, bool heeds_maxmemory, struct text *detail)
{
	const struct overdraft *o = in->node->data[0]->data_allocator->overdraft;
	if (heeds_maxmemory && is_nearly(in->counted, in->config->maxmemory))
		text_add(detail, "it uses %lu bytes, and maxmemory is %lu", in->counted,
			 in->config->maxmemory);
	else if (o != NULL && is_nearly(in->used, atomic_load(&o->capacity)))
		text_add(detail, "it uses %lu bytes, and mem_capacity is %zu", in->used,
			 atomic_load(&o->capacity));
	else if (o != NULL && atomic_load(&o->used) > 0)
		text_add(detail, "mem_overdraft_used is %zu", atomic_load(&o->used));
	return detail->len > 0;
}

/* A replica does not evict, so a failover would cost it the excess at once. That of a full cache is
 * always near its maxmemory. */
static bool
memory_low(const struct risk_input *in, struct text *detail)
{
	uint64_t limit = in->config->maxmemory;
	bool would_evict = is_replica(in) && in->counted > limit + limit / 10;
	return memory_is_low(in, in->config->maxmemory_policy == EVICT_NOTHING || would_evict,
			     detail);
}

/* Only a refusal shows that a policy finds no key to evict, or that pages are lacking. */
static bool
memory_full(const struct risk_input *in, struct text *detail)
{
	const struct server_group *group = &in->node->group;
	uint64_t refusals = 0, limit = in->config->maxmemory;
	for (unsigned i = 0; i < group->count; i++)
		refusals += counter_read(
			&server_refusals(group->servers[i])->refused[REFUSAL_NO_MEMORY]);
	bool refuses =
		rose_within(&in->history->memory_refusals, refusals, in->now_us, MEMORY_REFUSAL_US);
	refuses |=
		in->config->maxmemory_policy == EVICT_NOTHING && limit > 0 && in->counted > limit;
	return refuses && takes_writes(in) && memory_is_low(in, true, detail);
}

static bool
many_clients(const struct risk_input *in, struct text *detail)
{
	uint32_t count = atomic_load(&in->node->clients);
	text_add(detail, "%u of %u", count, in->config->maxclients);
	return is_nearly(count, in->config->maxclients);
}

static bool
keeper_missing(const struct risk_input *in, struct text *detail)
{
	const struct repl *repl = in->node->repl;
	unsigned missing = atomic_load(&repl->lacks_keeper) + atomic_load(&repl->lacks_spare);
	text_add(detail, "%u of 2 missing", missing);
	return missing > 0;
}

static bool
certificate_expires(const struct risk_input *in, struct text *detail)
{
	static const char *const names[TLS_USE_COUNT] = {
		[TLS_USE_SERVER] = "server", [TLS_USE_CLIENT] = "client", [TLS_USE_CA] = "CA"};
	int64_t now_s = (int64_t)(clock_unix_ms(&in->node->clock, in->now_us) / 1000);
	for (unsigned use = 0; use < TLS_USE_COUNT; use++) {
		struct tls_expiry e =
			tls_context_expiry(&in->node->listeners.tls_context, (enum tls_use)use);
		int64_t left_s = e.unix_s - now_s;
		if (e.serial[0] == '\0' || left_s >= CERTIFICATE_DAYS * DAY_S)
			continue;
		text_add(detail, "%sthe %s certificate ", detail->len > 0 ? ", " : "", names[use]);
		if (left_s > 0)
			text_add(detail, "has %ld hours left", left_s / 3600);
		else
			text_add(detail, "has expired");
	}
	return detail->len > 0;
}

/* ---- files ---- */

static const char *
suffix_after(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0 ? name + strlen(prefix) : "";
}

/* These are the names of departed_slots.h, kept_file.h and replaced_files.h. */
static bool
is_kept_file(const struct config *config, const char *name)
{
	const char *suffix = suffix_after(name, config->dbfilename);
	return strncmp(suffix, ".moved-", strlen(".moved-")) == 0 ||
	       strncmp(suffix, ".replaced-", strlen(".replaced-")) == 0 ||
	       strncmp(suffix, ".lost-", strlen(".lost-")) == 0 ||
	       strcmp(suffix, ".damaged") == 0 ||
	       strcmp(suffix_after(name, config->appenddirname), ".damaged") == 0;
}

static void
find_kept_file(const struct config *config, char name[RISK_FILE_MAX])
{
	char path[DISK_PATH_MAX];
	folder_path(path, config->dir, ".");
	DIR *folder = folder_opendir(path);
	name[0] = '\0';
	if (folder == NULL)
		return;
	for (unsigned i = 0; i < FOLDER_ENTRIES_MAX && name[0] == '\0'; i++) {
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream */
		const struct dirent *entry = readdir(folder);
		if (entry == NULL)
			break;
		if (is_kept_file(config, entry->d_name))
			snprintf(name, RISK_FILE_MAX, "%s", entry->d_name);
	}
	closedir(folder);
}

/* The control lcore should not depend on the disk. So it reads the folder only at the start, after
 * a step that may have kept a file, and when the one that it knows of is gone. */
static bool
files_kept(const struct risk_input *in, struct text *detail)
{
	struct risk_history *h = in->history;
	unsigned occasion = 1 + 2 * group_has(in->node->repl->group, STOP_DAMAGED) +
			    4 * ((in->flags & RISK_FLAG_SLOTS_CHECKED) != 0) +
			    8 * atomic_load(&in->node->persist->kept.count);
	bool looks = occasion != h->files_occasion;
	h->files_occasion = occasion;
	if (h->kept_file[0] != '\0' && in->now_us >= h->file_check_at_us) {
		char path[DISK_PATH_MAX];
		folder_path(path, in->config->dir, h->kept_file);
		looks |= folder_access(path, F_OK) != 0;
		h->file_check_at_us = in->now_us + SECOND_US;
	}
	if (looks)
		find_kept_file(in->config, h->kept_file);
	text_add(detail, "%s", h->kept_file);
	return h->kept_file[0] != '\0';
}

/* A replica that loads is replica_behind. */
static bool
loading(const struct risk_input *in, struct text *detail)
{
	uint32_t stops = group_stops(&in->node->group);
	if (stops & STOP_RECALL)
		text_add(detail, "it also waits for the newer data of its replicas");
	return !stops_allow(stops, ACTION_USE_KEYS) && takes_writes(in);
}

/* ---- replication ---- */

static bool
writes_paused(const struct risk_input *in, struct text *)
{
	return (in->flags & RISK_FLAG_PAUSED) != 0 && takes_writes(in);
}

static bool
replica_paused(const struct risk_input *in, struct text *)
{
	return (in->flags & RISK_FLAG_CLIENT_PAUSE) != 0 && is_replica(in);
}

/* The nodes of a shard normally have the same users, so ours stand for those of a future primary.
 * A replica whose link is down is replica_behind, with the real answer of its primary. */
static bool
own_login_refused(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	const struct config *config = in->config;
	struct node_logins *logins = &in->node->group.logins;
	bool replicates = is_replica(in) && repl_facts_link_up(in->node->repl->facts);
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		replicates |= n->in_use && n->primary == 0 && !node_has(n, NODE_NOFAILOVER);
	if (!replicates || config->tls.auth_clients_user != TLS_USER_OFF)
		return false;
	node_logins_lock(logins);
	bool is_admitted = node_logins_admit_replica(logins, config);
	node_logins_unlock(logins);
	if (config_primary_password(config).len == 0)
		text_add(detail, "masterauth is not set");
	return !is_admitted;
}

static bool
too_few_replicas(const struct risk_input *in, struct text *detail)
{
	const struct config *config = in->config;
	unsigned good = (unsigned)__builtin_popcountll(atomic_load(&in->node->group.good_replicas));
	text_add(detail, "it has %u of %u", good, config->min_replicas_to_write);
	return takes_writes(in) && config->min_replicas_max_lag_s > 0 &&
	       good < config->min_replicas_to_write;
}

static bool
replica_behind(const struct risk_input *in, struct text *detail)
{
	char text[STREAM_FAILURE_TEXT];
	if (!is_replica(in) || repl_facts_link_up(in->node->repl->facts))
		return false;
	const char *error = repl_link_error(in->node->repl, text);
	text_add(detail, "%.*s", RISK_DETAIL_MAX - 2, error != NULL ? error : "it is syncing");
	return true;
}

static bool
replica_lacks_state(const struct risk_input *in, struct text *detail)
{
	char host[REPLICA_HOST_MAX];
	for (unsigned i = 0; i < REPL_REPLICAS_MAX && detail->len == 0; i++) {
		const struct replica_entry *e = &in->node->repl->replicas[i];
		if (atomic_load(&e->state) == REPLICA_ONLINE && atomic_load(&e->lacks_stream_state))
			text_add(detail, "%.100s:%u", replica_entry_host(e, host),
				 atomic_load(&e->port));
	}
	return detail->len > 0;
}

/* The bus needs the node timeout to notice a replica that is gone, and replication does not. */
static bool
no_replica(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	bool is_online = false, may_stand = false;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		is_online |= atomic_load(&in->node->repl->replicas[i].state) == REPLICA_ONLINE;
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		may_stand |= n->in_use && n->primary == 0 &&
			     !node_has(n, NODE_PFAIL | NODE_FAIL | NODE_NOFAILOVER);
	if (!takes_writes(in) || (is_online && may_stand))
		return false;
	node_names_of_silent(c, "no answer from ", detail);
	return true;
}

/* ---- the cluster's state, and failovers ---- */

static bool
cluster_down(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	text_add(detail, "%s", health_reason_name(c->health.reason));
	return !c->health.ok && shard_wait(c) == SYNC_WAIT_NONE;
}

static bool
majority_lost(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	uint32_t reached = 0;
	if (c->health.ok || c->voter_count == 0)
		return false;
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++)
		reached += n->in_use && node_votes(n) &&
			   (n->yields || !node_has(n, NODE_PFAIL | NODE_FAIL));
	text_add(detail, "it reaches %u of %u", reached, c->voter_count);
	return reached < view_quorum(c);
}

static bool
failover_blocked(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	uint32_t primary = c->nodes[0].primary;
	if (c->consent.on || primary == NODE_NONE || !node_has(&c->nodes[primary], NODE_FAIL) ||
	    c->nodes[primary].yields)
		return false;
	enum election_refusal refusal = election_decide(c, false);
	text_add(detail, "%s; its primary is %s", election_refusal_name(refusal),
		 node_name(c, primary).text);
	return refusal == ELECTION_SWITCHED_OFF || refusal == ELECTION_NEVER_SYNCED ||
	       refusal == ELECTION_DATA_TOO_OLD;
}

static bool
handover_waits(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	if (c->consent.on || c->facts->loading || !node_is_primary(&c->nodes[0]) ||
	    c->restart.state == RESTART_DECIDED)
		return false;
	uint32_t node;
	enum restart_wait wait = restart_waits_for(c, &node);
	node_describe_wait(c, wait, node, detail);
	return true;
}

static bool
few_primaries(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	text_add(detail, "the cluster has %u", c->voter_count);
	return takes_writes(in) && !c->consent.on && c->voter_count < 3;
}

static bool
slow_failover(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	uint32_t primary = view_my_primary(c);
	text_add(detail,
		 c->config.quick_election ? "keeper-timeout is 0" : "cluster-quick-election is no");
	return primary != NODE_NONE && node_votes(&c->nodes[primary]) &&
	       !node_has(&c->nodes[0], NODE_NOFAILOVER) &&
	       (!c->config.quick_election || in->config->keeper_timeout_ms == 0);
}

static void
note_promotions(const struct cluster *c, struct risk_history *h)
{
	uint64_t seen_ms = h->promoted_ms;
	for (const struct node *n = c->nodes; n < c->nodes + c->high; n++) {
		if (!n->in_use || n->promoted_ms <= seen_ms || !node_votes(n) ||
		    node_id_is_nobody(&n->shard_id))
			continue;
		uint64_t place = h->promotion_count++ % RISK_PROMOTIONS;
		h->promotions[place].shard = n->shard_id;
		h->promotions[place].at_ms = n->promoted_ms;
		h->promoted_ms = greater(h->promoted_ms, n->promoted_ms);
	}
}

/* Nodes that crash forget their past, so it is the others that count. */
static bool
failovers_repeat(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	struct risk_history *h = in->history;
	uint64_t window_ms =
		greater(FAILOVER_TIMEOUTS * c->config.node_timeout_ms, FAILOVER_WINDOW_MS);
	note_promotions(c, h);
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !node_votes(n) || h->promotion_count <= FAILOVERS_MAX ||
		    elapsed(h->promoted_ms, c->now_ms) >= window_ms)
			continue;
		unsigned count = 0;
		for (unsigned k = 0; k < RISK_PROMOTIONS; k++)
			count += h->promotions[k].at_ms != 0 &&
				 elapsed(h->promotions[k].at_ms, c->now_ms) < window_ms &&
				 node_id_equal(&h->promotions[k].shard, &n->shard_id);
		if (count > FAILOVERS_MAX) {
			text_add(detail, "%u in %lu s in the shard of %s", count, window_ms / 1000,
				 node_name(c, i).text);
			return true;
		}
	}
	return false;
}

static bool
zone_quorum(const struct risk_input *in, struct text *)
{
	return in->cluster->zones.critical > 0;
}

static bool
shard_needs_zone(const struct risk_input *in, struct text *detail)
{
	text_add(detail, "%u of %u shards", in->cluster->zones.dependent_shards,
		 in->cluster->voter_count);
	return in->cluster->zones.dependent_shards > 0;
}

static bool
nodes_ignored(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	text_add(detail, "the limit is %u", c->nodes_max);
	return c->counters.nodes_full > 0 && c->node_count == c->nodes_max;
}

static bool
bus_refusals(const struct risk_input *in, struct text *detail)
{
	return gate_describe_refusals(cluster_node_gate(in->node->cluster), detail);
}

static bool
members_without_key(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	uint32_t count = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || node_has(n, NODE_HANDSHAKE) ||
		    n->credential.state == CREDENTIAL_UNKNOWN || credential_signs(&n->credential))
			continue;
		if (count++ == 0)
			text_add(detail, "%s", node_label(c, i).text);
	}
	if (count > 1)
		text_add(detail, " and %u more", count - 1);
	return count > 0 && !gate_is_open(cluster_node_gate(in->node->cluster));
}

/* ---- slots ---- */

static bool
slots_unassigned(const struct risk_input *in, struct text *detail)
{
	text_add(detail, "%u of %u", SLOT_COUNT - in->cluster->owned_count, SLOT_COUNT);
	return in->cluster->owned_count < SLOT_COUNT && config_is_sharded(in->config);
}

static bool
find_open_slots(const struct cluster *c, bool only_leftovers, struct text *detail)
{
	uint32_t count = 0, first = 0;
	if (c->marked_count == 0)
		return false;
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++) {
		bool counts = !only_leftovers ||
			      (c->importing_from[slot] != NODE_NONE && slots_is_leftover(c, slot) &&
			       slots_may_have_keys(c, slot));
		if (counts && count++ == 0)
			first = slot;
	}
	text_add(detail, "slot %u", first);
	if (count > 1)
		text_add(detail, " and %u more", count - 1);
	return count > 0;
}

static bool
keys_hidden(const struct risk_input *in, struct text *detail)
{
	return node_is_primary(&in->cluster->nodes[0]) &&
	       find_open_slots(in->cluster, true, detail);
}

static bool
slots_open_long(const struct risk_input *in, struct text *detail)
{
	return node_is_primary(&in->cluster->nodes[0]) &&
	       find_open_slots(in->cluster, false, detail);
}

static bool
migration_waits(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	uint64_t waited_us = atomic_load(&in->node->migration->waited_us);
	if (c->grant_note.is_in_doubt)
		text_add(detail, "it has restarted during a move to %s",
			 node_label(c, view_find(c, &c->grant_note.target)).text);
	return c->grant_note.is_in_doubt ||
	       (waited_us != 0 && elapsed(waited_us, in->now_us) < RECENT_US);
}

/* ---- sync-replication ---- */

static bool
shard_stopped(const struct risk_input *in, struct text *detail)
{
	if (shard_wait(in->cluster) == SYNC_WAIT_NONE)
		return false;
	text_add(detail, "waits for: %s", sync_wait_name(shard_wait(in->cluster)));
	if (node_is_sole_survivor(in->cluster))
		text_add(detail, "; " NODE_SURVIVOR_REMEDY);
	node_names_of_silent(in->cluster, SILENT, detail);
	return true;
}

static bool
census_needed(const struct risk_input *in, struct text *)
{
	return shard_wait(in->cluster) == SYNC_WAIT_CENSUS;
}

static bool
takeover_needed(const struct risk_input *in, struct text *)
{
	return shard_wait(in->cluster) == SYNC_WAIT_OPERATOR;
}

static bool
member_missing(const struct risk_input *in, struct text *detail)
{
	if (!leads_sync_shard(in->cluster) || (in->flags & RISK_FLAG_LACKS_MEMBER) == 0)
		return false;
	node_names_of_silent(in->cluster, "no answer from ", detail);
	return true;
}

/* Returns the roster if we lead a complete shard of two, or else NULL. */
static const struct roster *
roster_of_two(const struct risk_input *in)
{
	const struct roster *roster = &in->cluster->facts->sync.roster;
	return leads_sync_shard(in->cluster) && (in->flags & RISK_FLAG_LACKS_MEMBER) == 0 &&
			       roster->members.count == 1
		       ? roster
		       : NULL;
}

static bool
no_arbiter(const struct risk_input *in, struct text *)
{
	const struct roster *roster = roster_of_two(in);
	return roster != NULL && roster->tiebreak.number == 0;
}

/* If the members share a machine, no arbiter helps against its loss. */
static bool
arbiter_not_apart(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	const struct roster *roster = roster_of_two(in);
	if (roster == NULL || roster->tiebreak.number == 0 || c->tiebreaks.orders.is_apart)
		return false;
	uint32_t partner = view_find(c, &roster->members.ids[0]);
	text_add(detail, "it is %s", node_name(c, view_find(c, &roster->tiebreak.arbiter)).text);
	return partner != NODE_NONE &&
	       location_distance(c->config.location, c->nodes[partner].candidate.location) !=
		       DISTANCE_NONE;
}

static bool
replica_outside(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	if (c->outsider.node == 0)
		return false;
	text_add(detail, "%s", node_name(c, c->outsider.node).text);
	return true;
}

static bool
sync_switch_waits(const struct risk_input *in, struct text *detail)
{
	const struct cluster *c = in->cluster;
	text_add(detail, "this node has %s", c->config.sync_replication ? "yes" : "no");
	return c->consent.on != c->config.sync_replication ||
	       (c->consent.on && sync_switch_primary_is_off(c));
}

/* ---- the service address ---- */

static struct address_service_trouble
address_trouble(const struct risk_input *in)
{
	const struct address_service *service = in->node->address_service;
	return service != nullptr ? address_service_trouble(service)
				  : (struct address_service_trouble){};
}

static bool
service_address_conflict(const struct risk_input *in, struct text *detail)
{
	char addresses[SERVICE_ADDRESS_TEXT_MAX];
	const struct address_service_trouble trouble = address_trouble(in);
	if (!trouble.has_rival)
		return false;
	const struct address_service_figures f = address_service_figures(in->node->address_service);
	const uint8_t *mac = trouble.rival.bytes;
	text_add(detail, "%02x:%02x:%02x:%02x:%02x:%02x answers for %s", mac[0], mac[1], mac[2],
		 mac[3], mac[4], mac[5], service_address_text(&f.address, ',', addresses));
	return true;
}

static bool
service_address_differs(const struct risk_input *in, struct text *detail)
{
	char addresses[SERVICE_ADDRESS_TEXT_MAX];
	const struct address_service_trouble trouble = address_trouble(in);
	if (!trouble.has_differing)
		return false;
	const char *wish = service_address_text(&trouble.wished, ',', addresses);
	if (!service_address_exists(&trouble.wished))
		wish = "none";
	else if (service_address_equal(&trouble.wished, &in->config->service_address))
		wish = "another port or tls-port";
	uint32_t member = view_find(in->cluster, &trouble.differing);
	text_add(detail, "%s has %s", node_name(in->cluster, member).text, wish);
	return true;
}

/* ---- the table ---- */

#define ANY_NODE false
#define CLUSTER  true

/* clang-format off */
const struct risk risk_table[] = {
	{"port_down", RISK_CRITICAL, port_down, ANY_NODE, 2, "PollisPortDown", 60,
	 "A node's network port is down",
	 "Check the cable, the switch and the host's kernel log."},
	{"thread_hangs", RISK_CRITICAL, thread_hangs, ANY_NODE, 0, "PollisThreadHangs", 0,
	 "A node waits for a disk or a thread that hangs",
	 "Repair the disk, or read the kernel's log. If the node is a primary, a replica takes "
	 "over after the usual timeout."},
	{"disk_failing", RISK_CRITICAL, disk_failing, ANY_NODE, 0, "PollisDiskFailing", 0,
	 "A node cannot write its files",
	 "Free space in its dir, or fix the disk. Then repeat a failed BGSAVE or BGREWRITEAOF."},
	{"memory_full", RISK_CRITICAL, memory_full, ANY_NODE, 0, "PollisMemoryFull", 60,
	 "A primary answers writes with -OOM",
	 "Raise the limit with CONFIG SET maxmemory or a restart with EAL's -m, choose a "
	 "maxmemory-policy that finds keys to evict, or delete keys."},
	{"loading", RISK_CRITICAL, loading, ANY_NODE, 0, "PollisLoading", 60,
	 "A primary is loading its files",
	 "Wait. INFO persistence shows the progress."},
	{"writes_paused", RISK_CRITICAL, writes_paused, ANY_NODE, 5, "PollisWritesPaused", 60,
	 "A primary holds writes because of CLIENT PAUSE, FAILOVER or SHUTDOWN",
	 "Unless that is intended, run CLIENT UNPAUSE, FAILOVER ABORT or SHUTDOWN ABORT on it."},
	{"too_few_replicas", RISK_CRITICAL, too_few_replicas, ANY_NODE, 0, "PollisTooFewReplicas", 60,
	 "A primary refuses writes because of min-replicas-to-write",
	 "Restore its replicas, or lower the number with CONFIG SET min-replicas-to-write."},
	{"slots_unassigned", RISK_CRITICAL, slots_unassigned, CLUSTER, 0, "PollisSlotsUnassigned", 60,
	 "Slots have no owner",
	 "Run pollis-cluster create for a new cluster, or else redis-cli --cluster fix."},
	{"keys_hidden", RISK_CRITICAL, keys_hidden, CLUSTER, 0, "PollisKeysHidden", 60,
	 "A primary has keys in slots of another shard, where clients do not find them",
	 "On this node, MIGRATE each slot's keys to its owner, or delete outdated ones with CLUSTER "
	 "FLUSHSLOT. Then run CLUSTER SETSLOT STABLE. Avoid redis-cli --cluster fix, which can take "
	 "the slot from its owner, and lose the keys there."},
	{"majority_lost", RISK_CRITICAL, majority_lost, CLUSTER, 0, "PollisMajorityLost", 60,
	 "A node reaches no majority of the primaries",
	 "Start them, or repair the network. If they are lost, run CLUSTER FAILOVER TAKEOVER on "
	 "one replica of each, which can lose writes. Then keep the old primaries stopped until "
	 "they can reach the new ones."},
	{"failover_blocked", RISK_CRITICAL, failover_blocked, CLUSTER, 5, "PollisFailoverBlocked", 60,
	 "A replica may not replace its failed primary",
	 "Start the primary. If it is lost, check DBSIZE on the replica, and run CLUSTER FAILOVER "
	 "FORCE there, which gives up the writes that it lacks."},
	{"handover_waits", RISK_CRITICAL, handover_waits, CLUSTER, 5, "PollisHandoverWaits", 0,
	 "A restarted primary waits for a replica that may have newer data",
	 "Start that replica, or repair its links. If that is impossible, run the command that the "
	 "detail names. For a restore, run CONFIG SET cluster-restart-handover no on the primary."},
	{"census_needed", RISK_CRITICAL, census_needed, CLUSTER, 0, "PollisCensusNeeded", 0,
	 "All members of a shard run, but none can prove that it has every write",
	 "Run CONFIG SET sync-census yes on each, so that the best copy goes on. Writes that no "
	 "member has are lost. Set it back to no afterwards."},
	{"takeover_needed", RISK_CRITICAL, takeover_needed, CLUSTER, 0, "PollisTakeoverNeeded", 0,
	 "No member of a shard can take over by itself",
	 "Run CLUSTER FAILOVER TAKEOVER on the node with the greatest sync_epoch, and among equals "
	 "the greatest master_repl_offset. Check its INFO keyspace first: writes that it lacks are "
	 "lost."},
	{"shard_stopped", RISK_CRITICAL, shard_stopped, CLUSTER, 0, "PollisShardStopped", 60,
	 "A shard refuses writes",
	 "If census_needed, takeover_needed or replica_outside is reported too, follow that. "
	 "Otherwise start the members that do not answer, add a replica, or lower "
	 "min-sync-replicas from 2 to 1. If they are lost, see \"When a shard stops\" in "
	 "durability.md."},
	{"cluster_down", RISK_CRITICAL, cluster_down, CLUSTER, 0, "PollisClusterDown", 60,
	 "A node reports cluster_state:fail",
	 "Resolve the other risks, start the primaries that are down, or check the links between "
	 "the bus ports. A new node of a replica set logs what it waits for, such as CLUSTER INIT."},
	{"service_address_conflict", RISK_CRITICAL, service_address_conflict, CLUSTER, 0,
	 "PollisServiceAddressConflict", 0,
	 "Another host uses the service address",
	 "Take the address from that host, or give each member a free one with CONFIG SET "
	 "service-address and CONFIG REWRITE. The report ends within a minute."},
	{"replica_behind", RISK_WARNING, replica_behind, ANY_NODE, 0, "PollisReplicaDisconnected", 300,
	 "A replica is not up to date",
	 "Remove the cause that master_link_error names in its INFO, such as a wrong masterauth. "
	 "If there is none, wait for its sync."},
	{"replica_lacks_state", RISK_WARNING, replica_lacks_state, ANY_NODE, 0, "PollisReplicaLacksState", 900,
	 "A replica cannot store the XNACK and IDMP state of streams",
	 "Replace it with Pollis or Redis 8.8, or keep it from taking over. After a failover to it, "
	 "a repeated XADD adds its entry again."},
	{"replica_paused", RISK_WARNING, replica_paused, ANY_NODE, 5, "PollisReplicaPaused", 60,
	 "A replica is paused, and would hold writes after a failover",
	 "Unless that is intended, run CLIENT UNPAUSE on it."},
	{"own_login_refused", RISK_WARNING, own_login_refused, CLUSTER, 5, "PollisOwnLoginRefused", 300,
	 "A node's own users refuse its masteruser and masterauth, so a failover can end replication",
	 "Set masterauth and masteruser on all nodes of the shard, also on the primary, to a login "
	 "that each of them accepts, and that may run PSYNC."},
	{"no_replica", RISK_WARNING, no_replica, CLUSTER, 0, "PollisNoReplica", 900,
	 "A shard has no replica that is ready to take over",
	 "Restore its replica, or add one with CLUSTER REPLICATE. One with "
	 "cluster-replica-no-failover does not count. In a replica set, only start the other "
	 "nodes, which join by themselves."},
	{"member_missing", RISK_WARNING, member_missing, CLUSTER, 0, "PollisShardLacksMember", 300,
	 "A shard with sync-replication lacks a member",
	 "Start or replace it before you stop another."},
	{"no_arbiter", RISK_WARNING, no_arbiter, CLUSTER, 5, "PollisShardLacksMember", 300,
	 "A shard with sync-replication has two members and no arbiter, so any failure stops it",
	 "Add a second replica. Or run CONFIG SET min-sync-replicas 0 on both, if another shard "
	 "has a Pollis node that can be the arbiter."},
	{"arbiter_not_apart", RISK_WARNING, arbiter_not_apart, CLUSTER, 5, "PollisArbiterNotApart", 900,
	 "A shard's arbiter shares a machine or zone with a member",
	 "Run a Pollis node of another shard on a third machine, or in a third zone if the members "
	 "are in two. The primary then chooses that one."},
	{"replica_outside", RISK_WARNING, replica_outside, CLUSTER, 0, "PollisReplicaOutside", 60,
	 "A replica lacks the sync-replication of its shard, and could take over without its writes",
	 "On that replica, run CONFIG SET sync-replication yes or CONFIG SET "
	 "cluster-replica-no-failover yes."},
	{"sync_switch_waits", RISK_WARNING, sync_switch_waits, CLUSTER, 5, "PollisSyncSwitchWaits", 300,
	 "A change of sync-replication is not in force, which can prevent a failover",
	 "Run CONFIG SET sync-replication with the same value on all nodes of the shard. Start "
	 "those that are down, or remove them with CLUSTER FORGET."},
	{"service_address_differs", RISK_WARNING, service_address_differs, CLUSTER, 5,
	 "PollisServiceAddressDiffers", 300,
	 "The members differ about the service address, so no change of it takes effect",
	 "Give each the same service-address, port and tls-port, and upgrade those that run 0.5.0."},
	{"few_primaries", RISK_WARNING, few_primaries, CLUSTER, 0, "PollisFewPrimaries", 900,
	 "Too few primaries can vote in a failover",
	 "Use at least three shards, or sync-replication."},
	{"zone_quorum", RISK_WARNING, zone_quorum, CLUSTER, 0, "PollisZoneRisk", 900,
	 "The loss of one zone would leave no majority of the primaries",
	 "Spread the primaries over three zones with CLUSTER FAILOVER, or set cluster-failback."},
	{"shard_needs_zone", RISK_WARNING, shard_needs_zone, CLUSTER, 0, "PollisZoneRisk", 900,
	 "The loss of one zone would stop a shard",
	 "Move a replica to another zone, or in a cluster, add one there."},
	{"keeper_missing", RISK_WARNING, keeper_missing, ANY_NODE, 0, "PollisKeeperMissing", 300,
	 "A node lacks a keeper, so a crash can cost cluster-node-timeout",
	 "Its log has the reason. Restart the node."},
	{"service_address_unusable", RISK_WARNING, service_address_unusable, CLUSTER, 2,
	 "PollisServiceAddressUnusable", 60,
	 "A machine is not fit for the service address",
	 "The node's log names the missing right, sysctl or port. It tries again each second."},
	{"failovers_repeat", RISK_WARNING, failovers_repeat, CLUSTER, 0, "PollisFailoversRepeat", 0,
	 "A shard keeps changing its primary",
	 "Look in its nodes' logs for crashes, OOM kills and stalls, and remove their cause. The "
	 "report ends by itself."},
	{"slots_open", RISK_WARNING, slots_open_long, CLUSTER, 5, "PollisSlotsOpen", 3600,
	 "Slots are open for a move by MIGRATE",
	 "Wait if a reshard is running, and run redis-cli --cluster fix if one was interrupted. "
	 "After a start from old files, follow the remedy of keys_hidden instead."},
	{"migration_waits", RISK_WARNING, migration_waits, CLUSTER, 5, "PollisMigrationWaits", 60,
	 "An atomic slot migration waits, and may hold the writes to its slots",
	 "CLUSTER GETSLOTMIGRATIONS or CLUSTER MIGRATION STATUS ALL says for which node and why. "
	 "Restore that node, or remove it with CLUSTER FORGET if it is gone for good."},
	{"files_kept", RISK_WARNING, files_kept, ANY_NODE, 0, "PollisFilesKept", 900,
	 "A node has set a file aside, which may have the last copy of some keys",
	 "Count the missing keys with pollis-backup recover --dry-run NODE FILE, and add them as "
	 "durability.md describes. Then move the file out of dir."},
	{"nodes_ignored", RISK_WARNING, nodes_ignored, CLUSTER, 0, "PollisNodesIgnored", 300,
	 "A node ignores members beyond cluster-nodes-max",
	 "Restart it with a greater value, or remove nodes with CLUSTER FORGET."},
	{"bus_refusals", RISK_WARNING, bus_refusals, CLUSTER, 0, "PollisBusRefusals", 300,
	 "A node is refused on the cluster bus",
	 "If it is your node and belongs to this cluster, run the CLUSTER MEET that the report "
	 "names. In a replica set, give it the set's password and replica-set line instead. If it "
	 "is a stranger, stop it, or block its address."},
	{"many_clients", RISK_WARNING, many_clients, ANY_NODE, 0, "PollisManyClients", 300,
	 "A node is close to maxclients",
	 "Close unused connections with CLIENT KILL, or restart it with a greater maxclients."},
	{"memory_low", RISK_WARNING, memory_low, ANY_NODE, 0, "PollisMemoryLow", 600,
	 "The memory is nearly full",
	 "Give the node more memory, let it evict keys, or in a cluster, add a shard."},
	{"certificate_expires", RISK_WARNING, certificate_expires, ANY_NODE, 0,
	 "PollisCertificateExpires", 0,
	 "A certificate expires within 14 days",
	 "Renew it, and load the new files with CONFIG SET."},
	{"slow_failover", RISK_INFO, slow_failover, CLUSTER, 0, "PollisSlowFailover", 900,
	 "A setting makes the failover after a crash wait for cluster-node-timeout",
	 "Run CONFIG SET cluster-quick-election yes, or restart the node without keeper-timeout 0."},
	{"members_without_key", RISK_INFO, members_without_key, CLUSTER, 5, "PollisMembersWithoutKey", 3600,
	 "Some members do not prove a key on every link, so the password does not protect the cluster bus",
	 "Replace or upgrade the members that run Redis, Valkey or Pollis 0.5.0, and let only "
	 "cluster nodes reach the bus ports until then. Remove dead ones with CLUSTER FORGET."},
};
/* clang-format on */

const unsigned risk_count = countof(risk_table);

static_assert(sizeof(risk_table) <= RISKS_MAX * sizeof(risk_table[0]), "a bit for each risk");
