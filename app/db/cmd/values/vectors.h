/* app/db/cmd/values/vectors.h - how the loops over bitmaps and HyperLogLog registers use the vector
 * unit.
 *
 * Each has a portable form, which works on blocks of a fixed size, so that the compiler vectorises
 * it for the instruction set of the build: SSE on x86-64, and NEON on arm64. On x86-64 a form for
 * AVX2 takes the bulk of the bytes if the processor has it, and the portable form takes the rest.
 */
#pragma once

#ifdef __x86_64__
#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))

static inline bool
has_avx2(void)
{
	return __builtin_cpu_supports("avx2");
}

static inline AVX2 __m256i
avx2_load(const void *at)
{
	return _mm256_loadu_si256(at);
}

static inline AVX2 void
avx2_store(void *at, __m256i value)
{
	_mm256_storeu_si256(at, value);
}
#endif
