/* app/db/cmd/values/cmd_migrate.c - MIGRATE: its arguments, and which of them are keys. transfer.h
 * moves the keys, and app/node/requests has the connection. */
#include "app/db/cmd/command.h"
#include "app/db/cmd/values/transfer.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/table/command_list.h"

#define OPTIONS_FROM       6u
#define TIMEOUT_DEFAULT_MS 1000
#define TIMEOUT_MAX_MS     (INT64_MAX / 2000)

/* Returns how many arguments an option takes. */
static uint32_t
words_behind(struct span word)
{
	if (span_is(word, "auth2"))
		return 2;
	return span_is(word, "auth") ? 1 : 0;
}

/* The form is MIGRATE host port key|"" db timeout ... [KEYS key ...]. As in Redis, keys are found
 * even if other arguments are invalid. */
bool
migrate_keys(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	if (argc < OPTIONS_FROM)
		return false;
	*out = (struct call_keys){.first = 3};
	for (uint32_t i = OPTIONS_FROM; i < argc; i++) {
		if (!span_is(argv[i], "keys")) {
			i += words_behind(argv[i]);
			continue;
		}
		if (argv[3].len > 0)
			return false;
		if (i + 1 < argc)
			*out = (struct call_keys){i + 1, i + 2 < argc ? i + 2 : 0, argc - 1, 1};
		break;
	}
	return true;
}

/* Parses the option at *i, and moves *i to its last word. On error it replies and returns false. */
static bool
take_option(const struct call *call, uint32_t *i, struct transfer_order *o, struct resp_writer *w)
{
	struct span word = call->argv[*i];
	uint32_t more = call->argc - 1 - *i;
	if (span_is(word, "copy")) {
		o->copy = true;
	} else if (span_is(word, "replace")) {
		o->replace = true;
	} else if (span_is(word, "auth") && more >= 1) {
		o->password = call->argv[++*i];
	} else if (span_is(word, "auth2") && more >= 2) {
		o->user = call->argv[++*i];
		o->password = call->argv[++*i];
	} else {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	return true;
}

static bool
take_order(const struct call *call, struct transfer_order *o, struct resp_writer *w)
{
	const struct span *argv = call->argv;
	int64_t timeout_ms;
	*o = (struct transfer_order){
		.host = argv[1], .port = argv[2], .keys = &argv[3], .count = 1};
	for (uint32_t i = OPTIONS_FROM; i < call->argc; i++) {
		if (!span_is(argv[i], "keys")) {
			if (!take_option(call, &i, o, w))
				return false;
			continue;
		}
		if (argv[3].len > 0) {
			resp_error(w, "ERR When using MIGRATE KEYS option, the key argument must "
				      "be set to the empty string");
			return false;
		}
		o->keys = &argv[i + 1];
		o->count = call->argc - 1 - i;
		break;
	}
	if (!take_integer(argv[5], &timeout_ms, w) || !take_integer(argv[4], &o->db, w))
		return false;
	if (timeout_ms <= 0)
		timeout_ms = TIMEOUT_DEFAULT_MS;
	o->timeout_ms = (uint64_t)(timeout_ms < TIMEOUT_MAX_MS ? timeout_ms : TIMEOUT_MAX_MS);
	return true;
}

static void
cmd_migrate(struct server *server, struct call *call, struct resp_writer *w)
{
	struct transfer_order order;
	if (!take_order(call, &order, w))
		return;
	struct transfer *t = transfer_create(server, &order);
	if (t == NULL) {
		reply_out_of_memory(w);
		return;
	}
	if (transfer_found(t) == 0) {
		resp_simple(w, "NOKEY");
	} else if (call_is_inside(call)) {
		transfer_reply(t, server->hooks.lcore.migrate_inside(server->hooks.lcore.owner, t),
			       w);
	} else if (!server->hooks.serve.migrate(server->hooks.serve.owner, call, t)) {
		resp_error(w, "ERR MIGRATE is not available in this context");
	} else {
		return; /* it is answered later */
	}
	transfer_free(t);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"migrate", cmd_migrate, -6, WRITE, SCOPE_MIGRATE, KEYS_AT(3, 3, 1),
	 .find_keys = migrate_keys,
	 SPECS({RW | ACCESS | DELETE, 3, 0, 1},
	       {RW | ACCESS | DELETE | INCOMPLETE, -2, -1, 1, .keyword = "KEYS"}), FEED(LATER),
	 EVENTS(SILENT), .is_private = migrate_word_is_private, .tips = "nondeterministic_output",
	 SYNTAX("host port/integer (key|\"\") destination-db/integer timeout/integer [COPY] "
		"[REPLACE] [AUTH:password|AUTH2:(username password)] [KEYS:key...]"),
	 ABOUT("2.6.0", "generic", "@keyspace @write @slow @dangerous",
	       "Moves keys to another node")},
};
/* clang-format on */

const struct command_list migrate_commands = COMMAND_LIST(rows);
