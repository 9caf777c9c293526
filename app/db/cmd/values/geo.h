/* app/db/cmd/values/geo.h - positions on the earth as scores of a sorted set (geohash), and the
 * ranges of scores near a position. The functions keep no state.
 *
 *     longitude, latitude --> column, row in a grid of 2^26 x 2^26 --> 52 interleaved bits
 *
 * A coarser cell is a range of scores; nine of them cover any circle or box. The constants and the
 * order of cells are those of Redis 7.0, so that the replies are the same.
 */
#pragma once
#include <stdint.h>

#define GEO_LONGITUDE_MAX 180.0
#define GEO_LATITUDE_MAX  85.05112878 /* Mercator's square ends there */
#define GEO_HASH_SIZE     11
#define GEO_CELLS_MAX     9

struct geo_point {
	double longitude, latitude; /* degrees */
};

bool geo_is_valid(struct geo_point p);
/* Returns the score of a valid point, an integer that a double holds exactly. */
uint64_t geo_score(struct geo_point p);
/* Returns the centre of a score's cell. Any score is accepted. */
struct geo_point geo_point_of(double score);
/* Writes the point's hash as geohash.org does, without a terminating zero. */
void geo_hash(struct geo_point p, char text[GEO_HASH_SIZE]);
/* Returns the distance in metres on a sphere, which is off by up to 0.5 %. */
double geo_distance(struct geo_point a, struct geo_point b);

/* A box has a width and a height, a circle a radius, all in metres. A polygon has vertices. */
struct geo_shape {
	struct geo_point centre;
	bool box;
	double radius, width, height;
	struct geo_point *vertices; /* NULL: it is no polygon */
	uint32_t vertex_count;
};

/* Returns the point from which distances in a polygon are measured: the mean of its vertices on the
 * sphere, as in Valkey. */
struct geo_point geo_centre_of(const struct geo_point *vertices, uint32_t count);

/* Returns whether p is inside the shape, and if so sets its distance from the centre, in metres. */
bool geo_is_inside(const struct geo_shape *s, struct geo_point p, double *distance);

/* Rules out points that are too far from a centre, without a sine for each. */
struct geo_filter {
	double longitude, latitude; /* of the centre, in radians */
	double cosine;              /* of that latitude */
	double limit;               /* of the haversine */
};

/* radius is in metres, and may be infinite. */
struct geo_filter geo_filter_of(struct geo_point centre, double radius);
/* True means that geo_distance() is more than the radius. False means nothing. */
bool geo_is_too_far(const struct geo_filter *f, struct geo_point p);

/* These are the scores in [first, end). */
struct geo_range {
	uint64_t first, end;
};

/* Finds score ranges that cover the shape, the centre's first. Returns their number. */
unsigned geo_cover(const struct geo_shape *s, struct geo_range ranges[GEO_CELLS_MAX]);
