/* app/db/exec/table/unsupported.h - the features of Redis and Valkey whose commands Pollis lacks,
 * so that errors can name the feature and the key. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct unsupported_feature {
	const char *name;
	uint32_t key_at;      /* the index of the first key among a command's words; 0: none */
	const char *commands; /* one that ends in a dot is a prefix */
};

/* Returns the feature that a command belongs to, or nullptr. */
const struct unsupported_feature *unsupported_feature_of(struct span command);
