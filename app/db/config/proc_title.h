/* app/db/config/proc_title.h - what ps shows of the process: proc-title-template with its variables
 * filled in. */
#pragma once
#include <stddef.h>

struct config;

/* Writes the title to out. {title} is program; {listen-addr}, {server-mode}, {config-file}, {port},
 * {tls-port} and {unixsocket} are as in Redis. Returns false for an unknown variable, an unclosed
 * brace, or a result that is empty or does not fit. */
bool proc_title(const struct config *config, const char *program, char *out, size_t size);
/* Returns whether the template is valid. */
bool proc_title_is_valid(const char *template);
