/* app/db/exec/stats/private_words.c - a secret is recognized by the words before it. */
#include "app/db/exec/stats/private_words.h"

#include <stdcountof.h>

#include "app/db/exec/server_internal.h"

/* Returns whether argv[i - distance] is word. */
static bool
follows(const struct call *call, uint32_t i, uint32_t distance, const char *word)
{
	return i > distance && span_is(call->argv[i - distance], word);
}

bool
acl_word_is_private(const struct call *call, uint32_t i)
{
	return i > 1 && (span_is(call->argv[1], "setuser") || span_is(call->argv[1], "getuser") ||
			 span_is(call->argv[1], "deluser"));
}

bool
auth_word_is_private(const struct call *, uint32_t i)
{
	return i > 0;
}

/* In CONFIG SET name value ..., the values of these directives are secret. */
bool
config_word_is_private(const struct call *call, uint32_t i)
{
	static const char *const names[] = {
		"requirepass", "masterauth",     "masteruser",        "primaryauth",
		"primaryuser", "probe-password", "tls-key-file-pass", "tls-client-key-file-pass"};
	if (i < 3 || i % 2 == 0 || !span_is(call->argv[1], "set"))
		return false;
	for (size_t k = 0; k < countof(names); k++)
		if (span_is(call->argv[i - 1], names[k]))
			return true;
	return false;
}

bool
hello_word_is_private(const struct call *call, uint32_t i)
{
	return follows(call, i, 1, "auth") || follows(call, i, 2, "auth");
}

bool
migrate_word_is_private(const struct call *call, uint32_t i)
{
	return follows(call, i, 1, "auth") || follows(call, i, 1, "auth2") ||
	       follows(call, i, 2, "auth2");
}

bool
call_word_is_private(const struct call *call, uint32_t i)
{
	const struct command *c = call->command;
	return c->is_private != NULL && c->is_private(call, i);
}
