/* app/db/cmd/values/stream_words.h - parsing and replies that the stream commands share: IDs,
 * options, entries.
 *
 *     ms-seq | ms | ms-* (XADD) | - + ( (ranges)
 */
#pragma once
#include "app/db/cmd/values/members.h"
#include "app/db/store/stream_group.h"

#define STREAM_ID_TEXT_MAX (2 * NUMBER_SIZE_MAX + 1)

#define ERROR_GROUP        "NOGROUP No such consumer group '%.*s' for key name '%.*s'"
#define ERROR_GROUP_OR_KEY "NOGROUP No such key '%.*s' or consumer group '%.*s'"

/* Writes the ID to at and returns what it wrote. */
struct span stream_id_text(struct stream_id id, char at[STREAM_ID_TEXT_MAX]);
/* A word without a sequence number gets missing_seq. False: the word is no ID. */
bool stream_id_parse(struct span word, uint64_t missing_seq, struct stream_id *id);
/* If one of the following functions returns false, it has written the error. */
bool take_stream_id(struct span word, struct stream_id *id, struct resp_writer *w);
/* Whether all arguments from this one on are IDs: XDEL and XACK change nothing if one is not. */
bool check_stream_ids(const struct call *call, uint32_t first, struct resp_writer *w);
/* The first and the last ID of a range; for "(ID" the next or the previous one. */
bool take_range_from(struct span word, struct stream_id *from, struct resp_writer *w);
bool take_range_to(struct span word, struct stream_id *to, struct resp_writer *w);

/* What a deletion does about the consumer groups that refer to an entry. */
enum stream_references {
	REFERENCES_NOT_GIVEN,
	REFERENCES_KEEP,   /* KEEPREF, the default: the entry stays pending */
	REFERENCES_DELETE, /* DELREF: it is removed from the pending entries of all groups */
	REFERENCES_ACKED,  /* ACKED: all groups must have read and acknowledged it */
};
/* Parses one of the three options. False: word is none of them, or *references is already set. */
bool stream_references_parse(struct span word, enum stream_references *references);

struct stream_options { /* options of XADD and XTRIM */
	struct stream_trim trim;
	bool trims, no_make, limited; /* MAXLEN or MINID, NOMKSTREAM, LIMIT were given */
	bool has_id, has_seq;         /* false: this node chooses them */
	uint32_t threshold_at;        /* index of the argument; 0: none */
	uint32_t id_at;               /* index of the ID of XADD */
	struct stream_id id;
	enum stream_references references;
	uint32_t references_at;       /* index of that option; 0: none */
	uint32_t idmp_at, idmp_words; /* IDMP has 3 words and IDMPAUTO 2; 0: neither was given */
};

/* With DELREF and ACKED, ~ only limits the work, as in Redis: single entries are trimmed, too. */
static inline bool
stream_options_regard_groups(const struct stream_options *o)
{
	return o->references == REFERENCES_DELETE || o->references == REFERENCES_ACKED;
}

/* adds: the call is XADD, else XTRIM. */
bool take_stream_options(struct server *server, struct call *call, bool adds,
			 struct stream_options *o, struct resp_writer *w);
/* Feeds replicas the call with the ID that was chosen and the exact result of trimming, and without
 * the options that Redis 7.0 does not have. full: stream_trim() ran out of memory. */
void feed_stream_options(struct server *server, struct call *call, const struct stream_options *o,
			 const struct stream_value *s, bool full);

void reply_stream_id(struct stream_id id, struct resp_writer *w);
/* Writes the walk's entry as [id, [field, value, ...]], which uses up its fields. */
void reply_stream_entry(struct stream_walk *at, struct resp_writer *w);
/* Writes the same two elements without the header of their array. */
void reply_id_and_fields(struct stream_walk *at, struct resp_writer *w);
/* An array of the first max entries of a range, or, backwards, of the last ones. */
void reply_stream_range(const struct stream_value *s, struct stream_id from, struct stream_id to,
			uint64_t max, bool backwards, struct resp_writer *w);
/* Finds the stream of the call's first key. *s is NULL if there is no such key. False: it
 * holds another type, and the error has been written. */
bool stream_find(struct server *server, struct call *call, struct stream_value **s,
		 struct resp_writer *w);
