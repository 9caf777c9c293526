/* app/sys/start/config_load.c - runs before EAL starts, so it may block and use malloc(). */
#include "app/sys/start/config_load.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <rte_errno.h>

#include "app/db/config/config_lines.h"
#include "app/db/config/config_text.h"
#include "app/db/config/passwords.h"
#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/sys/process/interface.h"
#include "app/sys/process/local_route.h"
#include "app/sys/start/config_path.h"
#include "app/sys/start/config_users.h"
#include "app/sys/start/host_check.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

#define READ_STEP      (1u << 16)
#define STANDARD_INPUT "-"
#define CANNOT_OPEN    "Fatal error, can't open config file" /* the words of redis-server */
#define PLACE_MAX      128
#define DEPTH_MAX      16 /* stops a file that includes itself */

static bool read_file(struct config *config, struct config_files *files, const char *path,
		      char *error);

/* Writes "FILE:LINE: " to at, or nothing for an option of the command line. */
static void
place_text(const struct config_files *files, const struct config_place *place, char *at,
	   size_t size)
{
	at[0] = '\0';
	if (place->file > 0)
		snprintf(at, size, "%.100s:%u: ", files->names[place->file - 1], place->line);
}

/* Reports an error. True: it was printed (--check), and reading continues. */
static bool
report(struct config_files *files, const struct config_place *place, const char *directive,
       const char *reason, char *error)
{
	char where[PLACE_MAX];
	bool named = directive == NULL || strncmp(reason, directive, strlen(directive)) == 0;
	place_text(files, place, where, sizeof(where));
	snprintf(error, CONFIG_LOAD_ERROR_MAX, "%s%.60s%s%.*s", where, named ? "" : directive,
		 named ? "" : ": ", CONFIG_WARNING_MAX, reason);
	if (!files->check)
		return false;
	printf("%s\n", error);
	files->errors++;
	return true;
}

/* Keeps a warning until the log is open. */
static bool
keep_warning(struct config_files *files, const struct config_place *place, const char *text,
	     char *error)
{
	return config_lines_add(&files->warnings, *place, span_of(text)) ||
	       report(files, place, NULL, "out of memory", error);
}

static bool
include(struct config *config, struct config_files *files, const struct config_place *place,
	const char *pattern, char *error)
{
	char folder[CONFIG_FILE_PATH_MAX], text[CONFIG_WARNING_MAX];
	if (!config_path_join(folder, config->dir_before, config->dir))
		return report(files, place, "dir", "the path is too long", error);
	const struct config_name name = {"include", pattern, folder,
					 .is_pattern = strpbrk(pattern, "*?[") != NULL};
	glob_t found;
	enum config_path_result result = config_path_find(&name, &found, text);
	bool done = true;
	if (result == CONFIG_PATH_ERROR)
		done = report(files, place, files->check ? NULL : CANNOT_OPEN, text, error);
	else if (result != CONFIG_PATH_CLEAR)
		done = keep_warning(files, place, text, error);
	if (result == CONFIG_PATH_NO_FOLDER) {
		files->absent_place = *place;
		memcpy(files->absent_include, text, sizeof(text));
	}
	for (size_t i = 0; i < found.gl_pathc && done; i++)
		done = read_file(config, files, found.gl_pathv[i], error);
	globfree(&found);
	return done;
}

static bool
read_text(struct config *config, struct config_files *files, const char *bytes, size_t len,
	  char *error)
{
	struct config_text text;
	char reason[CONFIG_ERROR_MAX];
	enum config_result result;
	config_text_open(&text, bytes, len, (uint16_t)files->count);
	while ((result = config_read(config, &text, reason)) != CONFIG_OK)
		if (result == CONFIG_INCLUDE
			    ? !include(config, files, &text.place, text.include, error)
			    : !report(files, &text.place, text.directive, reason, error))
			return false;
	return true;
}

/* Reads to the end, because the file may be a pipe. Returns 0 or an errno. */
static int
read_all(FILE *file, char **bytes, size_t *len)
{
	for (size_t size = READ_STEP;; size *= 2) {
		char *larger = realloc(*bytes, size + 1);
		if (larger == NULL)
			return ENOMEM;
		*bytes = larger;
		*len += fread(*bytes + *len, 1, size + 1 - *len, file);
		if (ferror(file))
			return errno;
		if (*len > DISK_FILE_MAX)
			return EFBIG;
		if (*len <= size)
			return 0;
	}
}

/* Returns NULL on errors (errno). */
static char *
read_bytes(const char *path, size_t *len)
{
	FILE *file = strcmp(path, STANDARD_INPUT) == 0 ? fdopen(dup(STDIN_FILENO), "r")
						       : fopen(path, "r");
	char *bytes = NULL;
	if (file == NULL)
		return NULL;
	*len = 0;
	int code = read_all(file, &bytes, len);
	fclose(file);
	if (code != 0) {
		free(bytes);
		bytes = NULL;
	}
	errno = code;
	return bytes;
}

