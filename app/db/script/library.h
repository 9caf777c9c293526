/* app/db/script/library.h - libraries of functions: one registry for all lcores.
 *
 *     FUNCTION LOAD --library_create()--> interpreter_load() registers its functions
 *                   --registry_add()----> found by FCALL on every lcore
 *
 * - The registry changes only while all lcores stand still, and the texts in it not at all: a
 *   caller that has found a function may use it to the end of its command.
 * - Rule "Adding is atomic". Adding is all or nothing: a collision of names leaves the registry as
 *   it was.
 * Names of functions are found in any case, those of libraries as they are written.
 */
#pragma once
#include <stdint.h>

#include "app/db/script/interpreter.h"
#include "app/db/store/allocator.h"
#include "app/db/store/chain_table.h"
#include "proto/base/span.h"
#include "proto/resp/writer.h"

struct function {
	struct chain_node named; /* first; in the table of its library, later of the registry */
	struct function *next;   /* in its library, in the order of registration */
	struct library *library;
	const char *description; /* NULL: none */
	size_t size;
	uint8_t flags; /* enum script_flag */
	_Atomic enum script_reach reach;
	char name[];
};

struct library {
	struct chain_node named; /* first */
	struct library *next;
	struct library **link; /* in the registry: what points to it */
	struct function *first, *last;
	struct chain_table functions; /* until registry_add() */
	struct allocator *allocator;
	size_t size;
	struct script_source source;
	struct span text; /* with its first line */
	uint32_t function_count;
	char name[]; /* the text lies behind it */
};

struct registry_names {
	struct chain_table libraries, functions;
};

struct registry {
	struct library *first, **end;
	struct library *removed; /* to be freed once no interpreter has their functions */
	struct registry_names names;
	uint32_t libraries, functions;
	uint64_t bytes;
	uint32_t numbers;            /* the last number that a library was given */
	struct allocator *allocator; /* the allocator of this struct and its tables */
};

/* These say what happens to existing libraries when others are added. */
enum registry_policy {
	REGISTRY_APPEND,  /* a new one with an existing name is refused */
	REGISTRY_REPLACE, /* an existing one with the same name is removed */
	REGISTRY_FLUSH,   /* all existing ones are removed */
};

/* Creates a library without functions, with a copy of text. number must never be used for another.
 * If the first line is wrong or there is no memory, it replies with the error and returns NULL. */
[[nodiscard]] struct library *library_create(struct allocator *allocator, struct span text,
					     uint32_t number, struct resp_writer *w);
/* Frees a library that is in no registry, and its functions. */
void library_free(struct library *library);
/* Adds a function to the library, and copies the texts. Returns NULL, or a static string that says
 * why it was refused. */
const char *library_add_function(struct library *library, struct span name, const char *description,
				 unsigned flags);

/* The registry must stay in place. It owns no memory once it is empty. */
void registry_init(struct registry *registry, struct allocator *allocator);
/* These return the library or function of that name, or NULL. */
struct library *registry_find(const struct registry *registry, struct span name);
struct function *registry_find_function(const struct registry *registry, struct span name);
/* Adds the libraries of the list added, which is linked by next, and takes ownership of them. On
 * error it replies and returns false, and they are still the caller's. */
bool registry_add(struct registry *registry, struct library *added, enum registry_policy policy,
		  struct resp_writer *w);
/* These move libraries to registry->removed. */
void registry_remove(struct registry *registry, struct library *library);
void registry_clear(struct registry *registry);
