/* tests/unit/cluster/view_check.h - tests, fuzzers and simulators check a node after each step. */
#pragma once

struct cluster;

/* Asserts every invariant of cluster/core/view.h. */
void cluster_check(const struct cluster *c);
