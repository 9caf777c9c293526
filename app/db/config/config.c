/* app/db/config/config.c - finds, sets, checks and shows directives, for CONFIG and at start. */
#include "app/db/config/config.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/config_table.h"
#include "app/db/config/passwords.h"
#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "proto/base/address.h"
#include "proto/base/glob.h"

#define DATABASES_MAX 65536u /* a session has its database's number in 16 bits */

/* ---- rows ---- */

/* Returns the row's own name for alias 0, then its aliases, then NULL. */
static const char *
name_of(const struct directive *row, size_t alias)
{
	if (alias == 0)
		return row->name;
	return alias <= ALIASES_MAX ? row->aliases[alias - 1] : NULL;
}

const struct directive *
config_row_of(struct span name, unsigned *alias)
{
	for (size_t i = 0; i < config_table_count; i++)
		for (*alias = 0; name_of(&config_table[i], *alias) != NULL; (*alias)++)
			if (span_equal_nocase(name, span_of(name_of(&config_table[i], *alias))))
				return &config_table[i];
	return NULL;
}

bool
config_is_harmless(const struct directive *row, const char *value)
{
	if (row->harmless == NULL)
		return true;
	for (const char *at = row->harmless;; at++) {
		size_t len = strcspn(at, "|");
		if (strlen(value) == len && strncasecmp(at, value, len) == 0)
			return true;
		at += len;
		if (*at == '\0')
			return false;
	}
}

static bool
is_accepted(const struct directive *row, const char *value)
{
	return row->is_tuning || config_is_harmless(row, value);
}

/* ---- memory ---- */

char *
config_buffer_create(size_t size)
{
	return calloc(1, size);
}

void
config_buffer_free(void *buffer)
{
	free(buffer);
}

bool
config_secret_set(struct config_secret *secret, struct span value)
{
	uint8_t *copy = value.len > 0 ? calloc(1, value.len) : NULL;
	if (value.len > 0 && copy == NULL)
		return false;
	if (copy != NULL)
		memcpy(copy, value.at, value.len);
	free(secret->at);
	*secret = (struct config_secret){copy, value.len};
	return true;
}

uint8_t *
config_secret_extend(struct config_secret *secret, size_t more)
{
	uint8_t *larger = realloc(secret->at, secret->len + more);
	if (larger == NULL)
		return NULL;
	*secret = (struct config_secret){larger, secret->len + more};
	return larger + secret->len - more;
}

struct span
config_secret_bytes(const struct config_secret *secret)
{
	return secret->len > 0 ? (struct span){secret->at, secret->len} : SPAN("");
}

/* Returns one of the fields that own memory, or NULL after the last. */
static struct config_secret *
secret_at(struct config *config, size_t i)
{
	struct config_secret *const secrets[] = {&config->requirepass, &config->masterauth,
						 &config->user_lines,  &config->renames,
						 &config->users_text,  NULL};
	return secrets[i];
}

/* ---- the interface ---- */

bool
config_init(struct config *config)
{
	char error[CONFIG_ERROR_MAX];
	memset(config, 0, sizeof(*config));
	config->entries = calloc(config_table_count, sizeof(*config->entries));
	if (config->entries == NULL)
		return false;
	config->idle_mode = IDLE_ADAPTIVE;
	for (size_t i = 0; i < config_table_count; i++)
		if (config_table[i].kind != KIND_SECRET &&
		    config_take(config, &config_table[i], config_table[i].initial, error) !=
			    CONFIG_OK)
			return false;
	config->save_points.given = false;
	return true;
}

void
config_free(struct config *config)
{
	free(config->entries);
	config->entries = NULL;
	for (size_t i = 0; secret_at(config, i) != NULL; i++)
		config_secret_set(secret_at(config, i), SPAN(""));
}

bool
config_copy(struct config *to, const struct config *from)
{
	struct config copy = *from;
	copy.entries = calloc(config_table_count, sizeof(*copy.entries));
	bool whole = copy.entries != NULL;
	for (size_t i = 0; secret_at(&copy, i) != NULL; i++) {
		struct span bytes = config_secret_bytes(secret_at(&copy, i));
		*secret_at(&copy, i) = (struct config_secret){0};
		whole = whole && config_secret_set(secret_at(&copy, i), bytes);
	}
	if (!whole) {
		config_free(&copy);
		return false;
	}
	memcpy(copy.entries, from->entries, config_table_count * sizeof(*copy.entries));
	*to = copy;
	return true;
}

enum config_result
config_find(const struct config *config, struct span name, const char **own)
{
	unsigned alias;
	const struct directive *row = config_row_of(name, &alias);
	if (row == NULL)
		return CONFIG_UNKNOWN;
	*own = name_of(row, alias);
	if (row->flags & FIXED)
		return CONFIG_IMMUTABLE;
	/* With "local" it depends on the client, which only the caller knows. */
	if ((row->flags & PROTECTED) && config->enable_protected_configs != ENABLED_FOR_ALL)
		return CONFIG_PROTECTED;
	return CONFIG_OK;
}

unsigned
config_steps(struct span name)
{
	unsigned alias;
	return config_row_of(name, &alias)->steps;
}

