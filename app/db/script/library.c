/* app/db/script/library.c - libraries in a list; they and their functions also in hash tables. */
#include "app/db/script/library.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "app/db/script/first_line.h"

#define BAD_NAME                                                                                   \
	"Library names can only contain letters, numbers, or underscores(_) and must be at least " \
	"one character long"

static bool
is_name(const char *text, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (!isalnum((unsigned char)text[i]) && text[i] != '_')
			return false;
	return len > 0;
}

/* ---- names ---- */

/* This is FNV-1a. It needs no secret, because only who may run any code can choose these names. */
static uint64_t
hash_of(struct span name, bool ignores_case)
{
	uint64_t hash = UINT64_C(0xcbf29ce484222325);
	for (size_t i = 0; i < name.len; i++)
		hash = (hash ^ (uint8_t)(ignores_case ? tolower(name.at[i]) : name.at[i])) *
		       UINT64_C(0x100000001b3);
	return hash ^ hash >> 32;
}

static struct library *
find_library(const struct chain_table *libraries, struct span name)
{
	struct chain_node *n;
	LIST_FOREACH (n, chain_table_bucket(libraries, hash_of(name, false)), link)
		if (span_equal(span_of(((struct library *)n)->name), name))
			return (struct library *)n;
	return NULL;
}

static struct function *
find_function(const struct chain_table *functions, struct span name)
{
	struct chain_node *n;
	LIST_FOREACH (n, chain_table_bucket(functions, hash_of(name, true)), link) {
		struct function *f = (struct function *)n;
		if (strlen(f->name) == name.len &&
		    strncasecmp(f->name, (const char *)name.at, name.len) == 0)
			return f;
	}
	return NULL;
}

/* ---- the first line ---- */

/* Returns the library's name from its first line. On error it replies and returns NULL. */
static const char *
take_name(const struct first_line *line, struct resp_writer *w)
{
	const char *name = NULL;
	for (unsigned i = 1; i < line->count; i++) {
		if (strncasecmp(line->words[i], "name=", 5) != 0) {
			resp_errorf(w, "ERR Invalid metadata value given: %s", line->words[i]);
			return NULL;
		}
		if (name != NULL) {
			resp_error(w, "ERR Invalid metadata value, name argument was given "
				      "multiple times");
			return NULL;
		}
		name = line->words[i] + 5;
	}
	if (name == NULL)
		resp_error(w, "ERR Library name was not given");
	return name;
}

static const char *
take_first_line(struct span text, struct first_line *line, struct resp_writer *w)
{
	enum first_line_result result = first_line_read(text, line);
	if (text.len < 2 || memcmp(text.at, "#!", 2) != 0) {
		resp_error(w, "ERR Missing library metadata");
		return NULL;
	}
	if (result != FIRST_LINE_OK || line->count == 0) {
		resp_error(w, "ERR Invalid library metadata");
		return NULL;
	}
	const char *name = take_name(line, w), *engine = line->words[0] + 2;
	if (name == NULL)
		return NULL;
	if (!is_name(name, strlen(name))) {
		resp_error(w, "ERR " BAD_NAME);
		return NULL;
	}
	if (strcasecmp(engine, "lua") != 0) {
		resp_errorf(w, "ERR Engine '%s' not found", engine);
		return NULL;
	}
	return name;
}

/* ---- a library ---- */

struct library *
library_create(struct allocator *allocator, struct span text, uint32_t number,
	       struct resp_writer *w)
{
	struct first_line line;
	const char *name = take_first_line(text, &line, w);
	if (name == NULL)
		return NULL;
	size_t name_size = strlen(name) + 1;
	size_t size = sizeof(struct library) + name_size + text.len;
	struct library *library = allocator->alloc(allocator, size);
	if (library == NULL) {
		resp_error(w, "OOM command not allowed when used memory > 'maxmemory'.");
		return NULL;
	}
	*library = (struct library){.allocator = allocator, .size = size};
	library->named.hash = hash_of(span_of(name), false);
	chain_table_init(&library->functions);
	memcpy(library->name, name, name_size);
	uint8_t *copy = (uint8_t *)library->name + name_size;
	memcpy(copy, text.at, text.len);
	library->text = (struct span){copy, text.len};
	library->source = (struct script_source){.number = number,
						 .code = {copy + line.len, text.len - line.len}};
	return library;
}

void
library_free(struct library *library)
{
	struct allocator *a = library->allocator;
	chain_table_clear(&library->functions, a);
	while (library->first != NULL) {
		struct function *f = library->first;
		library->first = f->next;
		a->release(a, f, f->size);
	}
	a->release(a, library, library->size);
}

