/* app/cmd/monitor.h - MONITOR: every command that runs, as a line to those who watch.
 *
 * A monitoring client is subscribed to a channel without a name (pubsub.h), so that it gets lines
 * from every lcore; those of one lcore in order. While there is none, a command pays one branch.
 */
#pragma once
struct call;
struct server;

/* Sends the call to the MONITOR clients. Call it only if server->monitored. */
void monitor_tell(struct server *server, const struct call *call);
