/* app/sys/process/config_path.c - plain names go through glob() too, with their wildcards
 * escaped. */
#include "app/sys/process/config_path.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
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

static bool
are_same_files(const glob_t *a, const glob_t *b)
{
	struct stat one, other;
	if (a->gl_pathc != b->gl_pathc)
		return false;
	for (size_t i = 0; i < a->gl_pathc; i++)
		if (stat(a->gl_pathv[i], &one) != 0 || stat(b->gl_pathv[i], &other) != 0 ||
		    one.st_dev != other.st_dev || one.st_ino != other.st_ino)
			return false;
	return true;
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

/* Decides for a name that the start folder has, as *at_start. *found has what dir has. */
static enum config_path_result
choose(const struct config_name *name, glob_t *found, glob_t *at_start, char *message)
{
	if (are_same_files(found, at_start))
		return CONFIG_PATH_CLEAR;
	bool both = found->gl_pathc > 0;
	snprintf(message, CONFIG_WARNING_MAX,
		 both ? "%s %.70s is ambiguous: it exists in dir %.70s, where Redis looks, and in "
			"the start folder. Give an absolute path"
		      : "%s %.70s is not in dir %.70s, where Redis looks, so it is taken from the "
			"start folder. Give an absolute path",
		 name->directive, name->text, name->folder);
	globfree(found);
	*found = (glob_t){0};
	if (both)
		return CONFIG_PATH_ERROR;
	*found = *at_start;
	*at_start = (glob_t){0};
	return CONFIG_PATH_WARNING;
}

enum config_path_result
config_path_find(const struct config_name *name, glob_t *found, char message[CONFIG_WARNING_MAX])
{
	char path[CONFIG_FILE_PATH_MAX];
	glob_t at_start = {0};
	enum config_path_result result = CONFIG_PATH_CLEAR;
	*found = (glob_t){0};
	if (name->text[0] == '\0' || !config_path_join(path, name->folder, name->text)) {
		snprintf(message, CONFIG_WARNING_MAX, "%s: the path is %s", name->directive,
			 name->text[0] == '\0' ? "empty" : "too long");
		return CONFIG_PATH_ERROR;
	}
	bool in_dir = match(name, path, found);
	if (strcmp(path, name->text) != 0 && match(name, name->text, &at_start))
		result = choose(name, found, &at_start, message);
	else if (!in_dir)
		result = report_absent(name, path, message);
	globfree(&at_start);
	return result;
}
