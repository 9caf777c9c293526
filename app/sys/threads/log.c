/* app/sys/threads/log.c - writes one line per event through rte_log.
 *
 * After log_use_thread() the events pass through a pipe. A write of at most PIPE_BUF bytes is
 * atomic, so threads need no lock, which one of them could be preempted with.
 */
#include "app/sys/threads/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include <rte_log.h>

#include "app/sys/threads/folder.h"
#include "app/sys/threads/log_line.h"
#include "app/sys/threads/thread.h"

#define LOG_IDENT_MAX  64
#define LOG_PIPE_BYTES (1 << 20) /* about 1300 events; the limit without privileges */
#define LOG_FLUSH_MS   5000

static const struct {
	uint32_t rte_level;
	int priority; /* syslog's */
} levels[] = {
	[LEVEL_DEBUG] = {RTE_LOG_DEBUG, LOG_DEBUG},
	[LEVEL_VERBOSE] = {RTE_LOG_INFO, LOG_INFO},
	[LEVEL_NOTICE] = {RTE_LOG_NOTICE, LOG_NOTICE},
	[LEVEL_WARNING] = {RTE_LOG_WARNING, LOG_WARNING},
	[LEVEL_NOTHING] = {RTE_LOG_EMERG, LOG_EMERG},
};

struct log_record {
	struct log_event event; /* without its text */
	char text[LOG_TEXT_MAX];
};

static_assert(sizeof(struct log_record) <= PIPE_BUF, "records must not be interleaved");

struct log_state {
	atomic_bool replica, syslog;
	_Atomic enum log_format format;
	_Atomic enum log_time time;
	char ident[LOG_IDENT_MAX]; /* syslog(3) keeps a pointer to it */
	int folder;                /* in which a relative path begins */
	char path[PATH_MAX];       /* of logfile */
	int facility;              /* of syslog */
	atomic_long utc_offset_s;  /* when the last line was written */
	atomic_bool uses_thread;
	int pipe[2];
	_Atomic uint32_t pending; /* records in the pipe, or being written */
	_Atomic uint32_t dropped; /* since that was last logged */
};

/* Static, because a process has one log. */
static struct log_state *
log_state(void)
{
	static struct log_state state;
	return &state;
}

static long
utc_offset_s(time_t at)
{
	struct tm local = {0};
	localtime_r(&at, &local);
	return local.tm_gmtoff;
}

