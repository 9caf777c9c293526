/* app/sys/start/config_path.c - plain names go through glob() too, with their wildcards
 * escaped. */
#include "app/sys/start/config_path.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/db/config/config_text.h"

/* Writes the pattern that matches only the first len bytes of path, followed by the rest. */
static void
escape(char pattern[2 * CONFIG_FILE_PATH_MAX], const char *path, size_t len)
{
	for (size_t i = 0; path[i] != '\0'; i++) {
		if (i < len && strchr("*?[\\", path[i]) != NULL)
			*pattern++ = '\\';
		*pattern++ = path[i];
	}
	*pattern = '\0';
}

/* Lists what path, which ends with the name, matches. Returns whether there is anything. */
static bool
match(const struct config_name *name, const char *path, glob_t *found)
{
	char pattern[2 * CONFIG_FILE_PATH_MAX];
	escape(pattern, path, strlen(path) - (name->is_pattern ? strlen(name->text) : 0));
	/* Before EAL starts threads. NOLINTNEXTLINE(concurrency-mt-unsafe) */
	return glob(pattern, 0, NULL, found) == 0;
}

static enum config_path_result
report_absent(const struct config_name *name, const char *path, char *message)
{
	if (name->is_pattern) {
		snprintf(message, CONFIG_WARNING_MAX, "%s %.200s matches no file", name->directive,
			 path);
		return CONFIG_PATH_WARNING;
	}
	snprintf(message, CONFIG_WARNING_MAX, "%s %.200s: %s", name->directive, path,
		 rte_strerror(access(path, F_OK) != 0 ? errno : ENOENT));
	return CONFIG_PATH_ERROR;
}

enum config_path_result
config_path_find(const struct config_name *name, glob_t *found, char message[CONFIG_WARNING_MAX])
{
	char path[CONFIG_FILE_PATH_MAX];
	*found = (glob_t){0};
	if (name->text[0] == '\0' || !config_path_join(path, name->folder, name->text)) {
		snprintf(message, CONFIG_WARNING_MAX, "%s: the path is %s", name->directive,
			 name->text[0] == '\0' ? "empty" : "too long");
		return CONFIG_PATH_ERROR;
	}
	return match(name, path, found) ? CONFIG_PATH_CLEAR : report_absent(name, path, message);
}
