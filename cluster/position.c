/* cluster/position.c - compares the data of the members of a shard. */
#include "cluster/position.h"

#include "cluster/view.h"

int
position_compare(const struct cluster *c, const struct node *n)
{
	return (n->offset > c->facts->offset) - (n->offset < c->facts->offset);
}