bool
config_waits_for_load(struct span name)
{
	unsigned alias;
	const struct directive *row = config_row_of(name, &alias);
	return row != NULL && (row->flags & NOT_LOADING) != 0;
}

/* Handles names that have no row. A word without a value may be the password of the line before. */
static enum config_result
take_other(const char *name, struct span value, char error[CONFIG_ERROR_MAX])
{
	for (size_t i = 0; i < config_absent_count; i++)
		if (strcasecmp(name, config_absent[i].name) == 0) {
			if (config_absent[i].remedy == NULL)
				return CONFIG_OK;
			config_bad(error, config_absent[i].remedy);
			return CONFIG_NO_FEATURE;
		}
	unsigned alias;
	const struct span before_sign = {(const uint8_t *)name, strcspn(name, "=:")};
	const struct directive *row = config_row_of(before_sign, &alias);
	const char *known = row != NULL ? name_of(row, alias) : password_directive_at(before_sign);
	bool is_alone = span_equal(value, SPAN(" ")) || span_begins(value, SPAN("#"));
	if (known != NULL)
		snprintf(error, CONFIG_ERROR_MAX,
			 "unknown directive: put a space between %s and its value", known);
	else if (is_alone || password_may_be(span_of(name)))
		config_bad(error, "unknown directive, which is not shown as it may be a password");
	else
		snprintf(error, CONFIG_ERROR_MAX, "unknown directive '%.64s'", name);
	return CONFIG_UNKNOWN;
}

static enum config_result
take_bytes(struct config *config, const struct directive *row, struct span value,
	   char error[CONFIG_ERROR_MAX])
{
	char text[CONFIG_VALUE_MAX];
	if (row->kind == KIND_SECRET)
		return config_secret_set((void *)((char *)config + row->offset), value)
			       ? CONFIG_OK
			       : config_bad(error, "out of memory");
	if (value.len >= sizeof(text))
		return config_bad(error, "argument is too long");
	bool is_text = row->kind >= KIND_TEXT && row->kind != KIND_WORD && row->kind < KIND_NETWORK;
	for (size_t i = 0; i < value.len; i++) {
		if (value.at[i] == 0 && is_text)
			return config_bad(error, "argument must not contain a zero byte");
		/* The other kinds refuse a question mark with their usual error. */
		text[i] = (char)(value.at[i] != 0 ? value.at[i] : '?');
	}
	text[value.len] = '\0';
	return config_take(config, row, text, error);
}

/* Sets a value at run time, unless the running node cannot follow it. */
static enum config_result
change(struct config *config, const struct directive *row, struct span value,
       char error[CONFIG_ERROR_MAX])
{
	char before[CONFIG_VALUE_MAX], after[CONFIG_VALUE_MAX];
	if (config->maxclients_at_start == 0)
		config->maxclients_at_start = config->maxclients;
	config_show(config, row, before);
	enum config_result result = take_bytes(config, row, value, error);
	if (result != CONFIG_OK)
		return result;
	config_show(config, row, after);
	if (!is_accepted(row, after))
		config_bad(error, row->note);
	else if (config->maxclients > config->maxclients_at_start)
		snprintf(error, CONFIG_ERROR_MAX,
			 "the node has reserved memory for %u clients: raise maxclients in the "
			 "configuration file and restart it",
			 config->maxclients_at_start);
	else
		return CONFIG_OK;
	char ignored[CONFIG_ERROR_MAX];
	config_take(config, row, before, ignored);
	return CONFIG_REFUSED;
}

enum config_result
config_set(struct config *config, const char *name, const char *value, bool starting,
	   char error[CONFIG_ERROR_MAX])
{
	return config_set_bytes(config, name, span_of(value), starting, error);
}

enum config_result
config_set_bytes(struct config *config, const char *name, struct span value, bool starting,
		 char error[CONFIG_ERROR_MAX])
{
	unsigned alias;
	const struct directive *row = config_row_of(span_of(name), &alias);
	error[0] = '\0';
	if (row == NULL)
		return take_other(name, value, error);
	if ((row->flags & FIXED) && !starting) {
		config_bad(error, "can't set immutable config");
		return CONFIG_IMMUTABLE;
	}
	struct config_entry *entry = &config->entries[row - config_table];
	config->save_points.given &= starting;
	enum config_result result = starting ? take_bytes(config, row, value, error)
					     : change(config, row, value, error);
	if (result != CONFIG_OK)
		return result;
	entry->written = true;
	entry->place = config->place;
	if (row->kind == KIND_REPLICA_SET)
		config_imply_set(config);
	/* Otherwise a cluster with TLS would send masterauth and its keys to the plain port. */
	if (!config_is_given(config, "tls-replication"))
		config->tls_replication = config->cluster_enabled && config->tls_cluster;
	return CONFIG_OK;
}

bool
config_has_password(const struct config *config)
{
	return config->default_user == DEFAULT_BY_REQUIREPASS
		       ? config->requirepass.len > 0
		       : config->default_user == DEFAULT_PASSWORD;
}

