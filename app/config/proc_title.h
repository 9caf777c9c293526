/* app/config/proc_title.h - what ps shows of the process: proc-title-template with its variables
 * filled in. */
#pragma once
#include <stdbool.h>
#include <stddef.h>

struct config;

/* {title} is program; {listen-addr}, {server-mode}, {config-file}, {port}, {tls-port} and
 * {unixsocket} are as in Redis. False: a variable that nobody knows, a brace that is not closed, no
 * room, or nothing is left. */
bool proc_title(const struct config *config, const char *program, char *out, size_t size);
/* Returns whether the template is valid. */
bool proc_title_holds(const char *template);
