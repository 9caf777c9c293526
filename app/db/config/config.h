/* app/db/config/config.h - every directive of redis.conf that we know: one table (config_table.c),
 * one struct of values.
 *
 *     a file's text    --> config_read()       --+
 *     argv after "--"  --> config_parse_args() --+--> config_set() --> struct config
 *     CONFIG SET --------------------------------+
 *
 * Each data lcore has a struct config of its own; CONFIG SET changes them all in a barrier. The
 * caller reads and writes files (app/sys/start/config_load.h). Names, defaults, ranges and error
 * texts are those of Redis 7.0 where it has the directive.
 *
 * - A directive without effect here accepts only values that promise nothing. Others are refused,
 *   with the remedy.
 * - At start only the final value is checked for that, so that a later line can override an
 *   earlier one. CONFIG SET checks at once.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/config/config_values.h"
#include "proto/base/span.h"

enum config_result {
	CONFIG_OK,
	CONFIG_UNKNOWN,    /* no such directive */
	CONFIG_BAD_VALUE,  /* reason in error */
	CONFIG_IMMUTABLE,  /* CONFIG SET of one that is fixed at start */
	CONFIG_PROTECTED,  /* CONFIG SET of one that enable-protected-configs forbids */
	CONFIG_REFUSED,    /* the value would promise something that does not happen */
	CONFIG_NO_FEATURE, /* the directive is of a feature that is absent, such as loadmodule */
	CONFIG_INCLUDE,    /* config_read() has met an include directive */
};

/* CONFIG SET takes one of these steps only if the row of a directive that it sets asks for that.
 * Memory limits, replication, the append-only file and the control lcore have no bit, and look
 * again after every CONFIG SET: they combine many directives with the node's state. */
enum config_step {
	APPLY_LISTENERS = 1, /* open the ports again, and configure stacks and sockets */
	APPLY_TLS = 2,       /* do that, and read the certificates again, even if no value is new */
	APPLY_SERVER = 4,    /* compute the values that each server derives from directives */
};

/* Sets the defaults. Returns false if libc's heap has no memory. Call config_free() in the end. */
bool config_init(struct config *config);
void config_free(struct config *config);
/* Overwrites *to, without freeing it, with a copy, which needs its own config_free(). Returns false
 * and leaves *to unchanged if there is no memory. */
bool config_copy(struct config *to, const struct config *from);
/* Returns whether CONFIG SET may change the directive: CONFIG_OK, CONFIG_IMMUTABLE,
 * CONFIG_PROTECTED or CONFIG_UNKNOWN. If it is known, *own is our spelling of name, a static
 * string. */
enum config_result config_find(const struct config *config, struct span name, const char **own);
/* Returns the bits of enum config_step for a known directive. */
unsigned config_steps(struct span name);
/* Returns whether CONFIG SET must refuse the directive while a data set is being loaded. */
bool config_waits_for_load(struct span name);
/*
 * Sets a directive, or explains in error why not. While starting, immutable ones may be set, and
 * refusals are left to config_next_problem(). Only config_find() reports CONFIG_PROTECTED.
 */
enum config_result config_set(struct config *config, const char *name, const char *value,
			      bool starting, char error[CONFIG_ERROR_MAX]);
/* The same for a value of any bytes. Only passwords may have a zero byte, or any length. */
enum config_result config_set_bytes(struct config *config, const char *name, struct span value,
				    bool starting, char error[CONFIG_ERROR_MAX]);
/* Returns whether the default user has a password, or can not be used at all. */
bool config_has_password(const struct config *config);
/* Turns protected-mode on, unless the directive is given. */
void config_protect_by_default(struct config *config);
/* Returns whether a start needs that directive: on a DPDK port, without a password. */
bool config_lacks_protected_mode(const struct config *config);
/* Returns whether protected mode refuses clients. It refuses all but those of the Unix
 * socket and of the loopback interface. */
bool config_is_protected(const struct config *config);
/* Returns where a known directive was written last. */
struct config_place config_place_of(const struct config *config, const char *name);
/* Returns whether a file or the command line has the directive. */
bool config_is_given(const struct config *config, const char *name);
/* Returns whether text can be a host name or an address. */
bool config_is_host(struct span text);
/* Returns how many databases the node has in its mode. */
uint32_t config_databases(const struct config *config);

/* ---- files and arguments ---- */

struct config_text { /* a file's text, being read */
	const char *at, *end;
	struct config_place place;
	const char *directive; /* of the line at place; NULL: it has no known one */
	/* With CONFIG_INCLUDE: the file, or pattern of files, to be read first. */
	char include[CONFIG_FILE_PATH_MAX];
};

/* Begins to read bytes, which are not copied and must stay until the last config_read(). */
void config_text_open(struct config_text *text, const char *bytes, size_t len, uint16_t file);
/* Applies the text's directives, and returns CONFIG_OK at its end. After CONFIG_INCLUDE, read
 * text->include and call again. Any other result is an error at text->place. */
enum config_result config_read(struct config *config, struct config_text *text,
			       char error[CONFIG_ERROR_MAX]);
/* Applies the options after EAL's "--", such as --port 6379. The caller handles --config. */
enum config_result config_parse_args(struct config *config, int argc, char *const *argv,
				     char error[CONFIG_ERROR_MAX]);
/* Returns how many of the arguments belong to the first option. */
int config_option_length(int argc, char *const *argv);

/* A reason why the node cannot start. */
struct config_problem {
	size_t next; /* begin with 0 */
	enum config_result result;
	struct config_place place;
	const char *directive; /* NULL: the reason names the directives */
	char reason[CONFIG_ERROR_MAX];
};

/* Finds the next problem. Returns false if there is none. */
bool config_next_problem(const struct config *config, struct config_problem *problem);
/* Gets the next warning. Begin with index 0; it returns the next index, or 0 at the end. */
size_t config_warning(const struct config *config, size_t index, struct config_place *place,
		      char text[CONFIG_WARNING_MAX]);

/* ---- shown and rewritten ---- */

/* Gets the next directive whose name or alias matches. index is as for config_warning(). */
size_t config_next(const struct config *config, struct span pattern, size_t index,
		   const char **name, char value[CONFIG_VALUE_MAX]);
/* Returns the whole value of a directive for which config_next() has given name and value. They
 * differ for a password that is long or has a zero byte. */
struct span config_whole_value(const struct config *config, const char *name, const char *value);
/* Writes the new file for CONFIG REWRITE to at: the old text with current values, and with
 * users_text in place of its user lines. Returns its length; if that exceeds size, call again with
 * more room. Returns SIZE_MAX without memory. */
size_t config_rewrite(const struct config *config, const char *old, size_t old_len, char *at,
		      size_t size);
