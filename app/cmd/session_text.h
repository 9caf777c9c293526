/* app/cmd/session_text.h - describes a client for the log. */
#pragma once
#include <stddef.h>

struct server;
struct session;

/* Writes the session's line of CLIENT LIST, cut to fit size, and returns its length. */
size_t session_text(const struct server *server, const struct session *session, char *at,
		    size_t size);
