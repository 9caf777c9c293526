/* app/db/cmd/scripts/functions.c - a new library is loaded in the shared interpreter, which finds
 * its errors and its functions' names. An lcore also loads it from the registry's text when it
 * first calls a proven function, so removing a library must visit the interpreters of all. */
#include "app/db/cmd/scripts/functions.h"

#include "app/db/cmd/scripts/scripting.h"
#include "proto/base/assert.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/writer.h"

#define LOAD_MAX_MS   500 /* FUNCTION LOAD, as in Redis */
#define AROUND_RECORD 10u /* opcode and length */
#define SCRATCH       4096u

static struct registry *
open_registry(struct server *server)
{
	struct allocator *a = server->allocator;
	struct server_group *group = server->group;
	if (group->functions == NULL) {
		group->functions = a->alloc(a, sizeof(*group->functions));
		if (group->functions != NULL)
			registry_init(group->functions, a);
	}
	return group->functions;
}

void
functions_drop(struct server_group *group, struct library *library)
{
	for (unsigned i = 0; i < group->count; i++) {
		struct interpreter *in =
			group->servers[i]->scripting->interpreters[SCRIPT_FUNCTION];
		if (in != NULL)
			interpreter_forget(in, library->source.number);
	}
	shared_interpreter_forget(group, library->source.number);
	library_free(library);
}

struct library *
functions_open(struct server *server, struct span text, struct resp_writer *w)
{
	struct registry *registry = open_registry(server);
	if (registry != NULL)
		return library_create(server->allocator, text, ++registry->numbers, w);
	reply_out_of_memory(w);
	return NULL;
}

bool
functions_load(struct server *server, struct library *library, bool limited, struct resp_writer *w)
{
	struct scripting *s = server->scripting;
	struct interpreter *in = shared_interpreter_take(s, w);
	if (limited)
		s->load_until = server_ticks(server) +
				UINT64_C(1000) * LOAD_MAX_MS * server->hooks.process.ticks_per_us;
	bool loaded = in != NULL && interpreter_load(in, library, w);
	if (in != NULL)
		shared_interpreter_return(s);
	s->load_until = 0;
	if (!loaded)
		functions_drop(server->group, library);
	return loaded;
}

struct library *
functions_read(struct server *server, struct span text, struct resp_writer *w)
{
	struct library *library = functions_open(server, text, w);
	return library != NULL && functions_load(server, library, false, w) ? library : NULL;
}

static void
drop_all(struct server_group *group, struct library *library)
{
	while (library != NULL) {
		struct library *next = library->next;
		functions_drop(group, library);
		library = next;
	}
}

static void
drop_removed(struct server_group *group)
{
	drop_all(group, group->functions->removed);
	group->functions->removed = NULL;
}

bool
functions_add(struct server *server, struct library *added, enum registry_policy policy,
	      struct resp_writer *w)
{
	struct server_group *group = server->group;
	bool fits = registry_add(group->functions, added, policy, w);
	drop_removed(group);
	if (!fits)
		drop_all(group, added);
	return fits;
}

void
functions_remove(struct server_group *group, struct library *library)
{
	registry_remove(group->functions, library);
	drop_removed(group);
}

void
functions_clear(struct server_group *group)
{
	if (group->functions == NULL)
		return;
	registry_clear(group->functions);
	scripting_end_interpreters(group, SCRIPT_FUNCTION);
	shared_interpreter_end(group);
	drop_removed(group);
}

void
functions_free(struct server_group *group)
{
	struct registry *registry = group->functions;
	if (registry == NULL)
		return;
	registry_clear(registry);
	while (registry->removed != NULL) {
		struct library *library = registry->removed;
		registry->removed = library->next;
		library_free(library);
	}
	registry->allocator->release(registry->allocator, registry, sizeof(*registry));
	group->functions = NULL;
}

/* ---- records ---- */

size_t
functions_records_max(const struct server_group *group)
{
	const struct registry *registry = group->functions;
	size_t size = 0;
	for (const struct library *l = registry != NULL ? registry->first : NULL; l != NULL;
	     l = l->next)
		size += l->text.len + AROUND_RECORD;
	return size;
}

size_t
functions_write(const struct server_group *group, uint8_t *at, size_t size)
{
	const struct registry *registry = group->functions;
	struct rdb_writer w;
	rdb_writer_init(&w, &(struct rdb_writer_options){.unsummed = true});
	bool whole = rdb_writer_window(&w, at, size);
	for (const struct library *l = registry != NULL ? registry->first : NULL; l != NULL;
	     l = l->next)
		whole = whole && rdb_write_function(&w, l->text);
	ASSERT(whole);
	return rdb_writer_take(&w);
}

/* The state of reading RDB data that holds only function libraries. */
struct records {
	struct server *server;
	struct rdb_reader reader;
	struct library *first, **end;
	uint8_t scratch[SCRATCH];
	uint8_t *room; /* for a text that is compressed */
	size_t room_len;
};

static bool
take_event(struct records *r, enum rdb_event event, struct resp_writer *w)
{
	struct allocator *a = r->server->allocator;
	const struct rdb_item *item = &r->reader.item;
	if (event == RDB_ROOM) {
		a->release(a, r->room, r->room_len);
		r->room_len = item->number;
		r->room = a->alloc(a, r->room_len);
		if (r->room == NULL) {
			r->room_len = 0;
			reply_out_of_memory(w);
			return false;
		}
		rdb_reader_room(&r->reader, r->room);
		return true;
	}
	if (event != RDB_FUNCTION) {
		resp_error(w, event == RDB_MORE ? "ERR Failed loading library payload"
						: "ERR given type is not a function");
		return false;
	}
	*r->end = functions_read(r->server, item->bytes, w);
	if (*r->end == NULL)
		return false;
	r->end = &(*r->end)->next;
	return true;
}

struct library *
functions_read_records(struct server *server, struct span records, struct resp_writer *w)
{
	const struct rdb_limits limits = {
		.string_max = records.len * 256, .count_max = 0, .size = UINT64_MAX};
	struct allocator *a = server->allocator;
	struct records r = {.server = server, .end = &r.first};
	struct span head = SPAN("REDIS0010");
	rdb_reader_init(&r.reader, &limits, r.scratch, sizeof(r.scratch));
	bool good = rdb_read(&r.reader, &head) == RDB_VERSION;
	for (bool ended = records.len == 0; good && !ended;) {
		enum rdb_event event = rdb_read(&r.reader, &records);
		good = take_event(&r, event, w);
		ended = event == RDB_FUNCTION && records.len == 0;
	}
	a->release(a, r.room, r.room_len);
	if (good)
		return r.first;
	drop_all(server->group, r.first);
	return NULL;
}
