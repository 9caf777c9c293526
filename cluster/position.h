/* cluster/position.h - which of two members of a shard has the newer data. */
#pragma once

struct cluster;
struct node;

/* Returns a value above 0 if the member n is ahead of us, 0 if we are level, and else below 0. */
int position_compare(const struct cluster *c, const struct node *n);
