/* proto/inet/bounds.h - minimum, maximum, and a difference that stops at 0. */
#pragma once
#include <stdint.h>

static inline uint32_t
least(uint32_t a, uint32_t b)
{
	return a < b ? a : b;
}

static inline uint32_t
most(uint32_t a, uint32_t b)
{
	return a > b ? a : b;
}

/* How much of a is beyond b. */
static inline uint32_t
excess(uint32_t a, uint32_t b)
{
	return a > b ? a - b : 0;
}
