/* app/db/cmd/values/geo.c - the grid is handled by columns and rows; bits are only interleaved to
 * make a score, and separated to read one. */
#include "app/db/cmd/values/geo.h"

#include <math.h>
#include <stddef.h>

#define EARTH_RADIUS_M 6372797.560856 /* quadratic mean, WGS 84 */
#define MERCATOR_MAX_M 20037726.37
#define LEVEL_MAX      26u /* bits of a column, and of a row */

static double
radians(double degrees)
{
	return degrees * (M_PI / 180);
}

static double
degrees(double radians)
{
	return radians / (M_PI / 180);
}

/* ---- the grid ---- */

struct cell {
	uint32_t column, row;
	unsigned level;
};

/* Bit i of x becomes bit 2 * i. */
static uint64_t
spread(uint64_t x)
{
	x = (x | x << 16) & 0x0000ffff0000ffffull;
	x = (x | x << 8) & 0x00ff00ff00ff00ffull;
	x = (x | x << 4) & 0x0f0f0f0f0f0f0f0full;
	x = (x | x << 2) & 0x3333333333333333ull;
	return (x | x << 1) & 0x5555555555555555ull;
}

static uint32_t
gather(uint64_t x)
{
	x &= 0x5555555555555555ull;
	x = (x | x >> 1) & 0x3333333333333333ull;
	x = (x | x >> 2) & 0x0f0f0f0f0f0f0f0full;
	x = (x | x >> 4) & 0x00ff00ff00ff00ffull;
	x = (x | x >> 8) & 0x0000ffff0000ffffull;
	return (uint32_t)(x | x >> 16);
}

/* Returns the column or row of a value in [-max, max], in a grid of 2^level. */
static uint32_t
grid_index(double value, double max, unsigned level)
{
	return (uint32_t)((value + max) / (max + max) * (double)(1u << level));
}

static struct cell
cell_of(struct geo_point p, double latitude_max, unsigned level)
{
	return (struct cell){grid_index(p.longitude, GEO_LONGITUDE_MAX, level),
			     grid_index(p.latitude, latitude_max, level), level};
}

static uint64_t
cell_bits(struct cell c)
{
	return spread(c.row) | spread(c.column) << 1;
}

/* Returns the value at which a column or row begins. */
static double
grid_edge(uint32_t index, double max, unsigned level)
{
	return -max + index * 1.0 / (double)(1u << level) * (max + max);
}

static double
within(double value, double max)
{
	return value > max ? max : value < -max ? -max : value;
}

bool
geo_is_valid(struct geo_point p)
{
	return fabs(p.longitude) <= GEO_LONGITUDE_MAX && fabs(p.latitude) <= GEO_LATITUDE_MAX;
}

uint64_t
geo_score(struct geo_point p)
{
	return cell_bits(cell_of(p, GEO_LATITUDE_MAX, LEVEL_MAX));
}

struct geo_point
geo_point_of(double score)
{
	/* ZADD may have set any score, and converting it must not be undefined behaviour. */
	uint64_t bits = fabs(score) < 0x1p63 ? (uint64_t)(int64_t)score : 0;
	uint32_t column = gather(bits >> 1), row = gather(bits);
	double west = grid_edge(column, GEO_LONGITUDE_MAX, LEVEL_MAX);
	double east = grid_edge(column + 1, GEO_LONGITUDE_MAX, LEVEL_MAX);
	double south = grid_edge(row, GEO_LATITUDE_MAX, LEVEL_MAX);
	double north = grid_edge(row + 1, GEO_LATITUDE_MAX, LEVEL_MAX);
	return (struct geo_point){within((west + east) / 2, GEO_LONGITUDE_MAX),
				  within((south + north) / 2, GEO_LATITUDE_MAX)};
}

void
geo_hash(struct geo_point p, char text[GEO_HASH_SIZE])
{
	static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
	uint64_t bits = cell_bits(cell_of(p, 90, LEVEL_MAX));
	for (unsigned i = 0; i < GEO_HASH_SIZE - 1; i++)
		text[i] = digits[bits >> (2 * LEVEL_MAX - 5 * (i + 1)) & 31];
	text[GEO_HASH_SIZE - 1] = '0'; /* 52 bits do not fill it */
}

/* ---- distances ---- */

static double
distance_north(double a, double b)
{
	return EARTH_RADIUS_M * fabs(radians(b) - radians(a));
}

