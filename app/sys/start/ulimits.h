/* app/sys/start/ulimits.h - what a node needs of the process's resource limits. Below that, EAL
 * and the libraries would crash, or fail with messages that name no limit.
 *
 * A program that uses this module also checks ulimit -s before main(), and exits if it is too low.
 * The stacks of its other threads do not shrink with that limit.
 */
#pragma once
#include <stddef.h>

/* Returns false with a message if no node can start under the limits. Call it before EAL starts. */
bool ulimits_check(char *error, size_t size);
/* Warns of each limit that is likely to stop the rest of the start. */
void ulimits_log_warnings(void);
/* Returns false with a message if the node, which has been created, could not accept a client, or
 * store and save keys. */
bool ulimits_leave_room(char *error, size_t size);
