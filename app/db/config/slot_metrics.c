/* app/db/config/slot_metrics.c - the words of cluster-slot-stats-enabled. */
#include "app/db/config/slot_metrics.h"

#include <string.h>
#include <strings.h>

static bool
is_word(const char *at, size_t len, const char *word)
{
	return len == strlen(word) && strncasecmp(at, word, len) == 0;
}

static unsigned
metrics_of_word(const char *at, size_t len)
{
	if (is_word(at, len, "yes"))
		return SLOT_METRIC_CPU | SLOT_METRIC_NET;
	if (is_word(at, len, "cpu"))
		return SLOT_METRIC_CPU;
	if (is_word(at, len, "net"))
		return SLOT_METRIC_NET;
	return is_word(at, len, "no") || is_word(at, len, "mem") ? 0 : SLOT_METRIC_UNKNOWN;
}

unsigned
slot_metrics_of(const char *words)
{
	unsigned metrics = 0;
	do {
		size_t len = strcspn(words, " ");
		metrics |= metrics_of_word(words, len);
		words += len + strspn(words + len, " ");
	} while (*words != '\0');
	return metrics;
}
