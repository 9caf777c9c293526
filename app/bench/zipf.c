/* app/bench/zipf.c - inverts the distribution function. The n-th key covers n - 0.5 to n + 0.5. */
#include "app/bench/zipf.h"

#include <math.h>

void
zipf_init(struct zipf *z, uint32_t keys, double exponent)
{
	z->keys = keys;
	z->power = 1 - exponent;
	z->head = z->sum = keys > 1 ? 1 + pow(2, -exponent) : 1;
	z->tail_from = pow(2.5, z->power);
	if (keys > 2)
		z->sum += (pow(keys + 0.5, z->power) - z->tail_from) / z->power;
}

uint32_t
zipf_rank(const struct zipf *z, uint32_t random)
{
	double weight = random / 0x1p32 * z->sum;
	if (weight < z->head)
		return weight >= 1;
	double rank = pow((weight - z->head) * z->power + z->tail_from, 1 / z->power) - 0.5;
	return rank < z->keys ? (uint32_t)rank : z->keys - 1;
}
