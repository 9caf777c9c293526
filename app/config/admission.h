/* app/config/admission.h - whether clients are served at all: protected-mode and bind.
 *
 * In Redis both tell clients of the loopback interface from remote ones. This node has an address
 * of its own and no loopback interface: every client is remote. The cluster bus has no clients,
 * and goes on, as Redis's does in protected mode.
 *
 * Where bind has no address of ours and there is a password, a connection may still prove to be a
 * replica: after AUTH it is served PING, REPLCONF and PSYNC, so that data is kept twice while
 * clients are shut out. All others end with DENIED.
 */
#pragma once
#include <stdbool.h>

#include "app/config/config.h"

enum admission {
	ADMISSION_ALL,
	ADMISSION_PROTECTED, /* protected-mode is on, and there is no password */
	ADMISSION_NOT_BOUND, /* bind has addresses, and none is ours */
};

#define ADMISSION_TEXT_MAX 512

/* Whether bind has all addresses, or ours. */
bool admission_is_bound(const struct config *config);
enum admission admission_of(const struct config *config);
/* The error that a refused client gets for its first command, before its connection closes; empty:
 * it is served. If it were sent before the command has come, the reset caused by that command could
 * overtake it. */
void admission_refusal(const struct config *config, char text[ADMISSION_TEXT_MAX]);
