/* app/db/config/config_special.c - directives whose value is neither a number nor a text:
 * addresses, limits, save points, events. */
#include <inttypes.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/config_table.h"
#include "app/db/config/notify_classes.h"
#include "proto/base/number.h"

static enum config_result
refuse(char *error, const char *remedy)
{
	config_bad(error, remedy);
	return CONFIG_REFUSED;
}

/* ---- addresses ---- */

bool
config_is_host(struct span text)
{
	for (size_t i = 0; i < text.len; i++)
		if (text.at[i] <= ' ' || text.at[i] > '~' || strchr(",\"'\\", text.at[i]) != NULL)
			return false;
	return text.len > 0 && text.len < CONFIG_TEXT_MAX;
}

/* Parses "10.0.0.3 6379" or "db1.example.org 6379".
 * "no one" and an empty value mean that this node is a primary. */
static enum config_result
take_primary(struct config *config, const char *value, char *error)
{
	char host[CONFIG_TEXT_MAX], port[CONFIG_WORD_MAX];
	int64_t number;
	config->replicaof_host[0] = '\0';
	config->replicaof_port = 0;
	const char *rest = config_next_word(value, host, sizeof(host));
	if (value[strspn(value, " ")] == '\0')
		return CONFIG_OK;
	if (rest != NULL)
		rest = config_next_word(rest, port, sizeof(port));
	if (rest == NULL || rest[strspn(rest, " ")] != '\0')
		return config_bad(error, "expected the primary's host and port, e.g. "
					 "10.77.0.3 6379");
	if (strcasecmp(host, "no") == 0 && strcasecmp(port, "one") == 0)
		return CONFIG_OK;
	if (!number_parse((const uint8_t *)port, strlen(port), &number) || number < 1 ||
	    number > UINT16_MAX)
		return config_bad(error, "Invalid master port");
	if (!config_is_host(span_of(host)))
		return config_bad(error, "Invalid master host");
	memcpy(config->replicaof_host, host, strlen(host) + 1);
	config->replicaof_port = (uint16_t)number;
	return CONFIG_OK;
}

static enum config_result
take_replica_set(struct config *config, const char *value, char *error)
{
	const char *why = replica_set_parse(value, &config->replica_set);
	return why != NULL ? config_bad(error, why) : CONFIG_OK;
}

/* ---- limits, policies, events ---- */

/* Parses "normal 0 0 0 replica 256mb 64mb 60". */
static enum config_result
take_output_limits(struct config *config, const char *value, char *error)
{
	char class[16], words[3][CONFIG_WORD_MAX];
	for (const char *at = value; *at != '\0'; at += strspn(at, " ")) {
		int64_t limit, soft, seconds;
		at = config_next_word(at, class, sizeof(class));
		for (unsigned i = 0; i < 3 && at != NULL; i++)
			at = config_next_word(at, words[i], sizeof(words[i]));
		if (at == NULL)
			return config_bad(error, "Wrong number of arguments in buffer limit "
						 "configuration.");
		if (!config_parse_memory(words[0], &limit) ||
		    !config_parse_memory(words[1], &soft) ||
		    !number_parse((const uint8_t *)words[2], strlen(words[2]), &seconds) ||
		    seconds < 0 || seconds > INT_MAX)
			return config_bad(error, "Error in hard, soft or soft_seconds setting in "
						 "buffer limit configuration.");
		if (strcasecmp(class, "normal") == 0) {
			config->client_output_limit = (uint64_t)limit;
			config->client_output_soft = (uint64_t)soft;
			config->client_output_soft_s = (uint32_t)seconds;
		} else if (strcasecmp(class, "slave") == 0 || strcasecmp(class, "replica") == 0) {
			config->replica_output_limit = (uint64_t)limit;
			config->replica_output_soft = (uint64_t)soft;
			config->replica_output_soft_s = (uint32_t)seconds;
		} else if (strcasecmp(class, "pubsub") == 0) {
			config->pubsub_output_limit = (uint64_t)limit;
			config->pubsub_output_soft = (uint64_t)soft;
			config->pubsub_output_soft_s = (uint32_t)seconds;
		} else {
			return config_bad(error, "Invalid client class specified in buffer limit "
						 "configuration.");
		}
	}
	return CONFIG_OK;
}

