/* app/db/store/keyspace_copy.c - copies a long string in steps: for a writer that must not change
 * the bytes to which others refer, or that needs more room, or for defragmentation. A node makes
 * one such copy at a time.
 *
 * The copy holds a reference to the original, so nobody changes that in place meanwhile. If the key
 * has another value at the end, the copy is dropped.
 */
#include "app/db/store/blob.h"
#include "app/db/store/keyspace_internal.h"

void
string_copy_begin(struct keyspace *ks, const struct entry *e, struct string_copy copy)
{
	copy.from = blob_ref(entry_blob(e));
	copy.hash = hash_of(ks, e);
	atomic_init(&copy.to->references, 1);
	copy.to->len = copy.from->len;
	copy.to->room = copy.from->room;
	ks->shared->copy = copy;
	atomic_store_explicit(&ks->shared->copy_runs, true, memory_order_relaxed);
}

static void
end(struct keyspace *ks, struct blob *unused)
{
	struct string_copy *copy = &ks->shared->copy;
	struct allocator *a = ks->allocator;
	if (copy->moves)
		a->used += a->usable(a, blob_size(copy->to));
	allocator_count_kept(a, -copy->kept);
	blob_release(a, unused);
	blob_release(a, copy->from);
	*copy = (struct string_copy){0};
	atomic_store_explicit(&ks->shared->copy_runs, false, memory_order_relaxed);
}

void
string_copy_cancel(struct keyspace *ks)
{
	if (ks->shared->copy.from != NULL)
		end(ks, ks->shared->copy.to);
}

static void
give_to_key(struct keyspace *ks, const struct string_copy *copy)
{
	uint32_t selected = ks->selected;
	keyspace_select(ks, copy->db);
	const struct entry *e = keyspace_find_hash(ks, copy->slot, copy->hash);
	bool is_current = e != NULL && entry_blob(e) == copy->from;
	if (is_current)
		set_outside((struct entry *)(uintptr_t)e, copy->to);
	keyspace_select(ks, selected);
	end(ks, is_current ? copy->from : copy->to);
}

void
string_copy_step(struct keyspace *ks, unsigned kb)
{
	struct string_copy *copy = &ks->shared->copy;
	size_t left = copy->from->len - copy->done, most = (size_t)kb << 10;
	size_t len = left < most ? left : most;
	memcpy(copy->to->bytes + copy->done, copy->from->bytes + copy->done, len);
	copy->done += len;
	ks->counters.work += len >> 10;
	if (!references_are_shared(&copy->from->references))
		string_copy_cancel(ks);
	else if (len == left && keyspace_lock(ks, copy->slot, LOCK_SPINS))
		give_to_key(ks, copy);
}

/* Returns memory that does not count as used until the old string is freed, so that no key is
 * evicted for it. Returns NULL if memory is short: the write then resizes the string. */
static struct blob *
larger_place(struct allocator *a, size_t size)
{
	enum overdraw before = allocator_allow(a, OVERDRAW_NONE);
	struct blob *blob = a->alloc(a, size);
	allocator_allow(a, before);
	if (blob == NULL || allocator_lack(a) > 0) {
		a->release(a, blob, size);
		return NULL;
	}
	a->used -= a->usable(a, size);
	return blob;
}

/* Returns false if there is no memory. */
static bool
copy_for_writer(struct keyspace *ks, const struct key *key, const struct entry *e, uint32_t room)
{
	struct allocator *a = ks->allocator;
	struct blob *blob = entry_blob(e);
	size_t size = sizeof(*blob) + blob->len + room;
	struct string_copy copy = {.db = ks->selected,
				   .slot = key->slot,
				   .moves = !references_are_shared(&blob->references)};
	copy.to = copy.moves ? larger_place(a, size) : a->alloc(a, size);
	if (copy.to == NULL)
		return false;
	if (!copy.moves && references_live(&blob->references) == 1)
		copy.kept = a->usable(a, size);
	allocator_count_kept(a, copy.kept);
	string_copy_begin(ks, e, copy);
	copy.to->room = room;
	return true;
}

size_t
keyspace_long_string(struct keyspace *ks, const struct key *key)
{
	const struct entry *e = keyspace_find(ks, key, 0);
	size_t len = e != NULL && entry_blob(e) != NULL ? entry_blob(e)->len : 0;
	return len >= LONG_STRING ? len : 0;
}

/* A needless copy lies behind the original and splits the free memory, so that a later size may fit
 * on neither side. */
static bool
has_room_in_place(const struct allocator *a, struct blob *blob, uint32_t room)
{
	size_t old_size = blob_size(blob), size = sizeof(*blob) + blob->len + room;
	return size == old_size || size <= a->usable(a, old_size) ||
	       (a->grows_in_place != NULL && a->grows_in_place(a, blob, old_size, size));
}

bool
keyspace_unshare(struct keyspace *ks, const struct key *key, uint32_t growth)
{
	const struct allocator *a = ks->allocator;
	const struct entry *e = keyspace_find(ks, key, 0);
	keyspace_edit(ks, key); /* a snapshot takes its reference now */
	struct blob *blob = entry_blob(e);
	uint32_t room =
		growth > blob->room ? growth + blob_spare_room(blob->len + growth) : blob->room;
	if (!references_are_shared(&blob->references) && has_room_in_place(a, blob, room))
		return true;
	uint32_t held = ks->held_count;
	bool waits = !keyspace_lock(ks, LOCK_DEFRAG, 0) || ks->shared->copy.from != NULL ||
		     copy_for_writer(ks, key, e, room);
	keyspace_unlock(ks, held);
	return !waits;
}
