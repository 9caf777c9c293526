/* app/db/config/config_value.c - parses and formats the values of directives, by kind. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "app/db/config/config_table.h"
#include "app/db/config/proc_title.h"
#include "app/db/config/slot_metrics.h"
#include "proto/base/assert.h"
#include "proto/base/number.h"

enum { HZ_MIN = 1, HZ_MAX = 500 };

#define ENDPOINT_MAX 46 /* the size of the bus's address field, with its zero */

enum config_result
config_bad(char error[CONFIG_ERROR_MAX], const char *reason)
{
	snprintf(error, CONFIG_ERROR_MAX, "%s", reason);
	return CONFIG_BAD_VALUE;
}

/* redis.conf's units: 1k is 1000, 1kb is 1024. */
bool
config_parse_memory(const char *text, int64_t *value)
{
	static const struct {
		const char *unit;
		int64_t factor;
	} units[] = {{"", 1},        {"b", 1},        {"k", 1000},       {"kb", 1 << 10},
		     {"m", 1000000}, {"mb", 1 << 20}, {"g", 1000000000}, {"gb", 1ll << 30}};
	char *end;
	errno = 0;
	int64_t n = strtoll(text, &end, 10);
	if (errno != 0 || end == text || n < 0)
		return false;
	for (size_t i = 0; i < countof(units); i++)
		if (strcasecmp(end, units[i].unit) == 0)
			return !ckd_mul(value, n, units[i].factor);
	return false;
}

const char *
config_next_word(const char *at, char *word, size_t size)
{
	at += strspn(at, " ");
	size_t len = strcspn(at, " ");
	if (len == 0 || len >= size)
		return NULL;
	memcpy(word, at, len);
	word[len] = '\0';
	return at + len;
}

/* Copies the row's word with this index. Returns false if it has fewer. */
static bool
word_at(const struct directive *row, unsigned index, char word[CONFIG_WORD_MAX])
{
	const char *at = row->words;
	for (unsigned i = 0; i <= index && at != NULL; i++)
		at = config_next_word(at, word, CONFIG_WORD_MAX);
	if (at != NULL)
		word[strcspn(word, ",")] = '\0';
	return at != NULL;
}

static enum config_result
take_percent(const char *value, int64_t *n, char *error)
{
	size_t len = strlen(value);
	if (len < 2 || value[len - 1] != '%' || !number_parse((const uint8_t *)value, len - 1, n) ||
	    *n < 0)
		return config_bad(error, "argument must be a memory or percent value");
	if (*n > 100)
		return config_bad(error, "percentage argument must be less or equal to 100");
	*n = -*n;
	return CONFIG_OK;
}

static enum config_result
take_number(const struct directive *row, const char *value, int64_t *n, char *error)
{
	if ((row->flags & PERCENT) && !config_parse_memory(value, n))
		return take_percent(value, n, error);
	if (row->kind == KIND_MEMORY && !config_parse_memory(value, n) &&
	    !(row->min < 0 && number_parse((const uint8_t *)value, strlen(value), n)))
		return config_bad(error, "argument must be a memory value");
	if (row->kind == KIND_NUMBER && !number_parse((const uint8_t *)value, strlen(value), n))
		return config_bad(error, "argument couldn't be parsed into an integer");
	bool or_zero = (row->flags & OR_ZERO) != 0;
	if ((*n < row->min || *n > row->max) && !(or_zero && *n == 0)) {
		snprintf(error, CONFIG_ERROR_MAX,
			 "argument must be %sbetween %" PRId64 " and %" PRId64 " inclusive",
			 or_zero ? "0, or " : "", row->min, row->max);
		return CONFIG_BAD_VALUE;
	}
	if (row->offset == offsetof(struct config, hz)) /* Redis accepts any hz, and clamps it */
		*n = *n < HZ_MIN ? HZ_MIN : *n > HZ_MAX ? HZ_MAX : *n;
	return CONFIG_OK;
}

