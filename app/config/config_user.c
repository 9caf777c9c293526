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
grants_all(const char *rule)
{
	static const char *const rules[] = {"on",
					    "sanitize-payload",
					    "skip-sanitize-payload",
					    "~*",
					    "allkeys",
					    "&*",
					    "allchannels",
					    "+@all",
					    "allcommands"};
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
		if (strcasecmp(rule, rules[i]) == 0)
			return true;
	return false;
}

static void
hash_text(const char *password, char text[CONFIG_HASH_MAX])
{
	uint8_t hash[SHA256_SIZE];
	sha256((struct span){(const uint8_t *)password, strlen(password)}, hash);
	for (size_t i = 0; i < sizeof(hash); i++)
		snprintf(text + 2 * i, CONFIG_HASH_MAX - 2 * i, "%02x", hash[i]);
}

enum config_result
config_take_user(struct config *config, const char *value, char error[CONFIG_ERROR_MAX])
{
	char word[CONFIG_TEXT_MAX], password[CONFIG_HASH_MAX] = "";
	const char *at = config_next_word(value, word, sizeof(word));
	bool known = at != NULL && strcmp(word, "default") == 0;
	while (known && at[strspn(at, " ")] != '\0') {
		at = config_next_word(at, word, sizeof(word));
		if (at != NULL && grants_all(word))
			continue;
		known = at != NULL && password[0] == '\0';
		if (known && strcasecmp(word, NO_PASSWORD) == 0)
			snprintf(password, sizeof(password), "%s", NO_PASSWORD);
		else if (known && word[0] == '#' && strlen(word) == CONFIG_HASH_MAX)
			snprintf(password, sizeof(password), "%.*s", CONFIG_HASH_MAX - 1, word + 1);
		else if (known && word[0] == '>')
			hash_text(word + 1, password);
		else
			known = false;
	}
	if (!known || password[0] == '\0') {
		config_bad(error, "there is one user, default, with all rights and one password: "
				  "remove user, and use requirepass");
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
	if (config->requirepass[0] != '\0')
		hash_text(config->requirepass, password);
	if (config->default_user[0] == '\0' || strcasecmp(config->default_user, password) == 0)
		return true;
	config_bad(error,
		   "user default has another password than requirepass: remove the line, and "
		   "write the password to requirepass");
	return false;
}
