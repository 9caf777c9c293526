/* app/sys/process/crash_report.h - writes a crash to the log. */
#pragma once
#include "app/sys/threads/crash.h"

/* This is for crash_install(). It writes no registers, memory or arguments, because they may hold
 * keys and values. */
void crash_report(const struct crash *crash, const char *version);
