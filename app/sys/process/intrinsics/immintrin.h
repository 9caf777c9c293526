/* app/sys/process/intrinsics/immintrin.h - declares only the x86 intrinsics that DPDK's headers
 * use. Files that may use DPDK find it before the compiler's header.
 *
 * All intrinsics are 74,000 lines, which take gcc longer than most of our files do. A missing
 * intrinsic is a compile error: add its header here.
 */
#pragma once

#if defined(__x86_64__) && !defined(__clang__) && !defined(RTE_MEMCPY_AVX512)
#include <nmmintrin.h>
#include <x86gprintrin.h>

#define _IMMINTRIN_H_INCLUDED /* the next two headers require it */
#include <avxintrin.h>

#include <avx2intrin.h>

#ifdef __AVX512F__ /* rte_vect.h needs only this type from the headers of AVX-512 */
typedef long long __m512i __attribute__((vector_size(64), may_alias));
#define XXH_VECTOR XXH_AVX2 /* the hashes are the same */
#endif
#elif defined(__x86_64__)
#include_next <immintrin.h>
#endif
