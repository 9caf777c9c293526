/* app/db/config/config_text.h - what the readers and the writer of configuration files share.
 * config.h has the functions that read whole texts. */
#pragma once
#include "app/db/config/config.h"

/* Bytes: the zero after the name, an empty value, and the last zero. */
#define CONFIG_LINE_EXTRA 4

struct directive;

/* Returns where the line that begins at at has its LF or CR, or end. */
const char *config_end_of_line(const char *at, const char *end);
/* Returns the name of a line's directive, and its values in *value, without quotes and escapes.
 * Both lie in buffer, which needs room for the line and CONFIG_LINE_EXTRA bytes. A comment has an
 * empty name. */
const char *config_split_line(const char *at, const char *end, char *buffer, const char **value);
/* Returns whether the place is in an included file, which CONFIG REWRITE leaves alone. */
bool config_is_included(const struct config *config, struct config_place place);
/* Returns a checksum of the directive's value. */
uint64_t config_digest(const struct config *config, const struct directive *row);
/* Writes the path of name as seen from folder, which may be empty. False: it is too long. */
bool config_path_join(char path[CONFIG_FILE_PATH_MAX], const char *folder, const char *name);