static bool
read_file(struct config *config, struct config_files *files, const char *path, char *error)
{
	size_t len;
	if (files->depth == DEPTH_MAX || files->count == CONFIG_FILES_MAX) {
		snprintf(error, CONFIG_LOAD_ERROR_MAX,
			 "%.100s: more than %d files, or a file includes itself", path,
			 files->depth == DEPTH_MAX ? DEPTH_MAX : CONFIG_FILES_MAX);
		return false;
	}
	char *bytes = read_bytes(path, &len);
	char *name = bytes != NULL ? strdup(path) : NULL;
	if (name == NULL) {
		snprintf(error, CONFIG_LOAD_ERROR_MAX, CANNOT_OPEN " '%.150s': %s",
			 password_redact(path),
			 errno == EFBIG ? DISK_FILE_TOO_LARGE : rte_strerror(errno));
		free(bytes);
		return false;
	}
	files->names[files->count++] = name;
	files->depth++;
	bool done = read_text(config, files, bytes, len, error);
	files->depth--;
	free(bytes);
	return done;
}

/* Remembers the absolute path for CONFIG REWRITE, since the process may change its folder. */
static void
keep_path(struct config *config, const char *path)
{
	char *absolute = realpath(path, NULL);
	if (absolute != NULL && strlen(absolute) < sizeof(config->file))
		memcpy(config->file, absolute, strlen(absolute) + 1);
	free(absolute);
}

static bool
read_main_file(struct config *config, struct config_files *files, const char *path, char *error)
{
	config->main_file = (uint16_t)(files->count + 1);
	bool done = read_file(config, files, path, error);
	if (done && strcmp(path, STANDARD_INPUT) != 0)
		keep_path(config, path);
	return done;
}

/* Applies one option, which has count words. */
static bool
read_option(struct config *config, struct config_files *files, int count, char **words, char *error)
{
	char reason[CONFIG_ERROR_MAX] = "--config needs a file";
	if (count == 2 && strcasecmp(words[0], "--include") == 0)
		return include(config, files, &(struct config_place){0, 0}, words[1], error);
	if (strcmp(words[0], "--config") != 0) {
		if (config_parse_args(config, count, words, reason) == CONFIG_OK)
			return true;
	} else if (count == 2) {
		return read_main_file(config, files, words[1], error);
	}
	return report(files, &(struct config_place){0, 0}, NULL, reason, error);
}

/* Reads FILE, and then the options in their order. */
static bool
read_options(struct config *config, struct config_files *files, int argc, char **argv, char *error)
{
	int i = argc > 0 && (argv[0][0] != '-' || strcmp(argv[0], STANDARD_INPUT) == 0);
	if (i == 1 && !read_main_file(config, files, argv[0], error))
		return false;
	for (int count; i < argc; i += count) {
		count = config_option_length(argc - i, argv + i);
		if (!read_option(config, files, count, argv + i, error))
			return false;
	}
	return true;
}

/* Like realpath(), but the user need not be able to search the parents of the working folder. */
static char *
absolute_name(const char *path)
{
	char start[CONFIG_TEXT_MAX], name[DISK_PATH_MAX];
	char *absolute = realpath(path, NULL);
	if (absolute != NULL || errno != EACCES || access(path, F_OK) != 0 ||
	    getcwd(start, sizeof(start)) == NULL)
		return absolute;
	folder_path(name, start, strncmp(path, "./", 2) == 0 ? path + 2 : path);
	for (size_t len = strlen(name); len > 1 && name[len - 1] == '/'; len--)
		name[len - 1] = '\0';
	return strdup(name);
}

const char *
config_find_folder(char path[CONFIG_TEXT_MAX])
{
	char *absolute = absolute_name(path);
	if (absolute == NULL)
		return rte_strerror(errno);
	bool fits = strlen(absolute) < CONFIG_TEXT_MAX;
	if (fits)
		memcpy(path, absolute, strlen(absolute) + 1);
	free(absolute);
	return fits ? NULL : "the path is too long";
}

static bool
set_folder(struct config *config, const char *path, char *error)
{
	bool fits = snprintf(config->dir, sizeof(config->dir), "%s", path) < CONFIG_TEXT_MAX;
	const char *why = fits ? config_find_folder(config->dir) : "the path is too long";
	int fd = why == NULL ? folder_find(path) : -EINVAL;
	if (fd < 0) {
		snprintf(error, CONFIG_LOAD_ERROR_MAX, "dir %.150s: %s", path,
			 why != NULL ? why : rte_strerror(-fd));
		return false;
	}
	folder_hold(fd, config->dir);
	folder_close_earlier();
	return true;
}

