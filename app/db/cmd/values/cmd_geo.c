/* app/db/cmd/values/cmd_geo.c - GEOADD, GEOPOS, GEODIST, GEOHASH, GEOSEARCH and its older
 * relatives: sorted sets whose scores are places (geo.h). */
#include <math.h>
#include <stdio.h>

#include "app/db/cmd/values/geo.h"
#include "app/db/cmd/values/members.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/scratch.h"
#include "proto/base/decimal.h"
#include "proto/base/number.h"
#include "proto/base/sort.h"

#define ERROR_MEMBER       "ERR could not decode requested zset member"
#define FOUND_AT_ONCE      32u
#define VERTICES_MIN       3
#define DISTANCE_FRACTIONS 10000

/* ---- words ---- */

static bool
take_float(struct span word, const char *error, double *value, struct resp_writer *w)
{
	if (double_parse(word, value))
		return true;
	resp_error(w, error);
	return false;
}

/* Parses a longitude and a latitude. */
static bool
take_point(const struct span *words, struct geo_point *p, struct resp_writer *w)
{
	char error[2 * FLOAT_TEXT_MAX];
	if (!take_float(words[0], ERROR_FLOAT, &p->longitude, w) ||
	    !take_float(words[1], ERROR_FLOAT, &p->latitude, w))
		return false;
	if (geo_is_valid(*p))
		return true;
	snprintf(error, sizeof(error), "ERR invalid longitude,latitude pair %f,%f", p->longitude,
		 p->latitude);
	resp_errorf(w, "%s", error);
	return false;
}

/* Sets *unit to the unit's length in metres. */
static bool
take_unit(struct span word, double *unit, struct resp_writer *w)
{
	*unit = span_is(word, "m")    ? 1
		: span_is(word, "km") ? 1000
		: span_is(word, "ft") ? 0.3048
		: span_is(word, "mi") ? 1609.34
				      : 0;
	if (*unit == 0)
		resp_error(w, "ERR unsupported unit provided. please use M, KM, FT, MI");
	return *unit != 0;
}

/* ---- replies ---- */

static void
reply_coordinate(double value, struct resp_writer *w)
{
	char text[DECIMAL_TEXT_MAX];
	size_t len = float_format(value, text, sizeof(text));
	struct span bytes = {(uint8_t *)text, len};
	if (w->protocol < 3) {
		resp_bulk(w, bytes);
		return;
	}
	resp_raw(w, SPAN(",")); /* a double with more digits than others */
	resp_raw(w, bytes);
	resp_raw(w, SPAN("\r\n"));
}

static void
reply_point(struct geo_point p, struct resp_writer *w)
{
	resp_array(w, 2);
	reply_coordinate(p.longitude, w);
	reply_coordinate(p.latitude, w);
}

/* Replies with four decimals: "166.2742". */
static void
reply_distance(double distance, struct resp_writer *w)
{
	char text[DECIMAL_TEXT_MAX];
	long long scaled = llrint(distance * DISTANCE_FRACTIONS);
	size_t len = number_format(scaled / DISTANCE_FRACTIONS, text);
	text[len] = '.';
	number_format_four((unsigned)(scaled % DISTANCE_FRACTIONS), text + len + 1);
	resp_bulk(w, (struct span){(uint8_t *)text, len + sizeof(".0000") - 1});
}

/* ---- members ---- */

