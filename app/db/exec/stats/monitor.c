/* app/db/exec/stats/monitor.c - formats a call as Redis does. Secrets are redacted, and admin
 * commands are not shown. */
#include "app/db/exec/stats/monitor.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/table/subcommand.h"

#define HEAD_MAX (48u + SESSION_PATH_MAX) /* time, database, address */

static size_t
put_word(char *at, struct span word)
{
	static const char special[] = "\n\r\t\a\b\"\\", letters[] = "nrtab\"\\";
	size_t len = 0;
	at[len++] = ' ';
	at[len++] = '"';
	for (size_t i = 0; i < word.len; i++) {
		uint8_t c = word.at[i];
		const char *found = c != '\0' ? strchr(special, c) : NULL;
		if (found != NULL) {
			at[len++] = '\\';
			at[len++] = letters[found - special];
		} else if (c >= ' ' && c <= '~') {
			at[len++] = (char)c;
		} else {
			at[len++] = '\\';
			at[len++] = 'x';
			at[len++] = "0123456789abcdef"[c >> 4];
			at[len++] = "0123456789abcdef"[c & 15];
		}
	}
	at[len++] = '"';
	return len;
}

static bool
is_shown(const struct call *call)
{
	const struct subcommand *sub = call_subcommand(call);
	bool again = call->blocked_client != NULL &&
		     call->blocked_client->ready != 0; /* it was shown before it blocked */
	return !again &&
	       ((call->command->flags | (sub != NULL ? sub->flags : 0)) & COMMAND_ADMIN) == 0;
}

static const char *
sender(const struct server *server, const struct session *session, char text[SESSION_PATH_MAX])
{
	if (session->flags & SESSION_SCRIPT)
		return "lua";
	if (!session_is_local(session))
		return session_origin(session)->address;
	snprintf(text, SESSION_PATH_MAX, "unix:%.*s", SESSION_PATH_MAX - 6,
		 server->config.unixsocket);
	return text;
}

void
monitor_send(struct server *server, const struct call *call)
{
	struct allocator *a = server->allocator;
	size_t size = HEAD_MAX;
	if (!is_shown(call))
		return;
	for (uint32_t i = 0; i < call->argc; i++)
		size += 4 * call->argv[i].len + sizeof(PRIVATE_WORD) + 3;
	char *line = a->alloc(a, size);
	if (line == NULL)
		return;
	char path[SESSION_PATH_MAX];
	uint64_t us = server_wall_us(server);
	size_t len =
		(size_t)snprintf(line, HEAD_MAX, "+%lu.%06lu [%u %s]", us / 1000000, us % 1000000,
				 call->session->db, sender(server, call->session, path));
	for (uint32_t i = 0; i < call->argc; i++)
		len += put_word(line + len,
				call_word_is_private(call, i) ? SPAN(PRIVATE_WORD) : call->argv[i]);
	line[len++] = '\r';
	line[len++] = '\n';
	pubsub_send(server, CHANNEL_MONITOR, SPAN(""), (struct span){(uint8_t *)line, len}, false);
	a->release(a, line, size);
}

static void
cmd_monitor(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	if (pubsub_count(s, CHANNEL_MONITOR) > 0)
		return; /* Redis sends no reply either */
	if (!pubsub_subscribe(server, s, CHANNEL_MONITOR, SPAN(""))) {
		reply_out_of_memory(w);
		return;
	}
	s->flags |= SESSION_MONITOR;
	resp_simple(w, "OK");
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"monitor", cmd_monitor, 1, ADMIN | NOSCRIPT | LOADING | STALE, SCOPE_BARRIER,
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous", "Shows every command as it runs")},
};
/* clang-format on */

const struct command_list monitor_commands = COMMAND_LIST(rows);
