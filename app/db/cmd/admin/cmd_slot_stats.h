/* app/db/cmd/admin/cmd_slot_stats.h - CLUSTER SLOT-STATS. */
#pragma once

struct call;
struct resp_writer;
struct server;

/* Runs the subcommand in cluster mode, inside a barrier. */
void cmd_slot_stats(struct server *server, struct call *call, struct resp_writer *w);
