/* app/db/exec/handler.c - the helpers of command handlers. */
#include "app/db/exec/handler.h"

#include <stdckdint.h>
#include <string.h>
#include <strings.h>

#include "app/db/exec/server_internal.h"
#include "app/db/store/blob.h"
#include "proto/base/compiler.h"
#include "proto/base/number.h"

bool
span_is(struct span word, const char *text)
{
	for (size_t i = 0; i < word.len; i++) {
		unsigned wanted = (uint8_t)text[i],
			 case_bit = (wanted | 0x20) - 'a' < 26 ? 0x20 : 0;
		if (wanted == 0 || (word.at[i] | case_bit) != (wanted | case_bit))
			return false;
	}
	return text[word.len] == '\0';
}

bool
span_is_one_of(struct span word, const char *words)
{
	for (const char *p = words; *p != '\0';) {
		size_t len = strcspn(p, " ");
		if (len == word.len && strncasecmp(p, (const char *)word.at, len) == 0)
			return true;
		p += len + (p[len] == ' ');
	}
	return false;
}

uint64_t
string_limit(const struct server *server, const struct session *session)
{
	uint64_t limit = server->config.proto_max_bulk_len;
	return limit > STRING_LEN_MAX || (session->flags & SESSION_PRIMARY) ? STRING_LEN_MAX
									    : limit;
}

bool
take_integer(struct span word, int64_t *value, struct resp_writer *w)
{
	if (number_parse(word.at, word.len, value))
		return true;
	resp_error(w, ERROR_NOT_INTEGER);
	return false;
}

static struct entry *
find_at(struct server *server, struct span name, uint64_t unix_ms)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	return keyspace_find(server->keys, &key, unix_ms);
}

struct entry *
find_key(struct server *server, struct span name)
{
	return find_at(server, name, server->unix_ms);
}

struct entry *
find_key_as_left(struct server *server, struct span name)
{
	return find_at(server, name, 0);
}

void
count_lookup(struct server *server, const struct entry *e, struct span key)
{
	if (e != NULL) {
		server->counters.keyspace_hits++;
		return;
	}
	server->counters.keyspace_misses++;
	notify_key(server, NOTIFY_MISS, "keymiss", key);
}

ALWAYS_INLINE struct entry *
use_key(struct server *server, const struct key *key)
{
	struct entry *e = keyspace_find(server->keys, key, server->unix_ms);
	if (e != NULL)
		keyspace_touch(server->keys, e);
	return e;
}

struct entry *
use_key_named(struct server *server, struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	return use_key(server, &key);
}

struct entry *
read_key(struct server *server, struct span name)
{
	struct entry *e = use_key_named(server, name);
	count_lookup(server, e, name);
	return e;
}

ALWAYS_INLINE struct entry *
peek_first_key(struct server *server, struct call *call)
{
	struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	count_lookup(server, e, (struct span){call->key.at, call->key.len});
	return e;
}

ALWAYS_INLINE struct entry *
find_first_key(struct server *server, struct call *call)
{
	struct entry *e = peek_first_key(server, call);
	if (e != NULL)
		keyspace_touch(server->keys, e);
	return e;
}

bool
check_type(const struct entry *e, enum value_type type, struct resp_writer *w)
{
	if (e == NULL || e->type == type)
		return true;
	resp_error(w, ERROR_TYPE);
	return false;
}

void
reply_blob(struct server *server, struct blob *blob, struct resp_writer *w)
{
	struct span value = {blob->bytes, blob->len};
	if (blob->len >= RESP_REF_MIN && w->sink->by_reference != NULL &&
	    references_live(&blob->references) < REFERENCES_LIVE_MAX)
		resp_bulk_reference(w, value, blob_release, server->data, blob_ref(blob));
	else
		resp_bulk(w, value);
}

ALWAYS_INLINE void
reply_value(struct server *server, const struct entry *e, struct resp_writer *w)
{
	struct blob *blob = e != NULL ? entry_blob(e) : NULL;
	if (e == NULL)
		resp_null(w);
	else if (blob != NULL)
		reply_blob(server, blob, w);
	else
		resp_bulk(w, entry_value(e));
}

void
reply_out_of_memory(struct resp_writer *w)
{
	resp_error(w, ERROR_OOM);
}

void
reply_wrong_arity(struct resp_writer *w, const char *name)
{
	resp_errorf(w, "ERR wrong number of arguments for '%s' command", name);
}

bool
take_expiry(struct server *server, const struct call *call, struct span word, unsigned form,
	    uint64_t *expire_ms, struct resp_writer *w)
{
	int64_t value;
	if (!take_integer(word, &value, w))
		return false;
	bool overflow = (form & EXPIRY_SECONDS) && ckd_mul(&value, value, 1000);
	if ((form & EXPIRY_ABSOLUTE) == 0 && !overflow)
		overflow = ckd_add(&value, value, (int64_t)server->wall_ms);
	if (overflow) {
		resp_errorf(w, "ERR invalid expire time in '%s' command", call->command->name);
		return false;
	}
	*expire_ms = (uint64_t)value;
	return true;
}
