/* app/config/config_user.c - "user default on nopass ~* &* +@all": CONFIG REWRITE of Redis 6 and
 * later writes such a line into every file.
 *
 * We have one user, who may do everything and whose password is requirepass. The line is accepted
 * if it says the same; that is checked after all files have been read.
 */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/config/config_table.h"
#include "proto/base/sha256.h"

#define NO_PASSWORD "nopass"

static bool
is_rule(struct span word, const char *rule)
{
	return word.len == strlen(rule) && strncasecmp((const char *)word.at, rule, word.len) == 0;
}

static bool
grants_all(struct span word)
{
	static const char *const rules[] = {
		"on",          "sanitize-payload", "skip-sanitize-payload",
		"~*",          "allkeys",          "&*",
		"allchannels", "alldbs",           "+@all",
		"allcommands"};
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
		if (is_rule(word, rules[i]))
			return true;
	return false;
}

static void
hash_text(struct span password, char text[CONFIG_HASH_MAX])
{
	uint8_t hash[SHA256_SIZE];
	sha256(password, hash);
	for (size_t i = 0; i < sizeof(hash); i++)
		snprintf(text + 2 * i, CONFIG_HASH_MAX - 2 * i, "%02x", hash[i]);
}

/* Takes the next word off the value. It is empty at the end. */
static struct span
next_word(struct span *value)
{
	size_t from = 0, to;
	while (from < value->len && value->at[from] == ' ')
		from++;
	for (to = from; to < value->len && value->at[to] != ' ';)
		to++;
	struct span word = {value->at + from, to - from};
	*value = (struct span){value->at + to, value->len - to};
	return word;
}

enum config_result
config_take_user(struct config *config, struct span value, char error[CONFIG_ERROR_MAX])
{
	char password[CONFIG_HASH_MAX] = "";
	struct span word = next_word(&value);
	bool known = word.len == strlen("default") && span_begins(word, SPAN("default"));
	while (known && (word = next_word(&value)).len > 0) {
		if (grants_all(word))
			continue;
		known = password[0] == '\0';
		if (known && is_rule(word, NO_PASSWORD))
			snprintf(password, sizeof(password), "%s", NO_PASSWORD);
		else if (known && word.at[0] == '#' && word.len == CONFIG_HASH_MAX)
			memcpy(password, word.at + 1, CONFIG_HASH_MAX - 1);
		else if (known && word.at[0] == '>')
			hash_text((struct span){word.at + 1, word.len - 1}, password);
		else
			known = false;
	}
	if (!known || password[0] == '\0') {
		config_bad(error, "only the default user is supported, with all permissions and "
				  "one password: remove user, and use requirepass");
		return CONFIG_OTHER_USER;
	}
	memcpy(config->default_user, password, sizeof(password));
	config->default_user_place = config->place;
	return CONFIG_OK;
}

bool
config_user_is_valid(const struct config *config, char error[CONFIG_ERROR_MAX])
{
	char password[CONFIG_HASH_MAX] = NO_PASSWORD;
	if (config->requirepass.len > 0)
		hash_text(config_secret_bytes(&config->requirepass), password);
	if (config->default_user[0] == '\0' || strcasecmp(config->default_user, password) == 0)
		return true;
	config_bad(error, "the password of user default differs from requirepass: remove the line, "
			  "and set the password with requirepass");
	return false;
}
