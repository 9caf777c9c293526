/* tests/scenario/story.h - a simulated cluster and the commands that a script can give it
 * (README.md lists them). */
#pragma once
#include <stddef.h>

struct world;
struct story;

struct output { /* growing text, zero-terminated unless it is empty */
	char *text;
	size_t len, room;
};

void output_line(struct output *out, const char *line);

struct story *story_new(struct output *out);
/* Runs a command. False: there is no such command, or it cannot run now. Its output waits for
 * story_flush(). */
bool story_command(struct story *story, const char *line);
/* Writes what has happened since the last call to the output. */
void story_flush(struct story *story);
/* False: a checker found a violation, which is printed. */
bool story_end(struct story *story, const char *path);
void story_free(struct story *story);
