/* app/db/cmd/session_text.h - describes a client as CLIENT LIST does. */
#pragma once
#include <stddef.h>

struct server;
struct session;

#define SESSION_FLAGS_MAX 24

/* Writes Redis's flag letters as a C string, or N if none applies. */
void session_flag_letters(const struct session *s, char text[SESSION_FLAGS_MAX]);
/* Writes the session's line of CLIENT LIST, cut to fit size, and returns its length. */
size_t session_text(const struct server *server, const struct session *session, char *at,
		    size_t size);
