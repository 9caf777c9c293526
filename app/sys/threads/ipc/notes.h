/* app/sys/threads/ipc/notes.h - log lines of a data lcore, which does not write to the log itself.
 *
 *     data lcore: notes_add() --> ring --> control lcore: notes_log() --> log
 *
 * Notes are for rare events whose details matter, such as a client that was cut off or a replica
 * that needs a full sync. When the ring is full, lines are lost, and the log says how many.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/span.h"

#define NOTES_BYTES   (128u * 1024) /* a power of two; a line takes 2 bytes more than its text */
#define NOTES_RESERVE (16u * 1024)  /* of these, lines of scripts leave so many to the node's own */
#define NOTE_TEXT_MAX 640u

enum note_level { NOTE_DEBUG, NOTE_VERBOSE, NOTE_NOTICE, NOTE_WARNING }; /* as redis.log() */

struct note {
	enum note_level level;
	char text[NOTE_TEXT_MAX];
};

struct notes {                            /* a zeroed struct is an empty ring */
	_Atomic uint32_t written, logged; /* bytes so far: added, and taken */
	_Atomic uint32_t lost;            /* lines that were dropped */
	uint32_t lost_logged;             /* how many of the dropped ones the log has reported */
	char ring[NOTES_BYTES];           /* for each line: its level, its text and a zero */
};

/* Adds a line, cut to fit NOTE_TEXT_MAX. Only the data lcore that owns the ring may call it. */
void notes_add(struct notes *notes, enum note_level level, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* As notes_add(), for a line of redis.log(). It does not use the last NOTES_RESERVE bytes. */
void notes_add_of_script(struct notes *notes, enum note_level level, struct span text);
/* Removes the oldest line. Returns false if there is none. Only the control lcore may call it. */
bool notes_take(struct notes *notes, struct note *note);
/* Writes the waiting lines to the log. Only the control lcore may call it. */
void notes_log(struct notes *notes);
