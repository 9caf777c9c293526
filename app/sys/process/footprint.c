/* app/sys/process/footprint.c - a record is a read lock on one byte for each mark, in the file of a
 * namespace. That needs no folder and no rights, and the keeper shares the descriptor.
 */
#include "app/sys/process/footprint.h"

#include <fcntl.h>
#include <string.h>

#include "app/db/config/ports.h"
#include "app/sys/memory/mapping.h"
#include "proto/base/crc64.h"

#define DEVICE_MARK 0 /* no port has this number */
#define OWNER_BYTES ((off_t)UINT32_MAX + 1)

static void
add_port(struct footprint *footprint, uint16_t port)
{
	if (port != 0)
		footprint->marks[footprint->count++] = port;
}

static void
add_file(struct footprint *footprint, const char *dir, const char *name)
{
	uint64_t hash = 0;
	if (name[0] == '\0')
		return;
	if (name[0] != '/')
		hash = crc64(crc64(0, dir, strlen(dir)), "/", 1);
	footprint->marks[footprint->count++] = (uint32_t)crc64(hash, name, strlen(name));
}

struct footprint
footprint_of(const struct config *config)
{
	struct footprint footprint = {0};
	if (!config_is_portless(config) || !mapping_is_chosen())
		footprint.marks[footprint.count++] = DEVICE_MARK;
	if (config_uses_kernel(config)) {
		add_port(&footprint, config->port);
		add_port(&footprint, config->tls_port);
		add_port(&footprint, config->lcore_port);
		add_port(&footprint, config_bus_port(config));
		add_port(&footprint, config_sentinel_port(config));
	}
	add_file(&footprint, config->dir, config->unixsocket);
	add_file(&footprint, config->dir, config->pidfile);
	if (config->cluster_enabled)
		add_file(&footprint, config->dir, config->cluster_config_file);
	return footprint;
}

int
footprint_open_records(void)
{
	return open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);
}

void
footprint_record(const struct footprint *footprint, int fd, pid_t owner)
{
	for (unsigned i = 0; i < footprint->count; i++) {
		off_t at = owner * OWNER_BYTES + footprint->marks[i];
		struct flock lock = {.l_type = F_RDLCK, .l_start = at, .l_len = 1};
		fcntl(fd, F_OFD_SETLK, &lock);
	}
}

static bool
is_locked(int fd, off_t at, off_t len)
{
	struct flock lock = {.l_type = F_WRLCK, .l_start = at, .l_len = len};
	return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool
footprint_is_recorded(int fd, pid_t owner)
{
	return is_locked(fd, owner * OWNER_BYTES, OWNER_BYTES);
}

bool
footprint_overlaps(const struct footprint *footprint, int fd, pid_t owner)
{
	for (unsigned i = 0; i < footprint->count; i++)
		if (is_locked(fd, owner * OWNER_BYTES + footprint->marks[i], 1))
			return true;
	return false;
}
