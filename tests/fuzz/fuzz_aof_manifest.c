/* tests/fuzz/fuzz_aof_manifest.c - a manifest is refused, or each of its entries survives being
 * written and read again. */
#include <stdlib.h>

#include "proto/aof/manifest.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

static void
check_round_trip(const struct manifest_entry *entry)
{
	char text[MANIFEST_LINE_MAX];
	struct manifest_entry again;
	struct manifest manifest = {.entries = &again};
	size_t line, len = manifest_format(entry, text);
	ASSERT(strchr(entry->name, '/') == NULL);
	if (len == 0)
		return;
	ASSERT(manifest_parse((struct span){(uint8_t *)text, len}, &manifest, &line) ==
	       MANIFEST_OK);
	ASSERT(manifest.count == 1 && strcmp(again.name, entry->name) == 0);
	ASSERT(again.seq == entry->seq && again.type == entry->type);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct span text = {data, size};
	struct manifest manifest = {malloc(manifest_entries_max(text) * sizeof(*manifest.entries)),
				    0};
	size_t line;
	ASSERT(manifest.entries != NULL);
	if (manifest_parse(text, &manifest, &line) == MANIFEST_OK)
		for (size_t i = 0; i < manifest.count; i++)
			check_round_trip(&manifest.entries[i]);
	free(manifest.entries);
	return 0;
}
