/* app/db/config/passwords.c - when in doubt, a word counts as a password. */
#include "app/db/config/passwords.h"

#include <string.h>
#include <strings.h>

#include "app/db/config/config_table.h"

static bool
begins_with(struct span word, const char *name)
{
	return name != NULL && word.len >= strlen(name) &&
	       strncasecmp((const char *)word.at, name, strlen(name)) == 0;
}

const char *
password_directive_at(struct span word)
{
	for (const struct directive *row = config_table; row < config_table + config_table_count;
	     row++) {
		if (!(row->flags & PASSWORD))
			continue;
		if (begins_with(word, row->name))
			return row->name;
		for (size_t i = 0; i < ALIASES_MAX; i++)
			if (begins_with(word, row->aliases[i]))
				return row->aliases[i];
	}
	return NULL;
}

const char *
password_redact(const char *value)
{
	return password_directive_at(span_of(value)) != NULL ? PASSWORD_REDACTED : value;
}

bool
password_may_be(struct span word)
{
	static const char of_names[] = "abcdefghijklmnopqrstuvwxyz0123456789-_.|";
	for (size_t i = 0; i < word.len; i++)
		if (memchr(of_names, word.at[i], sizeof(of_names) - 1) == NULL)
			return true;
	return password_directive_at(word) != NULL;
}
