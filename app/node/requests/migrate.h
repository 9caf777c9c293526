/* app/node/requests/migrate.h - MIGRATE as source: connections to targets over our own stack,
 * and the transfers that use them.
 *
 *     waiter --migrate_take()--> refused, +NOKEY, or a job --answers-->
 *         reply: the waiter goes home, its client goes on
 *
 *     job     without a link --> connecting --> sending, reading --> deleting --> over
 *     link    connecting --> busy <--> idle --LINK_IDLE_US--> closed
 *
 * - Only the client that sent MIGRATE waits. Other clients are served, except for writes to the
 *   keys that are moved (app/db/cmd/values/transfer.h "Writers wait").
 * - A job goes on as long as something moves: the connection comes up, the target acknowledges
 *   bytes or answers. When nothing has moved for its timeout it ends, as it does when the
 *   connection breaks; keys that the target had confirmed by then are deleted here, the others
 *   stay. A job whose client disconnects is completed all the same.
 * - While writes are paused (manual failover, CLIENT PAUSE) nothing is deleted: the job waits. If
 *   this node is a replica afterwards, the job ends with an error.
 * - Rule "One retry". A broken connection is tried once more if the target had not answered at all:
 *   it may have closed an idle one. After that, -IOERR.
 * - Rule "No borrowed login". A connection keeps its user, even after an AUTH that fails. So one on
 *   which AUTH was sent serves only jobs that send AUTH themselves.
 * - Rule "Connection limit". At most LINKS_MAX connections; idle ones make room, and a job that
 *   finds none waits for one, at most its timeout.
 * - Rule "Only safe values". Keys are sent only when their values are as safe as a reply to a read
 *   must be (fence.h).
 * - Rule "Blocking MIGRATE". Inside a transaction or script the lcore does nothing else until the
 *   job ends, as in Redis. A pause does not stop such a job, and it is refused if its values are
 *   not safe to send yet.
 * Runs on the client's lcore, as a part of its struct serve.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/cmd/values/transfer.h"
#include "app/net/resp/link.h"

#define MIGRATE_LINKS_MAX    64u
#define MIGRATE_LINK_IDLE_US 10000000u    /* as long as Redis keeps one */
#define MIGRATE_SEND_AHEAD   (256u << 10) /* bytes that are queued beside those in flight */
#define MIGRATE_TURN_MAX     (64u << 10)  /* bytes of a job written in a turn */
#define MIGRATE_DELETE_MAX   128u         /* keys of a job deleted in a turn */

struct call;
struct waiter;
struct serve;
struct migrate_job;
struct migrate_link;

struct migrate {
	TAILQ_HEAD(, migrate_job) jobs;
	TAILQ_HEAD(, migrate_link) links; /* the last used one comes last */
	unsigned link_count;
	struct waiter *taking; /* the waiter whose MIGRATE is being executed */
	uint64_t ended[TRANSFER_END_COUNT];
};

void migrate_init(struct migrate *m);
/* Runs a MIGRATE whose locks are held, after all commands that came before it. */
void migrate_take(struct serve *serve, struct waiter *waiter);
/* Starts a job for the transfer; migration is the struct serve. This is serve_hooks.migrate.
 * Returns false without memory or outside of migrate_take(); then the caller still owns t. */
bool migrate_begin(void *migration, const struct call *call, struct transfer *t);
/* Runs a whole job for the transfer (rule "Blocking MIGRATE"), which the caller still owns. wait()
 * lets packets flow, and returns the time. */
enum transfer_end migrate_inside(struct serve *serve, struct transfer *t,
				 uint64_t (*wait)(void *owner), void *owner);
/* Lets every job take a step. Call it each turn. Returns true if there is more to do at once. */
bool migrate_turn(struct serve *serve, uint64_t now_us);
/* Returns the monotonic time in us at which a job or link next needs a turn, or UINT64_MAX. */
uint64_t migrate_next_at(const struct serve *serve);
/* Ends all jobs with an error, and closes all links. Call it at shutdown. */
void migrate_stop(struct serve *serve, uint64_t now_us);