/* GEOADD converts the positions to scores and runs as ZADD. */
static void
cmd_geoadd(struct server *server, struct call *call, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	uint32_t first = 2;
	bool nx = false, xx = false;
	for (; first < call->argc; first++) {
		nx |= span_is(call->argv[first], "nx");
		xx |= span_is(call->argv[first], "xx");
		if (!span_is(call->argv[first], "nx") && !span_is(call->argv[first], "xx") &&
		    !span_is(call->argv[first], "ch"))
			break;
	}
	if ((call->argc - first) % 3 != 0 || (nx && xx)) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	uint32_t places = (call->argc - first) / 3;
	size_t words = (first + 2 * places) * sizeof(struct span);
	struct span *argv = a->alloc(a, words + (size_t)places * NUMBER_SIZE_MAX);
	if (argv == NULL) {
		reply_out_of_memory(w);
		return;
	}
	char *text = (char *)argv + words;
	struct geo_point p;
	uint32_t i = 0;
	memcpy(argv, call->argv, first * sizeof(*argv));
	for (; i < places && take_point(&call->argv[first + 3 * i], &p, w); i++) {
		struct span score = {(uint8_t *)text, number_format_unsigned(geo_score(p), text)};
		argv[first + 2 * i] = score;
		argv[first + 2 * i + 1] = call->argv[first + 3 * i + 2];
		text += NUMBER_SIZE_MAX;
	}
	if (i == places) {
		struct call inner = *call;
		inner.argv = argv;
		inner.argc = first + 2 * places;
		uint32_t errors = w->errors;
		cmd_zadd(server, &inner, w);
		if (w->errors == errors)
			members_feed_numbers(server, call, first, 2);
	}
	a->release(a, argv, words + (size_t)places * NUMBER_SIZE_MAX);
}

static void
cmd_geopos(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	double score;
	if (!members_find(server, call, VALUE_ZSET, &c, w))
		return;
	resp_array(w, call->argc - 2);
	for (uint32_t i = 2; i < call->argc; i++)
		if (c != NULL && zset_score(&server->rules, c, call->argv[i], &score))
			reply_point(geo_point_of(score), w);
		else
			resp_null_array(w);
}

static void
cmd_geohash(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	char text[GEO_HASH_SIZE];
	double score;
	if (!members_find(server, call, VALUE_ZSET, &c, w))
		return;
	resp_array(w, call->argc - 2);
	for (uint32_t i = 2; i < call->argc; i++) {
		if (c == NULL || !zset_score(&server->rules, c, call->argv[i], &score)) {
			resp_null(w);
			continue;
		}
		geo_hash(geo_point_of(score), text);
		resp_bulk(w, (struct span){(uint8_t *)text, sizeof(text)});
	}
}

static void
cmd_geodist(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	double from, to, unit = 1;
	if (call->argc > 5) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if ((call->argc == 5 && !take_unit(call->argv[4], &unit, w)) ||
	    !members_find(server, call, VALUE_ZSET, &c, w))
		return;
	if (c != NULL && zset_score(&server->rules, c, call->argv[2], &from) &&
	    zset_score(&server->rules, c, call->argv[3], &to))
		reply_distance(geo_distance(geo_point_of(from), geo_point_of(to)) / unit, w);
	else
		resp_null(w);
}

/* ---- searching ---- */

/* These commands differ in their options. */
enum search_form { FORM_SEARCH, FORM_SEARCH_STORE, FORM_RADIUS, FORM_RADIUS_RO };

struct found {
	struct span member;
	struct geo_point point;
	double distance, score;
};

struct search {
	struct server *server;
	struct call *call;
	enum search_form form;
	struct collection *c; /* NULL: there is no such key */
	struct geo_shape shape;
	double unit; /* of the distances in the reply, in metres */
	bool has_centre, centre_is_member, has_shape;
	bool with_distance, with_hash, with_point;
	bool any, sorted, descending;
	int64_t count;      /* 0: all */
	uint32_t stored_at; /* argument that names the destination; 0: none */
	bool stores_distance;
	struct scratch names; /* of those found */
	struct found *found;
	uint64_t used, room; /* sort() needs room for twice as many */
};

static bool
take_member(struct search *s, struct span member, struct resp_writer *w)
{
	double score;
	s->has_centre = s->centre_is_member = true;
	if (s->c == NULL)
		return true; /* errors in the remaining arguments are still reported */
	if (!zset_score(&s->server->rules, s->c, member, &score)) {
		resp_error(w, ERROR_MEMBER);
		return false;
	}
	s->shape.centre = geo_point_of(score);
	return true;
}

