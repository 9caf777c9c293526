/* app/net/port/profile.c - a table of a profile's directives, each with the function that parses
 * its words. */
#include "app/net/port/profile.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>
#include <rte_ethdev.h>

#include "app/sys/threads/folder.h"
#include "proto/base/number.h"
#include "proto/base/span.h"

#define TEXT_MAX     16384
#define PATH_SIZE    512
#define RING_DEFAULT 256  /* small rings stay in the last-level cache */
#define RING_OF_CARD 2048 /* 2 ms at a million frames a second, for a long command or a barrier */

/* Profiles belong to the program, <prefix>/bin/pollis, and are found relative to it, so the prefix
 * may be moved. Build folders have the same layout (see meson.build). PROFILE_DIR, from
 * meson.build, is the folder of the installation. */
#define PROFILES_BESIDE "share/pollis/drivers-config"

struct row {
	const char *name, *expected;
	bool (*take)(struct profile *profile, size_t offset, struct span words);
	size_t offset;
};

static bool
span_equals(struct span word, const char *text)
{
	return word.len == strlen(text) && memcmp(word.at, text, word.len) == 0;
}

/* Returns the first word of *rest and removes it there. */
static struct span
next_word(struct span *rest)
{
	size_t from = 0, to;
	while (from < rest->len && (rest->at[from] == ' ' || rest->at[from] == '\t'))
		from++;
	to = from;
	while (to < rest->len && rest->at[to] != ' ' && rest->at[to] != '\t')
		to++;
	struct span word = {rest->at + from, to - from};
	*rest = (struct span){rest->at + to, rest->len - to};
	return word;
}

static bool
take_text(struct profile *profile, struct span words, size_t offset, size_t size)
{
	if (words.len == 0 || words.len >= size)
		return false;
	memcpy((char *)profile + offset, words.at, words.len);
	((char *)profile)[offset + words.len] = '\0';
	return true;
}

static bool
take_driver(struct profile *profile, size_t offset, struct span words)
{
	return memchr(words.at, ' ', words.len) == NULL &&
	       take_text(profile, words, offset, PROFILE_NAME_MAX);
}

static bool
take_note(struct profile *profile, size_t offset, struct span words)
{
	return take_text(profile, words, offset, PROFILE_NOTE_MAX);
}

static bool
take_choice(struct profile *profile, size_t offset, struct span words, const char *on,
	    const char *off)
{
	bool *at = (bool *)((char *)profile + offset);
	*at = span_equals(words, on);
	return *at || span_equals(words, off);
}

static bool
take_yes(struct profile *profile, size_t offset, struct span words)
{
	return take_choice(profile, offset, words, "yes", "no");
}

static bool
take_mac_apart(struct profile *profile, size_t offset, struct span words)
{
	profile->isolated = span_equals(words, "isolated");
	return take_yes(profile, offset, words) || (profile->mac_apart = profile->isolated);
}

static bool
take_idle(struct profile *profile, size_t offset, struct span words)
{
	return take_choice(profile, offset, words, "adaptive", "busy");
}

static bool
take_number(struct profile *profile, size_t offset, struct span words, int64_t min, int64_t max)
{
	int64_t value;
	if (!number_parse(words.at, words.len, &value) || value < min || value > max)
		return false;
	*(uint16_t *)((char *)profile + offset) = (uint16_t)value;
	return true;
}

static bool
take_ring(struct profile *profile, size_t offset, struct span words)
{
	return take_number(profile, offset, words, 32, PROFILE_RING_MAX);
}

static bool
take_queues(struct profile *profile, size_t offset, struct span words)
{
	return take_number(profile, offset, words, 0, RTE_MAX_QUEUES_PER_PORT);
}

static bool
take_mtu(struct profile *profile, size_t offset, struct span words)
{
	return take_number(profile, offset, words, 0, PROFILE_MTU_MAX);
}

#define OFFLOADS_MAX 4

struct offload {
	const char *word;
	uint64_t bit;
};

static bool
take_offloads(uint64_t *out, struct span words, const struct offload known[OFFLOADS_MAX])
{
	*out = 0;
	if (span_equals(words, "none"))
		return true;
	struct span word = next_word(&words);
	for (; word.len > 0; word = next_word(&words)) {
		uint64_t bit = 0;
		for (unsigned i = 0; i < OFFLOADS_MAX && known[i].word != NULL; i++)
			if (span_equals(word, known[i].word))
				bit = known[i].bit;
		if (bit == 0)
			return false;
		*out |= bit;
	}
	return *out != 0;
}

static bool
take_rx_offloads(struct profile *profile, size_t, struct span words)
{
	static const struct offload known[OFFLOADS_MAX] = {
		{"ipv4-checksum", RTE_ETH_RX_OFFLOAD_IPV4_CKSUM},
		{"tcp-checksum", RTE_ETH_RX_OFFLOAD_TCP_CKSUM},
		{"tcp-coalescing", RTE_ETH_RX_OFFLOAD_TCP_LRO},
	};
	return take_offloads(&profile->rx_offloads, words, known);
}

