/* app/db/cmd/scripts/functions.h - adds function libraries to the registry
 * (app/db/script/library.h) and removes them, for FUNCTION, RDB files and full syncs.
 *
 *     functions_open() --> functions_load() --> functions_add() --> functions_remove()
 *
 * A library is the caller's from functions_open() to functions_add(), then the registry's.
 *
 * - Rule "Libraries change in a barrier". Functions that create or free a library, or change the
 *   registry, are called inside a barrier, or before the lcores run.
 */
#pragma once
#include "app/db/script/library.h"

struct server;
struct server_group;

/*
 * Creates a library from its text, without functions and outside the registry. NULL: the error has
 * been written.
 */
struct library *functions_open(struct server *server, struct span text, struct resp_writer *w);
/*
 * Runs the library's text to register its functions; with limited, under a time limit. False: the
 * error has been written, and the library is freed.
 */
bool functions_load(struct server *server, struct library *library, bool limited,
		    struct resp_writer *w);
/* Opens and loads a library that a server has loaded before, so without a time limit. NULL: the
 * error has been written. */
struct library *functions_read(struct server *server, struct span text, struct resp_writer *w);
/* Frees a library that is not in the registry, and what the interpreters keep of it. */
void functions_drop(struct server_group *group, struct library *library);
/* Adds libraries that are linked by next, all or none. False: a name is taken; the error has been
 * written, and they are freed. */
bool functions_add(struct server *server, struct library *added, enum registry_policy policy,
		   struct resp_writer *w);
/* Takes a library out of the registry and frees it. */
void functions_remove(struct server_group *group, struct library *library);
/* Frees all libraries, and ends the interpreters of functions. */
void functions_clear(struct server_group *group);
/* Frees the registry at shutdown. The interpreters may be gone already. */
void functions_free(struct server_group *group);

/* These bound the size of all libraries as RDB records, and write them. Both return bytes. size
 * must be at least that bound. */
size_t functions_records_max(const struct server_group *group);
size_t functions_write(const struct server_group *group, uint8_t *at, size_t size);
/* Returns the libraries in such records, linked by next. NULL: there are none, or the error has
 * been written. */
struct library *functions_read_records(struct server *server, struct span records,
				       struct resp_writer *w);
