/* app/db/cmd/values/hash_fields.h - helpers for hashes whose fields may expire
 * (app/db/store/field_times.h).
 *
 *     to read     hash_see()         a view of the hash without its expired fields
 *     to write    hash_begin()       members_begin(), and deletes named fields that expired
 *     over time   hash_fields_due()  active expiry deletes all expired fields
 *
 * - Rule "Expire before writing". A writing command never meets an expired field: replicas get its
 *   deletion before the command. So the command does there what it did here, although replicas
 *   ignore expiry.
 */
#pragma once
#include "app/db/cmd/values/members.h"
#include "app/db/store/field_times.h"

struct hash_view {
	struct collection *c;    /* NULL: there is no such key. May be empty */
	struct allocator *owner; /* of c; NULL: c is the key's own */
	uint64_t over;           /* expired fields that c still has */
};

/* Opens a view of the first key's collection, which need not be a hash. Returns false, with the
 * error written, if its type is not type or there is no memory. Otherwise close the view with
 * hash_see_end(). The caller will read so many fields, or with HASH_SEE_ALL each one once. */
#define HASH_SEE_ALL UINT64_MAX
bool hash_see(struct server *server, struct call *call, enum value_type type, uint64_t fields,
	      struct hash_view *v, struct resp_writer *w);
/* These return the number of live items, and the rank of the nth one in collection_order(). */
uint64_t hash_view_count(const struct hash_view *v);
uint64_t hash_view_rank(const struct hash_view *v, uint64_t nth);
void hash_see_end(struct hash_view *v);

/* These are count field names among a call's arguments, step words apart. */
struct field_names {
	const struct span *at;
	uint32_t count, step;
};

static inline struct span
name_at(struct field_names names, uint32_t i)
{
	return names.at[(size_t)i * names.step];
}

/* Opens the hash at the call's first key as members_begin() does, and deletes those of the named
 * fields that have expired (rule "Expire before writing"). On error it replies and returns
 * false. */
bool hash_begin(struct server *server, const struct call *call, struct field_names names,
		struct members *m, struct resp_writer *w);
/* These apply field_put() and field_set_time() to m->c, which must exist and may move. at_ms is a
 * Unix time, or FIELD_FOREVER. */
enum put_result hash_put(struct members *m, struct span name, struct span value, uint64_t at_ms);
bool hash_set_time(struct members *m, struct span name, uint64_t at_ms);
/* Feeds an HPEXPIREAT for those named fields that expire at at_ms. Redis 7.0 ignores that command,
 * and gets an HDEL when they expire. */
void hash_feed_time(struct members *m, struct field_names names, uint64_t at_ms);
/* Feeds the values as HSET, which all versions know, and the expiries as hash_feed_time() does.
 * Each name in pairs is followed by its value. */
void hash_feed_set(struct members *m, struct field_names pairs);
/*
 * Tells replicas that these fields no longer expire. It does no harm to name fields that never had
 * an expiry or do not exist.
 */
void hash_feed_persist(struct members *m, struct field_names names);

/* Parses "count field ..." in argv[at ... end - 1]. The caller sets names->step. On error it
 * replies, with the text mismatch for a wrong count, and returns false. */
bool take_fields(const struct call *call, uint32_t at, uint32_t end, const char *mismatch,
		 struct field_names *names, struct resp_writer *w);
/* Returns the index of FIELDS at or after from; argc if it is missing or the last word. */
uint32_t find_fields(const struct call *call, uint32_t from);
enum field_option {
	OPTION_TTL_CONDITION = 1,   /* NX, XX, GT, LT */
	OPTION_FIELD_CONDITION = 2, /* FNX, FXX */
	OPTION_EXPIRY = 4,          /* EX, PX, EXAT, PXAT */
	OPTION_KEEPTTL = 8,
	OPTION_PERSIST = 16,
};
/* Redis 8 also accepts options after the fields that argv[fields] announces. Returns the index of
 * the first one. Returns argc if there is none, or if Redis would refuse the options from
 * argv[from] on: each must be in allowed, and of another kind. If from is 3, argv[2] must be a
 * time. */
uint32_t find_late_options(const struct call *call, uint32_t from, uint32_t fields, uint32_t step,
			   unsigned allowed);
#define ERROR_FIELDS                                                                               \
	"ERR numfields should be greater than 0 and match the provided number of fields"
