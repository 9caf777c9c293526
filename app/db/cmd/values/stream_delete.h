/* app/db/cmd/values/stream_delete.h - trimming that regards consumer groups, for XADD and XTRIM. */
#pragma once
#include "app/db/cmd/values/stream_words.h"

/* Whether stream_trim_as_told() feeds the whole effect of the trimming. Otherwise the caller feeds
 * the call with feed_stream_options(). */
static inline bool
stream_trim_feeds_itself(const struct stream_options *o, const struct stream_value *s)
{
	return o->trims && o->references == REFERENCES_ACKED && s->groups.count > 0;
}

/* As stream_trim(), with the option KEEPREF, DELREF or ACKED. With one of the last two, call it
 * between feed_begin() and feed_end(). */
uint64_t stream_trim_as_told(struct members *m, const struct stream_options *o, bool *full);