static bool
take_tx_offloads(struct profile *profile, size_t, struct span words)
{
	static const struct offload known[OFFLOADS_MAX] = {
		{"ipv4-checksum", RTE_ETH_TX_OFFLOAD_IPV4_CKSUM},
		{"tcp-checksum", RTE_ETH_TX_OFFLOAD_TCP_CKSUM},
		{"tcp-segmentation", RTE_ETH_TX_OFFLOAD_TCP_TSO},
		{"zero-copy", PROFILE_TX_ZERO_COPY},
	};
	return take_offloads(&profile->tx_offloads, words, known);
}

#define AT(field)   offsetof(struct profile, field)
#define RX_OFFLOADS "none, or ipv4-checksum, tcp-checksum and tcp-coalescing"
#define TX_OFFLOADS "none, or ipv4-checksum, tcp-checksum, tcp-segmentation and zero-copy"

static const struct row rows[] = {
	{"driver", "one word, as the device reports it", take_driver, AT(driver)},
	{"tested-on", "a few words, or: nothing yet", take_note, AT(tested_on)},
	{"idle-mode", "busy or adaptive", take_idle, AT(adaptive)},
	{"rx-interrupts", "yes or no", take_yes, AT(rx_interrupts)},
	{"mac-apart", "yes, no or isolated", take_mac_apart, AT(mac_apart)},
	{"rss", "yes or no", take_yes, AT(rss)},
	{"rx-ring", "32 to 32768", take_ring, AT(rx_ring)},
	{"tx-ring", "32 to 32768", take_ring, AT(tx_ring)},
	{"queues-max", "0 (device default) or more", take_queues, AT(queues_max)},
	{"mtu-max", "0 (device default) to 9600", take_mtu, AT(mtu_max)},
	{"rx-offloads", RX_OFFLOADS, take_rx_offloads, AT(rx_offloads)},
	{"tx-offloads", TX_OFFLOADS, take_tx_offloads, AT(tx_offloads)},
};

#define ROW_COUNT countof(rows)
static_assert(ROW_COUNT <= 32, "a bit each in profile_parse()");

void
profile_default(struct profile *profile, const char *driver)
{
	*profile = (struct profile){.tested_on = "nothing yet",
				    .rss = true, /* of what the device reports */
				    .rx_ring = RING_DEFAULT,
				    .tx_ring = RING_DEFAULT};
	snprintf(profile->driver, sizeof(profile->driver), "%s", driver);
}

void
profile_default_for_card(struct profile *profile, const char *driver)
{
	profile_default(profile, driver);
	profile->rx_ring = RING_OF_CARD;
}

static enum profile_result
parse_line(struct profile *profile, struct span line, uint32_t *stated,
	   char error[PROFILE_ERROR_MAX])
{
	struct span rest = line, name = next_word(&rest);
	if (name.len == 0 || name.at[0] == '#')
		return PROFILE_OK;
	while (rest.len > 0 && (rest.at[0] == ' ' || rest.at[0] == '\t'))
		rest = (struct span){rest.at + 1, rest.len - 1};
	while (rest.len > 0 && strchr(" \t\r", rest.at[rest.len - 1]) != NULL)
		rest.len--;
	for (size_t i = 0; i < ROW_COUNT; i++) {
		if (!span_equals(name, rows[i].name))
			continue;
		if (*stated & 1u << i) {
			snprintf(error, PROFILE_ERROR_MAX, "%s is set twice", rows[i].name);
			return PROFILE_TWICE;
		}
		*stated |= 1u << i;
		if (rows[i].take(profile, rows[i].offset, rest))
			return PROFILE_OK;
		snprintf(error, PROFILE_ERROR_MAX, "%s: expected %s", rows[i].name,
			 rows[i].expected);
		return PROFILE_BAD_VALUE;
	}
	snprintf(error, PROFILE_ERROR_MAX, "unknown directive '%.*s'",
		 (int)(name.len < 40 ? name.len : 40), (const char *)name.at);
	return PROFILE_UNKNOWN;
}

enum profile_result
profile_parse(struct profile *profile, const char *text, size_t len, int *line,
	      char error[PROFILE_ERROR_MAX])
{
	uint32_t stated = 0;
	const char *end = text + len;
	*profile = (struct profile){.rx_ring = 0};
	for (*line = 1; text < end; (*line)++) {
		const char *stop = memchr(text, '\n', (size_t)(end - text));
		if (stop == NULL)
			stop = end;
		struct span at = {(const uint8_t *)text, (size_t)(stop - text)};
		enum profile_result result = parse_line(profile, at, &stated, error);
		if (result != PROFILE_OK)
			return result;
		text = stop + 1;
	}
	*line = 0;
	for (size_t i = 0; i < ROW_COUNT; i++)
		if ((stated & 1u << i) == 0) {
			snprintf(error, PROFILE_ERROR_MAX, "%s is missing: %s", rows[i].name,
				 rows[i].expected);
			return PROFILE_INCOMPLETE;
		}
	return PROFILE_OK;
}

/* ---- files ---- */

/* dirs: one folder, or several separated by colons. False: none of them has the file. If the
 * operator has named them, the search also ends at one in which we cannot look. */
