/* app/cmd/scripts/functions.h - libraries of functions into the registry and out of it: for
 * FUNCTION, files, and whole syncs.
 *
 * F1  What changes the registry is called inside a barrier, or before the lcores run.
 */
#pragma once
#include "app/script/library.h"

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
/* Opens and loads a library that a server has loaded before, so without a time limit. */
struct library *functions_read(struct server *server, struct span text, struct resp_writer *w);
void functions_drop(struct server_group *group, struct library *library);
/* As registry_add(); what is not added is dropped. */
bool functions_add(struct server *server, struct library *added, enum registry_policy policy,
		   struct resp_writer *w);
void functions_remove(struct server_group *group, struct library *library);
void functions_clear(struct server_group *group);
/* Frees the registry at shutdown. The interpreters may be gone already. */
void functions_free(struct server_group *group);

/* These bound the size of all libraries as RDB records, and write them. Both return bytes. */
size_t functions_records_max(const struct server_group *group);
size_t functions_write(const struct server_group *group, uint8_t *at, size_t size);
/* Returns the libraries in such records, linked by next. NULL: there are none, or the error has
 * been written. */
struct library *functions_read_records(struct server *server, struct span records,
				       struct resp_writer *w);
