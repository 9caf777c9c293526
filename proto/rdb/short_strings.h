/* proto/rdb/short_strings.h - the short strings of a collection, read many at a time.
 * That is several times faster than an event for each (reader.h), and the two can be mixed. */
#pragma once
#include "proto/base/bytes.h"
#include "proto/rdb/reader.h"

#define RDB_STRINGS_MAX 512u

struct rdb_strings {
	uint32_t count;
	struct span at[RDB_STRINGS_MAX];
	char numbers[RDB_STRINGS_MAX][NUMBER_SIZE_MAX]; /* texts of those that were integers */
};

/* Takes the next items of a value of a plain type, as far as they are wholly in the input, and
 * their strings are not compressed and at most len_max bytes long. Sets out->count to the number of
 * strings, which is 0 anywhere else in a file. They point into the input or into out. A score
 * counts as a string, which rdb_score_of() reads. */
void rdb_read_strings(struct rdb_reader *r, struct span *in, size_t len_max,
		      struct rdb_strings *out);

/* The result may be NaN. */
static inline double
rdb_score_of(struct span bytes)
{
	uint64_t bits = load_le64(bytes.at);
	double score;
	memcpy(&score, &bits, sizeof(score));
	return score;
}