/* Parses a radius and its unit: "200 km". */
static bool
take_radius(struct search *s, const struct span *words, struct resp_writer *w)
{
	double radius;
	if (!take_float(words[0], "ERR need numeric radius", &radius, w))
		return false;
	if (radius < 0) {
		resp_error(w, "ERR radius cannot be negative");
		return false;
	}
	s->has_shape = true;
	if (!take_unit(words[1], &s->unit, w))
		return false;
	s->shape.radius = radius * s->unit;
	return true;
}

/* Parses width, height and unit: "200 100 km". */
static bool
take_box(struct search *s, const struct span *words, struct resp_writer *w)
{
	double width, height;
	if (!take_float(words[0], "ERR need numeric width", &width, w) ||
	    !take_float(words[1], "ERR need numeric height", &height, w))
		return false;
	if (width < 0 || height < 0) {
		resp_error(w, "ERR height or width cannot be negative");
		return false;
	}
	s->has_shape = s->shape.box = true;
	if (!take_unit(words[2], &s->unit, w))
		return false;
	s->shape.width = width * s->unit;
	s->shape.height = height * s->unit;
	return true;
}

static void
free_polygon(struct search *s)
{
	struct allocator *a = s->server->allocator;
	if (s->shape.vertices != NULL)
		a->release(a, s->shape.vertices, s->shape.vertex_count * sizeof(struct geo_point));
	s->shape.vertices = NULL;
}

