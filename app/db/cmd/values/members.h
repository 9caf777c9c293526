/* app/db/cmd/values/members.h - what the handlers of hashes, lists, sets and sorted sets share.
 *
 *     to read    members_find()
 *     to write   members_begin() --> members_make() if the key may be new
 *                                --> change m.c, and count in m.changed --> members_end()
 *
 * - A key never holds an empty collection: members_end() deletes it.
 * - members_begin() and members_end() make the calls that snapshots and replicas depend on
 *   (keyspace.h "Copy-on-write snapshot" and "Editing a collection").
 */
#pragma once
#include "app/db/cmd/command.h"
#include "app/db/store/builder.h"

struct members {
	struct server *server;
	struct key key;
	struct entry *entry;  /* NULL: the key is new */
	struct collection *c; /* NULL: there is none */
	uint64_t changed;     /* elements; the handler counts them */
	bool touched;         /* trigger WATCH, although no element has changed */
	bool quiet;           /* do not trigger WATCH: only a stream's groups have changed */
	/* For tree_compress(): where a list was edited, and how many items it has got. */
	uint64_t rank, pushed;
	size_t used;                 /* of the allocator, at the beginning */
	uint32_t errors;             /* of the reply, at the beginning */
	struct collection_view view; /* c may lie here; it begins unset */
};

static inline struct allocator *
members_allocator(const struct members *m)
{
	return m->server->data;
}

static inline const struct collection_rules *
members_rules(const struct members *m)
{
	return &m->server->rules;
}

/* Sets *c to the first key's collection, or to NULL if there is no such key. It may lie in
 * server->view. If the key has another type, it replies and returns false. */
bool members_find(struct server *server, struct call *call, enum value_type type,
		  struct collection **c, struct resp_writer *w);
/* Opens any key for writing, without counting a hit; m->c is NULL if it does not exist. If the key
 * has another type, it replies and returns false. */
bool members_begin(struct server *server, struct span name, enum value_type type, struct members *m,
		   struct resp_writer *w);
/* Creates m->c if it is NULL. Without memory it replies and returns false. */
bool members_make(struct members *m, enum value_type type, struct resp_writer *w);
/* Returns whether the key is new, and gets so many items that a builder is faster than single
 * insertions. */
bool members_are_built(const struct members *m, uint32_t items);
/* Begins a builder for about so many items. Without memory it returns false. */
bool members_builder(struct builder *b, struct server *server, struct allocator *a,
		     enum value_type type, uint64_t items);
/* Ends a builder, and returns its collection. If full is set, or memory runs out now, it replies
 * and returns NULL. */
struct collection *members_built(struct builder *b, bool full, struct resp_writer *w);
/* Makes m->c a collection that can be shared or replaced, if it is a view (embedded.h). Returns
 * false if there is no memory. */
bool members_detach(struct members *m);
/* Ends the write: adds a new key, stores a view, or deletes an emptied key. m->entry may move, and
 * m->c is NULL afterwards if it has been embedded. Without memory for a key that is new or has
 * grown, it drops the whole write, replies unless the handler has done so, and returns false. */
bool members_end(struct members *m, struct resp_writer *w);

/* Replies with an item's name or value, by reference if it is long. */
void reply_item_text(struct server *server, struct span text, struct blob *blob,
		     struct resp_writer *w);
/* Replies with the names, the values or both of count items, and leaves the cursor unset. */
void reply_items(struct server *server, struct tree_cursor *at, uint64_t count, bool names,
		 bool values, struct resp_writer *w);
/* Handles HSCAN, SSCAN and ZSCAN. */
void reply_members_scan(struct server *server, struct call *call, enum value_type type,
			struct resp_writer *w);
/* Handles HDEL and SREM. */
void remove_members(struct server *server, struct call *call, enum value_type type,
		    struct resp_writer *w);
/* Handles HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. with is the option that adds values or scores to
 * the reply, or NULL if the command has none. */
void reply_random_members(struct server *server, struct call *call, enum value_type type,
			  const char *with, struct resp_writer *w);
