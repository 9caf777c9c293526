/* app/db/exec/handler.h - helpers for command handlers: parsing arguments, finding keys, common
 * replies. Handlers get it through command.h. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/collection.h"
#include "proto/base/span.h"

struct blob;
struct call;
struct entry;
struct key;
struct resp_writer;
struct server;
struct session;

#define ERROR_SYNTAX      "ERR syntax error"
#define ERROR_TYPE        "WRONGTYPE Operation against a key holding the wrong kind of value"
#define ERROR_NOT_INTEGER "ERR value is not an integer or out of range"
#define ERROR_FLOAT       "ERR value is not a valid float"
#define ERROR_OOM         "OOM command not allowed when used memory > 'maxmemory'."
#define ERROR_TOO_LONG    "ERR string exceeds maximum allowed size (proto-max-bulk-len)"

bool span_is(struct span word, const char *text); /* ignores case; text must be lower case */
/* Returns whether word, ignoring case, is one of the blank-separated words. */
bool span_is_one_of(struct span word, const char *words);
/* Returns the longest string that a session may send or make. proto-max-bulk-len does not apply to
 * the commands of a primary, a migration source or a file: they have been accepted already. */
uint64_t string_limit(const struct server *server, const struct session *session);
/* Parses a 64-bit integer. On error it replies and returns false. */
bool take_integer(struct span word, int64_t *value, struct resp_writer *w);
/* Returns the key's entry, valid until the next write, or NULL. It counts no hit or miss, and
 * records no access. */
struct entry *find_key(struct server *server, struct span name);
/* Does the same after a command, to derive its events and what replicas get. It also finds a key
 * whose expiry lies in the past, as SET may leave it. */
struct entry *find_key_as_left(struct server *server, struct span name);
/* Counts a keyspace hit, or a miss if e is NULL. */
void count_lookup(struct server *server, const struct entry *e, struct span key);
/* Finds a key that the command reads: it counts a hit or a miss, and records the access. */
struct entry *read_key(struct server *server, struct span name);
/* These find a key that the command may change: they only record the access. */
struct entry *use_key(struct server *server, const struct key *key);
struct entry *use_key_named(struct server *server, struct span name);
/* These return the entry of the call's first key, or NULL, and count a hit or a miss. Only
 * find_first_key() records the access for eviction. */
struct entry *find_first_key(struct server *server, struct call *call);
struct entry *peek_first_key(struct server *server, struct call *call);
/* Returns true if e is NULL or has that type. Otherwise it writes the error. */
bool check_type(const struct entry *e, enum value_type type, struct resp_writer *w);
/* Replies with a string entry's value, or with null if e is NULL. */
void reply_value(struct server *server, const struct entry *e, struct resp_writer *w);
/* Replies with a blob of this server or, inside a barrier, of any other. The writer copies it or
 * takes a reference of its own. */
void reply_blob(struct server *server, struct blob *blob, struct resp_writer *w);
void reply_out_of_memory(struct resp_writer *w);
/* These write Redis 7.0's errors for a wrong arity and for bad subcommands. */
void reply_wrong_arity(struct resp_writer *w, const char *name);
void reply_unknown_subcommand(struct resp_writer *w, const struct call *call);
void reply_subcommand_syntax(struct resp_writer *w, struct call *call);
/* These are flags; 0 means milliseconds from now. */
enum expiry_form { EXPIRY_SECONDS = 1, EXPIRY_ABSOLUTE = 2 };
/* Converts an argument of that form to Unix ms. On error it replies and returns false. */
bool take_expiry(struct server *server, const struct call *call, struct span word, unsigned form,
		 uint64_t *expire_ms, struct resp_writer *w);
