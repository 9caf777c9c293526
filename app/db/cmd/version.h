/* app/db/cmd/version.h - the version of Redis that INFO, HELLO and scripts report. */
#pragma once

/*
 * All core commands of this Redis work. Clients choose features by it. Replicas and primaries do
 * not read it, and RDB files name the oldest server that loads them instead.
 */
#define REPORTED_VERSION "8.0.0"
