/* app/sys/memory/obstacles.c - sets the bit of each point that a long allocation covers. */
#include "app/sys/memory/obstacles.h"

static size_t
first_point_from(uintptr_t at)
{
	return (at + OBSTACLE_MIN - 1) / OBSTACLE_MIN;
}

static size_t
byte_of(size_t point)
{
	return point % OBSTACLE_POINTS / 8;
}

static uint8_t
bit_of(size_t point)
{
	return (uint8_t)(1u << point % 8);
}

void
obstacles_add(struct obstacles *map, uintptr_t at, size_t size)
{
	if (size < OBSTACLE_MIN)
		return;
	for (size_t point = first_point_from(at); point < first_point_from(at + size); point++)
		map->bits[byte_of(point)] |= bit_of(point);
}

void
obstacles_remove(struct obstacles *map, uintptr_t at, size_t size)
{
	for (size_t point = first_point_from(at); point < first_point_from(at + size); point++)
		map->bits[byte_of(point)] &= (uint8_t)~bit_of(point);
}

size_t
obstacles_bytes_at(const struct obstacles *map, uintptr_t at, size_t size)
{
	size_t points = 0;
	for (size_t point = at / OBSTACLE_MIN; point <= first_point_from(at + size); point++)
		points += (map->bits[byte_of(point)] & bit_of(point)) != 0;
	return points * OBSTACLE_MIN;
}
