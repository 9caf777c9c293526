/* app/db/exec/unsupported.h - the commands of Redis 8 that the node will not get. */
#pragma once
#include "proto/base/span.h"

/* Returns the name of the feature that the command belongs to, such as "vector sets", or NULL. */
const char *unsupported_feature(struct span command);
