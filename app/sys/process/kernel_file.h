/* app/sys/process/kernel_file.h - reads a small file of /proc or /sys, whose path is given as for
 * printf(). These functions take no lock and allocate nothing, so the keeper can call them. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* The text is cut to fit, and ends with a zero. It is empty if the file cannot be read. */
__attribute__((format(printf, 3, 4))) void kernel_file_text(char *text, size_t size,
							    const char *path, ...);
/* Returns the decimal number, or the hexadecimal one after "0x", that begins the file; or 0. */
__attribute__((format(printf, 1, 2))) uint64_t kernel_file_number(const char *path, ...);