static void
show_output_limits(const struct config *config, char value[CONFIG_VALUE_MAX])
{
	snprintf(value, CONFIG_VALUE_MAX,
		 "normal %" PRIu64 " %" PRIu64 " %u slave %" PRIu64 " %" PRIu64
		 " %u pubsub %" PRIu64 " %" PRIu64 " %u",
		 config->client_output_limit, config->client_output_soft,
		 config->client_output_soft_s, config->replica_output_limit,
		 config->replica_output_soft, config->replica_output_soft_s,
		 config->pubsub_output_limit, config->pubsub_output_soft,
		 config->pubsub_output_soft_s);
}

static enum config_result
take_eviction(struct config *config, const char *value, char *error)
{
	enum evict_policy policy = evict_policy_of(value);
	if (strcasecmp(value, "allkeys-lrm") == 0 || strcasecmp(value, "volatile-lrm") == 0)
		return refuse(error, "LRM is not supported: use allkeys-lru or volatile-lru");
	if (policy == EVICT_POLICIES)
		return config_bad(error, "argument(s) must be one of the following: volatile-lru, "
					 "volatile-lfu, volatile-random, volatile-ttl, "
					 "allkeys-lru, allkeys-lfu, allkeys-random, noeviction");
	config->maxmemory_policy = policy;
	return CONFIG_OK;
}

