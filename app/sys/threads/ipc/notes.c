/* app/sys/threads/ipc/notes.c - a ring with one writer and one reader. The writer wakes nobody,
 * because the control lcore polls the ring several times a second. */
#include "app/sys/threads/ipc/notes.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/sys/threads/log.h"

/* Appends the note if the ring then holds at most limit bytes. */
static void
append(struct notes *notes, const struct note *note, uint32_t limit)
{
	uint32_t next = atomic_load_explicit(&notes->written, memory_order_relaxed);
	uint32_t used = next - atomic_load_explicit(&notes->logged, memory_order_acquire);
	size_t size = strlen(note->text) + 1;
	if (used + 1 + size > limit) {
		atomic_fetch_add_explicit(&notes->lost, 1, memory_order_relaxed);
		return;
	}
	notes->ring[next++ % NOTES_BYTES] = (char)note->level;
	for (size_t i = 0; i < size; i++)
		notes->ring[next++ % NOTES_BYTES] = note->text[i];
	atomic_store_explicit(&notes->written, next, memory_order_release);
}

void
notes_add(struct notes *notes, enum note_level level, const char *format, ...)
{
	struct note note = {.level = level};
	va_list args;
	va_start(args, format);
	vsnprintf(note.text, sizeof(note.text), format, args);
	va_end(args);
	append(notes, &note, NOTES_BYTES);
}

void
notes_add_of_script(struct notes *notes, enum note_level level, struct span text)
{
	struct note note = {.level = level};
	if (text.len > 0)
		memcpy(note.text, text.at, text.len < NOTE_TEXT_MAX ? text.len : NOTE_TEXT_MAX - 1);
	append(notes, &note, NOTES_BYTES - NOTES_RESERVE);
}

bool
notes_take(struct notes *notes, struct note *note)
{
	uint32_t next = atomic_load_explicit(&notes->logged, memory_order_relaxed);
	if (next == atomic_load_explicit(&notes->written, memory_order_acquire))
		return false;
	note->level = (enum note_level)notes->ring[next++ % NOTES_BYTES];
	char *to = note->text;
	do
		*to = notes->ring[next++ % NOTES_BYTES];
	while (*to++ != '\0');
	atomic_store_explicit(&notes->logged, next, memory_order_release);
	return true;
}

void
notes_log(struct notes *notes)
{
	static void (*const log_at[])(const char *format, ...) = {log_debug, log_verbose,
								  log_notice, log_warning};
	struct note note;
	/* Lines that are added meanwhile wait, so that a script cannot keep the caller here. */
	uint32_t end = atomic_load_explicit(&notes->written, memory_order_relaxed);
	while (atomic_load_explicit(&notes->logged, memory_order_relaxed) != end &&
	       notes_take(notes, &note))
		log_at[note.level]("%s", note.text);
	uint32_t lost = atomic_load_explicit(&notes->lost, memory_order_relaxed);
	if (lost != notes->lost_logged)
		log_warning("%u similar log messages were suppressed", lost - notes->lost_logged);
	notes->lost_logged = lost;
}
