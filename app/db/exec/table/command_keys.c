/* app/db/exec/table/command_keys.c - finds a call's keys: from its row if their places are fixed,
 * else from its arguments. */
#include <stdlib.h>
#include <string.h>

#include "app/db/exec/server_internal.h"

#include "proto/base/compiler.h"

/*
 * Parses numkeys as redis-server does when it looks for keys, with atoi(): "2x" is 2, even if the
 * command refuses it later.
 */
static int64_t
count_of(struct span word)
{
	char text[32];
	size_t len = word.len < sizeof(text) - 1 ? word.len : sizeof(text) - 1;
	memcpy(text, word.at, len);
	text[len] = '\0';
	return (int32_t)strtol(text, NULL, 10);
}

/* argv[at] is the number of keys. */
static bool
find_counted(const struct span *argv, uint32_t argc, uint32_t at, struct call_keys *out)
{
	int64_t keys = at + 1 < argc ? count_of(argv[at]) : 0;
	if (keys < 1 || keys > (int64_t)argc - at - 1)
		return false;
	*out = (struct call_keys){at + 1, keys > 1 ? at + 2 : 0, at + (uint32_t)keys, 1};
	return true;
}

bool
counted_keys(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	return find_counted(argv, argc, 1, out);
}

bool
counted_pairs(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	int64_t keys = argc > 3 ? count_of(argv[1]) : 0;
	if (keys < 1 || keys > ((int64_t)argc - 2) / 2)
		return false;
	*out = (struct call_keys){2, keys > 1 ? 4 : 0, 2 * (uint32_t)keys, 2};
	return true;
}

bool
counted_keys_late(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	return find_counted(argv, argc, 2, out);
}

bool
counted_keys_to(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	if (!find_counted(argv, argc, 2, out))
		return false;
	out->first = 1;
	out->next = 3;
	return true;
}

bool
sort_ro_keys(const struct span *, uint32_t argc, struct call_keys *out)
{
	*out = (struct call_keys){.first = 1};
	return argc > 1;
}

ALWAYS_INLINE bool
command_keys(const struct command *c, const struct span *argv, uint32_t argc, struct call_keys *out)
{
	if (c->find_keys != NULL)
		return c->find_keys(argv, argc, out);
	if (c->first_key == 0 || (uint32_t)c->first_key >= argc)
		return false;
	out->first = (uint32_t)c->first_key;
	out->last = c->last_key < 0 ? argc - (uint32_t)-c->last_key : (uint32_t)c->last_key;
	if (out->last >= argc) /* some are missing */
		out->last = argc - 1;
	out->step = (uint32_t)c->key_step;
	out->next = out->first + out->step <= out->last ? out->first + out->step : 0;
	return true;
}

/* SET with the option GET also reads the key. */
unsigned
set_key_flags(const struct span *argv, uint32_t argc)
{
	for (uint32_t i = 3; i < argc; i++)
		if (span_is(argv[i], "get"))
			return KEY_RW | KEY_ACCESS | KEY_UPDATE;
	return KEY_OW | KEY_UPDATE;
}

/* BITFIELD with only GET is a read. A malformed one counts as a write, as in Redis. */
unsigned
bitfield_key_flags(const struct span *argv, uint32_t argc)
{
	for (uint32_t i = 2; i < argc;) {
		uint32_t more = argc - i - 1;
		if (span_is(argv[i], "get") && more >= 2)
			i += 3;
		else if (span_is(argv[i], "overflow") && more >= 1)
			i += 2;
		else
			return KEY_RW | KEY_ACCESS | KEY_UPDATE;
	}
	return KEY_RO | KEY_ACCESS;
}

/* With INCR the reply is the new score. The options end at the first score. */
bool
zadd_shows_score(const struct span *argv, uint32_t argc)
{
	uint32_t i = 2;
	while (i < argc && span_is_one_of(argv[i], "nx xx gt lt ch"))
		i++;
	return i < argc && span_is(argv[i], "incr");
}
