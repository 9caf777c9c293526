/* app/db/exec/stops.c - the table of reasons. A primary that serves has none, and a replica has
 * one or two, so each question visits only the rows whose bits are set. */
#include "app/db/exec/stops.h"

#include <stdcountof.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/text.h"
#include "proto/base/compiler.h"

#define ROW(stop) __builtin_ctz(stop)

/* If another node may lead the shard, nothing of our own may enter the stream. An election would
 * take it for writes that the others lack. */
constexpr uint32_t AS_LEADER = ACTION_LEAD | ACTION_APPEND | ACTION_CHANGE;
constexpr uint32_t ON_DISK = ACTION_SAVE | ACTION_REWRITE;
constexpr uint32_t UNDER_NEW_ID = ACTION_SYNC | ACTION_NEW_HISTORY;

static const struct row {
	const char *name;
	uint32_t waits, refuses; /* enum node_action */
	enum refusal error;      /* for a command that it refuses */
	bool is_pause;           /* stock servers have it too, as paused_reason of INFO */
	uint32_t writes_pass;    /* with one of these reasons, writes are redirected, not delayed */
} rows[] = {
	/* clang-format off */
	[ROW(STOP_LOADING_FILE)] = {"loading_file", .waits = AS_LEADER | ON_DISK,
		.refuses = ACTION_USE_KEYS | ACTION_RECONFIGURE, .error = REFUSAL_LOADING},
	[ROW(STOP_LOADING_SYNC)] = {"loading_sync", .waits = ON_DISK,
		.refuses = ACTION_USE_KEYS | ACTION_RECONFIGURE, .error = REFUSAL_LOADING},
	[ROW(STOP_RECALL)] = {"recall", .refuses = ACTION_USE_KEYS, .error = REFUSAL_LOADING},
	[ROW(STOP_SWAP)] = {"async_loading",
		.refuses = ACTION_RECONFIGURE, .error = REFUSAL_LOADING},
	[ROW(STOP_SAVE_FAILED)] = {"save_failed",
		.refuses = ACTION_WRITE | ACTION_PROBE, .error = REFUSAL_SAVE_FAILED},
	[ROW(STOP_OWES_HISTORY)] = {"owes_history",
		.waits = AS_LEADER | ACTION_SYNC | ACTION_FIRST_WRITE,
		.refuses = ACTION_WRITE | ACTION_LEAD_SET, .error = REFUSAL_UNDECIDED},
	[ROW(STOP_AOF_FAILED)] = {"aof_failed",
		.refuses = ACTION_WRITE | ACTION_PROBE | ACTION_COMMIT, .error = REFUSAL_AOF_FAILED},
	[ROW(STOP_NO_SYNC_WRITES)] = {"no_sync_writes",
		.refuses = ACTION_WRITE | ACTION_COMMIT | ACTION_LEAD_SET,
		.error = REFUSAL_NO_SYNC_REPLICAS},
	[ROW(STOP_NO_SYNC_READS)] = {"no_sync_reads",
		.refuses = ACTION_READ, .error = REFUSAL_NO_SYNC_REPLICAS},
	[ROW(STOP_BUSY)] = {"busy", .refuses = ACTION_COMMAND, .error = REFUSAL_BUSY},
	[ROW(STOP_FEW_REPLICAS)] = {"too_few_replicas",
		.refuses = ACTION_WRITE, .error = REFUSAL_NO_REPLICAS},
	[ROW(STOP_CLIENT_PAUSE)] = {"client_pause", .is_pause = true,
		.waits = ACTION_WRITE | ACTION_CHANGE},
	[ROW(STOP_CLIENT_PAUSE_ALL)] = {"client_pause_all", .waits = ACTION_COMMAND},
	/* During a shutdown and a manual failover, replicas wait for a fixed offset. */
	[ROW(STOP_SHUTDOWN)] = {"shutdown_in_progress", .is_pause = true,
		.waits = ACTION_WRITE | ACTION_APPEND | ACTION_CHANGE | ACTION_REWRITE |
			 ACTION_NEW_EPOCH,
		.refuses = ACTION_STAY, .writes_pass = STOP_HANDED_OVER},
	[ROW(STOP_MUST_EXIT)] = {"shutdown_in_progress", .is_pause = true,
		.waits = ACTION_WRITE | ACTION_CHANGE, .refuses = ACTION_STAY},
	/* The old primary gives up its lease, and the new one has none yet. It would also still
	 * send a client back here. */
	[ROW(STOP_FAILOVER)] = {"failover_in_progress", .is_pause = true,
		.waits = ACTION_WRITE | ACTION_APPEND | ACTION_CHANGE | ACTION_LEASED_READ |
			 ACTION_REDIRECT},
	[ROW(STOP_HANDOVER)] = {"handover", .waits = ACTION_LEASED_READ},
	[ROW(STOP_HANDED_OVER)] = {"handed_over"},
	[ROW(STOP_UNDECIDED)] = {"undecided", .waits = AS_LEADER | UNDER_NEW_ID},
	[ROW(STOP_AWAITS_SUCCESSOR)] = {"awaits_successor", .waits = ACTION_SAY_DOWN},
	[ROW(STOP_RESTORED)] = {"restored", .waits = AS_LEADER | ACTION_NEW_EPOCH},
	[ROW(STOP_DAMAGED)] = {"files_damaged", .waits = AS_LEADER | UNDER_NEW_ID | ON_DISK},
	[ROW(STOP_PARTIAL)] = {"partial_copy", .waits = ON_DISK},
	[ROW(STOP_NOT_LEADING)] = {"not_leading", .waits = AS_LEADER},
	[ROW(STOP_DISK_BEHIND)] = {"disk_behind", .waits = ACTION_WRITE | ACTION_APPLY,
		.writes_pass = STOP_DEMOTING | STOP_REPLICA},
	/* Our new primary would not know what we append. */
	[ROW(STOP_DEMOTING)] = {"demoting", .waits = AS_LEADER},
	[ROW(STOP_REPLICA)] = {"replica", .refuses = ACTION_APPEND | ACTION_NEW_EPOCH},
	[ROW(STOP_PROMOTING)] = {"promoting", .waits = ACTION_WRITE | ACTION_LEASED_READ,
		.refuses = ACTION_APPEND | ACTION_NEW_EPOCH},
	/* clang-format on */
};
static_assert(countof(rows) == ROW(STOP_LAST) + 1, "each reason has a row");

