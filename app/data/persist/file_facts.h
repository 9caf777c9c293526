/* app/data/persist/file_facts.h - what the file system tells about a file. */
#pragma once
#include <stdint.h>
#include <sys/stat.h>

/* Returns the Unix time of a file's last write. */
static inline uint64_t
file_written_ms(const struct stat *file)
{
	return (uint64_t)file->st_mtim.tv_sec * 1000 + (uint64_t)file->st_mtim.tv_nsec / 1000000;
}

/* Returns the free bytes in the folder of a path, or UINT64_MAX if that is not known. It blocks. */
uint64_t file_system_room(const char *path);