void
log_configure(enum log_level level, enum log_format format, enum log_time time)
{
	struct log_state *state = log_state();
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	state->utc_offset_s = utc_offset_s(now.tv_sec);
	state->format = format;
	state->time = time;
	rte_log_set_level(RTE_LOGTYPE_USER1, levels[level].rte_level);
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
	int fd = openat(log_state()->folder, path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
	if (fd >= 0 && write(fd, text, len) < 0)
		errno = 0;
	if (fd >= 0)
		close(fd);
	return (ssize_t)len;
}

int
log_to_file(const char *path)
{
	int folder = folder_pin(&path);
	int fd = openat(folder, path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
	if (fd < 0)
		return -errno;
	close(fd);
	struct log_state *state = log_state();
	state->folder = folder;
	snprintf(state->path, sizeof(state->path), "%s", path);
	FILE *stream = fopencookie(state->path, "a", (cookie_io_functions_t){.write = append});
	return stream == NULL ? -ENOMEM : rte_openlog_stream(stream);
}

void
log_to_syslog(const char *ident, int facility)
{
	struct log_state *state = log_state();
	snprintf(state->ident, sizeof(state->ident), "%s", ident);
	state->facility = facility;
	openlog(state->ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, facility);
	atomic_store(&state->syslog, true);
}

static void
begin_record(struct log_record *record, enum log_level level)
{
	*record = (struct log_record){
		.event = {.pid = getpid(), .replica = log_state()->replica, .level = level}};
	clock_gettime(CLOCK_REALTIME, &record->event.time);
}

static void
write_record(struct log_record *record)
{
	char line[LOG_LINE_MAX];
	struct log_state *state = log_state();
	enum log_level level = record->event.level;
	state->utc_offset_s = record->event.utc_offset_s = utc_offset_s(record->event.time.tv_sec);
	record->event.text = record->text;
	log_line_format(line, &record->event, state->format, state->time);
	rte_log(levels[level].rte_level, RTE_LOGTYPE_USER1, "%s\n", line);
	if (atomic_load_explicit(&state->syslog, memory_order_relaxed))
		syslog(levels[level].priority, "%s", record->text);
}

static void
write_dropped(uint32_t count)
{
	struct log_record record;
	if (count == 0)
		return;
	begin_record(&record, LEVEL_WARNING);
	snprintf(record.text, sizeof(record.text),
		 "%u log lines were dropped because the log could not be written fast enough",
		 count);
	write_record(&record);
}

static void *
write_records(void *log)
{
	struct log_state *state = log;
	struct log_record record;
	for (;;) {
		if (read(state->pipe[0], &record, sizeof(record)) != (ssize_t)sizeof(record))
			continue; /* a signal */
		write_record(&record);
		if (atomic_load(&state->pending) == 1)
			write_dropped(atomic_exchange(&state->dropped, 0));
		atomic_fetch_sub(&state->pending, 1);
	}
	return NULL;
}

int
log_use_thread(void)
{
	struct log_state *state = log_state();
	pthread_t thread;
	if (state->uses_thread)
		return 0;
	if (pipe2(state->pipe, O_CLOEXEC) < 0)
		return -errno;
	fcntl(state->pipe[1], F_SETFL, O_NONBLOCK);
	fcntl(state->pipe[1], F_SETPIPE_SZ, LOG_PIPE_BYTES); /* if refused, about 80 events fit */
	int rc = thread_start(&thread, "pollis-log", write_records, state);
	if (rc < 0) {
		close(state->pipe[0]);
		close(state->pipe[1]);
		return rc;
	}
	pthread_detach(thread);
	state->uses_thread = true;
	return 0;
}

void
log_flush(void)
{
	for (unsigned ms = 0; ms < LOG_FLUSH_MS && atomic_load(&log_state()->pending) != 0; ms++)
		nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

static void
log_line(enum log_level level, const char *format, va_list args)
{
	struct log_state *state = log_state();
	struct log_record record;
	if (!rte_log_can_log(RTE_LOGTYPE_USER1, levels[level].rte_level))
		return;
	begin_record(&record, level);
	vsnprintf(record.text, sizeof(record.text), format, args);
	if (!state->uses_thread) {
		write_record(&record);
		return;
	}
	atomic_fetch_add(&state->pending, 1);
	if (write(state->pipe[1], &record, sizeof(record)) < 0) {
		atomic_fetch_add(&state->dropped, 1);
		atomic_fetch_sub(&state->pending, 1);
	}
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

/* syslog(3) takes a lock and allocates. */
static void
send_to_syslog(const struct log_event *event)
{
	const struct log_state *state = log_state();
	const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = _PATH_LOG};
	char line[LOG_LINE_MAX];
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	snprintf(line, sizeof(line), "<%d>%s[%d]: %s", state->facility | LOG_WARNING, state->ident,
		 event->pid, event->text);
	sendto(fd, line, strlen(line), 0, (const struct sockaddr *)&to, sizeof(to));
	close(fd);
}

void
log_crash(int pid, const char *format, ...)
{
	struct log_state *state = log_state();
	struct log_record record;
	char line[LOG_LINE_MAX];
	va_list args;
	begin_record(&record, LEVEL_WARNING);
	va_start(args, format);
	vsnprintf(record.text, sizeof(record.text), format, args);
	va_end(args);
	record.event.pid = pid;
	record.event.utc_offset_s = state->utc_offset_s;
	record.event.text = record.text;
	log_line_format(line, &record.event, state->format, state->time);
	size_t len = strlen(line);
	line[len++] = '\n';
	if (state->path[0] != '\0')
		append(state->path, line, len);
	else if (write(STDOUT_FILENO, line, len) < 0)
		errno = 0;
	if (state->syslog)
		send_to_syslog(&record.event);
}

void
log_fatal(const char *text)
{
	log_flush();
	log_crash(getpid(), "%s", text);
}