/* Parses the count of a pop, which must not be negative. On error it replies and returns false. */
bool take_pop_count(struct span word, int64_t *count, struct resp_writer *w);
/* Does the same, with the given error text. */
bool take_natural(struct span word, int64_t *value, const char *error, struct resp_writer *w);

struct pop_form {
	enum value_type type;
	size_t words;    /* how many replies pop() writes */
	struct span fed; /* the command that replicas get, with the key */
	void (*pop)(struct members *m, struct resp_writer *w); /* pops one; m is not empty */
};

/* Handles BLPOP, BZPOPMIN and their like: pops from the first key that exists, or blocks. */
void pop_or_wait(struct server *server, struct call *call, const struct pop_form *form,
		 struct resp_writer *w);
/* These are the arguments of LMPOP and ZMPOP: "numkeys key ... WHICH [COUNT count]". */
struct pop_order {
	uint32_t first, end; /* keys are argv[first ... end - 1] */
	bool last;           /* WHICH is RIGHT or MAX, not LEFT or MIN */
	uint64_t count;
};
/* Parses them from argv[at] on; WHICH must be one or other. On error it replies and returns
 * false. */
bool take_pop_order(struct call *call, uint32_t at, const char *one, const char *other,
		    struct pop_order *o, struct resp_writer *w);
/* Replicas get "command key count" in place of the call. */
void members_feed_pop(const struct members *m, struct span command, struct span key,
		      uint64_t count);

struct pop_some_form {
	enum value_type type;
	const char *words[2]; /* WHICH, in lower case */
	struct span fed[2];   /* the command that replicas get for each WHICH */
	/* Pops want items, which must exist, and returns how many it popped. */
	uint64_t (*pop)(struct members *m, bool last, uint64_t want, struct resp_writer *w);
};

/* Handles LMPOP and ZMPOP, or with waits BLMPOP and BZMPOP. */
void pop_some(struct server *server, struct call *call, bool waits,
	      const struct pop_some_form *form, struct resp_writer *w);
/* Replaces the key's value with c, or deletes the key if c is empty. It always takes ownership of
 * c. Without memory it replies and returns false. */
bool members_store(struct server *server, const struct key *key, struct collection *c,
		   struct resp_writer *w);

#define SEARCHED_IN_STEP 8u /* operands */

/* This looks for the members of one set or sorted set in others, while it is walked. Large sets are
 * all ordered by the same hash, and intsets by number, so each search begins where the last one
 * ended. */
struct member_search {
	const struct collection_rules *rules;
	const struct tree *walked;
	struct tree_cursor at[SEARCHED_IN_STEP + 1]; /* the last is for all further operands */
};

/* The caller then walks s->walked, which is collection_order() of c. */
void members_search_begin(struct member_search *s, const struct collection_rules *rules,
			  struct collection *c);
/* Looks for an item of s->walked in c, which is the operand with this number, or NULL if that is
 * empty. Returns a cursor at the member, or NULL. */
struct tree_cursor *members_search(struct member_search *s, uint32_t operand, struct collection *c,
				   const struct item *item);
/*
 * Prepares the difference of first and many other sets or sorted sets, each NULL if it is empty.
 * If other is much smaller than first, its members are added to the set *absorbed, so that one
 * lookup there replaces a lookup in each small operand. Returns false if other must still be
 * searched, because it is large or memory ran out. *absorbed is NULL at first; if it is set, the
 * caller destroys it with server->allocator.
 */
bool members_absorb(struct server *server, const struct collection *first, struct collection *other,
		    struct collection **absorbed);
/* Feeds the sorted set that a command has stored at this key as DEL and ZADD, in place of the
 * command. It is for calls that some stock servers would refuse, or run with another result. */
void members_feed_zset(struct server *server, struct span key);
/* From argv[first] on, a successful call has members, each with so many numbers before it. If one
 * of them is not double_is_portable(), this feeds the call with decimal numbers instead. */
void members_feed_numbers(struct server *server, const struct call *call, uint32_t first,
			  uint32_t numbers);
