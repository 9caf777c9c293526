/* app/net/kernel/socket_file.h - a listening Unix socket and its name in the file system. */
#pragma once
#include <stddef.h>
#include <sys/types.h>
#include <sys/un.h>

struct socket_file_options {
	const char *path, *dir; /* a relative path starts at dir */
	const char *group;      /* empty: that of the process */
	mode_t mode;            /* 0: the umask decides */
};

struct socket_file {
	struct sockaddr_un address;
	int folder; /* in which a relative address begins */
	int fd;     /* it does not block */
};

/* Replaces a socket that is left at the path, but no other kind of file. Returns false with one
 * line in error. */
bool socket_file_open(struct socket_file *file, const struct socket_file_options *options,
		      char *error, size_t size);
/* Removes the name. The socket stays open. */
void socket_file_remove(const struct socket_file *file);
