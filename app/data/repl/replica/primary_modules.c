/* app/data/repl/replica/primary_modules.c - in HELLO's answer, only the modules are nested arrays.
 * Each begins with "name" and its name. */
#include "app/data/repl/replica/primary_modules.h"

#include <string.h>

#include "app/sys/threads/ipc/notes.h"
#include "proto/resp/reply.h"

#define MODULE_DEPTH 3u /* of the elements of a module's array */

/* Valkey lists its scripting engine, which has no data. */
static void
add_name(struct primary_modules *m, struct span name)
{
	size_t len = strlen(m->names);
	if (span_equal(name, SPAN("lua")) || len + 1 + name.len >= sizeof(m->names))
		return;
	m->names[len++] = ' ';
	for (size_t i = 0; i < name.len; i++)
		m->names[len++] = (char)(name.at[i] > ' ' && name.at[i] <= '~' ? name.at[i] : '?');
}

size_t
primary_modules_read(struct primary_modules *known, struct span in, struct notes *notes)
{
	const struct reply_limits limits = {HELLO_SIZE_MAX, HELLO_SIZE_MAX, HELLO_SIZE_MAX};
	struct primary_modules found = {""};
	struct reply_reader reader = {0};
	struct reply_token token = {0};
	struct span rest = in;
	for (unsigned index = 0; !token.done;) {
		enum reply_status status = reply_next(&reader, &limits, &rest, &token);
		if (status != REPLY_TOKEN)
			return status == REPLY_MORE && in.len < HELLO_SIZE_MAX ? 0 : SIZE_MAX;
		if (token.depth < MODULE_DEPTH)
			index = 0;
		else if (token.first && index++ == 1 && token.kind == REPLY_BULK)
			add_name(&found, token.text);
	}
	if (found.names[0] != '\0' && strcmp(found.names, known->names) != 0)
		notes_add(notes, NOTE_WARNING,
			  "The primary has modules that this node lacks:%s. Replication stops if "
			  "they store data. Deny their commands on the primary with an ACL rule.",
			  found.names);
	*known = found;
	return in.len - rest.len;
}
