/* app/db/exec/table/subcommand.h - a row for each subcommand: its flags are added to those of its
 * container's row, which says the rest.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct command;
struct resp_writer;
struct server;

struct subcommand {
	const char *name; /* "config|get" */
	/* This is NULL if the container's handler does not use run_subcommand(). */
	void (*run)(struct server *server, struct call *call, struct resp_writer *w);
	int16_t arity;  /* counts both words; -n means at least n */
	uint32_t flags; /* enum command_flag */
	int8_t key;     /* index of its key in argv, as in its container's row; 0: none */
	uint16_t does;  /* enum key_flag: what it does to that key */
	/* These are as in struct command. If since is NULL, the container's applies. */
	const char *since, *categories, *tips, *summary, *syntax;
	bool of_valkey;
};

/* Looks up a call's second word, ignoring case. Returns NULL if there is no such subcommand. */
const struct subcommand *subcommand_lookup(const struct command *container, struct span word);
/* This is the handler of a container. It checks the arity of the subcommand in argv[1] and runs it,
 * unless the call is only being queued by MULTI. */
void run_subcommand(struct server *server, struct call *call, struct resp_writer *w);
/* This is the handler of HELP. It lists the other subcommands. */
void reply_subcommand_help(struct server *server, struct call *call, struct resp_writer *w);
