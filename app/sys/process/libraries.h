/* app/sys/process/libraries.h - the shared libraries of the process. */
#pragma once

/* Lets go of the code and constants that the process has read so far. EAL loads every installed
 * driver, which leaves about 15 MB resident that a node without a DPDK port never reads again.
 * The start of OpenSSL leaves 2.5 MB. What the node does need comes back from the page cache. */
void libraries_release_pages(void);
