/* app/sys/process/footprint.h - what a node cannot share with another one: its ports, its Unix
 * socket, its pid file and its nodes.conf. A start leaves all nodes with other footprints alone.
 *
 * All devices and fixed memory count as one thing, because only EAL can tell them apart.
 */
#pragma once
#include <stdint.h>
#include <sys/types.h>

#define FOOTPRINT_MARKS_MAX 9

struct config;

struct footprint {
	unsigned count;
	uint32_t marks[FOOTPRINT_MARKS_MAX]; /* a hash of each thing */
};

/* Call it when the kind of memory has been chosen (app/sys/memory/mapping.h). */
struct footprint footprint_of(const struct config *config);

/* Returns a descriptor of the file in which running nodes record their footprints, or -1. */
int footprint_open_records(void);
/* Adds to the record of this owner in a file. It lasts until the descriptor is closed. */
void footprint_record(const struct footprint *footprint, int fd, pid_t owner);
/* These two see only what was recorded through other descriptors. */
bool footprint_is_recorded(int fd, pid_t owner);
bool footprint_overlaps(const struct footprint *footprint, int fd, pid_t owner);
