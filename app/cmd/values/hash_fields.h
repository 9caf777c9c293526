/* app/cmd/values/hash_fields.h - what handlers share about fields of hashes that have a time of
 * their own (app/store/field_times.h).
 *
 *     hash_see()      to read        the hash as it is for readers: without fields whose time is
 *     over
 *     hash_begin()    to write       members_begin(), and named fields whose time is over are gone
 *     time passes --hash_fields_due()--> the same for all fields, also where no command comes
 *
 * G1  A writing command never meets a field whose time is over, and replicas get its deletion
 *     before the command. So a command does there what it did here, though replicas do not look at
 *     the time.
 */
#pragma once
#include "app/cmd/values/members.h"
#include "app/store/field_times.h"

struct hash_view {
	struct collection *c;    /* NULL: there is no such key. May be empty */
	struct allocator *owner; /* of c; NULL: c is the key's own */
};

/*
 * Opens a view of the first key's collection, which need not be a hash. Returns false, with the
 * error written, if its type is not type or there is no memory.
 */
bool hash_see(struct server *server, struct call *call, enum value_type type, struct hash_view *v,
	      struct resp_writer *w);
void hash_see_end(struct hash_view *v);

/* Names of fields in a call: every step-th word. */
struct field_names {
	const struct span *at;
	uint32_t count, step;
};

static inline struct span
name_at(struct field_names names, uint32_t i)
{
	return names.at[(size_t)i * names.step];
}

/* members_begin() of the call's first key. */
bool hash_begin(struct server *server, const struct call *call, struct field_names names,
		struct members *m, struct resp_writer *w);
/* field_put(), field_set_time() of what members_begin() and members_make() have found. */
enum put_result hash_put(struct members *m, struct span name, struct span value, uint64_t at_ms);
bool hash_set_time(struct members *m, struct span name, uint64_t at_ms);
/* Replicas get the expiry of those fields that have it now, by HPEXPIREAT. Redis 7.0 does not know
 * that: it gets HDEL when the time is over. */
void hash_feed_time(struct members *m, struct field_names names, uint64_t at_ms);
/* pairs: names, each followed by its value. Replicas get the values by HSET, which all versions
 * know, and the expiries as hash_feed_time() sends them. */
void hash_feed_set(struct members *m, struct field_names pairs);
/*
 * Tells replicas that these fields no longer expire. It does no harm to name fields that never had
 * an expiry or do not exist.
 */
void hash_feed_persist(struct members *m, struct field_names names);
/* Feeds the expiries of all fields of a hash. Does nothing for NULL or another type. */
void hash_feed_all_times(struct server *server, const struct entry *e);

/* "FIELDS count field ...", of which argv[at] is the count, in steps of so many words for each
 * field. False: the error has been written; mismatch: the text for a wrong count. */
bool take_fields(const struct call *call, uint32_t at, uint32_t step, const char *mismatch,
		 struct field_names *names, struct resp_writer *w);
/* Returns the index of FIELDS at or after from; argc if it is missing or the last word. */
uint32_t find_fields(const struct call *call, uint32_t from);
#define ERROR_FIELDS                                                                               \
	"ERR numfields should be greater than 0 and match the provided number of fields"
