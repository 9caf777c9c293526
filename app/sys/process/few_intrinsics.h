/* app/sys/process/few_intrinsics.h - declares only the x86 intrinsics that DPDK's headers use. The
 * build includes it before each file that may use DPDK.
 *
 * DPDK includes <x86intrin.h>. Its 74,000 lines take gcc longer than most of our files do, so this
 * header defines its include guard. A missing intrinsic is a compile error: add its header here.
 */
#pragma once

#if defined(__x86_64__) && __GNUC__ >= 11 && !defined(RTE_MEMCPY_AVX512) &&                        \
	!defined(_X86INTRIN_H_INCLUDED)
#include <nmmintrin.h>
#include <x86gprintrin.h>

#define _X86INTRIN_H_INCLUDED
#define _IMMINTRIN_H_INCLUDED
#include <avxintrin.h>

#include <avx2intrin.h>

#ifdef __AVX512F__ /* rte_vect.h needs only this type from the headers of AVX-512 */
typedef long long __m512i __attribute__((vector_size(64), may_alias));
#define XXH_VECTOR XXH_AVX2 /* the hashes are the same */
#endif
#endif
