/* app/sys/process/service.c - libsystemd sends the notifications, and libbsd sets the title. */
#include "app/sys/process/service.h"

#include <bsd/unistd.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "app/sys/threads/folder.h"

enum supervision
service_supervise(struct service *service, enum supervised mode)
{
	const char *name = secure_getenv("NOTIFY_SOCKET");
	bool asked = mode == SUPERVISED_SYSTEMD;
	*service = (struct service){.records = -1};
	if (!asked && (mode != SUPERVISED_AUTO || name == NULL))
		return SUPERVISION_NONE;
	if (name == NULL)
		return SUPERVISION_NO_SOCKET;
	service->is_supervised = sd_notify(0, "STATUS=Pollis is loading...\n") > 0;
	return service->is_supervised ? SUPERVISION_SYSTEMD : SUPERVISION_NO_ANSWER;
}

void
service_notify(const struct service *service, const char *state)
{
	if (service != NULL && service->is_supervised)
		(void)sd_notify(0, state);
}

int
service_detach(struct service *service)
{
	int ends[2];
	char byte;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	pid_t child = fork();
	if (child > 0) {
		close(ends[1]);
		_exit(read(ends[0], &byte, 1) == 1 ? EXIT_SUCCESS : EXIT_FAILURE);
	}
	int rc = child < 0 ? -errno : 0;
	close(ends[0]);
	if (rc < 0) {
		close(ends[1]);
		return rc;
	}
	setsid();
	service->background = true;
	service->starter = ends[1];
	return 0;
}

void
service_started(struct service *service)
{
	if (!service->background)
		return;
	int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO && nothing >= 0; fd++)
		dup2(nothing, fd);
	if (nothing > STDERR_FILENO)
		close(nothing);
	if (write(service->starter, "", 1) < 0)
		errno = 0; /* the waiting process was killed */
	close(service->starter);
}

int
service_write_pid(struct service *service, const char *path)
{
	service->pid_folder = folder_pin(&path);
	if (strlen(path) >= sizeof(service->pid_file))
		return -ENAMETOOLONG;
	int fd = openat(service->pid_folder, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
	if (fd < 0)
		return -errno;
	int rc = dprintf(fd, "%d\n", (int)getpid()) < 0 ? -errno : 0;
	close(fd);
	memcpy(service->pid_file, path, strlen(path) + 1);
	return rc;
}

void
service_close(struct service *service)
{
	if (service->pid_file[0] != '\0')
		unlinkat(service->pid_folder, service->pid_file, 0);
	service->pid_file[0] = '\0';
	service->is_supervised = false;
}

void
service_title_prepare(int argc, char **argv)
{
	char *name = strdup(program_invocation_name); /* titles overwrite the original */
	if (name != NULL)
		program_invocation_name = name;
	setproctitle_init(argc, argv, environ);
}

void
service_title_set(const char *title)
{
	setproctitle("-%s", title); /* '-': without the program's name in front */
}
