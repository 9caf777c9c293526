/* app/db/cmd/clients/cmd_tracking.h - the subcommands of CLIENT for client-side caching. */
#pragma once

struct call;
struct resp_writer;
struct server;

void client_caching(struct server *server, struct call *call, struct resp_writer *w);
void client_getredir(struct server *server, struct call *call, struct resp_writer *w);
void client_tracking(struct server *server, struct call *call, struct resp_writer *w);
/* Returns whether this CLIENT TRACKING needs no barrier. */
bool client_tracking_is_local(const struct server *server, const struct call *call);
void client_trackinginfo(struct server *server, struct call *call, struct resp_writer *w);
