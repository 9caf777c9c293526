/* app/sys/threads/log.h - the server's log, one line for each event (log_line.h).
 *
 * Only the control lcore, helper threads and the main thread during start-up may call these
 * functions, because writing may block. Lines go through rte_log, so --log-level applies, and
 * DPDK's own lines end up in the same place. log_to_*(), log_use_thread() and log_set_role() affect
 * the whole process and are for start-up and the control lcore only.
 */
#pragma once
#include "app/db/config/choices.h"

/* Takes the values of loglevel, log-format and log-timestamp-format. */
void log_configure(enum log_level level, enum log_format format, enum log_time time);
/* Sets the letter after the process id: S for a replica, else M. */
void log_set_role(bool replica);
/* Appends to this file instead of standard output. The file is opened for each line, as
 * redis-server does, so it may be renamed at any time. Returns 0 or negative errno. */
int log_to_file(const char *path);
/* Writes our lines to syslog as well. facility is one of syslog(3), such as LOG_USER. */
void log_to_syslog(const char *ident, int facility);
/* From now on a helper thread writes the lines, in their order, and no caller waits for the disk.
 * Lines that find its queue full are dropped, and their number is logged. Further calls do nothing.
 * Returns 0 or negative errno. */
int log_use_thread(void);
/* Waits until that thread has written all lines, for about 5 s at most. Call it before an exit. */
void log_flush(void);
/* These write one line, cut at about 760 bytes. format has no line end. */
void log_debug(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_verbose(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_notice(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_warning(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Writes a warning for the crashed process pid, at any loglevel. It neither allocates nor takes a
 * lock, and needs no descriptor but those of standard output and dir. */
void log_crash(int pid, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Writes why this process ends, in the same way and after all earlier lines. It also works while
 * EAL has rte_log, and after EAL has failed. */
void log_fatal(const char *text);
