/* app/node/requests/group.h - a group of up to CALL_GROUP_MAX calls from any connections, which are
 * parsed, prefetched and run together. */
#pragma once
#include "app/node/requests/serve.h"

/* Prefetches the keys of a complete group. */
void serve_prefetch(struct serve *serve);
void serve_run_group(struct serve *serve);
/* Takes a command's bytes from the client's source. The group gives them back when it has run. */
void serve_take_command(struct serve *serve, struct client *client,
			const struct resp_command *command);
/* Adds the call that was parsed at the free end of serve->calls to the group. */
void serve_add_call(struct serve *serve, struct client *client, const struct resp_command *command);
struct resp_limits serve_limits_of(const struct serve *serve, const struct client *client);
/* Finds the command and its route. That is ROUTE_APART if the call may have to wait for the end of
 * a pause, or of a MIGRATE of its keys. */
void serve_identify(struct serve *serve, struct call *call);
/* Parses the next command of the source. Its arguments lie at the free end of serve->args. */
enum resp_status serve_parse(struct serve *serve, struct client *client, struct span source,
			     struct call *call, struct resp_command *command);
