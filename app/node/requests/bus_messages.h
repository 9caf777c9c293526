/* app/node/requests/bus_messages.h - holds published messages for other nodes until the writes that
 * they may tell of are safe, as cork.c does for clients. */
#pragma once
#include "app/node/requests/serve.h"

/* Queues a message for the cluster bus, behind those that are held. */
void bus_messages_add(struct serve *serve, const struct message *message);
/* Gives new messages a fence, and mails those that are safe. Call it at the end of a turn. */
void bus_messages_release(struct serve *serve, uint64_t now_us);
bool bus_messages_wait(const struct serve *serve);
/* Drops the messages that are held. */
void bus_messages_abandon(struct serve *serve);
