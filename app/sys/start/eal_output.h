/* app/sys/start/eal_output.h - what EAL and its drivers print while they start, and the one line
 * that an operator gets of it if they fail.
 *
 *     rte_log --> eal_output_open()'s stream --> a file: all of it --> eal_explain_*()
 *                                            `-> warnings: for the log, if the start succeeds
 */
#pragma once
#include <stdio.h>

#include "app/sys/start/eal.h"

#define EAL_WARNINGS_MAX 1024

struct cards;

struct eal_output {
	int fd; /* gets every message */
	/* Warnings and errors of drivers, a line each; those that do not fit are left out. EAL's
	 * own are not here: it has some at each start, about sizes of hugepages that are not in
	 * use. */
	char warnings[EAL_WARNINGS_MAX];
};

/* Returns a stream for rte_openlog_stream(), or NULL without memory. The caller closes it, and
 * keeps output and fd until then. */
FILE *eal_output_open(struct eal_output *output, int fd);
/* rte_eal_init() has failed with errno code, after it printed noise. Writes cause and remedy, or
 * EAL's last words if the cause is not a known one. */
void eal_explain_failure(const char *noise, int code, char error[EAL_ERROR_MAX]);
/* The same for an EAL that has started without a port. */
void eal_explain_no_port(const struct cards *cards, const char *noise, char error[EAL_ERROR_MAX]);