/* The haversine formula. */
double
geo_distance(struct geo_point a, struct geo_point b)
{
	double v = sin((radians(b.longitude) - radians(a.longitude)) / 2);
	if (v == 0)
		return distance_north(a.latitude, b.latitude);
	double from = radians(a.latitude), to = radians(b.latitude);
	double u = sin((to - from) / 2);
	return 2 * EARTH_RADIUS_M * asin(sqrt(u * u + cos(from) * cos(to) * v * v));
}

/* The margins exceed all rounding errors. They add about 13 cm to the radius. */
struct geo_filter
geo_filter_of(struct geo_point centre, double radius)
{
	double sine = sin(fmin(radius / (2 * EARTH_RADIUS_M), M_PI / 2));
	return (struct geo_filter){radians(centre.longitude), radians(centre.latitude),
				   cos(radians(centre.latitude)), sine * sine * (1 + 1e-6) + 1e-16};
}

/* Returns at most sin(x), for x from 0 to pi / 2. */
static double
below_sine(double x)
{
	return x - x * x * x * (1.0 / 6);
}

/* This is the formula of geo_distance() with a lower bound for each factor. A cosine changes by no
 * more than its angle does. */
bool
geo_is_too_far(const struct geo_filter *f, struct geo_point p)
{
	double north = fabs(radians(p.latitude) - f->latitude);
	double half_east = fabs(radians(p.longitude) - f->longitude) / 2;
	double u = below_sine(north / 2);
	double v = below_sine(half_east > M_PI / 2 ? M_PI - half_east : half_east);
	double cosine = f->cosine > north ? f->cosine - north : 0;
	return u * u + f->cosine * cosine * v * v > f->limit;
}

struct geo_point
geo_centre_of(const struct geo_point *vertices, uint32_t count)
{
	double x = 0, y = 0, z = 0;
	for (const struct geo_point *v = vertices; v < vertices + count; v++) {
		x += cos(radians(v->latitude)) * cos(radians(v->longitude));
		y += cos(radians(v->latitude)) * sin(radians(v->longitude));
		z += sin(radians(v->latitude));
	}
	return (struct geo_point){degrees(atan2(y, x)),
				  within(degrees(atan2(z, sqrt(x * x + y * y))), GEO_LATITUDE_MAX)};
}

/* The even-odd rule, in the plane of longitude and latitude: a point is inside if an odd number of
 * edges lie east of it. */
static bool
is_in_polygon(const struct geo_shape *s, struct geo_point p)
{
	unsigned crossed = 0;
	struct geo_point to = s->vertices[s->vertex_count - 1];
	for (uint32_t i = 0; i < s->vertex_count; to = s->vertices[i++]) {
		struct geo_point from = s->vertices[i];
		if ((from.latitude > p.latitude) == (to.latitude > p.latitude))
			continue;
		double east = (to.longitude - from.longitude) * (p.latitude - from.latitude) /
			      (to.latitude - from.latitude);
		crossed += p.longitude < east + from.longitude;
	}
	return crossed % 2 == 1;
}

bool
geo_is_inside(const struct geo_shape *s, struct geo_point p, double *distance)
{
	if (s->vertices != NULL && !is_in_polygon(s, p))
		return false;
	if (s->box) {
		struct geo_point beside = {s->centre.longitude, p.latitude};
		if (distance_north(p.latitude, s->centre.latitude) > s->height / 2 ||
		    geo_distance(p, beside) > s->width / 2)
			return false;
	}
	*distance = geo_distance(s->centre, p);
	return s->box || s->vertices != NULL || *distance <= s->radius;
}

/* ---- cells that cover a shape ---- */

struct bounds {
	double west, south, east, north;
};

/* Meridians meet at the poles: the edge that is nearer to one is as long as the other
 * in metres, and wider in degrees. */
static struct bounds
bounds_of(const struct geo_shape *s)
{
	double up = degrees((s->box ? s->height / 2 : s->radius) / EARTH_RADIUS_M);
	double side = (s->box ? s->width / 2 : s->radius) / EARTH_RADIUS_M;
	double latitude = s->centre.latitude, longitude = s->centre.longitude;
	double edge = latitude < 0 ? latitude - up : latitude + up;
	double aside = degrees(side / cos(radians(edge)));
	return (struct bounds){longitude - aside, latitude - up, longitude + aside, latitude + up};
}