const char *
library_add_function(struct library *library, struct span name, const char *description,
		     unsigned flags)
{
	struct allocator *a = library->allocator;
	const char *text = (const char *)name.at;
	if (!is_name(text, name.len))
		return BAD_NAME;
	/* Redis accepts names that differ only in case, and crashes when it deletes them. */
	if (find_function(&library->functions, name) != NULL)
		return "Function already exists in the library";
	size_t described = description != NULL ? strlen(description) + 1 : 0;
	size_t size = sizeof(struct function) + name.len + 1 + described;
	struct function *f = a->alloc(a, size);
	if (f == NULL)
		return "not enough memory";
	*f = (struct function){.library = library, .size = size, .flags = (uint8_t)flags};
	memcpy(f->name, text, name.len);
	f->name[name.len] = '\0';
	if (description != NULL)
		f->description = memcpy(f->name + name.len + 1, description, described);
	if (library->last != NULL)
		library->last->next = f;
	else
		library->first = f;
	library->last = f;
	library->function_count++;
	f->named.hash = hash_of(name, true);
	chain_table_add(&library->functions, a, &f->named);
	return NULL;
}

/* ---- the registry ---- */

static void
names_init(struct registry_names *names)
{
	chain_table_init(&names->libraries);
	chain_table_init(&names->functions);
}

void
registry_init(struct registry *registry, struct allocator *allocator)
{
	*registry = (struct registry){.end = &registry->first, .allocator = allocator};
	names_init(&registry->names);
}

struct library *
registry_find(const struct registry *registry, struct span name)
{
	return find_library(&registry->names.libraries, name);
}

struct function *
registry_find_function(const struct registry *registry, struct span name)
{
	return find_function(&registry->names.functions, name);
}

static bool
libraries_collide(const struct registry *registry, struct library *added,
		  enum registry_policy policy, struct registry_names *seen, struct resp_writer *w)
{
	for (struct library *l = added; l != NULL; l = l->next) {
		if (find_library(&seen->libraries, span_of(l->name)) != NULL ||
		    (policy == REGISTRY_APPEND && registry_find(registry, span_of(l->name)))) {
			resp_errorf(w, "ERR Library %s already exists", l->name);
			return true;
		}
		chain_table_add(&seen->libraries, registry->allocator, &l->named);
	}
	return false;
}

/* seen has all libraries that are added, which replace those of the same name. */
static bool
functions_collide(const struct registry *registry, struct library *library,
		  enum registry_policy policy, struct registry_names *seen, struct resp_writer *w)
{
	chain_table_clear(&library->functions, library->allocator);
	for (struct function *f = library->first; f != NULL; f = f->next) {
		const struct function *old = registry_find_function(registry, span_of(f->name));
		bool stays = old != NULL && policy != REGISTRY_FLUSH &&
			     find_library(&seen->libraries, span_of(old->library->name)) == NULL;
		if (stays || find_function(&seen->functions, span_of(f->name)) != NULL) {
			resp_errorf(w, "ERR Function %s already exists", f->name);
			return true;
		}
		chain_table_add(&seen->functions, registry->allocator, &f->named);
	}
	return false;
}

/* Checks for name collisions before anything is added (rule "Adding is atomic"). */
static bool
collides(const struct registry *registry, struct library *added, enum registry_policy policy,
	 struct resp_writer *w)
{
	struct registry_names seen;
	names_init(&seen);
	bool found = libraries_collide(registry, added, policy, &seen, w);
	for (struct library *l = added; l != NULL && !found; l = l->next)
		found = functions_collide(registry, l, policy, &seen, w);
	chain_table_clear(&seen.libraries, registry->allocator);
	chain_table_clear(&seen.functions, registry->allocator);
	return found;
}

static void
take_in(struct registry *registry, struct library *library)
{
	library->next = NULL;
	library->link = registry->end;
	*registry->end = library;
	registry->end = &library->next;
	registry->libraries++;
	registry->functions += library->function_count;
	registry->bytes += library->size;
	chain_table_add(&registry->names.libraries, registry->allocator, &library->named);
	for (struct function *f = library->first; f != NULL; f = f->next) {
		chain_table_add(&registry->names.functions, registry->allocator, &f->named);
		registry->bytes += f->size;
	}
}

bool
registry_add(struct registry *registry, struct library *added, enum registry_policy policy,
	     struct resp_writer *w)
{
	if (collides(registry, added, policy, w))
		return false;
	if (policy == REGISTRY_FLUSH)
		registry_clear(registry);
	while (added != NULL) {
		struct library *next = added->next;
		struct library *old = registry_find(registry, span_of(added->name));
		if (old != NULL)
			registry_remove(registry, old);
		take_in(registry, added);
		added = next;
	}
	return true;
}

void
registry_remove(struct registry *registry, struct library *library)
{
	*library->link = library->next;
	if (library->next != NULL)
		library->next->link = library->link;
	else
		registry->end = library->link;
	registry->libraries--;
	registry->functions -= library->function_count;
	registry->bytes -= library->size;
	chain_table_remove(&registry->names.libraries, registry->allocator, &library->named);
	for (struct function *f = library->first; f != NULL; f = f->next) {
		chain_table_remove(&registry->names.functions, registry->allocator, &f->named);
		registry->bytes -= f->size;
	}
	library->next = registry->removed;
	registry->removed = library;
}

void
registry_clear(struct registry *registry)
{
	while (registry->first != NULL)
		registry_remove(registry, registry->first);
}
