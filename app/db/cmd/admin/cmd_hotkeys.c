/* app/db/cmd/admin/cmd_hotkeys.c - HOTKEYS: the arguments and replies of Redis 8.8, for the figures
 * of app/db/exec/stats/hot_keys.h. */
#include <limits.h>

#include "app/db/cmd/command.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/stats/hot_keys.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/number.h"

#define KEYS_DEFAULT   10
#define KEYS_MAX       64
#define DURATION_S_MAX 1000000

/* ---- START: each take_ function moves on past its words, or replies and returns false ---- */

struct words {
	const struct span *at, *end;
	struct resp_writer *w;
};

static bool
refuse(const struct words *words, const char *error)
{
	resp_error(words->w, error);
	return false;
}

static bool
take_number(struct words *words, int64_t min, int64_t max, uint32_t *number, const char *error)
{
	struct span word = *words->at++;
	int64_t value;
	if (!number_parse(word.at, word.len, &value) || value < min || value > max)
		return refuse(words, error);
	*number = (uint32_t)value;
	return true;
}

/* As in Redis, an unknown metric beside a known one is ignored. */
static bool
take_metrics(struct words *words, struct hot_settings *s)
{
	uint32_t count;
	if (words->end - words->at < 2 || !span_is(*words->at++, "metrics"))
		return refuse(words, "ERR METRICS parameter is required");
	if (!take_number(words, 1, HOT_METRICS, &count, "ERR METRICS count must be > 0 and <= 2"))
		return false;
	if (words->end - words->at < count)
		return refuse(words,
			      "ERR METRICS count does not match number of metric types provided");
	for (; count > 0; count--, words->at++) {
		bool is_cpu = span_is(*words->at, "cpu"), is_net = span_is(*words->at, "net");
		if (is_cpu && s->tracks[HOT_TICKS])
			return refuse(words, "ERR METRICS CPU defined more than once!");
		if (is_net && s->tracks[HOT_BYTES])
			return refuse(words, "ERR METRICS NET defined more than once!");
		s->tracks[HOT_TICKS] |= is_cpu;
		s->tracks[HOT_BYTES] |= is_net;
	}
	return s->tracks[HOT_TICKS] || s->tracks[HOT_BYTES] ||
	       refuse(words, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
}

static bool
take_slots(const struct server *server, struct words *words, struct hot_settings *s)
{
	uint32_t count, slot;
	if (!server->group->sharded)
		return refuse(words, "ERR SLOTS parameter cannot be used in non-cluster mode");
	if (s->selects_slots)
		return refuse(words, "ERR SLOTS parameter already specified");
	if (!take_number(words, 1, SLOT_COUNT, &count,
			 "ERR SLOTS count must be between 1 and 16384"))
		return false;
	if (words->end - words->at < count)
		return refuse(words, "ERR not enough slot numbers provided");
	for (; count > 0; count--) {
		if (!take_number(words, 0, SLOT_COUNT - 1, &slot,
				 "ERR Invalid or out of range slot"))
			return false;
		if (!redirect_slot_is_here(server, (uint16_t)slot)) {
			resp_errorf(words->w, "ERR slot %u not handled by this node", slot);
			return false;
		}
		if (hot_slot_is_selected(s, slot))
			return refuse(words, "ERR duplicate slot number");
		s->slots[slot / 64] |= UINT64_C(1) << slot % 64;
	}
	s->selects_slots = true;
	return true;
}

static bool
take_option(const struct server *server, struct words *words, struct hot_settings *s)
{
	struct span name = *words->at++;
	uint32_t seconds;
	if (words->at == words->end)
		return refuse(words, ERROR_SYNTAX);
	if (span_is(name, "count"))
		return take_number(words, 1, KEYS_MAX, &s->count,
				   "ERR COUNT must be between 1 and 64");
	if (span_is(name, "sample"))
		return take_number(words, 1, INT_MAX, &s->sample_ratio,
				   "ERR SAMPLE ratio must be positive");
	if (span_is(name, "slots"))
		return take_slots(server, words, s);
	if (!span_is(name, "duration"))
		return refuse(words, ERROR_SYNTAX);
	if (!take_number(words, 1, DURATION_S_MAX, &seconds,
			 "ERR DURATION must be between 1 and 1000000"))
		return false;
	s->duration_us = seconds * UINT64_C(1000000);
	return true;
}

static void
hotkeys_start(struct server *server, struct call *call, struct resp_writer *w)
{
	struct hot_settings settings = {.count = KEYS_DEFAULT, .sample_ratio = 1};
	struct words words = {call->argv + 2, call->argv + call->argc, w};
	if (hot_keys_are_tracked(server)) {
		resp_error(w, "ERR hotkey tracking session already in progress");
		return;
	}
	if (!take_metrics(&words, &settings))
		return;
	while (words.at < words.end)
		if (!take_option(server, &words, &settings))
			return;
	if (hot_keys_start(server, &settings))
		resp_ok(w);
	else
		reply_out_of_memory(w);
}

/* ---- GET ---- */

static bool
is_shown(const struct server *server, const struct hot_settings *s, unsigned slot)
{
	if (slot >= SLOT_COUNT)
		return false;
	if (s->selects_slots)
		return hot_slot_is_selected(s, slot);
	return !server->group->sharded || redirect_slot_is_here(server, (uint16_t)slot);
}

/* The slots are copied first, because the control lcore may change their owners meanwhile. */
static void
reply_slots(const struct server *server, const struct hot_settings *s, struct resp_writer *w)
{
	struct hot_settings shown = {.selects_slots = true};
	size_t ranges = 0;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (!is_shown(server, s, slot))
			continue;
		shown.slots[slot / 64] |= UINT64_C(1) << slot % 64;
		ranges += slot == 0 || !hot_slot_is_selected(&shown, slot - 1);
	}
	resp_array(w, ranges);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		unsigned first = slot;
		if (!hot_slot_is_selected(&shown, slot))
			continue;
		while (is_shown(server, &shown, slot + 1))
			slot++;
		resp_array(w, slot > first ? 2 : 1);
		resp_integer(w, first);
		if (slot > first)
			resp_integer(w, slot);
	}
}

