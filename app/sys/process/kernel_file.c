/* app/sys/process/kernel_file.c - the kernel gives such a file whole in one read(). */
#include "app/sys/process/kernel_file.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define PATH_SIZE   512
#define NUMBER_SIZE 32

__attribute__((format(printf, 3, 0))) static void
read_text(char *text, size_t size, const char *format, va_list arguments)
{
	char path[PATH_SIZE];
	vsnprintf(path, sizeof(path), format, arguments);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t len = fd < 0 ? 0 : read(fd, text, size - 1);
	text[len > 0 ? len : 0] = '\0';
	if (fd >= 0)
		close(fd);
}

void
kernel_file_text(char *text, size_t size, const char *path, ...)
{
	va_list arguments;
	va_start(arguments, path);
	read_text(text, size, path, arguments);
	va_end(arguments);
}

uint64_t
kernel_file_number(const char *path, ...)
{
	char text[NUMBER_SIZE];
	va_list arguments;
	va_start(arguments, path);
	read_text(text, sizeof(text), path, arguments);
	va_end(arguments);
	return strtoull(text, NULL, 0);
}
