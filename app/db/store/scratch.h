/* app/db/store/scratch.h - memory that a command takes in pieces, and frees at once. The caller
 * passes the same allocator each time. */
#pragma once
#include "app/db/store/embedded.h"

struct scratch { /* all zero: empty */
	struct scratch_chunk *last;
};

/* Returns size bytes that are aligned for a pointer, or NULL if there is no memory. */
[[nodiscard]] void *scratch_take(struct scratch *s, struct allocator *a, size_t size);
/* Makes a text from tree_item() outlast the cursor, by a copy if it needs one. Returns false if
 * there is no memory. */
[[nodiscard]] bool scratch_keep(struct scratch *s, struct allocator *a, const struct tree_cursor *c,
				struct span *text);
/* Sets *c as entry_open() would, or to NULL if e is NULL. Returns false if there is no memory. */
[[nodiscard]] bool scratch_open(struct scratch *s, struct allocator *a, const struct entry *e,
				struct collection **c);
void scratch_free(struct scratch *s, struct allocator *a);
