/* app/db/exec/stats/monitor.h - MONITOR: a line for every command that runs, sent to the monitoring
 * clients.
 *
 * A monitoring client is subscribed to a channel without a name (pubsub.h), so that it gets lines
 * from every lcore; those of one lcore in order. Without such a client, the cost is one branch per
 * command.
 */
#pragma once

struct call;
struct server;

/* Sends the call to the MONITOR clients. Call it only with OBSERVER_MONITOR. Without memory
 * the line is lost. */
void monitor_send(struct server *server, const struct call *call);
