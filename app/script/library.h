/* app/script/library.h - libraries of functions: one registry for all lcores.
 *
 *     FUNCTION LOAD --library_create()--> interpreter_load() registers its functions
 *                   --registry_add()----> found by FCALL on every lcore
 *
 * L1  The registry changes only while all lcores stand still, and the texts in it not at all: a
 *     caller that has found a function may use it to the end of its command.
 * L2  Adding is all or nothing: a collision of names leaves the registry as it was.
 * Names of functions are found in any case, those of libraries as they are written.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/script/interpreter.h"
#include "app/store/allocator.h"
#include "proto/base/span.h"
#include "proto/resp/writer.h"

#define REGISTRY_BUCKETS 256u

struct function {
	struct function *next;   /* of its library, in the order in which they were registered */
	struct function *beside; /* of its bucket */
	struct library *library;
	const char *description; /* NULL: none */
	size_t size;
	uint8_t flags;         /* enum script_flag */
	_Atomic uint8_t reach; /* enum script_reach */
	char name[];
};

struct library {
	struct library *next;
	struct function *first, *last;
	struct allocator *allocator;
	size_t size;
	struct script_source source;
	struct span text; /* with its first line */
	uint32_t function_count;
	char name[]; /* the text lies behind it */
};

struct registry {
	struct library *first;
	struct library
		*removed; /* its owner frees them, once no interpreter keeps their functions */
	struct function *buckets[REGISTRY_BUCKETS];
	uint32_t libraries, functions;
	uint64_t bytes;
	uint32_t numbers;            /* ever given to libraries */
	struct allocator *allocator; /* whose memory the registry itself is; its owner's */
};

/* What happens to libraries that are there. */
enum registry_policy {
	REGISTRY_APPEND,  /* one of the same name refuses the new one */
	REGISTRY_REPLACE, /* it goes */
	REGISTRY_FLUSH,   /* all go */
};

/* number: never used for another library. NULL: the first line is wrong or there is no memory; the
 * error has been written. */
struct library *library_create(struct allocator *allocator, struct span text, uint32_t number,
			       struct resp_writer *w);
void library_free(struct library *library);
/* NULL: it was added; else why not. */
const char *library_add_function(struct library *library, struct span name, const char *description,
				 unsigned flags);

/* NULL: not here. */
struct library *registry_find(const struct registry *registry, struct span name);
struct function *registry_find_function(const struct registry *registry, struct span name);
/* added: linked by next; the registry's from then on. False: the error has been written, and they
 * are still the caller's. */
bool registry_add(struct registry *registry, struct library *added, enum registry_policy policy,
		  struct resp_writer *w);
/* These move libraries to registry->removed. */
void registry_remove(struct registry *registry, struct library *library);
void registry_clear(struct registry *registry);