uint32_t
config_databases(const struct config *config)
{
	uint32_t count = config_is_sharded(config) ? config->cluster_databases : config->databases;
	return count < DATABASES_MAX ? count : DATABASES_MAX;
}

/* ---- errors and warnings at start ---- */

static enum config_result
refuse_ports(const struct config *config, char *error)
{
	const char *why = config_refuse_ports_at_start(config);
	return why != NULL ? config_bad(error, why) : CONFIG_OK;
}

static enum config_result
refuse_mode(const struct config *config, char *error)
{
	const char *why = config_refuse_set(config);
	if (why != NULL)
		return config_bad(error, why);
	if (config->sync_replication && !config->cluster_enabled)
		return config_bad(error,
				  "sync-replication needs cluster-enabled yes: only a cluster "
				  "failover preserves acknowledged writes");
	if (config->cluster_enabled && config->replicaof_port != 0)
		return config_bad(error, "replicaof directive not allowed in cluster mode: remove "
					 "it, and use CLUSTER REPLICATE");
	return CONFIG_OK;
}

static enum config_result
refuse_value(const struct config *config, const struct directive *row, char *error)
{
	char value[CONFIG_VALUE_MAX];
	config_show(config, row, value);
	if ((row->flags & WARN_ONLY) || is_accepted(row, value))
		return CONFIG_OK;
	config_bad(error, row->note);
	return CONFIG_REFUSED;
}

bool
config_next_problem(const struct config *config, struct config_problem *problem)
{
	static enum config_result (*const checks[])(const struct config *, char *) = {
		config_check_networks, refuse_ports, refuse_mode};
	problem->result = CONFIG_OK;
	while (problem->result == CONFIG_OK && problem->next < config_table_count) {
		size_t i = problem->next++;
		problem->directive = config_table[i].name;
		problem->place = config->entries[i].place;
		problem->result = refuse_value(config, &config_table[i], problem->reason);
	}
	if (problem->result != CONFIG_OK)
		return true;
	problem->directive = NULL;
	problem->place = (struct config_place){0, 0};
	while (problem->result == CONFIG_OK && problem->next < config_table_count + countof(checks))
		problem->result =
			checks[problem->next++ - config_table_count](config, problem->reason);
	return problem->result != CONFIG_OK;
}

bool
config_is_protected(const struct config *config)
{
	return config->protected_mode && !config_has_password(config);
}

bool
config_is_given(const struct config *config, const char *name)
{
	unsigned alias;
	return config->entries[config_row_of(span_of(name), &alias) - config_table].written;
}

void
config_protect_by_default(struct config *config)
{
	config->protected_mode |= !config_is_given(config, "protected-mode");
}

bool
config_lacks_protected_mode(const struct config *config)
{
	return !config_uses_kernel(config) && config->default_user == DEFAULT_NOPASS &&
	       !config_is_given(config, "protected-mode");
}

struct config_place
config_place_of(const struct config *config, const char *name)
{
	unsigned alias;
	return config->entries[config_row_of(span_of(name), &alias) - config_table].place;
}

size_t
config_warning(const struct config *config, size_t index, struct config_place *place,
	       char text[CONFIG_WARNING_MAX])
{
	for (; index < config_table_count; index++) {
		const struct directive *row = &config_table[index];
		char value[CONFIG_VALUE_MAX];
		if (!(row->flags & WARN_ONLY) && !row->is_tuning)
			continue;
		config_show(config, row, value);
		if (config_is_harmless(row, value))
			continue;
		*place = config->entries[index].place;
		snprintf(text, CONFIG_WARNING_MAX, "%s %.64s has no effect: %s", row->name, value,
			 row->note);
		return index + 1;
	}
	*place = (struct config_place){0, 0};
	snprintf(text, CONFIG_WARNING_MAX,
		 "protected-mode is on and no password is set, so all clients are refused but "
		 "local ones. Set requirepass or 'protected-mode no'");
	return index == config_table_count && config_is_protected(config) ? index + 1 : 0;
}

/* ---- CONFIG GET ---- */

size_t
config_next(const struct config *config, struct span pattern, size_t index, const char **name,
	    char value[CONFIG_VALUE_MAX])
{
	const size_t names = ALIASES_MAX + 1;
	for (; index < config_table_count * names; index++) {
		const struct directive *row = &config_table[index / names];
		const char *candidate = name_of(row, index % names);
		if (candidate == NULL || !glob_match(pattern, span_of(candidate), true))
			continue;
		if ((row->flags & HIDDEN) && !span_equal_nocase(pattern, span_of(candidate)))
			continue;
		*name = candidate;
		config_show(config, row, value);
		/* In place of a value that CONFIG SET would refuse, show the one in force. */
		if (!is_accepted(row, value))
			snprintf(value, CONFIG_VALUE_MAX, "%.*s", (int)strcspn(row->harmless, "|"),
				 row->harmless);
		return index + 1;
	}
	return 0;
}

struct span
config_whole_value(const struct config *config, const char *name, const char *value)
{
	unsigned alias;
	const struct directive *row = config_row_of(span_of(name), &alias);
	return row->kind == KIND_SECRET
		       ? config_secret_bytes((const void *)((const char *)config + row->offset))
		       : span_of(value);
}
