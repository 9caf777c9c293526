/* app/net/kernel/socket_file.c - the socket gets its group and mode before it listens, so that
 * nobody connects under the default ones. */
#include "app/net/kernel/socket_file.h"

#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* The functions of this file return NULL, or the reason of their failure. */
static const char *
set_address(struct sockaddr_un *address, const struct socket_file_options *options)
{
	bool as_it_is = options->path[0] == '/' || options->dir[0] == '\0';
	int len = snprintf(address->sun_path, sizeof(address->sun_path), "%s%s%s",
			   as_it_is ? "" : options->dir, as_it_is ? "" : "/", options->path);
	address->sun_family = AF_UNIX;
	return (size_t)len < sizeof(address->sun_path) ? NULL : "the path is longer than 107 bytes";
}

static const char *
bind_name(struct socket_file *file)
{
	const char *path = file->address.sun_path;
	struct stat left;
	if (lstat(path, &left) == 0) {
		if (!S_ISSOCK(left.st_mode))
			return "a file that is not a socket has this name";
		if (unlink(path) != 0)
			return strerrordesc_np(errno);
	}
	file->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (file->fd < 0)
		return strerrordesc_np(errno);
	if (bind(file->fd, (const struct sockaddr *)&file->address, sizeof(file->address)) == 0)
		return NULL;
	const char *why = strerrordesc_np(errno);
	close(file->fd);
	return why;
}

static const char *
let_clients_in(const struct socket_file *file, const struct socket_file_options *options)
{
	const char *path = file->address.sun_path;
	if (options->group[0] != '\0') {
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): only the main thread looks up groups */
		const struct group *group = getgrnam(options->group);
		if (group == NULL)
			return "unixsocketgroup names no group";
		if (chown(path, (uid_t)-1, group->gr_gid) != 0)
			return "the node's user is not a member of unixsocketgroup";
	}
	if (options->mode != 0 && chmod(path, options->mode) != 0)
		return strerrordesc_np(errno);
	return listen(file->fd, SOMAXCONN) == 0 ? NULL : strerrordesc_np(errno);
}

bool
socket_file_open(struct socket_file *file, const struct socket_file_options *options, char *error,
		 size_t size)
{
	const char *why = set_address(&file->address, options);
	if (why == NULL)
		why = bind_name(file);
	if (why == NULL) {
		why = let_clients_in(file, options);
		if (why == NULL)
			return true;
		socket_file_remove(file);
		close(file->fd);
	}
	snprintf(error, size, "Failed opening Unix socket %s: %s", options->path, why);
	return false;
}

void
socket_file_remove(const struct socket_file *file)
{
	unlink(file->address.sun_path);
}