static enum config_result
take_octal(const struct directive *row, const char *value, int64_t *n, char *error)
{
	if (value[0] == '\0' || value[strspn(value, "01234567")] != '\0')
		return config_bad(error, "argument couldn't be parsed into an integer");
	*n = strtoll(value, NULL, 8);
	if (*n <= row->max)
		return CONFIG_OK;
	snprintf(error, CONFIG_ERROR_MAX, "argument must be between 0 and %" PRIo64 " inclusive",
		 (uint64_t)row->max);
	return CONFIG_BAD_VALUE;
}

static void
store_number(void *at, size_t size, int64_t n)
{
	if (size == sizeof(uint16_t))
		*(uint16_t *)at = (uint16_t)n;
	else if (size == sizeof(uint32_t))
		*(uint32_t *)at = (uint32_t)n;
	else
		*(int64_t *)at = n;
}

static int64_t
load_number(const void *at, size_t size)
{
	if (size == sizeof(uint16_t))
		return *(const uint16_t *)at;
	return size == sizeof(uint32_t) ? *(const uint32_t *)at : *(const int64_t *)at;
}

static enum config_result
store_text(char *at, size_t size, const char *text, char *error)
{
	if (strlen(text) >= size)
		return config_bad(error, "argument is too long");
	memcpy(at, text, strlen(text) + 1);
	return CONFIG_OK;
}

/* Stores the words of a value with one blank between them, so that it is written to a file as it is
 * shown. */
static enum config_result
store_words(char *at, size_t size, const char *text, char *error)
{
	char word[CONFIG_VALUE_MAX];
	size_t len = 0;
	if (strlen(text) >= size)
		return config_bad(error, "argument is too long");
	at[0] = '\0';
	while ((text = config_next_word(text, word, sizeof(word))) != NULL)
		len += (size_t)snprintf(at + len, size - len, "%s%s", len > 0 ? " " : "", word);
	return CONFIG_OK;
}

/* Stores valid percentiles as Redis shows them: with at most 6 decimals, and no trailing zeros. */
static enum config_result
store_percentiles(char *at, size_t size, const char *text, char *error)
{
	char word[CONFIG_WORD_MAX], shown[CONFIG_VALUE_MAX] = "";
	size_t len = 0;
	while (len < size && (text = config_next_word(text, word, sizeof(word))) != NULL) {
		len += (size_t)snprintf(shown + len, sizeof(shown) - len, "%s%f",
					len > 0 ? " " : "", strtod(word, NULL));
		while (shown[len - 1] == '0')
			len--;
		len -= shown[len - 1] == '.';
		shown[len] = '\0';
	}
	return store_text(at, size, shown, error);
}

static bool
file_name_is_valid(const struct directive *row, const char *value, char *error)
{
	/* dbfilename may be empty, as in Redis. */
	bool named = *value != '\0' || strcmp(row->name, "dbfilename") == 0;
	if (named && strchr(value, '/') == NULL)
		return true;
	snprintf(error, CONFIG_ERROR_MAX, "%s can't be %s", row->name,
		 named ? "a path, just a filename" : "empty");
	return false;
}

