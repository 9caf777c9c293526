/* app/db/config/notify_classes.h - the classes of keyspace events, as notify-keyspace-events names
 * them by letters.
 */
#pragma once
#include <stdint.h>

/* These are in the order in which CONFIG GET shows their letters. */
enum notify_class {
	NOTIFY_GENERIC = 1,
	NOTIFY_STRING = 2,
	NOTIFY_LIST = 4,
	NOTIFY_SET = 8,
	NOTIFY_HASH = 16,
	NOTIFY_ZSET = 32,
	NOTIFY_EXPIRED = 64,
	NOTIFY_EVICTED = 128,
	NOTIFY_STREAM = 256,
	NOTIFY_MODULE = 512,
	NOTIFY_NEW = 1024,
	NOTIFY_KEYSPACE = 2048,
	NOTIFY_KEYEVENT = 4096,
	NOTIFY_MISS = 8192,
	NOTIFY_ALL = 1023, /* "A" */
};

#define NOTIFY_TEXT_MAX 16

/* Parses the directive's letters into classes. Returns false for an unknown letter; do not use
 * *classes then. */
bool notify_parse(const char *text, uint32_t *classes);
void notify_text(uint32_t classes, char text[NOTIFY_TEXT_MAX]); /* as Redis shows them */