/* After CONFIG REWRITE, the file names the folder that a relative --dir has led to. */
static bool
repeats_folder(const struct config *config)
{
	struct stat named, before;
	return stat(config->dir, &named) == 0 && stat(config->dir_before, &before) == 0 &&
	       named.st_dev == before.st_dev && named.st_ino == before.st_ino;
}

/* Opens dir, and makes its name absolute. An error also ends --check, because all later checks
 * depend on dir. */
static bool
take_folder(struct config *config, char *error)
{
	const struct config_name name = {"dir", config->dir,
					 repeats_folder(config) ? "" : config->dir_before, false};
	char text[CONFIG_WARNING_MAX];
	glob_t found;
	enum config_path_result result = config_path_find(&name, &found, text);
	if (result == CONFIG_PATH_ERROR)
		snprintf(error, CONFIG_LOAD_ERROR_MAX, "%s", text);
	bool done = result != CONFIG_PATH_ERROR && set_folder(config, found.gl_pathv[0], error);
	globfree(&found);
	return done;
}

/* On a shared interface, ip keeps the machine's other addresses closed unless bind opens them. */
static bool
take_bind(struct config *config, struct config_files *files, char *error)
{
	char reason[CONFIG_ERROR_MAX];
	const struct config_place place = config_place_of(config, "bind");
	bool has_ip = !address_is_none(networks_main(&config->networks));
	if (config->interface[0] != '\0' && has_ip && !config_is_given(config, "bind"))
		bind_own_words(&config->networks, "-127.0.0.1 -::1", config->bind,
			       sizeof(config->bind));
	return bind_resolve(config->bind, &files->bind, reason, sizeof(reason)) ||
	       report(files, &place, NULL, reason, error);
}

static bool
take_interface(struct config *config, struct config_files *files, char *error)
{
	char reason[CONFIG_ERROR_MAX];
	if (config->interface[0] == '\0')
		return true;
	return interface_choose_addresses(config->interface, &files->bind, &config->networks,
					  reason, sizeof(reason)) ||
	       report(files, &(struct config_place){0, 0}, NULL, reason, error);
}

static unsigned
unmet_by_machine(const struct config *config)
{
	bool has_needs =
		config->interface[0] != '\0' && service_address_exists(&config->service_address);
	return has_needs ? local_route_unmet(config->interface, &config->service_address) : 0;
}

/* This follows take_interface(), which may supply the subnets. --check leaves the rights to
 * host_check_service_address(), which knows those of the service. */
static bool
check_service_address(const struct config *config, struct config_files *files, char *error)
{
	char reason[LOCAL_ROUTE_TEXT_MAX];
	const struct config_place place = config_place_of(config, "service-address");
	const char *why = config_refuse_service_address(config);
	if (why == nullptr && !bind_allows_service(config, reason, sizeof(reason)))
		why = reason;
	unsigned unmet = why != nullptr || files->check ? 0 : unmet_by_machine(config);
	if (unmet != 0) {
		local_route_explain(unmet, reason, sizeof(reason));
		why = reason;
	}
	return why == nullptr || report(files, &place, nullptr, why, error);
}

struct load {
	struct config_files *files;
	const char *aclfile;
	char *error;
	bool stopped; /* error has the first problem */
};

static void
report_user_problem(void *owner, struct config_place place, const char *text)
{
	struct load *load = owner;
	bool is_in_file = load->aclfile[0] != '\0' && strstr(text, load->aclfile) != NULL;
	const char *heading = is_in_file && !load->files->check
				      ? "Aborting Redis startup because of ACL errors"
				      : NULL;
	if (!load->stopped)
		load->stopped = !report(load->files, &place, heading, text, load->error);
}

#define NEEDS_PASSWORD(why)                                                                        \
	"a node on a DPDK port needs a password, " why ": set requirepass and masterauth, or "     \
	"'protected-mode no' to serve every machine that can reach it"

/* A DPDK port has no local clients. In protected mode, an upgraded replica would seem well until it
 * became a primary, and refused them all. */
static bool
take_protection(struct config *config, struct config_files *files, char *error)
{
	config_protect_by_default(config);
	if (!config_lacks_protected_mode(config))
		return true;
	const char *text = NEEDS_PASSWORD("because the host's firewall does not protect it");
	if (config->aclfile[0] != '\0')
		text = NEEDS_PASSWORD("and the aclfile gives the user default none");
	return report(files, &(struct config_place){0, 0}, NULL, text, error);
}