/* ---- what follows from the reasons ---- */

static ALWAYS_INLINE uint32_t
waits_of(const struct row *row, uint32_t stops)
{
	return stops & row->writes_pass ? row->waits & ~ACTION_WRITE : row->waits;
}

static ALWAYS_INLINE uint32_t
delayed_by(uint32_t stops)
{
	uint32_t actions = 0;
	for (uint32_t rest = stops; __builtin_expect(rest != 0, false); rest &= rest - 1)
		actions |= waits_of(&rows[ROW(rest)], stops);
	return actions;
}

static const struct row *
first_refusing(uint32_t stops, uint32_t actions)
{
	for (; stops != 0; stops &= stops - 1)
		if (rows[ROW(stops)].refuses & actions)
			return &rows[ROW(stops)];
	return nullptr;
}

ALWAYS_INLINE bool
stops_delay(uint32_t stops, uint32_t actions)
{
	return (delayed_by(stops) & actions) != 0;
}

bool
stops_allow(uint32_t stops, uint32_t actions)
{
	return !stops_delay(stops, actions) && first_refusing(stops, actions) == nullptr;
}

enum refusal
stops_refusal(uint32_t stops, uint32_t actions)
{
	const struct row *row = first_refusing(stops, actions);
	return row != nullptr ? row->error : REFUSAL_NONE;
}

ALWAYS_INLINE enum pause_level
stops_pause_level(uint32_t stops)
{
	uint32_t delayed = delayed_by(stops);
	return delayed & ACTION_COMMAND ? PAUSE_ALL
	       : delayed & ACTION_WRITE ? PAUSE_WRITES
					: PAUSE_NONE;
}

const char *
stops_pause_name(uint32_t stops)
{
	for (uint32_t rest = stops; rest != 0; rest &= rest - 1) {
		const struct row *row = &rows[ROW(rest)];
		if (row->is_pause && (waits_of(row, stops) & ACTION_WRITE))
			return row->name;
	}
	return nullptr;
}

