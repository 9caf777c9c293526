/* app/sys/start/config_users.h - reads the aclfile, and checks users and renamed commands at
 * start. */
#pragma once
#include "app/db/acl/setup.h"
#include "app/sys/threads/disk.h"

/* Writes the path of the aclfile. A relative one is in dir. */
void config_aclfile_path(const struct config *config, char path[DISK_PATH_MAX]);
/* Reads the aclfile into config->users_text. Returns NULL, or the reason of a failure. A data lcore
 * calls it for ACL LOAD; it makes system calls. */
const char *config_read_aclfile(struct config *config);
/* Reads the aclfile if there is one, reports every problem that server_create() would meet, and
 * sets config->default_user. Returns false if requirepass is set but has no effect. */
bool config_check_users(struct config *config, const struct acl_catalog *commands,
			struct acl_reporter reporter);
