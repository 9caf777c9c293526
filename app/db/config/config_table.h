/* app/db/config/config_table.h - a row for each directive, shared by the files that set, show and
 * rewrite them.
 *
 * A row names the directive and its other names, the kind and range of its value, whether CONFIG
 * SET may change it and with which steps, and the field of struct config that code reads. A row
 * without a field has no effect here. If harmless is NULL, any value is accepted and note says why.
 * Otherwise other values than the harmless ones are refused or warned of, with note as the remedy.
 */
#pragma once
#include "app/db/config/config.h"

enum config_kind {
	KIND_BOOL,   /* yes, no */
	KIND_NUMBER, /* min to max */
	KIND_MEMORY, /* the same with units: 64mb */
	KIND_OCTAL,  /* a file mode */
	KIND_TEXT,
	KIND_SECRET, /* struct config_secret */
	KIND_WORD,   /* one of words */
	/* texts with a form of their own */
	KIND_FILE_NAME,    /* no path */
	KIND_HOST_NAME,    /* letters, digits, hyphens, dots */
	KIND_NODE_NAME,    /* no character that separates fields in nodes.conf */
	KIND_ENDPOINT,     /* an address that we announce on the bus */
	KIND_HOST,         /* an address or a host name that we announce to our primary */
	KIND_PERCENTILES,  /* numbers from 0 to 100 */
	KIND_SLOT_METRICS, /* slot_metrics.h */
	KIND_OOM_SCORES,   /* three numbers */
	KIND_LINE,         /* no control character, since INFO shows it */
	KIND_PROC_TITLE,   /* text and {variables} */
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
	KIND_REPLICA_SET,
	KIND_SERVICE_ADDRESS,
};

enum config_flag {
	FIXED = 1,     /* CONFIG SET cannot change it */
	PROTECTED = 2, /* CONFIG SET needs enable-protected-configs */
	WORDS = 4,     /* the value may be several words of a line */
	/* Stock files repeat Redis's default, which we cannot honour, so it is a warning at start
	 * and not an error. */
	WARN_ONLY = 8,
	HIDDEN = 16,      /* CONFIG GET shows it only when asked for its exact name */
	NOT_LOADING = 32, /* CONFIG SET cannot change it while a data set is loaded */
	/* The start chooses its default. CONFIG REWRITE writes it only if it was given. */
	DERIVED = 64,
	PERCENT = 128,  /* a size may be given as 10%, which is stored as -10 */
	OR_ZERO = 256,  /* 0 switches it off, and is valid although it is below min */
	PASSWORD = 512, /* passwords.h */
	/* Its value is made for one start, so CONFIG REWRITE never appends it. */
	ONE_START = 1024,
};

#define ALIASES_MAX 2

struct directive {
	const char *name;
	const char *aliases[ALIASES_MAX]; /* older or newer names of the same directive */
	enum config_kind kind;
	unsigned flags;
	unsigned steps;      /* enum config_step */
	const char *field;   /* its field in struct config; NULL: no code reads it */
	size_t offset, size; /* of that field; size is 0 without one */
	int64_t min, max;
	const char *initial;
	const char *words; /* of KIND_WORD: separated by ", " */
	const int *values; /* what its field holds for each of the words, or SHOWN_AS() */
	unsigned value_count;
	bool is_tuning; /* a value that is not harmless is accepted too, with a warning */
	/* The values that the node follows, separated by '|'. NULL: all. */
	const char *harmless;
	const char *note;
};

struct config_entry {
	char text[CONFIG_TEXT_MAX]; /* the value, if no code reads it */
	struct config_place place;  /* where it was written last */
	bool written;               /* in a file, an argument or by CONFIG SET */
	bool included;              /* in an included file */
	uint64_t included_digest;   /* config_digest() after the last such line */
};

extern const struct directive config_table[];
extern const size_t config_table_count;

/* These names occur in files, but are not directives here. */
struct config_absent {
	const char *name;
	const char *remedy; /* NULL: skipped, as Redis 7.0 does */
};

extern const struct config_absent config_absent[];
extern const size_t config_absent_count;

/* Returns the row of a directive, or NULL. *alias is 0 if name is the row's own, else the alias's
 * number from 1. */
const struct directive *config_row_of(struct span name, unsigned *alias);
/* Copies reason to error and returns CONFIG_BAD_VALUE. */
enum config_result config_bad(char error[CONFIG_ERROR_MAX], const char *reason);
/* These parse a directive's value from text, and format it as text. */
enum config_result config_take(struct config *config, const struct directive *row,
			       const char *value, char error[CONFIG_ERROR_MAX]);
void config_show(const struct config *config, const struct directive *row,
		 char value[CONFIG_VALUE_MAX]);
/* These do the same for the kinds from KIND_NETWORK on. */
enum config_result config_take_special(struct config *config, const struct directive *row,
				       const char *value, char error[CONFIG_ERROR_MAX]);
void config_show_special(const struct config *config, const struct directive *row,
			 char value[CONFIG_VALUE_MAX]);
/* These allocate and free a buffer on libc's heap. The first returns NULL without memory. */
[[nodiscard]] char *config_buffer_create(size_t size);
void config_buffer_free(void *buffer);
/* Parses a size such as "64mb". Returns false if it is malformed. */
bool config_parse_memory(const char *text, int64_t *value);
/* Copies the next word into word and returns the rest of the value. Returns NULL if there is no
 * word, or if it does not fit. */
const char *config_next_word(const char *at, char *word, size_t size);
/* Returns whether the value is one of the row's harmless ones. */
bool config_is_harmless(const struct directive *row, const char *value);

/* config_networks.c: ip, gateway and service-address, and whether they fit each other. */
enum config_result config_take_ip(struct config *config, const char *value, char *error);
enum config_result config_take_gateway(struct config *config, const char *value, char *error);
enum config_result config_take_service_address(struct config *config, const char *value,
					       char *error);
void config_show_networks(const struct config *config, bool gateways, char value[CONFIG_VALUE_MAX]);
enum config_result config_check_networks(const struct config *config, char *error);
