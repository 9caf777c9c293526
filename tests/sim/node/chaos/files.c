/* tests/sim/node/chaos/files.c - changes the files directly, and keeps copies in memory. */
#include "tests/sim/node/chaos/files.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/persist.h"
#include "proto/base/assert.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/volume.h"

#define FILES_MAX 32
#define DATA      "dump.rdb,appendonlydir/appendonly.*"

static struct copy {
	glob_t paths;
	uint8_t *bytes[FILES_MAX];
	size_t lens[FILES_MAX];
} copies[WORLD_HOSTS_MAX];

static glob_t
find(unsigned node, const char *names)
{
	char pattern[256];
	glob_t found = {0};
	snprintf(pattern, sizeof(pattern), "%s/%s", run.hosts[node].dir, names);
	glob(pattern, GLOB_BRACE, NULL, &found);
	return found;
}

static void
flip_bit_of(const char *path)
{
	int fd = open(path, O_RDWR);
	size_t len;
	uint8_t *bytes = disk_read_file(fd, &len);
	if (len > 0) {
		/* The last write has no later checksum than its own. */
		size_t at = len - 1 - scheduler_random(len > 150 && one_in(4) ? 150 : len);
		/* Most bytes of a real file belong to values, but few of these do. */
		const uint8_t *value =
			one_in(4) ? memmem(bytes + at, len - at, "\r\n$2\r\n", 6) : NULL;
		at = value != NULL && value + 6 < bytes + len ? (size_t)(value - bytes) + 6 : at;
		bytes[at] ^= (uint8_t)BIT(scheduler_random(8));
		env_say("---- byte %zu of %zu in %s becomes %#x", at, len, strrchr(path, '/') + 1,
			bytes[at]);
		ASSERT(pwrite(fd, bytes + at, 1, (off_t)at) == 1);
	}
	free(bytes);
	close(fd);
}

void
files_flip_bit(unsigned node)
{
	glob_t found = find(node, !HAS(plan.appending, node) ? "dump.rdb"
				  : one_in(3) ? "appendonlydir/*.{rdb,manifest,closed}"
					      : "appendonlydir/*.incr.aof");
	if (found.gl_pathc > 0)
		flip_bit_of(found.gl_pathv[scheduler_random(found.gl_pathc)]);
	globfree(&found);
}

void
files_hide_slot_list(unsigned node)
{
	static const uint64_t no_checksum = 0;
	glob_t found = find(node, "dump.rdb");
	ASSERT(found.gl_pathc == 1);
	int fd = open(found.gl_pathv[0], O_RDWR);
	size_t len;
	uint8_t *bytes = disk_read_file(fd, &len);
	const uint8_t *name = memmem(bytes, len, SHARD_SLOTS_AUX, strlen(SHARD_SLOTS_AUX));
	ASSERT(name != NULL && pwrite(fd, "-", 1, name - bytes) == 1);
	ASSERT(pwrite(fd, &no_checksum, 8, (off_t)len - 8) == 8);
	free(bytes);
	close(fd);
	globfree(&found);
}

void
files_copy(unsigned node, bool with_nodes_file)
{
	struct copy *c = &copies[node];
	for (size_t i = 0; i < c->paths.gl_pathc; i++)
		free(c->bytes[i]);
	globfree(&c->paths);
	c->paths = find(node, with_nodes_file ? "{" DATA ",nodes.conf}" : "{" DATA "}");
	ASSERT(c->paths.gl_pathc <= FILES_MAX);
	for (size_t i = 0; i < c->paths.gl_pathc; i++) {
		int fd = open(c->paths.gl_pathv[i], O_RDONLY);
		c->bytes[i] = disk_read_file(fd, &c->lens[i]);
		close(fd);
	}
}

static void
unlink_all(unsigned node, const char *names)
{
	glob_t found = find(node, names);
	for (size_t i = 0; i < found.gl_pathc; i++)
		unlink(found.gl_pathv[i]);
	globfree(&found);
}

void
files_remove(unsigned node)
{
	unlink_all(node, "{*,*/*}");
	volume_sync(&run.hosts[node]);
}

void
files_restore(unsigned node)
{
	const struct copy *c = &copies[node];
	unlink_all(node, "{" DATA ",*.claim}");
	for (size_t i = 0; i < c->paths.gl_pathc; i++) {
		int fd = open(c->paths.gl_pathv[i], O_WRONLY | O_CREAT | O_TRUNC, 0600);
		ASSERT(pwrite(fd, c->bytes[i], c->lens[i], 0) == (ssize_t)c->lens[i]);
		close(fd);
	}
	volume_sync(&run.hosts[node]);
}

bool
files_are_refused(unsigned node)
{
	return run.hosts[node].alive && run.hosts[node].node.persist->load.is_damaged;
}
