/* app/sys/process/stopping.h - makes a node that starts wait for one that is stopping.
 *
 * The kernel ends the connections of redis-server with its process, so the next one can start as
 * soon as "redis-cli SHUTDOWN" returns. A node has to end its connections while it still has the
 * port, and frees its memory after that.
 */
#pragma once
#include "app/sys/process/footprint.h"

/* Call it before any client is disconnected. It lasts until the process has ended, and its keeper
 * has called keeper_close_files(). */
void stopping_announce(struct footprint own);
/* Waits until no node in our network namespace whose footprint overlaps ours is stopping.
 * Returns false after wait_ms. */
bool stopping_await_others(const struct footprint *own, unsigned wait_ms);
