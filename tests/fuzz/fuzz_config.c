/* tests/fuzz/fuzz_config.c - redis.conf texts: any bytes are accepted or refused with one line, and
 * what is accepted survives CONFIG REWRITE.
 *
 * The text is parsed from a heap block of its exact size. If it is accepted, it is rewritten and
 * parsed into a new configuration: every directive must have the same value in both.
 */
#include <stdlib.h>
#include <string.h>

#include "app/db/config/config.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

#define ERROR_SIZE CONFIG_ERROR_MAX
#define NAMES_MAX  1000 /* more than there are directives: a loop that does not end is a bug */

static enum config_result
parse(struct config *config, const char *text, size_t len)
{
	char error[ERROR_SIZE];
	struct config_text reader;
	enum config_result result;
	config_text_open(&reader, text, len, 1);
	memset(error, 'x', sizeof(error));
	do { /* included files are empty */
		result = config_read(config, &reader, error);
	} while (result == CONFIG_INCLUDE);
	if (result != CONFIG_OK) {
		const char *end = memchr(error, '\0', sizeof(error));
		ASSERT(end != NULL && end > error);
		ASSERT(memchr(error, '\n', (size_t)(end - error)) == NULL);
		ASSERT(reader.place.line >= 1);
	}
	return result;
}

static void
check_same_values(const struct config *a, const struct config *b)
{
	size_t at = 0;
	int names = 0;
	do {
		const char *name_a = NULL, *name_b = NULL;
		char value_a[CONFIG_VALUE_MAX], value_b[CONFIG_VALUE_MAX];
		size_t next = config_next(a, SPAN("*"), at, &name_a, value_a);
		ASSERT(config_next(b, SPAN("*"), at, &name_b, value_b) == next);
		if (next == 0)
			break;
		ASSERT(memchr(value_a, '\0', sizeof(value_a)) != NULL);
		ASSERT(strcmp(name_a, name_b) == 0);
		ASSERT(strcmp(value_a, value_b) == 0);
		at = next;
		names++;
		ASSERT(names < NAMES_MAX);
	} while (at != 0);
	ASSERT(names > 0);
}

/* Calls it twice, like a caller that does not know the size. */
static void
check_rewritten(const struct config *config, const char *text, size_t len)
{
	struct config again;
	size_t size = config_rewrite(config, text, len, NULL, 0);
	char *rewritten = malloc(size + (size == 0));
	ASSERT(rewritten != NULL);
	ASSERT(config_rewrite(config, text, len, rewritten, size) == size);
	ASSERT(config_init(&again));
	ASSERT(parse(&again, rewritten, size) == CONFIG_OK);
	check_same_values(config, &again);
	config_free(&again);
	free(rewritten);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct config config, copy;
	ASSERT(config_init(&config));
	if (parse(&config, (const char *)data, size) == CONFIG_OK) {
		struct config_problem problem = {0};
		while (config_next_problem(&config, &problem))
			ASSERT(problem.reason[0] != '\0');
		ASSERT(config_copy(&copy, &config));
		check_same_values(&config, &copy);
		check_rewritten(&copy, (const char *)data, size);
		config_free(&copy);
	}
	config_free(&config);
	return 0;
}
