/* app/sys/start/config_path.c - plain names go through glob() too, with their wildcards
 * escaped. */
#include "app/sys/start/config_path.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/db/config/config_text.h"
#include "app/sys/threads/folder.h"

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

/* Lists what the pattern matches. Returns whether there is anything. */
static bool
match(const char *pattern, glob_t *found)
{
	/* Before EAL starts threads. NOLINTNEXTLINE(concurrency-mt-unsafe) */
	return glob(pattern, 0, NULL, found) == 0;
}

/* Checks the folders that the first len bytes of a pattern name. */
static enum config_path_result
check_level(const struct config_name *name, const char *pattern, size_t len, char *message)
{
	char folders[2 * CONFIG_FILE_PATH_MAX];
	const char *next = pattern + len + (len > 0), *why = nullptr;
	int mode = strcspn(next, "*?[") < strcspn(next, "/") ? R_OK | X_OK : X_OK;
	struct stat status;
	glob_t found = {0};
	snprintf(folders, sizeof(folders), "%.*s", len > 0 ? (int)len : 1, len > 0 ? pattern : ".");
	bool exists = match(folders, &found);
	for (size_t i = 0; i < found.gl_pathc && why == nullptr; i++) {
		const char *path = found.gl_pathv[i];
		if (stat(path, &status) < 0 || S_ISDIR(status.st_mode))
			why = folder_obstacle(path, mode);
		else if (strpbrk(folders, "*?[") == nullptr)
			why = rte_strerror(ENOTDIR);
		if (why != nullptr)
			snprintf(message, CONFIG_WARNING_MAX, "%s: cannot look in %.150s: %s",
				 name->directive, path, why);
	}
	globfree(&found);
	if (why != nullptr)
		return CONFIG_PATH_ERROR;
	return exists ? CONFIG_PATH_CLEAR : CONFIG_PATH_NO_FOLDER;
}

/* glob() takes a folder that it may not search for an empty one, even with GLOB_ERR. A level with
 * wildcards may match nothing, like the last one. */
static enum config_path_result
check_folders(const struct config_name *name, const char *pattern, char *message)
{
	enum config_path_result result =
		pattern[0] != '/' ? check_level(name, pattern, 0, message) : CONFIG_PATH_CLEAR;
	size_t len = 0;
	while (result == CONFIG_PATH_CLEAR && strchr(pattern + len + 1, '/') != nullptr) {
		len = (size_t)(strchr(pattern + len + 1, '/') - pattern);
		result = check_level(name, pattern, len, message);
	}
	bool has_wildcard = len > strlen(pattern) - strlen(strpbrk(name->text, "*?["));
	return result == CONFIG_PATH_NO_FOLDER && has_wildcard ? CONFIG_PATH_CLEAR : result;
}

static enum config_path_result
find_pattern(const struct config_name *name, const char *path, glob_t *found, char *message)
{
	char pattern[2 * CONFIG_FILE_PATH_MAX];
	escape(pattern, path, strlen(path) - strlen(name->text));
	enum config_path_result result = check_folders(name, pattern, message);
	if (result == CONFIG_PATH_ERROR || match(pattern, found))
		return result;
	bool has_folder = result == CONFIG_PATH_CLEAR;
	snprintf(message, CONFIG_WARNING_MAX, "%s %.150s matches no file%s", name->directive, path,
		 has_folder ? "" : ": its folder does not exist");
	return has_folder ? CONFIG_PATH_WARNING : CONFIG_PATH_NO_FOLDER;
}

enum config_path_result
config_path_find(const struct config_name *name, glob_t *found, char message[CONFIG_WARNING_MAX])
{
	char path[CONFIG_FILE_PATH_MAX], pattern[2 * CONFIG_FILE_PATH_MAX];
	*found = (glob_t){0};
	if (name->text[0] == '\0' || !config_path_join(path, name->folder, name->text)) {
		snprintf(message, CONFIG_WARNING_MAX, "%s: the path is %s", name->directive,
			 name->text[0] == '\0' ? "empty" : "too long");
		return CONFIG_PATH_ERROR;
	}
	if (name->is_pattern)
		return find_pattern(name, path, found, message);
	escape(pattern, path, strlen(path));
	if (match(pattern, found))
		return CONFIG_PATH_CLEAR;
	snprintf(message, CONFIG_WARNING_MAX, "%s %.200s: %s", name->directive, path,
		 rte_strerror(access(path, F_OK) != 0 ? errno : ENOENT));
	return CONFIG_PATH_ERROR;
}