static enum config_result
take_events(struct config *config, const char *value, char *error)
{
	if (notify_parse(value, &config->notify_classes))
		return CONFIG_OK;
	if (value[strspn(value, "Ag$lshzxeKEtmdnocaSTIV")] == '\0')
		return refuse(error, "the event classes of Redis 8 are not supported: remove the "
				     "letters o, c, a, S, T, I and V");
	return config_bad(error, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
}

static enum config_result
take_idle_mode(struct config *config, const char *value, char *error)
{
	if (*value == '\0')
		return CONFIG_OK;
	if (strcasecmp(value, "busy") != 0 && strcasecmp(value, "adaptive") != 0)
		return config_bad(error, "argument must be 'busy' or 'adaptive'");
	config->idle_mode = strcasecmp(value, "busy") == 0 ? IDLE_BUSY : IDLE_ADAPTIVE;
	config->idle_mode_set = true;
	return CONFIG_OK;
}

/* ---- what a signal asks of SHUTDOWN ---- */

static const struct {
	const char *word;
	unsigned flag;
} shutdown_words[] = {
	{"default", 0},
	{"save", SHUTDOWN_SAVE},
	{"nosave", SHUTDOWN_NOSAVE},
	{"now", SHUTDOWN_NOW},
	{"force", SHUTDOWN_FORCE},
	{"safe", SHUTDOWN_SAFE},
	{"failover", SHUTDOWN_FAILOVER},
};

static enum config_result
take_shutdown(unsigned *flags, const char *value, char *error)
{
	const unsigned both = SHUTDOWN_SAVE | SHUTDOWN_NOSAVE;
	char word[CONFIG_WORD_MAX];
	unsigned set = 0, count = 0;
	for (; value[strspn(value, " ")] != '\0'; count++) {
		size_t i = 0;
		value = config_next_word(value, word, sizeof(word));
		for (; value != NULL && i < countof(shutdown_words); i++)
			if (strcasecmp(word, shutdown_words[i].word) == 0)
				break;
		if (value == NULL || i == countof(shutdown_words))
			return config_bad(error,
					  "argument(s) must be one of the following: "
					  "default, save, nosave, now, force, safe, failover");
		set |= shutdown_words[i].flag;
	}
	if (count == 0)
		return config_bad(error, "argument(s) must be one of the following: default, save, "
					 "nosave, now, force, safe, failover");
	if ((set & both) == both)
		return config_bad(error, "shutdown options SAVE and NOSAVE can't be used "
					 "simultaneously");
	*flags = set;
	return CONFIG_OK;
}

static void
show_shutdown(unsigned flags, char value[CONFIG_VALUE_MAX])
{
	size_t len = 0;
	for (size_t i = 0; i < countof(shutdown_words); i++)
		if (flags == shutdown_words[i].flag || (flags & shutdown_words[i].flag) != 0)
			len += (size_t)snprintf(value + len, CONFIG_VALUE_MAX - len, "%s%s",
						len > 0 ? " " : "", shutdown_words[i].word);
}

/* ---- by kind ---- */

enum config_result
config_take_special(struct config *config, const struct directive *row, const char *value,
		    char error[CONFIG_ERROR_MAX])
{
	if (row->kind == KIND_NETWORK)
		return config_take_ip(config, value, error);
	if (row->kind == KIND_ADDRESS)
		return config_take_gateway(config, value, error);
	if (row->kind == KIND_PRIMARY)
		return take_primary(config, value, error);
	if (row->kind == KIND_REPLICA_SET)
		return take_replica_set(config, value, error);
	if (row->kind == KIND_SERVICE_ADDRESS)
		return config_take_service_address(config, value, error);
	if (row->kind == KIND_IDLE_MODE)
		return take_idle_mode(config, value, error);
	if (row->kind == KIND_OUTPUT_LIMITS)
		return take_output_limits(config, value, error);
	if (row->kind == KIND_EVICTION)
		return take_eviction(config, value, error);
	if (row->kind == KIND_SHUTDOWN)
		return take_shutdown((unsigned *)(void *)((char *)config + row->offset), value,
				     error);
	if (row->kind == KIND_SAVE)
		return save_points_set(&config->save_points, value)
			       ? CONFIG_OK
			       : config_bad(error, "Invalid save parameters");
	return take_events(config, value, error);
}

void
config_show_special(const struct config *config, const struct directive *row,
		    char value[CONFIG_VALUE_MAX])
{
	value[0] = '\0';
	if (row->kind == KIND_NETWORK || row->kind == KIND_ADDRESS) {
		config_show_networks(config, row->kind == KIND_ADDRESS, value);
	} else if (row->kind == KIND_PRIMARY && config->replicaof_port != 0) {
		snprintf(value, CONFIG_VALUE_MAX, "%s %u", config->replicaof_host,
			 config->replicaof_port);
	} else if (row->kind == KIND_REPLICA_SET) {
		replica_set_text(&config->replica_set, value, CONFIG_VALUE_MAX);
	} else if (row->kind == KIND_SERVICE_ADDRESS) {
		size_t len = strlen(service_address_text(&config->service_address, ' ', value));
		if (config->service_name[0] != '\0')
			snprintf(value + len, CONFIG_VALUE_MAX - len, " %s", config->service_name);
	} else if (row->kind == KIND_IDLE_MODE) {
		snprintf(value, CONFIG_VALUE_MAX, "%s",
			 config->idle_mode == IDLE_BUSY ? "busy" : "adaptive");
	} else if (row->kind == KIND_OUTPUT_LIMITS) {
		show_output_limits(config, value);
	} else if (row->kind == KIND_EVENTS) {
		notify_text(config->notify_classes, value);
	} else if (row->kind == KIND_EVICTION) {
		snprintf(value, CONFIG_VALUE_MAX, "%s",
			 evict_policy_name(config->maxmemory_policy));
	} else if (row->kind == KIND_SAVE) {
		save_points_text(&config->save_points, value, CONFIG_VALUE_MAX);
	} else if (row->kind == KIND_SHUTDOWN) {
		show_shutdown(*(const unsigned *)((const char *)config + row->offset), value);
	}
}