/* Parses "count longitude latitude ..." after BYPOLYGON at *i, and moves *i to its last word. */
static bool
take_polygon(struct search *s, uint32_t *i, struct resp_writer *w)
{
	struct allocator *a = s->server->allocator;
	struct span word = s->call->argv[++*i];
	int64_t count;
	if (!number_parse(word.at, word.len, &count) || count < INT32_MIN || count > INT32_MAX) {
		resp_error(w, "ERR invalid number of vertices");
		return false;
	}
	if (count < VERTICES_MIN || count > (s->call->argc - *i - 1) / 2) {
		resp_error(w, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
		return false;
	}
	free_polygon(s);
	s->shape.vertex_count = (uint32_t)count;
	s->shape.vertices = a->alloc(a, (size_t)count * sizeof(struct geo_point));
	if (s->shape.vertices == NULL) {
		reply_out_of_memory(w);
		return false;
	}
	for (uint32_t k = 0; k < count; k++, *i += 2)
		if (!take_point(&s->call->argv[*i + 1], &s->shape.vertices[k], w))
			return false;
	s->shape.centre = geo_centre_of(s->shape.vertices, s->shape.vertex_count);
	s->has_centre = s->has_shape = true;
	s->unit = 1;
	return true;
}

static bool
take_count(struct search *s, struct span word, struct resp_writer *w)
{
	if (!take_integer(word, &s->count, w))
		return false;
	if (s->count <= 0)
		resp_error(w, "ERR COUNT must be > 0");
	return s->count > 0;
}

/* Parses one of GEOSEARCH's own options at *i, and moves *i to its last word. If the option is
 * unknown or invalid, it replies and returns false. */
static bool
take_place(struct search *s, uint32_t *i, struct resp_writer *w)
{
	const struct span *word = &s->call->argv[*i];
	uint32_t more = s->call->argc - *i - 1;
	bool box = s->has_shape && s->shape.box, circle = s->has_shape && !s->shape.box;
	bool fixed = s->has_centre && !s->centre_is_member;
	bool polygon = s->shape.vertices != NULL;
	if (more >= 2 && span_is(*word, "bypolygon") &&
	    (polygon || (!s->has_centre && !s->has_shape)))
		return take_polygon(s, i, w);
	if (polygon) { /* it excludes any other centre or shape */
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	if (more >= 1 && span_is(*word, "frommember") && !fixed) {
		*i += 1;
		return take_member(s, word[1], w);
	}
	if (more >= 2 && span_is(*word, "fromlonlat") && !s->centre_is_member) {
		*i += 2;
		s->has_centre = true;
		return take_point(&word[1], &s->shape.centre, w);
	}
	if (more >= 2 && span_is(*word, "byradius") && !box) {
		*i += 2;
		return take_radius(s, &word[1], w);
	}
	if (more >= 3 && span_is(*word, "bybox") && !circle) {
		*i += 3;
		return take_box(s, &word[1], w);
	}
	resp_error(w, ERROR_SYNTAX);
	return false;
}

/* Parses STORE or STOREDIST. Returns false for any other word. */
static bool
take_store(struct search *s, uint32_t *i)
{
	struct span word = s->call->argv[*i];
	bool distance = span_is(word, "storedist");
	if (!distance && (s->form != FORM_RADIUS || !span_is(word, "store")))
		return false;
	if (s->form == FORM_RADIUS && *i + 1 < s->call->argc)
		s->stored_at = ++*i;
	else if (s->form != FORM_SEARCH_STORE)
		return false;
	s->stores_distance = distance;
	return true;
}

static bool
take_options(struct search *s, uint32_t i, struct resp_writer *w)
{
	bool places = s->form == FORM_SEARCH || s->form == FORM_SEARCH_STORE;
	for (; i < s->call->argc; i++) {
		struct span word = s->call->argv[i];
		if (span_is(word, "withdist")) {
			s->with_distance = true;
		} else if (span_is(word, "withhash")) {
			s->with_hash = true;
		} else if (span_is(word, "withcoord")) {
			s->with_point = true;
		} else if (span_is(word, "any")) {
			s->any = true;
		} else if (span_is(word, "asc") || span_is(word, "desc")) {
			s->sorted = true;
			s->descending = span_is(word, "desc");
		} else if (span_is(word, "count") && i + 1 < s->call->argc) {
			if (!take_count(s, s->call->argv[++i], w))
				return false;
		} else if (take_store(s, &i)) {
			continue;
		} else if (places) {
			if (!take_place(s, &i, w))
				return false;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* Refuses conflicting or missing options. */
static bool
check_options(const struct search *s, struct resp_writer *w)
{
	bool places = s->form == FORM_SEARCH || s->form == FORM_SEARCH_STORE;
	struct span name = s->call->argv[0];
	if (s->stored_at != 0 && (s->with_distance || s->with_hash || s->with_point))
		resp_errorf(w,
			    "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD "
			    "options",
			    s->form == FORM_SEARCH_STORE ? "GEOSEARCHSTORE"
							 : "STORE option in GEORADIUS");
	else if (places && !s->has_centre)
		resp_errorf(w,
			    "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for "
			    "%.*s",
			    (int)name.len, (const char *)name.at);
	else if (places && !s->has_shape)
		resp_errorf(w, "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s",
			    (int)name.len, (const char *)name.at);
	else if (s->any && s->count == 0)
		resp_error(w, "ERR the ANY argument requires COUNT argument");
	else
		return true;
	return false;
}

static bool
add_found(struct search *s, const struct found *found)
{
	struct allocator *a = s->server->allocator;
	if (2 * (s->used + 1) > s->room) {
		uint64_t room = s->room > 0 ? 2 * s->room : FOUND_AT_ONCE;
		struct found *more = a->resize(a, s->found, s->room * sizeof(*s->found),
					       room * sizeof(*s->found));
		if (more == NULL)
			return false;
		s->found = more;
		s->room = room;
	}
	s->found[s->used++] = *found;
	return true;
}

static inline int
compare_distances(const void *a, const void *b, const void *context)
{
	const struct found *x = a, *y = b;
	int order = (x->distance > y->distance) - (x->distance < y->distance);
	return *(const bool *)context ? -order : order;
}

/* Sorts the members that were found, and drops those beyond COUNT. */
static void
keep_first(struct search *s)
{
	uint64_t wanted =
		s->count > 0 && (uint64_t)s->count < s->used ? (uint64_t)s->count : s->used;
	sort_first(s->found, s->used, wanted, sizeof(*s->found), compare_distances, &s->descending);
	s->used = wanted;
}

/* Adds a member if it is inside the shape. A search for the nearest members narrows the filter to
 * the farthest one that it still wants. Returns false without memory. */
static bool
consider(struct search *s, struct geo_filter *filter, const struct tree_cursor *at,
	 const struct item *item)
{
	struct found found = {.member = item->name, .score = item_score(item)};
	found.point = geo_point_of(found.score);
	if (geo_is_too_far(filter, found.point) ||
	    !geo_is_inside(&s->shape, found.point, &found.distance))
		return true;
	if (!scratch_keep(&s->names, s->server->allocator, at, &found.member) ||
	    !add_found(s, &found))
		return false;
	if (s->count > 0 && !s->any && !s->descending && s->used / 2 > (uint64_t)s->count) {
		keep_first(s);
		*filter = geo_filter_of(s->shape.centre, s->found[s->used - 1].distance);
	}
	return true;
}

/* Collects the members inside the shape. Returns false without memory. */
static bool
collect_members(struct search *s)
{
	struct geo_range ranges[GEO_CELLS_MAX];
	struct tree_cursor at;
	unsigned count = geo_cover(&s->shape, ranges);
	bool is_circle = !s->shape.box && s->shape.vertices == NULL;
	struct geo_filter filter =
		geo_filter_of(s->shape.centre, is_circle ? s->shape.radius : INFINITY);
	for (unsigned i = 0; i < count; i++) {
		zset_seek_score(s->c, (double)ranges[i].first, false, &at);
		for (; !tree_at_end(&at); tree_next(&at)) {
			struct item item = tree_item(&at);
			if (item_score(&item) >= (double)ranges[i].end)
				break;
			if (!consider(s, &filter, &at, &item))
				return false;
			if (s->any && s->used == (uint64_t)s->count)
				return true;
		}
	}
	return true;
}

static void
reply_found(const struct search *s, uint64_t count, struct resp_writer *w)
{
	unsigned extras = (unsigned)s->with_distance + s->with_hash + s->with_point;
	resp_array(w, count);
	for (const struct found *f = s->found; f < s->found + count; f++) {
		if (extras > 0)
			resp_array(w, 1 + extras);
		resp_bulk(w, f->member);
		if (s->with_distance)
			reply_distance(f->distance / s->unit, w);
		if (s->with_hash)
			resp_integer(w, (int64_t)f->score);
		if (s->with_point)
			reply_point(f->point, w);
	}
}

/* A name that is also such a number only makes replicas get the result. */
static bool
has_unportable_number(const struct call *call)
{
	double number;
	for (uint32_t i = 2; i < call->argc; i++)
		if (!double_is_portable(call->argv[i]) && double_parse(call->argv[i], &number))
			return true;
	return false;
}

static void
store_found(const struct search *s, uint64_t count, struct resp_writer *w)
{
	struct key key;
	keyspace_key(s->server->keys, s->call->argv[s->stored_at], &key);
	struct builder b;
	bool full = !members_builder(&b, s->server, s->server->data, VALUE_ZSET, count);
	for (const struct found *f = s->found; f < s->found + count && !full; f++) {
		double score = s->stores_distance ? f->distance / s->unit : f->score;
		full = builder_add_score(&b, f->member, score) == PUT_FULL;
	}
	struct collection *c = members_built(&b, full, w);
	if (c != NULL && members_store(s->server, &key, c, w)) {
		if (count > 0)
			keyspace_count_changes(s->server->keys, (int64_t)count - 1);
		if (s->shape.vertices != NULL || has_unportable_number(s->call))
			members_feed_zset(s->server, s->call->argv[s->stored_at]);
		resp_integer(w, (int64_t)count);
	}
}

static void
search(struct search *s, struct resp_writer *w)
{
	struct allocator *a = s->server->allocator;
	if (s->c != NULL && !collect_members(s)) {
		reply_out_of_memory(w);
	} else {
		/* COUNT without ANY asks for the nearest members. */
		if (s->sorted || (s->count > 0 && !s->any))
			keep_first(s);
		if (s->stored_at != 0)
			store_found(s, s->used, w);
		else
			reply_found(s, s->used, w);
	}
	if (s->found != NULL)
		a->release(a, s->found, s->room * sizeof(*s->found));
	scratch_free(&s->names, a);
}

/* Finds the source key, which is argv[from]. */
static bool
begin(struct search *s, uint32_t from, struct resp_writer *w)
{
	const struct entry *e = read_key(s->server, s->call->argv[from]);
	s->c = e != NULL ? entry_open(e, &s->server->view) : NULL;
	return check_type(e, VALUE_ZSET, w);
}

static void
cmd_geosearch(struct server *server, struct call *call, struct resp_writer *w)
{
	struct search s = {.server = server, .call = call, .form = FORM_SEARCH};
	if (begin(&s, 1, w) && take_options(&s, 2, w) && check_options(&s, w))
		search(&s, w);
	free_polygon(&s);
}

static void
cmd_geosearchstore(struct server *server, struct call *call, struct resp_writer *w)
{
	struct search s = {
		.server = server, .call = call, .form = FORM_SEARCH_STORE, .stored_at = 1};
	if (begin(&s, 2, w) && take_options(&s, 3, w) && check_options(&s, w))
		search(&s, w);
	free_polygon(&s);
}

static void
search_radius(struct server *server, struct call *call, enum search_form form,
	      struct resp_writer *w)
{
	struct search s = {.server = server, .call = call, .form = form};
	if (begin(&s, 1, w) && take_point(&call->argv[2], &s.shape.centre, w) &&
	    take_radius(&s, &call->argv[4], w) && take_options(&s, 6, w) && check_options(&s, w))
		search(&s, w);
}

static void
cmd_georadius(struct server *server, struct call *call, struct resp_writer *w)
{
	search_radius(server, call, FORM_RADIUS, w);
}

static void
cmd_georadius_ro(struct server *server, struct call *call, struct resp_writer *w)
{
	search_radius(server, call, FORM_RADIUS_RO, w);
}

/* The radius is not validated if the key does not exist. */
static void
search_around(struct server *server, struct call *call, enum search_form form,
	      struct resp_writer *w)
{
	struct search s = {.server = server, .call = call, .form = form};
	if (begin(&s, 1, w) && take_member(&s, call->argv[2], w) &&
	    (s.c == NULL || take_radius(&s, &call->argv[3], w)) && take_options(&s, 5, w) &&
	    check_options(&s, w))
		search(&s, w);
}

static void
cmd_georadiusbymember(struct server *server, struct call *call, struct resp_writer *w)
{
	search_around(server, call, FORM_RADIUS, w);
}

static void
cmd_georadiusbymember_ro(struct server *server, struct call *call, struct resp_writer *w)
{
	search_around(server, call, FORM_RADIUS_RO, w);
}

/* STORE and STOREDIST each name one more key. */
bool
georadius_keys(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	*out = (struct call_keys){.first = 1, .step = 1};
	for (uint32_t i = 5; i + 1 < argc; i++) {
		if (!span_is(argv[i], "store") && !span_is(argv[i], "storedist"))
			continue;
		i++;
		if (out->next == 0)
			out->next = i;
		else
			out->step = i - out->next;
		out->last = i;
	}
	return argc > 1;
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"geoadd", cmd_geoadd, -5, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENT(NAMED, ZSET, "zadd"),
	 SYNTAX("key [NX|XX] [CH] (longitude/double latitude/double member)..."),
	 ABOUT("3.2.0", "geo", "@write @geo @slow", "Adds members with their coordinates")},
	{"geodist", cmd_geodist, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key member1 member2 [M|KM|FT|MI]"),
	 ABOUT("3.2.0", "geo", "@read @geo @slow", "Returns the distance between two members")},
	{"geohash", cmd_geohash, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key [member...]"),
	 ABOUT("3.2.0", "geo", "@read @geo @slow", "Returns the geohashes of members")},
	{"geopos", cmd_geopos, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key [member...]"),
	 ABOUT("3.2.0", "geo", "@read @geo @slow", "Returns the coordinates of members")},
	{"georadius", cmd_georadius, -6, WRITE | DENYOOM, SCOPE_SLOT, KEYS_AT(1, 1, 1),
	 .find_keys = georadius_keys,
	 SPECS({RO | ACCESS, 1, 0, 1}, {OW | UPDATE, 6, 0, 1, .keyword = "STORE"},
	       {OW | UPDATE, 6, 0, 1, .keyword = "STOREDIST"}), FEED(SAME),
	 EVENT(STORED, ZSET, "georadiusstore"),
	 SYNTAX("key longitude/double latitude/double radius/double (M|KM|FT|MI) [WITHCOORD] "
		"[WITHDIST] [WITHHASH] [COUNT:count/integer [ANY]] [ASC|DESC] "
		"[STORE:key|STOREDIST:key]"),
	 ABOUT("3.2.0", "geo", "@write @geo @slow", "Lists or stores members near a position")},
	{"georadius_ro", cmd_georadius_ro, -6, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key longitude/double latitude/double radius/double (M|KM|FT|MI) [WITHCOORD] "
		"[WITHDIST] [WITHHASH] [COUNT:count/integer [ANY]] [ASC|DESC]"),
	 ABOUT("3.2.10", "geo", "@read @geo @slow", "Lists members near a position")},
	{"georadiusbymember", cmd_georadiusbymember, -5, WRITE | DENYOOM, SCOPE_SLOT,
	 KEYS_AT(1, 1, 1), .find_keys = georadius_keys,
	 SPECS({RO | ACCESS, 1, 0, 1}, {OW | UPDATE, 5, 0, 1, .keyword = "STORE"},
	       {OW | UPDATE, 5, 0, 1, .keyword = "STOREDIST"}), FEED(SAME),
	 EVENT(STORED, ZSET, "georadiusstore"),
	 SYNTAX("key member radius/double (M|KM|FT|MI) [WITHCOORD] [WITHDIST] [WITHHASH] "
		"[COUNT:count/integer [ANY]] [ASC|DESC] [STORE:key|STOREDIST:key]"),
	 ABOUT("3.2.0", "geo", "@write @geo @slow", "Lists or stores members near another member")},
	{"georadiusbymember_ro", cmd_georadiusbymember_ro, -5, READONLY, SCOPE_SLOT,
	 KEY(RO | ACCESS),
	 SYNTAX("key member radius/double (M|KM|FT|MI) [WITHCOORD] [WITHDIST] [WITHHASH] "
		"[COUNT:count/integer [ANY]] [ASC|DESC]"),
	 ABOUT("3.2.10", "geo", "@read @geo @slow", "Lists members near another member")},
	{"geosearch", cmd_geosearch, -7, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key [FROMMEMBER:member|FROMLONLAT:(longitude/double latitude/double)] "
		"((BYRADIUS:radius/double (M|KM|FT|MI))|(BYBOX:width/double height/double "
		"(M|KM|FT|MI))|(BYPOLYGON:count/integer (longitude/double latitude/double)...)) "
		"[ASC|DESC] [COUNT:count/integer [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]"),
	 ABOUT("6.2.0", "geo", "@read @geo @slow",
	       "Lists members within a circle, box or polygon")},
	{"geosearchstore", cmd_geosearchstore, -8, WRITE | DENYOOM, SCOPE_SLOT,
	 TWO_KEYS(OW | UPDATE, RO | ACCESS), FEED(HANDLER), EVENT(STORED, ZSET, "geosearchstore"),
	 SYNTAX("destination/key source/key [FROMMEMBER:member|FROMLONLAT:(longitude/double "
		"latitude/double)] ((BYRADIUS:radius/double (M|KM|FT|MI))|(BYBOX:width/double "
		"height/double (M|KM|FT|MI))|(BYPOLYGON:count/integer (longitude/double "
		"latitude/double)...)) [ASC|DESC] [COUNT:count/integer [ANY]] [STOREDIST]"),
	 ABOUT("6.2.0", "geo", "@write @geo @slow",
	       "Stores members within a circle, box or polygon")},
};
/* clang-format on */

const struct command_list geo_commands = COMMAND_LIST(rows);
