/* app/env/log.c - writes one line per event through rte_log. */
#include "app/env/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include <rte_log.h>

#include "app/env/log_line.h"

#define LOG_IDENT_MAX 64

static const struct {
	const char *word;
	uint32_t rte_level;
	int priority; /* syslog's */
} levels[] = {
	{"debug",   RTE_LOG_DEBUG,   LOG_DEBUG  },
        {"verbose", RTE_LOG_INFO,    LOG_INFO   },
	{"notice",  RTE_LOG_NOTICE,  LOG_NOTICE },
        {"warning", RTE_LOG_WARNING, LOG_WARNING},
	{"nothing", RTE_LOG_EMERG,   LOG_EMERG  },
};

struct log_state {
	atomic_bool replica, syslog;
	_Atomic enum log_format format;
	_Atomic enum log_time time;
	char ident[LOG_IDENT_MAX]; /* syslog(3) keeps a pointer to it */
	char path[PATH_MAX];       /* of logfile */
};

/* Static, because a process has one log. */
static struct log_state *
log_state(void)
{
	static struct log_state state;
	return &state;
}

void
log_configure(const char *level, const char *format, const char *time)
{
	struct log_state *state = log_state();
	state->format = strcmp(format, "json") == 0     ? LOG_JSON
			: strcmp(format, "logfmt") == 0 ? LOG_LOGFMT
							: LOG_LEGACY;
	state->time = strcmp(time, "iso8601") == 0        ? LOG_TIME_ISO8601
		      : strcmp(time, "milliseconds") == 0 ? LOG_TIME_MILLISECONDS
							  : LOG_TIME_LEGACY;
	for (unsigned i = 0; i < sizeof(levels) / sizeof(levels[0]); i++)
		if (strcasecmp(level, levels[i].word) == 0)
			rte_log_set_level(RTE_LOGTYPE_USER1, levels[i].rte_level);
}

void
log_set_role(bool replica)
{
	atomic_store_explicit(&log_state()->replica, replica, memory_order_relaxed);
}

/* Ignores errors: if the disk is full, only lines of the log are lost. */
static ssize_t
append(void *path, const char *text, size_t len)
{
	int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
	if (fd >= 0 && write(fd, text, len) < 0)
		errno = 0;
	if (fd >= 0)
		close(fd);
	return (ssize_t)len;
}

int
log_to_file(const char *path)
{
	int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
	if (fd < 0)
		return -errno;
	close(fd);
	struct log_state *state = log_state();
	snprintf(state->path, sizeof(state->path), "%s", path);
	FILE *stream = fopencookie(state->path, "a", (cookie_io_functions_t){.write = append});
	return stream == NULL ? -ENOMEM : rte_openlog_stream(stream);
}

void
log_to_syslog(const char *ident, const char *facility)
{
	struct log_state *state = log_state();
	int code = LOG_USER;
	if (strncasecmp(facility, "local", 5) == 0 && facility[5] >= '0' && facility[5] <= '7')
		code = (16 + facility[5] - '0') << 3; /* LOG_LOCAL0 to LOG_LOCAL7 */
	snprintf(state->ident, sizeof(state->ident), "%s", ident);
	openlog(state->ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, code);
	atomic_store(&state->syslog, true);
}

static void
log_line(enum log_level level, const char *format, va_list args)
{
	char text[LOG_TEXT_MAX], line[LOG_LINE_MAX];
	struct log_state *state = log_state();
	struct log_event event = {
		.pid = getpid(), .replica = state->replica, .level = level, .text = text};
	vsnprintf(text, sizeof(text), format, args);
	clock_gettime(CLOCK_REALTIME, &event.time);
	log_line_format(line, &event, state->format, state->time);
	rte_log(levels[level].rte_level, RTE_LOGTYPE_USER1, "%s\n", line);
	if (atomic_load_explicit(&state->syslog, memory_order_relaxed) &&
	    rte_log_can_log(RTE_LOGTYPE_USER1, levels[level].rte_level))
		syslog(levels[level].priority, "%s", text);
}

void
log_debug(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	log_line(LEVEL_DEBUG, format, args);
	va_end(args);
}

void
log_verbose(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	log_line(LEVEL_VERBOSE, format, args);
	va_end(args);
}

void
log_notice(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	log_line(LEVEL_NOTICE, format, args);
	va_end(args);
}

void
log_warning(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	log_line(LEVEL_WARNING, format, args);
	va_end(args);
}
