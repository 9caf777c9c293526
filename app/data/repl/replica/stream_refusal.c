/* app/data/repl/replica/stream_refusal.c - errors by their first words, and a text that
 * lcores share without a lock. */
#include "app/data/repl/replica/stream_refusal.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/exec/replay/applier.h"
#include "proto/base/shared_words.h"

/* Returns true for errors that a key's value or absence causes in any version of Redis. */
static bool
lies_in_the_keys(const char *error)
{
	static const char *const errors[] = {
		"WRONGTYPE ",          "BUSYKEY ",
		"ERR no such key",     "ERR index out of range",
		"ERR value is not",    "ERR hash value is not",
		"ERR increment",       "ERR decrement would overflow",
		"ERR resulting score",
	};
	for (size_t i = 0; i < countof(errors); i++)
		if (strncmp(error, errors[i], strlen(errors[i])) == 0)
			return true;
	return false;
}

enum stream_refusal
stream_refusal_of(const struct command *command, const char *error)
{
	if (command == NULL)
		return STREAM_UNKNOWN;
	if (strncmp(error, "OOM ", 4) == 0)
		return STREAM_MEMORY;
	if ((command->traits & TRAIT_PICKS_DATABASE) || strcmp(error, APPLIER_ERROR_DATABASE) == 0)
		return STREAM_DATABASE;
	/*
	 * A keyless write that fails is a FLUSHALL with a bad option, which no primary has obeyed
	 * either. Function libraries count as data.
	 */
	bool writes = command->effect != EFFECT_NONE && command_has_keys(command);
	if ((command->traits & TRAIT_HAS_LIBRARIES) == 0 && (!writes || lies_in_the_keys(error)))
		return STREAM_PASSED;
	return STREAM_OPTIONS;
}

bool
stream_is_about_slots(const struct call *call)
{
	return call_is(call, "cluster") || call_is(call, "trimslots");
}

enum sync_end
stream_refusal_reason(enum stream_refusal refusal)
{
	static const enum sync_end reasons[STREAM_REFUSAL_COUNT] = {
		[STREAM_UNKNOWN] = SYNC_END_UNKNOWN_COMMAND,
		[STREAM_OPTIONS] = SYNC_END_WRITE_REFUSED,
		[STREAM_DATABASE] = SYNC_END_SELECT,
		[STREAM_MEMORY] = SYNC_END_NO_MEMORY,
	};
	return reasons[refusal];
}

static size_t
add(char text[STREAM_FAILURE_TEXT], size_t len, struct span words)
{
	for (size_t i = 0; i < words.len && len + 1 < STREAM_FAILURE_TEXT; i++)
		text[len++] = (char)(words.at[i] >= ' ' && words.at[i] <= '~' ? words.at[i] : '?');
	return len;
}

void
stream_failure_note(struct stream_failure *f, struct span command, struct span error)
{
	char text[STREAM_FAILURE_TEXT] = "";
	add(text, add(text, add(text, 0, command), SPAN(": ")), error);
	shared_words_write(&f->version, f->text, text, STREAM_FAILURE_TEXT / sizeof(uint64_t));
}

bool
stream_failure_read(const struct stream_failure *f, uint32_t *count, char text[STREAM_FAILURE_TEXT])
{
	uint32_t version;
	bool whole = shared_words_read(&f->version, f->text, text,
				       STREAM_FAILURE_TEXT / sizeof(uint64_t), &version);
	*count = version / 2;
	return whole;
}
