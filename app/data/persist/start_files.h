/* app/data/persist/start_files.h - checks that the node can reach the files that it is to load. A
 * start and --check both call it, so they agree.
 *
 * - Rule "Absent, not hidden". A node starts without a file only if that is known not to exist.
 *   Missing rights, or a link into a volume that is not mounted, end the start.
 * - Without appendonly, the start also ends at the mark of aof_mark.h.
 *
 * The contents are judged later, by the load.
 */
#pragma once
#include <stddef.h>

struct config;

/* Returns false, with the cause and the remedy in error, if the node must not start. It blocks. */
bool start_files_check(const struct config *config, char *error, size_t size);
