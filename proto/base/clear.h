/* proto/base/clear.h - clears a small struct on the request path. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/compiler.h"

#define CLEAR_STORE 16u /* bytes */

/* size is a constant from 16 to 256. For memset() or an initialiser of over 80 bytes, gcc emits
 * "rep stos", which takes longer to start than these stores take in all. */
static ALWAYS_INLINE void
clear_small(void *at, size_t size)
{
#pragma GCC unroll 16
	for (size_t done = 0; done + CLEAR_STORE < size; done += CLEAR_STORE)
		memset((uint8_t *)at + done, 0, CLEAR_STORE);
	memset((uint8_t *)at + size - CLEAR_STORE, 0, CLEAR_STORE);
}
