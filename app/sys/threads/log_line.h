/* app/sys/threads/log_line.h - formats one line of the log, as log-format and log-timestamp-format
 * ask. */
#pragma once
#include <stddef.h>
#include <time.h>

#include "app/db/config/choices.h"

#define LOG_TEXT_MAX 768
/* JSON writes a control character as 6 bytes. */
#define LOG_LINE_MAX (6 * LOG_TEXT_MAX + 160)

struct log_event {
	int pid;
	bool replica;
	struct timespec time;
	long utc_offset_s; /* of the local time zone */
	enum log_level level;
	const char *text; /* shorter than LOG_TEXT_MAX */
};

/* Writes the line without a line end. It neither allocates nor takes a lock. */
void log_line_format(char line[LOG_LINE_MAX], const struct log_event *event, enum log_format format,
		     enum log_time time);
