/* proto/base/shared_words.h - a sequence lock: one thread writes some bytes, and any thread may
 * read a consistent copy of them.
 *
 * The bytes are stored in atomic 64-bit words. Their version begins at 0, and is odd during a
 * write.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Stores count words from a source of any alignment. Only the one writer may call this. */
static inline void
shared_words_write(_Atomic uint32_t *version, _Atomic uint64_t *words, const void *from,
		   size_t count)
{
	atomic_fetch_add(version, 1);
	for (size_t i = 0; i < count; i++) {
		uint64_t word;
		memcpy(&word, (const char *)from + i * sizeof(word), sizeof(word));
		atomic_store(&words[i], word);
	}
	atomic_fetch_add(version, 1);
}

/* Copies count words, and sets *seen to their version, which is twice the number of writes. Returns
 * false if a write was under way: the copy must then be discarded. */
static inline bool
shared_words_read(const _Atomic uint32_t *version, const _Atomic uint64_t *words, void *to,
		  size_t count, uint32_t *seen)
{
	*seen = atomic_load(version);
	for (size_t i = 0; i < count; i++) {
		uint64_t word = atomic_load(&words[i]);
		memcpy((char *)to + i * sizeof(word), &word, sizeof(word));
	}
	return *seen % 2 == 0 && *seen == atomic_load(version);
}