/* It is rounded up, because most commands take less than a microsecond. */
static uint64_t
in_us(const struct server *server, uint64_t ticks)
{
	uint64_t per_us = server->hooks.process.ticks_per_us;
	return per_us > 0 ? (ticks + per_us - 1) / per_us : 0;
}

static void
reply_top(const struct server *server, enum hot_metric metric, struct resp_writer *w)
{
	struct hot_key top[KEYS_MAX];
	size_t count = hot_keys_top(server->group, metric, top);
	resp_bulk_text(w, metric == HOT_TICKS ? "by-cpu-time-us" : "by-net-bytes");
	resp_array(w, 2 * count);
	for (size_t i = 0; i < count; i++) {
		uint64_t weight = top[i].weight;
		resp_bulk(w, top[i].name);
		resp_integer(w, (int64_t)(metric == HOT_TICKS ? in_us(server, weight) : weight));
	}
}

struct figure {
	const char *name;
	uint64_t value;
	bool is_shown;
};

/* Lcores poll, so the kernel's figures of CPU time would say nothing. Their busy time stands in. */
static void
reply_summary(const struct server *server, const struct hot_summary *h, struct resp_writer *w)
{
	const struct hot_settings *s = h->settings;
	const uint64_t *all = h->sums[HOT_ALL], *selected = h->sums[HOT_SELECTED];
	const uint64_t *sampled = h->sums[HOT_SAMPLED];
	bool selects = s->selects_slots, samples = selects && s->sample_ratio > 1;
	const struct figure figures[] = {
		{"sampled-commands-selected-slots-us", in_us(server, sampled[HOT_TICKS]), samples},
		{"all-commands-selected-slots-us", in_us(server, selected[HOT_TICKS]), selects},
		{"all-commands-all-slots-us", in_us(server, all[HOT_TICKS]), true},
		{"net-bytes-sampled-commands-selected-slots", sampled[HOT_BYTES], samples},
		{"net-bytes-all-commands-selected-slots", selected[HOT_BYTES], selects},
		{"net-bytes-all-commands-all-slots", all[HOT_BYTES], true},
		{"collection-start-time-unix-ms", h->started_unix_ms, true},
		{"collection-duration-ms", h->duration_us / 1000, true},
		{"total-cpu-time-user-ms", in_us(server, h->busy_ticks) / 1000,
		 s->tracks[HOT_TICKS]},
		{"total-cpu-time-sys-ms", 0, s->tracks[HOT_TICKS]},
		{"total-net-bytes", sampled[HOT_BYTES], s->tracks[HOT_BYTES]},
	};
	size_t pairs = 3 + s->tracks[HOT_TICKS] + s->tracks[HOT_BYTES];
	for (size_t i = 0; i < countof(figures); i++)
		pairs += figures[i].is_shown;
	resp_map(w, pairs);
	resp_bulk_text(w, "tracking-active");
	resp_integer(w, h->is_active);
	resp_bulk_text(w, "sample-ratio");
	resp_integer(w, s->sample_ratio);
	resp_bulk_text(w, "selected-slots");
	reply_slots(server, s, w);
	for (size_t i = 0; i < countof(figures); i++) {
		if (!figures[i].is_shown)
			continue;
		resp_bulk_text(w, figures[i].name);
		resp_integer(w, (int64_t)figures[i].value);
	}
	for (enum hot_metric metric = 0; metric < HOT_METRICS; metric++)
		if (s->tracks[metric])
			reply_top(server, metric, w);
}

