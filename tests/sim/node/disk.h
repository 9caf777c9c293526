/* tests/sim/node/disk.h - faults of the simulated disks. */
#pragma once

/* True: no disk has room for RDB files, but nodes.conf still fits. */
void disk_fill(bool is_full);
/* True: disk_destroy() waits for the jobs under way, as the real one does. */
void disk_drain(bool on);
/* Returns whether the running task is a helper thread. */
bool disk_is_helper(void);
