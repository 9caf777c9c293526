/* app/node/requests/receipts.h - whether the clients at the service address have got the replies to
 * their writes.
 *
 * After a handover their ACKs go to the successor, so a reply that is still under way is lost, and
 * a library would repeat its write. A planned move therefore waits until no lcore has its bit in
 * repl_facts.unreceived. Replies to reads, and messages, do not count.
 *
 * A write only puts its client on a list. TCP is asked while a handover pauses writes.
 *
 * In a cluster the requests that the handover has held then get a MOVED, and the successor waits
 * for repl_facts.unredirected (cluster/address/standing.h). A FIN follows a client's last MOVED at
 * once, so that it sends no further request on a connection that is about to be reset.
 */
#pragma once
#include "app/node/requests/serve.h"

/* The lcore has accepted a client at the service address. */
void receipts_begin(struct serve *serve);
/* The client is at the service address, and the reply to a write of it is held (cork.h). */
void receipts_expect(struct serve *serve, struct client *client);
/* Its held output has got a fence, and so is in its connection. */
void receipts_mark(struct client *client);
void receipts_handed_over(void *owner, struct session *session);  /* serve_hooks.handed_over */
void receipts_forget(struct serve *serve, struct client *client); /* the client is closed */
/* Call these while serve->receipts.are_kept is set. */
void receipts_turn(struct serve *serve, uint64_t now_us);
uint64_t receipts_next_at(const struct serve *serve);
