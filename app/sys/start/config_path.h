/* app/sys/start/config_path.h - finds the files that include and dir name, at start.
 *
 * Redis changes its working folder at each dir line, so a relative name is in the dir that has been
 * read so far. A name that is not there is an error, and so is a folder in which a pattern cannot
 * look. A pattern that matches nothing gets a warning.
 */
#pragma once
#include <glob.h>

#include "app/db/config/config_values.h"

struct config_name {
	const char *directive, *text;
	const char *folder; /* where the dir lines before it lead */
	bool is_pattern;
};

enum config_path_result {
	CONFIG_PATH_CLEAR,
	CONFIG_PATH_WARNING,
	CONFIG_PATH_NO_FOLDER, /* a warning too: the pattern's folder does not exist */
	CONFIG_PATH_ERROR,
};

/* Puts the paths in *found, which needs globfree() in any case and is empty after an error. message
 * gets the text of a warning or an error. Call it only before threads are started. */
enum config_path_result config_path_find(const struct config_name *name, glob_t *found,
					 char message[CONFIG_WARNING_MAX]);
