/* app/bench/workload.h - generates keys, values and requests, and checks values.
 *
 *     key i      sixteen hexadecimal digits, a permutation of i, then dots: spread over all slots,
 *                and different for each i
 *     value i    eight bytes made from i, then a fixed pattern; the length depends on i
 *
 * So the reply to a GET can be checked without remembering what was SET. Nothing is allocated after
 * workload_init().
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/bench/options.h"
#include "app/bench/template.h"
#include "proto/base/span.h"

enum workload_op : uint8_t {
	WORKLOAD_GET,
	WORKLOAD_SET,
	WORKLOAD_INFO,
	WORKLOAD_FILL,    /* --fill */
	WORKLOAD_COMMAND, /* --command */
	WORKLOAD_ASIDE,   /* --aside */
	WORKLOAD_OP_COUNT,
};

struct workload {
	uint32_t keys, key_size, value_min, value_span;
	uint32_t request_max; /* bytes of the longest request */
	uint64_t seed;
	struct template templates[WORKLOAD_OP_COUNT];
	uint8_t *pattern; /* value_max bytes */
	char digits[256][2];
};

#define WORKLOAD_GAP_MIN 16384 /* bytes */

/* The part of a long value that was left out of a request, for a transport that sends it from where
 * it lies. */
struct workload_gap {
	uint8_t *at;       /* where in the request it belongs; NULL: nothing was left out */
	struct span bytes; /* unchanged until workload_free() */
};

/* Prepares the templates and the pattern. Returns false if there is no memory. Call workload_free()
 * in either case. */
bool workload_init(struct workload *w, const struct bench_options *o);
void workload_free(struct workload *w);
uint32_t workload_value_size(const struct workload *w, uint32_t key);
/* Writes a request, at most request_max bytes, and returns its length. If gap is not NULL it
 * must be zeroed, and the first value of WORKLOAD_GAP_MIN bytes or more leaves one. */
size_t workload_request(const struct workload *w, enum workload_op op, uint32_t key, uint8_t *at,
			struct workload_gap *gap);
/* Returns whether the key's value contains piece at offset. The piece must end within
 * workload_value_size(). */
bool workload_value_is(const struct workload *w, uint32_t key, uint32_t offset, struct span piece);