static void
hotkeys_get(struct server *server, struct call *, struct resp_writer *w)
{
	struct hot_summary summary;
	if (!hot_keys_summarize(server, &summary)) {
		resp_null(w);
		return;
	}
	resp_array(w, 1);
	reply_summary(server, &summary, w);
}

/* ---- STOP and RESET ---- */

static void
hotkeys_stop(struct server *server, struct call *, struct resp_writer *w)
{
	if (!hot_keys_are_tracked(server)) {
		resp_null(w);
		return;
	}
	hot_keys_stop(server);
	resp_ok(w);
}

static void
hotkeys_reset(struct server *server, struct call *, struct resp_writer *w)
{
	if (hot_keys_are_tracked(server)) {
		resp_error(w, "ERR hotkey tracking session in progress, stop tracking first");
		return;
	}
	hot_keys_reset(server);
	resp_ok(w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand hotkeys_rows[] = {
	{"hotkeys|get", hotkeys_get, 2, ADMIN | NOSCRIPT,
	 .tips = "nondeterministic_output request_policy:special response_policy:special",
	 SUB_ABOUT("8.6.0", "@admin @slow @dangerous", "Lists the keys with the most load")},
	HELP_OF("hotkeys", "@slow"),
	{"hotkeys|reset", hotkeys_reset, 2, ADMIN | NOSCRIPT, .tips = "request_policy:special",
	 SUB_ABOUT("8.6.0", "@admin @slow @dangerous", "Discards the figures of hot keys")},
	{"hotkeys|start", hotkeys_start, -2, ADMIN | NOSCRIPT, .tips = "request_policy:special",
	 SYNTAX("METRICS:(count/integer [CPU] [NET]) [COUNT:k/integer] [DURATION:seconds/integer] "
		"[SAMPLE:ratio/integer] [SLOTS:(count/integer slot/integer...)]"),
	 SUB_ABOUT("8.6.0", "@admin @slow @dangerous", "Begins to measure the load of each key")},
	{"hotkeys|stop", hotkeys_stop, 2, ADMIN | NOSCRIPT, .tips = "request_policy:special",
	 SUB_ABOUT("8.6.0", "@admin @slow @dangerous", "Ends that, and keeps the figures")},
};

static const struct command rows[] = {
	{"hotkeys", run_subcommand, -2, 0, SCOPE_BARRIER,
	 CONTAINER(hotkeys_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("8.6.0", "server", "@slow", "Finds the keys that cause the most load")},
};
/* clang-format on */

const struct command_list hotkeys_commands = COMMAND_LIST(rows);
