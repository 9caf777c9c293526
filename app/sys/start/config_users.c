/* app/sys/start/config_users.c - the check sets the users up on libc's heap, and discards
 * them. */
#include "app/sys/start/config_users.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/db/store/allocator.h"
#include "app/sys/threads/folder.h"

void
config_aclfile_path(const struct config *config, char path[DISK_PATH_MAX])
{
	folder_path(path, config->dir, config->aclfile);
}

const char *
config_read_aclfile(struct config *config)
{
	char path[DISK_PATH_MAX];
	size_t len;
	config_aclfile_path(config, path);
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0)
		return rte_strerror(errno);
	uint8_t *text = disk_read_file(fd, &len);
	int error = text == NULL ? errno : 0;
	if (text != NULL && !config_secret_set(&config->users_text, (struct span){text, len}))
		error = ENOMEM;
	free(text);
	close(fd);
	return error != 0 ? rte_strerror(error) : NULL;
}

bool
config_check_users(struct config *config, const struct acl_catalog *commands,
		   struct acl_reporter reporter)
{
	const char *names[ACL_ROWS_MAX];
	struct allocator heap;
	struct acl_users users = {.allocator = &heap};
	allocator_init_libc(&heap);
	acl_setup_names(names, config, commands, reporter);
	const char *why = config->aclfile[0] != '\0' ? config_read_aclfile(config) : NULL;
	if (why != NULL) {
		char text[ACL_PROBLEM_MAX];
		snprintf(text, sizeof(text), "aclfile %.100s: %s", config->aclfile, why);
		reporter.report(reporter.owner, (struct config_place){0, 0}, text);
	}
	if (!acl_setup_users(&users, config, commands, reporter))
		return true;
	const struct acl_user *user = acl_users_find(&users, ACL_DEFAULT_USER);
	struct span password = config_secret_bytes(&config->requirepass);
	bool applies = password.len == 0 || acl_user_accepts(user, password);
	config->default_user = user->nopass && user->enabled ? DEFAULT_NOPASS : DEFAULT_PASSWORD;
	acl_users_free(&users);
	return applies;
}
