/* tests/unit/app/db/cmd/values/test_geo.c - places and scores, and the promise of geo_cover(): no
 * place inside a shape lies outside its ranges. */
#include "app/db/cmd/values/geo.h"

#include <math.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define SHAPES           3000
#define PLACES_PER_SHAPE 40

static double
uniform(struct prng *prng, double low, double high)
{
	return low + (high - low) * (double)(prng_next(prng) >> 11) / (double)(1ull << 53);
}

/* From redis-server 7.0.15. */
START_TEST(scores_and_hashes_are_those_of_redis)
{
	struct geo_point palermo = {13.361389, 38.115556};
	char hash[GEO_HASH_SIZE];
	ck_assert_uint_eq(geo_score(palermo), 3479099956230698);
	geo_hash(geo_point_of(3479099956230698), hash);
	ck_assert_int_eq(memcmp(hash, "sqc8b49rny0", GEO_HASH_SIZE), 0);
}
END_TEST

START_TEST(a_score_leads_back_to_within_a_metre)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (int i = 0; i < 100000; i++) {
		struct geo_point p = {uniform(&prng, -180, 180),
				      uniform(&prng, -GEO_LATITUDE_MAX, GEO_LATITUDE_MAX)};
		uint64_t score = geo_score(p);
		ck_assert_uint_lt(score, 1ull << 52);
		ck_assert_double_lt(geo_distance(p, geo_point_of((double)score)), 1);
	}
}
END_TEST

START_TEST(the_ends_of_the_map_are_valid_places_and_beyond_is_none)
{
	static const struct geo_point ends[] = {{180, GEO_LATITUDE_MAX}, {-180, -GEO_LATITUDE_MAX}};
	for (int i = 0; i < 2; i++) {
		ck_assert(geo_is_valid(ends[i]));
		struct geo_point back = geo_point_of((double)geo_score(ends[i]));
		ck_assert_double_lt(fabs(back.longitude - ends[i].longitude), 1e-5);
	}
	ck_assert(!geo_is_valid((struct geo_point){180.1, 0}));
	ck_assert(!geo_is_valid((struct geo_point){0, -86}));
	/* Scores that ZADD made. */
	static const double odd[] = {-1, 0x1p60, 1e300, -1e300, INFINITY, -INFINITY, 0.5};
	for (unsigned i = 0; i < sizeof(odd) / sizeof(odd[0]); i++)
		ck_assert(geo_is_valid(geo_point_of(odd[i])));
}
END_TEST

static bool
is_covered(const struct geo_range *ranges, unsigned count, uint64_t score)
{
	unsigned holds = 0;
	for (unsigned i = 0; i < count; i++)
		holds += score >= ranges[i].first && score < ranges[i].end;
	ck_assert_uint_le(holds, 1); /* nothing is found twice */
	return holds == 1;
}

/* Away from the map's ends, where Redis loses some, too. */
START_TEST(ranges_hold_every_place_inside)
{
	struct prng prng;
	unsigned inside = 0;
	prng_seed(&prng, 2);
	for (int i = 0; i < SHAPES; i++) {
		double size = pow(10, uniform(&prng, 1, 6));
		struct geo_shape s = {
			.centre = {uniform(&prng, -150, 150), uniform(&prng, -60, 60)},
			.box = i % 2 == 0,
			.radius = size,
			.width = 2 * size * uniform(&prng, 0.1, 1),
			.height = 2 * size * uniform(&prng, 0.1, 1)};
		struct geo_range ranges[GEO_CELLS_MAX];
		unsigned count = geo_cover(&s, ranges);
		double reach = size / 111000;
		for (int k = 0; k < PLACES_PER_SHAPE; k++) {
			struct geo_point p = {s.centre.longitude +
						      uniform(&prng, -reach, reach) * 2,
					      s.centre.latitude + uniform(&prng, -reach, reach)};
			double distance;
			if (!geo_is_valid(p) || !geo_is_inside(&s, p, &distance))
				continue;
			inside++;
			ck_assert_msg(is_covered(ranges, count, geo_score(p)),
				      "%f %f is lost, %f m from %f %f", p.longitude, p.latitude,
				      distance, s.centre.longitude, s.centre.latitude);
		}
	}
	ck_assert_uint_gt(inside, SHAPES * PLACES_PER_SHAPE / 10);
}
END_TEST

static double
draw_between(struct prng *prng, double middle, double spread, double max)
{
	double value = middle + spread * (ldexp((double)prng_next(prng), -63) - 1);
	return fmax(-max, fmin(max, value));
}

START_TEST(a_filter_keeps_every_place_within_its_radius)
{
	struct prng prng;
	unsigned ruled_out = 0, rounds = 100000;
	prng_seed(&prng, 105);
	for (unsigned i = 0; i < rounds; i++) {
		double spread = ldexp(360, -(int)prng_below(&prng, 32));
		struct geo_point centre = {draw_between(&prng, 0, 190, GEO_LONGITUDE_MAX),
					   draw_between(&prng, 0, 90, GEO_LATITUDE_MAX)};
		double longitude = i % 8 == 0 ? -centre.longitude : centre.longitude;
		struct geo_point p = {
			draw_between(&prng, longitude, spread, GEO_LONGITUDE_MAX),
			draw_between(&prng, centre.latitude, spread, GEO_LATITUDE_MAX)};
		double distance = geo_distance(centre, p);
		struct geo_filter exact = geo_filter_of(centre, distance);
		struct geo_filter narrow = geo_filter_of(centre, distance * 0.9);
		if (geo_is_too_far(&exact, p))
			ck_abort_msg("round %u rules out a place at %f m", i, distance);
		ruled_out += geo_is_too_far(&narrow, p);
	}
	ck_assert_uint_gt(ruled_out, rounds / 2);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"geo", scores_and_hashes_are_those_of_redis, a_score_leads_back_to_within_a_metre,
		the_ends_of_the_map_are_valid_places_and_beyond_is_none,
		ranges_hold_every_place_inside, a_filter_keeps_every_place_within_its_radius);
}
