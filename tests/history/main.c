/* tests/history/main.c - check_history FILE: checks the history in a file, and prints a summary.
 *
 * Exit status: 0 linearizable, 1 a violation, 2 the file cannot be read or is malformed.
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/history/history.h"

int
main(int argc, char **argv)
{
	char *text = NULL;
	size_t size = 0;
	FILE *file = argc == 2 ? fopen(argv[1], "r") : NULL;
	if (file == NULL) {
		fputs("usage: check_history FILE, where FILE must be readable\n", stderr);
		return 2;
	}
	bool has_text = getdelim(&text, &size, '\0', file) > 0 && feof(file);
	fclose(file);
	struct history_result result = history_check(has_text ? text : "", stdout);
	free(text);
	printf("%lu operations in %lu groups, %lu writes acknowledged, %lu of them lost",
	       result.operations, result.groups, result.acknowledged, result.lost);
	for (enum history_verdict v = 0; v < HISTORY_VERDICT_COUNT; v++)
		if (result.groups_with[v] > 0)
			printf("; %s: %lu groups", history_verdict_name(v), result.groups_with[v]);
	putchar('\n');
	if (result.verdict == HISTORY_MALFORMED || result.groups_with[HISTORY_MALFORMED] > 0)
		return 2;
	return result.verdict != HISTORY_LINEARIZABLE;
}