/* A template may include a folder that most hosts lack. But it may also be a volume that is not
 * mounted, and have the password. */
static bool
take_absent_include(const struct config *config, struct config_files *files, char *error)
{
	char text[2 * CONFIG_WARNING_MAX];
	if (files->absent_include[0] == '\0' || config->protected_mode ||
	    config->default_user != DEFAULT_NOPASS)
		return true;
	snprintf(text, sizeof(text),
		 "%s, and the node would be open without a password. Mount or create the folder",
		 files->absent_include);
	return report(files, &files->absent_place, NULL, text, error);
}

bool
config_load(struct config *config, struct config_files *files, int argc, char **argv,
	    char error[CONFIG_LOAD_ERROR_MAX])
{
	struct config_problem problem = {0};
	if (!read_options(config, files, argc, argv, error))
		return false;
	while (config_next_problem(config, &problem))
		if (!report(files, &problem.place, problem.directive, problem.reason, error))
			return false;
	if (!take_bind(config, files, error) || !take_interface(config, files, error) ||
	    !check_service_address(config, files, error) || !take_folder(config, error))
		return false;
	struct load load = {files, config->aclfile, error, false};
	files->requirepass_is_unused = !config_check_users(
		config, &files->commands, (struct acl_reporter){report_user_problem, &load});
	return !load.stopped && take_protection(config, files, error) &&
	       take_absent_include(config, files, error);
}

static void
warn(const struct config_files *files, const struct config_place *place, const char *text)
{
	char where[PLACE_MAX];
	place_text(files, place, where, sizeof(where));
	if (files->check)
		printf("%swarning: %s\n", where, text);
	else
		log_warning("%s%s", where, text);
}

void
config_log_warnings(const struct config *config, const struct config_files *files)
{
	char text[CONFIG_WARNING_MAX];
	struct config_place place;
	for (struct config_line line = {0}; config_lines_next(&files->warnings, &line);)
		warn(files, &line.place, (const char *)line.words.at);
	for (size_t i = 0; (i = config_warning(config, i, &place, text)) != 0;)
		warn(files, &place, text);
	place = config_place_of(config, "bind");
	if (bind_warning(&files->bind, config, text, sizeof(text)))
		warn(files, &place, text);
	if (files->requirepass_is_unused)
		warn(files, &(struct config_place){0, 0},
		     "requirepass has no effect, because aclfile or the line 'user default' "
		     "gives that user other passwords, or disables it. Set its password there");
}

void
config_files_free(struct config_files *files)
{
	while (files->count > 0)
		free(files->names[--files->count]);
	config_secret_set(&files->warnings, SPAN(""));
}

/* ---- --check ---- */

/*
 * Checks access to files that another user may own, as after a move from redis-server. The result
 * holds for the user who runs --check: the service's user may have fewer rights than root.
 */
static void
check_access(const struct config *config, struct config_files *files)
{
	char path[DISK_PATH_MAX];
	folder_path(path, config->dir, config->logfile);
	if (config->logfile[0] != '\0' && !folder_may_write(path)) {
		printf("Can't open the log file %s: %s\n", path, rte_strerror(errno));
		files->errors++;
	}
	if (folder_access(config->dir, W_OK | X_OK) != 0)
		printf("warning: cannot save files in dir %s: %s\n", config->dir,
		       rte_strerror(errno));
}

static enum host_path
path_of(const struct config *config)
{
	if (config_is_portless(config))
		return HOST_SOCKETS;
	return config_uses_kernel(config) ? HOST_INTERFACE : HOST_DPDK_PORT;
}

int
config_check_print(struct acl_catalog commands, int argc, char **argv, config_checker *check_more)
{
	struct config config;
	struct config_files files = {.check = true, .commands = commands};
	char error[CONFIG_LOAD_ERROR_MAX] = "out of memory";
	if (!config_init(&config))
		return EXIT_FAILURE;
	bool loaded = config_load(&config, &files, argc, argv, error);
	if (!loaded)
		printf("%s\n", error);
	if (loaded) {
		config_log_warnings(&config, &files);
		check_access(&config, &files);
		struct host host;
		host_probe(&host);
		host.xdp_is_optional = config.xdp_mode == XDP_MODE_AUTO;
		files.errors += host_check(&host, config.eal_args, path_of(&config), stdout);
		files.errors +=
			host_check_service_address(&host, unmet_by_machine(&config), stdout);
		loaded = check_more(&config, error, sizeof(error));
		if (!loaded)
			printf("%s\n", error);
	}
	loaded = loaded && files.errors == 0;
	printf(loaded ? "The node would start.\n" : "The node would not start.\n");
	config_files_free(&files);
	config_free(&config);
	return loaded ? EXIT_SUCCESS : EXIT_FAILURE;
}