void
stops_describe(uint32_t stops, struct text *out)
{
	if (stops == 0)
		text_add(out, "none");
	for (uint32_t rest = stops; rest != 0; rest &= rest - 1)
		text_add(out, "%s%s", rest != stops ? "," : "", rows[ROW(rest)].name);
}

/* ---- which reasons hold ---- */

ALWAYS_INLINE uint32_t
stops_written(const struct server_group *group)
{
	return (uint32_t)atomic_load(&group->stops);
}

uint32_t
stops_in_mode(uint32_t stops, uint32_t mode)
{
	stops |= (mode & SLOT_MODE_LOADING ? STOP_LOADING_SYNC : 0) |
		 (mode & SLOT_MODE_RECALLS ? STOP_RECALL : 0);
	switch (role_in(mode)) {
	case ROLE_PRIMARY:
		break;
	case ROLE_DEMOTING:
		return stops | STOP_DEMOTING;
	case ROLE_REPLICA:
		return (stops & ~STOP_NOT_LEADING) | STOP_REPLICA |
		       (stops & STOP_HANDOVER ? STOP_HANDED_OVER : 0);
	case ROLE_PROMOTING:
		return (stops & ~STOP_NOT_LEADING) | STOP_PROMOTING;
	}
	return stops;
}

ALWAYS_INLINE uint32_t
group_stops(const struct server_group *group)
{
	uint32_t stops = stops_written(group), mode = group_mode(group);
	return mode & (ROLE_REPLICA | SLOT_MODE_LOADING | SLOT_MODE_RECALLS)
		       ? stops_in_mode(stops, mode)
		       : stops;
}

ALWAYS_INLINE uint32_t
stops_of_directives(const struct config *config, bool save_failed, unsigned good_replicas)
{
	bool lacks_disk =
		save_failed && config->stop_writes_on_bgsave_error && config->save_points.count > 0;
	bool lacks_replicas = config->min_replicas_to_write > 0 &&
			      config->min_replicas_max_lag_s > 0 &&
			      good_replicas < config->min_replicas_to_write;
	return (lacks_disk ? STOP_SAVE_FAILED : 0) | (lacks_replicas ? STOP_FEW_REPLICAS : 0);
}

/* A failover's pause ends after the change of role, so it is read first. */
ALWAYS_INLINE uint32_t
server_stops(const struct server *server)
{
	uint32_t stops = server->own_stops;
	if (__builtin_expect(server->now_us < server->pause.until_us, false))
		stops |= server->pause.stops;
	if (__builtin_expect(server->now_us < atomic_load(&server->group->failover_until_us),
			     false))
		stops |= STOP_FAILOVER;
	return stops | group_stops(server->group);
}

/* ---- writers ---- */

/* Some callers repeat a value in each turn. A write would take the cache line from all readers. */
void
stops_set(struct server_group *group, uint32_t stops, bool on)
{
	if ((stops_written(group) & stops) == (on ? stops : 0))
		return;
	if (on)
		atomic_fetch_or(&group->stops, stops);
	else
		atomic_fetch_and(&group->stops, ~(uint64_t)stops);
}

void
stops_set_own(struct server *server, uint32_t stops, bool on)
{
	server->own_stops = on ? server->own_stops | stops : server->own_stops & ~stops;
}

void
stops_count_script(struct server_group *group, int change)
{
	uint64_t before = atomic_load(&group->stops), after;
	do {
		uint64_t count = (before >> 32) + (uint64_t)change;
		after = count << 32 | ((uint32_t)before & ~STOP_BUSY) | (count > 0 ? STOP_BUSY : 0);
	} while (!atomic_compare_exchange_weak(&group->stops, &before, after));
}

/* A replica's keys expire when its primary says so (Redis: expireIfNeeded()). */
static void
settle(struct server *server, uint32_t stops)
{
	server->delayed = delayed_by(stops);
	keyspace_keep_expired(server->keys, (server->delayed & ACTION_CHANGE) ||
						    node_follows(server->group) ||
						    server->config.import_mode);
}

void
stops_settle(struct server *server)
{
	settle(server, server_stops(server));
}

void
stops_settle_all(struct server *server)
{
	uint32_t stops = server_stops(server);
	for (unsigned i = 0; i < server->group->count; i++)
		settle(server->group->servers[i], stops);
}
