/* app/cmd/values/members.h - what the handlers of hashes, lists, sets and sorted sets share: a
 * key's collection, found, altered, and put back.
 *
 *     members_find()                             to read
 *     members_begin() --> alter e.c --> members_end()      to write; begin makes none where there
 *                                                          is none: members_make()
 *
 * M1  A key never holds an empty collection: members_end() deletes it.
 * M2  What is altered is guarded before and counted after (keyspace.h K5, K6), so that snapshots
 *     and replicas miss nothing.
 */
#pragma once
#include "app/cmd/command.h"
#include "app/store/collection.h"

struct members {
	struct server *server, *holder; /* of the key; its allocator is the collection's */
	struct key key;
	struct entry *entry;  /* NULL: the key is new */
	struct collection *c; /* NULL: there is none */
	uint64_t changed;     /* elements; the handler counts them */
	bool touched;         /* WATCH sees a change, though no element has changed */
	bool quiet;           /* WATCH sees none, though there is one: groups of a stream */
};

static inline struct allocator *
members_allocator(const struct members *m)
{
	return m->holder->data;
}

static inline const struct collection_rules *
members_rules(const struct members *m)
{
	return &m->holder->rules;
}

/* Sets *c to the first key's collection, or to NULL if there is no such key. False: it holds
 * another type, the error has been written. */
bool members_find(struct server *server, struct call *call, enum value_type type,
		  struct collection **c, struct resp_writer *w);
/*
 * Opens any key for writing, without counting a hit; m->c is NULL if it does not exist. False: it
 * holds another type, and the error has been written.
 */
bool members_begin(struct server *server, struct span name, enum value_type type, struct members *m,
		   struct resp_writer *w);
/* Creates the collection of a new key. False: no memory, and the error has been written. */
bool members_make(struct members *m, enum value_type type, struct resp_writer *w);
/* False: a new key found no room, nothing has changed, the error has been written. */
bool members_end(struct members *m, struct resp_writer *w);

/* Replies with an item's name or value, by reference if it is long. */
void reply_item_text(struct server *server, struct span text, struct blob *blob,
		     struct resp_writer *w);
/* Replies with the names, the values or both of count items, and moves the cursor past them. */
void reply_items(struct server *server, struct tree_cursor *at, uint64_t count, bool names,
		 bool values, struct resp_writer *w);
/* HSCAN, SSCAN, ZSCAN: argv[2] is the cursor. */
void reply_members_scan(struct server *server, struct call *call, enum value_type type,
			struct resp_writer *w);
/* HDEL, SREM: the names in argv[2 ...]. */
void remove_members(struct server *server, struct call *call, enum value_type type,
		    struct resp_writer *w);
/* HRANDFIELD, SRANDMEMBER, ZRANDMEMBER: "key [count [WITH...]]"; with: that last word, NULL: there
 * is none. With it the reply has values, or scores. */
void reply_random_members(struct server *server, struct call *call, enum value_type type,
			  const char *with, struct resp_writer *w);
/* The count of a pop. False: it is no number, or negative, the error has been written. */
bool take_pop_count(struct span word, int64_t *count, struct resp_writer *w);
/* The same with an error of its own. */
bool take_natural(struct span word, int64_t *value, const char *error, struct resp_writer *w);

struct pop_form {
	enum value_type type;
	size_t words;                                          /* it writes */
	struct span told;                                      /* to replicas, with the key */
	void (*pop)(struct members *m, struct resp_writer *w); /* one, of those that are there */
};

/* BLPOP, BZPOPMIN and their like: keys and a timeout. From the first key that has something;
 * if none has, the client waits. */
void pop_or_wait(struct server *server, struct call *call, const struct pop_form *form,
		 struct resp_writer *w);
/* LMPOP, ZMPOP: "numkeys key ... WHICH [COUNT count]". */
struct pop_order {
	uint32_t first, end; /* keys are argv[first ... end - 1] */
	bool last;           /* WHICH is the second of the two words that it may be */
	uint64_t count;
};
/* at: where numkeys stands. False: the error has been written. */
bool take_pop_order(struct call *call, uint32_t at, const char *one, const char *other,
		    struct pop_order *o, struct resp_writer *w);
/* Replicas get "command key count" in place of the call. */
void members_feed_pop(const struct members *m, struct span command, struct span key,
		      uint64_t count);

struct pop_some_form {
	enum value_type type;
	const char *words[2]; /* WHICH, in lower case */
	struct span told[2];  /* to replicas, for each */
	/* want: no more than there are. Returns how many came out. */
	uint64_t (*pop)(struct members *m, bool last, uint64_t want, struct resp_writer *w);
};

/* LMPOP, ZMPOP; waits: BLMPOP, BZMPOP, with a timeout in front. From the first key that is
 * there. */
void pop_some(struct server *server, struct call *call, bool waits,
	      const struct pop_some_form *form, struct resp_writer *w);
/*
 * Replaces the key's value with c, or deletes the key if c is empty. It always takes ownership of
 * c. False: no memory, and the error has been written.
 */
bool members_store(struct server *server, const struct key *key, struct collection *c,
		   struct resp_writer *w);
