/* app/config/config_table.h - a row for each directive, shared by the files that set, show and
 * rewrite them.
 *
 * A row names the directive and its other names, the kind and range of its value, whether CONFIG
 * SET may change it, and the field of struct config that code reads (size > 0). Without a field,
 * note says why no value has a meaning here; or harmless has the values that ask for nothing, and
 * note says what to do instead of setting another one.
 */
#pragma once
#include "app/config/config.h"

enum config_kind {
	KIND_BOOL,   /* yes, no */
	KIND_NUMBER, /* min to max */
	KIND_MEMORY, /* the same with units: 64mb */
	KIND_TEXT,
	KIND_WORD, /* one of words */
	/* texts with a form of their own */
	KIND_FILE_NAME,   /* no path */
	KIND_HOST_NAME,   /* letters, digits, hyphens, dots */
	KIND_ENDPOINT,    /* an address that others are told */
	KIND_PERCENTILES, /* numbers from 0 to 100 */
	KIND_OOM_SCORES,  /* three numbers */
	KIND_PROC_TITLE,  /* text and {variables} */
	/* read by functions of their own, in config_special.c */
	KIND_NETWORK,
	KIND_ADDRESS,
	KIND_PRIMARY,
	KIND_IDLE_MODE,
	KIND_OUTPUT_LIMITS,
	KIND_EVENTS,
	KIND_EVICTION,
	KIND_SAVE,
	KIND_SHUTDOWN,
};

enum config_flag {
	FIXED = 1,     /* CONFIG SET cannot change it */
	PROTECTED = 2, /* CONFIG SET needs enable-protected-configs */
	WORDS = 4,     /* the value may be several words of a line */
	/* Files repeat Redis's default, which asks for more than there is: a warning
	 * at start instead of a refusal. */
	FORGIVING = 8,
};

#define ALIASES_MAX 2

struct directive {
	const char *name;
	const char *aliases[ALIASES_MAX]; /* older or newer names of the same directive */
	enum config_kind kind;
	unsigned flags;
	const char *field;   /* its field in struct config; NULL: no code reads it */
	size_t offset, size; /* where that is; size 0: nowhere */
	int64_t min, max;
	const char *initial;
	const char *words; /* of KIND_WORD: separated by ", " */
	/* Values that may be written, separated by '|', the first stands for all; NULL: any. */
	const char *harmless;
	const char *note;
};

struct config_entry {
	char text[CONFIG_TEXT_MAX]; /* the value, if no code reads it */
	struct config_place place;  /* where it was written last */
	bool written;               /* in a file, an argument or by CONFIG SET */
};

extern const struct directive config_table[];
extern const size_t config_table_count;

/* Names that are no directives here, but stand in files. */
struct config_absent {
	const char *name;
	const char *remedy; /* NULL: skipped, as Redis 7.0 does */
};

extern const struct config_absent config_absent[];
extern const size_t config_absent_count;

/* *alias: which of its names that is, 0: its own. NULL: unknown. */
const struct directive *config_row_of(struct span name, unsigned *alias);
enum config_result config_bad(char error[CONFIG_ERROR_MAX], const char *reason);
/* These parse a directive's value from text, and format it as text. */
enum config_result config_take(struct config *config, const struct directive *row,
			       const char *value, char error[CONFIG_ERROR_MAX]);
void config_show(const struct config *config, const struct directive *row,
		 char value[CONFIG_VALUE_MAX]);
/* The kinds from KIND_NETWORK on. */
enum config_result config_take_special(struct config *config, const struct directive *row,
				       const char *value, char error[CONFIG_ERROR_MAX]);
void config_show_special(const struct config *config, const struct directive *row,
			 char value[CONFIG_VALUE_MAX]);
/* "64mb" and the like. */
bool config_parse_memory(const char *text, int64_t *value);
/*
 * Copies the next word into word and returns the rest of the value. NULL: there is no word, or it
 * does not fit.
 */
const char *config_next_word(const char *at, char *word, size_t size);
/* These parse the directive user, and check that it agrees with requirepass. */
enum config_result config_take_user(struct config *config, const char *value,
				    char error[CONFIG_ERROR_MAX]);
bool config_user_holds(const struct config *config, char error[CONFIG_ERROR_MAX]);
/* Whether a value is among the harmless ones of its row. */
bool config_is_harmless(const struct directive *row, const char *value);
