/* app/sys/start/config_load.h - reads configuration files from the disk: --config FILE, include,
 * and --check.
 *
 *     [FILE] [--config FILE] --name value ...  --config_load()--> struct config, judged as a whole
 *
 * An include may be a pattern (conf.d/ *.conf). As in Redis, a pattern may match nothing, but a
 * file that is named must exist. So must a pattern's folder, if the node would be open without a
 * password. config_path.h says where relative names lead. Later directives override earlier ones.
 */
#pragma once
#include "app/db/acl/catalog.h"
#include "app/db/config/config.h"
#include "app/sys/process/bind.h"

#define CONFIG_FILES_MAX      64  /* including included files */
#define CONFIG_LOAD_ERROR_MAX 512 /* one line with file, line number, directive and cause */

struct config_files {
	char *names[CONFIG_FILES_MAX]; /* struct config_place's file n is names[n - 1] */
	unsigned count, depth;
	bool check; /* --check: prints each error and reads on */
	unsigned errors;
	struct config_secret warnings; /* config_lines.h: those that reading the files has caused */
	struct acl_catalog commands;   /* the caller sets it, for user and rename-command */
	bool requirepass_is_unused;    /* the default user has other passwords, or is disabled */
	struct bind_list bind;
	/* These describe the last pattern whose folder does not exist. Empty: there is none. */
	char absent_include[CONFIG_WARNING_MAX];
	struct config_place absent_place;
};

/* Reads all options, before EAL starts. config comes from config_init(), and files is zeroed
 * but for its commands; config_files_free() frees its names in either case. False: error is one
 * line that names the cause, and the file and line if there are any. With files->check, errors that
 * do not prevent further reading are only printed and counted. */
bool config_load(struct config *config, struct config_files *files, int argc, char **argv,
		 char error[CONFIG_LOAD_ERROR_MAX]);
/* Replaces path, the name of a folder, by its absolute path. Returns NULL, or the reason of a
 * failure. A data lcore calls it for CONFIG SET dir; it makes system calls. */
const char *config_find_folder(char path[CONFIG_TEXT_MAX]);
/* Warns of settings that may not do what the operator expects, one line each: in the log, or on
 * standard output for --check. */
void config_log_warnings(const struct config *config, const struct config_files *files);
void config_files_free(struct config_files *files);
/* Checks what only other folders know, such as certificates. False: error has one line. */
typedef bool config_checker(const struct config *config, char *error, size_t size);
/* pollis --check FILE [OPTIONS]: prints errors and warnings, and starts nothing. Returns the exit
 * status, which is 0 if the node would start. */
int config_check_print(struct acl_catalog commands, int argc, char **argv,
		       config_checker *check_more);
