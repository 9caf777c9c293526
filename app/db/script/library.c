/* app/db/script/library.c - libraries in a list, functions in chains by the hash of their names. */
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
	for (const struct function *f = library->first; f != NULL; f = f->next)
		if (strlen(f->name) == name.len && strncasecmp(f->name, text, name.len) == 0)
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
	return NULL;
}

/* ---- the registry ---- */

static unsigned
bucket_of(const char *name, size_t len)
{
	uint32_t hash = 0;
	for (size_t i = 0; i < len; i++)
		hash = hash * 31 + (uint32_t)tolower((unsigned char)name[i]);
	return hash % REGISTRY_BUCKETS;
}

struct library *
registry_find(const struct registry *registry, struct span name)
{
	for (struct library *l = registry->first; l != NULL; l = l->next)
		if (strlen(l->name) == name.len && memcmp(l->name, name.at, name.len) == 0)
			return l;
	return NULL;
}

struct function *
registry_find_function(const struct registry *registry, struct span name)
{
	const char *text = (const char *)name.at;
	for (struct function *f = registry->buckets[bucket_of(text, name.len)]; f != NULL;
	     f = f->beside)
		if (strlen(f->name) == name.len && strncasecmp(f->name, text, name.len) == 0)
			return f;
	return NULL;
}

static bool
has_function(const struct library *library, const char *name)
{
	for (const struct function *f = library->first; f != NULL; f = f->next)
		if (strcasecmp(f->name, name) == 0)
			return true;
	return false;
}

/* Returns whether a library of that name is among those that are added. */
static bool
is_replaced(const struct library *added, const char *name)
{
	for (; added != NULL; added = added->next)
		if (strcmp(added->name, name) == 0)
			return true;
	return false;
}

static bool
functions_collide(const struct registry *registry, const struct library *added,
		  const struct library *one, enum registry_policy policy, struct resp_writer *w)
{
	for (const struct function *f = one->first; f != NULL; f = f->next) {
		const struct function *other = registry_find_function(registry, span_of(f->name));
		bool taken =
			other != NULL && policy != REGISTRY_FLUSH &&
			!(policy == REGISTRY_REPLACE && is_replaced(added, other->library->name));
		for (const struct library *l = added; l != one && !taken; l = l->next)
			taken = has_function(l, f->name);
		if (taken) {
			resp_errorf(w, "ERR Function %s already exists", f->name);
			return true;
		}
	}
	return false;
}

/* Checks for name collisions before anything is added (rule "Adding is atomic"). */
static bool
collides(const struct registry *registry, const struct library *added, enum registry_policy policy,
	 struct resp_writer *w)
{
	for (const struct library *l = added; l != NULL; l = l->next)
		if (is_replaced(l->next, l->name) ||
		    (policy == REGISTRY_APPEND && registry_find(registry, span_of(l->name)))) {
			resp_errorf(w, "ERR Library %s already exists", l->name);
			return true;
		}
	for (const struct library *l = added; l != NULL; l = l->next)
		if (functions_collide(registry, added, l, policy, w))
			return true;
	return false;
}

static void
take_in(struct registry *registry, struct library *library)
{
	struct library **end = &registry->first;
	while (*end != NULL)
		end = &(*end)->next;
	*end = library;
	library->next = NULL;
	registry->libraries++;
	registry->functions += library->function_count;
	registry->bytes += library->size;
	for (struct function *f = library->first; f != NULL; f = f->next) {
		struct function **bucket = &registry->buckets[bucket_of(f->name, strlen(f->name))];
		f->beside = *bucket;
		*bucket = f;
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
	struct library **at = &registry->first;
	while (*at != library)
		at = &(*at)->next;
	*at = library->next;
	registry->libraries--;
	registry->functions -= library->function_count;
	registry->bytes -= library->size;
	for (struct function *f = library->first; f != NULL; f = f->next) {
		struct function **place = &registry->buckets[bucket_of(f->name, strlen(f->name))];
		while (*place != f)
			place = &(*place)->beside;
		*place = f->beside;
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
