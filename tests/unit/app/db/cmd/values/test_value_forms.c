/* tests/unit/app/db/cmd/values/test_value_forms.c - random commands give the same replies and
 * values on two servers, of which one keeps its collections in the plain, allocated form. The other
 * embeds or compresses them, and is sometimes refused memory. */
#include <stdio.h>
#include <stdlib.h>

#include "app/db/cmd/values/rdb_value.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture ours, plain;
static struct prng prng;
static unsigned text_max, embedded, compressed;

static const char *const keys[] = {"l0", "l1", "s0", "s1", "h0", "h1", "z0", "z1", "out"};

static unsigned
draw(unsigned bound)
{
	return (unsigned)prng_below(&prng, bound);
}

/* Replaces ? with 0 or 1, # with a number below 10, ~ with an index and $ with a text. */
static void
expand(const char *form, char *line)
{
	for (; *form != '\0'; form++) {
		unsigned id = draw(24);
		if (*form == '?' || *form == '#')
			*line++ = (char)('0' + draw(*form == '?' ? 2 : 10));
		else if (*form == '~')
			line += sprintf(line, "%d", (int)draw(600) - 300);
		else if (*form != '$')
			*line++ = *form;
		else if (id % 3 == 0)
			line += sprintf(line, "%lld", (id % 2 ? -1 : 1) * (1LL << id * 2));
		else
			line += sprintf(line, "t%0*u", (int)(id * id * text_max / 576), id);
	}
	*line = '\0';
}

static struct entry *
find(struct session_fixture *t, const char *name, struct key *key)
{
	keyspace_key(t->server->keys, (struct span){(const uint8_t *)name, strlen(name)}, key);
	return keyspace_find(t->server->keys, key, 0);
}

static void
detach_plain(const char *name)
{
	struct key key;
	struct collection_view view;
	struct entry *e = find(&plain, name, &key);
	if (e != NULL && entry_open(e, &view) == &view.c)
		ck_assert(keyspace_detach(plain.server->keys, &key, &e, &view) != NULL);
}

static struct blob *
dump(struct session_fixture *t, const struct entry *e)
{
	return rdb_value_dump(t->server->data, e, &t->server->rules, RDB_VERSION_NEWEST);
}

static void
compare(const char *name, const char *line)
{
	struct key key;
	struct collection_view view;
	struct tree_cursor at;
	const struct entry *x = find(&ours, name, &key), *y = find(&plain, name, &key);
	ck_assert_msg((x == NULL) == (y == NULL), "%s after %.60s", name, line);
	if (x == NULL)
		return;
	struct collection *c = entry_open(x, &view);
	collection_check(c);
	tree_seek(collection_order(c), collection_count(c) / 2, &at);
	embedded += c == &view.c;
	compressed += at.at[0].node->form == LEAF_COMPRESSED;
	struct blob *a = dump(&ours, x), *b = dump(&plain, y);
	ck_assert_msg(a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0 &&
			      entry_expire_ms(x) == entry_expire_ms(y),
		      "%s after %.60s", name, line);
	blob_release(ours.server->data, a);
	blob_release(plain.server->data, b);
}

/* A form that begins with ! changes all or nothing, and so can be refused memory. */
static void
step(const char *form, bool compares)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	bool refuses = *form == '!' && draw(4) == 0;
	expand(form + (*form == '!'), line);
	size_t used = ours.memory.table.used;
	ours.memory.refuse_in = refuses ? 1 + draw(3) : 0;
	const char *got = session_fixture_line(&ours, line);
	ours.memory.refuse_in = 0;
	if (!(ours.call.command->flags & COMMAND_WRITE))
		ck_assert_uint_eq(ours.memory.table.used, used);
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++)
		detach_plain(keys[i]);
	if (!refuses || strncmp(got, "-OOM", 4) != 0)
		ck_assert_msg(strcmp(got, session_fixture_line(&plain, line)) == 0, "%.60s", line);
	else
		ck_assert_str_eq(strchr(got, '\n'), "\n");
	for (size_t i = 0; compares && i < sizeof(keys) / sizeof(*keys); i++)
		compare(keys[i], line);
}

static void
begin(unsigned seed, unsigned longest)
{
	prng_seed(&prng, seed);
	text_max = longest;
	session_fixture_open(&ours, NULL, 0);
	session_fixture_open(&plain, NULL, 0);
}

static void
end(void)
{
	keyspace_check(ours.server->keys);
	session_fixture_close(&ours);
	session_fixture_close(&plain);
}

