/* app/sys/threads/libc_clone.h - the C library's own clone(). */
#pragma once

/* The sanitizers replace clone() with a version that refuses CLONE_VM without CLONE_THREAD. */
int libc_clone(int (*run)(void *), void *stack, int flags, void *argument, ...) __asm__("__clone");
