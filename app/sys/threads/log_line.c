/* app/sys/threads/log_line.c - the formats are those of Valkey 9.1. The legacy one is also
 * Redis's. */
#include "app/sys/threads/log_line.h"

#include <stdio.h>

#define TIME_MAX   48
#define QUOTED_MAX (6 * LOG_TEXT_MAX)

static int
days_of_month(const struct tm *tm)
{
	static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
	int year = 1900 + tm->tm_year;
	return days[tm->tm_mon] + (tm->tm_mon == 1 && year % (year % 100 == 0 ? 400 : 4) == 0);
}

/* localtime_r() and gmtime_r() take a lock, which a thread of a crashed node may hold. */
static struct tm
local_time(const struct log_event *event)
{
	time_t s = event->time.tv_sec + event->utc_offset_s;
	struct tm tm = {.tm_year = 70,
			.tm_mday = 1 + (int)(s / 86400),
			.tm_hour = (int)(s / 3600 % 24),
			.tm_min = (int)(s / 60 % 60),
			.tm_sec = (int)(s % 60),
			.tm_gmtoff = event->utc_offset_s};
	while (tm.tm_mday > days_of_month(&tm)) {
		tm.tm_mday -= days_of_month(&tm);
		tm.tm_mon = (tm.tm_mon + 1) % 12;
		tm.tm_year += tm.tm_mon == 0;
	}
	return tm;
}

static void
format_time(char text[TIME_MAX], const struct log_event *event, enum log_time format)
{
	struct timespec time = event->time;
	long ms = time.tv_nsec / 1000000;
	struct tm tm = local_time(event);
	if (format == LOG_TIME_MILLISECONDS) {
		snprintf(text, TIME_MAX, "%lld", (long long)time.tv_sec * 1000 + ms);
	} else if (format == LOG_TIME_LEGACY) {
		size_t len = strftime(text, TIME_MAX, "%d %b %Y %H:%M:%S", &tm);
		snprintf(text + len, TIME_MAX - len, ".%03ld", ms);
	} else {
		size_t len = strftime(text, TIME_MAX, "%Y-%m-%dT%H:%M:%S", &tm);
		long minutes = (tm.tm_gmtoff < 0 ? -tm.tm_gmtoff : tm.tm_gmtoff) / 60;
		snprintf(text + len, TIME_MAX - len, ".%03ld%c%02ld:%02ld", ms,
			 tm.tm_gmtoff < 0 ? '-' : '+', minutes / 60, minutes % 60);
	}
}

static void
quote_for_logfmt(char *to, const char *text)
{
	for (; *text != '\0'; text++)
		if (*text == '"')
			*to++ = '\'';
		else if (*text == '\n' || *text == '\r')
			*to++ = ' ';
		else
			*to++ = *text;
	*to = '\0';
}

static void
quote_for_json(char *to, const char *text)
{
	for (; *text != '\0'; text++)
		if ((unsigned char)*text < ' ')
			to += snprintf(to, sizeof("\\u0000"), "\\u%04x", (unsigned char)*text);
		else if (*text == '"' || *text == '\\')
			to += snprintf(to, sizeof("\\\""), "\\%c", *text);
		else
			*to++ = *text;
	*to = '\0';
}

void
log_line_format(char line[LOG_LINE_MAX], const struct log_event *event, enum log_format format,
		enum log_time time)
{
	static const char *const levels[] = {"debug", "info", "notice", "warning"};
	static const char marks[] = ".-*#";
	const char *role = event->replica ? "replica" : "primary", *level = levels[event->level];
	char when[TIME_MAX], text[QUOTED_MAX];
	format_time(when, event, time);
	switch (format) {
	case LOG_LEGACY:
		snprintf(line, LOG_LINE_MAX, "%d:%c %s %c %s", event->pid,
			 event->replica ? 'S' : 'M', when, marks[event->level], event->text);
		break;
	case LOG_LOGFMT:
		quote_for_logfmt(text, event->text);
		snprintf(line, LOG_LINE_MAX,
			 "pid=%d role=%s timestamp=\"%s\" level=%s message=\"%s\"", event->pid,
			 role, when, level, text);
		break;
	case LOG_JSON:
		quote_for_json(text, event->text);
		snprintf(line, LOG_LINE_MAX,
			 "{\"pid\":%d,\"role\":\"%s\",\"timestamp\":\"%s\",\"level\":\"%s\","
			 "\"message\":\"%s\"}",
			 event->pid, role, when, level, text);
		break;
	}
}
