/* tests/unit/app/node/loop/test_repl_log.c - no replica is lost without a line, however quickly
 * another one takes its place. The lines are redis-server's (replicationCacheMaster(),
 * freeClient()). */
#include "app/node/loop/repl_log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/sys/threads/log.h"
#include "tests/unit/runner.h"

#define LOST "Connection with replica 10.0.0.%u:6379 lost."

static char lines[4096]; /* since the last look */
static struct repl repl;
static struct repl_facts facts;
static struct repl_log repl_log;
static uint64_t now_us;

static void
add_line(const char *format, va_list args)
{
	size_t len = strlen(lines);
	vsnprintf(lines + len, sizeof(lines) - len, format, args);
	strncat(lines, "\n", sizeof(lines) - strlen(lines) - 1);
}

void
log_notice(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	add_line(format, args);
	va_end(args);
}

void
log_warning(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	add_line(format, args);
	va_end(args);
}

void
log_flush(void)
{
}

const char *
replica_cut_name(enum replica_cut why)
{
	return why == CUT_SILENT ? "silent" : "?";
}

bool
stream_failure_read(const struct stream_failure *f, uint32_t *count, char text[STREAM_FAILURE_TEXT])
{
	(void)f;
	*count = 0;
	text[0] = '\0';
	return true;
}

static void
look(void)
{
	lines[0] = '\0';
	now_us += REPL_LOG_US;
	repl_log_turn(&repl_log, &repl, now_us);
}

static void
begin(void)
{
	memset(&repl, 0, sizeof(repl));
	memset(&repl_log, 0, sizeof(repl_log));
	repl.facts = &facts;
	look();
}

/* What replicas.c does, in its order. */
static void
take(void)
{
	repl.replicas[0].taken = true;
	repl.replicas[0].number++;
}

static void
publish(unsigned host, enum replica_state state)
{
	char text[REPLICA_HOST_MAX] = "";
	snprintf(text, sizeof(text), "10.0.0.%u", host);
	repl.replicas[0].why = CUT_COUNT;
	repl.replicas[0].port = 6379;
	shared_words_write(&repl.replicas[0].host_version, repl.replicas[0].host, text,
			   sizeof(text) / sizeof(uint64_t));
	repl.replicas[0].state = (uint8_t)state;
}

static void
lose(enum replica_cut why)
{
	repl.replicas[0].why = (uint8_t)why;
	repl.replicas[0].state = REPLICA_FREE;
	repl.replicas[0].taken = false;
}

static bool
has_lost(unsigned host)
{
	char line[64];
	snprintf(line, sizeof(line), LOST, host);
	return strstr(lines, line) != NULL;
}

START_TEST(loss_is_logged_once)
{
	begin();
	take();
	publish(1, REPLICA_ONLINE);
	look();
	ck_assert_ptr_nonnull(
		strstr(lines, "Synchronization with replica 10.0.0.1:6379 succeeded"));
	lose(CUT_SILENT);
	look();
	ck_assert(has_lost(1));
	ck_assert_ptr_nonnull(strstr(lines, "silent"));
	look();
	ck_assert_str_eq(lines, "");
}
END_TEST

START_TEST(loss_is_logged_when_another_has_the_place)
{
	begin();
	take();
	publish(1, REPLICA_ONLINE);
	look();
	lose(CUT_COUNT);
	take();
	publish(2, REPLICA_ASKED);
	look();
	ck_assert(has_lost(1));
	ck_assert(!has_lost(2));
	ck_assert_ptr_nonnull(strstr(lines, "Replica 10.0.0.2:6379 asks for synchronization"));
}
END_TEST

START_TEST(loss_is_logged_while_another_takes_the_place)
{
	begin();
	take();
	publish(1, REPLICA_ONLINE);
	look();
	lose(CUT_COUNT);
	take();
	look();
	ck_assert(has_lost(1));
	publish(2, REPLICA_ASKED);
	look();
	ck_assert(!has_lost(1));
	ck_assert_ptr_nonnull(strstr(lines, "Replica 10.0.0.2:6379 asks for synchronization"));
}
END_TEST

START_TEST(one_that_came_and_went_is_logged)
{
	begin();
	take();
	publish(3, REPLICA_ONLINE);
	lose(CUT_SILENT);
	look();
	ck_assert(has_lost(3));
	look();
	ck_assert_str_eq(lines, "");
}
END_TEST

int
main(void)
{
	return RUN_CASES("repl_log", loss_is_logged_once, loss_is_logged_when_another_has_the_place,
			 loss_is_logged_while_another_takes_the_place,
			 one_that_came_and_went_is_logged);
}
