/* tests/unit/app/data/persist/rdb_files.h - loads RDB files into a server fixture, and compares the
 * keys with what redis-server found in them. */
#pragma once
#include <stdio.h>

#include "app/data/persist/rdb/rdb_keys.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define FILE_MAX  (1u << 20)
#define LOADED_MS 1797926400000ull /* when redis-server read them */

/* A row of a folder's expected.tsv. */
struct expected_file {
	char name[128];
	char keys[16];   /* DBSIZE */
	char digest[64]; /* DEBUG DIGEST; "-": neither it nor the key count is known */
};

static inline struct span
read_file(const char *folder, const char *name)
{
	static uint8_t bytes[FILE_MAX];
	char path[1024];
	snprintf(path, sizeof(path), "%s/%s", folder, name);
	FILE *f = fopen(path, "rb");
	ck_assert_msg(f != NULL, "%s", path);
	size_t len = fread(bytes, 1, sizeof(bytes), f);
	ck_assert_uint_lt(len, sizeof(bytes));
	fclose(f);
	return (struct span){bytes, len};
}

/* Loads the file in pieces of the given size. */
static inline enum rdb_keys_refusal
load(struct server_fixture *d, struct span file, struct rdb_keys *keys, size_t piece)
{
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	bool only_reads = keys->only_reads;
	rdb_keys_init(keys, d->group.servers[0], &d->allocator, file.len);
	keys->only_reads = only_reads;
	keys->dead_ms = d->unix_ms = LOADED_MS;
	while (refusal == RDB_KEYS_TAKEN && !keys->done && file.len > 0) {
		struct span in = {file.at, file.len < piece ? file.len : piece};
		size_t len = in.len;
		refusal = rdb_keys_read(keys, &in);
		file.at += len;
		file.len -= len;
	}
	rdb_keys_free(keys);
	return refusal;
}

static inline void
check_file(const char *folder, const struct expected_file *file, enum rdb_keys_refusal refusal)
{
	static struct rdb_keys keys;
	struct span bytes = read_file(folder, file->name);
	char text[128];
	for (size_t piece = 97; piece < FILE_MAX; piece *= 1000) {
		struct server_fixture *d = server_fixture_open(1);
		/* A dry run touches no key, and finds every refusal but that of a bad value. */
		keys.only_reads = true;
		enum rdb_keys_refusal found = load(d, bytes, &keys, piece);
		ck_assert_msg(found == (refusal == RDB_KEYS_BAD_VALUE ? RDB_KEYS_TAKEN : refusal),
			      "%s, dry run: refusal %d", file->name, found);
		ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
		keys.only_reads = false;
		found = load(d, bytes, &keys, piece);
		ck_assert_msg(found == refusal, "%s: refusal %d", file->name, found);
		ck_assert_msg(found != RDB_KEYS_TAKEN || keys.done, "%s has no end", file->name);
		if (refusal == RDB_KEYS_TAKEN && strcmp(file->digest, "-") != 0) {
			snprintf(text, sizeof(text), ":%s\r\n", file->keys);
			ck_assert_msg(strcmp(say(d, "DBSIZE"), text) == 0, "%s: %s", file->name,
				      d->reply);
			snprintf(text, sizeof(text), "+%s\r\n", file->digest);
			ck_assert_msg(strcmp(say(d, "DEBUG DIGEST"), text) == 0, "%s: %s",
				      file->name, d->reply);
		}
		server_fixture_close(d);
	}
}

/* Checks each file in the folder's expected.tsv, and returns their number. refusal_of may be NULL
 * if all of them must load. */
static inline unsigned
check_folder(const char *folder, enum rdb_keys_refusal (*refusal_of)(const char *name))
{
	struct expected_file file;
	char path[1024];
	unsigned files = 0;
	snprintf(path, sizeof(path), "%s/expected.tsv", folder);
	FILE *table = fopen(path, "r");
	ck_assert_msg(table != NULL, "%s", path);
	while (fscanf(table, "%127s %15s %63s", file.name, file.keys, file.digest) == 3) {
		if (strcmp(file.name, "file") == 0)
			continue;
		check_file(folder, &file,
			   refusal_of != NULL ? refusal_of(file.name) : RDB_KEYS_TAKEN);
		files++;
	}
	fclose(table);
	return files;
}
