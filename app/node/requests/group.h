/* app/node/requests/group.h - a group of up to CALL_GROUP_MAX calls from any connections, which are
 * parsed, prefetched and run together. */
#pragma once
#include "app/node/requests/serve.h"
#include "app/node/requests/verdict.h"

void serve_run_group(struct serve *serve);
/* Takes a command's bytes from the client's source. serve_end_commands() releases all that were
 * taken, and sends the replies. */
void serve_take_command(struct client *client, const struct resp_command *command);
void serve_end_commands(struct serve *serve, struct client *client);
/* Parks the client, whose source goes back to offset start. Its calls in the group are dropped. */
void serve_take_back(struct serve *serve, struct client *client, size_t start,
		     enum verdict verdict);
/* Runs or refuses the call that was taken at offset start, or takes it back. */
void serve_follow_verdict(struct serve *serve, struct client *client, struct call *call,
			  size_t start, enum verdict verdict);
/* Adds the call that was parsed at the free end of serve->calls to the group, unless it is
 * empty. */
void serve_add_call(struct serve *serve, struct client *client, const struct resp_command *command);
struct resp_limits serve_limits_of(const struct serve *serve, const struct client *client);
/* Parses the next command of the source. Its arguments lie at the free end of serve->args. */
enum resp_status serve_parse(struct serve *serve, struct client *client, struct span source,
			     struct call *call, struct resp_command *command);