static struct bounds
polygon_bounds(const struct geo_shape *s)
{
	struct bounds b = {INFINITY, INFINITY, -INFINITY, -INFINITY};
	for (const struct geo_point *v = s->vertices; v < s->vertices + s->vertex_count; v++)
		b = (struct bounds){fmin(b.west, v->longitude), fmin(b.south, v->latitude),
				    fmax(b.east, v->longitude), fmax(b.north, v->latitude)};
	return b;
}

/* Returns the radius of a circle around the centre that contains the shape. */
static double
outer_radius(const struct geo_shape *s, const struct bounds *b)
{
	double radius = s->radius;
	if (s->box)
		return sqrt(s->width / 2 * (s->width / 2) + s->height / 2 * (s->height / 2));
	for (unsigned i = 0; s->vertices != NULL && i < 4; i++) {
		struct geo_point corner = {i & 1 ? b->east : b->west, i & 2 ? b->north : b->south};
		radius = fmax(radius, geo_distance(s->centre, corner));
	}
	return radius;
}

/* Returns the finest level whose cells are about as large as the shape. Cells are narrower near the
 * poles. */
static unsigned
level_for(double radius, double latitude)
{
	int level = 1;
	if (radius == 0)
		return LEVEL_MAX;
	while (radius < MERCATOR_MAX_M) {
		radius *= 2;
		level++;
	}
	level -= 2 + (fabs(latitude) > 66) + (fabs(latitude) > 80);
	return level < 1 ? 1 : level > (int)LEVEL_MAX ? LEVEL_MAX : (unsigned)level;
}

/* Returns the cell so many columns east and rows north. The grid wraps around. */
static struct cell
neighbour(struct cell c, int east, int north)
{
	uint32_t mask = (1u << c.level) - 1;
	if (east != 0)
		c.column = (c.column + (uint32_t)east) & mask;
	if (north != 0)
		c.row = (c.row + (uint32_t)north) & mask;
	return c;
}

static struct bounds
cell_bounds(struct cell c)
{
	return (struct bounds){grid_edge(c.column, GEO_LONGITUDE_MAX, c.level),
			       grid_edge(c.row, GEO_LATITUDE_MAX, c.level),
			       grid_edge(c.column + 1, GEO_LONGITUDE_MAX, c.level),
			       grid_edge(c.row + 1, GEO_LATITUDE_MAX, c.level)};
}

/* Returns whether the centre's cell and its neighbours reach as far as the shape does. */
static bool
reaches(struct cell c, const struct bounds *b)
{
	return cell_bounds(neighbour(c, 0, 1)).north >= b->north &&
	       cell_bounds(neighbour(c, 0, -1)).south <= b->south &&
	       cell_bounds(neighbour(c, 1, 0)).east >= b->east &&
	       cell_bounds(neighbour(c, -1, 0)).west <= b->west;
}

/* Returns whether the shape extends beyond the centre's cell on that side. */
static bool
is_needed(struct cell c, const struct bounds *b, int east, int north)
{
	struct bounds own = cell_bounds(c);
	if (c.level < 2)
		return true;
	return (north >= 0 || own.south >= b->south) && (north <= 0 || own.north <= b->north) &&
	       (east >= 0 || own.west >= b->west) && (east <= 0 || own.east <= b->east);
}

unsigned
geo_cover(const struct geo_shape *s, struct geo_range ranges[GEO_CELLS_MAX])
{
	static const struct {
		int8_t east, north;
	} around[GEO_CELLS_MAX] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
				   {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
	struct bounds b = s->vertices != NULL ? polygon_bounds(s) : bounds_of(s);
	unsigned level = level_for(outer_radius(s, &b), s->centre.latitude), count = 0;
	struct cell centre = cell_of(s->centre, GEO_LATITUDE_MAX, level);
	if (level > 1 && !reaches(centre, &b))
		centre = cell_of(s->centre, GEO_LATITUDE_MAX, --level);
	for (unsigned i = 0; i < GEO_CELLS_MAX; i++) {
		if (!is_needed(centre, &b, around[i].east, around[i].north))
			continue;
		uint64_t bits = cell_bits(neighbour(centre, around[i].east, around[i].north));
		unsigned below = 2 * (LEVEL_MAX - level);
		struct geo_range range = {bits << below, (bits + 1) << below};
		/* In a coarse grid both neighbours may be the same cell. */
		if (count < 2 || range.first != ranges[count - 1].first)
			ranges[count++] = range;
	}
	return count;
}
