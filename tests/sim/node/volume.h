/* tests/sim/node/volume.h - a host's file system, which knows what would survive a power failure.
 *
 *     volume_mount() --> the node's write() and fsync() --> volume_crash() --> volume_lose_power()
 *
 * The files are real. The linker sends the node's calls of write(), fsync(), fdatasync() and
 * _exit() here. For a host without a volume they are passed on unchanged.
 *
 * V1  A helper thread's write or sync takes time, and consists of *steps*. The node can crash at
 *     each of them, also in the middle of a write.
 * V2  A crash of the process keeps all that was written, and syncs nothing.
 * V3  A power failure cuts each file at some byte after those that were synced. Each name that has
 *     changed since its folder was synced is the old or the new one, independently of the others.
 * V4  A file has the virtual time of its last write.
 * Bytes that are overwritten, and the shortening of a file, are never undone.
 */
#pragma once
#include <stdint.h>

struct host;

struct volume_faults {
	bool hangs;       /* no step ends */
	uint64_t sync_us; /* each sync takes so much longer */
	/* The others affect only the append-only files, so that nodes.conf can still be saved. */
	bool is_full;     /* writes fail with ENOSPC, some after a part */
	bool fails_syncs; /* with EIO */
	uint64_t slow_us; /* each step takes up to so much longer */
};

enum volume_steps {
	STEPS_ALL,
	STEPS_OF_FOLDERS, /* those of a folder, a manifest, a base or nodes.conf */
	STEPS_OF_NODES_FILE,
};

/* Call this before the host's first boot. The files that it has by then are synced. */
void volume_mount(struct host *host);
/* Kills the node if it runs, and forgets the volume. */
void volume_unmount(struct host *host);
struct volume_faults *volume_faults(const struct host *host);

/* Lets count such steps pass. The helper that reaches the next one stays there until the crash. */
void volume_set_trap(const struct host *host, enum volume_steps steps, unsigned count);
void volume_remove_trap(const struct host *host);
/* Waits until a helper is in the trap or the node has exited, for at most so long. */
void volume_await_trap(const struct host *host, uint64_t patience_us);
/* Returns whether the node has called _exit(). It stands still until volume_crash(). */
bool volume_has_exited(const struct host *host);

/* Kills the node (V2), and ends the faults and the trap. */
void volume_crash(struct host *host);
/* The same, by one of the functions of host.h that kill. It may also follow a SHUTDOWN. */
void volume_kill(struct host *host, void (*kill)(struct host *host));
/* Lets a node whose lcores have ended close its files, as after SHUTDOWN. */
void volume_close(struct host *host);
/* Makes all files and names synced. */
void volume_sync(const struct host *host);
/* V3. The node must not run. */
void volume_lose_power(const struct host *host);
