/* app/sys/process/eal_option.h - finds an option among EAL's arguments, as EAL will read them. It
 * uses the state of getopt(3), so it is for the main thread. */
#pragma once

enum eal_option {
	EAL_ALLOW = 'a',
	EAL_BLOCK = 'b',
	EAL_CORE_MASK = 'c',
	EAL_LCORES = 'l',
	EAL_MEMORY = 'm',
	EAL_FILE_PREFIX = 256,
	EAL_HUGE_DIR,
	EAL_HUGE_OTHER, /* --huge-unlink, --huge-worker-stack */
	EAL_IN_MEMORY,
	EAL_NO_HUGE,
	EAL_NO_PCI,
	EAL_NO_SHCONF,
	EAL_SOCKET_MEMORY,
	EAL_TELEMETRY, /* on or off */
	EAL_VDEV,
};

/* Returns the value of the option after skipped earlier ones of its kind, or NULL. That of a flag
 * is "". The arguments end at "--". */
const char *eal_option(int argc, char *const *argv, enum eal_option option, unsigned skipped);
