/* app/sys/process/inspect.h - lets other DPDK processes attach to this one as secondary processes,
 * as dpdk-dumpcap does (scripts/capture).
 *
 *     INSPECT_OPEN     packets can be captured
 *     INSPECT_PRIVATE  --in-memory, --no-shconf or --no-huge: EAL shares no files or no memory,
 *                      nobody can attach
 *     INSPECT_FAILED   rte_pdump_init() has failed; rte_errno says why
 */
#pragma once

enum inspect { INSPECT_OPEN, INSPECT_PRIVATE, INSPECT_FAILED };

/* Call this once on the main lcore, after EAL has started. */
enum inspect inspect_open(void);
void inspect_close(void);
