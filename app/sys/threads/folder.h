/* app/sys/threads/folder.h - keeps dir open, so that the node's files stay in that folder, whatever
 * becomes of its name and its parents.
 *
 * Redis makes dir its working folder. The node cannot: drivers use the relative paths of EAL's
 * arguments until the end, and helper threads write files during CONFIG SET dir.
 *
 * A path begins with the name under which its folder is held, so it also serves for messages. The
 * functions here replace that beginning by the descriptor, and leave other paths to the kernel.
 * Any thread may call them, but no signal handler and no keeper, because they take a lock.
 */
#pragma once
#include <dirent.h>
#include <sys/stat.h>

#include "app/sys/threads/disk.h"

#define FOLDERS_MAX   32                  /* dir, and earlier ones that are still in use */
#define FOLDER_RIGHTS (S_IRWXU | S_IRWXG) /* other users have none, whatever the umask */

/* ---- changing dir ---- */

/* Returns a descriptor for folder_hold(), or negative errno. One thread at a time may be between
 * these two calls. */
int folder_find(const char *path);
bool folder_is_current(int fd);
/* Makes a folder the node's dir, and takes its descriptor. name is absolute. */
void folder_hold(int fd, const char *name);
/* Returns whether an earlier folder that is still open has the name of dir. Equal paths may then
 * have led to different files. */
bool folder_has_namesake(void);
/* Closes earlier folders that are not pinned, so that they can be unmounted. Call it while no
 * snapshot is being written. Without such folders, it takes no lock and makes no system call. */
void folder_close_earlier(void);

/* ---- safe in a signal handler ---- */

/* Changes into dir, where the kernel then dumps the core. */
void folder_enter_for_core(void);
/* Closes all descriptors but the standard streams and that of the first dir, which has the log. */
void folder_close_all_but_first(void);

/* ---- paths ---- */

/* Joins dir and a relative name. An absolute name never follows the folder. A longer path is cut
 * off. */
void folder_path(char path[DISK_PATH_MAX], const char *dir, const char *name);
/* Keeps the folder of a path open for good. Returns its descriptor or AT_FDCWD, and advances *path
 * to what openat() needs with that. */
int folder_pin(const char **path);
/* For libraries that take only paths: pins dir, and returns a name in /proc that leads to it.
 * Without /proc it returns dir. */
const char *folder_alias(const char *dir);

/* Returns nullptr if access() allows the mode, or if the file is known not to exist. Otherwise it
 * returns what is in the way, such as missing rights or a link that leads nowhere. */
const char *folder_obstacle(const char *path, int mode);
/* Returns whether a file can be written, or made. errno says why not. */
bool folder_may_write(const char *path);

/* These return what the C library's functions do. The node's files hold keys and passwords, so
 * whatever they create, open for writing or give a name keeps only FOLDER_RIGHTS. */
int folder_open(const char *path, int flags, mode_t mode);
DIR *folder_opendir(const char *path);
int folder_stat(const char *path, struct stat *status);
int folder_access(const char *path, int mode);
int folder_mkdir(const char *path, mode_t mode);
int folder_unlink(const char *path);
int folder_link(const char *from, const char *to);
int folder_rename(const char *from, const char *to);
int folder_exchange(const char *one, const char *other); /* RENAME_EXCHANGE */
