/* app/sys/process/machine.h - what INFO shows of the machine and the program. It is read once at
 * start. */
#pragma once
#include <stdint.h>

#define MACHINE_OS_MAX   256
#define MACHINE_PATH_MAX 512
#define MACHINE_ID_LEN   16

struct machine {
	char os[MACHINE_OS_MAX]; /* "Linux 6.1.0-13-amd64 x86_64" */
	char executable[MACHINE_PATH_MAX];
	uint64_t physical_memory; /* bytes */
	/* Hexadecimal digits that all containers of a machine share until it reboots. They do not
	 * reveal the kernel's boot id, and are empty if that is hidden. */
	char id[MACHINE_ID_LEN + 1];
};

/* For start-up: makes system calls. */
void machine_probe(struct machine *machine);
/* Returns the size of EAL's heaps, used or free. Any lcore may
 * call it: it takes a lock, but makes no system call. */
uint64_t machine_memory(void);
/* Returns the bytes outside hugepages that are available to the process or its container. It makes
 * system calls. */
uint64_t machine_ordinary_memory(void);
/* Returns a digest of the kernel's boot id, or 0 if that is hidden. It makes system calls. */
uint64_t machine_boot_digest(void);