START_TEST(embedded_collections_behave_as_allocated_ones)
{
	static const char *const forms[] = {
		"!LPUSH l? $",
		"RPUSH l? $ $ $ $",
		"LPOP l? #",
		"RPOP l?",
		"!LSET l? # $",
		"!LINSERT l? AFTER $ $",
		"LREM l? 0 $",
		"LTRIM l? ? -2",
		"!LMOVE l? l? LEFT RIGHT",
		"!LMOVE l? l? LEFT LEFT",
		"!LMOVEM l? l? RIGHT LEFT COUNT 3 OBO",
		"LRANGE l? 0 -1",
		"LPOS l? $ RANK -1",
		"!SORT l? ALPHA BY h*->t1 GET h0->* STORE out",
		"!SADD s? $",
		"SADD s? # $ $ $",
		"SREM s? $ $ #",
		"!SMOVE s? s? $",
		"!SINTER s0 s1 s0",
		"!SUNIONSTORE s? s0 s1",
		"SDIFFSTORE s? s? s? s?",
		"SMISMEMBER s? $ $",
		"!HSET h? # $",
		"HSET h? $ $ $ $",
		"HDEL h? $ $ #",
		"!HINCRBY h? # ~",
		"HGETALL h?",
		"HGETDEL h? FIELDS 2 $ #",
		"HEXPIRE h1 100 FIELDS 1 $",
		"DEL h1",
		"!ZADD z? ~ $",
		"ZADD z? # $ #000000000# $",
		"!ZINCRBY z? 0.# $",
		"ZREM z? $ $",
		"ZPOPMAX z? 2",
		"ZRANGE z? 0 -1 REV WITHSCORES",
		"!ZUNIONSTORE z? 2 z? s?",
		"!ZRANGESTORE z? z? 1 5",
		"GEOSEARCH z? FROMLONLAT -179 -85 BYRADIUS 900 km ASC",
		"!COPY z? out REPLACE",
		"!RENAME s0 s1",
		"EXPIRE l? 100#",
		"PERSIST l?",
		"OBJECT ENCODING s?",
	};
	for (unsigned seed = 0; seed < 3; seed++) {
		begin(seed, (unsigned[]){12, 60, 240}[seed]);
		for (unsigned i = 0; i < 3000; i++)
			step(forms[draw(sizeof(forms) / sizeof(*forms))], true);
		end();
	}
	ck_assert_uint_gt(embedded, 10000);
}
END_TEST

START_TEST(compressed_lists_behave_as_plain_ones)
{
	static const char *const forms[] = {
		"!LPUSH l? $",
		"RPUSH l? $ $",
		"LPUSH l? $ $",
		"LPOP l? #",
		"RPOP l?",
		"!LSET l? ~ $",
		"!LINSERT l? BEFORE $ $",
		"LREM l? 1# $",
		"LREM l? -1# $",
		"!LMOVE l? l? LEFT RIGHT",
		"!LMOVEM l? l? RIGHT LEFT COUNT 5# BULK",
		"LINDEX l? ~",
		"LRANGE l? 1## 2##",
		"LPOS l? $ RANK -2 COUNT 0",
		"SORT_RO l? ALPHA LIMIT 1## 20",
		"OBJECT ENCODING l?",
		"!COPY l? out REPLACE",
		"SORT l? BY nosort STORE out",
	};
	for (unsigned seed = 0; seed < 4; seed++) {
		begin(seed, seed % 2 ? 200 : 480);
		ck_assert_str_eq(
			session_fixture_line(&ours, seed < 2 ? "CONFIG SET list-compress-depth 1"
							     : "CONFIG SET list-compress-depth 2"),
			"+OK\r\n");
		for (unsigned i = 0; i < 600; i++) {
			for (unsigned k = 0; i % 150 == 0 && k < 500; k++)
				step("RPUSH l? $ $", false);
			step(i % 150 == 149 ? "LTRIM l? 1## -1##"
					    : forms[draw(sizeof(forms) / sizeof(*forms))],
			     i % 20 == 0);
		}
		end();
	}
	ck_assert_uint_gt(compressed, 100);
}
END_TEST

static void
repeat(const char *form, unsigned times)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	for (unsigned i = 0; i < times; i++) {
		snprintf(line, sizeof(line), form, i);
		ck_assert(*session_fixture_line(&ours, line) != '-');
	}
}

static long
memory_of(const char *key)
{
	char line[64];
	snprintf(line, sizeof(line), "MEMORY USAGE %s SAMPLES 0", key);
	return strtol(session_fixture_line(&ours, line) + 1, NULL, 10);
}

START_TEST(a_list_shrinks_when_most_elements_are_removed)
{
	for (unsigned depth = 0; depth < 2; depth++) {
		begin(0, 0);
		repeat(depth ? "CONFIG SET list-compress-depth 1" : "PING", 1);
		repeat("RPUSH l0 done-done-done-done-done done-done-done-done-done "
		       "done-done-done-done-done done-done-done-done-done "
		       "done-done-done-done-done waiting-job-%012u",
		       3000);
		long before = memory_of("l0");
		repeat("LREM l0 0 done-done-done-done-done", 1);
		ck_assert_int_le(memory_of("l0"), depth ? before : before / 2);
		end();
	}
}
END_TEST

START_TEST(a_hash_is_embedded_again_without_its_long_value)
{
	begin(0, 0);
	repeat("HSET h%u a 1", 2);
	repeat("HSET h1 b %0300u", 1);
	repeat("HDEL h1 b", 1);
	ck_assert_int_le(memory_of("h1"), memory_of("h0") + 8);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("value_forms", embedded_collections_behave_as_allocated_ones,
			 compressed_lists_behave_as_plain_ones,
			 a_list_shrinks_when_most_elements_are_removed,
			 a_hash_is_embedded_again_without_its_long_value);
}
