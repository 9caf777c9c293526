/* tests/pkt/script.h - the lines of script files, without comments and indentation. */
#pragma once
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define LINES_MAX 6000
#define TEXT_MAX  200

struct line {
	const char *file;
	int number;
	char text[TEXT_MAX];
};

struct script {
	struct line lines[LINES_MAX];
	int count;
};

/* Appends the lines of a file. Returns false after printing why it could not. */
static inline bool
script_load(struct script *script, const char *path)
{
	FILE *file = fopen(path, "r");
	char text[TEXT_MAX];
	if (file == NULL) {
		perror(path);
		return false;
	}
	for (int number = 1; fgets(text, sizeof(text), file) != NULL; number++) {
		char *comment = strchr(text, '#');
		if (comment != NULL)
			*comment = '\0';
		size_t len = strlen(text), from = strspn(text, " \t");
		while (len > from && isspace((unsigned char)text[len - 1]))
			text[--len] = '\0';
		if (len <= from)
			continue;
		if (script->count == LINES_MAX) {
			fprintf(stderr, "%s: too many lines\n", path);
			fclose(file);
			return false;
		}
		struct line *line = &script->lines[script->count++];
		line->file = path;
		line->number = number;
		memcpy(line->text, text + from, len - from + 1);
	}
	fclose(file);
	return true;
}
