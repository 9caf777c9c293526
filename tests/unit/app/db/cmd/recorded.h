/* tests/unit/app/db/cmd/recorded.h - replays a file of tests/golden/record_newer.py. */
#pragma once
#include "tests/unit/app/db/cmd/server_fixture.h"

#define RECORDED_LINE_MAX 2048

/* Each reply must be the recorded one. Returns the number of commands. */
static inline unsigned
check_recorded(struct server_fixture *d, const char *path)
{
	char line[RECORDED_LINE_MAX], ours[RECORDED_LINE_MAX];
	unsigned count = 0, different = 0;
	FILE *f = fopen(path, "r");
	ck_assert_msg(f != NULL, "%s", path);
	for (; fgets(line, sizeof(line), f) != NULL; count++) {
		const char *command = strtok(line, "\t"), *recorded = strtok(NULL, "\n");
		size_t len = 0;
		for (const char *at = say(d, command); *at != '\0' && len < sizeof(ours) - 1; at++)
			if (*at != '\r')
				ours[len++] = (char)(*at == '\n' ? '|' : *at);
		ours[len] = '\0';
		if (strcmp(ours, recorded) == 0)
			continue;
		fprintf(stderr, "%s\n  stock: %s\n  ours:  %s\n", command, recorded, ours);
		different++;
	}
	fclose(f);
	ck_assert_msg(different == 0, "%s: %u replies differ", path, different);
	return count;
}