static bool
find_file(const char *dirs, bool is_named, const char *name, char path[PATH_SIZE])
{
	while (*dirs != '\0') {
		int len = (int)strcspn(dirs, ":");
		int n = snprintf(path, PATH_SIZE, "%.*s/%s.conf", len, dirs, name);
		if (n > 0 && n < PATH_SIZE &&
		    (access(path, F_OK) == 0 ||
		     (is_named && folder_obstacle(path, F_OK) != nullptr)))
			return true;
		dirs += len;
		dirs += *dirs == ':';
	}
	return false;
}

/* Writes "<prefix of this program>/share/pollis/drivers-config:<PROFILE_DIR>" to dirs. */
static void
own_dirs(char dirs[2 * PATH_SIZE])
{
	char prefix[PATH_SIZE];
	ssize_t len = readlink("/proc/self/exe", prefix, sizeof(prefix) - 1);
	prefix[len > 0 ? len : 0] = '\0';
	for (unsigned i = 0; i < 2; i++) { /* removes the program's name, then "bin" */
		char *slash = strrchr(prefix, '/');
		if (slash != NULL)
			*slash = '\0';
	}
	snprintf(dirs, (size_t)2 * PATH_SIZE, "%s/" PROFILES_BESIDE ":" PROFILE_DIR, prefix);
}

static enum profile_result
read_file(struct profile *profile, const char *path, char error[PROFILE_ERROR_MAX])
{
	char reason[PROFILE_ERROR_MAX] = "";
	enum profile_result result = PROFILE_UNREADABLE;
	int line = 0;
	FILE *file = fopen(path, "r");
	char *text = malloc(TEXT_MAX);
	if (file == NULL || text == NULL) {
		snprintf(error, PROFILE_ERROR_MAX, "profile %.120s: %s", path, rte_strerror(errno));
	} else {
		size_t len = fread(text, 1, TEXT_MAX, file);
		if (len == TEXT_MAX || ferror(file))
			snprintf(reason, sizeof(reason), "not a profile: unreadable or too long");
		else
			result = profile_parse(profile, text, len, &line, reason);
		if (result != PROFILE_OK)
			snprintf(error, PROFILE_ERROR_MAX, "profile %.120s:%d: %.100s", path, line,
				 reason);
	}
	free(text);
	if (file != NULL)
		fclose(file);
	return result;
}

static enum profile_result
read_built_in(struct profile *profile, const char *name, char error[PROFILE_ERROR_MAX])
{
	int line;
	for (const struct profile_text *p = profiles_built_in; p->name != NULL; p++) {
		if (strcmp(p->name, name) != 0)
			continue;
		enum profile_result result =
			profile_parse(profile, p->text, strlen(p->text), &line, error);
		profile->built_in = true;
		return result;
	}
	return PROFILE_ABSENT;
}

enum profile_result
profile_find(struct profile *profile, const char *dir, const char *name, const char *driver,
	     char error[PROFILE_ERROR_MAX])
{
	char own[2 * PATH_SIZE];
	own_dirs(own);
	const char *dirs = dir[0] != '\0' ? dir : own;
	const char *wanted = name[0] != '\0' ? name : driver;
	char path[PATH_SIZE];
	enum profile_result result = PROFILE_ABSENT;
	if (strchr(wanted, '/') == NULL && find_file(dirs, dir[0] != '\0', wanted, path))
		result = read_file(profile, path, error);
	else if (dir[0] == '\0')
		result = read_built_in(profile, wanted, error);
	if (result == PROFILE_ABSENT) {
		profile_default(profile, driver);
		snprintf(error, PROFILE_ERROR_MAX,
			 "no profile %.40s.conf in %.120s: see --profile and --profile-dir", wanted,
			 dirs);
	}
	if (result != PROFILE_OK)
		return result;
	if (strcmp(profile->driver, driver) == 0 || strcmp(profile->driver, "any") == 0)
		return PROFILE_OK;
	snprintf(error, PROFILE_ERROR_MAX,
		 "profile %.40s is for driver %s, but the port uses %.40s: remove --profile",
		 wanted, profile->driver, driver);
	return PROFILE_MISMATCH;
}

bool
profile_check(const char *dir, const char *name, char error[PROFILE_ERROR_MAX])
{
	char path[PATH_SIZE];
	struct profile profile;
	if (name[0] != '\0') {
		enum profile_result result = profile_find(&profile, dir, name, "", error);
		return result == PROFILE_OK || result == PROFILE_MISMATCH;
	}
	const char *why = nullptr;
	for (const char *at = dir; *at != '\0' && why == nullptr; at += *at == ':') {
		int len = (int)strcspn(at, ":");
		snprintf(path, sizeof(path), "%.*s/", len, at);
		if (access(path, X_OK) == 0)
			return true;
		why = folder_obstacle(path, X_OK);
		at += len;
	}
	snprintf(error, PROFILE_ERROR_MAX, "profile-dir %.120s: %s", dir,
		 why != nullptr ? why : rte_strerror(ENOENT));
	return dir[0] == '\0';
}
