/* app/config/admission.h - whether clients are served at all: protected-mode and bind.
 *
 * In Redis both distinguish clients of the loopback interface from remote ones. This node has no
 * loopback interface, so every client is remote. The cluster bus is not affected, as in Redis's
 * protected mode.
 */
#pragma once
#include <stdbool.h>

#include "app/config/config.h"

enum admission {
	ADMISSION_ALL,
	ADMISSION_PROTECTED, /* protected-mode is on, and there is no password */
	ADMISSION_NOT_BOUND, /* bind has addresses, and ours is not among them */
};

#define ADMISSION_TEXT_MAX 512

/* Returns an address of ours that bind does not list, or ADDRESS_NONE. */
struct address admission_unbound(const struct config *config);
/* family is that of the connection: bind may list one of our addresses and not the other. */
enum admission admission_of(const struct config *config, enum address_family family);
/* Writes the error line for a refused connection, or an empty text if clients are served. */
void admission_refusal(const struct config *config, enum address_family family,
		       char text[ADMISSION_TEXT_MAX]);
