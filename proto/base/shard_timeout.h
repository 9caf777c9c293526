/* proto/base/shard_timeout.h - the range of cluster-shard-timeout, which the configuration and the
 * cluster's detector both check. */
#pragma once

#define DETECTOR_TIMEOUT_MS_MIN 12
#define DETECTOR_TIMEOUT_MS_MAX 1000 /* half of QUICK_WINDOW_MS is left for the election */