static bool
host_name_is_valid(const char *value, char *error)
{
	size_t len =
		strspn(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.");
	if (strlen(value) >= CONFIG_TEXT_MAX)
		config_bad(error, "Hostnames must be less than 256 characters");
	else if (value[len] != '\0')
		config_bad(error,
			   "Hostnames may only contain alphanumeric characters, hyphens or dots");
	else
		return true;
	return false;
}

static bool
node_name_is_valid(const char *value, char *error)
{
	for (const unsigned char *at = (const unsigned char *)value; *at != '\0'; at++)
		if (*at <= ',' || *at == 0x7f || strchr(";<=>?@[]^{|}~\\", *at) != NULL) {
			config_bad(error, "Announced human node name contained invalid character");
			return false;
		}
	return true;
}

/* The address must have no blank or comma, since nodes.conf, INFO and the bus carry it. */
static bool
endpoint_is_valid(const char *value, size_t size, char *error)
{
	size_t len =
		strspn(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-.:_");
	if (value[len] == '\0' && len < size)
		return true;
	snprintf(error, CONFIG_ERROR_MAX,
		 "expected an address of at most %zu letters, digits, dots, colons and hyphens",
		 size - 1);
	return false;
}

static bool
percentiles_are_valid(const char *value, char *error)
{
	char word[CONFIG_WORD_MAX], *end;
	while (value[strspn(value, " ")] != '\0') {
		value = config_next_word(value, word, sizeof(word));
		double n = value != NULL ? strtod(word, &end) : -1;
		if (value == NULL || *end != '\0') {
			config_bad(error, "Invalid latency-tracking-info-percentiles parameters");
			return false;
		}
		if (!(n >= 0 && n <= 100)) {
			config_bad(error, "latency-tracking-info-percentiles parameters should sit "
					  "between [0.0,100.0]");
			return false;
		}
	}
	return true;
}

static bool
oom_scores_are_valid(const char *value, char *error)
{
	char word[CONFIG_WORD_MAX];
	int64_t n;
	for (unsigned i = 0; i < 3; i++) {
		value = config_next_word(value, word, sizeof(word));
		if (value == NULL) {
			config_bad(error, "wrong number of arguments");
			return false;
		}
		if (!number_parse((const uint8_t *)word, strlen(word), &n) || n < -2000 ||
		    n > 2000) {
			config_bad(error, "Invalid oom-score-adj-values, elements must be between "
					  "-2000 and 2000.");
			return false;
		}
	}
	if (value[strspn(value, " ")] == '\0')
		return true;
	config_bad(error, "wrong number of arguments");
	return false;
}

static bool
line_is_valid(const char *value, char *error)
{
	for (; *value != '\0'; value++)
		if ((unsigned char)*value < ' ') {
			config_bad(error, "argument must not contain a control character");
			return false;
		}
	return true;
}

static bool
text_is_valid(const struct directive *row, const char *value, char *error)
{
	if (row->kind == KIND_FILE_NAME)
		return file_name_is_valid(row, value, error);
	if (row->kind == KIND_HOST_NAME)
		return host_name_is_valid(value, error);
	if (row->kind == KIND_NODE_NAME)
		return node_name_is_valid(value, error);
	if (row->kind == KIND_ENDPOINT || row->kind == KIND_HOST)
		return endpoint_is_valid(value, row->kind == KIND_HOST ? row->size : ENDPOINT_MAX,
					 error);
	if (row->kind == KIND_LINE)
		return line_is_valid(value, error);
	if (row->kind == KIND_PERCENTILES)
		return percentiles_are_valid(value, error);
	if (row->kind == KIND_PROC_TITLE && !proc_title_is_valid(value)) {
		config_bad(error, "template format is invalid or contains unknown variables");
		return false;
	}
	if (row->kind == KIND_SLOT_METRICS && (slot_metrics_of(value) & SLOT_METRIC_UNKNOWN)) {
		config_bad(error,
			   "argument(s) must be one of the following: yes, no, cpu, net, mem");
		return false;
	}
	return row->kind != KIND_OOM_SCORES || oom_scores_are_valid(value, error);
}

/* Finds value among the row's words, ignoring case. Stores the word's value in the row's field, or
 * else the row's spelling as text. */
static enum config_result
take_word(const struct directive *row, const char *value, void *at, size_t size, char *error)
{
	char word[CONFIG_WORD_MAX];
	for (unsigned i = 0; word_at(row, i, word); i++) {
		if (strcasecmp(word, value) != 0)
			continue;
		if (row->size == 0 && row->values != NULL) /* SHOWN_AS() */
			word_at(row, (unsigned)row->values[i], word);
		if (row->size == 0)
			return store_text(at, size, word, error);
		ASSERT(i < row->value_count && size == sizeof(int)); /* READ_AS() */
		store_number(at, size, row->values[i]);
		return CONFIG_OK;
	}
	snprintf(error, CONFIG_ERROR_MAX, "argument(s) must be one of the following: %s",
		 row->words);
	return CONFIG_BAD_VALUE;
}

enum config_result
config_take(struct config *config, const struct directive *row, const char *value,
	    char error[CONFIG_ERROR_MAX])
{
	struct config_entry *entry = &config->entries[row - config_table];
	void *at = row->size > 0 ? (char *)config + row->offset : entry->text;
	size_t size = row->size > 0 ? row->size : sizeof(entry->text);
	int64_t n;
	if (row->kind >= KIND_NETWORK)
		return config_take_special(config, row, value, error);
	if (row->kind == KIND_BOOL) {
		if (strcasecmp(value, "yes") != 0 && strcasecmp(value, "no") != 0)
			return config_bad(error, "argument must be 'yes' or 'no'");
		bool yes = strcasecmp(value, "yes") == 0;
		if (row->size == 0)
			return store_text(at, size, yes ? "yes" : "no", error);
		*(bool *)at = yes;
		return CONFIG_OK;
	}
	if (row->kind == KIND_NUMBER || row->kind == KIND_MEMORY || row->kind == KIND_OCTAL) {
		enum config_result result = row->kind == KIND_OCTAL
						    ? take_octal(row, value, &n, error)
						    : take_number(row, value, &n, error);
		if (result == CONFIG_OK && row->size > 0)
			store_number(at, size, n);
		else if (result == CONFIG_OK)
			snprintf(at, size, "%" PRId64, n);
		return result;
	}
	if (row->kind == KIND_WORD)
		return take_word(row, value, at, size, error);
	if (!text_is_valid(row, value, error))
		return CONFIG_BAD_VALUE;
	if (row->kind == KIND_PERCENTILES)
		return store_percentiles(at, size, value, error);
	enum config_result result = row->flags & WORDS ? store_words(at, size, value, error)
						       : store_text(at, size, value, error);
	for (char *c = at; row->kind == KIND_SLOT_METRICS && *c != '\0'; c++)
		*c = (char)tolower((unsigned char)*c);
	return result;
}

static void
show_secret(struct span secret, char value[CONFIG_VALUE_MAX])
{
	size_t len = secret.len < CONFIG_VALUE_MAX ? secret.len : CONFIG_VALUE_MAX - 1;
	memcpy(value, secret.at, len);
	value[len] = '\0';
}

static void
show_word(const struct directive *row, int64_t n, char value[CONFIG_VALUE_MAX])
{
	unsigned i = 0;
	while (i + 1 < row->value_count && row->values[i] != n)
		i++;
	word_at(row, i, value);
}

void
config_show(const struct config *config, const struct directive *row, char value[CONFIG_VALUE_MAX])
{
	const void *at = (const char *)config + row->offset;
	if (row->size == 0)
		snprintf(value, CONFIG_VALUE_MAX, "%s", config->entries[row - config_table].text);
	else if (row->kind >= KIND_NETWORK)
		config_show_special(config, row, value);
	else if (row->kind == KIND_SECRET)
		show_secret(config_secret_bytes(at), value);
	else if (row->kind == KIND_WORD)
		show_word(row, load_number(at, row->size), value);
	else if (row->kind == KIND_BOOL)
		snprintf(value, CONFIG_VALUE_MAX, "%s", *(const bool *)at ? "yes" : "no");
	else if ((row->flags & PERCENT) && load_number(at, row->size) < 0)
		snprintf(value, CONFIG_VALUE_MAX, "%" PRId64 "%%", -load_number(at, row->size));
	else if (row->kind == KIND_NUMBER || row->kind == KIND_MEMORY)
		snprintf(value, CONFIG_VALUE_MAX, "%" PRId64, load_number(at, row->size));
	else if (row->kind == KIND_OCTAL)
		snprintf(value, CONFIG_VALUE_MAX, "%" PRIo64, (uint64_t)load_number(at, row->size));
	else
		snprintf(value, CONFIG_VALUE_MAX, "%s", (const char *)at);
}
